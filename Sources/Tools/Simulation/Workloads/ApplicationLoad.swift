import Cache
import NodeCore
import Replication

/// What applications do beyond strings (`Workload.applications`): a queue of jobs whose workers wait, messages, scripts, and values
/// of many elements. A job is handed out once and none is lost; every node hears all messages, in one order; and all states are
/// equal, as ever.
final class ApplicationLoad: WorldPart, SimulatedLoad {
    enum Question {
        case push(Int)
        /// So many jobs at most.
        case pop(Int)
        /// Its worker waits where there is none.
        case wait(WaitingTicket)
        case message(Int)
        case other
    }

    private var open: [ClientID: Question] = [:]
    private var lastClient = ApplicationLoad.firstClient
    /// Jobs and messages, each with a number of its own.
    private var made = 0
    private var pushed: Set<Int> = []
    private var handedOut: Set<Int> = []
    private var handedOutAgain = 0
    /// Where entries may be cut off the log has no one order: what each node has heard since its clients were last disconnected.
    private var heardSinceGap: [Int: (life: Int, messages: Set<Int>)] = [:]
    /// By node: workers that wait there and are not asking, the earliest first. Some may be of a process that has ended.
    private lazy var waiting: [[WaitingTicket]] = self.nodes.map { _ in [] }
    /// Messages in the order of the log, and how many of them each node's present process has heard; nil: it has heard none yet.
    private var messages: [Int] = []
    private lazy var heard: [(count: Int?, life: Int)] = self.nodes.map { _ in (nil, 0) }

    /// Below those of the spaces' clients.
    private static let firstClient: ClientID = 1 << 61
    static let jobs = Array("jobs".utf8)
    /// For ever.
    static let wait = [ApplicationLoad.jobs, Array("0".utf8)]

    func begin() { self.after(.milliseconds(300)) { self.act() } }

    private func act() {
        guard self.phase == .faults else { return }
        let node = self.anyNode(&self.random)
        let count = 1 + self.random.below(6)
        let pause = self.random.below(.milliseconds(25))
        self.after(.milliseconds(1) + pause) { self.act() }
        guard node.takesRequests else { return }
        for _ in 0..<count { self.actAsApplication(at: node) }
    }

    private func actAsApplication(at node: SimulatedNode) {
        func word(_ text: String) -> [UInt8] { Array(text.utf8) }
        let draw = self.random.below(20)
        let number = self.random.below(400)
        self.made += 1
        let made = self.made
        let jobs = Self.jobs
        switch draw {
        case 0..<5: self.ask(.push(made), .rpush, [jobs, word("job:\(made)")], node)
        case 5, 6: self.ask(.pop(3), .lpop, [jobs, word("3")], node)
        case 7, 8: self.ask(for: WaitingTicket(place: 0, listener: Self.listener(node), client: UInt64(made)), node)
        case 9, 10: self.ask(.message(made), .publish, [word("news"), word("\(made)")], node)
        case 11, 12: self.ask(.other, .sadd, [word("tags"), word("\(number)"), word("\(number * 7)")], node)
        case 13: self.ask(.other, .spop, [word("tags")], node)
        case 14, 15: self.ask(.other, .zadd, [word("board"), word("\(made % 97)"), word("player:\(number)")], node)
        case 16: self.ask(.other, .zpopmin, [word("board"), word("2")], node)
        case 17: self.ask(.other, .hset, [word("cart"), word("item:\(number)"), word("\(made)")], node)
        default:
            self.ask(.other, .eval, [Self.script, word("2"), word("runs"), word("order"), word("\(number)")], node)
        }
    }

    /// What it writes shows the order of a table and what chance gave. Now and then it meets a limit, and is undone.
    private static let script = Array(
        """
        local runs = redis.call('INCR', KEYS[1])
        local table, order = {}, ''
        for i = 1, 20 do table['field ' .. (i * ARGV[1]) % 31] = i end
        for name, value in pairs(table) do order = order .. name .. value end
        redis.call('SET', KEYS[2], order .. math.random(1000))
        if ARGV[1] % 8 == 0 then
            redis.call('ZPOPMIN', 'board', 2)
            redis.call('DEL', 'cart')
            redis.call('SETRANGE', KEYS[2], 4e7, 'x')
        end
        return runs
        """.utf8)

    private func ask(
        _ question: Question, _ id: CommandID, _ words: [[UInt8]], _ node: SimulatedNode
    ) {
        self.ask(question, CommandCoding.encode(id, words), node)
    }

