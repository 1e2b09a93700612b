import AdminAPI
import ByteText
import Client
import Glibc
import PostgresAccess

/// Moves a database from another server into an empty space. It sends what a backup would have of that database, so the node
/// restores it in the same way.
package struct PostgresImport {
    package struct Outcome: Codable {
        package var tables: Int
        package var roles: [String]
        /// Those that the old server had.
        package var superusers: [String]
        /// Each is `MEMBER in ROLE`.
        package var omitted_memberships: [String]
    }

    package struct Failure: Error, CustomStringConvertible {
        package var description: String
    }

    private struct Summary: Decodable {
        struct Role: Decodable {
            var name: String
            var superuser: Bool
        }

        struct Membership: Decodable {
            var role: String
            var member: String

            var isOmitted: Bool {
                self.role.hasPrefix("pg_") && !PostgresAccess.Role.safePredefined.contains(self.role)
            }
        }

        var tables: Int
        var roles: [Role]
        var members: [Membership]
    }

    private let source: String
    private let contents: PostgresContents

    package init(from source: String, into name: String, of cluster: ClusterClient) {
        self.source = source
        self.contents = PostgresContents(cluster: cluster, name: name)
    }

    package func run() throws -> Outcome {
        let header = try self.ask(DumpHeader.query())
        guard let summary = AdminJSON.decode(Summary.self, from: String(decoding: header, as: UTF8.self)) else {
            throw Failure(description: "The old server did not describe its roles. Nothing is imported.")
        }
        let options = [
            "--format=custom", "--compress=0", "--no-tablespaces", "--no-publications", "--no-subscriptions",
        ]
        let dump = try ProgramOutput(["pg_dump"] + options + ["--dbname", self.source])
        var line: [UInt8]? = header + [UInt8(ascii: "\n")]
        do {
            try self.contents.send("IMPORT") { try line.take() ?? dump.next() }
        } catch let error as ClientError where error.code == DumpHeader.refusalCode {
            throw Failure(description: "\(error.description)\nNothing is imported.")
        } catch let error as ClientError {
            throw Failure(
                description: "The import was interrupted: \(error.description). Drop the space, create it, and repeat.")
        }
        return Outcome(
            tables: summary.tables, roles: summary.roles.map(\.name),
            superusers: summary.roles.filter(\.superuser).map(\.name),
            omitted_memberships: summary.members.filter(\.isOmitted).map { "\($0.member) in \($0.role)" })
    }

    /// How the old database sorts text, as a space's locale. Nil if it does so by code point.
    package func sourceLocale() throws -> String? {
        // The column has had three names.
        let query = """
            SELECT replace(split_part(coalesce(d ->> 'datlocale', d ->> 'daticulocale', d ->> 'datcollate'), '.', 1), '_', '-')
            FROM pg_database, to_jsonb(pg_database) d WHERE datname = current_database()
            """
        let tag = String(decoding: try self.ask(query), as: UTF8.self)
        return ["C", "POSIX", "PG-UNICODE-FAST"].contains(tag) ? nil : tag
    }

    /// Returns the rows, joined.
    private func ask(_ query: String) throws -> [UInt8] {
        let options = ["--no-psqlrc", "--quiet", "--no-align", "--tuples-only"]
        let setup = "SET client_encoding = 'UTF8'; SET search_path = pg_catalog"
        let output = try ProgramOutput(
            ["psql"] + options + ["-c", setup, "-c", query, "--dbname", self.source])
        var answer: [UInt8] = []
        while answer.count <= DumpHeader.maxBytes, let bytes = try output.next() {
            answer += bytes.filter { $0 != UInt8(ascii: "\n") }
        }
        return answer
    }
}

/// What a program in `PATH` prints. Its errors go to ours.
private final class ProgramOutput {
    private static let pieceBytes = 60 << 10

    private let name: String
    private var pipe: UnsafeMutablePointer<FILE>?

    init(_ words: [String]) throws {
        self.name = words[0]
        self.pipe = popen("exec " + words.map(\.shellQuoted).joined(separator: " "), "re")
        guard self.pipe != nil else { throw PostgresImport.Failure(description: "\(self.name) cannot be started.") }
    }

    deinit { if let pipe { pclose(pipe) } }

    /// Nil once it has ended with success.
    func next() throws -> [UInt8]? {
        guard let pipe else { return nil }
        var bytes = [UInt8](repeating: 0, count: Self.pieceBytes)
        let count = fread(&bytes, 1, Self.pieceBytes, pipe)
        if count > 0 { return Array(bytes[..<count]) }
        self.pipe = nil
        guard pclose(pipe) == 0 else {
            throw PostgresImport.Failure(description: "\(self.name) has failed, so nothing is imported.")
        }
        return nil
    }
}
