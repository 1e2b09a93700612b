import ByteText
package import Replication

/// `pruned.ARCHIVE.BATCH.TIME`, a sealed object without contents: what pruning has deleted of an archive.
private struct PruningRecord {
    /// The batches up to this one are gone.
    var lastBatch: UInt64
    /// No earlier moment can be restored.
    var horizon: WallTime

    init(through lastBatch: UInt64, horizon: WallTime) {
        self.lastBatch = lastBatch
        self.horizon = horizon
    }

    init?(_ name: String, of archive: HistoryName) {
        guard let fields = name.removing(prefix: Self.prefix(of: archive))?.cut(at: "."),
            let lastBatch = UInt64(fields.before), let time = UInt64(fields.after)
        else { return nil }
        self.init(through: lastBatch, horizon: WallTime(nanoseconds: time))
    }

    static func prefix(of archive: HistoryName) -> String { "pruned.\(archive)." }

    func name(in archive: HistoryName) -> String {
        "\(Self.prefix(of: archive))\(self.lastBatch).\(self.horizon.nanoseconds)"
    }
}

extension Repository {
    /// By pruning's own record, no earlier moment of the archive can be restored. Nil if there is none.
    package func horizon(of archive: HistoryName) throws -> WallTime? {
        try self.latestRecord(of: archive)?.horizon
    }

    /// Deletes the batches up to `last`, and records that. It lists only those after the last record: in a versioned bucket,
    /// each batch that was deleted has left a marker that a listing has to pass.
    func pruneBatches(of archive: HistoryName, through last: UInt64, horizon: WallTime) throws {
        let done = try self.latestRecord(of: archive)?.lastBatch
        guard done != last else { return }
        // A record that is further on may be of an archive that was lost, and has begun again.
        let first = done.flatMap { $0 < last ? $0 + 1 : nil } ?? 0
        try self.deleteBatches(of: archive, in: first...last)
        let name = PruningRecord(through: last, horizon: horizon).name(in: archive)
        // Credentials that can delete may be unable to write. Without the record, the next pruning only lists more.
        guard (try? self.store.put(self.sealed([], named: name), as: name, in: .backups)) != nil else { return }
        try self.deletePruningRecords(of: archive, except: name)
    }

    func deletePruningRecords(of archive: HistoryName, except kept: String? = nil) throws {
        for name in try self.namesOfRecords(of: archive) where name != kept {
            try self.store.delete(name, in: .backups)
        }
    }

    private func namesOfRecords(of archive: HistoryName) throws -> [String] {
        try self.store.list(.backups, NameRange(prefix: PruningRecord.prefix(of: archive))).keys.sorted()
    }

    private func latestRecord(of archive: HistoryName) throws -> PruningRecord? {
        let records = try self.namesOfRecords(of: archive).compactMap { PruningRecord($0, of: archive) }
        return try records.sorted { $0.horizon > $1.horizon }.first { try self.isSealed($0.name(in: archive)) == true }
    }
}
