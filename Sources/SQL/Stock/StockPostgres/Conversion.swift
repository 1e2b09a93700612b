import AdminAPI
import ByteText
import Glibc
import Locking
import Platform
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// Runs `pg_upgrade` from this node's copy into its staging directory. The copy's files are copied and not linked, so they stay usable.
struct Conversion {
    private static let home = ChildProcess.home
    private static let data = Self.home + "/data"
    /// The upgrade is abandoned if a program of its check or conversion writes nothing for this long.
    private static let silenceLimit = Nanoseconds.seconds(600)

    private let space: PostgresSpace
    private let upgrade: PostgresUpgrade
    private let programs: (old: String, new: String)
    private var staging: CopyDirectory { self.space.directory.staging }

    init(_ upgrade: PostgresUpgrade, of space: PostgresSpace) throws {
        let installations = Installation.all(in: space.node.programs)
        self.programs = try (installations.path(of: upgrade.from), installations.path(of: upgrade.to))
        self.space = space
        self.upgrade = upgrade
    }

    /// Makes an empty database of the new version, with the space's settings.
    func prepare() throws {
        guard var specification = self.space.record.specification else { return }
        specification.version = self.upgrade.to
        self.space.directory.clearStaging()
        close(try self.staging.lock(self.isWanted))
        try self.staging.makeEmpty("data")
        try self.run("initdb", ["-D", Self.data, "--no-sync"] + CopyDirectory.initialOptions)
        // It may run beside the old server.
        let limits = ["shared_buffers": "128MB", "huge_pages": "off"]
        let settings = specification.serverSettings(database: self.space.name, limits: limits, follower: nil)
        try self.staging.configure(settings, primary: nil)
        try self.staging.write(self.space.directory.read("pg_hba.conf"), to: "pg_hba.conf", durably: false)
        try self.link("old", to: "../data")
        try self.link("old.conf", to: "../postgresql.conf")
        try self.link("run/.s.PGSQL.\(CopyDirectory.serverPort)", to: "../../run/.s.PGSQL.\(CopyDirectory.serverPort)")
        // A setting or library that the new version lacks fails here, with its name.
        try self.runAlone(UpgradeScript.preparation, in: "template0")
    }

    /// While the old server runs.
    func check() throws { try self.runUpgrade(["--check", "--old-port=\(CopyDirectory.serverPort)"]) }

    /// Loads the running server's schema as `pg_upgrade` would, but goes on after errors, and returns them.
    func rehearse() throws -> [String] {
        let login = ["--host=\(Self.home)/run", "--username=\(Role.superuser)"]
        let source =
            login + [
                "--port=\(CopyDirectory.serverPort)", "--binary-upgrade", "--quote-all-identifiers",
                "--lock-wait-timeout=20s",
            ]
        let target = login + ["--port=\(Self.port.new)", "--dbname=template1"]
        try self.run("pg_dumpall", source + ["--globals-only", "--file=roles"])
        try self.run("pg_dump", source + ["--schema-only", "--format=custom", "--file=schema", "--", self.space.name])
        let options = "\(self.serverOptions(for: "postgresql.conf")) -b -p \(Self.port.new) -c fsync=off"
        try self.run("pg_ctl", ["start", "-D", Self.data, "--log=server.log", "-o", options])
        try self.run("psql", target + ["--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", "--file=roles"])
        let lines = try self.run("pg_restore", target + ["--create", "schema"], accepting: 0...1)
        let starts = lines.indices.filter { lines[$0].hasPrefix("pg_restore: error: ") }
        return zip(starts, starts.dropFirst() + [lines.count]).compactMap { start, end in
            let reason =
                lines[start].removing(prefix: "pg_restore: error: could not execute query: ERROR:")?.trimmed
                ?? lines[start]
            // Later errors about owners, grants and comments only follow from an object that is missing.
            guard let creation = lines[start..<end].first(where: { $0.contains("CREATE ") }) else {
                return start == starts.first ? reason : nil
            }
            return "\(reason), in \(creation.removing(prefix: "Command was: ") ?? creation)"
        }
    }

