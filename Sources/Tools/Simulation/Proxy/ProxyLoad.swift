import Cache
import DequeModule
import NodeCore
import RedisProxy
import Replication
import Sharding

/// What the simulated proxy has met with in a run.
package struct ProxyReport: Sendable {
    package var replies = 0
    /// Links that took the place of another.
    package var moves = 0
    /// Writes that were sent again after they, or a later one, had taken effect.
    package var repeatedWrites = 0
    package var jobs = 0
    package var messages = 0
    /// Messages that a subscriber has got from a node's history, after a move.
    package var resumedMessages = 0
    /// Clients that were turned away because the cache had lost what they had seen.
    package var lostHistories = 0
}

/// The workloads `proxied` and `proxied-shards`: applications that never retry, behind one proxy.
final class ProxyLoad: WorldPart, SimulatedLoad {
    private final class Application {
        let role: ProxyHistory.Role
        let slot: Int
        var connection: SimulatedProxy.Client?
        var scanner = ReplyScanner()
        var owed: Deque<ProxyHistory.Question> = []
        var isServedSinceHealing = false

        init(_ role: ProxyHistory.Role, slot: Int) {
            self.role = role
            self.slot = slot
        }
    }

    private lazy var cache = ProxiedCache(self.world)
    private lazy var proxy = SimulatedProxy(self.world, cache: self.cache)
    private lazy var history = ProxyHistory(self.world, cache: self.cache)
    private var applications: [Application] = []

    func begin() {
        var roles: [ProxyHistory.Role] = [.keys, .keys, .keys, .producer, .worker, .worker, .spreader]
        roles += [.counter, .counter]
        // The sharded cache's messages are those of `PlacedLoad`, which takes all notices.
        if !self.cache.isSharded { roles += [.publisher, .subscriber] }
        self.applications = roles.map { Application($0, slot: self.history.addSlot()) }
        self.proxy.begin()
        for application in self.applications { self.after(.milliseconds(100)) { try self.act(application) } }
    }

    // MARK: Asking

    private func act(_ application: Application) throws {
        guard self.phase != .done else { return }
        self.after(.milliseconds(5) + self.random.below(.milliseconds(60))) { try self.act(application) }
        guard self.cache.exists else { return }
        guard self.phase == .faults else {
            if !application.isServedSinceHealing, application.owed.isEmpty { try self.ask(application) }
            return
        }
        if let connection = application.connection, application.role == .keys, self.random.chance(1, in: 50) {
            self.proxy.drop(connection)
            self.noteClosed(application)
        }
        switch application.role {
        case .keys:
            for _ in 0...self.random.below(4) where application.owed.count < 6 { try self.ask(application) }
        case .producer, .publisher, .spreader, .counter, .worker, .subscriber:
            if application.owed.isEmpty { try self.ask(application) }
        }
    }

    private func ask(_ application: Application) throws {
        if application.role == .subscriber, application.connection != nil {
            application.isServedSinceHealing = self.phase != .faults
            return
        }
        let connection = application.connection ?? self.connect(application)
        for (question, words) in self.history.draw(for: application.role, slot: application.slot) {
            application.owed.append(question)
            try self.proxy.send(words, from: connection)
        }
    }

    private func connect(_ application: Application) -> SimulatedProxy.Client {
        let connection = self.proxy.accept { [unowned self, unowned application] bytes, isClosed in
            try self.deliver(bytes, isClosed: isClosed, to: application)
        }
        application.connection = connection
        self.history.connect(application.slot)
        return connection
    }

    // MARK: What the applications get

    private func deliver(_ bytes: [UInt8], isClosed: Bool, to application: Application) throws {
        if isClosed, application.connection?.hasReasonToClose != true, self.cache.hasKeptItsIdentity {
            throw Violation(.proxyHidesFaults, "the proxy closes a client with \(ClientLoad.text(bytes[...]))")
        }
        application.scanner.append(bytes)
        while let reply = try application.scanner.next() {
            self.world.counts.proxy.replies += 1
            guard let question = application.owed.popFirst() else {
                guard application.role == .subscriber else {
                    throw Violation(.repliesInOrder, "the proxy gives an unasked reply: \(ClientLoad.text(reply[...]))")
                }
                try self.history.hear(reply)
                continue
            }
            try self.history.answer(question, with: reply, slot: application.slot, isLast: isClosed)
            if self.phase != .faults, reply.first != UInt8(ascii: "-") { application.isServedSinceHealing = true }
        }
        guard isClosed else { return }
        for question in application.owed { try self.history.leaveOpen(question, slot: application.slot) }
        self.noteClosed(application)
    }

    private func noteClosed(_ application: Application) {
        self.history.disconnect(application.slot)
        if application.role == .subscriber { self.history.endSubscription() }
        application.connection = nil
        application.scanner = ReplyScanner()
        application.owed = []
    }

    // MARK: The nodes

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        if case .notice(let group) = reply.outcome {
            return bytes.withUnsafeBytes { Notice($0) }.map { self.hear($0, of: group, at: node) } ?? false
        }
        guard let client = ShardRouter.client(behind: reply.client), client > ProxiedCache.firstClient else {
            return false
        }
        self.peers(at: node).first { $0.client == client }?.take(reply, bytes)
        return true
    }

    /// Returns false for a notice that is of no numbered message.
    private func hear(_ notice: Notice, of shard: GroupID, at node: SimulatedNode) -> Bool {
        switch notice {
        case .messageCount(let count): self.reach(MessagePosition(shard: shard, count: count), at: node)
        case .numberedMessage(let number, let kind, let channel, let text):
            self.reach(MessagePosition(shard: shard, count: number - 1), at: node)
            let message = MessageHistory.Message(kind, channel: channel, text: text)
            self.cache[messagesAt: node].append(message, to: shard, now: Instant(nanoseconds: self.now))
            for peer in self.peers(at: node) { peer.hear(message, at: MessagePosition(shard: shard, count: number)) }
        default: return false
        }
        return true
    }

    private func reach(_ position: MessagePosition, at node: SimulatedNode) {
        guard !self.cache[messagesAt: node].reach(position) else { return }
        for peer in self.peers(at: node) { peer.missMessages() }
    }

    func noteSkips(_ events: [NodeEvent], _ node: SimulatedNode) {
        for case .stateReplaced(self.cache.group, hasSkipped: true) in events {
            for peer in self.peers(at: node) { peer.missMessages() }
        }
    }

    private func peers(at node: SimulatedNode) -> [SimulatedProxyPeer] {
        self.proxy.peers.filter { $0.node === node && $0.hasProcess }
    }

    // MARK: The end

    var lack: String? {
        let isServed = self.applications.allSatisfy { $0.isServedSinceHealing && $0.owed.isEmpty }
        return isServed || !self.cache.exists ? nil : "replies through the proxy"
    }

    func checkEnd() throws {
        if self.cache.exists { try self.history.checkEnd() }
    }
}
