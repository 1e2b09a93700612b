import AdminAPI
import ArgumentParser
import ByteText
import Client
import Database
import Glibc
import SQLText
import Terminal

struct DatabaseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "database",
        abstract: "Import and export databases, as SQLite files or SQL.",
        discussion: """
            An import creates the space if needed. An export is consistent, and does not block writers.
              kintsugi database import shop old.db --dir /tmp/k
              kintsugi database export shop copy.db --dir /tmp/k
              kintsugi database export shop shop.sql --sql --dir /tmp/k
            """,
        subcommands: [Export.self, Import.self])

    struct Export: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Write a database to a file.",
            discussion: """
                Writes a plain SQLite file or, with --sql, a PostgreSQL dump. The file appears once it is complete \
                and verified.
                """)
        @Argument(help: "The space.") var name: String
        @Argument(help: "The output file, which must not exist.") var file: String
        @Flag(help: "Write SQL. Needs pg_dump.") var sql = false
        @OptionGroup var target: Target

        func run() throws {
            guard access(self.file, F_OK) != 0 else {
                throw CommandFailure(code: 1, message: "\(self.file) already exists.")
            }
            let server = try DatabaseServer(self.target)
            umask(0o077)
            if self.sql {
                try self.warnOfCollations(server.connect(to: self.name))
                server.become("pg_dump", ["-O", "-f", self.file, self.name])
            }
            let part = self.file + ".part"
            unlink(part)
            guard let out = fopen(part, "wx") else {
                throw CommandFailure(
                    code: 1, message: "\(part) cannot be written: \(String(cString: strerror(errno))).")
            }
            var bytes = 0
            do {
                var progress = Progress("exported")
                defer { progress.end() }
                try server.connect(to: self.name).copyOut("COPY kintsugi.pages TO STDOUT") { page in
                    guard page.withUnsafeBytes({ fwrite($0.baseAddress, $0.count, 1, out) }) == 1 else {
                        throw Self.failure(part)
                    }
                    bytes += page.count
                    progress.show(bytes)
                }
                guard fflush(out) == 0, fsync(fileno(out)) == 0 else { throw Self.failure(part) }
                fclose(out)
                try SQLiteFile.check(part)
                guard rename(part, self.file) == 0 else { throw Self.failure(self.file) }
            } catch {
                unlink(part)
                throw DatabaseServer.failure(error, self.name)
            }
            DatabaseCommand.report("exported", self.name, self.file, bytes, self.target)
        }

        /// Only an imported SQLite file has these, apart from the columns of type `citext`.
        private func warnOfCollations(_ client: PostgresClient) throws {
            let query = """
                COPY (SELECT DISTINCT o.tbl_name FROM sqlite_schema o JOIN sqlite_schema t ON t.name = o.tbl_name
                WHERE t.type = 'table' AND t.sql NOT LIKE '%citext TEXT%' AND o.sql ~* 'collate[^a-z]+(nocase|rtrim)')
                TO STDOUT
                """
            do {
                try client.copyOut(query) { row in
                    let table = String(decoding: row.dropLast(), as: UTF8.self).escapedForTerminal()
                    note(
                        "Warning: a dump omits SQLite's collations NOCASE and RTRIM, so the table \(table) will compare texts exactly."
                    )
                }
            } catch { throw DatabaseServer.failure(error, self.name) }
        }

        private static func failure(_ file: String) -> CommandFailure {
            CommandFailure(code: 1, message: "\(file) cannot be written: \(String(cString: strerror(errno))).")
        }
    }

    struct Import: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import",
            abstract: "Read a database from a file, into a space that is new or empty.",
            discussion: """
                Clients see none of a SQLite file until all of it is there. Any other file is run as SQL, which \
                needs psql.
                """)
        @Argument(help: "The space.") var name: String
        @Argument(help: "The file.") var file: String
        @OptionGroup var target: Target

        func run() throws {
            guard let start = Self.start(of: self.file) else {
                throw CommandFailure(
                    code: 1, message: "\(self.file) cannot be read: \(String(cString: strerror(errno))).")
            }
            let server = try DatabaseServer(self.target)
            guard start.elementsEqual("SQLite format 3\0".utf8) else {
                _ = try server.make(self.name)
                // No error: it is a valid script, and an empty SQLite database.
                if start.isEmpty { note("\(self.file) is empty: nothing is imported.") }
                server.become(
                    "psql", ["-q", "-1", "-o", "/dev/null", "-v", "ON_ERROR_STOP=1", "-f", self.file, self.name])
            }
            let copy = "\(self.file).\(getpid()).part"
            defer { unlink(copy) }
            var bytes = 0
            do throws(any Error) {
                try SQLiteFile.rewrite(self.file, to: copy)
                // Not before: a file that is no database leaves no space behind.
                let client = try server.make(self.name)
                var progress = Progress("sent")
                defer { progress.end() }
                guard let pages = fopen(copy, "r") else {
                    throw CommandFailure(code: 1, message: "\(copy) cannot be read.")
                }
                defer { fclose(pages) }
                // The last answer comes once all of it is checked, and on a majority of disks.
                client.limit(1_800_000)
                try client.copyIn("COPY kintsugi.pages FROM STDIN") {
                    let part = [UInt8](unsafeUninitializedCapacity: 256 << 10) {
                        $1 = fread($0.baseAddress, 1, $0.count, pages)
                    }
                    bytes += part.count
                    progress.show(bytes)
                    return part.isEmpty ? nil : part
                }
            } catch {
                throw DatabaseServer.failure(error, self.name)
            }
            DatabaseCommand.report("imported", self.name, self.file, bytes, self.target)
        }

        /// Enough to tell a SQLite file.
        private static func start(of path: String) -> [UInt8]? {
            guard let file = fopen(path, "r") else { return nil }
            defer { fclose(file) }
            return [UInt8](unsafeUninitializedCapacity: 16) { $1 = fread($0.baseAddress, 1, $0.count, file) }
        }
    }

    private struct Report: Encodable {
        var database: String
        var file: String
        var bytes: Int
    }

    private static func report(_ verb: String, _ name: String, _ file: String, _ bytes: Int, _ target: Target) {
        print(
            target.json
                ? encoded(Report(database: name, file: file, bytes: bytes))
                : "\(name): \(verb), \(size(bytes))")
    }
}

