internal import Replication

/// All names as they were at one instant. The files are where all others are: each is kept while a snapshot names it.
struct Snapshot {
    var description: SnapshotDescription
    var names: NameTree
    /// Bytes of names that no newer tree shares.
    var ownBytes = 0

    /// Files with lower numbers had been made, and no other.
    var number: UInt64 { self.description.number }
}

/// Files never change, and get their only name when they are made. So a snapshot names a file if that was made before it and lost
/// its name after it, and nobody has to count or search: who loses a file's name notes the newest snapshot, and with a snapshot go
/// those that were noted for it or later, up to the next one, unless the one before it is younger than they are.
extension FilesMachine: SnapshottingState {
    package func commandToSnapshot(as label: String) -> [UInt8] { FilesCommand.snapshot(label: label).encoded }

    static let maxSnapshots = 1000
    static let maxLabelLength = 100
    /// Files, and pieces of them, that go with one entry of the log: dropping a snapshot may let go of millions.
    static let maxReleased = 200

    /// A part of a bucket's name, as clients take it.
    static func isLabel(_ label: String) -> Bool {
        (1...Self.maxLabelLength).contains(label.utf8.count)
            && label.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }

    /// The names of a snapshot, or those of now: 0.
    func tree(_ snapshot: UInt64) throws(FilesReply.Refusal) -> NameTree {
        if snapshot == 0 { return self.names }
        let at = self.firstSnapshot(after: snapshot - 1)
        guard at < self.snapshots.count, self.snapshots[at].number == snapshot else { throw .noSuchSnapshot }
        return self.snapshots[at].names
    }

    private func firstSnapshot(after number: UInt64) -> Int {
        firstIndex(below: self.snapshots.count) { self.snapshots[$0].number > number }
    }

    func takeSnapshot(_ label: String, at time: WallTime) throws(FilesReply.Refusal) -> FilesReply {
        guard Self.isLabel(label) else { throw .malformed }
        guard !self.snapshots.contains(where: { $0.description.label == label }) else { throw .snapshotExists }
        guard self.snapshots.count < Self.maxSnapshots else { throw .tooManySnapshots }
        self.lastNumber += 1
        let description = SnapshotDescription(
            number: self.lastNumber, label: label, taken: time, files: self.fileCount, bytes: self.fileBytes)
        self.snapshots.append(Snapshot(description: description, names: self.names))
        return .snapshots([description])
    }

    func dropSnapshot(_ label: String) throws(FilesReply.Refusal) -> FilesReply {
        guard let at = self.snapshots.firstIndex(where: { $0.description.label == label }) else {
            throw .noSuchSnapshot
        }
        let snapshot = self.snapshots.remove(at: at)
        let before = at > 0 ? self.snapshots[at - 1].number : 0
        let next = at < self.snapshots.count ? self.snapshots[at].number : self.lastNumber + 1
        self.map[Key.dropped(snapshot.number)] = [UInt8](words: snapshot.number, before, next)
        if at > 0 { self.countOwnBytes(of: at - 1) }
        return .snapshots([snapshot.description])
    }

    func countOwnBytes(of at: Int) {
        let newer = at + 1 < self.snapshots.count ? self.snapshots[at + 1].names : self.names
        self.snapshots[at].ownBytes = self.snapshots[at].names.map.ownBytes(besides: newer.map)
    }

    /// All changes of the living tree's names.
    func setName(_ key: [UInt8], _ value: [UInt8]?) {
        if let newest = self.snapshots.last {
            let bytes = self.names.map.sharedBytes(at: key, with: newest.names.map)
            self.snapshots[self.snapshots.count - 1].ownBytes += bytes
        }
        self.names.map[key] = value
        self.recordChange(ofName: key, to: value)
    }

    /// Whether a snapshot names the file, which has just lost its name: then it stays.
    func leaveToSnapshots(_ file: UInt64, _ key: [UInt8]) -> Bool {
        guard self.isInSnapshot(file), let newest = self.snapshots.last else { return false }
        self.map[Key.kept(by: newest.number, file)] = key
        return true
    }

    /// Of a file that has a name.
    func isInSnapshot(_ file: UInt64) -> Bool { file < self.snapshots.last?.number ?? 0 }

    /// Whether files are still to go with a snapshot that was dropped, or extents with their files.
    var hasFilesToRelease: Bool { self.hasKey(under: Key.droppedSnapshots) || self.hasAbandonedLists }

    /// Lets go of some of what only dropped snapshots named.
    func releaseFiles() {
        guard let (key, value) = self.map.first(from: Key.droppedSnapshots), key.first == Key.droppedSnapshots[0] else {
            return
        }
        var noted = value.word(at: 0)
        let (before, end) = (value.word(at: 8), value.word(at: 16))
        var left = Self.maxReleased
        while left > 0 {
            // Older ones belong to the snapshot before it.
            let next = self.map.first(from: Key.kept(by: noted, before))
            guard let found = next?.key, found.first == Key.keptFiles[0], Key.number(in: found, from: 1) < end else {
                self.map[key] = nil
                return
            }
            let file = Key.number(in: found, from: 9)
            noted = Key.number(in: found, from: 1)
            left -= 1
            guard file > before else { continue }
            let record = self.record(file)
            left -= self.countedList(of: file, record) == nil ? self.extents(of: file, record).count : Self.freedAtOnce
            self.map[found] = nil
            self.drop(file)
        }
        self.map[key] = [UInt8](words: noted, before, end)
    }

    // MARK: What they hold

    /// The snapshots that name a file which has no name any more, in order.
    func snapshots(naming file: UInt64, notedFor noted: UInt64) -> Range<Int> {
        let first = self.firstSnapshot(after: file)
        return first..<max(first, self.firstSnapshot(after: noted))
    }

    /// Of the next files that only snapshots name: how many bytes there are, and how many of them in one snapshot alone.
    func keptBytes(after position: [UInt8], limit: Int) -> FilesReply {
        var kept = FilesReply.KeptFiles()
        var left = limit
        var last: [UInt8] = []
        self.forEach(in: Key.keptFiles, from: Key.keptFiles + position + [0]) { key, _ in
            guard left > 0 else {
                kept.next = last
                return false
            }
            left -= 1
            last = Array(key.dropFirst())
            let file = Key.number(in: key, from: 9)
            let names = self.snapshots(naming: file, notedFor: Key.number(in: key, from: 1))
            guard !names.isEmpty else { return true }
            let size = self.record(file).size
            kept.bytes &+= size
            if names.count == 1 { kept.alone[self.snapshots[names.lowerBound].number, default: 0] &+= size }
            return true
        }
        return .kept(kept)
    }
}
