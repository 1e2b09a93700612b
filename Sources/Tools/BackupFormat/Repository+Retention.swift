import ByteText

/// What may be deleted. Times are seconds since 1970, and serve only to expire read marks.
///
/// A writer stores its marker before it reads its parent's manifest or stores a pack, and deletes the marker after it has stored
/// its own manifest. A reader stores its mark, and then sees that the backup is listed. A sweep lists the packs first and the
/// backups second. So whoever needs a listed pack shows in the second list, or uses a backup that does.
extension Repository {
    /// The backups of a series that the policy does not keep and that nobody uses, oldest first.
    package func expired(in series: String, by policy: RetentionPolicy, at now: UInt32) throws -> [BackupName] {
        let listing = try self.listing()
        let members = listing.backups.filter { $0.series == series }
        // Backups made by hand may come from several clusters, and those of one must not push out another's.
        var byOrigin: [String?: [RetentionPolicy.Candidate]] = [:]
        for name in members where name.isFinished {
            guard let manifest = try self.intactManifest(of: name) else { continue }
            byOrigin[manifest.origin(as: name), default: []].append(RetentionPolicy.Candidate(name.id, manifest))
        }
        guard let horizon = byOrigin.values.compactMap(policy.horizon).max() else { return [] }
        let kept = Set(byOrigin.values.flatMap(policy.kept))
        func isExpired(_ name: BackupName) -> Bool {
            name.series == series && name.id < horizon && !kept.contains(name.id)
        }
        let parents = listing.backups.filter { !$0.isFinished && !isExpired($0) }.compactMap(\.parent)
        let inUse = listing.beingRead(at: now).union(parents)
        let extras = try self.extras(of: series, before: horizon, in: listing)
        return (members.filter(isExpired) + extras).filter { !inUse.contains($0.id) }.sorted { $0.id < $1.id }
    }

    /// The extra bases that later regular ones have made unnecessary. One stays while those lack any of its streams.
    private func extras(of series: String, before horizon: BackupID, in listing: Listing) throws -> [BackupName] {
        guard let cluster = series.removing(suffix: BackupName.baseSuffix),
            let latest = try listing.backups.last(where: { $0.series == series && $0.isFinished }).flatMap(
                self.intactManifest)
        else { return [] }
        let missing = Set((latest.missing ?? []).map(\.name))
        return try listing.backups.filter { name in
            guard name.series == cluster + BackupName.extraSuffix, name.id < horizon else { return false }
            guard name.isFinished, !missing.isEmpty else { return true }
            return try self.intactManifest(of: name).map { missing.isDisjoint(with: $0.existing) } ?? true
        }
    }

    /// Deletes the expired backups of a series, and returns them.
    @discardableResult
    package func prune(_ series: String, by policy: RetentionPolicy, at now: UInt32) throws -> [BackupName] {
        let expired = try self.expired(in: series, by: policy, at: now)
        try self.delete(Set(expired.map(\.id)), at: now)
        if let cluster = series.removing(suffix: BackupName.baseSuffix) { try self.sweepArchives(of: cluster, at: now) }
        return expired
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
        let removal = Removal(of: name)
        if name.series != BackupName.manualSeries, name == finished.last(where: { $0.series == name.series }),
            !listing.removals.contains(removal)
        {
            try self.store.put([], as: "\(removal)", in: .backups)
        }
        try self.delete([name.id], at: now)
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
        for name in finished { unused.subtract(try self.manifest(of: name).packs.keys) }
        let owners = Set(writers.map(\.id))
        for pack in unused.sorted() {
            let isAbandoned = BackupID(owning: pack).map { !owners.contains($0) } ?? Self.isStalePart(pack, at: now)
            guard isAbandoned else { continue }
            try self.store.delete(pack, in: .packs)
        }
    }
}
