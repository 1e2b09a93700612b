package import Archiving
import ByteText
import Replication

/// The objects of continuous archives (docs/internals/backup-format.md).
extension Repository {
    static let maxObjectBytes = 512 << 20
    private static let maxMarkerBytes = 1024

    // MARK: Batches

    package func store(_ batch: Batch, in archive: HistoryName, nonce: UInt32) throws {
        try self.put(batch.encoded, as: "\(BatchName(batch.number, in: archive, nonce: nonce))", in: .log)
    }

    /// In order.
    package func batches(of archive: HistoryName, from first: UInt64 = 0) throws -> [BatchName] {
        var names: [BatchName] = []
        try self.forEachPage(of: archive, in: first ... .max) {
            names += $0
            return true
        }
        return names
    }

    /// Lists batches in order, until `body` returns false. A year has too many to hold their names at once.
    func forEachPage(of archive: HistoryName, in numbers: ClosedRange<UInt64>, _ body: ([BatchName]) throws -> Bool)
        throws
    {
        var range = NameRange(
            prefix: "\(archive).", after: BatchName.start(of: numbers.lowerBound, in: archive), limit: self.namesPerPage
        )
        while case let page = try self.store.list(.log, range), let last = page.keys.max() {
            let names = page.compactMap { BatchName($0.key, in: archive, bytes: $0.value) }.sorted()
            let wanted = names.filter { numbers.contains($0.number) }
            guard try body(wanted), wanted.count == names.count, page.count == range.limit else { return }
            range.after = last
        }
    }

    package func batch(_ name: BatchName) throws -> Batch { try Batch(stored: self.get("\(name)", in: .log)) }

    /// Reads them in order, until `body` returns false. A failure is a batch that is corrupt, or gone since it was listed.
    package func forEachBatch(
        of archive: HistoryName, in numbers: ClosedRange<UInt64>,
        _ body: (BatchName, Result<Batch, BackupError>) throws -> Bool
    ) throws {
        try self.forEachPage(of: archive, in: numbers) { names in
            for wave in Wave.split(names, bytes: \.bytes) {
                for (name, object) in zip(wave, try self.get(wave.map(\.description), in: .log)) {
                    switch object {
                    case .success(let bytes):
                        guard try body(name, .success(Batch(stored: bytes))) else { return false }
                    case .failure(let damage): guard try body(name, .failure(damage)) else { return false }
                    }
                }
            }
            return true
        }
    }

    /// Nil if there is no batch from `first` on.
    package func end(of archive: HistoryName, from first: UInt64, through last: UInt64 = .max) throws -> ArchiveEnd? {
        let margin = 2 * Uploader.indexDistance
        let names = try self.batches(of: archive, from: first - min(first, margin)).filter { $0.number <= last }
        guard let latest = names.last, latest.number >= first else { return nil }
        let tail = try self.readTail(of: names, atMost: Int(8 * margin))
        return ArchiveEnd(
            index: Uploader.furthest(of: tail.reversed().compactMap(\.index)) ?? ArchiveIndex(),
            batch: latest.number,
            damage: try self.firstDamage(afterIndexIn: tail, of: archive),
            reach: Dictionary(tail.flatMap(\.reach), uniquingKeysWith: max))
    }

    /// What one of the newest batches says about the archive's end.
    private struct TailBatch {
        let number: UInt64
        var index: ArchiveIndex?
        var reach: [(StreamID, UInt64)] = []
        var damage: BackupError?
    }

    /// Newest first. It goes back to the last index, and through all batches that two uploaders have contested.
    private func readTail(of names: [BatchName], atMost count: Int) throws -> [TailBatch] {
        let contested = Uploader.firstContested(among: names.map(\.number)) ?? .max
        var tail: [TailBatch] = []
        var hasIndex = false
        for name in names.reversed().prefix(count) {
            if hasIndex, name.number < contested { break }
            let batch = try self.tailBatch(name)
            tail.append(batch)
            if batch.index != nil { hasIndex = true }
        }
        return tail
    }

    private func tailBatch(_ name: BatchName) throws -> TailBatch {
        do {
            let batch = try self.batch(name)
            let reach = batch.stretches.map { ($0.stream, $0.to.index) }
            return TailBatch(number: name.number, index: batch.index, reach: reach)
        } catch let error as BackupError where error.isDamage {
            return TailBatch(number: name.number, damage: error)
        }
    }

