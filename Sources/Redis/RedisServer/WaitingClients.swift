import Cache
import DequeModule
import NIOCore
import NodeCore

/// Clients of this node that wait for a key to have elements (BLPOP and its kin), the longest waiting first.
///
/// What they wait with is a command that never waits itself. It is asked at once, and again when the key got elements; until it
/// brings something, or its time is over, the client gets nothing.
///
/// 1. The client's pop is on its way, and will find nothing. 2. An entry after it gives the key an element. 3. The pop's reply
/// comes. Were the client only now noted as waiting, the element would lie there: so it is noted before the pop is asked, and
/// what comes in between is remembered (`Phase.askingAgain`).
struct WaitingClients {
    /// The clients that compete for a key's elements. The first asks, and what it leaves wakes the next.
    enum Queue: Hashable {
        case list, sortedSet
        case group([UInt8])
        /// XREAD takes nothing away.
        case reader(ConnectionID)

        init(of command: UnsafeRawBufferPointer, from connection: ConnectionID) {
            let reader = CommandReader(command)
            switch reader?.id {
            case .xread: self = .reader(connection)
            case .xreadgroup:
                let name = reader?.remainingArguments.drop { !spells($0, "group") }.dropFirst().first
                self = .group(name.map { Array($0) } ?? [])
            case .bzpopmin, .bzpopmax, .bzmpop: self = .sortedSet
            default: self = .list
            }
        }
    }

    enum Phase: UInt64 {
        case idle
        /// The command is on its way.
        case asking
        /// And a key got elements since it was sent.
        case askingAgain
    }

    struct Waiting {
        var connection: ConnectionID
        var kind: RequestKind
        var command: [UInt8]
        var keys: Set<DatabaseKey>
        var queue: Queue
        /// Nil: for ever.
        var deadline: NIODeadline?
        /// Counts the clients in the order of their arrival.
        var ticket: UInt64 = 0
        var phase = Phase.asking
        /// The keys for whose new elements it asks, while the rest of its queue sleeps.
        var wokenBy: Set<DatabaseKey> = []
        /// It was sent before, and brought nothing.
        var hasWaited = false
        /// Why it waits no longer, once what is on its way has brought nothing.
        var end: End?

        private var id: CommandID? { self.command.withUnsafeBytes { CommandReader($0)?.id } }
        /// The key that it moves an element to may be of another kind: of that its client has to hear.
        var moves: Bool { self.id == .blmove || self.id == .brpoplpush }
        /// XREADGROUP alone is told that its key went: the others wait for the next of that name.
        var isOfGroup: Bool { self.id == .xreadgroup }
        /// The lowest of a queue is woken.
        var rank: UInt64 { self.phase.rawValue << 62 | self.ticket }

        /// A client that is asking gets what that brings.
        func hasExpired(now: NIODeadline) -> Bool { self.phase == .idle && now >= self.deadline ?? .distantFuture }

        /// The keys for which the next of its queue has to ask when it leaves with this reply, or with none.
        func unserved(by reply: UnsafeRawBufferPointer?) -> Set<DatabaseKey> {
            guard let reply, reply.first != UInt8(ascii: "-"), self.phase != .askingAgain else { return self.wokenBy }
            guard self.keys.count > 1, self.queue == .list || self.queue == .sortedSet else { return [] }
            // A pop serves one key, which is the first element of its reply.
            let elements = reply.drop { $0 != UInt8(ascii: "$") }
            return self.wokenBy.filter { !elements.starts(with: Array("$\($0.key.count)\r\n".utf8) + $0.key) }
        }
    }

    /// Why a client waits no longer, without what it waited for.
    enum End {
        case timeout
        /// CLIENT UNBLOCK with ERROR.
        case unblocked
        case spaceDropped
        /// The node cannot serve the space.
        case cutOff

