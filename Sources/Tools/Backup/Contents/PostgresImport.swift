import AdminAPI
import ByteText
import Client
import Glibc
import Platform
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
        package var skipped: [String]
        /// The constraints that old rows fail, and that are valid on the old server. Each is `CONSTRAINT on TABLE`.
        package var not_valid: [String] = []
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

    /// A query for `psql` is one argument, of at most 128 KiB.
    private static let tablesPerQuery = 200
    private static let timeoutMilliseconds = 86_400_000
    /// If the server is a space, this role reads all rows.
    private static let roleQuery = """
        SELECT rolname FROM pg_roles WHERE rolname = '\(Role.operators)' AND pg_has_role(session_user, oid, 'MEMBER')
        """
    /// As a JSON array.
    private static let unvalidatedQuery = """
        SELECT coalesce(jsonb_agg(format('%I on %s', conname,
          CASE conrelid WHEN 0 THEN contypid::regtype::text ELSE conrelid::regclass::text END)), '[]')
        FROM pg_constraint WHERE NOT convalidated AND conislocal
        """
    private static let setup = """
        SET client_encoding = 'UTF8'; SET statement_timeout = 0; SET row_security = off; SET search_path = pg_catalog;
        SET default_transaction_read_only = on;
        """

    private var source: String
    private let contents: PostgresContents

    package init(from source: String, into name: String, of cluster: ClusterClient) {
        self.source = source
        self.contents = PostgresContents(cluster: cluster, name: name)
    }

    /// There are no problems if the tables are analyzed, and have as many rows as on the old server.
    package func run(skipping skips: [String]) throws -> (Outcome, problems: [String]) {
        try self.asOperator().copy(skipping: skips)
    }

    /// If the server is a space, its nodes' password reads other users' tables only under the operator's name.
    private func asOperator() throws -> PostgresImport {
        let query = "SELECT 1 FROM pg_roles WHERE rolname = '\(Role.operators)' AND session_user = '\(Role.owner)'"
        guard try !self.ask(query).isEmpty else { return self }
        var renamed = self
        let isURL = ["postgres://", "postgresql://"].contains(where: self.source.hasPrefix)
        renamed.source += (!isURL ? " " : self.source.contains("?") ? "&" : "?") + "user=\(Role.operators)"
        return (try? renamed.ask(Self.roleQuery))?.isEmpty == false ? renamed : self
    }

    private func copy(skipping skips: [String]) throws -> (Outcome, problems: [String]) {
        let header = try self.ask(DumpHeader.query())
        let summary: Summary = try Self.decoded(header)
        let role = try self.ask(Self.roleQuery).isEmpty ? nil : Role.operators
        let extensions = try self.availableExtensions()
        var check = try ImportCheck(Self.decoded(self.ask(ImportCheck.query(extensions: extensions))), skipping: skips)
        let output = try ProgramOutput(dumpOf: self.source, as: role)
        var start = header + [UInt8(ascii: "\n")]
        var unread: [UInt8]? = start
        var dump = try DumpReader { try (unread.take() ?? output.next())?[...] }
        start += dump.preamble
        while var entry = try dump.nextEntry() {
            check.check(&entry)
            start += dump.encoded(entry)
        }
        try Self.expectNoObstacles(check, skips)
        var unsent: [UInt8]? = start
        do {
            try self.contents.send("IMPORT") { try unsent.take() ?? dump.input.some() }
        } catch let error as ClientError where error.code == DumpHeader.refusalCode {
            throw Failure(description: "\(error.description)\nNothing is imported.")
        } catch let error as ClientError {
            throw Failure(
                description: "The import was interrupted: \(error.description). Drop the space, create it, and repeat.")
        }
        var outcome = Outcome(
            tables: summary.tables - check.omittedTables, roles: summary.roles.map(\.name),
            superusers: summary.roles.filter(\.superuser).map(\.name),
            omitted_memberships: summary.members.filter(\.isOmitted).map { "\($0.member) in \($0.role)" },
            skipped: check.skipped)
        var problems = self.finish(sourceRole: role)
        do { outcome.not_valid = try self.failedConstraints() } catch {
            problems.append("it is not known whether all constraints are valid")
        }
        return (outcome, problems)
    }

    private func failedConstraints() throws -> [String] {
        let space = try self.contents.connect(60_000, forSQL: true)
        try space.run(Self.setup)
        let here = try Self.unvalidatedConstraints(at: space)
        let there: [String] = try Self.decoded(self.ask(Self.unvalidatedQuery))
        return Set(here).subtracting(there).sorted()
    }

    static func unvalidatedConstraints(at space: PostgresClient) throws -> [String] {
        try Self.decoded(Array(space.column(Self.unvalidatedQuery).joined().utf8))
    }

    private func availableExtensions() throws -> [String] {
        let space = try self.contents.connect(60_000, forSQL: true)
        try space.run(Self.setup)
        return try space.column(ImportCheck.extensionsQuery)
    }

    private static func decoded<Answer: Decodable>(_ json: [UInt8]) throws -> Answer {
        if let answer = AdminJSON.decode(Answer.self, from: String(decoding: json, as: UTF8.self)) { return answer }
        throw Failure(description: "The old server did not describe its database. Nothing is imported.")
    }

    private static func expectNoObstacles(_ check: ImportCheck, _ skips: [String]) throws {
        let needless = skips.filter { !check.skipped.contains($0) }.map { ($0, "there is no such obstacle") }
        let lines = (check.obstacles.map { ($0.name, $0.reason) } + needless).map {
            "  --skip \($0.shellQuoted): \($1)".escapedForTerminal()
        }
        guard !lines.isEmpty else { return }
        throw Failure(
            description: "Nothing is imported. Resolve each of these, or skip it:\n" + lines.joined(separator: "\n"))
    }

    /// Analyzes the tables, and counts their rows on both sides. The import stands by now, so this returns problems.
    private func finish(sourceRole: String?) -> [String] {
        var problems: [String] = []
        do {
            let space = try self.contents.connect(Self.timeoutMilliseconds, forSQL: true, asAdministrator: true)
            // Both call the functions of indexes, which must not change anything in an administrator's name.
            try space.run("SET statement_timeout = 0; SET default_transaction_read_only = on")
            try space.run("ANALYZE")
            try space.run(Self.setup)
            for role in try space.column(Self.roleQuery) { try space.run("SET ROLE \(role)") }
            let tables = try space.column("SELECT oid::regclass FROM \(DumpHeader.ownTables)")
            for first in stride(from: 0, to: tables.count, by: Self.tablesPerQuery) {
                let names = tables[first...].prefix(Self.tablesPerQuery)
                let query =
                    "SELECT " + names.map { "(SELECT count(*) FROM ONLY \($0))" }.joined(separator: " || ' ' || ")
                let old = String(decoding: try self.ask(query, as: sourceRole), as: UTF8.self).fields(" ")
                try space.run("BEGIN READ ONLY")
                let new = try space.column(query).joined().fields(" ")
                try space.run("ROLLBACK")
                for (name, (old, new)) in zip(names, zip(old, new)) where old != new {
                    problems.append("\(name) has \(new) rows here, and \(old) on the old server")
                }
            }
        } catch {
            problems.append(
                "not all tables were analyzed and compared: \(error is Failure ? "psql has failed" : "\(error)")")
        }
        return problems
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
    private func ask(_ query: String, as role: String? = nil) throws -> [UInt8] {
        let options = ["--no-psqlrc", "--quiet", "--no-align", "--tuples-only"]
        let setup = Self.setup + (role.map { "SET ROLE \($0)" } ?? "")
        let output = try ProgramOutput(
            ["psql"] + options + ["-c", setup, "-c", query, "--dbname", self.source])
        var answer: [UInt8] = []
        while answer.count <= DumpHeader.maxBytes, let bytes = try output.next() {
            answer += bytes.filter { $0 != UInt8(ascii: "\n") }
        }
        return answer
    }
}

