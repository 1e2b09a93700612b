import Glibc
import Testing

/// Scripts with the answers of PostgreSQL 15 behind each statement: `Benchmarks/sqlcompare.py --record` writes them.
extension ServerTests {
    private static let answerMark = "--> "

    static func transcript(_ name: String) throws -> [(statement: String, answer: String)] {
        let folder = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
        let file = try #require(fopen("\(folder)/../Transcripts/\(name).sql", "r"))
        defer { fclose(file) }
        var (lines, result) = ([String](), [(statement: String, answer: String)]())
        var (line, size): (UnsafeMutablePointer<CChar>?, Int) = (nil, 0)
        defer { free(line) }
        while getline(&line, &size, file) > 0 {
            var text = String(cString: line!)
            if text.last == "\n" { text.removeLast() }
            if text.hasPrefix("-->") {
                result.append((lines.joined(separator: "\n"), String(text.dropFirst(Self.answerMark.count))))
                lines = []
            } else {
                lines.append(text)
            }
        }
        return result
    }

    static let transcripts = [
        "decimals", "schemas", "enums", "constraints", "groups", "types", "merge", "citext", "timetz", "materialized",
        "edges", "migrations", "snapshots", "clauses", "characters", "equality", "overflow", "keys", "sequences",
        "nesting", "frameworks", "alterations", "actions", "defaults", "arguments", "names", "conversions",
        "deferral", "corrections",
    ]

    @Test(arguments: Self.transcripts) func answersAsPostgreSQL(_ name: String) async throws {
        let script = try Self.transcript(name)
        #expect(script.count > 10)
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            for (statement, expected) in script {
                let found = try client.query(statement)
                let rows = found.rows.map { row in row.map { $0 ?? "NULL" }.joined(separator: ",") }
                let answer = found.errors.first.map { "error \($0)" } ?? rows.joined(separator: "; ")
                #expect(answer == expected, "\(statement)")
            }
        }
    }
}