        var reply: StaticString {
            switch self {
            // The null array, whatever the command gives where it does not wait.
            case .timeout: "*-1\r\n"
            case .cutOff: "-NOQUORUM nothing was written: this node is cut off from the other nodes\r\n"
            case .unblocked: "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"
            case .spaceDropped: "-UNBLOCKED the space that this connection selected is dropped: SELECT another\r\n"
            }
        }
    }

    /// The clients of one queue at one key, by rank.
    private struct Line {
        private var places: Deque<(rank: UInt64, connection: ConnectionID)> = []

        var first: ConnectionID? { self.places.first?.connection }

        mutating func insert(_ waiting: Waiting) {
            self.places.insert((waiting.rank, waiting.connection), at: self.position(of: waiting.rank))
        }

        mutating func remove(_ waiting: Waiting) { self.places.remove(at: self.position(of: waiting.rank)) }

        private func position(of rank: UInt64) -> Int {
            var (low, high) = (0, self.places.count)
            while low < high {
                let middle = (low + high) / 2
                if self.places[middle].rank < rank { low = middle + 1 } else { high = middle }
            }
            return low
        }
    }

    private(set) var clients: [ConnectionID: Waiting] = [:]
    /// Thousands may come, go or be woken in one turn, so none of that walks over the other clients.
    private var lines: [DatabaseKey: [Queue: Line]] = [:]
    private var arrivals: UInt64 = 0

    var keys: Set<DatabaseKey> { Set(self.lines.keys) }

    func awaits(_ key: DatabaseKey) -> Bool { self.lines[key] != nil }

    /// Of each queue, the client that is to ask when the key changes.
    func heads(at key: DatabaseKey) -> [ConnectionID] { self.lines[key]?.values.compactMap(\.first) ?? [] }
    func head(of queue: Queue, at key: DatabaseKey) -> ConnectionID? { self.lines[key]?[queue]?.first }

    mutating func append(_ waiting: Waiting) {
        var waiting = waiting
        self.arrivals += 1
        waiting.ticket = self.arrivals
        self.store(waiting)
    }

    private mutating func store(_ waiting: Waiting) {
        _ = self.remove(waiting.connection)
        self.clients[waiting.connection] = waiting
        for key in waiting.keys { self.lines[key, default: [:]][waiting.queue, default: Line()].insert(waiting) }
    }

    mutating func remove(_ id: ConnectionID) -> Waiting? {
        guard let waiting = self.clients.removeValue(forKey: id) else { return nil }
        for key in waiting.keys {
            self.lines[key]?[waiting.queue]?.remove(waiting)
            guard self.head(of: waiting.queue, at: key) == nil else { continue }
            self.lines[key]?[waiting.queue] = nil
            if self.lines[key]?.isEmpty == true { self.lines[key] = nil }
        }
        return waiting
    }

    mutating func settle(_ id: ConnectionID, _ command: [UInt8]) { self.clients[id]?.command = command }

    enum Next {
        /// The client gets the reply.
        case answered
        /// It brought nothing, and the client waits no longer.
        case isOver(End)
        case waits
        case asks(Waiting)
    }

    mutating func replied(_ id: ConnectionID, _ reply: UnsafeRawBufferPointer, now: NIODeadline) -> Next {
        guard var waiting = self.clients[id] else { return .answered }
        let isNothing = reply.elementsEqual("*-1\r\n".utf8) || reply.elementsEqual("_\r\n".utf8)
        // While it waited the key became one of another kind: there may be a right one later.
        let isOther = waiting.hasWaited && !waiting.moves && !waiting.isOfGroup && reply.starts(with: "-WRONGTYPE".utf8)
        guard isNothing || isOther else { return .answered }
        if let end = waiting.end { return .isOver(end) }
        if let deadline = waiting.deadline, now >= deadline { return .isOver(.timeout) }
        let asks = waiting.phase == .askingAgain
        waiting.hasWaited = true
        waiting.phase = asks ? .asking : .idle
        if !asks { waiting.wokenBy = [] }
        self.store(waiting)
        return asks ? .asks(waiting) : .waits
    }

