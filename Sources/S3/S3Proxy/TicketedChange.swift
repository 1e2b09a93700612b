package import Files
package import Replication

/// A node's side of one attempt at a change with a ticket.
///
/// A later attempt first ends the earlier ones by a log entry, and learns what they have done. Otherwise:
///
/// 1. Node 1 freezes just before it sends the entry of a copy.
/// 2. The source is deleted, so node 2 answers the second attempt with `NoSuchKey`, without any entry.
/// 3. Node 1 wakes, and the copy that has failed takes effect.
package struct TicketedChange {
    /// Why an attempt cannot go on.
    package enum Failure: Error {
        /// No attempt has taken effect, and none will.
        case stale
        /// An attempt may have taken effect.
        case unjudged
    }

    package enum Step {
        /// An earlier attempt has taken this step.
        case known(FilesReply)
        /// The reply goes to `take`.
        case submit(FilesCommand)
    }

    package let ticket: S3Ticket
    /// While this holds, no refusal is true, because another attempt has taken effect or may still.
    package private(set) var mayHaveRunBefore: Bool
    private var bucketTicket: BucketTicket?
    private var recalled: [KeptStep] = []
    private var stepsTaken = 0

    package init(_ ticket: S3Ticket) {
        self.ticket = ticket
        self.mayHaveRunBefore = ticket.attempt > 1 || ticket.finishesCreation
    }

    /// The next step, if an earlier attempt has taken it. What the node has read for it may be gone by now.
    package var recalledStep: KeptStep? { self.recalled.dropFirst(self.stepsTaken).first }

    /// To be called before `begin` if the request creates a bucket. In the lane of an existing bucket, no attempt can have
    /// done that. So if the proxy has taken the lane of a bucket that is dropped by now, it may begin again.
    package mutating func noteCreationInLane() { self.mayHaveRunBefore = self.ticket.finishesCreation }

    /// For any request but the creation of a bucket outside a lane.
    ///
    /// - Parameter bucket: the one that has the request's name now.
    /// - Returns: a command whose reply has to go to `takeRecall` before anything is read for the request.
    package mutating func begin(in bucket: BucketMark?, owner: UInt64, request: Hash128) throws(Failure)
        -> FilesCommand?
    {
        guard case .inBucket(let mark, let lane) = self.ticket.lane else {
            self.mayHaveRunBefore = self.ticket.finishesCreation
            guard bucket == nil else { throw self.failure }
            return nil
        }
        guard mark == bucket else { throw self.failure }
        let ticket = BucketTicket(
            owner: owner, lane: lane, number: self.ticket.number, attempt: self.ticket.attempt, request: request)
        self.bucketTicket = ticket
        return ticket.attempt > 1 ? .proxied(.recall(ticket)) : nil
    }

    package mutating func takeRecall(_ reply: FilesReply) throws(Failure) {
        guard case .recalled(let steps) = reply else { throw .unjudged }
        self.recalled = steps
        self.mayHaveRunBefore = !steps.isEmpty || self.ticket.finishesCreation
    }

    /// - Parameter source: the version that was read for the change.
    package mutating func step(_ change: FilesCommand, source: VersionID? = nil) throws(Failure) -> Step {
        if let known = self.recalledStep {
            self.stepsTaken += 1
            return .known(known.reply)
        }
        guard let bucketTicket else { throw self.failure }
        let index = UInt16(clamping: self.stepsTaken)
        return .submit(.proxied(.step(bucketTicket, index: index, source: source, change)))
    }

    package mutating func take(_ reply: FilesReply) throws(Failure) {
        switch reply {
        case .noSession: throw self.failure
        case .outdated: throw .unjudged
        case .refused: break
        default: self.stepsTaken += 1
        }
    }

    private var failure: Failure { self.mayHaveRunBefore || self.stepsTaken > 0 ? .unjudged : .stale }
}
