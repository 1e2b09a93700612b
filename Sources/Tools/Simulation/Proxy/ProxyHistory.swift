import Cache
import NodeCore
import Replication

/// What the applications behind the simulated proxy ask, and whether one cache without faults could have answered so.
final class ProxyHistory: WorldPart {
    enum Role {
        /// Pipelines of reads and writes, for the checker of linearizability.
        case keys
        case producer, worker
        case publisher, subscriber
        /// Sets and deletes keys of all shards in one command each.
        case spreader
        /// Counts up a key of its connection's own. Under any strategy, no connection sees its count skip or go back.
        case counter
    }

    enum Question {
        /// It may be the only command of a transaction, whose earlier requests are `preparation`.
        case operation(Int)
        case preparation
        case push(UInt64)
        case pop
        case publish(UInt64)
        case subscribe
        case spread, removal
        case count
    }

    /// The keys of `Clients`, but for the one that expires. They have other names than those of `ClientLoad`.
    private static let keyCount: UInt64 = 5
    private static func name(ofKey key: Int) -> String {
        "proxied:" + String(decoding: Clients.keys[key].name, as: UTF8.self)
    }

    private let cache: ProxiedCache
    private var clients = Clients()
    private var lastNumber: UInt64 = 0
    private var pushed: [UInt64] = []
    private var popped: [UInt64] = []
    /// Each may have taken a job along.
    private var popsGivenUp = 0
    private var isSpread = false
    /// By slot: the name of the connection's counter, and its last value.
    private var counters: [Int: (key: String, value: UInt64)] = [:]
    private var published: [UInt64] = []
    /// For each of the subscriber's connections.
    private var heard: [[UInt64]] = [[]]

    init(_ world: World, cache: ProxiedCache) {
        self.cache = cache
        super.init(world)
    }

    func addSlot() -> Int {
        self.clients.addSlot(node: 0)
        return self.clients.slots.count - 1
    }

    func connect(_ slot: Int) { self.clients.connect(slot) }

    func disconnect(_ slot: Int) {
        self.clients.disconnect(slot)
        self.counters[slot] = nil
    }

    func endSubscription() { self.heard.append([]) }

    // MARK: Requests

    func draw(for role: Role, slot: Int) -> [(Question, [String])] {
        self.lastNumber += 1
        let number = self.lastNumber
        switch role {
        case .keys:
            let (question, words) = self.drawOperation(slot: slot)
            guard self.random.chance(1, in: 5) else { return [(question, words)] }
            return [(.preparation, ["MULTI"]), (.preparation, words), (question, ["EXEC"])]
        case .producer: return [(.push(number), ["RPUSH", "proxied:jobs", "\(number)"])]
        case .worker: return [(.pop, ["BLPOP", "proxied:jobs", "0.3"])]
        case .publisher: return [(.publish(number), ["PUBLISH", "proxied:news", "\(number)"])]
        case .subscriber: return [(.subscribe, ["SUBSCRIBE", "proxied:news"])]
        case .counter:
            let counter = self.counters[slot] ?? ("proxied:counter:\(number)", 0)
            self.counters[slot] = counter
            return [(.count, ["INCR", counter.key])]
        case .spreader:
            let keys = ["a", "b", "c"].map { "{\($0)}\(number)" }
            return [(.spread, ["MSET"] + keys.flatMap { [$0, "1"] }), (.removal, ["DEL"] + keys)]
        }
    }

    private func drawOperation(slot: Int) -> (Question, [String]) {
        let key = Int(self.random.below(Self.keyCount))
        let name = Self.name(ofKey: key)
        let number = self.clients.operations.count
        let request: (kind: Operation.Kind, words: [String]) =
            switch Clients.keys[key].kind {
            case _ where self.random.chance(1, in: 3): (.get, ["GET", name])
            case .list: (.append, ["APPEND", name, "\(number);"])
            case .counter: (.increment, ["INCR", name])
            case .register, .expiring: (.set, ["SET", name, "\(number)"])
            }
        return (.operation(self.clients.invoke(request.kind, key: key, slot: slot, time: self.now)), request.words)
    }

    // MARK: Replies

