import Archiving
import Catalog
import Files
import Formats
import NodeCore
import PageStore
import Replication

/// What must hold of the archive.
extension SimulatedArchive {
    typealias StoredBatch = SimulatedTarget.StoredBatch

    func checkEnd() throws {
        let batches = self.target.batches
        try self.check(restoring: batches, withSnapshots: true)
        try self.checkPromotion()
        for stored in batches {
            try self.checkAgreed(stored.batch)
            try self.checkMoment(of: stored.batch)
        }
        self.report.batches = batches.count
        self.report.bases = self.target.bases.count
        self.report.chunks = self.target.chunks.count
        self.report.gaps = self.target.latestIndex.chains.count { $0.state == .broken }
    }

    /// No failover has taken back anything of the batch, and no chain claims a moment before which it lacks an entry.
    private func checkAgreed(_ batch: Batch) throws {
        for chain in batch.index?.chains ?? [] {
            let group = chain.source.stream.group
            try self.checkTip(of: chain)
            guard let next = self.history.change(after: chain.tip.index, of: group), next.time < chain.until,
                !self.hasClockJumped
            else { continue }
            let excess = chain.until.nanoseconds - next.time.nanoseconds
            throw Violation(
                .archivePeriodsAreWhole,
                "batch \(batch.number) lacks entry \(next.index) of group \(group), and claims "
                    + "\(excess / 1_000_000) ms beyond it")
        }
    }

    /// No stream's common position leaves out a write that was committed before another stream's last write was appended.
    private func checkMoment(of batch: Batch) throws {
        var included: [Entry] = []
        var leftOut: [Entry] = []
        let chains = batch.index?.chains.filter { $0.common != nil } ?? []
        for chain in chains {
            let (group, common) = (chain.source.stream.group, chain.common!.index)
            func firstWrite(among indexes: StrideThrough<LogIndex>) -> [Entry] {
                let entries = indexes.lazy.compactMap { self.history.entry($0, of: group) }
                return entries.first { $0.kind == .commands }.map { [$0] } ?? []
            }
            included += firstWrite(among: stride(from: common, through: 1, by: -1))
            leftOut += firstWrite(among: stride(from: common + 1, through: self.history[group].last, by: 1))
        }
        if chains.count > 1 { self.report.moments += 1 }
        for cause in leftOut {
            guard let effect = included.first(where: { self.times.mayHaveCaused(cause, $0) }) else { continue }
            throw Violation(
                .archiveHasOneMoment,
                "the moment of batch \(batch.number) has entry \(effect.index) of group \(effect.group), but lacks the "
                    + "earlier entry \(cause.index) of group \(cause.group)")
        }
    }

    private func checkTip(of chain: Chain) throws {
        let group = chain.source.stream.group
        guard let hash = self.history[group].hashes[chain.tip.index], hash != chain.tip.hash else { return }
        throw Violation(.archiveHoldsAgreed, "the archive has another entry \(chain.tip.index) of group \(group)")
    }

    /// That the archive has caught up shows that each acknowledged write is in the recovered batches or in later ones.
    private func checkPromotion() throws {
        guard let recovered = self.promotion?.recovered else { return }
        let nonces = Set(recovered.map(\.nonce))
        self.report.lateBatches = self.target.batches.count - recovered.count
        if let missed = self.target.batches.first(where: {
            self.unfencedNonces.contains($0.nonce) && !nonces.contains($0.nonce)
        }) {
            throw Violation(
                .promotionMissesNothing, "batch \(missed.batch.number) counts as archived, and the new site lacks it")
        }
    }

    func checkAcknowledged(_ operation: Operation, at node: SimulatedNode) throws {
        guard operation.kind != .get, operation.kind != .wait, operation.time > self.fencedAt[node.index] ?? .max else {
            return
        }
        throw Violation(.fencedNodesRefuse, "node \(node.number) is fenced, and acknowledges a new write")
    }

    // MARK: Gaps

    /// The nodes could not continue the chain. That is right only if none had those entries, or they were too many.
    func noteGap(in chain: Chain, askedOf nodes: [SimulatedNode]) {
        let group = chain.source.stream.group
        let unarchived = stride(from: chain.tip.index + 1, through: self.history[group].last, by: 1)
        let bytes = unarchived.reduce(0) { $0 + (self.history.entry($1, of: group)?.payload.count ?? 0) + 256 }
        for node in nodes where !self.hasClockJumped {
            guard let kept = self.keptLogs[node.index]?[group], kept.life == node.life, kept.floor <= chain.tip.index,
                let view = node.core?.inspect(group), view.last > chain.tip.index,
                bytes < min(2 * self.world.checkpointBytes, kept.maxLogBytes / 4)
            else { continue }
            let reason = "node \(node.number) had the next \(bytes) bytes, and its log begins after \(view.base)"
            self.needlessGaps.append((chain, reason))
        }
    }

