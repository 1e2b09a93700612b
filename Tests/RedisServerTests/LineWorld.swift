import Cache
import DequeModule
import NIOCore
import NodeCore
import Replication

@testable import RedisServer

/// Three nodes' `WaitingClients` around one log, in simulated time. Each node is at another distance from the log, and nodes
/// freeze, die and return. Workers come, time out and hang up.
final class LineWorld {
    struct Violation: Error, CustomStringConvertible {
        enum Kind { case overtaking, idleJob, lostJob, differentStates }

        let kind: Kind
        let description: String
    }

    private enum Delivery {
        case notice(Notice)
        case reply([UInt8], to: ConnectionID)
    }

    private final class Node {
        let listener: Listener
        /// Milliseconds to the log, and as many back.
        let distance: Int
        var waiting = WaitingClients()
        var outbox: Deque<(due: Int, command: [UInt8], client: ConnectionID)> = []
        var inbox: Deque<(due: Int, delivery: Delivery)> = []
        var frozenUntil = 0

        init(_ listener: Listener) {
            self.listener = listener
            self.distance = [0, 10, 30][Int(listener.node)]
            self.waiting.listener = listener
        }
    }

    /// What the checks know of a worker, without looking into a line.
    private struct Worker {
        let node: Node
        let keys: [String]
        let deadline: Int
        /// The index of its first request.
        var since: LogIndex?
        /// Its node has stood still, so it may have been passed over.
        var isExcused = false
    }

    private static let step = 10
    /// Two nodes that are silent hold a job up for at most two turns each.
    private static let longestIdleTime = 5 * Int(WaitingLine.turnMilliseconds)
    private static let keys = ["a", "b", "z", "s"]

    private let version: UInt16
    private var random: Random
    private var now = 0
    private var index: LogIndex = 0
    private let cache = LineWorld.makeCache()
    /// It is restored from a checkpoint now and then.
    private var replica = LineWorld.makeCache()
    private var nodes = (0..<3).map { Node(Listener(node: $0, run: 1)) }
    private var workers: [ConnectionID: Worker] = [:]
    private var lastClient: ConnectionID = 0
    private var lastJob = 0
    private var jobs: [String: [Int]] = [:]
    /// By key: since when it has had a job and a worker, and no job was taken.
    private var idleSince: [String: Int] = [:]
    private(set) var counts = (taken: 0, held: 0, passedOver: 0)

    init(seed: UInt64, version: UInt16) {
        self.random = Random(seed: seed)
        self.version = version
    }

    private static func makeCache() -> CacheMachine {
        let cache = CacheMachine(shardCount: 4, hashKey: HashKey(low: 1, high: 2))
        cache.notifies = true
        let everyKey = Self.command("BLPOP \(Self.keys.joined(separator: " ")) 0")
        cache.awaited = Set(everyKey.withUnsafeBytes { CommandTable.patience(of: $0)!.keys })
        return cache
    }

