/// The clients of all nodes that wait for one key's elements, the longest waiting first. It decides whose turn it is.
///
/// The rule: a client may take elements if it is the first, or if there are enough for it and for all that stand before it.
/// So a queue with a backlog holds nobody up, and a single job goes to the client that has waited longest.
///
/// A turn is only a right to ask. Were the element handed over here, a dead node would take it along:
///
/// 1. The first client's node dies.
/// 2. A job is pushed. A later client's node asks and is refused, which calls the first client.
/// 3. `turnMilliseconds` later that node asks again. The call is unanswered, so the turn passes on, and the job is still there.
///
/// The line is a tree with two elements for each client. The first half has the keys 0 and ticket, with the values u64 end
/// of the claim, u64 time of the call or 0, u32 demand. The second half has the keys 1, end of the claim and ticket. Times
/// are the state's, in milliseconds.
package struct WaitingLine {
    /// How long a client that was called keeps its turn.
    package static let turnMilliseconds: UInt64 = 500
    /// So many clients have a turn at once, which bounds the work of one command. Each further one counts as wanting one element.
    private static let maxTurns = 128
    /// The record expires at a multiple of this. An expiry can cost a log entry, which not every poll should.
    private static let expiryStep: UInt64 = 1 << 14

    private struct Waiter {
        var ticket: WaitingTicket
        var until: UInt64
        var calledAt: UInt64?
        var demand: UInt32
    }

    private var aggregate: Aggregate
    private let nodes: TreeNodes
    private let now: UInt64
    private(set) var hasChanged = false

    /// Leaves out the clients whose claims have ended: a timeout needs no command.
    init(_ stored: Aggregate?, nodes: TreeNodes, now: UInt64) {
        self.aggregate = stored ?? Aggregate(.hash)
        self.nodes = nodes
        self.now = now
        while let first = self.end(at: self.count), first.until <= now, self.remove(first.ticket) {}
    }

    private var count: Int { self.aggregate.count / 2 }

    /// As it is to be stored. It expires after the last claim.
    var stored: Aggregate {
        var aggregate = self.aggregate
        aggregate.expiry = self.end(at: aggregate.count - 1).map { $0.until | (Self.expiryStep - 1) }
        return aggregate
    }

    /// 0 if the line is empty.
    var lastPlace: UInt64 { self.waiter(at: self.count - 1)?.ticket.place ?? 0 }

    // MARK: Joining and leaving

    /// The claim replaces the ticket's earlier one, and answers its call.
    mutating func note(_ claim: WaitingClaim) {
        self.remove(claim.ticket)
        guard claim.milliseconds > 0 else { return }
        let waiter = Waiter(ticket: claim.ticket, until: self.now + UInt64(claim.milliseconds), demand: claim.demand)
        self.write(waiter)
        self.set(Self.endKey(of: waiter), to: [])
    }

    /// Whether the client stood in the line.
    @discardableResult
    mutating func remove(_ ticket: WaitingTicket) -> Bool {
        guard self.count > 0 else { return false }
        let (position, isFound) = self.find(ticket)
        guard isFound, let waiter = self.waiter(at: position) else { return false }
        self.hasChanged = true
        self.aggregate.first.remove(at: position, self.nodes)
        Self.endKey(of: waiter).withUnsafeBytes { _ = self.aggregate.first.remove($0, self.nodes) }
        return true
    }

    mutating func removeClients(ofRuns isGone: (Listener) -> Bool) {
        var tickets: [WaitingTicket] = []
        self.walk(first: self.count) { waiter in
            if isGone(waiter.ticket.listener) { tickets.append(waiter.ticket) }
            return true
        }
        for ticket in tickets { self.remove(ticket) }
    }

    // MARK: Turns

    private static func hasTurn(demand: UInt32, behind reserved: Int, supply: Int) -> Bool {
        supply > 0 && (reserved == 0 || reserved + Int(demand) <= supply)
    }

    /// Whether a client may take elements now, where the key has `supply` of them. It need not stand in the line.
    func isTurn(of claim: WaitingClaim, supply: Int) -> Bool {
        let ahead = self.count == 0 ? 0 : self.find(claim.ticket).position
        var reserved = max(0, ahead - Self.maxTurns)
        self.walk(first: min(ahead, Self.maxTurns)) { waiter in
            reserved += Int(waiter.demand)
            return reserved < supply
        }
        return Self.hasTurn(demand: claim.demand, behind: reserved, supply: supply)
    }

    private func turns(supply: Int) -> [Waiter] {
        var turns: [Waiter] = []
        var reserved = 0
        self.walk(first: Self.maxTurns) { waiter in
            guard Self.hasTurn(demand: waiter.demand, behind: reserved, supply: supply) else { return false }
            turns.append(waiter)
            reserved += Int(waiter.demand)
            return true
        }
        return turns
    }

    /// Starts the time of each turn that is new, and returns whose they are.
    mutating func call(supply: Int) -> [WaitingTicket] {
        var called: [WaitingTicket] = []
        for var waiter in self.turns(supply: supply) where waiter.calledAt == nil {
            waiter.calledAt = max(self.now, 1)
            self.write(waiter)
            called.append(waiter.ticket)
        }
        return called
    }

    /// Removes the clients of each run that has left a turn unused, and returns those runs. All its clients go at once, or a
    /// dead node would hold a job up once for each of them.
    mutating func passOverUnusedTurns(supply: Int) -> [Listener] {
        var passedOver: [Listener] = []
        while let silent = self.turns(supply: supply).first(where: self.isOverdue)?.ticket.listener {
            guard !passedOver.contains(silent) else { break }
            self.removeClients { $0 == silent }
            passedOver.append(silent)
        }
        return passedOver
    }

    /// A call that lies in the future is overdue too, so a clock that is set back cannot hold the line up.
    private func isOverdue(_ waiter: Waiter) -> Bool {
        guard let calledAt = waiter.calledAt else { return false }
        let now = max(self.now, 1)
        return calledAt > now || now - calledAt >= Self.turnMilliseconds
    }

    // MARK: The tree

    private static func key(of ticket: WaitingTicket) -> [UInt8] { [0] + ticket.encoded }

    private static func endKey(of waiter: Waiter) -> [UInt8] {
        var key: [UInt8] = [1]
        LineFields.put(waiter.until, into: &key)
        return key + waiter.ticket.encoded
    }

    private func find(_ ticket: WaitingTicket) -> (position: Int, isFound: Bool) {
        Self.key(of: ticket).withUnsafeBytes { self.aggregate.first.find($0) }
    }

    private mutating func set(_ key: [UInt8], to value: [UInt8]) {
        self.hasChanged = true
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { _ = self.aggregate.first.set(key, $0, self.nodes) }
        }
    }

    private mutating func write(_ waiter: Waiter) {
        var value: [UInt8] = []
        LineFields.put(waiter.until, into: &value)
        LineFields.put(waiter.calledAt ?? 0, into: &value)
        LineFields.put(waiter.demand, into: &value)
        self.set(Self.key(of: waiter.ticket), to: value)
    }

    private static func waiter(_ element: TreeElement) -> Waiter? {
        var key = LineFields(element.key)
        var value = LineFields(element.value)
        guard key.next(UInt8.self) == 0, let ticket = WaitingTicket(&key), let until = value.next(UInt64.self),
            let calledAt = value.next(UInt64.self), let demand = value.next(UInt32.self)
        else { return nil }
        return Waiter(ticket: ticket, until: until, calledAt: calledAt == 0 ? nil : calledAt, demand: demand)
    }

    private func waiter(at position: Int) -> Waiter? {
        guard (0..<self.count).contains(position) else { return nil }
        return Self.waiter(self.aggregate.first[position])
    }

    /// An element of the tree's second half.
    private func end(at position: Int) -> (until: UInt64, ticket: WaitingTicket)? {
        guard (self.count..<self.aggregate.count).contains(position) else { return nil }
        var key = LineFields(self.aggregate.first[position].key)
        guard key.next(UInt8.self) == 1, let until = key.next(UInt64.self), let ticket = WaitingTicket(&key) else {
            return nil
        }
        return (until, ticket)
    }

    /// Calls `body` with the first clients in their order, until it returns false.
    private func walk(first count: Int, _ body: (Waiter) -> Bool) {
        self.aggregate.first.walk(0..<min(count, self.count)) { element, _ in
            Self.waiter(element).map(body) ?? false
        }
    }
}
