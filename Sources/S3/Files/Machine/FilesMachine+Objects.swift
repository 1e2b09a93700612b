internal import Replication

/// Files by their keys.
extension FilesMachine {
    /// Gives the name to `file`, and makes the directories that it lies in. The one that had it loses it, and goes.
    private func name(_ file: UInt64, _ key: [UInt8]) {
        let (directory, name) = self.makeDirectories(above: key)
        var entry = self.names.entry(directory, name) ?? DirectoryEntry()
        if entry.directory == 0, name.last == NameTree.slash { entry.directory = self.newFile() }
        if entry.file != 0 { self.lose(entry.file, key) }
        entry.file = file
        self.setEntry(directory, name, entry)
        self.fileCount += 1
        // Sparse files can add up to any size.
        self.fileBytes &+= self.record(file).size
    }

    /// - Returns: where the key's last name is to stand.
    func makeDirectories(above key: [UInt8]) -> (directory: UInt64, name: ArraySlice<UInt8>) {
        var directory = NameTree.root
        let names = NameTree.names(in: key)
        for name in names.dropLast() {
            if let entry = self.names.entry(directory, name) {
                directory = entry.directory
            } else {
                let new = self.newFile()
                self.setEntry(directory, name, DirectoryEntry(directory: new))
                directory = new
            }
        }
        return (directory, names[names.count - 1])
    }

    func lose(_ file: UInt64, _ key: [UInt8]) {
        self.fileCount -= 1
        let record = self.record(file)
        self.fileBytes &-= record.size
        self.displace(file, record, from: key)
        self.removeLink(file, record)
        self.keepAttributes(in: record.metadata, at: key)
        if !self.leaveToSnapshots(file, key) { self.drop(file) }
    }

    func delete(_ name: ObjectName, _ condition: Condition, at time: WallTime) -> DeletionOutcome {
        do throws(FilesReply.Refusal) {
            if let version = name.version { return .success(try self.remove(version, of: name.key, condition)) }
            try self.check(condition, at: name.key)
        } catch { return .failure(error) }
        let notes = self.markDeleted(name.key, at: time)
        self.removeName(name.key)
        return .success(notes)
    }

    func removeName(_ key: [UInt8]) {
        var path: [(directory: UInt64, name: ArraySlice<UInt8>, entry: DirectoryEntry)] = []
        for name in NameTree.names(in: key) {
            let directory = path.last?.entry.directory ?? NameTree.root
            guard let entry = self.names.entry(directory, name) else { return }
            path.append((directory, name, entry))
        }
        guard let last = path.last, last.entry.file != 0 else { return }
        self.lose(last.entry.file, key)
        path[path.count - 1].entry.file = 0
        // A directory that nobody made goes with the last that it held.
        for (directory, name, entry) in path.reversed() {
            let isKept = entry.file != 0 || (entry.directory != 0 && self.names.holdsAnything(entry.directory))
            self.setEntry(directory, name, isKept ? entry : nil)
            if isKept { break }
            self.forgetDirectory(entry.directory)
        }
    }

    func check(_ condition: Condition, at key: [UInt8]) throws(FilesReply.Refusal) {
        if condition != .none { try self.check(condition, of: self.names.file(at: key)) }
    }

    func check(_ condition: Condition, of file: UInt64?) throws(FilesReply.Refusal) {
        switch condition {
        case .none: return
        case .absent: guard file == nil else { throw .conditionFailed }
        case .present: guard file != nil else { throw .noSuchKey }
        case .tag(let tag):
            guard let file else { throw .noSuchKey }
            guard self.record(file).tag == tag else { throw .conditionFailed }
        }
    }

    func write(
        _ source: ContentSource, to destination: ContentDestination, _ record: FileRecord
    ) throws(FilesReply.Refusal) -> FilesReply {
        switch destination {
        case .object(let key, let condition), .copy(let key, let condition):
            guard Self.isKey(key) else { throw .malformed }
            try self.check(condition, at: key)
            if case .object = destination, let file = try self.rewriteTracked(key, with: source, record) {
                return .written(file)
            }
            return .written(self.publish(try self.body(of: source), record, at: key, time: record.modified))
        case .part(let upload, let key, let number):
            guard (1...Self.maxPartNumber).contains(number) else { throw .invalidPart }
            guard self.map[Key.upload(key, upload)] != nil else { throw .noSuchUpload }
            let body = try self.body(of: source)
            if let old = self.map[Key.part(upload, number)]?.word(at: 0) { self.drop(old) }
            let file = self.newFile()
            self.map[Key.part(upload, number)] = [UInt8](words: file)
            return .written(self.store(record, body, as: file).description(file))
        case .handle(let handle): return .written(try self.hold(source, by: handle, record))
        }
    }

    func describe(_ key: [UInt8], number: UInt64, _ metadata: [UInt8], ifStill old: [UInt8]? = nil) throws(FilesReply
        .Refusal) -> FileDescription
    {
        let isCurrent = !self.isNoncurrentVersion(number, of: key)
        if isCurrent {
            guard let file = self.names.file(at: key) else { throw .noSuchKey }
            guard file == number else { throw .changed }
        }
        var record = self.record(number)
        guard old == nil || old == record.metadata else { throw .conditionFailed }
        record.metadata = metadata
        if isCurrent, self.inodeTime != nil {
            return record.description(self.amend(Link(file: number, key: key)) { $0.metadata = metadata })
        }
        // A snapshot has it as it was: this is another file, with the same contents.
        if isCurrent, self.isInSnapshot(number) {
            return self.put(self.share(number), record, at: key)
        }
        self.map[Key.file(number)] = record.encoded
        return record.description(number)
    }

    func object(_ name: ObjectName, _ range: FileRange, limit: UInt32) throws(FilesReply.Refusal) -> FilesReply {
        guard let (file, isCurrent) = self.file(at: name.key, version: name.version) else {
            throw name.version == nil || self.versioning == nil && name.version == .null ? .noSuchKey : .noSuchVersion
        }
        let moved = isCurrent ? self.names.lastMove(along: name.key) : .never
        let reply = try self.object(file, moved: moved, range, limit: limit)
        return self.noting(reply, of: file, at: name.key, isCurrent: isCurrent)
    }

    func pin(_ name: ObjectName, by handle: Handle) throws(FilesReply.Refusal) -> FilesReply {
        let found = try self.object(name, .all, limit: 0)
        guard case .object(var object, _, _, _) = found.withoutNotes else { return found }
        var record = FileRecord()
        record.isPinned = true
        let whole = ContentSource.file(key: name.key, number: object.number, offset: 0, length: object.size)
        object.number = try self.hold(whole, by: handle, record).number
        return .noted(found.notes, .object(object, offset: 0, length: object.size, []))
    }

    func object(_ file: UInt64, moved: WallTime, _ range: FileRange, limit: UInt32) throws(FilesReply.Refusal)
        -> FilesReply
    {
        let record = self.record(file).asObject(moved: moved)
        guard !record.isDeleteMarker else { return .refused(.noSuchKey) }
        let (offset, length) = try range.resolved(in: record.size)
        let pieces = self.pieces(of: file, record, from: offset, length: length, limit: Int(limit))
        return .object(record.description(file), offset: offset, length: length, pieces)
    }

    /// Replaces the key's file without making a version.
    func put(_ body: FileBody, _ record: FileRecord, at key: [UInt8]) -> FileDescription {
        let file = self.newFile()
        let stored = self.store(record, body, as: file)
        self.name(file, key)
        return stored.description(file)
    }
}
