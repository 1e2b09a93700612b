import Archiving
import Files
import Formats
import NodeCore
import Replication

/// The continuous archive of a run: its target, an uploader on each node that takes itself for the leader of `system`,
/// and the catalog's record of their progress.
///
/// It ends once it has caught up after the healing. That lifts a fence too, so that the run can come to its usual end.
final class SimulatedArchive {
    /// What the archive adds to the bound on recovery. An uploader may wait half of it for a node that has left.
    static let patience = Nanoseconds.seconds(20)

    unowned let world: World
    /// Its own, so that runs without an archive draw what they always drew.
    var random: Random
    let target: SimulatedTarget
    /// Between two rounds.
    let interval: Nanoseconds
    var history = AgreedHistory()
    private(set) var times = EntryTimes()
    var report = ArchiveReport()
    private(set) var isOver = false
    /// Of any node: what shapes a state is the same on all.
    private(set) var configuration: NodeConfiguration?

    /// By node.
    private var uploaders: [Int: SimulatedUploader] = [:]
    private(set) var promotion: SimulatedPromotion?
    /// As the catalog has it, and as each node has last heard it.
    private var demand = ArchiveDemand(keepsSince: WallTime(nanoseconds: World.beginningOfTime))
    private var heard: [Int: ArchiveDemand] = [:]
    private var publishedAt: Nanoseconds = 0
    private(set) var fencedAt: [Int: Nanoseconds] = [:]
    /// The batches that an uploader has counted as archived without seeing the marker.
    private(set) var unfencedNonces: [UInt64] = []
    /// By node and group.
    var keptLogs: [Int: [GroupID: KeptLog]] = [:]
    /// Chunks whose last copy a node has deleted as garbage.
    var collected: Set<ChunkName> = []
    /// Chains that broke without an excuse, with the reason. That does harm only if such a batch prevails.
    var needlessGaps: [(chain: Chain, reason: String)] = []
    var hasClockJumped = false
    /// What was agreed when the cluster had recovered.
    private var goal: [GroupID: LogIndex]?

    init(_ world: World, _ scenario: ArchiveScenario) {
        self.world = world
        self.random = Random(seed: world.options.seed ^ 0x0061_7263_6869_7665 &+ world.options.noise)
        self.target = SimulatedTarget(world, scenario, seed: self.random.next())
        self.interval = .milliseconds(self.random.chance(1, in: 4) ? 1000 : 30 + self.random.below(300))
        guard scenario == .promoted else { return }
        self.promotion = SimulatedPromotion(self)
        world.after(world.options.faultTime / 4 + self.random.below(world.options.faultTime * 3 / 4)) {
            try $0.archive?.promotion?.proceed()
        }
    }

    // MARK: Nodes

    /// Before its first turn: the catalog's record is on its disk.
    func started(_ node: SimulatedNode, with configuration: NodeConfiguration) {
        self.configuration = configuration
        self.tell(node, self.isOver ? ArchiveDemand() : self.heard[node.index] ?? self.demand)
    }

    func ticked(_ node: SimulatedNode) {
        let core = node.core!
        guard !self.isOver else { return self.tell(node, ArchiveDemand()) }
        if self.hearsCatalog(node) { self.tell(node, self.demand) }
        if core.inspect(.system)?.role == .leader, self.uploaders[node.index]?.isAlive != true {
            self.uploaders[node.index] = SimulatedUploader(self.world, self, on: node)
            self.report.uploaders += 1
        }
    }

    func turned(_ node: SimulatedNode) {
        guard !self.isOver, let core = node.core else { return }
        for group in self.history.groups {
            guard let view = core.inspect(group) else {
                self.keptLogs[node.index]?[group] = nil
                continue
            }
            self.history.note(view, of: group, at: node)
            self.times.note(view, of: group, in: core, now: self.world.now)
            if self.keptLogs[node.index]?[group]?.life == node.life {
                self.keptLogs[node.index]![group]!.note(view, share: core.logShare(of: group) ?? 0)
            } else {
                self.keptLogs[node.index, default: [:]][group] = KeptLog(view, life: node.life)
            }
        }
    }

    private func hearsCatalog(_ node: SimulatedNode) -> Bool {
        self.world.present.contains {
            $0.core?.inspect(.system)?.role == .leader && !self.world.network.isCut($0.index, node.index)
        }
    }