    /// The earliest batch after the last index that is corrupt or missing.
    private func firstDamage(afterIndexIn tail: [TailBatch], of archive: HistoryName) throws -> BackupError? {
        var damage: BackupError?
        var later = tail.first?.number ?? 0
        for batch in tail {
            if later - batch.number > 1, try self.lacks(batch.number + 1, of: archive) {
                damage = BackupError("batch \(batch.number + 1) is missing", isDamage: true)
            }
            if batch.index != nil { break }
            damage = batch.damage ?? damage
            later = batch.number
        }
        return damage
    }

    /// Lists again, because a listing can miss a batch that is stored meanwhile, and yet have the next.
    private func lacks(_ number: UInt64, of archive: HistoryName) throws -> Bool {
        try self.batches(of: archive, from: number).first?.number != number
    }

    // MARK: Damage

    /// The batches that an `ArchiveAudit` has found missing or corrupt, in order.
    package func damageNotes(of archive: HistoryName) throws -> [ClosedRange<UInt64>] {
        try self.store.list(.backups, NameRange(prefix: archive.damage)).keys.compactMap { name in
            guard let ends = name.removing(prefix: archive.damage)?.cut(at: "-"), let first = UInt64(ends.before),
                let last = UInt64(ends.after), first <= last
            else { return nil }
            return first...last
        }.sorted { ($0.lowerBound, $0.upperBound) < ($1.lowerBound, $1.upperBound) }
    }

    func replaceDamageNotes(_ old: [ClosedRange<UInt64>], by new: [ClosedRange<UInt64>], of archive: HistoryName) throws
    {
        func name(_ numbers: ClosedRange<UInt64>) -> String {
            "\(archive.damage)\(numbers.lowerBound)-\(numbers.upperBound)"
        }
        for numbers in new where !old.contains(numbers) { try self.store.put([], as: name(numbers), in: .backups) }
        for numbers in old where !new.contains(numbers) { try self.store.delete(name(numbers), in: .backups) }
    }

    // MARK: Promotion

    /// This stops a cluster, so it takes the seal's word, or for the empty marker of 0.8.0 that of a listing.
    package func isPromoted(_ archive: HistoryName) throws -> Bool {
        guard let bytes = try self.store.get(archive.marker, in: .backups, range: 0..<Self.maxMarkerBytes) else {
            return false
        }
        if self.unsealed(bytes, named: archive.marker) != nil { return true }
        guard let size = try self.store.list(.backups)[archive.marker] else { return false }
        guard size == 0 else { throw BackupError("backups/\(archive.marker) is corrupt", isDamage: true) }
        return true
    }

    package func markPromoted(_ archive: HistoryName) throws {
        if (try? self.isPromoted(archive)) != true { try self.put([], as: archive.marker, in: .backups) }
    }

    /// Includes one that a recovery has claimed, and whose cluster has stored nothing yet.
    package func lastHistory(of cluster: String) throws -> Int {
        let claims = try self.store.list(.backups).keys.compactMap {
            $0.removing(prefix: HistoryName.claim(of: cluster))
        }
        return claims.compactMap { UInt16($0) }.max().map { Int($0) } ?? 0
    }

    package func claim(_ archive: HistoryName) throws {
        try self.store.put([], as: HistoryName.claim(of: archive.series) + "\(archive.recoveries)", in: .backups)
    }

    /// What later batches hold, the recovered cluster lacks.
    package func noteRecovery(of archive: HistoryName, through batch: UInt64) throws {
        guard try self.lastRecoveredBatch(of: archive) != batch else { return }
        try self.store.put([], as: archive.receipt + "\(batch)", in: .backups)
    }

    package func lastRecoveredBatch(of archive: HistoryName) throws -> UInt64? {
        try self.store.list(.backups).keys.compactMap { $0.removing(prefix: archive.receipt).flatMap { UInt64($0) } }
            .max()
    }

    // MARK: Sealing

