import ByteText
import Glibc
import Platform
import PostgresRelay
import Replication

/// A directory with PostgreSQL's programs.
struct Installation: Sendable {
    static let oldestVersion = 15
    static let advice: String = Self.advice(package: "postgresql")
    private static let programs = ["postgres", "initdb", "pg_basebackup", "pg_rewind", "pg_controldata", "pg_waldump"]

    let path: String
    let version: Int

    fileprivate static func advice(package: String) -> String {
        "install it (on Debian: apt install \(package)), or name its programs with --postgres-bin"
    }

    /// - Parameter chosen: the only directories to look in, separated by colons.
    static func all(in chosen: String?) -> [Installation] {
        let debian = Files.list("/usr/lib/postgresql").map { "/usr/lib/postgresql/\($0)/bin" }
        let redHat = Files.list("/usr").filter { $0.hasPrefix("pgsql-") }.map { "/usr/\($0)/bin" }
        let searched = getenv("PATH").map { String(cString: $0).fields(":") } ?? []
        return (chosen?.fields(":") ?? debian + redHat + searched).compactMap(Installation.init)
    }

    private init?(_ path: String) {
        var ends: [Int32] = [0, 0]
        guard Self.programs.allSatisfy({ access("\(path)/\($0)", X_OK) == 0 }), pipe(&ends) == 0 else { return nil }
        defer { for end in ends { close(end) } }
        guard
            let child = try? ChildProcess(
                [path + "/postgres", "--version"], logsIn: false, input: ends[0], output: ends[1], home: ends[0]),
            child.wait(within(.seconds(10))), child.exitCode == 0
        else { return nil }
        // "postgres (PostgreSQL) 15.8 (Debian 15.8-1)"
        var text = [UInt8](repeating: 0, count: 256)
        _ = fcntl(ends[0], F_SETFL, O_NONBLOCK)
        _ = read(ends[0], &text, 256)
        let digits = text.drop { !$0.isDigit }.prefix(while: \.isDigit)
        guard let version = Int(String(decoding: digits, as: UTF8.self)), version >= Self.oldestVersion else {
            return nil
        }
        self.path = path
        self.version = version
    }
}

extension [Installation] {
    func path(of version: Int) throws -> String {
        guard let installation = self.first(where: { $0.version == version }) else {
            throw Failure("PostgreSQL \(version) is missing: \(Installation.advice(package: "postgresql-\(version)"))")
        }
        return installation.path
    }
}
