import CSpawn
import Glibc
import Platform
import Replication

/// For a process that a `ChildProgram` has started. The end of its parent is no crash.
package func exitWithParent() { signal(SIGQUIT) { _ in _exit(1) } }

/// Another process of this program. It ends with this object, and with the thread that started it.
final class ChildProgram {
    private static let maxOutputBytes = 64 << 10

    private let id: pid_t
    /// Has no name, and takes both output and errors.
    private let output: Int32
    private var status: Int32?

    /// - Parameter input: may hold secrets, and has to fit into a pipe.
    init(_ arguments: [String], input: [UInt8] = [], outputIn directory: String) throws {
        let path = "\(directory)/kintsugi-output.\(UInt64.random(in: 0 ... .max))"
        let output = try Files.open(path, O_RDWR | O_CREAT | O_EXCL | O_APPEND)
        unlink(path)
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0, write(ends[1], input, input.count) == input.count else {
            close(output)
            throw FileError(call: "pipe", path: path, code: errno)
        }
        close(ends[1])
        // The settings of a node on this machine must not reach it.
        let inherited: [String] = ["PATH", "TMPDIR", "TZ", "KINTSUGI_POSTGRES_BIN"]
        let environment = inherited.compactMap { name in getenv(name).map { "\(name)=\(String(cString: $0))" } }
        let texts: [[String]] = [["/proc/self/exe"] + arguments, environment]
        let lists = texts.map { $0.map { strdup($0) } + [nil] }
        let descriptors = [ends[0], output].map { fcntl($0, F_DUPFD_CLOEXEC, 4) }
        defer {
            for text in lists.joined() { free(text) }
            for descriptor in descriptors + [ends[0]] { close(descriptor) }
        }
        let id = kintsugi_spawn(
            lists[0], lists[1], descriptors[0], descriptors[1], descriptors[1], descriptors[0], geteuid(), getegid())
        guard id > 0 else {
            close(output)
            throw FileError(call: "start", path: "kintsugi", code: -id)
        }
        self.id = id
        self.output = output
    }

    deinit {
        self.stop()
        close(self.output)
    }

    var isRunning: Bool {
        var status: Int32 = -1
        if self.status == nil, waitpid(self.id, &status, WNOHANG) != 0 { self.status = status }
        return self.status == nil
    }

    var hasSucceeded: Bool { !self.isRunning && self.status == 0 }

    /// The last lines that it has printed.
    var lines: [String] {
        let start = max(0, Files.size(self.output) - Self.maxOutputBytes)
        let bytes = (try? Files.read(self.output, at: start, count: Self.maxOutputBytes, path: "output")) ?? []
        return bytes.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    func stop() {
        for (signal, limit) in [(SIGTERM, Nanoseconds.seconds(30)), (SIGKILL, .seconds(5))] where self.isRunning {
            kill(self.id, signal)
            let deadline = monotonicNow() + limit
            while self.isRunning, monotonicNow() < deadline { usleep(10_000) }
        }
    }
}
