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
///
/// Between the nodes, the state's `WaitingLine` decides. It only ever refuses a request, and a node whose request was refused
/// asks again. So no element is left lying, whatever a line holds or has lost.
struct WaitingClients {
    /// The clients that compete for a key's elements. The first asks, and what it leaves wakes the next.
    enum Queue: Hashable {
        case takers(ElementSource)
        /// XREAD takes nothing away.
        case reader(ConnectionID)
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
        var arrival: UInt64 = 0
        /// Nil if it stands in no line of the state.
        var standing: Standing?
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
        var rank: UInt64 { self.phase.rawValue << 62 | self.arrival }

        /// A client that is asking gets what that brings.
        func hasExpired(now: NIODeadline) -> Bool { self.phase == .idle && now >= self.deadline ?? .distantFuture }

        /// The keys for which the next of its queue has to ask when it leaves with this reply, or with none.
        func unserved(by reply: UnsafeRawBufferPointer?) -> Set<DatabaseKey> {
            guard let reply, reply.first != UInt8(ascii: "-"), self.phase != .askingAgain else { return self.wokenBy }
            guard self.keys.count > 1, case .takers = self.queue else { return [] }
            // One of its streams may have been held for a consumer at a dead node.
            if self.isOfGroup { return self.wokenBy }
            // A pop serves one key, which is the first element of its reply.
            let elements = reply.drop { $0 != UInt8(ascii: "$") }
            return self.wokenBy.filter { !elements.starts(with: Array("$\($0.key.count)\r\n".utf8) + $0.key) }
        }
    }

    /// What the node keeps of a client's claim in the state's lines.
    struct Standing {
        let source: ElementSource
        /// In the order of the command.
        let keys: [DatabaseKey]
        let demand: UInt32
        /// See `WaitingTicket.place`.
        var place: UInt64 = 0
        /// When the claim is to be made again.
        var renewal = NIODeadline.distantPast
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

        var all: [ConnectionID] { self.places.map(\.connection) }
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
    /// This node's run, once all nodes have agreed on a version with waiting lines. Until then no claims are made.
    var listener: Listener?
    /// The lines whose elements were held for other clients, and when those clients' turns will have passed.
    private var rechecks: [LineName: NIODeadline] = [:]

    var keys: Set<DatabaseKey> { Set(self.lines.keys) }

    func awaits(_ key: DatabaseKey) -> Bool { self.lines[key] != nil }

    /// Of each queue, the client that is to ask when the key changes.
    func heads(at key: DatabaseKey) -> [ConnectionID] { self.lines[key]?.values.compactMap(\.first) ?? [] }
    func head(of queue: Queue, at key: DatabaseKey) -> ConnectionID? { self.lines[key]?[queue]?.first }

