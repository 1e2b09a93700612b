import BackupFormat
import Platform
import Synchronization

/// Gives each call to a store a time limit, even one that hangs in a system call: it runs on a thread that can be left behind.
final class WatchedStore: ObjectStore, @unchecked Sendable {
    // @unchecked: one thread at a time calls `store`, since no call follows one that was left behind.
    private static let second: UInt64 = 1_000_000_000
    /// A cancelled job may still tidy up in a target that answers.
    private static let grace = 2 * second
    /// A listing takes many requests.
    private static let listingFactor: UInt64 = 10
    /// If this many calls of one process hang in a target, further calls fail at once.
    private static let maxHanging = 4
    /// Calls that were left behind and have not returned, by location. Each holds a thread and up to a wave.
    private static let hanging = Mutex<[String: [Signal]]>([:])

    private final class Outcome<Value: Sendable>: Sendable {
        let result = Mutex<Result<Value, any Error>?>(nil)
        let ended = Signal()
    }

    private let store: any ObjectStore
    private let location: String
    private let seconds: UInt64
    private let isCancelled: @Sendable () -> Bool
    private var failure: BackupError?

    init(_ store: any ObjectStore, at location: String, seconds: UInt64, isCancelled: @escaping @Sendable () -> Bool) {
        self.store = store
        self.location = location
        self.seconds = seconds
        self.isCancelled = isCancelled
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        try self.call(within: self.seconds) { try self.store.put(bytes, as: name, in: folder) }
    }

    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]? {
        try self.call(within: self.seconds) { try self.store.get(name, in: folder, range: range) }
    }

    func put(_ objects: [(name: String, bytes: [UInt8])], in folder: Folder) throws {
        try self.call(within: self.seconds(forWaveOf: objects.count)) { try self.store.put(objects, in: folder) }
    }

    func get(_ parts: [(name: String, range: Range<Int>)], in folder: Folder) throws -> [[UInt8]?] {
        try self.call(within: self.seconds(forWaveOf: parts.count)) { try self.store.get(parts, in: folder) }
    }

    func list(_ folder: Folder) throws -> [String: Int] { try self.list(folder, NameRange()) }

    func list(_ folder: Folder, _ range: NameRange) throws -> [String: Int] {
        let seconds = folder == .backups ? self.seconds : self.seconds * Self.listingFactor
        return try self.call(within: seconds) { try self.store.list(folder, range) }
    }

    func delete(_ name: String, in folder: Folder) throws {
        try self.call(within: self.seconds) { try self.store.delete(name, in: folder) }
    }

    /// A wave has the bytes of up to eight large chunks.
    private func seconds(forWaveOf count: Int) -> UInt64 { self.seconds * UInt64(max(1, min(count, 8))) }

    private func call<Value: Sendable>(within seconds: UInt64, _ body: @escaping @Sendable () throws -> Value) throws
        -> Value
    {
        if let failure { throw failure }
        guard self.hangingCalls() < Self.maxHanging else {
            throw BackupError("the target hangs: earlier calls to \(self.location) have not returned")
        }
        let outcome = Outcome<Value>()
        let thread = JoinableThread()
        thread.start(name: "backup target") {
            let result = Result(catching: body)
            outcome.result.withLock { $0 = result }
            outcome.ended.raise()
        }
        thread.detach()
        var deadline = monotonicNow() + seconds * Self.second
        while !outcome.ended.wait(atMost: Self.second / 10) {
            if self.isCancelled() { deadline = min(deadline, monotonicNow() + Self.grace) }
            guard monotonicNow() > deadline else { continue }
            Self.hanging.withLock { $0[self.location, default: []].append(outcome.ended) }
            let limit = self.isCancelled() ? "before the job was cancelled" : "within \(seconds) s"
            let failure = BackupError("the target hangs: \(self.location) did not answer \(limit)")
            self.failure = failure
            throw failure
        }
        return try outcome.result.withLock { $0! }.get()
    }

    private func hangingCalls() -> Int {
        Self.hanging.withLock { hanging in
            let calls = (hanging[self.location] ?? []).filter { !$0.wait(atMost: 0) }
            hanging[self.location] = calls.isEmpty ? nil : calls
            return calls.count
        }
    }
}
