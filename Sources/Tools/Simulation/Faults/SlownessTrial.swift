import Cache
import Catalog
import Formats
import NodeCore
import Replication

/// One slow part, and no other fault, so that the cost can be bounded. A run with only such kinds has one trial.
final class SlownessTrial {
    private static let kinds: [FaultKind] = [.catchUp, .interruptedCopy, .oneSickDisk, .allDisksSlow]
    private static let firstClient: ClientID = NodeChanges.firstClient + 1 << 40
    private static let valueBytes: Int = 8 << 10
    private static let values: Int = 200
    /// Of a write, once the sick disk is known.
    private static let longestWait: Nanoseconds = .milliseconds(100)

    private unowned let world: World
    private var hasBegun: Bool = false
    private var writes: Int = 0
    private var unanswered: Set<ClientID> = []
    /// The node that is catching up, and the data that it was sent.
    private var laggard: (node: NodeID, bytes: Int)?
    private var ambush: CopyAmbush?
    /// For a copy, it is less than what is written while the snapshot travels.
    let maxLogBytes: Int
    /// The other clients ask nothing.
    private(set) var isQuiet: Bool = false
    private(set) var isPassed: Bool = false

    init?(_ world: World) {
        let kinds = FaultKind.allCases.filter { world.schedule.model[$0] > 0 }
        guard !kinds.isEmpty, kinds.allSatisfy(Self.kinds.contains), world.nodes.count >= 3 else { return nil }
        self.world = world
        self.maxLogBytes = kinds.contains(.catchUp) || kinds.contains(.interruptedCopy) ? 512 << 10 : 8 << 20
    }

    private func begins() -> Bool {
        guard !self.hasBegun, self.world.now > .seconds(3) else { return false }
        self.hasBegun = true
        return true
    }

    private func after(_ delay: Nanoseconds, _ body: @escaping () throws -> Void) {
        self.world.after(delay) { if $0.phase == .faults { try body() } }
    }

    // MARK: Clients

    @discardableResult
    private func write(bytes: Int, at node: SimulatedNode) -> ClientID {
        self.writes += 1
        let client = Self.firstClient + ClientID(self.writes)
        let words = [Array("trial-\(self.writes % Self.values)".utf8), [UInt8](repeating: 120, count: bytes)]
        self.unanswered.insert(client)
        self.world.begin(node)
        _ = CommandCoding.encode(.set, words).withUnsafeBytes {
            try? node.core!.submit(.write, command: $0, from: client)
        }
        self.world.scheduleTurn(node)
        return client
    }

    func turned(_ core: NodeCore) {
        for reply in core.effects.replies where reply.outcome == .answered { self.unanswered.remove(reply.client) }
        self.ambush?.turned(core)
        for (node, message) in core.effects.messages where node == self.laggard?.node {
            if case .snapshot(let piece) = message { self.laggard!.bytes += piece.bytes.count }
            if case .copy(let message) = message, case .entries(_, _, _, let entries) = message.body {
                self.laggard!.bytes += entries.reduce(0) { $0 + $1.payload.count }
            }
            if case .replica(let message) = message, case .append(let append) = message.body {
                self.laggard!.bytes += append.entries.reduce(0) { $0 + $1.payload.count }
            }
        }
    }

    // MARK: A narrow link

    /// A node misses the whole state, and returns over 2 to 1,000 Mbit/s. Clients write at a third of the narrow rates.
    func injectCatchUp(_ draw: inout Random, isInterrupted: Bool = false) {
        guard self.begins(), let (node, other) = self.world.anyPair(&draw) else { return }
        var rate = 250_000
        // A copy that is to be interrupted keeps the narrowest link, so that each of its steps lasts.
        if !isInterrupted {
            let isNarrow = draw.chance(3, in: 4)
            rate <<= Int(draw.below(isNarrow ? 3 : 10))
        }
        self.world.kill(node, &draw)
        for number in 0..<UInt64(Self.values) {
            self.after(.seconds(1) + number * .milliseconds(5)) { self.write(bytes: Self.valueBytes, at: other) }
        }
        self.after(.seconds(5)) {
            self.world.network.narrow(to: node.index, bytesPerSecond: rate)
            self.laggard = (node.member.node, 0)
            if isInterrupted { self.ambush = CopyAmbush(self.world, on: node) }
            try self.world.start(node)
            let time = Nanoseconds(Self.values * Self.valueBytes) * .seconds(1) / Nanoseconds(rate)
            let pause = max(.milliseconds(10), 3 * time / Nanoseconds(Self.values))
            let end = self.world.now + (isInterrupted ? 4 * time + .seconds(8) : 2 * time + .seconds(2))
            try self.follow(node, writingAt: other, every: pause, until: end)
        }
    }

