internal import Replication

/// The commands and queries of mounts that know inodes.
extension FilesMachine {
    func carryOut(_ command: InodeCommand, lease: UInt64, at time: WallTime) throws(FilesReply.Refusal) -> FilesReply {
        if command == .beginLease || command == .beginReportingLease { try self.beginLease(lease) }
        if command == .resumeLease { try self.resumeLease(lease, at: time) }
        if lease != MountLease.unfenced { try self.renewLease(lease, at: time) }
        switch command {
        case .beginLease, .renewLease, .resumeLease: break
        case .keepLocks: self[lease: lease]?.keepsLocks = true
        case .describeRoot(let lines): return try self.describeRoot(lines)
        case .beginReportingLease: self.noteSeen(self.lastNumber, by: lease)
        case .report(let mark, let claims): return try self.report(claims, seen: mark, by: lease)
        case .endLease: self.endLease(lease)
        case .open(let address, let serial, let byName):
            return .written(self.status(of: try self.open(address, serial: serial, byName: byName, lease: lease)))
        case .release(let holds): try self.releaseHolds(holds, of: lease)
        case .lock(let inode, let lock):
            guard lock.lease == lease else { throw .malformed }
            return try self.lock(inode, lock)
        case .create(let key, let tag, let metadata, let contents, let serial, let directory):
            try self.check(key, liesIn: directory)
            var record = FileRecord()
            record.modified = time
            record.tag = tag
            record.metadata = metadata
            record.isDraft = self.versioning != nil
            return .written(try self.create(key, record, contents, serial: serial, lease: lease))
        case .patch(let patch): return try self.patch(patch, at: time)
        case .link(let address, let key, let directory):
            try self.check(key, liesIn: directory)
            return try self.addLink(to: address, at: key, time: time)
        case .unlink(let key, let directory):
            try self.check(key, liesIn: directory)
            try self.unlink(key, number: self.number(at: key), at: time)
        case .rename(let key, let newKey, let mayReplace, let directory, let newDirectory):
            try self.check(key, liesIn: directory)
            try self.check(newKey, liesIn: newDirectory)
            if !mayReplace { try self.checkIsFree(newKey) }
            guard self.names.place(of: newKey) != nil else { throw .noSuchKey }
            _ = try self.rename(key, number: self.number(at: key), to: newKey, at: time)
        }
        return .done
    }

    /// - Returns: the file.
    @discardableResult
    func open(_ address: InodeAddress, serial: UInt64, byName: Bool, lease: UInt64) throws(FilesReply.Refusal) -> UInt64
    {
        try self.checkMayHold(lease)
        let link = try byName ? self.link(named: address, in: self.names) : self.links(at: address, limit: 1)[0]
        self.track(link, of: address.inode)
        self.addHold(Hold(address.inode, serial: serial), of: lease)
        return link.file
    }

    private func create(_ key: [UInt8], _ record: FileRecord, _ contents: [UInt8], serial: UInt64, lease: UInt64)
        throws(FilesReply.Refusal) -> FileDescription
    {
        try self.checkIsFree(key)
        if serial != 0 { try self.checkMayHold(lease) }
        let file = self.publish(try self.body(of: .bytes(contents)), record, at: key, time: record.modified).number
        if key.last == NameTree.slash {
            return self.status(ofDirectory: self.number(at: key), file: file, in: self.names)
        }
        if serial != 0 {
            self.track(Link(file: file, key: key), of: file)
            self.addHold(Hold(file, serial: serial), of: lease)
        }
        return self.status(of: file)
    }

    /// Of the file or the directory; 0 if there is none.
    private func number(at key: [UInt8]) -> UInt64 {
        (key.last == NameTree.slash ? self.names.directory(at: key) : self.names.file(at: key)) ?? 0
    }

    /// The directory must exist, and hold neither a file nor a directory of this name.
    func checkIsFree(_ key: [UInt8]) throws(FilesReply.Refusal) {
        guard Self.isKey(key) else { throw .malformed }
        guard let (directory, name) = self.names.place(of: key) else { throw .noSuchKey }
        let twin: ArraySlice<UInt8> = name.last == NameTree.slash ? name.dropLast() : name + [NameTree.slash]
        guard self.names.entry(directory, name) == nil, self.names.entry(directory, twin) == nil else {
            throw .conditionFailed
        }
    }

    // MARK: Queries

    func answer(_ query: InodeQuery, snapshot: UInt64) throws(FilesReply.Refusal) -> FilesReply {
        let names = try self.tree(snapshot)
        switch query {
        case .status(let address, let byName):
            if address.isOfDirectory {
                return .written(try self.status(ofDirectory: byName ? address : self.following(address), in: names))
            }
            let link =
                try byName || snapshot != 0
                ? self.link(named: address, in: names) : self.links(at: address, limit: 1)[0]
            return .written(self.status(of: link.file))
        case .find(let directory, let name):
            return self.withStatus(.entries(self.find(name, of: directory, in: names), isTruncated: false), in: names)
        case .directory(let key, let after, let limit):
            let reply = try self.entries(of: key, in: names, after: after, limit: min(Int(limit), Self.maxListed))
            return self.withStatus(reply, in: names)
        case .conflict(let inode, let lock): return .inode(.conflict(self.conflict(with: lock, on: inode)))
        }
    }

    func withStatus(_ reply: FilesReply, in names: NameTree) -> FilesReply {
        guard case .entries(let entries, let isTruncated) = reply else { return reply }
        return .entries(entries.map { self.withStatus($0, in: names) }, isTruncated: isTruncated)
    }

    private func withStatus(_ entry: FilesReply.Entry, in names: NameTree) -> FilesReply.Entry {
        let number = entry.file?.number ?? 0
        let file =
            entry.name.last == NameTree.slash
            ? self.status(ofDirectory: entry.directory, file: number, in: names) : self.status(of: number)
        return FilesReply.Entry(name: entry.name, directory: entry.directory, file: file)
    }

    func status(of file: UInt64) -> FileDescription {
        let record = self.record(file)
        var description = record.description(file)
        description.status = InodeStatus(
            inode: record.inode.number ?? file, links: record.inode.links,
            changed: record.inode.changed ?? record.modified.nanoseconds,
            holeBytes: record.inode.holeBytes)
        return description
    }

    func status(ofDirectory address: InodeAddress, in names: NameTree) throws(FilesReply.Refusal) -> FileDescription {
        guard names.directory(at: address.key) == address.inode else { throw .changed }
        return self.status(ofDirectory: address.inode, file: names.file(at: address.key) ?? 0, in: names)
    }

    private func status(ofDirectory directory: UInt64, file: UInt64, in names: NameTree) -> FileDescription {
        var description =
            file == 0 ? FileDescription(number: 0, size: 0, modified: self.created, tag: .none) : self.status(of: file)
        description.metadata = names.keptAttributes(of: directory).filling(description.metadata)
        if directory == NameTree.root { description.metadata += self.rootAttributes }
        let own = names.status(of: directory)
        let changed = max(own.touched, description.status?.changed ?? self.created.nanoseconds)
        description.status = InodeStatus(inode: directory, links: own.links, changed: changed, touched: own.touched)
        return description
    }
}