    /// - Parameter isLast: the proxy has given the client up.
    func answer(_ question: Question, with reply: [UInt8], slot: Int, isLast: Bool) throws {
        let isError = reply.first == UInt8(ascii: "-")
        let isUnknown = reply.starts(with: "-UNKNOWN".utf8)
        let isPartial = reply.starts(with: "-UNKNOWN only some shards".utf8)
        guard isLast || !isUnknown || isPartial else {
            throw Violation(.proxyHidesFaults, "the reply to \(question) is lost: \(ClientLoad.text(reply[...]))")
        }
        switch question {
        case .operation(let number):
            self.clients.slots[slot].owed.removeFirst()
            let failure: Operation.Outcome = isUnknown ? .unknown : .refused
            let transactionHead = "*1\r\n".utf8
            let own = reply.dropFirst(reply.starts(with: transactionHead) ? transactionHead.count : 0)
            let outcome = isError ? failure : Clients.outcome(self.clients.operations[number].kind, own, .answered)
            guard let outcome else { throw Self.misfit(question, reply) }
            self.clients.answer(number, outcome, at: self.now)
        case .push(let job): if !isError { self.pushed.append(job) }
        case .pop:
            if isUnknown { self.popsGivenUp += 1 }
            if !isError { self.popped += Self.numbers(in: reply) }
        case .publish(let message): if !isError { self.published.append(message) }
        case .count: if !isError { try self.checkCount(reply, slot: slot) }
        case .subscribe, .preparation: break
        case .spread: self.isSpread = !isError
        case .removal:
            guard isError || !self.isSpread || self.mayLoseTails || reply.elementsEqual(":3\r\n".utf8) else {
                throw Violation(.exactlyOnce, "DEL of three keys is answered with \(ClientLoad.text(reply[...]))")
            }
        }
    }

    /// The proxy has closed the client without an answer, so the request may have taken effect.
    func leaveOpen(_ question: Question, slot: Int) throws {
        try self.answer(question, with: Array("-UNKNOWN".utf8), slot: slot, isLast: true)
    }

    private func checkCount(_ reply: [UInt8], slot: Int) throws {
        guard let count = Clients.number(reply.dropFirst().dropLast(2)), let last = self.counters[slot]?.value else {
            throw Self.misfit(.count, reply)
        }
        self.counters[slot]?.value = count
        guard count != last + 1 else { return }
        let detail = "one connection counts \(last), and then \(count)"
        throw Violation(count > last ? .exactlyOnce : .noAcknowledgedWriteLost, detail)
    }

    func hear(_ message: [UInt8]) throws {
        guard let number = Clients.number(message.dropFirst().dropLast(2)) else {
            throw Self.misfit(.subscribe, message)
        }
        self.heard[self.heard.count - 1].append(number)
    }

    private static func misfit(_ question: Question, _ reply: [UInt8]) -> Violation {
        Violation(.repliesInOrder, "the proxy answers \(question) with \(ClientLoad.text(reply[...]))")
    }

    /// The elements of an array that are numbers.
    private static func numbers(in reply: [UInt8]) -> [UInt64] {
        reply.split(separator: UInt8(ascii: "\n")).compactMap { Clients.number($0.dropLast()) }
    }

    // MARK: The end

    func checkEnd() throws {
        self.world.counts.proxy.jobs = self.popped.count
        self.world.counts.proxy.messages = self.heard.joined().count
        try self.checkOperations()
        guard !self.mayLoseTails else { return }
        try self.checkJobs()
        for messages in self.heard { try self.check(heard: messages) }
    }

    /// If writes may be lost, it remains that none takes effect twice, or after it was refused.
    private func checkOperations() throws {
        let finals = try Clients.keys.indices.map { key -> [UInt8]? in
            let reply = self.cache.finalReply(to: .get, Self.name(ofKey: key))
            guard case .value(let value)? = Clients.outcome(.get, reply[...], .answered) else {
                throw Violation(.repliesInOrder, "a read at the end is answered with \(ClientLoad.text(reply[...]))")
            }
            return value
        }
        var lost = LostWrites()
        if self.mayLoseTails {
            lost.keys = Set(Clients.keys.indices)
            lost.operations = Set(self.clients.operations.indices)
            lost.increments = self.clients.operations.count
        }
        try HistoryCheck(self.clients.operations, lost: lost).check(finals: finals)
    }

    private func checkJobs() throws {
        let waiting = Self.numbers(in: self.cache.finalReply(to: .lrange, "proxied:jobs", "0", "-1"))
        var found: Set<UInt64> = []
        for job in self.popped + waiting where !found.insert(job).inserted {
            throw Violation(.exactlyOnce, "job \(job) is there twice")
        }
        let missing = self.pushed.filter { !found.contains($0) }
        guard missing.count <= self.popsGivenUp else {
            throw Violation(.noAcknowledgedWriteLost, "no worker has got the jobs \(missing)")
        }
    }

    /// One connection hears an unbroken stretch of the acknowledged messages.
    private func check(heard messages: [UInt64]) throws {
        let acknowledged = Set(self.published)
        let certain = messages.filter(acknowledged.contains)
        guard let first = certain.first else { return }
        let expected = self.published.drop { $0 != first }.prefix(certain.count)
        guard certain.elementsEqual(expected), Set(messages).count == messages.count else {
            throw Violation(.messagesInOrder, "a subscriber hears \(messages) instead of \(Array(expected))")
        }
    }
}
