/// How the keyspace fills its `UndoLog`, and how that is committed or rolled back.
///
/// A checkpoint begins only between entries, but may advance or end while a log is open. The two do not meet: a record that
/// the log keeps is released, and so offered to the checkpoint, only at the commit.
extension CacheMachine {
    /// Committing or rolling back a record costs about this much of the budget.
    private static let closingWork = 64

    // MARK: Recording

    func openUndoLog() {
        self.undo.open()
        self.nodes.openUndoLog()
    }

    /// To be called before the record of a new key enters its table.
    @inline(__always)
    func noteInsertion(of record: Record, hash: UInt64, in shard: Int) {
        if self.undo.hasManyStalePlaces { self.undo.removeStalePlaces(in: self.shards) }
        self.undo.add(record, replacing: nil, hash: hash, in: shard)
    }

    /// Frees a record that has left the keyspace, unless the undo log or the checkpoint needs it.
    ///
    /// - Parameter withTrees: its trees were dropped, and not handed on to another record.
    @inline(__always)
    func retire(_ record: Record, in shard: Int, withTrees: Bool) {
        if self.undo.isOpen, self.undo.keep(record, in: shard, withTrees: withTrees) { return }
        self.release(record, in: shard)
    }

    /// To be called before a shard's `lastRemoval` or tombstones change.
    @inline(__always)
    func saveRemovals(of shard: Int) {
        guard self.undo.isOpen, !self.shards[shard].areRemovalsSaved else { return }
        self.shards[shard].areRemovalsSaved = true
        self.undo.save(lastRemoval: self.shards[shard].lastRemoval, self.tombstones[shard], of: shard)
    }

    // MARK: Closing

    /// Makes the changes final. False where it has paused: it is to be called again.
    func commit() -> Bool {
        self.undo.beginClosing()
        self.undo.edits.removeAll()
        while let place = self.undo.takePlace() {
            self.shards[place.shard].forEachRecord(near: place.hash) { record, _ in
                record.mark = .plain
                return true
            }
            guard self.mayGoOnClosing() else { return false }
        }
        while let (record, shard) = self.undo.takeDisplaced() {
            self.release(record, in: shard)
            guard self.mayGoOnClosing() else { return false }
        }
        while let shard = self.undo.takeShardWithRemovals() { self.shards[shard].areRemovalsSaved = false }
        self.nodes.commit()
        self.undo.close()
        return true
    }

    /// Puts the state back as it was. False where it has paused: it is to be called again.
    ///
    /// The index of expiries keeps the entries of the provisional records. Like all of its outdated entries, they find nothing.
    func rollBack() -> Bool {
        self.undo.beginClosing()
        while let place = self.undo.takePlace() {
            self.removeProvisionalRecords(at: place)
            guard self.mayGoOnClosing() else { return false }
        }
        while let (record, shard) = self.undo.takeDisplaced() {
            let hash = self.hash(record.key)
            self.insert(record, hash: hash, in: shard)
            self.remember(record, hash: hash, in: shard)
            guard self.mayGoOnClosing() else { return false }
        }
        self.revertEdits()
        while let (shard, last, tombstones) = self.undo.takeRemovals() {
            self.shards[shard].lastRemoval = last
            self.shards[shard].areRemovalsSaved = false
            self.tombstones[shard] = tombstones
        }
        self.revertDerivedState()
        self.nodes.rollBack()
        self.undo.close()
        return true
    }

    @inline(__always)
    private func mayGoOnClosing() -> Bool {
        self.budget -= Self.closingWork
        return self.budget > 0
    }

    /// Their trees go with `TreeNodes.rollBack`.
    private func removeProvisionalRecords(at place: UndoLog.Place) {
        while let slot = self.shards[place.shard].provisionalSlot(near: place.hash) {
            let record = self.shards[place.shard].record(at: slot)!
            self.forget(record, in: place.shard)
            self.vacate(slot, in: place.shard)
            self.release(record, in: place.shard)
        }
        self.shrink(place.shard)
    }

    /// - Precondition: all older records are in the keyspace again.
    private func revertEdits() {
        let headers = self.undo.edits.headers
        for header in headers { self.forget(header.record, in: header.shard) }
        self.undo.edits.revert()
        for header in headers { self.remember(header.record, hash: self.hash(header.record.key), in: header.shard) }
        self.undo.edits.removeAll()
    }

    /// The state outside of records. Libraries and settings are made from theirs, as after a restore.
    private func revertDerivedState() {
        if let databases = self.undo.databases {
            self.databases.area = databases.area
            self.databases.swapped = databases.swapped
        }
        self.enter(area: Int(self.databases.area[self.database]))
        self.resetSettings()
        self.gatherDefinitions()
    }
}
