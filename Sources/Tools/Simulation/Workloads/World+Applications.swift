import Cache
import Catalog
import Files
import Formats
import NodeCore
import Pages
import Replication

/// What applications do beyond strings (`Workload.applications`): a queue of jobs whose workers wait, messages, scripts, and values
/// of many elements. A job is handed out once and none is lost; every node hears all messages, in one order; and all states are
/// equal, as ever.
struct ApplicationLoad {
    enum Question {
        case push(Int)
        /// So many jobs at most.
        case pop(Int)
        /// Its worker waits where there is none.
        case wait
        case message(Int)
        case other
    }

    var random: Random
    var open: [ClientID: Question] = [:]
    var lastClient = Self.firstClient
    /// Jobs and messages, each with a number of its own.
    var made = 0
    var pushed: Set<Int> = []
    var handedOut: Set<Int> = []
    var handedOutAgain = 0
    /// Where entries may be cut off the log has no one order: what each node has heard since its clients were last disconnected.
    var heardSinceGap: [Int: (life: Int, messages: Set<Int>)] = [:]
    /// Jobs that workers may have been given who never heard of it.
    var lostAtMost = 0
    /// By node: workers that wait there, and the process that they are connected to.
    var waiting: [(count: Int, life: Int)]
    /// Messages in the order of the log, and how many of them each node's present process has heard; nil: it has heard none yet.
    var messages: [Int] = []
    var heard: [(count: Int?, life: Int)]

    /// Below those of the spaces' clients.
    static let firstClient: ClientID = 1 << 61
    static let jobs = Array("jobs".utf8)
    /// For ever.
    static let wait = [Self.jobs, Array("0".utf8)]

