import Cache
import NIOCore
import NodeCore
import RedisProxy
import Replication

/// Carries out what `WaitingClients` decides.
extension RedisServer {
    /// Notes that a client waits, before its command is sent.
    ///
    /// - Returns: the command as it is to be sent; nil if it is none that waits.
    func noteWaiting(_ connection: RedisConnection, _ kind: RequestKind, _ command: [UInt8]) -> [UInt8]? {
        let now = NIODeadline.now()
        let begun = now - .nanoseconds(Int64(min(connection.proxy?.waited ?? 0, now.uptimeNanoseconds)))
        guard var waiting = WaitingClients.Waiting(connection.id, kind, command, now: begun) else { return nil }
        if connection.proxy?.hasWaitedEnough == true { waiting.end = .timeout }
        let clients = self.clients(besides: connection)
        self.followVersion(clients)
        clients.waiting.append(waiting)
        self.backend?.setAwaited(waiting.keys, true, in: clients.space)
        return clients.waiting.request(of: waiting, now: now)
    }

    /// It is not enough that all nodes support lines: until they have agreed on that, one may return to a release that
    /// cannot read a claim.
    private func followVersion(_ clients: SpaceClients) {
        guard clients.waiting.listener == nil, let backend = self.backend, backend.hasAgreed(on: .waitingLines) else {
            return
        }
        clients.waiting.listener = backend.listener
    }

    /// Whether a reply is kept from a client, as it goes on waiting.
    func goesOnWaiting(_ connection: RedisConnection, _ reply: UnsafeRawBufferPointer) -> Bool {
        guard let clients = self.spaces[connection.space], clients.waiting.clients[connection.id] != nil else {
            // The space was dropped while the client was asking. A place in a line is no reply for it.
            guard StandingReply(reply) != nil else { return false }
            self.deliver(.spaceDropped, to: connection)
            return true
        }
        switch clients.waiting.replied(connection.id, reply, now: .now()) {
        case .answered:
            self.endWaiting(connection, with: reply)
            return false
        case .isOver(let end):
            self.endWaiting(connection)
            self.deliver(end, to: connection)
            return true
        case _ where connection.intake.isEnded:
            // It left while an earlier request was under way, and must not be handed a job.
            self.endWaiting(connection)
            connection.flush()
            connection.close()
            return true
        case .waits: return true
        case .asks(let waiting):
            self.ask(waiting, clients)
            return true
        }
    }

    /// Not within the delivery of what woke it: replies keep their order.
    private func ask(_ waiting: WaitingClients.Waiting, _ clients: SpaceClients) {
        let request = clients.waiting.request(of: waiting, now: .now())
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.execute {
            bound.value.connections[waiting.connection]?.askAgain(waiting.kind, request)
            bound.value.backend?.turn()
        }
    }

    /// If it is refused or lost, a turn goes unused, or a client is out of line until it asks again.
    private func tell(_ command: [UInt8], _ clients: SpaceClients) {
        self.loop.assumeIsolated().execute {
            guard self.spaces[clients.space] === clients else { return }
            _ = self.backend?.submit(.write, command, from: clients.lineSpeaker, to: clients.space, mayWait: false)
            self.backend?.turn()
        }
    }

    private func run(_ errands: [WaitingClients.Errand], _ clients: SpaceClients) {
        for errand in errands {
            switch errand {
            case .ask(let waiting): self.ask(waiting, clients)
            case .tell(let command): self.tell(command, clients)
            }
        }
    }

    func hear(_ notice: LineNotice, _ clients: SpaceClients) { self.run(clients.waiting.hear(notice), clients) }

    private func wake(_ id: ConnectionID, for keys: Set<DatabaseKey>, _ clients: SpaceClients) {
        if let woken = clients.waiting.wake(id, for: keys) { self.ask(woken, clients) }
    }

    func wake(_ key: DatabaseKey, _ clients: SpaceClients) {
        let keys: Set = [key]
        for id in clients.waiting.heads(at: key) { self.wake(id, for: keys, clients) }
    }

    func wakeAll(_ clients: SpaceClients) {
        for waiting in clients.waiting.clients.values.sorted(by: { $0.arrival < $1.arrival }) {
            self.wake(waiting.connection, for: waiting.keys, clients)
        }
    }

    /// The client has its reply, or is gone. Those behind it take over the keys that woke it in vain.
    func endWaiting(_ connection: RedisConnection, with reply: UnsafeRawBufferPointer? = nil) {
        guard let clients = self.spaces[connection.space], let ended = clients.waiting.remove(connection.id) else {
            return
        }
        if let departure = clients.waiting.departure(of: ended, with: reply, now: .now()) {
            self.tell(departure, clients)
        }
        for key in ended.unserved(by: reply) {
            if let next = clients.waiting.head(of: ended.queue, at: key) { self.wake(next, for: [key], clients) }
        }
        self.backend?.setAwaited(ended.keys.filter { !clients.waiting.awaits($0) }, false, in: clients.space)
    }

    /// With each tick.
    func superviseWaiting(_ clients: SpaceClients) {
        let now = NIODeadline.now()
        let expired = clients.waiting.clients.values.filter { $0.hasExpired(now: now) }.map(\.connection)
        // The pipeline of one may end the wait of another.
        for id in expired where clients.waiting.clients[id]?.hasExpired(now: now) == true {
            _ = self.unblock(id, .timeout)
        }
        self.followVersion(clients)
        self.run(clients.waiting.errands(dueAt: now), clients)
    }

    private func deliver(_ end: WaitingClients.End, to connection: RedisConnection) {
        if end == .cutOff, connection.leaveToProxy() { return }
        end.reply.withUTF8Buffer { connection.deliver(UnsafeRawBufferPointer($0)) }
    }

    /// Ends a client's wait, be it by CLIENT UNBLOCK; whether the client waited.
    func unblock(_ id: ConnectionID, _ end: WaitingClients.End) -> Bool {
        guard let connection = self.connections[id], let isOver = self.spaces[connection.space]?.waiting.end(id, end)
        else { return false }
        if isOver {
            self.endWaiting(connection)
            self.deliver(end, to: connection)
        }
        return true
    }

    /// A stream went, or is a value of another kind now. Those who read it with a group ask again, and get the error.
    func streamVanished(_ key: DatabaseKey, _ clients: SpaceClients) {
        for id in clients.waiting.heads(at: key) where clients.waiting.clients[id]?.isOfGroup == true {
            self.wake(id, for: [key], clients)
        }
    }

    /// For INFO: the keys that such clients wait for.
    func countAwaitedKeys(of isCounted: (WaitingClients.Waiting) -> Bool) -> Int {
        self.spaces.values.reduce(0) { $0 + Set($1.waiting.clients.values.filter(isCounted).flatMap(\.keys)).count }
    }
}
