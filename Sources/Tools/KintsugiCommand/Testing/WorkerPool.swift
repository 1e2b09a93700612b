import FoundationEssentials
import Glibc
import LocalCluster
import Platform
import Simulation
import Terminal

/// Child processes that run simulations, each one at a time; those that die are replaced.
final class WorkerPool {
    private final class Child {
        let process: Subprocess
        let input: Int32
        let output: Int32
        let errors: Int32
        var line: [UInt8] = []
        /// The run under way, and the processor time that the child had used before it.
        var options: SimulationOptions?
        var began = 0.0
        var isStuck = false

        /// Its standard input and output are pipes; what it says before it dies goes to a file without a name.
        init(_ program: String) throws(FileError) {
            let (input, output) = (try Files.pipe(), try Files.pipe())
            defer { for end in [input.reading, output.writing] { close(end) } }
            (self.input, self.output, self.errors) = (input.writing, output.reading, try Files.unnamed(in: "/tmp"))
            // An interrupt is for the one who asks, and what is under way comes to its end.
            self.process = try Subprocess(
                [program, "simulate", "--worker"], descriptors: [input.reading, output.writing, self.errors],
                tie: .ownGroup)
        }
    }

    private let path = program()
    private let jobs: Int
    private var children: [Child] = []

    init(jobs: Int) { self.jobs = jobs }

    deinit {
        for child in self.children { self.end(child) }
    }

    /// Runs what `next` gives until it gives nothing and all are back.
    ///
    /// - Parameters:
    ///   - took: a run is back. In any order.
    ///   - idle: called several times a second.
    func run(
        next: () -> SimulationOptions?, took: (SimulationOptions, RunResult) throws -> Void, idle: () -> Void
    ) throws {
        while true {
            while self.children.count < self.jobs { self.children.append(try self.spawn()) }
            for child in self.children where child.options == nil {
                guard let options = next() else { break }
                self.ask(child, options)
            }
            let busy = self.children.filter { $0.options != nil }
            guard !busy.isEmpty else { return }
            var descriptors = busy.map { pollfd(fd: $0.output, events: Int16(POLLIN), revents: 0) }
            poll(&descriptors, nfds_t(descriptors.count), 200)
            for (child, descriptor) in zip(busy, descriptors) {
                if descriptor.revents != 0 {
                    try self.read(child, took)
                } else if !child.isStuck,
                    Self.processorSeconds(child.process.id) - child.began > Self.patience(child.options!)
                {
                    child.isStuck = true
                    kill(child.process.id, SIGKILL)
                }
            }
            idle()
        }
    }

    /// Processor time after which a run counts as one that does not return. By the wall's clock a busy machine would make
    /// failures of its own.
    private static func patience(_ options: SimulationOptions) -> Double {
        120 + Double(options.faultTime) / 1e9
    }

    private static func processorSeconds(_ pid: Int32) -> Double {
        var clock: clockid_t = 0
        var time = timespec()
        guard clock_getcpuclockid(pid, &clock) == 0, clock_gettime(clock, &time) == 0 else { return 0 }
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    private func ask(_ child: Child, _ options: SimulationOptions) {
        let line = Array((options.token + "\n").utf8)
        child.options = options
        child.began = Self.processorSeconds(child.process.id)
        // Where it is dead already, the read will tell.
        _ = line.withUnsafeBytes { write(child.input, $0.baseAddress!, $0.count) }
    }

    private func read(_ child: Child, _ took: (SimulationOptions, RunResult) throws -> Void) throws {
        var chunk = [UInt8](repeating: 0, count: 1 << 16)
        let count = Glibc.read(child.output, &chunk, chunk.count)
        let options = child.options!
        guard count > 0 else {
            self.children.removeAll { $0 === child }
            return try took(options, self.died(child))
        }
        child.line += chunk[..<count]
        guard child.line.last == UInt8(ascii: "\n") else { return }
        let result = try JSONDecoder().decode(RunResult.self, from: Data(child.line))
        child.line = []
        child.options = nil
        try took(options, result)
    }

    /// What is known of a run whose process died.
    private func died(_ child: Child) -> RunResult {
        var result = RunResult()
        result.verdict = .crash
        result.simulatedNanoseconds = child.options!.faultTime
        let status = self.end(child)
        let signal = status & 0x7f
        let how = signal == 0 ? "exited with \(status >> 8)" : "ended by signal \(signal)"
        let words = Self.lastWords(child.errors)
        result.account = words
        result.detail =
            child.isStuck
            ? "the run did not return within \(Int(Self.patience(child.options!))) s of processor time"
            : words.split(separator: "\n").first { $0.contains("Fatal error") }.map(String.init) ?? "the process \(how)"
        close(child.errors)
        return result
    }

    private static func lastWords(_ file: Int32) -> String {
        lseek(file, 0, SEEK_SET)
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        let count = max(0, Glibc.read(file, &bytes, bytes.count))
        return String(decoding: bytes[..<count], as: UTF8.self)
    }

    private func spawn() throws -> Child {
        // A stack costs seconds a crash, and schedules are shortened by crashing many times. Who wants it asks for it.
        setenv("SWIFT_BACKTRACE", "enable=no", 0)
        do { return try Child(self.path) } catch {
            throw CommandFailure(code: 1, message: "A process could not be started: \(error).")
        }
    }

    /// Ends it if it has not ended, and gives its status.
    @discardableResult private func end(_ child: Child) -> Int32 {
        close(child.input)
        close(child.output)
        if child.options == nil { close(child.errors) } else { kill(child.process.id, SIGKILL) }
        return child.process.wait()
    }
}

/// On a clock that never goes back.
func secondsNow() -> Double { Double(monotonicNow()) / 1e9 }
