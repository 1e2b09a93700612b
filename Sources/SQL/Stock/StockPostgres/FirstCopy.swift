import Glibc
import Platform
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// The cluster's own archive. A node reads it with its schedule's key, so no caller supplies a byte of the files.
package protocol ArchivedCopies: Sendable {
    /// - Parameters:
    ///   - origin: as `SpaceSettings` has it.
    ///   - path: an empty directory.
    ///   - check: is called as the work goes on, and throws to end it.
    /// - Returns: the files, and the name of the space that had them.
    func rebuild(_ origin: String, in path: String, check: @escaping () throws -> Void) throws
        -> (files: PostgresRebuild, space: String)
}

/// Makes a restored space's first copy of the archive's files, in the staging directory. It leaves a server that was shut
/// down cleanly, as `initdb` does, and the other nodes clone that (docs/decisions/0081-installing-what-was-replayed.md).
struct FirstCopy {
    private static let home = ChildProcess.home

    let space: PostgresSpace
    let specification: Specification
    /// The path of `postgres`.
    let program: String
    let keepWaiting: KeepWaiting

    private var staging: CopyDirectory { self.space.directory.staging }

    func make(of origin: String) throws {
        close(try self.space.directory.lock(self.keepWaiting))
        self.space.directory.clearStaging()
        close(try self.staging.lock(self.keepWaiting))
        let formerName = try self.fetch(origin)
        guard self.staging.version(of: "data") == self.specification.version else {
            throw Failure("the archive's files are of another major version of PostgreSQL")
        }
        try self.recover()
        try self.runAlone(self.adoption, in: "template1")
        if formerName != self.space.name { try self.runAlone(Self.disablingJobs, in: self.space.name) }
    }

    /// Returns the name of the space that the files are of.
    private func fetch(_ origin: String) throws -> String {
        guard let archive = self.space.node.archive else { throw Failure("this node has no archive") }
        let path = self.staging.path + "/archived"
        try Files.makeDirectory(path)
        let (files, name) = try archive.rebuild(origin, in: path, check: self.checkMayGoOn)
        try files.move(into: self.staging)
        return name
    }

    private func checkMayGoOn() throws {
        guard self.keepWaiting() else { throw Failure("reading the archive was interrupted") }
        guard !self.space.directory.budget.isCritical else {
            throw Failure("reading the archive was given up before it filled the disk")
        }
    }

    /// Replays all WAL that the files have. Only archive recovery follows it into later timelines.
    private func recover() throws {
        var settings = self.specification.serverSettings(database: self.space.name, limits: [:], follower: nil)
        settings["restore_command"] = "exit 1"
        settings["hot_standby"] = "off"
        try self.staging.configure(settings, primary: nil)
        for name in ["data/standby.signal", "data/postmaster.pid"] { self.staging.remove(name) }
        for name in ["data/postgresql.auto.conf", "data/recovery.signal"] {
            try self.staging.write("", to: name, durably: false)
        }
        try self.runAlone("", in: "template1")
        // Prepared transactions would keep their locks for ever. Without their files, they count as rolled back.
        try self.staging.makeEmpty("data/pg_twophase")
        try Files.syncDirectory(self.staging.data)
    }

    /// Gives the database this space's name. Without the `SetupMark`, the primary sets the server up for this space
    /// before the first login, as it also makes the roles follow the users of now.
    private var adoption: String {
        let name = literal(self.space.name)
        return """
            DO $$ DECLARE former name; BEGIN \
            SELECT datname INTO STRICT former FROM pg_database WHERE datname NOT IN ('postgres', 'template0', 'template1'); \
            IF former <> \(name) THEN EXECUTE format('ALTER DATABASE %I RENAME TO %I', former, \(name)); END IF; END $$
            COMMENT ON ROLE \(Role.superuser) IS NULL

            """
    }

    /// Without the extension, a table of this name would be a user's, whose triggers the superuser must not run.
    /// Subscriptions need no such step, because no server has workers for them.
    private static let disablingJobs = """
        DO $$ BEGIN IF EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_cron') THEN \
        UPDATE cron.job SET active = false, database = current_database(); END IF; END $$

        """

    /// Each line of the script is a statement. No client can connect meanwhile, and no job runs.
    private func runAlone(_ script: String, in database: String) throws {
        let settings = [
            "config_file=\(Self.home)/postgresql.conf", "exit_on_error=on", "search_path=pg_catalog,pg_temp",
            "session_replication_role=replica", "default_transaction_read_only=off", "statement_timeout=0",
        ]
        let options = ["--single", "-D", Self.home + "/data"] + settings.flatMap { ["-c", $0] }
        _ = try self.staging.run(
            "postgres", [self.program] + options + ["--", database], input: script, accepting: 0...0, locks: true
        ) { self.keepWaiting() && !self.space.directory.budget.isCritical }
    }
}
