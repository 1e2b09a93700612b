internal import Replication

/// One name of an inode, with the file that has it.
struct Link {
    var file: UInt64
    /// Empty for an open file that has lost its last name.
    var key: [UInt8]
}

/// Inodes. Each name still has a file of its own, and the files of one inode share their contents by reference. So snapshots, versions
/// and S3 need not know of links. The state *tracks* the links of an inode only while it is open, is displaced or has
/// several.
extension FilesMachine {
    static let maxLinks = 1000

    func inode(of file: UInt64) -> UInt64 { self.record(file).inode.number ?? file }

    /// Empty unless the inode is tracked.
    func links(of inode: UInt64, limit: Int = .max) -> [Link] {
        var links: [Link] = []
        self.forEach(in: Key.links(of: inode)) { key, place in
            links.append(Link(file: Key.number(in: key, from: 9), key: self.key(at: place)))
            return links.count < limit
        }
        return links
    }

    /// At least one. Not for directories.
    func links(at address: InodeAddress, limit: Int = .max) throws(FilesReply.Refusal) -> [Link] {
        // A `chmod` of a name that has just been given to another file must not change the one that had it.
        let goesByName = address.route == nil && self.isOnlyDisplaced(address.inode)
        let tracked = goesByName ? [] : self.links(of: address.inode, limit: limit)
        return tracked.isEmpty ? [try self.link(named: self.following(address), in: self.names)] : tracked
    }

    func link(named address: InodeAddress, in names: NameTree) throws(FilesReply.Refusal) -> Link {
        guard address.key.last != NameTree.slash, let file = names.file(at: address.key),
            self.inode(of: file) == address.inode
        else { throw .changed }
        return Link(file: file, key: address.key)
    }

    func track(_ link: Link, of inode: UInt64) {
        self.map[Key.link(inode, link.file)] = link.key.isEmpty ? [UInt8](words: 0) : self.notePlaces(along: link.key)
    }

    /// - Returns: whether the file was tracked.
    func untrack(_ file: UInt64, of inode: UInt64) -> Bool {
        guard self.map[Key.link(inode, file)] != nil else { return false }
        self.map[Key.link(inode, file)] = nil
        return true
    }

    /// An inode goes when it has no name and no lease has it open.
    func untrackIfIdle(_ inode: UInt64) {
        guard !self.isOpen(inode), case let links = self.links(of: inode, limit: 2), links.count == 1 else { return }
        self.map[Key.link(inode, links[0].file)] = nil
        if links[0].key.isEmpty { self.drop(links[0].file) }
    }

    /// To be called when a file loses its name, by whatever command.
    func removeLink(_ file: UInt64, _ record: FileRecord) {
        let inode = record.inode.number ?? file
        guard let time = self.inodeTime, self.untrack(file, of: inode) else { return }
        if self.links(of: inode, limit: 1).isEmpty {
            self.endLingeringLeases(on: inode)
            var orphan = record
            orphan.inode.number = inode
            let kept = self.newFile()
            _ = self.store(orphan, self.share(file), as: kept)
            self.track(Link(file: kept, key: []), of: inode)
        }
        self.countLinks(of: inode, at: time)
        self.untrackIfIdle(inode)
    }

    func addLink(to address: InodeAddress, at key: [UInt8], time: WallTime) throws(FilesReply.Refusal) -> FilesReply {
        let links = try self.links(at: address)
        guard !links[0].key.isEmpty else { throw .noSuchKey }
        guard key.last != NameTree.slash else { throw .malformed }
        try self.checkIsFree(key)
        guard links.count < Self.maxLinks else { throw .limitReached }
        var record = self.record(links[0].file)
        record.inode.number = address.inode
        record.isDraft = false
        if self.sharesFiles { record.arrived = time }
        let file = self.publish(self.share(links[0].file), record, at: key, time: time).number
        for link in [links[0], Link(file: file, key: key)] { self.track(link, of: address.inode) }
        self.countLinks(of: address.inode, at: time)
        return .written(self.status(of: file))
    }

    /// Gives all names of a tracked inode their number, and a new ctime.
    func countLinks(of inode: UInt64, at time: WallTime) {
        let links = self.links(of: inode)
        for link in links {
            self.amend(link) {
                $0.inode.links = link.key.isEmpty ? 0 : UInt64(links.count)
                $0.inode.changed = time.nanoseconds
            }
        }
    }

    // MARK: Changing a link's file

    /// Changes the record alone, in place unless a snapshot has it.
    @discardableResult
    func amend(_ link: Link, _ change: (inout FileRecord) -> Void) -> UInt64 {
        guard link.key.isEmpty || !self.isInSnapshot(link.file) else { return self.revise(link, change) }
        var record = self.record(link.file)
        change(&record)
        self.map[Key.file(link.file)] = record.encoded
        self.recordChange(at: link.key)
        return link.file
    }

    /// Replaces the file by one with a new number. That takes over the extents without visiting them, or shares them with a snapshot.
    ///
    /// - Parameter change: may splice extents.
    func revise(_ link: Link, _ change: (inout FileRecord) -> Void) -> UInt64 {
        var record = self.record(link.file)
        let (file, inode, oldSize) = (self.newFile(), record.inode.number ?? link.file, record.size)
        if !link.key.isEmpty, self.leaveToSnapshots(link.file, link.key) {
            record = self.store(record, self.share(link.file), as: file)
            record.inode.extentsOwner = record.inode.extentsOwner ?? file
        } else {
            record.inode.extentsOwner = record.inode.extentsOwner ?? link.file
            self.map[Key.file(link.file)] = nil
        }
        record.inode.number = inode
        change(&record)
        self.map[Key.file(file)] = record.encoded
        if self.untrack(link.file, of: inode) { self.track(Link(file: file, key: link.key), of: inode) }
        if let (directory, name) = self.names.place(of: link.key), var entry = self.names.entry(directory, name) {
            entry.file = file
            self.setName(Key.entry(directory, name), entry.encoded)
            self.fileBytes = self.fileBytes &- oldSize &+ record.size
        }
        return file
    }
}
