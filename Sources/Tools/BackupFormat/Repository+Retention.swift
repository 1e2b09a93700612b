import AdminAPI
import Archiving
import ByteText
import Replication

/// What may be deleted. Times are seconds since 1970, and serve only to expire read marks.
///
/// A writer stores its marker before it reads its parent's manifest or stores a pack, and deletes the marker after it has stored
/// its own manifest. A reader stores its mark, and then sees that the backup is listed. A sweep lists the packs first and the
/// backups second. So whoever needs a listed pack shows in the second list, or uses a backup that does.
extension Repository {
    private typealias Readable = (name: BackupName, manifest: Manifest)

    /// The backups of a series that the policy does not keep and that nobody uses, oldest first. Each history counts by itself.
    ///
    /// - Parameter owner: leave all other histories alone.
    package func expired(in series: String, of owner: HistoryName? = nil, by policy: RetentionPolicy, at now: UInt32)
        throws -> [BackupName]
    {
        let listing = try self.listing()
        let extras = series.removing(suffix: BackupName.baseSuffix).map { $0 + BackupName.extraSuffix }
        let members = listing.backups.filter { $0.series == series || $0.series == extras }
        let readable = try self.readable(among: members)
        var kept = Set(readable.map(\.name.id))
        // A recovered cluster shares its series, and a corrupt manifest does not say whose it is.
        if let owner, try owner.recoveries > 0 || self.lastHistory(of: owner.series) > 0 {
            kept.formUnion(members.filter(\.isFinished).map(\.id))
        }
        var horizons: [BackupID] = []
        for (history, own) in Dictionary(grouping: readable, by: { $0.manifest.history(as: $0.name) })
        where owner == nil || history == owner {
            let regular = own.filter { $0.name.series == series }.map {
                RetentionPolicy.Candidate($0.name.id, $0.manifest)
            }
            guard let horizon = policy.horizon(of: regular) else { continue }
            horizons.append(horizon)
            kept.subtract(own.map(\.name.id).filter { $0 < horizon })
            kept.formUnion(try Self.addingFirstBases(to: policy.kept(of: regular), among: own))
        }
        guard let horizon = horizons.max() else { return [] }
        let expired = members.filter { $0.id < horizon && !kept.contains($0.id) }
        let parents = listing.backups.filter { !$0.isFinished && !expired.contains($0) }.compactMap(\.parent)
        let inUse = listing.beingRead(at: now).union(parents)
        return expired.filter { !inUse.contains($0.id) }
    }

    private func readable(among names: [BackupName]) throws -> [Readable] {
        try names.filter(\.isFinished).compactMap { name in try self.intactManifest(of: name).map { (name, $0) } }
    }

    /// Every moment since the oldest kept backup stays restorable. So each chain that it lacks keeps the last base before it, or
    /// else its first, unless the chain had ended by then.
    private static func addingFirstBases(to kept: Set<BackupID>, among backups: [Readable]) throws -> Set<BackupID> {
        struct ChainID: Hashable {
            var stream: StreamID
            var since: UInt64
        }
        guard let oldest = backups.first(where: { kept.contains($0.name.id) }) else { return kept }
        let missing = Set((oldest.manifest.missing ?? []).map(\.name))
        var starts: [ChainID: BackupID] = [:]
        var needed: Set<ChainID> = []
        for (name, manifest) in backups {
            for space in manifest.spaces {
                guard let base = try space.base.map({ try Base(encoded: $0) }) else { continue }
                let chain = ChainID(stream: base.stream, since: base.chain.nanoseconds)
                if name.id <= oldest.name.id || starts[chain] == nil { starts[chain] = name.id }
                if name.id >= oldest.name.id || missing.contains(space.definition.name) { needed.insert(chain) }
            }
        }
        return kept.union(needed.compactMap { starts[$0] })
    }

    /// Deletes the expired backups of a series, and returns them.
    @discardableResult
    package func prune(_ series: String, of owner: HistoryName? = nil, by policy: RetentionPolicy, at now: UInt32)
        throws -> [BackupName]
    {
        let expired = try self.expired(in: series, of: owner, by: policy, at: now)
        try self.delete(Set(expired.map(\.id)), at: now)
        if let stem = series.removing(suffix: BackupName.baseSuffix) {
            try self.sweepArchives(in: stem, of: owner, at: now)
        }
        return expired
    }

    /// What `remove` would delete of a history. An unfinished or corrupt backup counts unless another history has its series.
    package func backups(of history: HistoryName, withManual: Bool) throws -> [BackupName] {
        let all = try self.backups()
        let scheduled = all.filter { BackupName.stem(of: $0.series) == history.series }
        let manual = all.filter { withManual && $0.series == BackupName.manualSeries }
        let readable = try self.readable(among: scheduled + manual)
        let own = Set(readable.filter { $0.manifest.history(as: $0.name) == history }.map(\.name))
        let isShared =
            try self.lastHistory(of: history.series) != history.recoveries
            || readable.contains { scheduled.contains($0.name) && !own.contains($0.name) }
        return all.filter { own.contains($0) || !isShared && scheduled.contains($0) }
    }