    /// Returns the client if it is to ask now. One that is asking already will do so once more.
    mutating func wake(_ id: ConnectionID, for keys: Set<DatabaseKey>) -> Waiting? {
        self.clients[id]?.wokenBy.formUnion(keys)
        guard var waiting = self.clients[id], waiting.phase != .askingAgain else { return nil }
        waiting.phase = waiting.phase == .idle ? .asking : .askingAgain
        self.store(waiting)
        return waiting.phase == .asking ? waiting : nil
    }

    /// Ends a client's wait: true where that is at once, and false where it gets what its command on the way brings, or
    /// the end after it. Nil where it does not wait.
    mutating func end(_ id: ConnectionID, _ end: End) -> Bool? {
        self.clients[id]?.end = end
        return self.clients[id].map { $0.phase == .idle }
    }
}

extension RedisServer {
    /// Notes that a client waits, before its command is sent; false where it is none that waits.
    func noteWaiting(_ connection: RedisConnection, _ kind: RequestKind, _ command: [UInt8]) -> Bool {
        guard let (keys, seconds) = command.withUnsafeBytes({ CommandTable.patience(of: $0) }) else { return false }
        let limit = TimeAmount.nanoseconds(Int64(min(seconds, 3e9) * 1e9))
        let clients = self.clients(besides: connection)
        clients.waiting.append(
            WaitingClients.Waiting(
                connection: connection.id, kind: kind, command: command, keys: Set(keys),
                queue: command.withUnsafeBytes { WaitingClients.Queue(of: $0, from: connection.id) },
                deadline: seconds == 0 ? nil : .now() + limit))
        self.backend?.setAwaited(Set(keys), true, in: clients.space)
        return true
    }

    /// Whether a reply is kept from a client, as it goes on waiting.
    func goesOnWaiting(_ connection: RedisConnection, _ reply: UnsafeRawBufferPointer) -> Bool {
        switch self.spaces[connection.space]?.waiting.replied(connection.id, reply, now: .now()) {
        case .answered, nil:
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
            self.ask(waiting)
            return true
        }
    }

    /// Not within the delivery of what woke it: replies keep their order.
    private func ask(_ waiting: WaitingClients.Waiting) {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.execute {
            bound.value.connections[waiting.connection]?.askAgain(waiting.kind, waiting.command)
            bound.value.backend?.turn()
        }
    }

    private func wake(_ id: ConnectionID, for keys: Set<DatabaseKey>, _ clients: SpaceClients) {
        if let woken = clients.waiting.wake(id, for: keys) { self.ask(woken) }
    }

    func wake(_ key: DatabaseKey, _ clients: SpaceClients) {
        let keys: Set = [key]
        for id in clients.waiting.heads(at: key) { self.wake(id, for: keys, clients) }
    }

    func wakeAll(_ clients: SpaceClients) {
        for waiting in clients.waiting.clients.values.sorted(by: { $0.ticket < $1.ticket }) {
            self.wake(waiting.connection, for: waiting.keys, clients)
        }
    }

    /// The client has its reply, or is gone. Those behind it take over the keys that woke it in vain.
    func endWaiting(_ connection: RedisConnection, with reply: UnsafeRawBufferPointer? = nil) {
        guard let clients = self.spaces[connection.space], let ended = clients.waiting.remove(connection.id) else {
            return
        }
        for key in ended.unserved(by: reply) {
            if let next = clients.waiting.head(of: ended.queue, at: key) { self.wake(next, for: [key], clients) }
        }
        self.backend?.setAwaited(ended.keys.filter { !clients.waiting.awaits($0) }, false, in: clients.space)
    }

    func expireWaiting(_ clients: SpaceClients) {
        let now = NIODeadline.now()
        let expired = clients.waiting.clients.values.filter { $0.hasExpired(now: now) }.map(\.connection)
        // The pipeline of one may end the wait of another.
        for id in expired where clients.waiting.clients[id]?.hasExpired(now: now) == true {
            _ = self.unblock(id, .timeout)
        }
    }

    private func deliver(_ end: WaitingClients.End, to connection: RedisConnection) {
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
