/// The limits that are checked between the commands of an `Attempt`. They are part of the effect of an entry, so a change needs a
/// new `Feature`.
package struct AttemptLimits {
    /// Of an attempt that writes. The reply is in the state of every replica until its client has had it.
    package var writeReplyBytes = CacheMachine.maxReplyBytes
    /// So much may be added beyond the entry's limit, because a script that has taken a job must be able to store it elsewhere.
    package var toleratedBytes = 1 << 20
    /// Old values stay in memory until the attempt ends, and could amount to a second copy of the state (decision
    /// 0076). They may exceed the entry's limit by 128 MiB, or by half of that limit if this is more. An attempt that
    /// keeps more is undone, and fails with `OOM`.
    package var keptBytes = 128 << 20
    /// So much may be published even if the cache has no room, because a full cache still carries messages.
    package var messageBytes = 32 << 20
}

extension CommandError {
    static let longReply = CommandError("ERR the reply would have more than 64 MiB: ask for less at once")
    static let longWriteReply = CommandError(
        "ERR nothing was done: the reply would have more than 64 MiB; ask for less at once")
    static let earlierLongWriteReply = CommandError(
        "ERR nothing was done: the reply would have more than 16 MiB; ask for less at once")
    static let longString = CommandError("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
    static let scriptWork = CommandError("ERR the script was ended: it did more than one may")
    static let scriptMemory = CommandError("ERR not enough memory for the script")
}

extension CacheMachine {
    /// Redis's `proto-max-bulk-len`, by default.
    private static let redisMaxStringBytes = 512 << 20

    /// For a string that is too long here. The limit is the cache's own unless Redis would refuse it too.
    func exceed(_ limit: CommandError, withStringOf bytes: Int) -> CommandError {
        bytes <= Self.redisMaxStringBytes ? self.exceed(limit) : limit
    }

    /// Of a write that answers with what it takes, such as a pop.
    var maxWriteReplyBytes: Int { self.isBeforeVersion10 ? Self.earlierWriteReplyBytes : Self.maxReplyBytes }

    @inline(__always)
    func checkReply(bytes: Int) {
        guard bytes > self.limits.writeReplyBytes else { return }
        if self.attempt.hasWritten {
            self.exceed(.longWriteReply)
        } else if bytes > Self.maxReplyBytes {
            self.exceed(.longReply)
        }
    }

    // MARK: Memory

    private var excess: Int { self.countedBytes - self.contentLimit }
    private var toleratedExcess: Int { self.hasVictims ? Self.excessWithVictims : self.limits.toleratedBytes }

    /// Refuses an attempt that has taken much memory which the cache does not have. One that only frees memory always passes.
    @inline(__always)
    func checkGrowth() {
        let growth = self.countedBytes - self.attempt.countedBefore
        if growth + self.undo.keptBytes > self.limits.toleratedBytes { self.checkLargeGrowth(growth) }
    }

    private func checkLargeGrowth(_ growth: Int) {
        let addsTooMuch = growth > self.limits.toleratedBytes && self.excess > self.toleratedExcess
        let keepsTooMuch = self.excess + self.undo.keptBytes > max(self.limits.keptBytes, self.contentLimit / 2)
        if addsTooMuch || keepsTooMuch { self.exceed(.outOfMemory) }
    }

    /// Messages stay in memory until their attempt ends, so they need room as data does.
    func checkMessages() {
        let bytes = self.attempt.messageBytes
        if bytes > self.limits.messageBytes, self.excess + bytes > 0 { self.exceed(.outOfMemory) }
    }

    /// At the end of a script that has added data. Scripts that each add a little may go on to an eighth beyond the limit, and
    /// those that have taken something to a half. The rest is kept for them, or this could happen:
    ///
    /// 1. Producers' scripts fill a queue as far as they may, or its limit is lowered.
    /// 2. A worker's script takes a job, and adds a lock. If that were refused, the queue could never shrink.
    ///
    /// There is an end for them too, because a script can add more work than it takes, and so would exhaust every node.
    func checkScriptGrowth(since countedBefore: Int, hasTaken: Bool) {
        let allowance = self.contentLimit / (hasTaken ? 2 : 8)
        guard self.excess > allowance, self.countedBytes > countedBefore else { return }
        if self.excess > self.toleratedExcess { self.exceed(.outOfMemory) }
    }

    /// The error for a script's call that does not fit, before anything was written. Redis gives it too if it is full, and there
    /// the script can catch it. With more room Redis would take the write, and a transaction would go on to its next command.
    func refuseFirstWrite() -> CommandError {
        let isFull = self.excess > -self.limits.toleratedBytes
        return isFull && self.attempt.kind == .script ? .outOfMemory : self.exceed(.outOfMemory)
    }
}
