package import Formats
package import Replication

/// Work on snapshot files. Each is answered by the `SnapshotResult` that its comment names.
package enum SnapshotRequest: Sendable {
    /// A file begins; blocks follow, then `finish`.
    case begin(GroupID, SnapshotMark)
    /// Answered by `blockWritten`.
    case block(GroupID, [UInt8])
    /// Pages of the state, of which those are written that have changed: answered in the same way.
    case pages(GroupID, PageStretch)
    /// Make it durable and the newest: answered by `durable` or `failed`.
    case finish(GroupID)
    /// What was begun is not wanted.
    case abandon(GroupID)
    /// Read a stretch of a finished file for a peer: answered by `read`.
    /// `delay`: the shell waits this long first.
    case read(GroupID, index: LogIndex, offset: UInt64, to: MemberID, delay: Nanoseconds = 0, atMost: Int = .max)
    /// Append a received stretch to a file that is not yet whole: answered by `staged`.
    case stage(SnapshotPiece)
    /// Read all blocks of the finished file of this very snapshot: each answered by `loaded`; with a failure
    /// where it is bad. Both say the number again: a load that was given up may still be under way when the next begins.
    case load(GroupID, SnapshotMark, number: UInt64)
    /// Rebuild the file of this snapshot: answered by `repairNeeds` for each frame that is bad, in the end by
    /// `repaired` or `repairFailed`.
    case repair(GroupID, SnapshotMark, usesOld: Bool)
    /// A peer's bytes for that: answered in the same way.
    case lent(GroupID, index: LogIndex, offset: UInt64, [UInt8])
    /// The rebuilding is not wanted any more.
    case abandonRepair(GroupID)
    /// The rest of the snapshot that was being staged is not waited for any more. No answer.
    case abandonStaging(GroupID)
    /// Take a finished file out of use and keep it: its state is not what a majority has. No answer.
    case setAside(GroupID, index: LogIndex)
    /// Remove a finished file: it never came to count, and a newer one may. No answer.
    case drop(GroupID, index: LogIndex)
    /// Keep entries that are to be cut off, in a file of this name: answered by `tailKept`.
    case keepTail(GroupID, after: LogIndex, name: String, [UInt8])
    /// Keep a whole copy that is to be deleted: its snapshot, unless the index is 0, and the entries after that. Answered
    /// by `tailKept`.
    case keepCopy(GroupID, snapshot: LogIndex, name: String, [UInt8])
    /// Write a file of entries that came from a peer: answered by `tailCopied`.
    case copyTail(name: String, [UInt8])
    /// Read a piece of such a file for a peer: answered by `tailLent`.
    case lendTail(name: String, offset: UInt64, to: NodeID)
    /// Remove such a file. No answer.
    case dropTail(name: String)
    /// Read bytes of a finished file for a peer that rebuilds its own: answered by `lent`.
    case lend(GroupID, index: LogIndex, offset: UInt64, to: MemberID)
    /// Append to the spool of a copy, which the offset 0 begins anew: answered by `spooled`.
    case spool(GroupID, number: UInt64, offset: Int, [UInt8])
    /// Read from it: answered by `unspooled`.
    case unspool(GroupID, number: UInt64, offset: Int, count: Int)
    /// Remove it. No answer.
    case dropSpool(GroupID)
}

/// What the snapshot thread, real or simulated, reports to the core.
package enum SnapshotResult: Sendable {
    case blockWritten(GroupID)
    /// `digest`: of the state in the file.
    case durable(GroupID, LogIndex, digest: Hash128, pages: StoredPages?)
    case failed(GroupID, LogIndex, String)
    /// `bytes` nil: the file is gone or bad.
    case read(GroupID, LogIndex, offset: UInt64, size: UInt64, bytes: [UInt8]?, for: MemberID)
    case staged(GroupID, LogIndex, nextOffset: UInt64, isWhole: Bool, isDamaged: Bool)
    /// This disk did not take the piece: nothing is said of the bytes.
    case notStaged(GroupID, LogIndex, String)
    /// Blocks come in order; after the last an empty one with `isLast`, the digest of them all and the pages that
    /// the file names. `failure`: it is bad from here.
    case loaded(
        GroupID, LogIndex, number: UInt64, block: [UInt8], isLast: Bool, digest: Hash128?, pages: StoredPages?,
        failure: String?)
    /// Entries that were cut off are in their file, durably; or the disk refused it.
    case tailKept(GroupID, after: LogIndex, failure: String?)
    /// The same for a peer's file.
    case tailCopied(name: String, failure: String?)
    /// A piece of such a file for a peer. A size of 0 means that it cannot be read.
    case tailLent(name: String, offset: UInt64, size: UInt64, bytes: [UInt8], to: NodeID)
    /// A file's rebuilding needs a peer's bytes from `offset` on, for the frame that begins at `frame`.
    case repairNeeds(GroupID, LogIndex, frame: UInt64, offset: UInt64)
    /// The file is rebuilt and durable; `bytes` of it are new.
    case repaired(GroupID, LogIndex, bytes: Int)
    /// The disk refused the new file.
    case repairFailed(GroupID, LogIndex, String)
    /// Bytes for a peer that rebuilds its file; nil: the file is gone, cannot be read or ends before.
    case lent(GroupID, LogIndex, offset: UInt64, bytes: [UInt8]?, for: MemberID)
    case spooled(GroupID, number: UInt64, failure: String?)
    /// `bytes` nil: they cannot be read.
    case unspooled(GroupID, number: UInt64, bytes: [UInt8]?)
}
