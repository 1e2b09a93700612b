import DequeModule
import NIOCore

/// A connection's replies, in the order of their requests: those that are owed, and the bytes of those that are ready.
final class ReplyQueue {
    /// A reply that is owed, in order.
    enum Owed {
        /// The node's. `version` is the protocol that the client spoke when it asked; `isSilent`: nobody wants the
        /// reply (CLIENT REPLY OFF). `bytes`: of the request.
        case operation(RedisConnection.Purpose, version: Int, isSilent: Bool, bytes: Int)
        /// Waits for what was asked before it.
        case local([UInt8])
        case subscriptions(SubscriptionBatch)
        case close
    }

    /// Replies owed, beyond which the client's next requests wait in its socket.
    private static let maxOwed = 8192
    /// Bytes of replies that a client may have outstanding, as far as the past tells.
    private static let maxOwedBytes = 32 << 20

    private(set) var owed: Deque<Owed> = []
    /// Of local answers that wait behind others.
    private var owedBytes = 0
    /// One for each operation in `owed`.
    var timed = TimedRequests()
    /// Operations that may belong to one pipeline of the client.
    private(set) var burst = 0
    var output = ByteBuffer()
    /// Of replies, written and not yet taken by the kernel, as far as that was looked at.
    var unsent = 0
    /// Replies that may be owed at once, and the bytes that one has on average of late: see `window`.
    private var reach = 32
    private var meanReply = 0
    /// Of the replies that are not all sent.
    private var largestReply = 0

    /// How many replies the client may have outstanding: it grows with every reply, and is small where replies are
    /// large.
    private var window: Int { min(self.reach, max(16, Self.maxOwedBytes / max(1, self.meanReply))) }

    var isFull: Bool { self.owed.count >= self.window || self.owedBytes > Self.maxOwedBytes }
    var isHalfEmpty: Bool { self.owed.count <= self.window / 2 }
    var heldBytes: Int { self.output.readableBytes + self.owedBytes + self.unsent }

    func owe(_ reply: Owed) {
        switch reply {
        case .operation: self.burst += 1
        case .local(let bytes): self.owedBytes += bytes.count
        case .subscriptions, .close: break
        }
        self.owed.append(reply)
    }

    /// The client sends more, and nothing of its earlier input is left. It may still be waiting for replies.
    func inputBegins() { if self.owed.isEmpty { self.burst = 0 } }

    /// The node did not take the last operation. Returns the bytes that its request was counted with.
    func withdrawLast() -> Int {
        guard case .operation(_, _, _, let bytes) = self.owed.removeLast() else { return 0 }
        return bytes
    }

    /// The oldest operation goes on with another request.
    func replaceFirst(by operation: Owed) { self.owed[0] = operation }

    /// The oldest operation has its reply.
    func answered(bytes: Int) {
        self.owed.removeFirst()
        self.largestReply = max(self.largestReply, bytes)
        self.meanReply = (self.meanReply * 7 + bytes) / 8
        // Fast: each time that a pipeline waits for the window may cost a sync.
        self.reach = min(self.reach + 7, Self.maxOwed)
    }

    /// The next one, unless it waits for the node.
    func takeReady() -> Owed? {
        switch self.owed.first {
        case .operation, nil: return nil
        case .local(let bytes): self.owedBytes -= bytes.count
        case .subscriptions, .close: break
        }
        return self.owed.removeFirst()
    }

    /// `output` was handed to the channel.
    func flushed(unsent: Int) {
        // A new buffer where the old one is still being sent; the same where the kernel has taken it.
        if self.output.capacity > 1 << 16 { self.output = ByteBuffer() } else { self.output.clear() }
        self.unsent = unsent
        if unsent == 0 { self.largestReply = 0 }
    }

    /// One reply may be as large as it is.
    func isUnread(beyond limit: Int) -> Bool { self.unsent > limit && self.unsent > 2 * self.largestReply }

    /// Frees the bytes. The operations stay, as their replies are still to come.
    func discard() {
        for at in self.owed.indices { if case .local = self.owed[at] { self.owed[at] = .local([]) } }
        (self.output, self.owedBytes, self.unsent) = (ByteBuffer(), 0, 0)
    }
}