    init(seed: UInt64, nodes: Int) {
        self.random = Random(seed: seed ^ 0x6170_7073)
        self.waiting = Array(repeating: (0, 0), count: nodes)
        self.heard = Array(repeating: (nil, 0), count: nodes)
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

extension World {
    /// The empty state of a node's groups.
    func makeMachine(for node: SimulatedNode) -> @Sendable (SpaceKind, GroupID) -> any StateMachine {
        let hashKey = HashKey(self.cluster)
        let hasApplications = self.options.workload == .applications
        let (bug, number) = (self.options.bug, UInt64(node.number))
        let views = self.database?.views
        // In most runs too small for the database.
        let pages = PageCache(bytes: [1, 5, 100][Int(self.options.seed % 3)] * Page.size)
        let limits = self.evicting?.limits
        return { kind, group in
            if kind == .database { return DatabaseMachine(views!, cache: pages) }
            if kind == .files { return FilesMachine(hashKey: hashKey) }
            let cache = CacheMachine.simulated(hashKey: hashKey)
            if let limits, group != .default { return CheckedCache(cache, limits: limits, bug: bug) }
            guard hasApplications else { return cache }
            let wait = CommandCoding.encode(.blpop, ApplicationLoad.wait)
            cache.awaited = Set(wait.withUnsafeBytes { CommandTable.patience(of: $0)!.keys })
            guard let bug, bug.isOfMachine else { return cache }
            return PlantedMachine(cache, bug, on: number)
        }
    }

    /// A command that pauses looks its keys up again each time, and has to come further all the same.
    var leastTurnWork: Int { self.applications == nil && self.evicting == nil ? 1 : 4096 }

    func beginApplications() {
        guard self.options.workload == .applications else { return }
        self.applications = ApplicationLoad(seed: self.options.seed, nodes: self.nodes.count)
        self.after(.milliseconds(300)) { $0.applicationsAct() }
    }

    private func applicationsAct() {
        guard self.phase == .faults, var load = self.applications else { return }
        let node = self.present[Int(load.random.below(UInt64(self.present.count)))]
        let count = 1 + load.random.below(6)
        let pause = load.random.below(.milliseconds(25))
        self.applications = load
        self.after(.milliseconds(1) + pause) { $0.applicationsAct() }
        guard node.isRunning, !node.isPaused, !node.isStopping else { return }
        for _ in 0..<count { self.actAsApplication(at: node) }
    }

    private func actAsApplication(at node: SimulatedNode) {
        func word(_ text: String) -> [UInt8] { Array(text.utf8) }
        let draw = self.applications!.random.below(20)
        let number = self.applications!.random.below(400)
        self.applications!.made += 1
        let made = self.applications!.made
        let jobs = ApplicationLoad.jobs
        switch draw {
        case 0..<5: self.ask(.push(made), .rpush, [jobs, word("job:\(made)")], node)
        case 5, 6: self.ask(.pop(3), .lpop, [jobs, word("3")], node)
        case 7, 8: self.ask(.wait, .blpop, ApplicationLoad.wait, node)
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

    /// What it writes shows the order of a table and what chance gave.
    private static let script = Array(
        """
        local runs = redis.call('INCR', KEYS[1])
        local table, order = {}, ''
        for i = 1, 20 do table['field ' .. (i * ARGV[1]) % 31] = i end
        for name, value in pairs(table) do order = order .. name .. value end
        redis.call('SET', KEYS[2], order .. math.random(1000))
        return runs
        """.utf8)

    private func ask(
        _ question: ApplicationLoad.Question, _ id: CommandID, _ words: [[UInt8]], _ node: SimulatedNode
    ) {
        self.begin(node)
        self.applications!.lastClient += 1
        let client = self.applications!.lastClient
        self.applications!.open[client] = question
        do {
            try CommandCoding.encode(id, words).withUnsafeBytes {
                _ = try node.core!.submit(.write, command: $0, from: client)
            }
            if self.options.bug == .publishesAtOnce, case .message(let number) = question {
                self.applications!.heardBeforehand(number, node)
            }
        } catch {
            self.applications!.open[client] = nil
        }
        self.scheduleTurn(node)
    }

    func applicationAnswered(
        _ client: ClientID, _ reply: ArraySlice<UInt8>, _ outcome: Reply.Outcome, _ node: SimulatedNode
    ) throws {
        node.core!.desk.closed(client)
        guard let question = self.applications!.open[client] else { return }
        // Of what nobody knows the outcome, the end decides.
        guard outcome != .unknown else { return }
        self.applications!.open[client] = nil
        guard outcome == .answered, reply.first != UInt8(ascii: "-") else { return }
        switch question {
        case .push(let job): self.applications!.pushed.insert(job)
        case .pop, .wait:
            let jobs = Self.jobs(in: reply)
            for job in jobs where !self.applications!.handedOut.insert(job).inserted {
                self.applications!.handedOutAgain += 1
                // The first time may have been cut off: the end tells.
                if self.mayLoseTails { continue }
                throw Violation(.exactlyOnce, "job \(job) is handed out again, by node \(node.number)")
            }
            if jobs.isEmpty, case .wait = question { self.changeWaiting(at: node, by: 1) }
        case .message, .other: break
        }
    }

    private static func jobs(in reply: ArraySlice<UInt8>) -> [Int] {
        reply.split(separator: 0x0a).compactMap { line in
            guard line.starts(with: "job:".utf8) else { return nil }
            return Clients.number(line.dropFirst(4).dropLast()).map { Int($0) }
        }
    }

    private func changeWaiting(at node: SimulatedNode, by step: Int) {
        let waiting = self.applications!.waiting[node.index]
        let count = (waiting.life == node.life ? waiting.count : 0) + step
        self.applications!.waiting[node.index] = (count, node.life)
        (node.core!.machine(of: .default) as? PlantedMachine)?.hasWaiting = count > 0
    }

    // MARK: Notices

    /// For this node's clients alone.
    func noticed(_ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws {
        guard self.applications != nil, let notice = bytes.withUnsafeBytes({ Notice($0) }) else { return }
        switch notice {
        case .ready:
            let waiting = self.applications!.waiting[node.index]
            guard waiting.life == node.life, waiting.count > 0 else { return }
            self.changeWaiting(at: node, by: -1)
            self.ask(.wait, .blpop, ApplicationLoad.wait, node)
        case .message(_, _, let text):
            let number = Int(Clients.number(text[...]) ?? 0)
            guard
                self.mayLoseTails ? self.applications!.hearsOnce(number, node) : self.applications!.hears(number, node)
            else {
                throw Violation(
                    .messagesInOrder, "node \(node.number) hears message \(number) again, or out of its order")
            }
        default: break
        }
    }

    /// A snapshot took the place of entries that the node never applied: real clients are disconnected.
    func missedMessages(_ node: SimulatedNode) {
        self.applications?.heard[node.index] = (nil, node.life)
        self.applications?.heardSinceGap[node.index] = nil
    }

    // MARK: The end

    func checkApplications() throws {
        // A wrong state may have answered.
        guard let load = self.applications, self.counts.flips == 0 else { return }
        guard !self.mayLoseTails else { return try self.checkJobsBesideTails(load) }
        let command = CommandCoding.encode(.lrange, [ApplicationLoad.jobs, Array("0".utf8), Array("-1".utf8)])
        let left = Self.jobs(in: command.withUnsafeBytes { self.present[0].core!.localRead($0) }[...])
        var seen = load.handedOut
        for job in left where !seen.insert(job).inserted {
            throw Violation(.exactlyOnce, "job \(job) was handed out, or pushed twice, and is in the queue")
        }
        let open = load.open.values.reduce(0) { sum, question in
            switch question {
            case .pop(let count): sum + count
            case .wait: sum + 1
            case .push, .message, .other: sum
            }
        }
        let missing = load.pushed.subtracting(seen)
        guard missing.count <= open else {
            throw Violation(
                .noAcknowledgedWriteLost,
                "\(missing.count) jobs are in no queue, and nobody had them; replies that may have held \(open) were lost"
            )
        }
    }

    /// A job is handed out again only if a pop was cut off, which takes three jobs at most.
    private func checkJobsBesideTails(_ load: ApplicationLoad) throws {
        let pops = [
            CommandCoding.encode(.blpop, ApplicationLoad.wait),
            CommandCoding.encode(.lpop, [ApplicationLoad.jobs, [0x33]]),
        ]
        let lost = CommandList.commands(of: self.cutOff(.default)).count { pops.contains($0.command.bytes) }
        guard load.handedOutAgain > 3 * lost, self.counts.disksLost + self.counts.holesFound == 0 else { return }
        throw Violation(
            .exactlyOnce, "\(load.handedOutAgain) jobs were handed out again, and \(lost) pops were cut off")
    }
}

extension ApplicationLoad {
    fileprivate mutating func hearsOnce(_ number: Int, _ node: SimulatedNode) -> Bool {
        if self.heardSinceGap[node.index]?.life != node.life { self.heardSinceGap[node.index] = (node.life, []) }
        return self.heardSinceGap[node.index]!.messages.insert(number).inserted
    }

    /// - Returns: false where it is not the next one.
    fileprivate mutating func hears(_ number: Int, _ node: SimulatedNode) -> Bool {
        let before = self.heard[node.index]
        var place = before.life == node.life ? before.count : nil
        // Who has just begun hears from anywhere on.
        place = place ?? self.messages.firstIndex(of: number) ?? self.messages.count
        if place == self.messages.count { self.messages.append(number) }
        self.heard[node.index] = (place! + 1, node.life)
        return self.messages[place!] == number
    }

    /// The planted bug: a node's own clients hear of it before it is in the log.
    fileprivate mutating func heardBeforehand(_ number: Int, _ node: SimulatedNode) { _ = self.hears(number, node) }
}
