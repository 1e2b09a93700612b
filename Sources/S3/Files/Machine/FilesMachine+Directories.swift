internal import Replication

/// Kept among the names, so that snapshots have it.
struct DirectoryStatus {
    var touched: UInt64 = 0
    /// Two, and one for each subdirectory. 1 means "not counted": the directory is older than the counting.
    var links: UInt64
}

extension NameTree {
    func status(of directory: UInt64) -> DirectoryStatus {
        self.map[Key.directoryStatus(directory)].map { DirectoryStatus(touched: $0.word(at: 0), links: $0.word(at: 8)) }
            ?? DirectoryStatus(links: self.holdsAnything(directory) ? 1 : 2)
    }
}

/// The times and link counts of directories, and the way from a directory back to its key.
extension FilesMachine {
    /// Adds, replaces or removes a name in the living tree.
    func setEntry(_ directory: UInt64, _ name: ArraySlice<UInt8>, _ entry: DirectoryEntry?) {
        defer { self.setName(Key.entry(directory, name), entry?.encoded) }
        guard let time = self.inodeTime else { return }
        var status = self.names.status(of: directory)
        if name.last == NameTree.slash {
            let old = self.names.entry(directory, name)
            guard old?.directory != entry?.directory else { return }
            if status.links > 1, old == nil { status.links += 1 }
            if status.links > 2, entry == nil { status.links -= 1 }
        }
        status.touched = max(status.touched, time.nanoseconds)
        self.setStatus(status, of: directory)
    }

    func setTouched(_ time: UInt64, of directory: UInt64) {
        self.setStatus(DirectoryStatus(touched: time, links: self.names.status(of: directory).links), of: directory)
    }

    private func setStatus(_ status: DirectoryStatus, of directory: UInt64) {
        self.setName(Key.directoryStatus(directory), [UInt8](words: status.touched, status.links))
    }

    /// - Parameter directory: one that was removed, or 0.
    func forgetDirectory(_ directory: UInt64) {
        guard directory != 0, self.inodeTime != nil else { return }
        self.setName(Key.directoryStatus(directory), nil)
        self.map[Key.parent(directory)] = nil
    }

    /// Records the place of each directory in a key, and returns that of its last name.
    @discardableResult
    func notePlaces(along key: [UInt8]) -> [UInt8] {
        var directory = NameTree.root
        var place: [UInt8] = []
        for name in NameTree.names(in: key) {
            place = [UInt8](words: directory) + name
            guard name.last == NameTree.slash, let entry = self.names.entry(directory, name) else { break }
            directory = entry.directory
            if self.map[Key.parent(directory)] != place { self.map[Key.parent(directory)] = place }
        }
        return place
    }

    /// - Parameter place: from `notePlaces`.
    func key(at place: [UInt8]) -> [UInt8] {
        sequence(first: place) { self.map[Key.parent($0.word(at: 0))] }.reversed().flatMap { $0.dropFirst(8) }
    }
}
