internal import Replication

/// Records changes where the state changes, whichever command or rule causes them, and answers the mounts that follow.
extension FilesMachine {
    // MARK: Recording

    /// - Parameter key: in the map of names.
    func recordChange(ofName key: [UInt8], to value: [UInt8]?) {
        let number = Key.number(in: key, from: 1)
        guard NameTree.mayBeDirectory(number) else { return self.feed.record(FeedChange(directory: ~number)) }
        let name = key[Key.entriesPrefixLength...]
        self.recordChange(of: name, in: number, to: value.map { DirectoryEntry($0, name: name) })
    }

    /// The record of the file at this key has changed in place.
    func recordChange(at key: [UInt8]) {
        guard let (directory, name) = self.names.place(of: key) else { return }
        self.recordChange(of: name, in: directory, to: self.names.entry(directory, name))
    }

    private func recordChange(of name: ArraySlice<UInt8>, in directory: UInt64, to entry: DirectoryEntry?) {
        var inode: UInt64 = 0
        if let entry, entry.directory != 0 {
            self.feed.record(FeedChange(directory: entry.directory))
        } else if let entry, self.feed.isFollowed {
            inode = self.inode(of: entry.file)
        }
        self.feed.record(FeedChange(directory: directory, name: Array(name), inode: inode))
    }

    // MARK: Answering

    /// For the reply to a change that this node has just applied, without a read index.
    ///
    /// - Returns: nil unless the mount followed this very state before. A later one may not have the change yet.
    package func answerAfterChange(_ question: FeedQuestion) -> FeedAnswer? {
        question.after?.origin == self.feed.position.origin ? self.answer(question) : nil
    }

    func answer(_ question: FeedQuestion) -> FeedAnswer {
        let findings = question.wants.map { want -> FilesReply in
            do throws(FilesReply.Refusal) { return try self.finding(for: want) } catch { return .refused(error) }
        }
        let changes = self.feed.changes(after: question.after)
        return FeedAnswer(position: self.feed.position, changes: changes, mark: self.lastNumber, findings: findings)
    }

    private func finding(for want: FeedWant) throws(FilesReply.Refusal) -> FilesReply {
        switch want {
        case .status(let address, let byName, let known):
            let reply = try self.answer(InodeQuery.status(address, byName: byName), snapshot: 0)
            guard case .written(let file) = reply, let known, known != file.number, !address.isOfDirectory,
                (1...FeedWant.maxContentBytes).contains(file.size)
            else { return reply }
            let pieces = self.pieces(
                of: file.number, self.record(file.number), from: 0, length: file.size, limit: Int(file.size))
            return .object(file, offset: 0, length: file.size, pieces)
        case .name(let directory, let name):
            guard NameTree.mayBeDirectory(directory) else { throw .malformed }
            let entries = self.find(name, of: directory, in: self.names)
            return self.withStatus(.entries(entries, isTruncated: false), in: self.names)
        case .listing(let directory, let after):
            guard NameTree.mayBeDirectory(directory) else { throw .malformed }
            let page = self.entries(of: directory, in: self.names, after: after, limit: Self.maxListed)
            return self.withStatus(page, in: self.names)
        case .place(let address): return .entries(try self.directories(to: address), isTruncated: false)
        case .lease(let lease):
            guard self.isAlive(lease: lease) else { throw .leaseEnded }
            return .done
        }
    }

    private func directories(to address: InodeAddress) throws(FilesReply.Refusal) -> [FilesReply.Entry] {
        var directory = NameTree.root
        var entries: [FilesReply.Entry] = []
        for name in NameTree.names(in: try self.following(address).key) {
            guard let entry = self.names.entry(directory, name), entry.directory != 0 else { throw .changed }
            directory = entry.directory
            entries.append(FilesReply.Entry(name: Array(name), directory: directory, file: nil))
        }
        guard directory == address.inode else { throw .changed }
        return entries
    }
}
