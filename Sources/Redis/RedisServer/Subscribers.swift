import Cache
import DequeModule
import Logging
import NodeCore
import RedisProxy
import Replication

struct Subscription: Hashable, Comparable {
    var space: GroupID
    var kind: ChannelKind
    var name: [UInt8]

    static func < (one: Subscription, other: Subscription) -> Bool {
        one.name.lexicographicallyPrecedes(other.name)
    }

    /// What it takes in the node's tables and in the cache's state.
    var heldBytes: Int { self.name.count + 256 }

    static func pattern(_ pattern: [UInt8], matches channel: [UInt8]) -> Bool {
        pattern.withUnsafeBytes { pattern in channel.withUnsafeBytes { globMatches(pattern, $0) } }
    }
}

extension ReplyBuffer {
    mutating func message(_ text: [UInt8], on channel: [UInt8], of kind: ChannelKind) {
        self.push(3)
        if kind == .shard { self.bulk("smessage") } else { self.bulk("message") }
        self.bulk(channel)
        self.bulk(text)
    }

    mutating func message(_ text: [UInt8], on channel: [UInt8], matching pattern: [UInt8]) {
        self.push(4)
        self.bulk("pmessage")
        self.bulk(pattern)
        self.bulk(channel)
        self.bulk(text)
    }
}

/// Who of this node's clients listens to what in a space.
struct Subscribers {
    /// Up to 32 MiB of messages may wait for a subscriber to read them. Beyond that its connection is closed.
    static let maxUnsentBytes = 32 << 20
    /// A channel or pattern, and all names in one command of the log, have at most this many bytes.
    static let maxNameBytes = 13 << 20

    /// In the order in which they came.
    private(set) var listeners: [Subscription: [ConnectionID]] = [:]
    private(set) var patterns: Set<Subscription> = []
    /// How many clients the others are to know of: those that have asked, too.
    var wanted: [Subscription: Int] = [:]
    /// What the others have not been told.
    var unsaid: Set<Subscription> = []
    /// What is on its way to them, and for whom.
    var saying: Deque<(subscriptions: [Subscription], connection: ConnectionID?)> = []
    /// A proxy has subscribed at this node, so the space is asked to number its messages.
    var includeProxies = false

    mutating func add(_ id: ConnectionID, to subscription: Subscription) {
        if subscription.kind == .pattern { self.patterns.insert(subscription) }
        self.listeners[subscription, default: []].append(id)
    }

    mutating func remove(_ id: ConnectionID, from subscription: Subscription) {
        guard let at = self.listeners[subscription]?.firstIndex(of: id) else { return }
        self.listeners[subscription]!.remove(at: at)
        guard self.listeners[subscription]!.isEmpty else { return }
        self.listeners[subscription] = nil
        self.patterns.remove(subscription)
    }

    mutating func want(_ subscription: Subscription, _ change: Int) {
        let count = self.wanted[subscription, default: 0] + change
        self.wanted[subscription] = count == 0 ? nil : count
        self.unsaid.insert(subscription)
    }

    /// Counts a batch's changes. With a `sign` of -1 it takes them back.
    mutating func want(_ batch: SubscriptionBatch, sign: Int) {
        for subscription in batch.added { self.want(subscription, sign) }
        for subscription in batch.removed { self.want(subscription, -sign) }
    }

    func listens(_ id: ConnectionID, to subscription: Subscription) -> Bool {
        self.listeners[subscription]?.contains(id) ?? false
    }

    /// As much of `unsaid` as fits into one command.
    var nextToSay: [Subscription] {
        var bytes = 0
        return Array(
            self.unsaid.prefix(10_000).sorted().prefix { subscription in
                bytes += subscription.name.count
                return bytes <= Self.maxNameBytes
            })
    }

    /// The others have forgotten it.
    mutating func sayAll() { self.unsaid.formUnion(self.wanted.keys) }
}

