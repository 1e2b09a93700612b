internal import Replication

/// A noncurrent version or a delete marker.
struct HistoryEntry {
    var key: [UInt8]
    /// Higher for later versions: the version's number, or for the null version one that was taken when it entered the history.
    var rank: UInt64
    var file: UInt64
    var noncurrentSince: WallTime
}

extension HistoryEntry {
    init(_ place: [UInt8], _ value: [UInt8]) {
        let (key, number) = Key.keyAndNumber(place)
        self.init(
            key: key, rank: ~number, file: value.word(at: 0), noncurrentSince: WallTime(nanoseconds: value.word(at: 8)))
    }

    var place: [UInt8] { Key.history(self.key, rank: self.rank) }
    var encoded: [UInt8] { [UInt8](words: self.file, self.noncurrentSince.nanoseconds) }
}

/// Versioning. The tree of names holds current objects only, so listings, mounts and snapshots need not know of it. A key's other
/// versions are its *history*.
///
/// - A version that enters or leaves the history becomes another file with the same contents. So no snapshot names a file of the
///   history, and each of the two frees only its own references.
/// - If a key is not in the tree, its history is empty or begins with a delete marker.
extension FilesMachine {
    // MARK: Reading

    /// The newest first.
    func history(of key: [UInt8], below rank: UInt64 = .max, limit: Int) -> [HistoryEntry] {
        var entries: [HistoryEntry] = []
        self.forEach(in: Key.history(key), from: Key.history(key, rank: rank) + [0]) { place, value in
            entries.append(HistoryEntry(place, value))
            return entries.count < limit
        }
        return entries
    }

    func firstKeyWithHistory(from bound: [UInt8]) -> [UInt8]? {
        guard let (place, _) = self.map.first(from: Key.histories(bound)), place.starts(with: Key.histories([])) else {
            return nil
        }
        return Key.keyAndNumber(place).key
    }

    func rank(of version: VersionID, at key: [UInt8]) -> UInt64? {
        version == .null ? self.map[Key.nullRank(key)]?.word(at: 0) : version.number
    }

    private func historyEntry(_ version: VersionID, of key: [UInt8]) -> HistoryEntry? {
        guard let rank = self.rank(of: version, at: key) else { return nil }
        let place = Key.history(key, rank: rank)
        let entry = self.map[place].map { HistoryEntry(place, $0) }
        return entry.flatMap { self.record($0.file).version == version ? $0 : nil }
    }

    /// - Parameter version: nil for the latest, which may be a delete marker.
    func file(at key: [UInt8], version: VersionID?) -> (file: UInt64, isCurrent: Bool)? {
        if let file = self.names.file(at: key), version == nil || self.record(file).version == version {
            return (file, true)
        }
        let entry =
            if let version { self.historyEntry(version, of: key) } else { self.history(of: key, limit: 1).first }
        return entry.map { ($0.file, false) }
    }

    /// - Parameter file: any number.
    func isNoncurrentVersion(_ file: UInt64, of key: [UInt8]) -> Bool {
        guard self.versioning != nil, let record = self.map[Key.file(file)].map(FileRecord.init) else { return false }
        return !record.isDeleteMarker && self.historyEntry(record.version, of: key)?.file == file
    }

    // MARK: Adding versions

    /// S3 cannot name the overlong keys that come of renaming directories, so their versions could never be deleted.
    func keepsVersions(of key: [UInt8]) -> Bool { self.versioning != nil && Self.isKey(key) }

    /// Makes a new version the current one.
    func publish(_ body: FileBody, _ record: FileRecord, at key: [UInt8], time: WallTime) -> FileDescription {
        var record = record
        if self.keepsVersions(of: key) { record.version = self.makeWay(for: record, at: key, time: time) }
        return self.put(body, record, at: key)
    }

    /// To be called just before the key leaves the tree.
    @discardableResult
    func markDeleted(_ key: [UInt8], at time: WallTime) -> ObjectNotes {
        guard self.keepsVersions(of: key) else { return ObjectNotes() }
        var marker = FileRecord()
        marker.modified = time
        marker.isDeleteMarker = true
        marker.version = self.makeWay(for: marker, at: key, time: time)
        self.addToHistory(.extents([]), marker, at: key, time: time)
        return ObjectNotes(version: marker.version, isDeleteMarker: true)
    }

    /// Makes the latest version noncurrent, and returns the ID of its successor.
    func makeWay(for successor: FileRecord, at key: [UInt8], time: WallTime) -> VersionID {
        let isSuspended = self.versioning == .suspended
        if let file = self.names.file(at: key) {
            var record = self.record(file)
            if !successor.continues(record), !(isSuspended && record.version == .null) {
                record.isDraft = false
                record.inode = InodeRecord()
                if case let moved = self.names.lastMove(along: key), moved > record.asObject().modified {
                    record.arrived = moved
                }
                self.addToHistory(self.share(file), record, at: key, time: time)
            }
        } else if var marker = self.history(of: key, limit: 1).first {
            marker.noncurrentSince = time
            self.map[marker.place] = marker.encoded
        }
        guard isSuspended else { return VersionID(number: self.newFile()) }
        if let null = self.historyEntry(.null, of: key) { self.drop(self.detach(null)) }
        return .null
    }

    private func addToHistory(_ body: FileBody, _ record: FileRecord, at key: [UInt8], time: WallTime) {
        let file = self.newFile()
        _ = self.store(record, body, as: file)
        let isNull = record.version == .null
        let entry = HistoryEntry(
            key: key, rank: isNull ? file : record.version.number, file: file, noncurrentSince: time)
        self.map[entry.place] = entry.encoded
        if isNull { self.map[Key.nullRank(key)] = [UInt8](words: entry.rank) }
    }

    // MARK: Removing versions

    /// Takes an entry out of the history. The caller owns its file.
    func detach(_ entry: HistoryEntry) -> UInt64 {
        self.map[entry.place] = nil
        if self.record(entry.file).version == .null { self.map[Key.nullRank(entry.key)] = nil }
        return entry.file
    }

    /// Removes a version permanently. If it was the latest, the one before it takes its place.
    func remove(_ version: VersionID, of key: [UInt8], _ condition: Condition) throws(FilesReply.Refusal) -> ObjectNotes
    {
        let found = self.file(at: key, version: version)
        let isMarker = found.map { self.record($0.file).isDeleteMarker } ?? false
        try self.check(condition, of: isMarker ? nil : found?.file)
        let isCurrent = found?.isCurrent == true
        if !isCurrent, let entry = self.historyEntry(version, of: key) { self.drop(self.detach(entry)) }
        let heir = self.history(of: key, limit: 1).first.flatMap { self.record($0.file).isDeleteMarker ? nil : $0 }
        // Removing the name first would take its directories along, and bring them back as others, without their attributes.
        if isCurrent, heir == nil || !self.sharesFiles { self.removeName(key) }
        if let heir, isCurrent || self.names.file(at: key) == nil {
            let record = self.record(heir.file)
            _ = self.put(self.takeOver(self.detach(heir)), record, at: key)
        }
        return ObjectNotes(version: version, isDeleteMarker: isMarker)
    }
}
