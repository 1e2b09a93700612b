import Glibc
import Platform
import Synchronization

/// Messages for a thread that sleeps in a `Poller`. A byte in a pipe wakes it, and is written only while it sleeps.
final class Inbox<Message: Sendable>: Sendable {
    private struct State {
        var messages: [Message] = []
        var isAsleep = false
        var isClosed = false
        /// Of the pipe, for a thread with another table of descriptors.
        var path = ""
    }

    /// Readable after a message has come.
    let descriptor: Int32
    private let writingEnd: Int32
    private let state = Mutex(State())

    init() throws {
        (self.descriptor, self.writingEnd) = try Files.pipe()
        for end in [self.descriptor, self.writingEnd] { _ = fcntl(end, F_SETFL, O_NONBLOCK) }
    }

    // MARK: Other threads

    /// Returns false if nobody will read it. Not on the core loop.
    @discardableResult
    func post(_ message: Message) -> Bool {
        self.state.withLock { state in
            guard !state.isClosed else { return false }
            state.messages.append(message)
            if state.isAsleep { Bell.ring(self.writingEnd) }
            state.isAsleep = false
            return true
        }
    }

    /// On the core loop.
    func post(_ message: Message, ringing bell: Bell) {
        let wasAsleep = self.state.withLock { state in
            guard !state.isClosed else { return false }
            state.messages.append(message)
            defer { state.isAsleep = false }
            // Under the lock the pipe is open, so the path cannot name another file.
            if state.isAsleep { bell.connect(to: state.path) }
            return state.isAsleep
        }
        if wasAsleep { bell.ring() }
    }

    // MARK: Its own thread

    func open() {
        var name = [UInt8](repeating: 0, count: 64)
        let count = name.withUnsafeMutableBytes {
            readlink("/proc/thread-self", $0.baseAddress!.assumingMemoryBound(to: CChar.self), $0.count)
        }
        guard count > 0 else { return }
        let path = "/proc/\(String(decoding: name[..<count], as: UTF8.self))/fd/\(self.writingEnd)"
        self.state.withLock { $0.path = path }
    }

    /// Returns false if messages are waiting.
    func fallAsleep() -> Bool {
        self.state.withLock { state in
            state.isAsleep = state.messages.isEmpty
            return state.isAsleep
        }
    }

    func take(into messages: inout [Message]) {
        self.state.withLock { state in
            state.isAsleep = false
            for message in state.messages { messages.append(message) }
            state.messages.removeAll(keepingCapacity: true)
        }
    }

    func silence() {
        var bytes: UInt64 = 0
        _ = read(self.descriptor, &bytes, MemoryLayout<UInt64>.size)
    }

    /// Returns false, and stays open, if messages are waiting.
    func close() -> Bool {
        self.state.withLock { state in
            guard state.messages.isEmpty else { return false }
            state.isClosed = true
            Glibc.close(self.descriptor)
            Glibc.close(self.writingEnd)
            return true
        }
    }
}

/// The core loop's way to wake one `Inbox`. That loop has its own table of descriptors, so it opens the pipe again.
final class Bell {
    private var descriptor: Int32 = -1

    deinit { if self.descriptor >= 0 { close(self.descriptor) } }

    /// Also for reading, so that a pipe whose inbox has closed raises no signal.
    fileprivate func connect(to path: String) {
        if self.descriptor < 0 { self.descriptor = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC) }
    }

    /// If it fails, the message waits until the thread wakes by itself.
    fileprivate func ring() { Self.ring(self.descriptor) }

    fileprivate static func ring(_ descriptor: Int32) {
        var byte: UInt8 = 0
        _ = write(descriptor, &byte, 1)
    }
}