    mutating func append(_ waiting: Waiting) {
        var waiting = waiting
        self.arrivals += 1
        waiting.arrival = self.arrivals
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
        let standingReply = StandingReply(reply)
        self.noteStanding(of: id, standingReply, now: now)
        guard var waiting = self.clients[id] else { return .answered }
        let isNothing = standingReply != nil || BlockingCommand.isNothing(reply)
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

extension WaitingClients.Waiting {
    /// Nil for a command that does not wait.
    init?(_ connection: ConnectionID, _ kind: RequestKind, _ command: [UInt8], now: NIODeadline) {
        let parts = command.withUnsafeBytes { bytes in
            BlockingCommand(bytes).map { (keys: $0.keys, seconds: $0.seconds, source: $0.source, demand: $0.demand) }
        }
        guard let parts else { return nil }
        let limit = TimeAmount.nanoseconds(Int64(min(parts.seconds, 3e9) * 1e9))
        self.init(
            connection: connection, kind: kind, command: command, keys: Set(parts.keys),
            queue: parts.source.map { .takers($0) } ?? .reader(connection),
            deadline: parts.seconds == 0 ? nil : now + limit)
        if let source = parts.source, let demand = parts.demand {
            self.standing = WaitingClients.Standing(source: source, keys: parts.keys, demand: demand)
        }
    }
}

// MARK: The state's lines

extension WaitingClients {
    /// A little longer than a turn, because the state's clock is not this node's.
    private static let recheckDelay = TimeAmount.milliseconds(Int64(WaitingLine.turnMilliseconds * 9 / 8))
    /// A claim outlasts one renewal that is lost.
    private static let renewalInterval = TimeAmount.milliseconds(Int64(WaitingClaim.maxMilliseconds * 2 / 5))
    /// For a client whose claim went into an entry of an earlier version.
    private static let retryInterval = TimeAmount.seconds(1)

    /// What the node is to send.
    enum Errand {
        /// The client's command, as `request` makes it.
        case ask(Waiting)
        /// A command of the node's own, whose reply does not matter.
        case tell([UInt8])
    }

    /// The client's command for the log. It carries the claim, so to stand in line costs no entry of its own.
    func request(of waiting: Waiting, now: NIODeadline) -> [UInt8] {
        waiting.command + (self.claim(of: waiting, now: now)?.encoded ?? [])
    }

    /// It ends with the client's timeout.
    private func claim(of waiting: Waiting, now: NIODeadline) -> WaitingClaim? {
        guard let listener, let standing = waiting.standing else { return nil }
        let milliseconds = waiting.deadline.map { UInt32(clamping: ($0 - now).nanoseconds / 1_000_000) }
        return WaitingClaim(
            ticket: WaitingTicket(place: standing.place, listener: listener, client: waiting.connection),
            milliseconds: milliseconds ?? .max, demand: standing.demand)
    }

    /// - Parameter reply: nil if the state has given the client no place.
    private mutating func noteStanding(of id: ConnectionID, _ reply: StandingReply?, now: NIODeadline) {
        guard self.listener != nil, var standing = self.clients[id]?.standing else { return }
        standing.renewal = now + (reply == nil ? Self.retryInterval : Self.renewalInterval)
        if let reply {
            standing.place = reply.place
            for at in reply.heldKeys where standing.keys.indices.contains(at) {
                self.rechecks[LineName(key: standing.keys[at], source: standing.source)] = now + Self.recheckDelay
            }
        }
        self.clients[id]?.standing = standing
    }

    /// The command that takes a client out of its lines, so that nobody waits for it. Nil if it is out of them anyway, because it
    /// was served or its time is over.
    func departure(of waiting: Waiting, with reply: UnsafeRawBufferPointer?, now: NIODeadline) -> [UInt8]? {
        let isServed = reply.map { $0.first != UInt8(ascii: "-") } ?? false
        guard !isServed, let standing = waiting.standing, standing.place != 0,
            var claim = self.claim(of: waiting, now: now), claim.milliseconds > 0
        else { return nil }
        claim.milliseconds = 0
        return CommandCoding.stand(claim, for: standing.source, at: standing.keys)
    }

    mutating func hear(_ notice: LineNotice) -> [Errand] {
        switch notice {
        case .called(let ticket, let line):
            guard ticket.listener == self.listener else { return [] }
            guard self.clients[ticket.client]?.standing?.place == ticket.place else {
                let departure = WaitingClaim(ticket: ticket, milliseconds: 0, demand: 1)
                return [.tell(CommandCoding.stand(departure, for: line.source, at: [line.key]))]
            }
            return self.wakeIfIdle(ticket.client, for: [line.key])
        case .passedOver(let listener, let line):
            guard listener == self.listener else { return [] }
            let ids = self.lines[line.key]?[.takers(line.source)]?.all ?? []
            return ids.flatMap { self.wakeIfIdle($0, for: [line.key]) }
        }
    }

    /// A request that is on its way comes later in the log than the notice, and so answers it.
    private mutating func wakeIfIdle(_ id: ConnectionID, for keys: Set<DatabaseKey>) -> [Errand] {
        guard self.clients[id]?.phase == .idle, let woken = self.wake(id, for: keys) else { return [] }
        return [.ask(woken)]
    }

    /// To be called with each tick.
    mutating func errands(dueAt now: NIODeadline) -> [Errand] {
        guard self.listener != nil else { return [] }
        return self.recheck(now: now) + self.renew(now: now)
    }

    private mutating func recheck(now: NIODeadline) -> [Errand] {
        let due = self.rechecks.filter { $0.value <= now }.keys
        var errands: [Errand] = []
        for line in due.sorted(by: { $0.encoded.lexicographicallyPrecedes($1.encoded) }) {
            self.rechecks[line] = nil
            guard let first = self.head(of: .takers(line.source), at: line.key) else { continue }
            if let woken = self.wake(first, for: [line.key]) { errands.append(.ask(woken)) }
        }
        return errands
    }

    /// Clients that began to wait before there were lines get their places here, too.
    private mutating func renew(now: NIODeadline) -> [Errand] {
        let due = self.clients.values.filter { $0.phase == .idle && $0.standing?.renewal ?? .distantFuture <= now }
        var errands: [Errand] = []
        for waiting in due.sorted(by: { $0.arrival < $1.arrival }) {
            guard let standing = waiting.standing, let claim = self.claim(of: waiting, now: now) else { continue }
            if standing.place == 0 {
                errands += self.wakeIfIdle(waiting.connection, for: [])
            } else {
                self.clients[waiting.connection]?.standing?.renewal = now + Self.renewalInterval
                errands.append(.tell(CommandCoding.stand(claim, for: standing.source, at: standing.keys)))
            }
        }
        return errands
    }
}