    /// A node deletes these chunks on purpose.
    func noteRemoval(of names: [ChunkName], from disk: SimulatedChunks) {
        let others = self.world.present.map(self.world.files!.chunks).filter { $0 !== disk }
        for chunk in disk.held where names.contains(chunk.name) && !others.contains(where: { $0.holds(chunk) }) {
            self.collected.insert(chunk.name)
        }
    }

    /// No node gave these chunks. That is right only if a fault took them.
    func noteGap(in chain: Chain, lacking chunks: [Chunk]) {
        guard !self.hasClockJumped, let chunk = chunks.first(where: { self.collected.contains($0.name) }) else {
            return
        }
        self.needlessGaps.append((chain, "chunk \(chunk.name) was deleted as garbage"))
    }

    /// Only for a chain with a base. Any other has lost no moment, and the catalog may not have counted it yet.
    private func checkGap(after chain: Chain) throws {
        for (broken, reason) in self.needlessGaps
        where broken.source.stream == chain.source.stream && broken.since == chain.since && broken.tip == chain.tip {
            throw Violation(
                .archiveHasNoGap, "group \(chain.source.stream.group) has a gap after \(chain.tip.index): \(reason)")
        }
    }

    // MARK: Restores

    /// Replays every chain that the latest of the batches can restore.
    ///
    /// - Parameter withSnapshots: also writes a snapshot at each checkpoint, which costs more.
    func check(restoring batches: [StoredBatch], withSnapshots: Bool) throws {
        for chain in SimulatedTarget.latestIndex(of: batches).chains {
            try self.checkTip(of: chain)
            for base in self.target.bases where base.base.starts(chain) && base.base.position.index <= chain.tip.index {
                if chain.state == .broken { try self.checkGap(after: chain) }
                do {
                    try self.replay(chain, from: base, batches, withSnapshots: withSnapshots)
                } catch let error as MalformedBytes {
                    throw Violation(.archiveReplays, "group \(chain.source.stream.group): \(error)")
                }
            }
        }
    }

    private func replay(_ chain: Chain, from base: StoredBase, _ batches: [StoredBatch], withSnapshots: Bool) throws {
        let group = chain.source.stream.group
        let stretches = batches.filter { $0.batch.number >= base.firstBatch }.flatMap(\.batch.stretches)
            .filter { $0.stream == chain.source.stream }
        let checkpoints = self.history[group].checkpoints.merging(
            stretches.compactMap(\.confirmed).map { ($0.position, $0.digest) }
        ) { _, archived in archived }
        var replay = self.emptyReplay(of: chain.source)
        try base.load(into: &replay)
        try self.checkState(of: replay, in: group)
        for stretch in stretches where stretch.to.index > replay.position.index {
            for entry in try stretch.entries(key: HashKey(self.world.cluster))
            where replay.isNext(entry) && entry.index <= chain.tip.index {
                try replay.apply(entry)
                if entry.index == chain.tip.index || self.random.chance(1, in: 8) {
                    try self.checkState(of: replay, in: group)
                }
                guard withSnapshots, let digest = checkpoints[replay.position] else { continue }
                self.report.snapshotsCompared += 1
                guard base.snapshotDigest(of: replay) == digest else {
                    throw Violation(
                        .archiveReplays, "a replay of group \(group) has another snapshot at \(entry.index)")
                }
            }
        }
        guard replay.position == chain.tip else {
            throw Violation(
                .archiveReplays,
                "a replay of group \(group) from \(base.base.position.index) in batch \(base.firstBatch) ends at "
                    + "\(replay.position.index), and its chain at \(chain.tip.index)")
        }
    }

    private func checkState(of replay: LogReplay, in group: GroupID) throws {
        let index = replay.position.index
        let named = (replay.machine as? FilesMachine)?.chunkPage(after: 0, limit: .max).named ?? []
        if let chunk = named.first(where: { !self.target.chunks.contains($0) }) {
            throw Violation(.archiveHasChunks, "the archive lacks chunk \(chunk.name), which is named at \(index)")
        }
        guard let digest = self.history[group].states[replay.position] else { return }
        self.report.statesCompared += 1
        guard replay.stateDigest(key: HashKey(self.world.cluster)) == digest else {
            throw Violation(.archiveReplays, "a replay of group \(group) has another state at \(index)")
        }
    }

    /// With the machine and the limits that the replicas have.
    private func emptyReplay(of source: Source) -> LogReplay {
        let configuration = self.configuration!
        let shard = source.slots.flatMap { configuration.makeShard?($0) }
        let makeMachine = self.world.makeMachine(for: self.world.nodes[0])
        let space = shard ?? source.kind.map { makeMachine($0, source.stream.group) }
        var replay = LogReplay(
            space
                ?? CatalogMachine(
                    hashKey: HashKey(self.world.cluster), strategy: configuration.strategy,
                    maxLag: configuration.maxLag,
                    founders: configuration.founders))
        replay.skips = source.skips
        replay.maxKeptReplyBytes = configuration.maxKeptReplyBytes
        replay.snapshotBlockBytes = configuration.snapshotBlockBytes
        return replay
    }
}