/// Where the cluster's databases are served.
private struct DatabaseServer {
    private var address: HostPort
    private var access: Access

    /// The first node that is there.
    init(_ target: Target) throws {
        var view = try target.view()
        let statuses = view.statuses()
        for status in statuses where status.state == .up && !view.silent.contains(status.id) {
            guard var address = status.listeners?["postgres"].flatMap({ HostPort($0) }) else { continue }
            // Who listens everywhere is reached where it was asked.
            let asked = view.addresses.first { $0.id == status.id }?.address.host
            if address.host == "0.0.0.0", let asked { address.host = asked }
            self.address = address
            self.access = view.access
            return
        }
        throw view.silence
    }

    private func open(_ name: String) throws(ClientError) -> PostgresClient {
        try PostgresClient(
            host: self.address.host, port: self.address.port, database: name, access: self.access,
            timeoutMilliseconds: 20_000)
    }

    func connect(to name: String) throws -> PostgresClient {
        do { return try self.open(name) } catch { throw Self.failure(error, name) }
    }

    /// Connects, and makes the database first if there is none.
    func make(_ name: String) throws -> PostgresClient {
        do { return try self.open(name) } catch {
            guard error.code == "3D000" else { throw Self.failure(error, name) }
        }
        do { try self.connect(to: "postgres").run("CREATE DATABASE \(SQLText.quoted(name))") } catch {
            throw Self.failure(error, name)
        }
        return try self.connect(to: name)
    }

    /// Runs a program of PostgreSQL's in place of this one.
    func become(_ program: String, _ arguments: [String]) -> Never {
        if let password = self.access.password { setenv("PGPASSWORD", password, 1) }
        if let tls = self.access.tls {
            setenv("PGSSLMODE", tls.checks(self.address.host) ? "verify-full" : "verify-ca", 1)
            setenv("PGSSLROOTCERT", tls.authority, 1)
        }
        let words =
            [program, "-h", self.address.host, "-p", "\(self.address.port)", "-U", self.access.user ?? "kintsugi"]
            + arguments
        execvp(program, words.map { strdup($0) } + [nil])
        CommandFailure(
            code: 1, message: "\(program) does not run: it comes with PostgreSQL's clients (postgresql-client)."
        ).report(asJSON: false)
    }

    static func failure(_ error: any Error, _ name: String) -> any Error {
        let text: String
        switch error {
        case let error as ClientError: text = error.description
        case let error as SQLiteError: text = "the file is not a valid SQLite database: \(error.message)"
        default: return error
        }
        return CommandFailure(code: 1, message: "\(name): \(text).")
    }
}