    /// - Parameter shutDown: stops the old server, which must have no clients any more.
    func convert(shutDown: () -> Void) throws {
        let completion = try self.completion()
        shutDown()
        close(try self.space.directory.lock(self.isWanted))
        try self.runUpgrade(["--old-port=\(Self.port.old)"])
        try self.runAlone(completion, in: self.space.name)
        for template in UpgradeScript.templates { try self.runAlone(UpgradeScript.completionOfTemplate, in: template) }
    }

    private func completion() throws -> String {
        let sql = try AdminSession(self.space.directory.connect(), in: self.space)
        return UpgradeScript.completion(
            from: self.upgrade.from, to: self.upgrade.to,
            repairs: try sql.rows(of: UpgradeScript.repairs).compactMap(\.first),
            rights: try sql.rows(of: UpgradeScript.rights).compactMap(\.first), users: RoleKeeper.users(of: self.space))
    }

    // MARK: The programs

    /// They only name the sockets.
    private static let port = (old: CopyDirectory.serverPort + 1, new: CopyDirectory.serverPort + 2)

    private func isWanted() -> Bool {
        self.space.shared.quietly { $0.record.upgradeUnderWay?.number == self.upgrade.number && !$0.isEnded }
            && !self.space.directory.budget.isCritical
    }

    private func serverOptions(for file: String) -> String {
        "-c config_file=\(Self.home)/\(file) -c cluster_name=\(self.space.directory.stagingTag ?? "")"
    }

    private func runUpgrade(_ options: [String]) throws {
        let arguments = [
            "--old-bindir=\(self.programs.old)", "--old-datadir=\(Self.home)/old", "--new-datadir=\(Self.data)",
            "--old-options=\(self.serverOptions(for: "old.conf")) -c data_directory=\(Self.home)/old",
            "--new-options=\(self.serverOptions(for: "postgresql.conf"))", "--new-port=\(Self.port.new)",
            "--socketdir=\(Self.home)/run", "--username=\(Role.superuser)",
        ]
        try self.run("pg_upgrade", arguments + options)
    }

    /// Its output from the step that failed, and what its files say, which go with the staging directory.
    private var explanation: String {
        func lines(_ file: String) -> [String] { ((try? self.staging.read(file)) ?? "").fields("\n").map(\.trimmed) }
        let output = Array(lines("tool.log").reversed().prefix { !$0.hasSuffix(" ok") }.reversed())
        let files = output.flatMap { $0.fields("\"") }.compactMap { $0.removing(prefix: Self.home + "/") }
        let details = files.flatMap { file in
            lines(file).filter { file.hasSuffix(".txt") || $0.contains("ERROR:") || $0.contains("FATAL") }
        }
        return (details.isEmpty ? output : Array(output.prefix(1)) + details).flatMap { $0.fields(" ") }.joined(
            separator: " ")
    }

    /// Without background workers, so that no scheduled job runs.
    private func runAlone(_ script: String, in database: String) throws {
        let options =
            "\(self.serverOptions(for: "postgresql.conf")) -c exit_on_error=on -c statement_timeout=0 -c default_transaction_read_only=off"
        try self.run("postgres", ["--single", "-j", "-D", Self.data] + options.fields(" ") + [database], input: script)
    }

    @discardableResult
    private func run(
        _ tool: String, _ arguments: [String], input: String = "", accepting codes: ClosedRange<Int32> = 0...0
    )
        throws -> [String]
    {
        // `pg_upgrade` writes to its working directory.
        let command = ["/usr/bin/env", "--chdir=\(Self.home)/run", "\(self.programs.new)/\(tool)"] + arguments
        let limit = SilenceLimit(length: Self.silenceLimit) { _ in self.staging.bytes(in: ".") }
        do {
            return try self.staging.run(
                tool, command, input: input, accepting: codes, locks: false, limit: limit, self.isWanted)
        } catch  where tool == "pg_upgrade" && self.isWanted() {
            throw Failure("pg_upgrade \(error is SilenceLimit.Exceeded ? "hung" : "failed"): \(self.explanation)")
        }
    }

    private func link(_ name: String, to target: String) throws {
        guard symlink(target, "\(self.staging.path)/\(name)") == 0 else { throw Failure(call: "symlink \(name)") }
    }
}