/// Subscriptions and messages.
///
/// How many clients of each node listen is part of the replicated state, so a subscription is an entry of the log: it holds
/// from there on, and is confirmed then. A node says its counts itself, one after the other, and not as the clients that
/// change them: of two that change the same count the later one would else be overtaken by the earlier.
extension RedisServer {
    /// All that the client has asked before is answered, and what it sends next waits.
    func begin(_ batch: SubscriptionBatch, of connection: RedisConnection) {
        let clients = self.clients(besides: connection)
        batch.plan(in: clients.space, after: connection.subscriptions)
        connection.subscriptions.formUnion(batch.added)
        connection.unconfirmed = batch
        if connection.proxy != nil { clients.subscribers.includeProxies = true }
        clients.subscribers.want(batch, sign: 1)

        // The commands leave in one turn, and so share an entry. This loop counts as one of them, because a reply may come
        // before the next is sent.
        batch.unanswered = 1
        var refusal: Replication.Refusal?
        while !clients.subscribers.unsaid.isEmpty, refusal == nil, batch.failure == nil {
            batch.unanswered += 1
            refusal = self.noteListeners(clients, for: connection.id)
            if refusal != nil { batch.unanswered -= 1 }
        }
        let isStarting = self.backend?.hasServed == false && self.isStarting
        switch refusal {
        case nil:
            self.noteAnswer(to: connection, clients)
        case _ where isStarting && batch.unanswered == 1:
            self.takeBack(batch, of: connection, clients)
            connection.postpone(PostponedRequest(work: .subscriptions(batch)))
        case .unknownGroup:
            self.takeBack(batch, of: connection, clients)
            connection.end(batch) { _ in connection.answer { $0.error(RedisConnection.isDropped) } }
            self.spaceDropped(clients.space)
        default:
            let text = "LOADING NOQUORUM this node cannot register the subscription with its peers: try again"
            batch.failure = Array(text.utf8)
            self.noteAnswer(to: connection, clients)
        }
    }

    /// Tells the others what has changed, as far as it fits into one command.
    /// - Parameter connection: its batch waits for the reply.
    /// - Returns: why nothing was taken; nil where it was.
    @discardableResult
    func noteListeners(_ clients: SpaceClients, for connection: ConnectionID? = nil) -> Replication.Refusal? {
        guard !clients.subscribers.unsaid.isEmpty else { return nil }
        guard let backend = self.backend, backend.hasServed else { return .busy }
        let said = clients.subscribers.nextToSay
        let command = CommandCoding.subscriptions(
            of: backend.listener, said.map { ($0.kind, $0.name, clients.subscribers.wanted[$0, default: 0]) },
            isForProxy: clients.subscribers.includeProxies)
        clients.subscribers.unsaid.subtract(said)
        clients.subscribers.saying.append((said, connection))
        // The speaker serves many connections, so it cannot wait in the queue.
        let outcome = backend.submit(.write, command, from: clients.speaker, to: clients.space, mayWait: false)
        guard case .failure(let refusal) = outcome else { return nil }
        clients.subscribers.saying.removeLast()
        clients.subscribers.unsaid.formUnion(said)
        return refusal
    }

    /// The log has it, or does not.
    func listenersNoted(_ reply: UnsafeRawBufferPointer, _ clients: SpaceClients) {
        guard let said = clients.subscribers.saying.popFirst() else { return }
        let isDone = reply.first == 0x2b
        // Whether or not it took effect: the count of then is said again.
        if !isDone { clients.subscribers.unsaid.formUnion(said.subscriptions) }
        guard let connection = said.connection.flatMap({ self.connections[$0] }) else { return }
        if !isDone { connection.unconfirmed?.failure = Array(reply.dropFirst().dropLast(2)) }
        self.noteAnswer(to: connection, clients)
    }

    /// The connection's batch ends with the last of its commands.
    private func noteAnswer(to connection: RedisConnection, _ clients: SpaceClients) {
        guard let batch = connection.unconfirmed else { return }
        batch.unanswered -= 1
        guard batch.unanswered == 0 else { return }
        if let failure = batch.failure {
            self.takeBack(batch, of: connection, clients)
            connection.end(batch) { connection.fail($0, with: failure) }
        } else {
            connection.unconfirmed = nil
            connection.subscriptions.subtract(batch.removed)
            connection.end(batch) { self.confirm($0, to: connection, clients) }
        }
    }