    private func tell(_ node: SimulatedNode, _ demand: ArchiveDemand) {
        self.heard[node.index] = demand
        self.fencedAt[node.index] = demand.isFenced ? self.fencedAt[node.index] ?? self.world.now : nil
        let keepsSince = self.world.options.bug == .compactsUnarchived ? nil : demand.keepsSince
        node.core!.archive = ArchiveDemand(keepsSince: keepsSince, isFenced: demand.isFenced)
    }

    // MARK: Uploaders

    /// A batch reaches the target. Now and then, somebody restores from it at once.
    func receive(_ bytes: [UInt8], nonce: UInt64) throws {
        guard !self.isOver else { return }
        guard let batch = try? Batch(encoded: bytes) else {
            throw Violation(.wireRoundTrip, "a batch of the archive cannot be read")
        }
        self.target.add(SimulatedTarget.StoredBatch(batch: batch, nonce: nonce))
        if self.random.chance(1, in: 8) { try self.check(restoring: self.target.batches, withSnapshots: false) }
    }

    /// Only a leader of `system` that reaches a majority can publish its progress.
    func noteArchived(nonce: UInt64, until: WallTime?, isFenced: Bool, by uploader: SimulatedUploader) {
        if !isFenced { self.unfencedNonces.append(nonce) }
        guard let core = uploader.node.core, core.inspect(.system)?.role == .leader, core.reachesMajority else {
            return
        }
        if isFenced { self.demand.isFenced = true }
        guard let until, self.world.now - self.publishedAt >= 2 * self.interval else { return }
        self.publishedAt = self.world.now
        self.demand.keepsSince = until
    }

    // MARK: The end

    /// Again and again after the healing.
    func considerEnding() throws {
        guard !self.isOver else { return }
        if self.goal == nil, self.isClusterAtRest {
            self.goal = Dictionary(uniqueKeysWithValues: self.history.groups.map { ($0, self.history[$0].last) })
        }
        if let shortfall = self.shortfall {
            // Before that, the cluster's own checks tell better what is wrong.
            guard self.goal != nil || self.promotion != nil else { return }
            guard self.world.now - self.world.healing.healedAt > Self.patience + self.world.options.recoveryBound / 2
            else { return }
            throw Violation(.archiveCatchesUp, shortfall)
        }
        try self.checkEnd()
        self.isOver = true
    }

    private var isClusterAtRest: Bool {
        guard let promotion = self.promotion else { return self.world.phase == .settling }
        let longAgo = self.world.now - min(self.world.now, .seconds(1))
        return promotion.recovered != nil && self.world.present.allSatisfy { self.fencedAt[$0.index] ?? .max < longAgo }
    }

    /// Why the latest index does not yet restore every space as it was at `goal`.
    private var shortfall: String? {
        guard let goal = self.goal else { return "the cluster is not fenced" }
        let leader = self.world.present.first { $0.core?.inspect(.system)?.role == .leader }
        guard let list = leader.flatMap({ ArchiveFeed($0.core!).sources(followed: []) }) else {
            return "the catalog has no leader"
        }
        let index = self.target.latestIndex
        let bases = self.target.bases.map(\.base)
        let spaces = SpacePeriods.all(in: index, bases: bases)
        for source in list.sources {
            let group = source.stream.group
            guard let chain = index.chains.last(where: { $0.source.stream == source.stream && $0.state == .open })
            else { return "group \(group) has no open chain" }
            guard chain.tip.index >= goal[group] ?? 0 else {
                return "group \(group) is archived up to \(chain.tip.index) of \(goal[group]!)"
            }
            guard bases.contains(where: { $0.starts(chain) && $0.position.index <= chain.tip.index }),
                spaces.contains(where: { $0.parent == source.parent && $0.isCurrent })
            else { return "group \(group) has no base, or \(source.space) no period" }
        }
        return nil
    }
}

/// What the archive of a run came to.
package struct ArchiveReport: Sendable {
    package var uploaders = 0
    package var batches = 0
    package var bases = 0
    package var chunks = 0
    /// Broken chains in the last index.
    package var gaps = 0
    /// Comparisons of a replay with the replicas: of states at any index, and of snapshots at checkpoints.
    package var statesCompared = 0
    package var snapshotsCompared = 0
    /// Batches whose index has a common moment of several streams.
    package var moments = 0
    /// Stored by the old site after the new one had read the archive.
    package var lateBatches = 0
}
