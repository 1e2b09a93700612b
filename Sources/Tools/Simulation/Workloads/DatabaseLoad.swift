import Catalog
import Database
import Formats
import NodeCore
import Pages
import Replication

/// A database with clients at every node (`Workload.database`): SQLite, the pages, the lane and the way of a commit are those of a real
/// node, on simulated threads. What the clients do is in `BankClient`.
final class DatabaseLoad: WorldPart, SimulatedLoad {
    private static let name = "bank"
    /// Below those of the other loads.
    private static let clients: Range<ClientID> = 1 << 59..<1 << 60

    let views = DatabaseViews()
    private(set) var group: GroupID?
    /// By node.
    private(set) var processes: [Int: DatabaseProcess] = [:]
    var lastClient = DatabaseLoad.clients.lowerBound
    var history = BankHistory()
    private(set) lazy var attachments = Attachments(self.world)

    func begin() { self.after(.milliseconds(100)) { self.openDatabase() } }

    /// Makes the space, and gives each process that knows of it its clients.
    private func openDatabase() {
        guard self.phase != .done else { return }
        self.after(.milliseconds(20)) { self.openDatabase() }
        if self.world.placed != nil, let group = self.group { self.moveDatabase(group) }
        for node in self.present where self.processes[node.index] == nil {
            guard node.takesRequests, let core = node.core else { continue }
            self.group = self.group ?? core.spaces.first { $0.name == Self.name }?.group.id
            if let group = self.group {
                guard self.world.placed == nil || core.visits.sqlHost(of: group) == node.member.node else { continue }
                let process = DatabaseProcess(self.world, on: node, group)
                process.keepsCopy = self.world.placed != nil && self.random.chance(1, in: 2)
                if process.keepsCopy { core.visits.beginSQLSession(in: group) }
                self.processes[node.index] = process
                self.followStrategy(at: node)
                for _ in 0..<self.options.variation.bankClients(at: node) { BankClient.start(in: process) }
            } else if core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader {
                var wish = SpaceTable.Wish(name: Self.name, kind: .database, members: core.nodes)
                (wish.strategy, wish.maxLag) = (self.options.strategy, World.maxLag)
                // In the other runs it begins on all nodes.
                if let placed = self.world.placed, self.options.variation.placesDatabaseAtBirth {
                    var draw = placed.random
                    (wish.isPlaced, wish.copies) = (true, placed.drawCopies(&draw))
                }
                self.begin(node)
                self.lastClient += 1
                core.offer(.create(wish), from: self.lastClient)
                self.scheduleTurn(node)
            }
        }
    }

    /// The workload `moving`: asks for other numbers of copies, and ends the sessions at those that go.
    private func moveDatabase(_ group: GroupID) {
        var draw = Random(seed: self.world.placed!.random.next())
        for node in self.present where node.takesRequests {
            guard let core = node.core else { continue }
            if self.phase == .faults, draw.chance(1, in: 80), let space = core.space(of: group) {
                self.begin(node)
                self.world.placed!.wishCopies(of: space, core, &draw)
                self.scheduleTurn(node)
            }
            guard let process = self.processes[node.index],
                core.visits.sqlHost(of: group) != node.member.node || process.isEnding
            else { continue }
            if process.keepsCopy { process.isEnding = true }
            // Now and then late: the core alone has to keep them from reading old pages.
            let readsOn = self.options.bug == .readsWithoutCopy && self.phase == .faults
            if !core.answersFromCopy(group), !readsOn, draw.chance(1, in: 4) {
                process.isEnding = true
                process.database.finish(.moved)
            }
            guard process.clients == 0 else { continue }
            if process.keepsCopy { core.visits.endSQLSession(in: group) }
            self.processEnded(at: node)
        }
    }

