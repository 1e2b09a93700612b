/// What may be deleted.
///
/// A writer stores its marker before it reads its parent's manifest or stores a pack, and deletes the marker after it has stored
/// its own manifest. A sweep lists the packs first and the backups second. So whoever needs a listed pack shows in the second list,
/// or builds on a backup that does.
extension Repository {
    /// Deletes the backups of a series that began before its latest `count` complete ones.
    package func retain(_ count: Int, of series: String) throws {
        let all = try self.backups()
        let kept = all.filter { $0.series == series && $0.isComplete }.suffix(max(1, count))
        guard let oldest = kept.first?.id else { return }
        func isExpired(_ name: BackupName) -> Bool { name.series == series && name.id < oldest }
        let inUse = Set(all.filter { !isExpired($0) }.compactMap(\.parent))
        try self.delete(Set(all.filter(isExpired).map(\.id)).subtracting(inUse))
    }

    /// If the backup is still being written, it fails.
    package func remove(_ name: BackupName) throws {
        let all = try self.backups()
        if let child = all.first(where: { $0.parent == name.id }) {
            throw BackupError("the unfinished backup \(child.id) builds on \(name.id): wait for it, or remove it first")
        }
        // A wrong key fails here, before anything is deleted.
        if let latest = all.last(where: \.isComplete) { _ = try self.intactManifest(of: latest) }
        try self.delete([name.id])
    }

    private func delete(_ ids: Set<BackupID>) throws {
        for name in try self.names() where ids.contains(name.id) { try self.store.delete("\(name)", in: .backups) }
        try self.sweep()
    }

    /// Deletes the packs that nothing needs. In doubt it leaves them to the next sweep.
    func sweep() throws {
        var unused = Set(try self.store.list(.packs).keys)
        let all = try self.backups()
        // A listing is not atomic: it can miss both a marker and the manifest that replaces it.
        guard try all == self.backups() else { return }
        let complete = all.filter(\.isComplete)
        // Its parent was deleted just as a backup began, so nothing says which packs that backup uses.
        guard Set(all.compactMap(\.parent)).isSubset(of: complete.map(\.id)) else { return }
        for name in complete { unused.subtract(try self.manifest(of: name).packs.keys) }
        let writers = Set(all.filter { !$0.isComplete }.map(\.id))
        for pack in unused.sorted() {
            guard let owner = BackupID(owning: pack), !writers.contains(owner) else { continue }
            try self.store.delete(pack, in: .packs)
        }
    }
}
