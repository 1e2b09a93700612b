internal import Replication

/// Kept among the names, so that snapshots have it.
struct DirectoryStatus {
    var touched: UInt64 = 0
    /// Two, and one for each subdirectory. 1 means "not counted": the directory is older than the counting.
    var links: UInt64
    /// When it was last renamed.
    var moved = WallTime.never

    var encoded: [UInt8] {
        [UInt8](words: self.touched, self.links) + (self.moved == .never ? [] : [UInt8](words: self.moved.nanoseconds))
    }
}

extension DirectoryStatus {
    init(_ bytes: [UInt8]) {
        self.init(touched: bytes.word(at: 0), links: bytes.word(at: 8))
        if bytes.count > 16 { self.moved = WallTime(nanoseconds: bytes.word(at: 16)) }
    }
}

extension NameTree {
    func status(of directory: UInt64) -> DirectoryStatus {
        self.map[Key.directoryStatus(directory)].map { DirectoryStatus($0) }
            ?? DirectoryStatus(links: self.holdsAnything(directory) ? 1 : 2)
    }

    func lastMove(of directory: UInt64) -> WallTime {
        self.map[Key.directoryStatus(directory)].map { DirectoryStatus($0).moved } ?? .never
    }

    /// Those of objects that the directory has lost.
    func keptAttributes(of directory: UInt64) -> DirectoryAttributes {
        DirectoryAttributes(in: self.map[Key.directoryAttributes(directory)] ?? [])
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
        var status = self.names.status(of: directory)
        status.touched = time
        self.setStatus(status, of: directory)
    }

    func setMoved(_ time: WallTime, of directory: UInt64) {
        var status = self.names.status(of: directory)
        status.moved = time
        self.setStatus(status, of: directory)
    }

    /// Leaves the attributes in an object's metadata to the directory of that key, if there is one.
    func keepAttributes(in metadata: [UInt8], at key: [UInt8]) {
        guard self.sharesFiles, key.last == NameTree.slash, let directory = self.names.directory(at: key) else {
            return
        }
        let all = DirectoryAttributes(in: self.names.keptAttributes(of: directory).filling(metadata))
        if let encoded = all.encoded { self.setName(Key.directoryAttributes(directory), encoded) }
    }

    func forgetAttributes(of directory: UInt64) {
        let key = Key.directoryAttributes(directory)
        if self.names.map[key] != nil { self.setName(key, nil) }
    }

    private func setStatus(_ status: DirectoryStatus, of directory: UInt64) {
        self.setName(Key.directoryStatus(directory), status.encoded)
    }

    /// - Parameter directory: one that was removed, or 0.
    func forgetDirectory(_ directory: UInt64) {
        guard directory != 0, self.inodeTime != nil else { return }
        self.setName(Key.directoryStatus(directory), nil)
        self.forgetAttributes(of: directory)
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

    /// The same address with the key that its directories have now. A directory without a recorded place was never
    /// renamed, so it still has its name in the one above it.
    func following(_ address: InodeAddress) throws(FilesReply.Refusal) -> InodeAddress {
        guard let route = address.route else { return address }
        let names = NameTree.names(in: address.key)
        guard route.count <= names.count else { throw .malformed }
        for (directory, name) in zip(route, names).reversed() {
            guard let place = self.map[Key.parent(directory)] else { continue }
            return InodeAddress(address.inode, key: self.key(at: place) + address.key[name.endIndex...])
        }
        return address
    }

    /// - Parameter directory: the number that the key's directory must have, if any.
    func check(_ key: [UInt8], liesIn directory: UInt64?) throws(FilesReply.Refusal) {
        guard directory == nil || self.names.place(of: key)?.directory == directory else { throw .changed }
    }

    /// - Parameter place: from `notePlaces`.
    func key(at place: [UInt8]) -> [UInt8] {
        sequence(first: place) { self.map[Key.parent($0.word(at: 0))] }.reversed().flatMap { $0.dropFirst(8) }
    }
}