    private static func command(_ text: String) -> [UInt8] {
        let words = text.split(separator: " ").map { Array($0.utf8) }
        let id = words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.id }
        return CommandCoding.encode(id, Array(words.dropFirst()))
    }

    private var clock: NIODeadline { .uptimeNanoseconds(UInt64(self.now) * 1_000_000) }

    func run(seconds: Int) throws {
        try self.commit(Self.command("XGROUP CREATE s g $ MKSTREAM"), from: nil)
        while self.now < seconds * 1000 {
            self.now += Self.step
            try self.act()
            for node in self.nodes where node.frozenUntil <= self.now { self.turn(of: node) }
            for node in self.nodes {
                while let next = node.outbox.first, next.due <= self.now {
                    node.outbox.removeFirst()
                    try self.commit(next.command, from: (node, next.client))
                }
            }
            try self.checkForIdleJobs()
        }
    }

    // MARK: Applications and faults

    private func act() throws {
        let node = self.nodes[self.random.index(below: 3)]
        let isRunning = node.frozenUntil <= self.now
        switch self.random.index(below: 1000) {
        case 0..<110 where isRunning: self.addWorker(at: node)
        case 110..<160: try self.addJobs()
        case 160..<170 where isRunning:
            if let id = node.waiting.clients.keys.min() { self.end(id, at: node, with: nil) }
        case 170, 171:
            node.frozenUntil = self.now + 100 + self.random.index(below: 3000)
            for (id, worker) in self.workers where worker.node === node { self.workers[id]?.isExcused = true }
        case 172, 173:
            self.workers = self.workers.filter { $0.value.node !== node }
            self.nodes[Int(node.listener.node)] = Node(Listener(node: node.listener.node, run: node.listener.run + 1))
        case 174..<180: try self.restoreReplica()
        default: break
        }
    }

    private func addWorker(at node: Node) {
        let milliseconds = [0, 0, 100, 1000][self.random.index(below: 4)]
        let seconds = Double(milliseconds) / 1000
        let (text, keys) = [
            ("BLPOP a \(seconds)", ["a"]), ("BRPOP a b \(seconds)", ["a", "b"]), ("BLPOP b a \(seconds)", ["b", "a"]),
            ("BLMOVE b done LEFT LEFT \(seconds)", ["b"]), ("BLMPOP \(seconds) 2 b a LEFT COUNT 2", ["b", "a"]),
            ("BZPOPMIN z \(seconds)", ["z"]), ("BZMPOP \(seconds) 1 z MAX COUNT 3", ["z"]),
            ("XREADGROUP GROUP g c COUNT 1 BLOCK \(milliseconds) STREAMS s >", ["s"]),
            ("XREADGROUP GROUP g c BLOCK \(milliseconds) STREAMS s >", ["s"]),
        ][self.random.index(below: 9)]
        self.lastClient += 1
        let waiting = WaitingClients.Waiting(self.lastClient, .write, Self.command(text), now: self.clock)!
        let deadline = milliseconds == 0 ? .max : self.now + milliseconds
        self.workers[self.lastClient] = Worker(node: node, keys: keys, deadline: deadline)
        node.waiting.append(waiting)
        self.run([.ask(waiting)], at: node)
    }

    private func addJobs() throws {
        let key = Self.keys[self.random.index(below: 4)]
        for _ in 0...self.random.index(below: 3) {
            self.lastJob += 1
            self.jobs[key, default: []].append(self.lastJob)
            let verb = key == "z" ? "ZADD z 0" : key == "s" ? "XADD s * job" : "RPUSH \(key)"
            try self.commit(Self.command("\(verb) job:\(self.lastJob)"), from: nil)
        }
    }

    // MARK: A node, as `RedisServer` drives it

    private func turn(of node: Node) {
        while let next = node.inbox.first, next.due <= self.now {
            node.inbox.removeFirst()
            switch next.delivery {
            case .notice(.ready(let key)):
                for id in node.waiting.heads(at: key).sorted() { self.wake(id, for: key, at: node) }
            case .notice(.line(let notice)): self.run(node.waiting.hear(notice), at: node)
            case .notice: break
            case .reply(let reply, let id): reply.withUnsafeBytes { self.receive($0, for: id, at: node) }
            }
        }
        let expired = node.waiting.clients.values.filter { $0.hasExpired(now: self.clock) }
        for id in expired.map(\.connection).sorted() where node.waiting.clients[id]?.hasExpired(now: self.clock) == true
        {
            self.end(id, at: node, with: nil)
        }
        self.run(node.waiting.errands(dueAt: self.clock), at: node)
    }

    private func receive(_ reply: UnsafeRawBufferPointer, for id: ConnectionID, at node: Node) {
        switch node.waiting.replied(id, reply, now: self.clock) {
        case .answered: self.end(id, at: node, with: reply)
        case .isOver: self.end(id, at: node, with: nil)
        case .waits: break
        case .asks(let waiting): self.run([.ask(waiting)], at: node)
        }
    }

    private func wake(_ id: ConnectionID, for key: DatabaseKey, at node: Node) {
        if let woken = node.waiting.wake(id, for: [key]) { self.run([.ask(woken)], at: node) }
    }

    private func end(_ id: ConnectionID, at node: Node, with reply: UnsafeRawBufferPointer?) {
        guard let ended = node.waiting.remove(id) else { return }
        self.workers[id] = nil
        if let departure = node.waiting.departure(of: ended, with: reply, now: self.clock) {
            self.run([.tell(departure)], at: node)
        }
        for key in ended.unserved(by: reply).sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            if let next = node.waiting.head(of: ended.queue, at: key) { self.wake(next, for: key, at: node) }
        }
    }

    private func run(_ errands: [WaitingClients.Errand], at node: Node) {
        let due = self.now + node.distance
        for errand in errands {
            switch errand {
            case .ask(let waiting):
                node.outbox.append((due, node.waiting.request(of: waiting, now: self.clock), waiting.connection))
            case .tell(let command): node.outbox.append((due, command, 0))
            }
        }
    }

    // MARK: The log

    private func commit(_ command: [UInt8], from sender: (node: Node, client: ConnectionID)?) throws {
        self.index += 1
        let calls = [self.cache, self.replica].map { (machine: any StateMachine) in
            var call = Call(index: self.index, time: WallTime(nanoseconds: UInt64(1_000_000 + self.now) * 1_000_000))
            call.version = self.version
            _ = command.withUnsafeBytes { machine.apply($0, &call) }
            machine.advance(&call)
            return call
        }
        guard calls[0].reply == calls[1].reply, self.cache.digest == self.replica.digest else {
            throw Violation(kind: .differentStates, description: "the replicas differ at \(self.index)")
        }
        for notice in calls[0].notices.compactMap({ $0.withUnsafeBytes { Notice($0) } }) {
            if case .line(.passedOver) = notice { self.counts.passedOver += 1 }
            for node in self.nodes { node.inbox.append((self.now + node.distance, .notice(notice))) }
        }
        guard let (node, client) = sender, client != 0 else { return }
        node.inbox.append((self.now + node.distance, .reply(calls[0].reply, to: client)))
        try self.check(calls[0].reply, to: client)
    }

    private func restoreReplica() throws {
        let checkpoints = [self.cache, self.replica].map { machine in
            machine.beginCheckpoint()
            return machine.nextBlock(maxBytes: 1 << 20).bytes
        }
        guard checkpoints[0] == checkpoints[1] else {
            throw Violation(kind: .differentStates, description: "the checkpoints differ at \(self.index)")
        }
        self.replica = Self.makeCache()
        try checkpoints[0].withUnsafeBytes { try self.replica.restore($0, isLast: true) }
    }

    // MARK: Checks

    /// A worker must leave a job for each one that came before it, and is still there.
    private func check(_ reply: [UInt8], to client: ConnectionID) throws {
        if reply.withUnsafeBytes({ StandingReply($0) })?.heldKeys.isEmpty == false { self.counts.held += 1 }
        let since = self.workers[client]?.since ?? self.index
        let isKnown = self.workers[client] != nil
        self.workers[client]?.since = since
        let lines = String(decoding: reply, as: UTF8.self).split(separator: "\r\n")
        for job in lines.filter({ $0.hasPrefix("job:") }).compactMap({ Int($0.dropFirst(4)) }) {
            guard let key = Self.keys.first(where: { self.jobs[$0]?.contains(job) == true }) else {
                throw Violation(kind: .lostJob, description: "job \(job) is handed out again")
            }
            self.jobs[key]?.removeAll { $0 == job }
            self.idleSince[key] = nil
            self.workers[client] = nil
            self.counts.taken += 1
            let earlier = self.workers.values.count {
                $0.keys.contains(key) && $0.since ?? .max < since && $0.deadline > self.now && !$0.isExcused
            }
            guard !isKnown || earlier <= self.jobs[key, default: []].count else {
                throw Violation(kind: .overtaking, description: "\(client) takes job \(job) from \(earlier) before it")
            }
        }
    }

    /// As the model's jobs are those that no reply has had, this also finds one that the state has lost.
    private func checkForIdleJobs() throws {
        for key in Self.keys {
            let isWanted = self.workers.values.contains {
                $0.keys.contains(key) && $0.deadline == .max && $0.node.frozenUntil <= self.now
            }
            guard isWanted, self.jobs[key]?.isEmpty == false else {
                self.idleSince[key] = nil
                continue
            }
            let since = self.idleSince[key] ?? self.now
            self.idleSince[key] = since
            guard self.now - since <= Self.longestIdleTime else {
                throw Violation(kind: .idleJob, description: "a job has lain in \(key) since \(since)")
            }
        }
    }
}

extension Random {
    mutating func index(below bound: Int) -> Int { Int(self.below(UInt64(bound))) }
}
