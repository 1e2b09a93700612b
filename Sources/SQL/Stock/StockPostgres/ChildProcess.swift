import ByteText
import Glibc
import Platform
import PostgresRelay
import Replication

/// A program of PostgreSQL's. It ends with this object, and with the thread that started it.
final class ChildProcess {
    /// PostgreSQL refuses to run as root.
    static let user: (id: uid_t, group: gid_t) = {
        guard geteuid() == 0 else { return (geteuid(), getegid()) }
        return (getpwnam("postgres") ?? getpwnam("nobody")).map { ($0.pointee.pw_uid, $0.pointee.pw_gid) } ?? (
            65534, 65534
        )
    }()

    /// How a child names the directory that it was given. That works even if its user cannot enter the directories above.
    static let home = "/proc/self/fd/3"

    private let process: Subprocess
    var id: pid_t { self.process.id }

    /// - Parameter logsIn: it is a tool that connects as the node. A server must not get those options, because it would
    ///   pass them on in its clients' connections to other servers.
    init(_ arguments: [String], logsIn: Bool, input: Int32, output: Int32, errors: Int32? = nil, home: Int32) throws {
        var environment = ["PATH=/usr/bin:/bin", "LC_ALL=C"]
        if logsIn { environment.append("PGOPTIONS=" + AdminSession.options) }
        do {
            self.process = try Subprocess(
                arguments, environment: environment, descriptors: [input, output, errors ?? output, home],
                tie: .dependent(user: Self.user.id, group: Self.user.group))
        } catch { throw Failure(call: arguments[0], error.code) }
    }

    deinit {
        // After SIGQUIT a server ends its processes and frees its shared memory.
        self.signal(SIGQUIT)
        self.signal(SIGCONT)
        if self.wait(within(.seconds(1))) { return }
        // The server itself would wait five seconds for one that hangs.
        for child in self.children ?? [] { kill(child, SIGKILL) }
        if self.wait(within(.seconds(6))) { return }
        self.signal(SIGKILL)
        _ = self.wait(within(.seconds(1)))
    }

    var isRunning: Bool { self.process.isRunning }
    var exitCode: Int32? { self.process.exitCode }

    /// To its process group, which has a tool's helpers but not a server's backends.
    func signal(_ number: Int32) { if self.isRunning { kill(-self.id, number) } }

    /// A number that rises whenever the server's replaying process runs. Nil if the kernel does not say.
    var replayActivity: Int? {
        guard let children else { return nil }
        // "postgres: NAME: startup recovering …"
        let replayer = children.first {
            Self.text(of: $0, "cmdline")?.fields(":").dropFirst(2).first?.hasPrefix(" startup") == true
        }
        return replayer.flatMap(Self.activity) ?? 0
    }

    /// The same for the program's first process.
    var activity: Int? { Self.activity(of: self.id) }

    private static func activity(of process: pid_t) -> Int? {
        guard let status = Self.text(of: process, "status"),
            let times = Self.text(of: process, "stat")?.cut(atLast: ")")?.after.fields(" ").dropFirst(11).prefix(2)
        else { return nil }
        let switches = status.fields("\n").compactMap { $0.removing(prefix: "voluntary_ctxt_switches:")?.trimmed }
        return (switches + times).compactMap { Int($0) }.reduce(0, &+)
    }

    private var children: [pid_t]? { self.isRunning ? Self.children(of: self.id) : [] }

    static func children(of process: pid_t) -> [pid_t]? {
        Self.text(of: process, "task/\(process)/children")?.fields(" ").compactMap { pid_t($0) }
    }

    static func text(of process: pid_t, _ file: String) -> String? {
        (try? Files.read("/proc/\(process)/\(file)", limit: 64 << 10)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns whether it has ended.
    func wait(_ keepWaiting: KeepWaiting) -> Bool {
        while self.isRunning, keepWaiting() { usleep(3000) }
        return !self.isRunning
    }
}