    /// Whether the reply was for the database's side of the node.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard Self.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        var answer = SpaceAnswer(reply.outcome, bytes)
        if self.options.bug == .takesSilenceForNo, case .unknown = answer { answer = .notDone }
        if self.options.bug == .readsWithoutCopy, reply.outcome == .notRead, !node.core!.answersFromCopy(self.group!) {
            answer = .reply([])
        }
        self.processes[node.index]?.questions.removeValue(forKey: reply.client)?(answer)
        return true
    }

    func followStrategy(at node: SimulatedNode) {
        guard let group = self.group else { return }
        self.processes[node.index]?.database.expectLosses(node.core!.tails.mayLoseWrites(group))
    }

    func processEnded(at node: SimulatedNode) { self.processes.removeValue(forKey: node.index)?.kill() }

    var lack: String? { self.isSettled ? nil : "a database that serves" }

    /// Each node's clients have written and read since the healing, and have ended.
    private var isSettled: Bool {
        self.present.allSatisfy { node in
            self.processes[node.index].map { $0.clients == 0 && !$0.isEnding }
                ?? (self.group.flatMap { node.core?.answersFromCopy($0) } == false)
        }
    }

    func checkEnd() throws {
        guard let group = self.group else { return }
        let holders = self.world.holders(of: group)
        let states = holders.map { ($0.core!.inspectMachine(group) as! DatabaseMachine).state }
        let pages = states[0].pages
        for (node, state) in zip(holders, states) {
            let numbers = stride(from: 1, through: max(pages.count, state.pages.count), by: 1)
            let other =
                state.pages.differing
                ?? numbers.first { number in
                    guard let own = try? state.pages.page(number), let first = try? pages.page(number) else {
                        return true
                    }
                    return !own.buffer.elementsEqual(first.buffer)
                }
            if let other {
                throw Violation(.equalStates, "node \(node.number) has another page \(other) of the database")
            }
        }
        let kept = self.checks.tails.cutOff(group).flatMap { CommandList.commands(of: $0.payload, $0.kind) }.flatMap {
            KeptTransaction.all(in: $0.bytes)
        }
        self.world.counts.entriesLost += kept.count
        try self.history.check(
            final: BankClient.finalList(in: pages, with: self.attachments),
            kept: Set(kept.compactMap(BankClient.number)),
            // A disk may be gone, and what it alone had.
            isAllKept: !self.mayLoseTails || self.world.counts.disksLost + self.world.counts.holesFound == 0)
    }

    func add(to report: inout SimulationReport) {
        report.transactions = self.history.count
        report.largestWrite = self.attachments?.largest ?? 0
    }
}

/// What a node's process has of the database.
final class DatabaseProcess: DatabaseLog, @unchecked Sendable {
    // @unchecked: as `SimulatedThreads`.
    unowned let world: World
    let node: SimulatedNode
    let threads: SimulatedThreads
    private let group: GroupID
    private(set) var database: Database!
    fileprivate var questions: [ClientID: @Sendable (SpaceAnswer) -> Void] = [:]
    /// Clients that are not done: after the healing each has to write and to read.
    var clients = 0
    /// The copy moves away, so its clients end after their transactions.
    fileprivate(set) var isEnding = false
    /// The core waits for its clients. Otherwise they outlast the copy, as a long transaction does.
    fileprivate var keepsCopy = false

    fileprivate init(_ world: World, on node: SimulatedNode, _ group: GroupID) {
        self.world = world
        self.node = node
        self.group = group
        self.threads = SimulatedThreads(world, on: node)
        // So little that commits go in parts. Drawn sizes reach the real limit.
        self.database = Database(
            world.database!.views, log: self,
            me: Lane.Writer(node: node.member.node, instance: world.database!.random.next()),
            maxCommandBytes: world.options.workload.drawsSizes ? 8 << 20 : 2000, scheduler: self.threads)
    }

    func write(_ command: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
        self.ask(.write, command, answer)
    }
    func catchUp(_ query: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
        self.ask(.read, query, answer)
    }

    /// By the core loop, in the order asked.
    private func ask(_ kind: RequestKind, _ bytes: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
        self.threads.after(20_000) { [self] in
            self.world.begin(self.node)
            self.world.scheduleTurn(self.node)
            self.world.database!.lastClient += 1
            let client = self.world.database!.lastClient
            do {
                try bytes.withUnsafeBytes {
                    _ = try self.node.core!.submit(kind, command: $0, from: client, to: self.group, mayWait: true)
                }
                self.questions[client] = answer
            } catch {
                // A node that starts may not have heard of the group yet.
                answer(error as? Refusal == .unknownGroup ? .notDone : .refused(error as! Refusal))
            }
        }
    }

    fileprivate func kill() {
        self.database.finish(.stopped)
        self.threads.kill()
        self.database.stop()
        (self.database, self.questions) = (nil, [:])
    }
}