    private func takeBack(_ batch: SubscriptionBatch, of connection: RedisConnection, _ clients: SpaceClients) {
        connection.unconfirmed = nil
        connection.subscriptions.subtract(batch.added)
        clients.subscribers.want(batch, sign: -1)
    }

    private func confirm(_ change: SubscriptionChange, to connection: RedisConnection, _ clients: SpaceClients) {
        connection.answer { reply in
            for name in change.names {
                let subscription = Subscription(space: clients.space, kind: change.kind, name: name)
                let listens = clients.subscribers.listens(connection.id, to: subscription)
                if change.begins, !listens {
                    clients.subscribers.add(connection.id, to: subscription)
                    connection.countListening(subscription, 1)
                } else if !change.begins, listens {
                    clients.subscribers.remove(connection.id, from: subscription)
                    connection.countListening(subscription, -1)
                }
                reply.push(3)
                reply.bulk(change.verb)
                reply.bulk(name)
                reply.integer(Int64(change.kind == .shard ? connection.listening.shard : connection.listening.other))
            }
            if change.names.isEmpty {
                reply.push(3)
                reply.bulk(change.verb)
                reply.null()
                reply.integer(Int64(change.kind == .shard ? connection.listening.shard : connection.listening.other))
            }
        }
    }

    /// At once: the client is gone, or starts anew.
    func unsubscribe(_ connection: RedisConnection) {
        // What it was about to end would otherwise be counted off twice.
        if let batch = connection.unconfirmed, let clients = self.spaces[connection.space] {
            self.takeBack(batch, of: connection, clients)
        }
        guard !connection.subscriptions.isEmpty else { return }
        let ended = connection.subscriptions
        connection.subscriptions = []
        connection.listening = (0, 0)
        connection.listeningBytes = 0
        for subscription in ended {
            guard let clients = self.spaces[subscription.space] else { continue }
            clients.subscribers.remove(connection.id, from: subscription)
            clients.subscribers.want(subscription, -1)
        }
        for space in Set(ended.map(\.space)) { if let clients = self.spaces[space] { self.noteListeners(clients) } }
    }

    // MARK: Messages

    /// - Parameter position: of a message that has a number. A proxy gets that in one frame with all of its client's pushes.
    func publish(
        _ kind: ChannelKind, _ channel: [UInt8], _ message: [UInt8], at position: MessagePosition? = nil,
        to clients: SpaceClients, where hears: (RedisConnection) -> Bool = { _ in true }
    ) {
        var gathered: [ConnectionID: [UInt8]] = [:]
        self.forEachPush(kind, channel, message, to: clients) { connection, push in
            guard hears(connection) else { return }
            guard position != nil, connection.proxy != nil else { return connection.push(push) }
            guard gathered[connection.id, default: []].count <= Subscribers.maxUnsentBytes else {
                gathered[connection.id] = nil
                return connection.cutOff()
            }
            gathered[connection.id, default: []] += push
        }
        guard let position else { return }
        for (id, pushes) in gathered { self.connections[id]?.send(.messages(pushes, through: position)) }
    }

    private func forEachPush(
        _ kind: ChannelKind, _ channel: [UInt8], _ message: [UInt8], to clients: SpaceClients,
        _ send: (RedisConnection, [UInt8]) -> Void
    ) {
        let subscribers = clients.subscribers
        if let listeners = subscribers.listeners[Subscription(space: clients.space, kind: kind, name: channel)] {
            self.send(to: listeners, by: send) { $0.message(message, on: channel, of: kind) }
        }
        guard kind == .channel else { return }
        for pattern in subscribers.patterns where Subscription.pattern(pattern.name, matches: channel) {
            guard let listeners = subscribers.listeners[pattern] else { continue }
            self.send(to: listeners, by: send) { $0.message(message, on: channel, matching: pattern.name) }
        }
    }

