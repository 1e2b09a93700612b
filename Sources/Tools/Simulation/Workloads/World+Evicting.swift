import Cache
import Catalog
import NodeCore
import Replication

/// A cache that is written and read at every node, and is always full. Its limit is a quota in half of the runs, and the nodes'
/// memory in the others. No client deletes a key, and none expires.
final class EvictingLoad {
    enum Question {
        case watch(key: [UInt8])
        case transaction(wasAbsent: Bool)
        case other
    }

    static let name = "pages"
    static let clients: Range<ClientID> = 1 << 57..<1 << 58
    static let lowQuota = 6 << 10

    /// 0 is none.
    let quota: Int
    var random: Random
    var group: GroupID?
    var lastClient = EvictingLoad.clients.lowerBound
    var open: [ClientID: (question: Question, node: Int, life: Int)] = [:]
    var evictedKeys = 0

    init(seed: UInt64) {
        self.quota = seed % 2 == 0 ? 8 << 10 : 0
        self.random = Random(seed: seed ^ 0x6576_6963_74)
    }

    /// Without a quota, the limit depends on the size of `default` and on which nodes are connected.
    var limits: ClosedRange<Int> { self.quota > 0 ? self.quota...self.quota : 8 << 10...18 << 10 }
}

extension World {
    func limitMemory(_ configuration: inout NodeConfiguration, of node: SimulatedNode) {
        guard let load = self.evicting else { return }
        if load.quota == 0 { configuration.maxMemory = node.index == 0 ? 16 << 10 : 20 << 10 }
        if self.options.bug == .outrunsEviction { configuration.maxOvershoot = 1 << 30 }
    }

    func beginEvicting() {
        guard self.evicting != nil else { return }
        self.after(.milliseconds(100)) { $0.evictingAct() }
    }

    private func evictingAct() {
        guard self.phase == .faults, let load = self.evicting else { return }
        self.after(.milliseconds(1) + load.random.below(.milliseconds(8))) { $0.evictingAct() }
        let node = self.anyNode(&load.random)
        guard let core = node.core, core.memory.mayLimitSpaces else { return }
        load.group = load.group ?? core.spaces.first { $0.name == EvictingLoad.name }?.group.id
        guard let group = load.group else {
            guard core.nodes.count == self.voting.count, core.inspect(.system)?.role == .leader else { return }
            var wish = SpaceTable.Wish(name: EvictingLoad.name, kind: .cache, members: core.nodes)
            (wish.strategy, wish.maxLag) = (self.options.strategy, Self.maxLag)
            return self.ask(.other, .write, CatalogCommand.create(wish).encoded(), of: .system, at: node)
        }
        guard let cache = core.inspectMachine(group) as? CheckedCache else { return }
        if cache.memoryUse.policy == .noEviction || load.random.chance(1, in: 50) {
            let policies = EvictionPolicy.allCases.filter { $0 != .noEviction }
            let command = cache.command(
                settingQuota: load.random.chance(1, in: 4) ? EvictingLoad.lowQuota : load.quota,
                policy: policies[Int(load.random.below(UInt64(policies.count)))])
            return self.ask(.other, .write, command, of: group, at: node)
        }
        if load.random.chance(1, in: 6) { return self.renewOldest(of: cache, group, at: node) }
        for _ in 0...load.random.below(4) { self.useCache(group, load, at: node) }
    }

    /// They are the likeliest victims, so this races with their eviction.
    private func renewOldest(of cache: CheckedCache, _ group: GroupID, at node: SimulatedNode) {
        let keys = cache.cache.inspectedKeys.map { ($0.value.modified, String(decoding: $0.key, as: UTF8.self)) }
        let renewals = keys.sorted { $0 < $1 }.prefix(6).map {
            CommandCoding.encode(.expire, [Array($0.1.utf8), Array("900001000".utf8)])
        }
        self.ask(.other, .write, CommandCoding.encode(.exec, [[0, 0, 0, 0]] + renewals), of: group, at: node)
    }

    private func useCache(_ group: GroupID, _ load: EvictingLoad, at node: SimulatedNode) {
        func ask(_ kind: RequestKind, _ id: CommandID, _ words: String..., as question: EvictingLoad.Question = .other)
        {
            self.ask(question, kind, CommandCoding.encode(id, words.map { Array($0.utf8) }), of: group, at: node)
        }
        let key = "page:\(load.random.below(load.random.chance(1, in: 3) ? 40 : 1000))"
        let value = String(repeating: "v", count: 40 + Int(load.random.below(60)))
        switch load.random.below(16) {
        case 0..<3: ask(.read, .get, key)
        case 3: ask(.read, .watch, key, as: .watch(key: Array(key.utf8)))
        // Few keys are without an expiry, so that every policy finds victims.
        case 4: ask(.write, .persist, "page:\(load.random.below(6))")
        case 5: ask(.write, .hset, "cart", "\(load.random.below(3))", value)
        default: ask(.write, .set, key, value, "ex", "\(900_000_000 + load.random.below(1000))")
        }
    }

    private func ask(
        _ question: EvictingLoad.Question, _ kind: RequestKind, _ command: [UInt8], of group: GroupID,
        at node: SimulatedNode
    ) {
        guard let load = self.evicting, self.phase == .faults, node.isRunning, !node.isPaused, !node.isStopping,
            load.open.values.count(where: { $0.node == node.index && $0.life == node.life }) < 16
        else { return }
        self.begin(node)
        load.lastClient += 1
        let admission = command.withUnsafeBytes {
            try? node.core!.submit(kind, command: $0, from: load.lastClient, to: group)
        }
        if admission != nil { load.open[load.lastClient] = (question, node.index, node.life) }
        self.scheduleTurn(node)
    }

    /// Whether the reply was for this workload.
    func takeForEvicting(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) throws -> Bool {
        guard let load = self.evicting, EvictingLoad.clients.contains(reply.client) else { return false }
        node.core!.desk.closed(reply.client)
        guard let question = load.open.removeValue(forKey: reply.client)?.question, reply.outcome == .answered else {
            return true
        }
        switch question {
        case .watch(let key):
            guard let state = WatchReply(bytes), let group = load.group else { break }
            let wasAbsent = state.wasAbsent(0)
            let mark = WatchMark(
                database: 0, index: state.index, wasAbsent: wasAbsent || self.options.bug == .evictsUnwatched)
            let watch = withUnsafeBytes(of: mark.rawValue.littleEndian) { Array($0) } + key
            let command = CommandCoding.encode(.exec, [[1, 0, 0, 0], watch, CommandCoding.encode(.exists, [key])])
            self.after(load.random.below(.milliseconds(200))) {
                $0.ask(.transaction(wasAbsent: wasAbsent), .write, command, of: group, at: node)
            }
        case .transaction(let wasAbsent):
            // Under primary-backup, the state that WATCH saw may have been cut off.
            if !self.mayLoseTails, bytes.elementsEqual("*1\r\n:\(wasAbsent ? 1 : 0)\r\n".utf8) {
                throw Violation(.watchedKeysAbort, "EXEC runs at node \(node.number), although its key has changed")
            }
        case .other: break
        }
        return true
    }

    func checkEvictions(of core: NodeCore, _ node: SimulatedNode) throws {
        guard let load = self.evicting, let cache = load.group.flatMap(core.inspectMachine) as? CheckedCache else {
            return
        }
        load.evictedKeys = max(load.evictedKeys, Int(cache.cache.evictedKeys))
        if let found = cache.violation { throw Violation(found.invariant, "node \(node.number): \(found.detail)") }
    }
}
