import Files
import Glibc
import Locking
import Replication

/// An open file, for one opener.
final class FileHandle: Sendable {
    let ahead = ReadAhead()
    /// The node's counts when the file was opened.
    let losses: Int
    let refusals: Int
    let isWriter: Bool
    let writesPages: Bool
    let isDirect: Bool
    let isSynchronous: Bool
    let appends: Bool
    /// The node's count of losses when a `close` last reported one.
    private let reportedLosses: Locked<Int>

    init(
        losses: Int, refusals: Int, isWriter: Bool, writesPages: Bool, isDirect: Bool, isSynchronous: Bool,
        appends: Bool
    ) {
        self.losses = losses
        self.refusals = refusals
        self.isWriter = isWriter
        self.writesPages = writesPages
        self.isDirect = isDirect
        self.isSynchronous = isSynchronous
        self.appends = appends
        self.reportedLosses = Locked(losses)
    }

    /// Returns whether an earlier `close` has reported all these losses, and notes that this one does.
    func noteClose(afterLosses count: Int) -> Bool {
        self.reportedLosses.quietly { exchange(&$0, with: count) == count }
    }
}

/// An open directory: what was read of it so far stays as it was.
final class DirectoryHandle: @unchecked Sendable {
    struct Listed {
        var entry: FilesReply.Entry
        var shownName: [UInt8]
        /// When it was asked for.
        var asked: UInt64
        /// If it comes from memory.
        var expiry: Nanoseconds?
    }

    /// Held while it is read.
    let lock = Lock()
    var listed: [Listed] = []
    var isWhole = false
    /// Opening it has caught up with the feed. Reading it from the start again has to ask.
    var isUnread = true
}

/// By the numbers that the kernel gives back.
final class Handles: @unchecked Sendable {
    private let lock = Lock()
    private var all: [UInt64: any AnyObject & Sendable] = [:]
    private var last: UInt64 = 0

    func add(_ handle: any AnyObject & Sendable) -> UInt64 {
        self.lock.withLock {
            self.last += 1
            self.all[self.last] = handle
            return self.last
        }
    }

    func remove(_ number: UInt64) { self.lock.withLock { self.all[number] = nil } }

    func file(_ number: UInt64) throws(PosixError) -> FileHandle {
        guard let handle = self.lock.withLock({ self.all[number] }) as? FileHandle else { throw PosixError(EBADF) }
        return handle
    }

    func directory(_ number: UInt64) throws(PosixError) -> DirectoryHandle {
        guard let handle = self.lock.withLock({ self.all[number] }) as? DirectoryHandle else { throw PosixError(EBADF) }
        return handle
    }
}