    /// The same bytes to all that speak the same protocol.
    private func send(
        to listeners: [ConnectionID], by send: (RedisConnection, [UInt8]) -> Void, _ body: (inout ReplyBuffer) -> Void
    ) {
        var reply = ReplyBuffer()
        body(&reply)
        let newer = reply.bytes
        var older = newer
        older[0] = 0x2a
        for id in listeners {
            guard let connection = self.connections[id] else { continue }
            send(connection, connection.state.version == 2 ? older : newer)
        }
    }
}

extension RedisConnection {
    static func isSubscription(_ id: CommandID) -> Bool {
        [.subscribe, .unsubscribe, .psubscribe, .punsubscribe, .ssubscribe, .sunsubscribe].contains(id)
    }

    /// What a client of RESP2 may ask while it listens: it could not tell other replies from messages.
    static func isForSubscribers(_ id: CommandID) -> Bool {
        self.isSubscription(id) || [.ping, .quit, .reset].contains(id)
    }

    func subscribe(_ kind: ChannelKind, _ arguments: RedisArguments) {
        guard (1..<arguments.count).allSatisfy({ arguments[$0].count <= Subscribers.maxNameBytes }) else {
            return self.fail("ERR a channel or pattern may have 13 MiB at most")
        }
        self.gather(
            SubscriptionChange(kind: kind, begins: true, names: (1..<arguments.count).map { Array(arguments[$0]) }))
    }

    func unsubscribe(_ kind: ChannelKind, _ arguments: RedisArguments) {
        self.gather(
            SubscriptionChange(kind: kind, begins: false, names: (1..<arguments.count).map { Array(arguments[$0]) }))
    }

    private func gather(_ change: SubscriptionChange) {
        if self.gathering == nil {
            let batch = SubscriptionBatch()
            self.gathering = batch
            self.replies.owe(.subscriptions(batch))
        }
        self.gathering?.steps.append(.change(change))
    }

    /// Whether the request that the parser has found may join a batch.
    func isSubscription(in input: UnsafeRawBufferPointer) -> Bool {
        let parser = self.intake.parser
        guard let name = parser.arguments.first else { return false }
        func command(in bytes: UnsafeRawBufferPointer) -> CommandSpec? {
            CommandTable.spec(named: UnsafeRawBufferPointer(rebasing: bytes[name]))
        }
        let spec = parser.isUnquoted ? parser.unquoted.withUnsafeBytes(command) : command(in: input)
        return spec.map { Self.isSubscription($0.id) } ?? false
    }

    /// The batch is complete. It begins after all that was asked before, and what comes after it waits.
    func endGathering() {
        guard self.gathering != nil else { return }
        self.gathering = nil
        self.isBlocked = true
        self.sendReadyReplies()
    }

    /// The batch has taken effect, or has failed. `answer` replies to one of its changes.
    func end(_ batch: SubscriptionBatch, answer: (SubscriptionChange) -> Void) {
        self.isBlocked = false
        for step in batch.steps where !self.isClosing {
            switch step {
            case .change(let change): answer(change)
            case .refusal(let reply): self.write(reply)
            }
        }
        if self.intake.isPaused { self.resume() }
    }

    /// Libraries that resubscribe by themselves may ignore the error. So a connection that has no other use is closed,
    /// which makes them try again.
    fileprivate func fail(_ change: SubscriptionChange, with error: [UInt8]) {
        if self.leaveToProxy() { return }
        self.answer { $0.error(error) }
        if change.begins, self.subscriptions.isEmpty, self.usedSpace != self.space { self.closeAfterReplies() }
    }

    func subscriptionCount(_ kind: ChannelKind) -> Int { self.subscriptions.count { $0.kind == kind } }

    func countListening(_ subscription: Subscription, _ change: Int) {
        if subscription.kind == .shard { self.listening.shard += change } else { self.listening.other += change }
        self.listeningBytes += change * subscription.heldBytes
    }

    /// It does not read its messages.
    func endSlowSubscriber(_ unsent: Int) {
        guard self.context != nil else { return }
        self.server.logger.warning(
            "a subscriber does not read its messages: its connection is closed",
            metadata: ["client": "\(self.remoteAddress)", "unsent": "\(unsent)"])
        self.close()
    }
}
