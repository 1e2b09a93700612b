import Cache
import NodeCore
import Replication

/// Clients of each node: a few connections with pipelines of SET, GET, INCR and APPEND on few keys.
final class ClientLoad: WorldPart, SimulatedLoad {
    private(set) var clients = Clients()
    /// By slot.
    private var answeredAt: [Int: Nanoseconds] = [:]

    func begin() {
        for node in 0..<self.options.nodes {
            for _ in 0..<self.options.connectionsPerNode { self.clients.addSlot(node: node) }
        }
        for slot in self.clients.slots.indices {
            self.after(20_000_000 + self.random.below(60_000_000), .client(slot))
        }
    }

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        if case .notice = reply.outcome { return false }
        try self.answered(reply.client, bytes, reply.outcome)
        if self.options.bug == .repliesTwice { try self.answered(reply.client, bytes, reply.outcome) }
        return true
    }

    func processEnded(at node: SimulatedNode) { self.clients.nodeEnded(node.index) }

    func add(to report: inout SimulationReport) {
        for operation in self.clients.operations {
            report.operations += 1
            switch operation.outcome {
            case .done, .number, .value: report.acknowledged += 1
            case .pending, .unknown, .lost: report.open += 1
            case .refused: report.refused += 1
            }
        }
    }

    /// A client's turn: connects where it has no connection, and asks for more.
    func act(_ slot: Int) throws {
        if self.phase == .settling || self.phase == .done { return }
        let pause =
            self.phase == .demanding ? .milliseconds(40) : self.options.workload.meanPause(nodes: self.options.nodes)
        self.after(pause / 4 + self.random.below(pause * 3 / 2), .client(slot))
        if self.phase == .faults, self.world.trial?.isQuiet == true { return }
        self.findNode(for: slot)
        let node = self.nodes[self.clients.slots[slot].node]
        guard node.isRunning, !node.isStopping else { return }
        if self.clients.slots[slot].connection == 0 { self.clients.connect(slot) }
        if self.phase == .demanding { return try self.demand(slot, node) }
        guard self.clients.slots[slot].owed.count < self.options.workload.maxPipeline else { return }
        for _ in 0..<1 + self.random.below(self.options.workload.batch) { try self.ask(slot, node) }
    }

    private func ask(_ slot: Int, _ node: SimulatedNode) throws {
        let workload = self.options.workload
        let key = workload.keys.lowerBound + Int(self.random.below(UInt64(workload.keys.count)))
        var kind = Operation.Kind.get
        if self.random.chance(workload.writes, in: 100) {
            kind =
                switch Clients.keys[key].kind {
                case .list: .append
                case .counter: .increment
                case .register: .set
                case .expiring: .setExpiring
                }
        }
        if self.random.chance(1, in: 40) { kind = .wait }
        if workload == .locks, kind == .setExpiring, !self.checks.lifetimes.mayLock() { kind = .get }
        try self.ask(kind, key: key, slot, node)
    }

    private func ask(_ kind: Operation.Kind, key: Int, _ slot: Int, _ node: SimulatedNode) throws {
        let operation = self.clients.invoke(kind, key: key, slot: slot, time: self.now)
        let connection = self.clients.slots[slot].connection
        self.note(.invoked, node, UInt64(operation), Operation.code(kind, key: key) << 48 | connection)
        if node.isPaused {
            // Its bytes wait in the socket.
            node.deferred.append(.submit(node.index, life: node.life, operation: operation, slot: slot))
            return
        }
        try self.submit(operation, slot, node)
    }

    func submit(_ number: Int, _ slot: Int, _ node: SimulatedNode) throws {
        let operation = self.clients.operations[number]
        // The client may have gone meanwhile.
        guard self.clients.slots[slot].connection == operation.connection else { return }
        let name = Clients.keys[operation.key].name
        let command: [UInt8] =
            switch operation.kind {
            case .get where self.isTransaction(number): self.transaction(number, reading: name, at: node)
            case .get: CommandCoding.encode(.get, [name])
            case .set: CommandCoding.encode(.set, [name, Array("\(number)".utf8)])
            case .increment: CommandCoding.encode(.incr, [name])
            case .append: CommandCoding.encode(.append, [name, Array("\(number);".utf8)])
            case .setExpiring:
                CommandCoding.encode(
                    .set,
                    [
                        name, Array("\(number)".utf8), Array("px".utf8),
                        Array("\(self.lifetime(of: number) / 1_000_000)".utf8),
                    ])
            case .wait: []
            }
        self.begin(node)
        if self.options.bug == .readsLocally, operation.kind == .get {
            let reply = command.withUnsafeBytes { node.core!.localRead($0) }
            // Only where no earlier request is under way: the order of replies is kept.
            if self.clients.slots[slot].owed == [number] {
                return try self.answered(operation.connection, reply[...], .answered)
            }
        }
        do {
            if operation.kind == .wait {
                try node.core!.wait(replicas: 1, timeoutMilliseconds: 60, from: operation.connection)
            } else {
                let admission = try command.withUnsafeBytes {
                    try node.core!.submit(
                        operation.kind == .get ? .read : .write, command: $0, from: operation.connection, mayWait: true)
                }
                if admission == .queued { self.clients.slots[slot].queued = number }
            }
        } catch {
            if let refusal = error as? Refusal, [.disksFull, .tooFewCopies].contains(refusal) {
                self.checks.ledger.noteReply(at: node, since: self.now, hasFailed: true)
            }
            self.refused(number, of: slot)
        }
        self.scheduleTurn(node)
    }

    private func refused(_ number: Int, of slot: Int) {
        self.clients.withdraw(number, of: slot, at: self.now)
        if self.clients.slots[slot].demand == number { self.clients.slots[slot].demand = nil }
    }

    func answered(_ connection: UInt64, _ reply: ArraySlice<UInt8>, _ outcome: Reply.Outcome) throws {
        guard let slot = self.clients.slot(of: connection) else { return }
        if case .refused = outcome, let number = self.clients.slots[slot].queued.take() {
            return self.refused(number, of: slot)
        }
        guard !self.clients.slots[slot].owed.isEmpty else {
            throw Violation(
                .repliesInOrder, "connection \(connection) gets a reply it did not ask for: \(Self.text(reply))")
        }
        let number = self.clients.slots[slot].owed.removeFirst()
        let kind = self.clients.operations[number].kind
        if kind != .wait {
            let since = max(self.clients.operations[number].time, self.answeredAt[slot] ?? 0)
            self.checks.ledger.noteReply(
                at: self.nodes[self.clients.slots[slot].node], since: since,
                hasFailed: outcome != .answered && self.world.traps == nil)
        }
        self.answeredAt[slot] = self.now
        // What a wrong state answers counts as no answer.
        let isExposed = self.nodes[self.clients.slots[slot].node].wrongStates[.default] != nil
        let isTransaction = outcome == .answered && self.isTransaction(number)
        let reply = isTransaction ? try self.value(ofTransaction: number, reply, isExposed: isExposed) : reply
        guard let outcome = Clients.outcome(kind, reply, outcome) else {
            throw Violation(.repliesInOrder, "operation \(number) (\(kind)) is answered with \(Self.text(reply))")
        }
        switch outcome {
        case .done, .number, .value:
            try self.world.archive?.checkAcknowledged(
                self.clients.operations[number], at: self.nodes[self.clients.slots[slot].node])
            if isExposed { self.clients.lose(number) } else { self.clients.answer(number, outcome, at: self.now) }
        case .unknown, .refused, .pending, .lost:
            self.clients.answer(number, outcome, at: self.now)
        }
        try self.checks.lifetimes.check(by: number, at: self.nodes[self.clients.slots[slot].node])
        let code: UInt64 =
            switch outcome {
            case .done: 1
            case .number(let value): 16 + value
            case .value(let bytes): 2 + UInt64(bytes?.count ?? 0) << 8
            case .unknown: 3
            case .refused: 4
            case .lost, .pending: 5
            }
        self.note(.answered, self.nodes[self.clients.slots[slot].node], UInt64(number), code)
        if let demand = self.clients.slots[slot].demand, demand == number {
            self.clients.slots[slot].demand = nil
            switch outcome {
            case .done, .number, .value: if !isExposed { self.clients.slots[slot].satisfied += 1 }
            default: break
            }
        }
    }

    static func text(_ reply: ArraySlice<UInt8>) -> String {
        "'" + String(decoding: reply.prefix(60), as: UTF8.self) + "'"
    }

    // MARK: Progress

    static let demandedOfEach = 2

    var isSatisfied: Bool { self.clients.slots.allSatisfy { $0.satisfied == Self.demandedOfEach && $0.owed.isEmpty } }

    /// After the healing: an APPEND and then a GET of each client have to succeed.
    private func demand(_ slot: Int, _ node: SimulatedNode) throws {
        guard self.clients.slots[slot].demand == nil, self.clients.slots[slot].satisfied < Self.demandedOfEach else {
            return
        }
        let kind: Operation.Kind = self.clients.slots[slot].satisfied == 0 ? .append : .get
        self.clients.slots[slot].demand = self.clients.operations.count
        try self.ask(kind, key: slot % 2, slot, node)
    }

    /// A client goes away with requests under way.
    func disconnectClient(_ slot: Int) {
        let client = self.clients.slots[slot]
        let node = self.nodes[client.node]
        guard client.connection != 0, node.isAwake else { return }
        self.note(.clientClosed, node, client.connection, UInt64(client.owed.count))
        self.clients.disconnect(slot)
        self.begin(node)
        node.core!.desk.closed(client.connection)
        self.scheduleTurn(node)
    }

    /// In the workload `transactions`, most reads are MULTI, GET, PTTL, GET, EXEC. Both values must be the same, wherever the
    /// transaction has paused, and that value enters the history like a GET's.
    func isTransaction(_ number: Int) -> Bool {
        self.options.workload == .transactions && self.clients.operations[number].kind == .get && number % 3 != 0
    }

    func transaction(_ number: Int, reading key: [UInt8], at node: SimulatedNode) -> [UInt8] {
        let get = CommandCoding.encode(.get, [key])
        if self.options.bug == .readsWhenQueued {
            let reply = get.withUnsafeBytes { node.core!.localRead($0) }
            if !reply.isEmpty { self.clients.earlyReplies[number] = reply }
        }
        return CommandCoding.encode(.exec, [[0, 0, 0, 0], get, CommandCoding.encode(.pttl, [key]), get])
    }

    /// The reply of its GETs.
    func value(ofTransaction number: Int, _ reply: ArraySlice<UInt8>, isExposed: Bool) throws -> ArraySlice<UInt8> {
        // What a wrong state answers counts as no answer, and its values may have any bytes.
        guard !isExposed else { return ArraySlice("_\r\n".utf8) }
        let head = "*3\r\n".utf8
        guard reply.starts(with: head), let start = reply.firstIndex(of: UInt8(ascii: ":")),
            let end = reply[start...].firstIndex(of: UInt8(ascii: "\n"))
        else { throw Violation(.repliesInOrder, "transaction \(number) is answered with \(Self.text(reply))") }
        let first = self.clients.earlyReplies[number]?[...] ?? reply[..<start].dropFirst(head.count)
        let last = reply[(end + 1)...]
        guard first == last else {
            throw Violation(
                .linearizability, "transaction \(number) reads \(Self.text(first)) and then \(Self.text(last))")
        }
        return last
    }

    /// A client whose node is gone goes to another.
    func findNode(for slot: Int) {
        let node = self.nodes[self.clients.slots[slot].node]
        // What it still owes on the old connection it answers first.
        guard node.isOutside || node.hasLeft, self.clients.slots[slot].connection == 0 else { return }
        self.clients.slots[slot].node = self.anyNode(&self.random).index
    }

    /// What a client asks for with the operation of this number.
    func lifetime(of number: Int) -> Nanoseconds {
        let place = UInt64(number % 7)
        return self.options.workload == .locks ? .milliseconds(300 + place * 300) : .milliseconds(20 + place * 40)
    }

    func injectDisconnect(_ draw: inout Random) {
        self.disconnectClient(Int(draw.below(UInt64(self.clients.slots.count))))
    }
}
