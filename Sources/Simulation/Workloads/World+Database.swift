import Catalog
import Database
import Formats
import NodeCore
import Pages
import Replication

/// A database with clients at every node (`Workload.database`): SQLite, the pages, the lane and the way of a commit are those of a real
/// node, on simulated threads. What the clients do is in `BankClient`.
final class DatabaseLoad {
    static let name = "bank"
    /// Below those of the other loads.
    static let clients: Range<ClientID> = 1 << 59..<1 << 60

    let views = DatabaseViews()
    var group: GroupID?
    /// By node.
    var processes: [Int: DatabaseProcess] = [:]
    var lastClient = DatabaseLoad.clients.lowerBound
    var history = BankHistory()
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

    fileprivate init(_ world: World, on node: SimulatedNode, _ group: GroupID) {
        self.world = world
        self.node = node
        self.group = group
        self.threads = SimulatedThreads(world, on: node)
        // So little that commits go in parts.
        self.database = Database(
            world.database!.views, log: self, me: Lane.Writer(node: node.member.node, instance: world.random.next()),
            maxCommandBytes: 2000, scheduler: self.threads)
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

extension World {
    func beginDatabase() {
        guard self.database != nil else { return }
        self.after(.milliseconds(100)) { $0.openDatabase() }
    }

    /// Makes the space, and gives each process that knows of it its clients.
    private func openDatabase() {
        guard self.phase != .done, let load = self.database else { return }
        self.after(.milliseconds(20)) { $0.openDatabase() }
        for node in self.present where load.processes[node.index] == nil {
            guard node.isRunning, !node.isPaused, !node.isStopping, let core = node.core else { continue }
            load.group = load.group ?? core.spaces.first { $0.name == DatabaseLoad.name }?.group.id
            if let group = load.group {
                let process = DatabaseProcess(self, on: node, group)
                load.processes[node.index] = process
                self.followStrategy(at: node)
                for _ in 0..<(self.options.seed % 2 == 0 || node.index > 0 ? 2 : 5) { BankClient.start(in: process) }
            } else if core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader {
                var wish = SpaceTable.Wish(name: DatabaseLoad.name, kind: .database, members: core.nodes)
                (wish.strategy, wish.maxLag) = (self.options.strategy, Self.maxLag)
                self.begin(node)
                load.lastClient += 1
                CatalogCommand.create(wish).encoded().withUnsafeBytes {
                    _ = try? core.submit(.write, command: $0, from: load.lastClient, to: .system)
                }
                self.scheduleTurn(node)
            }
        }
    }

    /// Whether the reply was for the database's side of the node.
    func takeForDatabase(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        guard let load = self.database, DatabaseLoad.clients.contains(reply.client) else { return false }
        node.core!.closed(reply.client)
        var answer = SpaceAnswer(reply.outcome, bytes)
        if self.options.bug == .takesSilenceForNo, case .unknown = answer { answer = .notDone }
        load.processes[node.index]?.questions.removeValue(forKey: reply.client)?(answer)
        return true
    }

    func followStrategy(at node: SimulatedNode) {
        guard let group = self.database?.group else { return }
        self.database!.processes[node.index]?.database.expectLosses(node.core!.mayLoseWrites(group))
    }

    func endDatabase(at node: SimulatedNode) { self.database?.processes.removeValue(forKey: node.index)?.kill() }

    /// Each node's clients have written and read since the healing, and have ended.
    var isDatabaseServed: Bool {
        self.database.map { load in self.present.allSatisfy { load.processes[$0.index]?.clients == 0 } } ?? true
    }

    func checkDatabase() throws {
        guard let load = self.database, let group = load.group else { return }
        let states = self.present.map { ($0.core!.machine(of: group) as! DatabaseMachine).state }
        let pages = states[0].pages
        for (node, state) in zip(self.present, states) {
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
        let kept = self.cutOff(group).flatMap { CommandList.commands(of: $0.payload, $0.kind) }.flatMap {
            KeptTransaction.all(in: $0.bytes)
        }
        self.counts.entriesLost += kept.count
        try load.history.check(
            final: BankClient.finalList(in: pages), kept: Set(kept.compactMap(BankClient.number)),
            // A disk may be gone, and what it alone had.
            isAllKept: !self.mayLoseTails || self.counts.disksLost + self.counts.holesFound == 0)
    }
}