    private func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        try self.store.put(self.sealed(bytes, named: name), as: name, in: folder)
    }

    private func get(_ name: String, in folder: Folder) throws -> [UInt8] {
        try self.contents(of: self.store.get(name, in: folder, range: 0..<Self.maxObjectBytes), name, in: folder).get()
    }

    private func get(_ wave: [String], in folder: Folder) throws -> [Result<[UInt8], BackupError>] {
        zip(wave, try self.store.get(wave.map { ($0, 0..<Self.maxObjectBytes) }, in: folder)).map {
            self.contents(of: $1, $0, in: folder)
        }
    }

    private func contents(of object: [UInt8]?, _ name: String, in folder: Folder) -> Result<[UInt8], BackupError> {
        if let contents = object.flatMap({ self.unsealed($0, named: name) }) { return .success(contents) }
        return .failure(BackupError("\(folder)/\(name) is \(object == nil ? "missing" : "corrupt")", isDamage: true))
    }

    /// The sealed text begins with the name, so that nobody can pass one object off as another.
    func sealed(_ bytes: [UInt8], named name: String) -> [UInt8] {
        let plain = SpaceWriter.framed(Array(name.utf8)) + bytes
        let tag = self.seal.tag(of: plain)
        return [Manifest.archiveFormat] + tag + self.seal.crypt(plain, tag: tag)
    }

    func unsealed(_ bytes: [UInt8], named name: String) -> [UInt8]? {
        let tag = Array(bytes.dropFirst().prefix(Seal.tagBytes))
        let head = SpaceWriter.framed(Array(name.utf8))
        guard bytes.first == Manifest.archiveFormat, tag.count == Seal.tagBytes,
            let plain = self.seal.open(Array(bytes.dropFirst(1 + tag.count)), tag: tag), plain.starts(with: head)
        else { return nil }
        return Array(plain.dropFirst(head.count))
    }

    // MARK: Retention

    /// Deletes the batches and chunks that no remaining base leads to. In doubt it leaves them to the next sweep.
    func sweepArchives(in series: String, of owner: HistoryName?, at now: UInt32) throws {
        let listing = try self.listing()
        let names = listing.backups.filter { $0.isBase && BackupName.stem(of: $0.series) == series }
        let backups = try names.filter(\.isFinished).compactMap { try BaseBackup($0, in: self) }
        guard backups.count == names.count(where: \.isFinished), try listing == self.listing(),
            listing.beingRead(at: now).isSubset(of: listing.backups.map(\.id))
        else { return }
        let archives = Dictionary(grouping: backups, by: \.archive).sorted { $0.key.recoveries < $1.key.recoveries }
        for (archive, kept) in archives where archive == owner ?? archive {
            let first = kept.map(\.bases.firstBatch).min() ?? 0
            // The last index before them stays too.
            let margin = 2 * Uploader.indexDistance
            // A space is restored with the catalog of the same moment.
            let horizon = kept.flatMap(\.parts).filter { $0.base.stream == .system }.map(\.base.time).min()
            if first > margin {
                try self.pruneBatches(
                    of: archive, through: first - margin - 1, horizon: horizon ?? WallTime(nanoseconds: 0))
            }
            // A base that is being written counts on the chunks that it has found there.
            if names.allSatisfy(\.isFinished) {
                try StoredChunks(of: archive, in: self).sweep(before: first, keptBy: kept)
            }
        }
    }

    package func hasArchiveObjects(of archive: HistoryName) throws -> Bool {
        try [Folder.log, .chunks].contains {
            try !self.store.list($0, NameRange(prefix: "\(archive).", limit: 1)).isEmpty
        }
    }

    func deleteBatches(of archive: HistoryName, in numbers: ClosedRange<UInt64>) throws {
        try self.forEachPage(of: archive, in: numbers) { names in
            for name in names { try self.store.delete("\(name)", in: .log) }
            return true
        }
    }
}

/// The base of a group begins with the chunks that it may name: records that each hold a list, and an empty record.
extension SpaceWriter {
    package func write(chunkList ids: [ContentsID]) throws {
        if !ids.isEmpty { try self.write(Self.framed(ids.encoded)[...]) }
    }

    package func endChunkList(before head: SnapshotHead) throws {
        try self.write(Self.framed([])[...])
        try self.write(Self.framed(head.encoded)[...])
        try self.cut()
    }
}

extension SpaceReader {
    /// Leaves the reader at the snapshot's blocks.
    @discardableResult
    package func readChunkList(_ take: (ContentsID) -> Void) throws -> SnapshotHead {
        while case let record = try self.record(), !record.isEmpty { try [ContentsID](encoded: record).forEach(take) }
        return try SnapshotHead(encoded: self.record())
    }
}
