import Cache
package import NodeCore
package import Replication

/// A node's end of a proxy's connection, which stands for one client.
///
/// The node leaves such a connection rather than give a reply that another node might contradict. The proxy then sends
/// whatever is unanswered to another node.
package struct ProxiedConnection: Sendable {
    /// No lane has the epoch 0, so a ticket that comes before an attachment is refused.
    private var use = LaneUse(owner: 0, lane: 0, epoch: 0)
    /// The highest number that earlier connections have applied. They can apply no more.
    private var appliedThrough: UInt64 = 0
    private var announced: ProxyRequest.Announcement?
    private var current: ProxyRequest.Announcement?

    /// It has asked for the node's health, and so stands for the proxy itself.
    package var isProbe = false
    /// The name of the cache that database 0 stands for.
    package var home: [UInt8]?
    /// Its subscriptions are being restored, and it gets no message until it is resumed.
    package var holdsMessages = false
    package var history = ProxiedHistory()

    package init() {}

    /// To be called before each request, including the proxy's own.
    package mutating func beginRequest() { self.current = self.announced.take() }

    package mutating func announce(_ next: ProxyRequest.Announcement) { self.announced = next }

    /// - Returns: the command for the log. Its reply goes to `attached`, before any further request begins.
    package mutating func attach(owner: UInt64, lane: UInt64, epoch: UInt64, resumedEpoch: UInt64) -> [UInt8] {
        self.use = LaneUse(owner: owner, lane: lane, epoch: epoch)
        return LaneAttachment(use: self.use, resumedEpoch: resumedEpoch).command
    }

    package mutating func attached(_ reply: UnsafeRawBufferPointer) {
        guard reply.first == UInt8(ascii: ":"), let number = UInt64(Array(reply).replyText) else {
            self.use.epoch = 0
            return
        }
        self.appliedThrough = number
    }

    /// The current request's write, as it goes into the log.
    package func stamped(_ command: [UInt8]) -> [UInt8] {
        guard let current, current.number > 0 else { return command }
        var stamped = command
        LaneTicket(use: self.use, number: current.number, firstAwaited: current.firstAwaited).stamp(&stamped)
        return stamped
    }

    /// The current request may have taken effect through another node, so only the log can answer it:
    ///
    /// 1. A SET fills the cache, and its node dies before it replies.
    /// 2. The next node would refuse the resent SET for lack of memory, and so tell the client that nothing was written.
    package var isInDoubt: Bool {
        guard let current else { return false }
        return current.number > 0 && current.number <= self.appliedThrough
    }

    /// How long the current request has waited at other nodes. No command waits for longer than a century.
    package var waited: Nanoseconds { .milliseconds(min(self.current?.waitedMilliseconds ?? 0, 3_000_000_000_000)) }

    /// The current request is to get what is there now, and otherwise time out.
    package var hasWaitedEnough: Bool { self.current?.waitedMilliseconds == ProxyRequest.Announcement.longEnough }

    /// Whether any proxy's connection could be left for this reply. It spares all others a look at their connection.
    @inline(__always)
    package static func mayLeave(after outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer) -> Bool {
        outcome != .answered || LaneTicket.isUndecided(bytes)
    }

    package func leaves(after outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer) -> Bool {
        switch outcome {
        case .answered: LaneTicket.isUndecided(bytes)
        case .notWritten, .unknown, .notRead: true
        case .refused(let refusal): self.leaves(after: refusal)
        case .noTime, .copies, .admitted, .notice: false
        }
    }

    package func leaves(after refusal: Refusal) -> Bool {
        switch refusal {
        case .busy, .logFull, .diverged: true
        case .malformed, .tooLarge, .outOfMemory, .disksFull, .tooFewCopies, .unknownGroup: self.isInDoubt
        }
    }
}
