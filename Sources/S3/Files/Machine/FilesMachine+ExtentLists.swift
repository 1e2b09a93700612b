internal import Replication

// In the state's map:
//
//     C                            from now on lists are counted
//     C owner(8)                   ListUse, of a list that several files have
//     A owner(8)                   a list that no file has any more, and whose extents are still to go

extension Key {
    fileprivate static let countsLists: [UInt8] = [0x43]
    fileprivate static func listUse(_ owner: UInt64) -> [UInt8] { Self.countsLists + Self.number(owner) }
    fileprivate static let abandonedLists: [UInt8] = [0x41]
    fileprivate static func abandonedList(_ owner: UInt64) -> [UInt8] { Self.abandonedLists + Self.number(owner) }
    static func extents(of owner: UInt64) -> [UInt8] { Self.extents + Self.number(owner) }

    private static func number(_ word: UInt64) -> [UInt8] { [UInt8](words: word.byteSwapped) }
}

/// The contents of a file that is about to be stored.
enum FileBody {
    /// Each has a reference to its chunk.
    case extents([Extent])
    /// Extents that are filed under `owner` already. The new file is counted among the list's files.
    case list(owner: UInt64, size: UInt64, holeBytes: UInt64)
}

/// Who has a list of extents.
private struct ListUse {
    var otherFiles: UInt64 = 0
    /// The handles among its files.
    var readers: UInt64 = 0
}

extension OrderedMap {
    fileprivate subscript(useOfList owner: UInt64) -> ListUse {
        get {
            self[Key.listUse(owner)].map { ListUse(otherFiles: $0.word(at: 0), readers: $0.word(at: 8)) } ?? ListUse()
        }
        set {
            let isPlain = newValue.otherFiles == 0 && newValue.readers == 0
            self[Key.listUse(owner)] = isPlain ? nil : [UInt8](words: newValue.otherFiles, newValue.readers)
        }
    }

    /// Whether the list's extents have to stay where they are. Its readers have been told where that is.
    func hasReaders(ofList owner: UInt64) -> Bool { self[useOfList: owner].readers > 0 }
}

/// A file with several extents has them in a *list*. From `Feature.countedExtents` on, files share a list by a count, and a list
/// that has lost its last file goes in slices. So a reader, a rename, a copy or a deletion costs the same for a file of any size.
extension FilesMachine {
    /// Extents that go with their file, and extents of abandoned lists that go with each entry.
    static let freedAtOnce = 16
    private static let freedByEntry = 1024

    /// Entries without a command have no version, so the state remembers this one.
    var countsLists: Bool { self.map[Key.countsLists] != nil }

    /// Before each command. A bucket that has never had a list is left as it is.
    func noteVersionForLists(_ version: UInt16) {
        guard version >= Feature.countedExtents.version, !self.countsLists, self.hasKey(under: Key.extents) else {
            return
        }
        self.map[Key.countsLists] = [1]
    }

    func hasKey(under prefix: [UInt8]) -> Bool { self.map.first(from: prefix)?.key.starts(with: prefix) ?? false }

    /// The owner of the file's list, if it has one and lists are counted.
    func countedList(of file: UInt64, _ record: FileRecord) -> UInt64? {
        guard record.extent == nil, record.size > 0, self.countsLists else { return nil }
        return record.inode.extentsOwner ?? file
    }

    // MARK: Sharing

    /// All of a file's contents, for another file.
    func share(_ file: UInt64) -> FileBody {
        let record = self.record(file)
        guard let owner = self.countedList(of: file, record) else {
            return .extents(self.share(file, from: 0, length: record.size))
        }
        self.map[useOfList: owner].otherFiles += 1
        return .list(owner: owner, size: record.size, holeBytes: record.inode.holeBytes)
    }

    /// The file goes, and another one is to have its contents.
    func takeOver(_ file: UInt64) -> FileBody {
        let record = self.record(file)
        guard let owner = self.countedList(of: file, record) else { return .extents(self.forget(file)) }
        self.map[Key.file(file)] = nil
        return .list(owner: owner, size: record.size, holeBytes: record.inode.holeBytes)
    }

    func isShared(list owner: UInt64) -> Bool { self.map[useOfList: owner].otherFiles > 0 }

    /// Gives one of a shared list's files a list of its own, which it may edit. Returns the new owner. O(extents).
    func separate(list owner: UInt64) -> UInt64 {
        let own = self.newFile()
        self.forEach(in: Key.extents(of: owner)) { key, value in
            self.map[Key.extent(own, end: Key.number(in: key, from: 9))] = value
            self.retain(Extent(value).chunk)
            return true
        }
        self.map[useOfList: owner].otherFiles -= 1
        return own
    }

    func addReader(ofList owner: UInt64) { self.map[useOfList: owner].readers += 1 }
    func removeReader(ofList owner: UInt64) { self.map[useOfList: owner].readers -= 1 }

    // MARK: Freeing

    /// One file lets go of the list.
    func release(list owner: UInt64) {
        guard !self.isShared(list: owner) else { return self.map[useOfList: owner].otherFiles -= 1 }
        self.freeExtents(of: owner, atMost: Self.freedAtOnce)
        if self.hasKey(under: Key.extents(of: owner)) { self.map[Key.abandonedList(owner)] = [1] }
    }

    var hasAbandonedLists: Bool { self.hasKey(under: Key.abandonedLists) }

    /// At the end of each entry.
    func freeAbandonedLists() {
        var left = Self.freedByEntry
        self.forEach(in: Key.abandonedLists) { key, _ in
            let owner = Key.number(in: key, from: 1)
            left -= self.freeExtents(of: owner, atMost: left)
            if !self.hasKey(under: Key.extents(of: owner)) { self.map[key] = nil }
            return left > 0
        }
    }

    /// Returns how many went.
    @discardableResult
    private func freeExtents(of owner: UInt64, atMost limit: Int) -> Int {
        var count = 0
        self.forEach(in: Key.extents(of: owner)) { key, value in
            self.map[key] = nil
            self.release(Extent(value).chunk)
            count += 1
            return count < limit
        }
        return count
    }
}
