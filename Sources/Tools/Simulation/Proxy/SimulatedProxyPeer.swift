import Cache
import DequeModule
import NodeCore
import RedisProxy
import Replication
import Sharding

/// A node's end of one link of the simulated proxy. It stands in for the Redis server, around the real `ProxiedConnection` and
/// the real router. It knows the commands of the cache, BLPOP, SUBSCRIBE, and transactions without WATCH.
final class SimulatedProxyPeer: WorldPart, ShardRouterDelegate {
    /// What a reply of the core is for.
    private enum Purpose {
        case command
        case attachment
        /// A BLPOP, which is asked again until it brings something.
        case pop(command: [UInt8], until: Nanoseconds)
        /// A write, behind which the node hears every message.
        case subscription
    }

    let node: SimulatedNode
    let client: ClientID
    private(set) var isOpen = true
    /// It has told the proxy that the cache has lost what the client has seen, or that messages are missing.
    private(set) var hasTurnedClientAway = false
    private let life: Int
    private let cache: ProxiedCache
    /// Takes bytes for the proxy, or nil for the end of the connection.
    private let send: ([UInt8]?) -> Void
    private lazy var router = ShardRouter(delegate: self)
    private var connection = ProxiedConnection()
    /// Nil stands for the end of the connection.
    private var inbox: Deque<RequestWords?> = []
    private var owed: Deque<Purpose> = []
    /// A BLPOP that has found nothing.
    private var waiting: Purpose?
    private var isSubscribed = false
    /// The commands of the open transaction.
    private var queued: [[UInt8]]?

    init(_ world: World, at node: SimulatedNode, cache: ProxiedCache, send: @escaping ([UInt8]?) -> Void) {
        self.node = node
        self.life = node.life
        self.client = cache.nextClient()
        self.cache = cache
        self.send = send
        super.init(world)
    }

    var hasProcess: Bool { self.node.life == self.life && self.node.isRunning }

    // MARK: From the proxy

    func receive(_ words: RequestWords) {
        self.inbox.append(words)
        self.work()
    }

    func receiveEnd() {
        self.inbox.append(nil)
        self.work()
    }

    func work() {
        if !self.hasProcess { self.isOpen = false }
        guard self.isOpen, self.node.isAwake, self.waiting != nil || !self.inbox.isEmpty else { return }
        self.begin(self.node)
        self.scheduleTurn(self.node)
        if self.node.isStopping || self.isHeld && self.inbox.first == .some(nil) { return self.close() }
        if case .pop(let command, let until)? = self.waiting.take() {
            self.submit(.write, command, .pop(command: command, until: until))
        }
        while self.isOpen, !self.isHeld, let next = self.inbox.popFirst() {
            if let words = next { self.run(words) } else { self.close() }
        }
    }

    /// Only plain commands are pipelined.
    private var isHeld: Bool {
        if case .command? = self.owed.last { return false }
        return !self.owed.isEmpty || self.waiting != nil
    }

    private func run(_ words: RequestWords) {
        self.connection.beginRequest()
        if let request = ProxyRequest(words) { return self.run(request) }
        guard let spec = words[0].withUnsafeBytes({ CommandTable.spec(named: $0) }) else { return self.close() }
        if self.connection.isInDoubt { self.world.counts.proxy.repeatedWrites += 1 }
        let command = CommandCoding.encode(spec.id, database: self.cache.database, Array(words.dropFirst()))
        switch spec.id {
        case .multi:
            self.queued = []
            self.send(Array("+OK\r\n".utf8))
        case .exec:
            let noWatchedKeys: [UInt8] = [0, 0, 0, 0]
            self.submit(.write, CommandCoding.encode(.exec, [noWatchedKeys] + (self.queued.take() ?? [])), .command)
        case _ where self.queued != nil:
            self.queued?.append(command)
            self.send(Array("+QUEUED\r\n".utf8))
        case .subscribe:
            let listener = Listener(node: self.node.member.node.rawValue, run: 0)
            let command = CommandCoding.subscriptions(of: listener, [(.channel, words[1], 1)], isForProxy: true)
            self.submit(.write, command, .subscription)
        case .blpop:
            let patience = Nanoseconds(1e9 * (command.withUnsafeBytes { BlockingCommand($0)?.seconds } ?? 0))
            let until = self.now + patience - min(patience, self.connection.waited)
            self.submit(.write, command, .pop(command: command, until: until))
        default: self.submit(spec.kind == .read ? .read : .write, command, .command)
        }
    }

    private func run(_ request: ProxyRequest) {
        guard let core = self.node.core else { return }
        switch request {
        case .greeting:
            if core.hasAgreed(on: .proxyLanes) { self.send(Array("+OK\r\n".utf8)) } else { self.close() }
        case .space(let seen): self.markSpace(after: seen, core)
        case .hold:
            self.connection.holdsMessages = true
            self.send(Array("+OK\r\n".utf8))
        case .resume(let positions): self.resume(after: positions, core)
        case .attach(let lane, let epoch, let resumedEpoch):
            let command = self.connection.attach(owner: 1, lane: lane, epoch: epoch, resumedEpoch: resumedEpoch)
            self.submit(.write, command, .attachment)
        case .announce(var next):
            if self.options.bug == .resendsWithoutTicket { next.number = 0 }
            if self.options.bug == .keepsOneReply { next.firstAwaited = next.number }
            self.connection.announce(next)
        case .health, .survey, .home, .rewatch: self.close()
        }
    }