    /// Deletes a history's backups and its archive. Its marker stays, so a fenced cluster stays fenced.
    package func remove(_ history: HistoryName, withManual: Bool, at now: UInt32) throws {
        let ids = Set(try self.backups(of: history, withManual: withManual).map(\.id))
        let listing = try self.listing()
        let parents = listing.backups.filter { !$0.isFinished && !ids.contains($0.id) }.compactMap(\.parent)
        if let used = listing.beingRead(at: now).union(parents).intersection(ids).min() {
            throw BackupError("backup \(used) is being read, or an unfinished backup builds on it: wait for that")
        }
        // Nothing tells whether an ordinary schedule still runs. If it does, it goes on.
        for name in listing.backups where ids.contains(name.id) && !name.isBase {
            try self.noteRemoval(of: name, in: listing)
        }
        try self.delete(ids, at: now)
        try self.deletePruningRecords(of: history)
        try self.deleteBatches(of: history, in: 0 ... .max)
        try StoredChunks(of: history, in: self).sweep(before: .max, keptBy: [])
        try self.replaceDamageNotes(self.damageNotes(of: history), by: [], of: history)
    }

    /// If the backup is still being written, it fails.
    package func remove(_ name: BackupName, at now: UInt32) throws {
        let listing = try self.listing()
        if let child = listing.backups.first(where: { !$0.isFinished && $0.parent == name.id }) {
            throw BackupError("the unfinished backup \(child.id) builds on \(name.id): wait for it, or remove it first")
        }
        guard !listing.beingRead(at: now).contains(name.id) else {
            throw BackupError(
                "backup \(name.id) is being read: wait for that, or for \(ReadMark.lifetimeSeconds / 60) minutes if the reader has died"
            )
        }
        let finished = listing.backups.filter(\.isFinished)
        // A wrong key fails here, before anything is deleted.
        if let latest = finished.last { _ = try self.intactManifest(of: latest) }
        try self.noteRemoval(of: name, in: listing)
        try self.delete([name.id], at: now)
    }

    private func noteRemoval(of name: BackupName, in listing: Listing) throws {
        let removal = Removal(of: name)
        guard name.series != BackupName.manualSeries, !listing.removals.contains(removal),
            name == listing.backups.last(where: { $0.isFinished && $0.series == name.series })
        else { return }
        try self.store.put([], as: "\(removal)", in: .backups)
    }

    private func delete(_ ids: Set<BackupID>, at now: UInt32) throws {
        let listing = try self.listing()
        for (deleted, name) in listing.names.filter({ ids.contains($0.id) }).enumerated() {
            do { try self.store.delete("\(name)", in: .backups) } catch let refusal as DeletionRefused {
                // Where objects are locked for a time, the oldest have become free.
                if deleted > 0 { try self.sweep(at: now) }
                throw refusal
            }
        }
        try self.sweep(at: now)
        let remaining = listing.backups.filter { $0.isFinished && !ids.contains($0.id) }
        for removal in listing.removals
        where remaining.contains(where: { $0.series == removal.series && $0.id > removal.id }) {
            try self.store.delete("\(removal)", in: .backups)
        }
        for mark in listing.marks where !mark.holds(at: now) { try self.lift(mark) }
    }

    /// Among the packs: an object of an archive while it is being written.
    package static func nameOfPart(at now: UInt32, nonce: UInt64) -> String { "archive.\(now).\(nonce).part" }

    private static func isStalePart(_ name: String, at now: UInt32) -> Bool {
        guard let written = name.removing(prefix: "archive.")?.cut(at: ".").flatMap({ Int($0.before) }) else {
            return false
        }
        return Int(now) - 3600 > written
    }

    /// Deletes the packs that nothing needs. In doubt it leaves them to the next sweep.
    func sweep(at now: UInt32) throws {
        var unused = Set(try self.store.list(.packs).keys)
        let listing = try self.listing()
        // A listing is not atomic: it can miss both a marker and the manifest that replaces it.
        guard try listing == self.listing() else { return }
        let finished = listing.backups.filter(\.isFinished)
        let writers = listing.backups.filter { !$0.isFinished }
        // A backup was deleted just as another began to build on it or to read it, so nothing says which packs that one uses.
        let inUse = listing.beingRead(at: now).union(writers.compactMap(\.parent))
        guard inUse.isSubset(of: finished.map(\.id)) else { return }
        for name in finished {
            if let manifest = try self.intactManifest(of: name) {
                unused.subtract(manifest.packs.keys)
            } else {
                // A good copy of it may come back. It can use only its own packs, and earlier ones.
                unused = unused.filter { BackupID(owning: $0).map { $0 > name.id } ?? true }
            }
        }
        let owners = Set(writers.map(\.id))
        for pack in unused.sorted() {
            let isAbandoned = BackupID(owning: pack).map { !owners.contains($0) } ?? Self.isStalePart(pack, at: now)
            guard isAbandoned else { continue }
            try self.store.delete(pack, in: .packs)
        }
    }
}
