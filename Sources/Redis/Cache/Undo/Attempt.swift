/// A command that takes effect as a whole, or not at all if it meets one of the cache's own limits
/// (docs/decisions/0076-undone-transactions.md).
///
/// 1. `MULTI`, `LRANGE events 0 -1`, `DEL events`, `EXEC` takes a backlog of 20 MB.
/// 2. Its reply is too long to be kept for a retry. Redis has no such limit, so no application expects it.
/// 3. Unless the `DEL` is undone, nobody ever gets these events.
///
/// All that decides it follows from the log: sizes that do not depend on a replica's past, and are looked at only between
/// commands, where it does not matter how they have paused.
struct Attempt {
    enum Kind {
        case transaction
        case script
        /// One that may add far more than its own length.
        case command
    }

    /// What a waiting message takes beside its channel and its text.
    fileprivate static let bytesPerMessage = 128

    /// Nil while none is under way, as in entries before version 10.
    fileprivate(set) var kind: Kind?
    /// The first limit that it has met. Nothing more of it runs, and it is undone.
    fileprivate(set) var refusal: CommandError?
    /// It has run a command that may write.
    fileprivate(set) var hasWritten = false
    /// Of the messages that it has published.
    fileprivate(set) var messageBytes = 0
    /// Where its reply begins.
    fileprivate(set) var replyStart = 0

    // What the machine had when it began. A read sets none of these.
    fileprivate(set) var countedBefore = 0
    fileprivate(set) var usedBefore = 0
    fileprivate var noticeCount = 0
    fileprivate var keyNoticeBytes = 0

    var isUnderWay: Bool { self.kind != nil }
}

extension Attempt.Kind {
    /// A command adds at most a few times its length, so a shorter one stays within `AttemptLimits.toleratedBytes`.
    private static let longCommandBytes = 256 << 10

    /// Nil for a command whose growth is known well enough before it runs.
    @inline(__always)
    init?(_ spec: CommandSpec, commandBytes: Int) {
        switch spec.id {
        case .exec: self = .transaction
        case .eval, .evalsha, .evalRO, .evalshaRO, .fcall, .fcallRO: self = .script
        case .bitop, .sort, .restore, .sinterstore, .sunionstore, .sdiffstore, .zinterstore, .zunionstore, .zdiffstore,
            .zrangestore, .georadius, .georadiusbymember, .geosearchstore:
            self = .command
        default:
            guard commandBytes >= Self.longCommandBytes, spec.mayGrow, spec.kind == .write else { return nil }
            self = .command
        }
    }

    /// The error that its client gets.
    func reply(to refusal: CommandError) -> [UInt8] {
        switch self {
        case .transaction: Array("EXECABORT Transaction discarded because of: ".utf8) + refusal.text
        case .script: refusal.text + Array(" (the script wrote nothing)".utf8)
        case .command: refusal.text
        }
    }
}

extension CacheMachine {
    /// Does nothing for a command that resumes.
    func beginAttempt(_ kind: Attempt.Kind) {
        guard !self.isBeforeVersion10, !self.attempt.isUnderWay else { return }
        self.attempt.kind = kind
        self.attempt.replyStart = self.long.start
        guard !self.isReading else { return }
        self.attempt.countedBefore = self.countedBytes
        self.attempt.usedBefore = self.usedMemory
        self.attempt.noticeCount = self.notices.count
        self.attempt.keyNoticeBytes = self.keyNoticeBytes
        self.openUndoLog()
    }

    /// Notes that one of the cache's own limits is met, which refuses the attempt under way. Returns the same error.
    @discardableResult
    func exceed(_ limit: CommandError) -> CommandError {
        if self.attempt.isUnderWay, self.attempt.refusal == nil { self.attempt.refusal = limit }
        return limit
    }

    /// To be called after each command of an attempt that may have written.
    @inline(__always)
    func noteWrite() {
        guard self.attempt.isUnderWay else { return }
        self.attempt.hasWritten = true
        self.checkGrowth()
    }

    /// Counts a message alike on every replica, whether or not that has subscribers.
    func noteMessage(bytes: Int) {
        guard self.attempt.isUnderWay else { return }
        self.attempt.messageBytes += bytes + Attempt.bytesPerMessage
        self.checkMessages()
    }

    /// Commits or undoes it, once its command is done. False where that has paused: it is to be called again.
    func endAttempt(_ reply: inout ReplyBuffer) -> Bool {
        if !self.undo.isClosing {
            // A script's text is stored without any call.
            if self.undo.isOpen { self.checkGrowth() }
            if let refusal = self.attempt.refusal { self.withdraw(&reply, for: refusal) }
        }
        if self.undo.isOpen {
            guard self.attempt.refusal == nil ? self.commit() : self.rollBack() else { return false }
        }
        if self.attempt.refusal != nil, !self.isReading { self.hasUndoneAttempt = true }
        self.attempt = Attempt()
        return true
    }

    /// Takes back all that clients would get. Nothing of it has left, because notices wait for the end of their command.
    private func withdraw(_ reply: inout ReplyBuffer, for refusal: CommandError) {
        reply.bytes = Array(reply.bytes[..<self.attempt.replyStart])
        reply.error(self.attempt.kind!.reply(to: refusal))
        self.tracking.forgetAll()
        guard self.undo.isOpen else { return }
        self.notices.removeSubrange(self.attempt.noticeCount...)
        self.keyNoticeBytes = self.attempt.keyNoticeBytes
    }
}