    private var copiesAllowed: Int { self.ambush?.mayRestartCopy == true ? 2 : 1 }

    private func follow(
        _ node: SimulatedNode, writingAt other: SimulatedNode, every pause: Nanoseconds, until end: Nanoseconds
    ) throws {
        let (sent, needed) = (self.laggard!.bytes, self.copiesAllowed * self.writes * Self.valueBytes)
        guard 4 * sent <= 5 * needed, self.world.now < end else {
            throw Violation(.catchesUpOnce, "node \(node.number) is not done, and was sent \(sent) bytes for \(needed)")
        }
        guard !self.hasCaughtUp(node, with: other) else { return self.isPassed = true }
        if other.isRunning { self.write(bytes: Self.valueBytes, at: other) }
        self.after(pause) { try self.follow(node, writingAt: other, every: pause, until: end) }
    }

    private func hasCaughtUp(_ node: SimulatedNode, with other: SimulatedNode) -> Bool {
        func status(of node: SimulatedNode) -> GroupStatus? { node.core?.groupStatus.first { $0.id == .default } }
        guard self.ambush?.hasStruck ?? true, let own = status(of: node), let others = status(of: other) else {
            return false
        }
        // The writes go on, and a backup gets its entries in batches. So a node that has caught up may lack a few.
        return !own.isRecovering && !others.isRecovering && own.applied + 8 >= others.applied
    }

    // MARK: Disks

    /// Any node's disk falls sick in any way, under an idle or a busy space.
    func injectSickDisk(_ draw: inout Random) {
        guard self.begins(), let (node, other) = self.world.anyPair(&draw) else { return }
        let conditions: [DiskCondition] = [
            .full(isCopyOnWrite: false), .full(isCopyOnWrite: true), .readOnly, .failsSyncs, .stuck, .well, .well,
        ]
        let condition = conditions[Int(draw.below(UInt64(conditions.count)))]
        let sync = condition == .well ? Self.slowSync(&draw) : 0
        self.isQuiet = draw.chance(1, in: 2)
        self.after(.seconds(3)) {
            self.world.faults.sickDisks.sicken(node, condition, for: .seconds(3600))
            node.slowSync = sync
            // A node notices its disk when it writes, which may be for another space.
            self.world.begin(other)
            _ = try CatalogCommand.changeGroups([]).encoded().withUnsafeBytes {
                try other.core!.submit(.write, command: $0, from: Self.firstClient, to: .system)
            }
            self.world.scheduleTurn(other)
            let detection = sync > 0 ? .seconds(3) + 2 * sync : condition == .stuck ? self.world.sickAfter : 0
            self.after(detection + .seconds(1)) { self.expectService(at: other, times: 60, "\(condition), \(sync) ns") }
        }
    }

    private func expectService(at node: SimulatedNode, times: Int, _ sickness: String) {
        guard times > 0 else { return self.isPassed = true }
        let client = self.write(bytes: 1, at: node)
        self.after(Self.longestWait) {
            guard !self.unanswered.contains(client) else {
                throw Violation(.oneDiskStopsNothing, "node \(node.number) takes no write; another disk is \(sickness)")
            }
            self.expectService(at: node, times: times - 1, sickness)
        }
    }

    /// Nothing may move. Near the end the leader dies, and the others must elect one on those disks.
    func injectSlowDisks(_ draw: inout Random) {
        guard self.begins(), self.world.now + .seconds(20) < self.world.options.faultTime else { return }
        let (sync, core, seed) = (Self.slowSync(&draw), self.world.nodes[0].core!, draw.next())
        func roles() -> [UInt64] {
            core.groupStatus.prefix(2).flatMap { [$0.term, UInt64($0.leader?.rawValue ?? 0)] } + [
                core.record(of: .default)?.version ?? 0
            ]
        }
        let before = roles()
        for node in self.world.nodes { node.slowSync = sync }
        self.after(self.world.options.faultTime - self.world.now - .seconds(19)) {
            guard roles() == before, self.world.nodes.allSatisfy({ !$0.core!.disks.slowDisk.isSlow }) else {
                throw Violation(.equalDisksMoveNothing, "with syncs of \(sync) ns, \(before) became \(roles())")
            }
            func leader() -> SimulatedNode? { self.world.nodes.first { $0.core?.inspect(.system)?.role == .leader } }
            var draw = Random(seed: seed)
            if let leader = leader() { self.world.kill(leader, &draw) }
            self.after(.seconds(18)) {
                guard leader() != nil else { throw Violation(.majorityServes, "no leader with syncs of \(sync) ns") }
                self.isPassed = true
            }
        }
    }

    private static func slowSync(_ draw: inout Random) -> Nanoseconds { .milliseconds(375) << draw.below(4) }
}
