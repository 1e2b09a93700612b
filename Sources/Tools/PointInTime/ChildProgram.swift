import Glibc
import Platform
import Replication

/// For a process that a `ChildProgram` has started. The end of its parent is no crash.
package func exitWithParent() { signal(SIGQUIT) { _ in _exit(1) } }

/// Another process of this program. It ends with this object, and with the thread that started it.
final class ChildProgram {
    private static let maxOutputBytes = 64 << 10

    private let process: Subprocess
    /// Has no name, and takes both output and errors.
    private let output: Int32

    /// - Parameters:
    ///   - input: may hold secrets, and has to fit into a pipe.
    ///   - postgresPrograms: overrides `KINTSUGI_POSTGRES_BIN`.
    init(_ arguments: [String], input: [UInt8] = [], postgresPrograms: String? = nil, outputIn directory: String) throws
    {
        let pipe = try Files.pipe()
        defer { for end in [pipe.reading, pipe.writing] { close(end) } }
        guard write(pipe.writing, input, input.count) == input.count else {
            throw FileError(call: "write", path: "a pipe", code: errno)
        }
        // The settings of a node on this machine must not reach it.
        let inherited: [String] = ["PATH", "TMPDIR", "TZ", "KINTSUGI_POSTGRES_BIN"]
        let given = ["KINTSUGI_POSTGRES_BIN": postgresPrograms].compactMapValues { $0 }
        let environment = inherited.compactMap { name in
            (given[name] ?? getenv(name).map { String(cString: $0) }).map { "\(name)=\($0)" }
        }
        let output = try Files.unnamed(in: directory)
        do {
            self.process = try Subprocess(
                ["/proc/self/exe"] + arguments, environment: environment, descriptors: [pipe.reading, output, output],
                tie: .dependent(user: geteuid(), group: getegid()))
        } catch {
            close(output)
            throw error
        }
        self.output = output
    }

    deinit {
        self.stop()
        close(self.output)
    }

    var isRunning: Bool { self.process.isRunning }
    var hasSucceeded: Bool { !self.isRunning && self.process.exitCode == 0 }

    /// The last lines that it has printed.
    var lines: [String] {
        let start = max(0, Files.size(self.output) - Self.maxOutputBytes)
        let bytes = (try? Files.read(self.output, at: start, count: Self.maxOutputBytes, path: "output")) ?? []
        return bytes.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    func stop() {
        for (signal, limit) in [(SIGTERM, Nanoseconds.seconds(30)), (SIGKILL, .seconds(5))] where self.isRunning {
            kill(self.process.id, signal)
            let deadline = monotonicNow() + limit
            while self.isRunning, monotonicNow() < deadline { usleep(10_000) }
        }
    }
}