extension PostgresContents {
    /// Loads a database as it is. Returns the errors of the objects that have failed, or nil.
    func loadDump(of source: String, after header: [UInt8]) throws -> String? {
        let output = try ProgramOutput(dumpOf: source)
        var unsent: [UInt8]? = header
        do {
            try self.send("RESTORE") {
                if let reason = Impatience.objection { throw ClientError(description: reason) }
                return try unsent.take() ?? output.next()
            }
        } catch let error as ClientError where [DumpHeader.refusalCode, DumpHeader.partialCode].contains(error.code) {
            return error.description
        }
        return nil
    }
}

/// What a program in `PATH` prints. Its errors go to ours.
private final class ProgramOutput {
    private static let pieceBytes = 60 << 10

    private let name: String
    private let process: Subprocess
    private let pipe: UnsafeMutablePointer<FILE>

    init(_ words: [String]) throws {
        self.name = words[0]
        let ends = try Files.pipe()
        defer { close(ends.writing) }
        do { self.process = try Subprocess(words, descriptors: [nil, ends.writing]) } catch {
            close(ends.reading)
            throw PostgresImport.Failure(description: "\(words[0]) cannot be started: \(error.reason).")
        }
        self.pipe = fdopen(ends.reading, "r")
    }

    convenience init(dumpOf source: String, as role: String? = nil) throws {
        let options = [
            "--format=custom", "--compress=0", "--no-tablespaces", "--no-publications", "--no-subscriptions",
        ]
        try self.init(["pg_dump", "--dbname", source] + options + (role.map { ["--role", $0] } ?? []))
    }

    deinit {
        fclose(self.pipe)
        self.process.wait()
    }

    /// Nil once it has ended with success.
    func next() throws -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: Self.pieceBytes)
        let count = fread(&bytes, 1, Self.pieceBytes, self.pipe)
        if count > 0 { return Array(bytes[..<count]) }
        guard ferror(self.pipe) == 0, self.process.wait() == 0 else {
            throw PostgresImport.Failure(description: "\(self.name) has failed, so nothing is imported.")
        }
        return nil
    }
}
