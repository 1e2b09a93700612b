import Glibc
import Platform
import Synchronization

/// Writes lines from a thread of its own, so that nobody who logs waits for whoever reads:
///
/// 1. A node runs in a terminal. Somebody presses Ctrl-S there, or a program that collects the log hangs.
/// 2. The next line does not get out. Written where it was logged, it would hold up the node, and all that it leads.
///
/// What finds no room is left out, and counted.
final class LogWriter: Sendable {
    static let standardError: LogWriter = {
        // The last lines tell why a process ended.
        atexit { LogWriter.standardError.flush(milliseconds: 500) }
        return LogWriter(2)
    }()

    private struct Lines {
        var waiting: [UInt8] = []
        var leftOut = 0
        var isWriting = false
    }

    private static let maxBytes = 1 << 20

    private let file: Int32
    private let lines = Mutex(Lines())
    private let came = Signal()
    private let thread = JoinableThread()

    init(_ file: Int32) {
        self.file = file
        self.thread.start(name: "log") { [self] in
            while true {
                self.came.wait()
                self.writeWaiting()
            }
        }
    }

    func write(_ line: String) {
        self.lines.withLock { lines in
            guard lines.waiting.count + line.utf8.count <= Self.maxBytes else { return lines.leftOut += 1 }
            if lines.leftOut > 0 {
                lines.waiting += "\(lines.leftOut) lines dropped: the log's reader was too slow\n".utf8
                lines.leftOut = 0
            }
            lines.waiting += line.utf8
        }
        self.came.raise()
    }

    private func writeWaiting() {
        let bytes = self.lines.withLock { lines in
            lines.isWriting = true
            defer { lines.waiting = [] }
            return lines.waiting
        }
        defer { self.lines.withLock { $0.isWriting = false } }
        var done = 0
        while done < bytes.count {
            let count = bytes.withUnsafeBytes { Glibc.write(self.file, $0.baseAddress! + done, $0.count - done) }
            // Whoever read it is gone.
            guard count > 0 || errno == EINTR || errno == EAGAIN else { return }
            if count > 0 { done += count } else { usleep(10_000) }
        }
    }

    /// Waits until all is written, or the time is over.
    func flush(milliseconds: Int) {
        for _ in 0..<milliseconds where self.lines.withLock({ $0.isWriting || !$0.waiting.isEmpty }) { usleep(1000) }
    }
}
