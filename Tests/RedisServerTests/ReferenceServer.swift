import Glibc
import Synchronization

/// A redis-server of this test's own: on a free port, with an empty temporary directory, gone with the object.
final class ReferenceServer {
    let port: Int
    private let directory: String
    private let process: pid_t
    private let lifeline: Int32

    /// What its INFO has to say.
    private let version: String

    /// For the commands that Redis 7.0 lacks. `tools/setup.sh` installs it where it can.
    static let valkey: String? = {
        let root = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let programs = [getenv("VALKEY_SERVER").map { String(cString: $0) }, root + "/.build/valkey/bin/valkey-server"]
        return programs.compactMap { $0 }.first { access($0, X_OK) == 0 }
    }()

    /// Fails, with what to do, where there is no redis-server of the right version.
    init(_ options: [String] = [], isValkey: Bool = false) throws {
        self.version = isValkey ? "valkey_version:9.1." : "redis_version:7.0.15"
        guard let program = isValkey ? Self.valkey : Self.find() else {
            throw SocketError(
                description:
                    "redis-server is not installed: this test compares with it (Debian: apt-get install redis-server)")
        }
        let directory = try Self.temporaryDirectory()
        let port = try Self.freePort()
        // The shell ends the server when its standard input does: when this object goes, or this process however it
        // ends.
        let script =
            #"program=$1; shift; "$program" "$@" >/dev/null 2>&1 & child=$!; read line; kill $child; wait $child"#
        // Sockets that other tests' servers have accepted are inherited, and would stay open when those close them.
        let closing = #"for fd in /proc/$$/fd/*; do fd=${fd##*/}; ((fd > 2)) && exec {fd}>&-; done; "#
        let words =
            [
                "/bin/bash", "-c", closing + script, "sh", program, "--port", "\(port)", "--bind", "127.0.0.1", "--dir",
                directory,
            ]
            + ["--save", "", "--appendonly", "no", "--databases", "16", "--logfile", "\(directory)/log"] + options
        var pipes: [Int32] = [0, 0]
        // Marked at once, or a server started beside this one would inherit the end that keeps this one alive.
        let kind = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, kind, 0, &pipes) == 0 else {
            throw SocketError(description: "no pipe: errno \(errno)")
        }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        posix_spawn_file_actions_adddup2(&actions, pipes[0], 0)
        var arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        var process: pid_t = 0
        // The threads that run tests have signals blocked, and children inherit that.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
        let code = posix_spawn(&process, "/bin/bash", &actions, &attributes, &arguments, environ)
        posix_spawnattr_destroy(&attributes)
        posix_spawn_file_actions_destroy(&actions)
        for argument in arguments { free(argument) }
        Glibc.close(pipes[0])
        guard code == 0 else { throw SocketError(description: "redis-server does not start: \(code)") }
        self.port = port
        self.directory = directory
        self.process = process
        self.lifeline = pipes[1]
        try self.awaitReadiness()
    }

    deinit {
        Glibc.close(self.lifeline)
        var status: Int32 = 0
        while waitpid(self.process, &status, 0) < 0, errno == EINTR {}
        unlink("\(self.directory)/log")
        rmdir(self.directory)
    }

    func connect() throws -> ClientSocket { try ClientSocket(port: self.port) }

    static func temporaryDirectory() throws -> String {
        var template = Array("/tmp/kintsugi-reference-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw SocketError(description: "no temporary directory: errno \(errno)")
        }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    private static func find() -> String? {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        let folders = path.split(separator: ":").map(String.init) + ["/usr/bin", "/usr/local/bin"]
        return folders.map { "\($0)/redis-server" }.first { access($0, X_OK) == 0 }
    }

    private static let tried = Atomic(0)
    /// A test process has the thousand ports from here.
    private static let basePort = getenv("BASE_PORT").flatMap { Int(String(cString: $0)) } ?? 20_000

    /// Below the ports that the system gives to connections and to other listeners: one of those may be given away between
    /// this look and the server's start.
    private static func freePort() throws -> Int {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { Glibc.close(descriptor) }
        for _ in 0..<1000 {
            let step = Self.tried.wrappingAdd(1, ordering: .relaxed).newValue
            let port = Self.basePort + (Int(getpid()) % 10 * 100 + step) % 1000
            var address = sockaddr_in(loopback: port)
            let result = withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
                }
            }
            if result == 0 { return port }
        }
        throw SocketError(description: "no free port: errno \(errno)")
    }

    private func awaitReadiness() throws {
        for _ in 0..<5000 {
            if let socket = try? self.connect() {
                let reply = try socket.ask("INFO", "server")
                // With a password it is not told.
                if reply.contains(self.version) || reply.contains("NOAUTH") { return }
                throw SocketError(
                    description: "the differential tests need \(self.version), found: \(reply.prefix(80))")
            }
            usleep(2000)
        }
        throw SocketError(description: "redis-server does not answer on port \(self.port)")
    }
}