    private func markSpace(after seen: [ShardPosition], _ core: NodeCore) {
        guard let mark = self.cache.mark(at: core) else { return self.close() }
        let judged = self.options.bug == .movesDespiteLoss ? [] : seen
        let fates = judged.map { core.fate(of: $0.entry, in: $0.shard) }
        guard !fates.contains(.lost) else {
            self.world.counts.proxy.lostHistories += 1
            return self.turnClientAway()
        }
        guard !fates.contains(.unknown) else { return self.close() }
        self.connection.history.enter(self.cache.group, breaks: self.cache.breaks(at: core))
        if !fates.isEmpty { self.show([]) }
        self.send(Array("+\(mark.text)\r\n".utf8))
    }

    private func resume(after positions: [MessagePosition], _ core: NodeCore) {
        let history = self.cache[messagesAt: self.node]
        guard let missed = history.messages(of: self.cache.shards(at: core), after: positions) else {
            return self.turnClientAway()
        }
        self.connection.holdsMessages = false
        self.world.counts.proxy.resumedMessages += missed.count
        if self.options.bug != .resubscribes {
            for (message, position) in missed { self.hear(message, at: position) }
        }
        self.tellMessagePositions()
        self.show(Array("+OK\r\n".utf8))
    }

    private func turnClientAway() {
        self.hasTurnedClientAway = true
        self.send(Array("-NOQUORUM nothing was written: the client cannot go on\r\n".utf8))
        self.close()
    }

    /// Sends what shows the cache's state, unless the cache may have lost what the client has seen before.
    private func show(_ bytes: [UInt8]) {
        guard self.isOpen, let core = self.node.core else { return }
        let isBroken = self.connection.history.isBroken(breaks: self.cache.breaks(at: core))
        guard !isBroken else { return self.close() }
        let all = self.connection.history.frames(for: self.cache.losablePositions(at: core)) + bytes
        if !all.isEmpty { self.send(all) }
    }

    /// A real node passes some refusals on. These clients expect no errors, so this one leaves them to the next node.
    private func submit(_ kind: RequestKind, _ command: [UInt8], _ purpose: Purpose) {
        guard let map = self.node.core.flatMap(self.cache.map) else { return self.close() }
        self.owed.append(purpose)
        let stamped = kind == .write ? self.connection.stamped(command) : command
        let admission = try? stamped.withUnsafeBytes {
            try self.router.submit(kind, $0, from: self.client, to: map, mayWait: false)
        }
        if admission == nil { self.close() }
    }

    private func close() {
        guard self.isOpen else { return }
        self.isOpen = false
        for client in self.router.close(self.client) { self.node.core?.desk.closed(client) }
        self.send(nil)
    }

    // MARK: From the core

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>) {
        guard self.isOpen else { return }
        bytes.withUnsafeBytes { bytes in
            guard !self.connection.leaves(after: reply.outcome, bytes) else { return self.close() }
            self.router.receive(reply.outcome, bytes, for: reply.client)
        }
    }

    private var listens: Bool { self.isSubscribed && !self.connection.holdsMessages }

    func hear(_ message: MessageHistory.Message, at position: MessagePosition) {
        guard self.listens else { return }
        self.show(ProxyFrame.messages([UInt8(ascii: "+")] + message.text + "\r\n".utf8, through: position).encoded)
    }

    private func tellMessagePositions() {
        guard self.listens, let core = self.node.core else { return }
        for end in self.cache[messagesAt: self.node].ends(of: self.cache.shards(at: core)) {
            self.show(ProxyFrame.messages([], through: end).encoded)
        }
    }

    /// The node has skipped entries, and with them their messages.
    func missMessages() { if self.listens { self.close() } }

    func answer(_ client: ClientID, _ outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer) {
        guard self.isOpen, let purpose = self.owed.popFirst() else { return }
        guard outcome == .answered else { return self.close() }
        switch purpose {
        case .command: break
        case .attachment:
            guard bytes.first == UInt8(ascii: ":") || bytes.starts(with: "-UNKNOWN the write".utf8) else {
                // A shard has refused it.
                return self.close()
            }
            self.connection.attached(bytes)
        case .subscription:
            // A leader that has not heard of the version yet refuses it.
            guard bytes.first == UInt8(ascii: "+") else { return self.close() }
            self.isSubscribed = true
            self.tellMessagePositions()
            return self.show(ProxyFrame.confirmations(Array(bytes)).encoded)
        case .pop(_, let until):
            guard BlockingCommand.isNothing(bytes), self.now < until else { break }
            self.waiting = purpose
            return
        }
        self.show(Array(bytes))
    }

    func forward(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, to shard: GroupID, mayWait: Bool
    ) throws(Refusal) -> Admission {
        guard let core = self.node.core else { throw .unknownGroup }
        return try core.submit(kind, command: command, from: client, to: shard, mayWait: mayWait)
    }

    func listedShards(of map: ShardMap, for client: ClientID) -> [Int] { Array(map.shards.indices) }
}
