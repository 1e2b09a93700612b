internal import Replication

/// What file systems ask for, and S3 has no word for.
extension FilesMachine {
    private func entry(
        _ name: ArraySlice<UInt8>, _ entry: DirectoryEntry, of directory: UInt64, in names: NameTree
    ) -> FilesReply.Entry {
        let file = entry.file == 0 ? nil : self.record(entry.file).description(entry.file)
        let number =
            name.last == NameTree.slash ? entry.directory : names.entry(directory, name + [NameTree.slash])?.directory
        return FilesReply.Entry(name: Array(name), directory: number ?? 0, file: file)
    }

    func find(_ name: [UInt8], of key: [UInt8], in names: NameTree) -> [FilesReply.Entry] {
        names.directory(at: key).map { self.find(name, of: $0, in: names) } ?? []
    }

    func find(_ name: [UInt8], of directory: UInt64, in names: NameTree) -> [FilesReply.Entry] {
        [name[...], name + [NameTree.slash]].compactMap { name in
            names.entry(directory, name).map { self.entry(name, $0, of: directory, in: names) }
        }
    }

    func entries(
        of key: [UInt8], in names: NameTree, after: [UInt8], limit: Int
    ) throws(FilesReply.Refusal) -> FilesReply {
        guard let directory = names.directory(at: key) else { throw .noSuchKey }
        return self.entries(of: directory, in: names, after: after, limit: limit)
    }

    func entries(of directory: UInt64, in names: NameTree, after: [UInt8], limit: Int) -> FilesReply {
        let prefix = Key.entries(directory)
        var entries: [FilesReply.Entry] = []
        var room = Self.maxListedMetadata
        var next = prefix + after + (after.isEmpty ? [] : [0])
        while let (found, value) = names.map.first(from: next), found.starts(with: prefix) {
            guard entries.count < limit, room > 0 else { return .entries(entries, isTruncated: true) }
            let name = found[prefix.count...]
            entries.append(self.entry(name, DirectoryEntry(value, name: name), of: directory, in: names))
            room -= entries.last?.file?.metadata.count ?? 0
            next = found + [0]
        }
        return .entries(entries, isTruncated: false)
    }

    /// Entries in one reply.
    static let maxListed = 1000
    /// Bytes in one reply.
    private static let maxListedMetadata = 1 << 20
    /// Files examined by one query.
    private static let maxLocated = 1000

    /// There is no index from inodes to names: only a commit that finds its file renamed needs one.
    func locate(_ inode: UInt64, from start: [UInt8]) -> FilesReply.Page {
        var walk = self.names.walk(from: start)
        var examined = 0
        while let (key, number) = self.names.next(&walk) {
            guard examined < Self.maxLocated else { return FilesReply.Page(next: key) }
            examined += 1
            let file = self.record(number).description(number)
            if file.inode == inode, key.last != NameTree.slash {
                return FilesReply.Page(items: [.object(key: key, file)])
            }
        }
        return FilesReply.Page()
    }

    /// The entry of a name that is to go, or to change; `number` says that it is still the one that somebody saw.
    private func entry(
        at key: [UInt8], number: UInt64
    ) throws(FilesReply.Refusal) -> (directory: UInt64, name: ArraySlice<UInt8>, entry: DirectoryEntry) {
        guard let (directory, name) = self.names.place(of: key), let entry = self.names.entry(directory, name) else {
            throw .noSuchKey
        }
        guard number == (entry.directory == 0 ? entry.file : entry.directory) else { throw .changed }
        return (directory, name, entry)
    }

    func unlink(_ key: [UInt8], number: UInt64, at time: WallTime) throws(FilesReply.Refusal) {
        let (directory, name, entry) = try self.entry(at: key, number: number)
        if entry.directory != 0, self.names.holdsAnything(entry.directory) { throw .notEmpty }
        if entry.file != 0 {
            self.markDeleted(key, at: time)
            self.lose(entry.file, key)
        }
        self.setEntry(directory, name, nil)
        self.forgetDirectory(entry.directory)
    }

    func rename(_ key: [UInt8], number: UInt64, to newKey: [UInt8], at time: WallTime) throws(FilesReply.Refusal)
        -> FilesReply
    {
        let isDirectory = key.last == NameTree.slash
        guard Self.isKey(newKey), isDirectory == (newKey.last == NameTree.slash) else { throw .malformed }
        let (directory, name, entry) = try self.entry(at: key, number: number)
        guard key != newKey else { return .done }
        guard isDirectory else {
            // A file has one name for as long as it lives, which is what snapshots go by: this makes another, with its contents.
            var record = self.record(entry.file)
            record.isDraft = false
            if self.sharesFiles { record.arrived = time }
            let inode = self.inode(of: entry.file)
            // As in POSIX, both names stay if they are links of one inode.
            guard self.names.file(at: newKey).map(self.inode(of:)) != inode else { return .done }
            if self.inodeTime != nil { (record.inode.number, record.inode.changed) = (inode, time.nanoseconds) }
            let file = self.publish(self.share(entry.file), record, at: newKey, time: time)
            if self.untrack(entry.file, of: inode) || self.mayHaveUnknownOpens {
                self.track(Link(file: file.number, key: newKey), of: inode)
            }
            self.markDeleted(key, at: time)
            self.lose(entry.file, key)
            self.setEntry(directory, name, nil)
            if self.sharesFiles, record.inode.links > 1 { self.countLinks(of: inode, at: time) }
            return .written(file)
        }
        guard !newKey.starts(with: key) else { throw .insideItself }
        guard self.versioning == nil else { throw .keepsVersions }
        // What is in a directory goes by its number, so nothing below changes.
        if let (newDirectory, newName) = self.names.place(of: newKey),
            let old = self.names.entry(newDirectory, newName)
        {
            if self.names.holdsAnything(old.directory) { throw .notEmpty }
            if old.file != 0 { self.lose(old.file, newKey) }
            self.forgetDirectory(old.directory)
        }
        self.setEntry(directory, name, nil)
        let (newDirectory, newName) = self.makeDirectories(above: newKey)
        self.setEntry(newDirectory, newName, entry)
        if self.sharesFiles { self.setMoved(time, of: entry.directory) }
        if self.sharesFiles || self.map[Key.parent(entry.directory)] != nil { self.notePlaces(along: newKey) }
        if self.inodeTime != nil, entry.file != 0 {
            self.amend(Link(file: entry.file, key: newKey)) { $0.inode.changed = time.nanoseconds }
        }
        return .done
    }
}
