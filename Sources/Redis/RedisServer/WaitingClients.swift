import Cache
import NIOCore
import NodeCore

/// Clients of this node that wait for a key to have elements (BLPOP and its kin), the longest waiting first.
///
/// What they wait with is a command that never waits itself. It is asked at once, and again when the key got elements; until it
/// brings something, or its time is over, the client gets nothing.
///
/// 1. The client's pop is on its way, and will find nothing. 2. An entry after it gives the key an element. 3. The pop's reply
/// comes. Were the client only now noted as waiting, the element would lie there: so it is noted before the pop is asked, and
/// what comes in between is remembered (`isAskedAgain`).
struct WaitingClients {
    /// The clients that compete for a key's elements. The first asks, and what it leaves wakes the next.
    enum Queue: Hashable {
        case pops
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
            default: self = .pops
            }
        }
    }

    struct Waiting {
        var connection: ConnectionID
        var kind: RequestKind
        var command: [UInt8]
        var keys: [DatabaseKey]
        var queue: Queue
        /// Nil: for ever.
        var deadline: NIODeadline?
        /// The command is on its way.
        var isAsked = true
        /// A key got elements since it was sent.
        var isAskedAgain = false
        /// It was sent before, and brought nothing.
        var hasWaited = false
        /// Why it waits no longer, once what is on its way has brought nothing.
        var end: End?

        private var id: CommandID? { self.command.withUnsafeBytes { CommandReader($0)?.id } }
        /// The key that it moves an element to may be of another kind: of that its client has to hear.
        var moves: Bool { self.id == .blmove || self.id == .brpoplpush }
        /// XREADGROUP alone is told that its key went: the others wait for the next of that name.
        var isOfGroup: Bool { self.id == .xreadgroup }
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

    private(set) var clients: [Waiting] = [] { didSet { self.keysChanged = true } }
    private var keysChanged = false
    private var knownKeys: Set<DatabaseKey> = []

    /// For which they wait. O(clients) after a change, else O(1).
    var keys: Set<DatabaseKey> {
        mutating get {
            if self.keysChanged { self.knownKeys = Set(self.clients.flatMap(\.keys)) }
            self.keysChanged = false
            return self.knownKeys
        }
    }

    mutating func append(_ waiting: Waiting) { self.clients.append(waiting) }

    mutating func remove(_ id: ConnectionID) -> Waiting? {
        guard let at = self.clients.firstIndex(where: { $0.connection == id }) else { return nil }
        return self.clients.remove(at: at)
    }

    mutating func settle(_ id: ConnectionID, _ command: [UInt8]) {
        if let at = self.clients.firstIndex(where: { $0.connection == id }) { self.clients[at].command = command }
    }

    enum Next {
        /// The client gets the reply.
        case answered
        /// It brought nothing, and the client waits no longer.
        case isOver(End)
        case waits
        case asks(Waiting)
    }

    mutating func replied(_ id: ConnectionID, _ reply: UnsafeRawBufferPointer, now: NIODeadline) -> Next {
        guard let at = self.clients.firstIndex(where: { $0.connection == id }) else { return .answered }
        let isNothing = reply.elementsEqual("*-1\r\n".utf8) || reply.elementsEqual("_\r\n".utf8)
        // While it waited the key became one of another kind: there may be a right one later.
        let isOther =
            self.clients[at].hasWaited && !self.clients[at].moves && !self.clients[at].isOfGroup
            && reply.starts(with: Array("-WRONGTYPE".utf8))
        guard isNothing || isOther else { return .answered }
        self.clients[at].hasWaited = true
        if let end = self.clients[at].end { return .isOver(end) }
        if let deadline = self.clients[at].deadline, now >= deadline { return .isOver(.timeout) }
        let asks = self.clients[at].isAskedAgain
        self.clients[at].isAskedAgain = false
        self.clients[at].isAsked = asks
        return asks ? .asks(self.clients[at]) : .waits
    }

    /// The key has changed: who is to ask, one of each queue. Where all of a queue are asking already, the first of them
    /// will do so once more.
    mutating func wake(_ key: DatabaseKey) -> [Waiting] {
        var woken: [Waiting] = []
        var served: Set<Queue> = []
        var asking: [Queue: Int] = [:]
        for at in self.clients.indices where self.clients[at].keys.contains(key) {
            let queue = self.clients[at].queue
            guard !served.contains(queue) else { continue }
            if !self.clients[at].isAsked {
                self.clients[at].isAsked = true
                woken.append(self.clients[at])
                served.insert(queue)
                asking[queue] = nil
            } else if asking[queue] == nil, !self.clients[at].isAskedAgain {
                asking[queue] = at
            }
        }
        for at in asking.values { self.clients[at].isAskedAgain = true }
        return woken
    }

    /// Ends a client's wait: true where that is at once, and false where it gets what its command on the way brings, or
    /// the end after it. Nil where it does not wait.
    mutating func end(_ id: ConnectionID, _ end: End) -> Bool? {
        guard let at = self.clients.firstIndex(where: { $0.connection == id }) else { return nil }
        if self.clients[at].isAsked { self.clients[at].end = end }
        return !self.clients[at].isAsked
    }

    /// The next whose time is over; who is just asking gets what that brings.
    func expired(now: NIODeadline) -> Waiting? {
        self.clients.first { waiting in !waiting.isAsked && waiting.deadline.map { now >= $0 } ?? false }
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
                connection: connection.id, kind: kind, command: command, keys: keys,
                queue: command.withUnsafeBytes { WaitingClients.Queue(of: $0, from: connection.id) },
                deadline: seconds == 0 ? nil : .now() + limit))
        self.tellAwaited(clients)
        return true
    }

    func tellAwaited(_ clients: SpaceClients) { self.backend?.awaits(clients.waiting.keys, in: clients.space) }

    /// Whether a reply is kept from a client, as it goes on waiting.
    func goesOnWaiting(_ connection: RedisConnection, _ reply: UnsafeRawBufferPointer) -> Bool {
        switch self.spaces[connection.space]?.waiting.replied(connection.id, reply, now: .now()) {
        case .answered, nil:
            self.endWaiting(connection, takesNothing: reply.first == UInt8(ascii: "-"))
            return false
        case .isOver(let end):
            self.endWaiting(connection)
            self.deliver(end, to: connection)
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

    func wake(_ key: DatabaseKey, _ clients: SpaceClients) {
        clients.waiting.wake(key).forEach(self.ask)
    }

    /// The client has its reply, or is gone. Who waits behind it may have to take its place: for elements that came while it
    /// asked; and where it is gone or was refused, for those that it was to ask for.
    func endWaiting(_ connection: RedisConnection, takesNothing: Bool = false) {
        guard let clients = self.spaces[connection.space], let ended = clients.waiting.remove(connection.id) else {
            return
        }
        if ended.isAskedAgain || takesNothing && ended.isAsked { for key in ended.keys { self.wake(key, clients) } }
        self.tellAwaited(clients)
    }

    func expireWaiting(_ clients: SpaceClients) {
        while let over = clients.waiting.expired(now: .now()) { _ = self.unblock(over.connection, .timeout) }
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
        if clients.waiting.clients.contains(where: { $0.keys.contains(key) && $0.isOfGroup }) {
            self.wake(key, clients)
        }
    }

    /// For INFO: the keys that such clients wait for.
    func countAwaitedKeys(of isCounted: (WaitingClients.Waiting) -> Bool) -> Int {
        self.spaces.values.reduce(0) { $0 + Set($1.waiting.clients.filter(isCounted).flatMap(\.keys)).count }
    }
}
