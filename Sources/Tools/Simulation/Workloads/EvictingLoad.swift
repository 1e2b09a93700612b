import Cache
import Catalog
import NodeCore
import Replication

/// A cache that is written and read at every node, and is always full. Its limit is a quota in half of the runs, and the nodes'
/// memory in the others. No client deletes a key, and none expires.
final class EvictingLoad: WorldPart, SimulatedLoad {
    enum Question {
        case watch(key: [UInt8], rollbacks: Int?)
        case transaction(wasAbsent: Bool)
        case other
    }

    private static let name = "pages"
    private static let clients: Range<ClientID> = 1 << 57..<1 << 58
    private static let lowQuota = 6 << 10

    /// 0 is none.
    private var quota: Int { self.options.variation.evictsByQuota ? 8 << 10 : 0 }
    private var group: GroupID?
    private var lastClient = EvictingLoad.clients.lowerBound
    private var open: [ClientID: (question: Question, node: Int, life: Int)] = [:]
    private var evictedKeys = 0
    private var lastWritten = ""
    /// It watches the latest write, which is the likeliest to be lost, for as long as a failover takes.
    private var watchesTails: Bool { self.options.faults == .tails }

    /// Without a quota, the limit depends on the size of `default` and on which nodes are connected.
    var limits: ClosedRange<Int> { self.quota > 0 ? self.quota...self.quota : 8 << 10...18 << 10 }

    func limitMemory(_ configuration: inout NodeConfiguration, of node: SimulatedNode) {
        if self.quota == 0 { configuration.maxMemory = node.index == 0 ? 16 << 10 : 20 << 10 }
        if self.options.bug == .outrunsEviction { configuration.maxOvershoot = 1 << 30 }
    }

    func begin() { self.after(.milliseconds(100)) { self.act() } }

    private func act() {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(1) + self.random.below(.milliseconds(8))) { self.act() }
        let node = self.anyNode(&self.random)
        guard let core = node.core, core.memory.mayLimitSpaces else { return }
        self.group = self.group ?? core.spaces.first { $0.name == Self.name }?.group.id
        guard let group = self.group else {
            guard core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader else { return }
            var wish = SpaceTable.Wish(name: Self.name, kind: .cache, members: core.nodes)
            (wish.strategy, wish.maxLag) = (self.options.strategy, World.maxLag)
            return self.ask(.other, .write, CatalogCommand.create(wish).encoded(), of: .system, at: node)
        }
        guard let cache = core.inspectMachine(group) as? CheckedCache else { return }
        if cache.memoryUse.policy == .noEviction || self.random.chance(1, in: 50) {
            let policies = EvictionPolicy.allCases.filter { $0 != .noEviction }
            let command = cache.command(
                settingQuota: self.random.chance(1, in: 4) ? Self.lowQuota : self.quota,
                policy: policies[Int(self.random.below(UInt64(policies.count)))])
            return self.ask(.other, .write, command, of: group, at: node)
        }
        if self.random.chance(1, in: 6) { return self.renewOldest(of: cache, group, at: node) }
        for _ in 0...self.random.below(4) { self.useCache(group, at: node) }
    }

    /// They are the likeliest victims, so this races with their eviction.
    private func renewOldest(of cache: CheckedCache, _ group: GroupID, at node: SimulatedNode) {
        let keys = cache.cache.inspectedKeys.map { ($0.value.modified, String(decoding: $0.key, as: UTF8.self)) }
        let renewals = keys.sorted { $0 < $1 }.prefix(6).map {
            CommandCoding.encode(.expire, [Array($0.1.utf8), Array("900001000".utf8)])
        }
        self.ask(.other, .write, CommandCoding.encode(.exec, [[0, 0, 0, 0]] + renewals), of: group, at: node)
    }

    private func useCache(_ group: GroupID, at node: SimulatedNode) {
        func ask(_ kind: RequestKind, _ id: CommandID, _ words: String..., as question: Question = .other) {
            self.ask(question, kind, CommandCoding.encode(id, words.map { Array($0.utf8) }), of: group, at: node)
        }
        let key = "page:\(self.random.below(self.random.chance(1, in: 3) ? 40 : 1000))"
        let value = String(repeating: "v", count: 40 + Int(self.random.below(60)))
        switch self.random.below(16) {
        case 0..<3: ask(.read, .get, key)
        case 3:
            let key = self.watchesTails ? self.lastWritten : key
            ask(.read, .watch, key, as: .watch(key: Array(key.utf8), rollbacks: node.core!.desk.rollbacks[group]))
        // Few keys are without an expiry, so that every policy finds victims.
        case 4: ask(.write, .persist, "page:\(self.random.below(6))")
        case 5: ask(.write, .hset, "cart", "\(self.random.below(3))", value)
        default:
            self.lastWritten = key
            ask(.write, .set, key, value, "ex", "\(900_000_000 + self.random.below(1000))")
        }
    }

    private func ask(
        _ question: Question, _ kind: RequestKind, _ command: [UInt8], of group: GroupID,
        at node: SimulatedNode
    ) {
        guard self.phase == .faults, node.takesRequests,
            self.open.values.count(where: { $0.node == node.index && $0.life == node.life }) < 16
        else { return }
        self.begin(node)
        self.lastClient += 1
        let admission = command.withUnsafeBytes {
            try? node.core!.submit(kind, command: $0, from: self.lastClient, to: group)
        }
        if admission != nil { self.open[self.lastClient] = (question, node.index, node.life) }
        self.scheduleTurn(node)
    }

    /// Whether the reply was for this workload.
    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        guard Self.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        guard let question = self.open.removeValue(forKey: reply.client)?.question, reply.outcome == .answered
        else { return true }
        switch question {
        case .watch(let key, let rollbacks):
            guard let state = WatchReply(bytes), let group = self.group else { break }
            let wasAbsent = state.wasAbsent(0)
            let mark = WatchMark(
                database: 0, index: state.index, wasAbsent: wasAbsent || self.options.bug == .evictsUnwatched)
            let watch = withUnsafeBytes(of: mark.rawValue.littleEndian) { Array($0) } + key
            let command = CommandCoding.encode(.exec, [[1, 0, 0, 0], watch, CommandCoding.encode(.exists, [key])])
            let life = node.life
            self.after(self.random.below(.milliseconds(self.watchesTails ? 1000 : 200))) {
                // Otherwise a connection would have aborted it, or ended with its node.
                let counts = !self.mayLoseTails || node.life == life && node.core?.desk.rollbacks[group] == rollbacks
                self.ask(counts ? .transaction(wasAbsent: wasAbsent) : .other, .write, command, of: group, at: node)
            }
        case .transaction(let wasAbsent):
            if bytes.elementsEqual("*1\r\n:\(wasAbsent ? 1 : 0)\r\n".utf8) {
                throw Violation(.watchedKeysAbort, "EXEC runs at node \(node.number), although its key has changed")
            }
        case .other: break
        }
        return true
    }

    func checkEvictions(of core: NodeCore, _ node: SimulatedNode) throws {
        guard let cache = self.group.flatMap(core.inspectMachine) as? CheckedCache else { return }
        self.evictedKeys = max(self.evictedKeys, Int(cache.cache.evictedKeys))
        if let found = cache.violation { throw Violation(found.invariant, "node \(node.number): \(found.detail)") }
    }

    func add(to report: inout SimulationReport) { report.evictedKeys = self.evictedKeys }
}
