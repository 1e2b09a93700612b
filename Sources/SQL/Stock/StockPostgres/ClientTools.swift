import ByteText
import Glibc
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// Runs PostgreSQL's client programs against this node's server.
struct ClientTools {
    /// `pg_restore` has come to the end of its dump, but some objects have failed.
    struct IgnoredErrors: Error, CustomStringConvertible {
        var description: String
    }

    let space: PostgresSpace
    let keepWaiting: KeepWaiting

    /// `body` gets the tool's standard input and output.
    func run(
        _ tool: String, _ options: [String], as role: String, port: Int = CopyDirectory.serverPort,
        applicationName: String? = nil, _ body: (Wire) throws -> Void
    ) throws {
        let version = self.space.record.specification?.version
        guard let programs = Installation.all(in: self.space.node.programs).first(where: { $0.version == version })
        else {
            throw Failure("\(tool) is missing: \(Installation.advice)")
        }
        let database =
            "--dbname=host=\(ChildProcess.home)/run port=\(port) dbname=\(self.space.name) user=\(role) "
            + "application_name='\(applicationName ?? tool)' "
            + "options='-c default_transaction_read_only=off -c idle_session_timeout=0 -c role=none -c array_nulls=on "
            + "-c synchronous_commit=on'"
        let home = try Files.open(self.space.directory.path, O_RDONLY | O_DIRECTORY)
        defer { close(home) }
        let logPath = "\(self.space.directory.path)/\(tool).log"
        let log = try Files.create(logPath)
        defer { close(log) }
        var ends: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
            throw Failure(call: "socketpair")
        }
        let wire = Wire(socket: ends[0])
        let child = try withExtendedLifetime(Wire(socket: ends[1])) {
            try ChildProcess(
                ["\(programs.path)/\(tool)", database] + options, logsIn: true, input: $0.socket, output: $0.socket,
                errors: log,
                home: home)
        }
        defer { child.signal(SIGKILL) }
        try body(wire)
        guard child.wait(self.keepWaiting), child.exitCode == 0 else {
            throw try Self.failure(of: tool, in: logPath)
        }
    }

    /// Many warnings may come before the first error.
    private static func failure(of tool: String, in log: String) throws -> any Error {
        let lines = String(decoding: try Files.read(log, limit: 4 << 20), as: UTF8.self).fields("\n")
        let start = lines.firstIndex { $0.contains(": error: ") } ?? 0
        let text = String(decoding: lines[start...].joined(separator: "\n").utf8.prefix(1000), as: UTF8.self)
        // Its exit code is the same as when it gives up.
        guard let count = lines.last?.removing(prefix: "pg_restore: warning: errors ignored on restore: ") else {
            return Failure("\(tool) failed: \(text)")
        }
        return IgnoredErrors(description: "\(tool) failed for \(count) of its statements: \(text)")
    }
}