    private func ask(_ question: Question, _ command: [UInt8], _ node: SimulatedNode) {
        self.begin(node)
        self.lastClient += 1
        let client = self.lastClient
        self.open[client] = question
        do {
            try command.withUnsafeBytes {
                _ = try node.core!.submit(.write, command: $0, from: client)
            }
            if self.options.bug == .publishesAtOnce, case .message(let number) = question {
                self.heardBeforehand(number, node)
            }
        } catch {
            self.open[client] = nil
        }
        self.scheduleTurn(node)
    }

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        if case .notice = reply.outcome {
            try self.noticed(bytes, node)
            return true
        }
        guard (Self.firstClient..<SpaceLoad.firstClient).contains(reply.client) else { return false }
        try self.answered(reply.client, bytes, reply.outcome, node)
        return true
    }

    func answered(
        _ client: ClientID, _ reply: ArraySlice<UInt8>, _ outcome: Reply.Outcome, _ node: SimulatedNode
    ) throws {
        node.core!.desk.closed(client)
        guard let question = self.open[client] else { return }
        // Of what nobody knows the outcome, the end decides.
        guard outcome != .unknown else { return }
        self.open[client] = nil
        guard outcome == .answered, reply.first != UInt8(ascii: "-") else { return }
        switch question {
        case .push(let job): self.pushed.insert(job)
        case .pop, .wait:
            let jobs = Self.jobs(in: reply)
            for job in jobs where !self.handedOut.insert(job).inserted {
                self.handedOutAgain += 1
                // The first time may have been cut off: the end tells.
                if self.mayLoseTails { continue }
                throw Violation(.exactlyOnce, "job \(job) is handed out again, by node \(node.number)")
            }
            if jobs.isEmpty, case .wait(let ticket) = question { self.wait(with: ticket, after: reply, node) }
        case .message, .other: break
        }
    }

    private static func jobs(in reply: ArraySlice<UInt8>) -> [Int] {
        reply.split(separator: 0x0a).compactMap { line in
            guard line.starts(with: "job:".utf8) else { return nil }
            return Clients.number(line.dropFirst(4).dropLast()).map { Int($0) }
        }
    }

    // MARK: Workers that wait

    private static func listener(_ node: SimulatedNode) -> Listener {
        Listener(node: node.number, run: UInt64(node.life))
    }

    /// Every other claim is short, so that some end while their workers wait.
    private func ask(for worker: WaitingTicket, _ node: SimulatedNode) {
        var command = CommandCoding.encode(.blpop, Self.wait)
        if node.core!.hasAgreed(on: .waitingLines) {
            let milliseconds: UInt32 = worker.client.isMultiple(of: 2) ? .max : 700
            command += WaitingClaim(ticket: worker, milliseconds: milliseconds, demand: 1).encoded
        }
        self.ask(.wait(worker), command, node)
    }

    private func wait(with ticket: WaitingTicket, after reply: ArraySlice<UInt8>, _ node: SimulatedNode) {
        let standing = reply.withUnsafeBytes { StandingReply($0) }
        var worker = ticket
        worker.place = standing?.place ?? ticket.place
        self.changeWaiting(at: node) { workers in
            workers.insert(worker, at: workers.firstIndex { $0.client > worker.client } ?? workers.count)
        }
        guard standing?.heldKeys.isEmpty == false else { return }
        self.after(.milliseconds(WaitingLine.turnMilliseconds)) {
            if self.phase == .faults, node.takesRequests { self.wake(at: node) { _ in true } }
        }
    }

    /// The first worker that is meant asks again. False if there is none.
    @discardableResult
    private func wake(at node: SimulatedNode, where isMeant: (WaitingTicket) -> Bool) -> Bool {
        var woken: WaitingTicket?
        self.changeWaiting(at: node) { workers in
            woken = workers.firstIndex(where: isMeant).map { workers.remove(at: $0) }
        }
        guard let woken else { return false }
        self.ask(for: woken, node)
        return true
    }

    private func changeWaiting(at node: SimulatedNode, _ change: (inout [WaitingTicket]) -> Void) {
        var workers = self.waiting[node.index].filter { $0.listener == Self.listener(node) }
        change(&workers)
        self.waiting[node.index] = workers
        (node.core!.machine(of: .default) as? PlantedMachine)?.hasWaiting = !workers.isEmpty
    }

    /// A worker that is not idle leaves the line. If it is only asking, it returns to its place with its next request.
    private func call(_ ticket: WaitingTicket, in line: LineName, _ node: SimulatedNode) {
        guard ticket.listener == Self.listener(node), !self.wake(at: node, where: { $0 == ticket }) else { return }
        let departure = WaitingClaim(ticket: ticket, milliseconds: 0, demand: 1)
        self.ask(.other, CommandCoding.stand(departure, for: line.source, at: [line.key]), node)
    }

    // MARK: Notices

    /// For this node's clients alone.
    func noticed(_ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws {
        guard let notice = bytes.withUnsafeBytes({ Notice($0) }) else { return }
        switch notice {
        case .ready: self.wake(at: node) { _ in true }
        case .line(.called(let ticket, let line)): self.call(ticket, in: line, node)
        case .message(_, _, let text):
            let number = Int(Clients.number(text[...]) ?? 0)
            guard
                self.mayLoseTails ? self.hearsOnce(number, node) : self.hears(number, node)
            else {
                throw Violation(
                    .messagesInOrder, "node \(node.number) hears message \(number) again, or out of its order")
            }
        default: break
        }
    }

    private func hearsOnce(_ number: Int, _ node: SimulatedNode) -> Bool {
        if self.heardSinceGap[node.index]?.life != node.life { self.heardSinceGap[node.index] = (node.life, []) }
        return self.heardSinceGap[node.index]!.messages.insert(number).inserted
    }

    /// - Returns: false where it is not the next one.
    private func hears(_ number: Int, _ node: SimulatedNode) -> Bool {
        let before = self.heard[node.index]
        var place = before.life == node.life ? before.count : nil
        // Who has just begun hears from anywhere on.
        place = place ?? self.messages.firstIndex(of: number) ?? self.messages.count
        if place == self.messages.count { self.messages.append(number) }
        self.heard[node.index] = (place! + 1, node.life)
        return self.messages[place!] == number
    }

    /// The planted bug: a node's own clients hear of it before it is in the log.
    private func heardBeforehand(_ number: Int, _ node: SimulatedNode) { _ = self.hears(number, node) }

    /// A snapshot took the place of entries that the node never applied: real clients are disconnected.
    func missedMessages(_ node: SimulatedNode) {
        self.heard[node.index] = (nil, node.life)
        self.heardSinceGap[node.index] = nil
    }

    // MARK: The end

    func checkEnd() throws {
        // A wrong state may have answered.
        guard self.world.counts.statesFlipped == 0 else { return }
        guard !self.mayLoseTails else { return try self.checkJobsBesideTails() }
        let command = CommandCoding.encode(.lrange, [Self.jobs, Array("0".utf8), Array("-1".utf8)])
        let left = Self.jobs(in: command.withUnsafeBytes { self.present[0].core!.localRead($0) }[...])
        var seen = self.handedOut
        for job in left where !seen.insert(job).inserted {
            throw Violation(.exactlyOnce, "job \(job) was handed out, or pushed twice, and is in the queue")
        }
        let open = self.open.values.reduce(0) { sum, question in
            switch question {
            case .pop(let count): sum + count
            case .wait: sum + 1
            case .push, .message, .other: sum
            }
        }
        let missing = self.pushed.subtracting(seen)
        guard missing.count <= open else {
            throw Violation(
                .noAcknowledgedWriteLost,
                "\(missing.count) jobs are in no queue, and nobody had them; replies that may have held \(open) were lost"
            )
        }
    }

    /// A job is handed out again only if a pop was cut off, which takes three jobs at most.
    private func checkJobsBesideTails() throws {
        let pops = [
            CommandCoding.encode(.blpop, Self.wait),
            CommandCoding.encode(.lpop, [Self.jobs, [0x33]]),
        ]
        let lostPops = CommandList.commands(of: self.checks.tails.cutOff(.default)).count { lost in
            // A claim may follow the command.
            pops.contains { lost.command.bytes.starts(with: $0) }
        }
        guard self.handedOutAgain > 3 * lostPops, self.world.counts.disksLost + self.world.counts.holesFound == 0
        else { return }
        throw Violation(
            .exactlyOnce, "\(self.handedOutAgain) jobs were handed out again, and \(lostPops) pops were cut off")
    }
}

extension CacheMachine {
    /// No command counts as slow, so the real clock that the statistics read decides nothing.
    static func simulated(hashKey: HashKey, slots: Range<Int>? = nil) -> CacheMachine {
        let statistics = CommandStatistics()
        statistics.slowFrom = nil
        return .replica(shardCount: 16, hashKey: hashKey, slots: slots, statistics: statistics)
    }
}
