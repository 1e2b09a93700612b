import Cache
import NIOCore
import RedisProxy
import Replication

/// Subscribers behind a proxy. They get each message with its position, so another node can go on from there.
extension RedisServer {
    /// - Parameter position: of the message itself.
    func hear(_ message: MessageHistory.Message, at position: MessagePosition, in space: GroupID) {
        self.hear(MessagePosition(shard: position.shard, count: position.count - 1), in: space)
        self.messages.append(message, to: position.shard, now: .current)
        guard let clients = self.spaces[space] else { return }
        self.publish(message.kind, message.channel, message.text, at: position, to: clients)
    }

    /// After a gap, the subscribers go to a node that has the missing messages.
    func hear(_ position: MessagePosition, in space: GroupID) {
        guard !self.messages.reach(position) else { return }
        for connection in self.connections.values where connection.space == space && connection.isListeningForProxy {
            _ = connection.leaveToProxy()
        }
    }

    /// Once a second. A position advances with messages for others too, or it would soon be older than any node's history.
    func superviseProxies() {
        self.messages.trim(now: .current)
        for connection in self.connections.values where connection.proxy != nil && !connection.isClosing {
            if connection.keepsHistory(), connection.isListeningForProxy { connection.tellMessagePositions() }
        }
    }
}

extension RedisConnection {
    /// A subscriber is not resumed if that would take more comparisons with its patterns, because all clients wait meanwhile.
    private static let maxComparisons = 1 << 20

    /// Whether the proxy takes the subscriber to have all messages that this node has heard.
    var isListeningForProxy: Bool { self.proxy?.holdsMessages == false && self.listening != (0, 0) }

    func tellMessagePositions() {
        guard self.proxy?.holdsMessages == false else { return }
        for end in self.server.messages.ends(of: self.shardGroups) { self.send(.messages([], through: end)) }
    }

    /// Gives the subscriber what it has missed since the positions, and from then on all that comes.
    func resumeMessages(after positions: [MessagePosition]) {
        guard self.proxy?.holdsMessages == true else { return self.fail("ERR no messages are held") }
        let patterns = self.subscriptions.filter { $0.kind == .pattern }.sorted().map(\.name)
        // The user's right was checked when it subscribed, and only for the space that was selected then.
        let isOfThisSpace = self.subscriptions.allSatisfy { $0.space == self.space }
        guard isOfThisSpace, !self.mayHaveMissedKeyspaceEvents,
            let missed = self.server.messages.messages(of: self.shardGroups, after: positions),
            missed.count * patterns.count <= Self.maxComparisons
        else {
            self.fail("NOQUORUM nothing was written: no node has the messages that the subscriber has missed")
            return self.closeAfterReplies()
        }
        self.proxy?.holdsMessages = false
        for (message, position) in missed where !self.isClosing {
            let pushes = self.pushes(of: message, matching: patterns)
            if !pushes.isEmpty { self.send(.messages(pushes, through: position)) }
        }
        guard !self.isClosing else { return }
        self.tellMessagePositions()
        self.answer { $0.ok() }
    }

    /// Those have no numbers.
    private var mayHaveMissedKeyspaceEvents: Bool {
        let areOn = self.server.backend?.value(of: .keyspaceEvents, in: self.space).isEmpty == false
        return areOn && self.subscriptions.contains(where: \.mayHearKeyspaceEvents)
    }

    private func pushes(of message: MessageHistory.Message, matching patterns: [[UInt8]]) -> [UInt8] {
        var reply = ReplyBuffer()
        if self.subscriptions.contains(Subscription(space: self.space, kind: message.kind, name: message.channel)) {
            reply.message(message.text, on: message.channel, of: message.kind)
        }
        for pattern in patterns
        where message.kind == .channel && Subscription.pattern(pattern, matches: message.channel) {
            guard reply.bytes.count <= Subscribers.maxUnsentBytes else {
                self.cutOff()
                return []
            }
            reply.message(message.text, on: message.channel, matching: pattern)
        }
        return self.inOwnVersion(reply)
    }

    /// The reply to SUBSCRIBE or a related command. The positions come first, because the proxy needs them as soon as its
    /// client has the confirmation.
    func confirmToProxy(_ confirmations: ReplyBuffer) {
        self.tellMessagePositions()
        guard self.tellProgress() else { return }
        self.write(ProxyFrame.confirmations(self.inOwnVersion(confirmations)).encoded)
    }

    private func inOwnVersion(_ reply: ReplyBuffer) -> [UInt8] {
        var buffer = ByteBuffer()
        reply.bytes.withUnsafeBytes { ReplyConversion.append($0, version: self.state.version, to: &buffer) }
        return Array(buffer.readableBytesView)
    }
}

extension Instant {
    fileprivate static var current: Instant { Instant(nanoseconds: NIODeadline.now().uptimeNanoseconds) }
}
