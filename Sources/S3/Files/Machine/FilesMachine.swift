package import Replication

/// The state of a `files` space: a tree of files, their contents, uploads under way and the space's settings.
///
/// Keys are S3's: any bytes but none at all. They lie in directories, one for each "/", that come and go with what they hold;
/// `foo` and `foo/bar` live beside each other. A file's contents never change: a write makes another file, and gives it the name.
package final class FilesMachine: StateMachine {
    /// The living tree.
    var names: NameTree
    /// Everything but names and contents.
    var map: OrderedMap
    var contents = Contents()
    /// The last number given to a file, a directory or an upload; and to contents that came by the log.
    package internal(set) var lastNumber: UInt64 = 1
    var lastContents: UInt64 = 0
    var lastWriter: UInt32 = 0
    var chunkChanges: UInt64 = 0
    /// Of the first entry.
    var created = WallTime(nanoseconds: 0)
    /// With a name, and what they hold.
    package internal(set) var fileCount: UInt64 = 0
    var fileBytes: UInt64 = 0
    /// Oldest first.
    var snapshots: [Snapshot] = []
    /// Decoded from the settings in `map`.
    var versioning: Versioning?
    var lifecycle = Lifecycle()
    /// The time of the change that is being applied; nil if its version has no inodes. Not part of the state.
    var inodeTime: WallTime?
    /// Whether the version of that change has `Feature.agreeingFiles`. Not part of the state.
    var sharesFiles = false
    /// The sum of the lengths of the chunks in `map`.
    package internal(set) var chunkBytes = 0
    package internal(set) var wear = ChunkWear()

    /// This node's own.
    var feed: ChangeFeed
    var chunkLog = ChunkChangeLog()
    let origin: UInt64
    /// Of a `completeUpload` that has paused, or is about to take effect.
    var joining: JoinedParts?

    var checkpoint: Checkpoint?
    /// Of a state that is being restored: bytes that do not make a record yet.
    var restored = Restored()

    /// Of a key, as S3 has it.
    package static let maxKeyLength = 1024
    package static let maxPartNumber: UInt16 = 10_000
    /// Of all parts but the last.
    package static let minPartSize: UInt64 = 5 << 20

    /// - Parameter feedOrigin: must differ between all machines that one mount or reconciler can ask.
    package init(hashKey: HashKey, feedOrigin: UInt64 = 0) {
        self.origin = feedOrigin
        self.feed = ChangeFeed(origin: feedOrigin)
        self.names = NameTree(map: OrderedMap(hashKey: hashKey, isCopied: true))
        self.map = OrderedMap(hashKey: hashKey)
    }

    /// A disk whose chunks count is needed.
    package func needs(_ member: MemberID) -> Bool { self.placement.members.contains(member) }

    package var usedMemory: Int {
        [self.map, self.names.map].reduce(self.contents.byteCount) { $0 + $1.byteCount + $1.count * 4 }
            + self.snapshots.indices.reduce(0) { $0 + self.snapshots[$1].ownBytes }
    }

    /// What only takes away is taken also where memory is short.
    package func growth(by command: UnsafeRawBufferPointer) throws(Refusal) -> Int {
        if self.addsDeleteMarkers(command) { return command.count }
        return FilesCommand.onlyFrees(command) || self.shortens(LaneCommand.unwrapping(command)) ? 0 : command.count
    }

    private func addsDeleteMarkers(_ command: UnsafeRawBufferPointer) -> Bool {
        self.versioning != nil && FilesCommand.deletesKeys(command)
    }

    /// Whether a mount replaces a file by a shorter one, as `truncate` does, or an object loses its ACL or tags.
    private func shortens(_ command: UnsafeRawBufferPointer) -> Bool {
        if command.first == FilesCommand.amendKind, case .amend(_, _, let old, let new) = try? FilesCommand(command) {
            return new.count < old.count
        }
        guard self.versioning == nil, command.first == FilesCommand.numberedKind,
            case .numbered(_, let change) = try? FilesCommand(command)
        else { return false }
        if case .leased(_, .patch(let patch)) = change { return patch.truncation != nil && patch.writes.isEmpty }
        guard case .write(let source, .object(let key, _), _, _) = change, let file = self.names.file(at: key)
        else { return false }
        switch source {
        case .bytes(let bytes): return UInt64(bytes.count) < self.record(file).size
        case .several(let parts):
            guard parts.count == 1, case .file(_, _, file, _, let length) = parts[0] else { return false }
            return length < self.record(file).size
        default: return false
        }
    }

    package func freesDisk(_ command: UnsafeRawBufferPointer) -> Bool {
        if FilesCommand.isReport(command) { return self.hasDisplacedInodes }
        return FilesCommand.removes(command) && !self.addsDeleteMarkers(command)
    }

    package func advance(_ call: inout Call) {
        if self.created.nanoseconds == 0 { self.created = call.time }
        self.releaseFiles()
        // Lifecycle rules and leases exist only in versions that have inodes.
        self.inodeTime = call.time
        self.expire(at: call.time)
        self.ageLeases(at: call.time)
        self.releaseDisplacedInodes()
        self.freeAbandonedLists()
    }

    /// A dropped snapshot's files, abandoned lists, expired objects and silent leases go also if nobody writes.
    package var nextChange: WallTime? {
        self.hasFilesToRelease || self.settledDisplacement != nil
            ? WallTime(nanoseconds: 0) : [self.sweep?.due, self.nextPeriod?.end].compactMap { $0 }.min()
    }

    // MARK: Commands

    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        // A program that does not know the command says just this.
        var reply = FilesReply.refused(.malformed)
        if let command = try? FilesCommand(command), command.version <= call.version {
            self.inodeTime = call.version >= Feature.inodes.version ? call.time : nil
            self.sharesFiles = call.version >= Feature.agreeingFiles.version
            if call.version >= Feature.boundMounts.version { self.beginNumbers(at: call.time) }
            self.noteVersionForLists(call.version)
            let change = if case .proxied(let command) = command { self.dueChange(of: command) } else { command }
            if let change, !self.joinParts(for: change, &call) { return .paused }
            reply = self.notedOutcome(of: command, at: call.time, version: call.version)
            self.noteVersionForSweeps()
        }
        reply.encode(into: &call.reply)
        return .done
    }

    private func notedOutcome(of command: FilesCommand, at time: WallTime, version: UInt16) -> FilesReply {
        let reply = self.outcome(of: command, at: time, version: version)
        switch (command, reply) {
        case (.write(_, .object(let key, _), _, _), .written(let file)),
            (.write(_, .copy(let key, _), _, _), .written(let file)),
            (.completeUpload(_, let key, _, _, _, _), .written(let file)):
            return self.noting(reply, of: file.number, at: key)
        default: return reply
        }
    }

    /// A bucket counts from the microsecond of its first command. So it gives out no number that a mount still has from
    /// an earlier bucket of the same name.
    private func beginNumbers(at time: WallTime) {
        if self.lastNumber == NameTree.root { self.lastNumber += time.nanoseconds / 1000 }
    }

    private func outcome(of command: FilesCommand, at time: WallTime, version: UInt16, isFromMount: Bool = false)
        -> FilesReply
    {
        do throws(FilesReply.Refusal) {
            try self.checkIsOpen(for: command)
            return try self.carryOut(command, at: time, version: version, isFromMount: isFromMount)
        } catch {
            return .refused(error)
        }
    }

    /// What throws has changed nothing.
    private func carryOut(
        _ command: FilesCommand, at time: WallTime, version: UInt16, isFromMount: Bool
    ) throws(FilesReply.Refusal) -> FilesReply {
        let mayAllWrite = version >= Feature.mountSessions.version
        switch command {
        case .claim(let member, let run, let address):
            return try self.claim(member, run: run, address: address, mayAllWrite: mayAllWrite)
        case .settle(let node, let writer, let below):
            return self.settle(node: node, writer: writer, below: below)
        case .pack(let packs, let placement): return try self.name(packs, placement: placement)
        case .relocate(let relocation, let placement): return try self.relocate(relocation, placement: placement)
        case .place(let members, let votersVersion):
            guard (1...Placement.maxMembers).contains(members.count) else { throw .malformed }
            self.placement.begin(members, version: votersVersion, entryVersion: version)
            return self.placementChanged(mayAllWrite: mayAllWrite)
        case .spread(let copies):
            guard copies > 0 else { throw .malformed }
            self.placement.setCopies(copies, entryVersion: version)
            return self.placementChanged(mayAllWrite: mayAllWrite)
        case .locate(let node, let site):
            self.placement.locate(node, at: site, entryVersion: version)
            return self.placementChanged(mayAllWrite: mayAllWrite)
        case .whole(let member, let version):
            self.placement.isWhole(member, version: version)
            return self.placementChanged(mayAllWrite: mayAllWrite)
        case .dismiss(let node, let writer): return self.dismiss(node: node, writer: writer)
        case .openSession(let nonce): return self.openSession(nonce: nonce, at: time)
        case .closeSession(let session):
            self.closeSession(session)
            return .done
        case .numbered(let ticket, let change):
            return self.once(ticket, at: time) {
                self.outcome(of: change, at: time, version: version, isFromMount: true)
            }
        case .proxied(let command):
            return self.carryOut(command) { self.notedOutcome(of: $0, at: time, version: version) }
        case .leased(let lease, .patch(var patch)) where patch.tag != nil && version >= Feature.boundMounts.version:
            patch.lines += MetadataLine.withoutClientChecksums
            return try self.carryOut(.patch(patch), lease: lease, at: time)
        case .leased(let lease, let command): return try self.carryOut(command, lease: lease, at: time)
        case .discard(let handle):
            self.discard(handle)
            return .done
        case .pin(let name, let handle): return self.withAccess(try self.pin(name, by: handle))
        case .write(let source, let destination, let tag, let metadata):
            var record = FileRecord()
            record.modified = time
            record.tag = tag
            record.metadata = metadata
            record.isDraft = isFromMount && self.versioning != nil
            return try self.write(source, to: destination, record)
        case .describe(let key, let number, let metadata):
            return .written(try self.describe(key, number: number, metadata))
        case .amend(let key, let number, let old, let new):
            return .written(try self.describe(key, number: number, new, ifStill: old))
        case .remove(let keys, let condition):
            let outcomes = keys.map { self.delete(ObjectName($0), condition, at: time) }
            guard self.versioning == nil else { return .deleted(outcomes) }
            return .removed(outcomes.map { if case .failure(let refusal) = $0 { refusal } else { nil } })
        case .removeVersions(let names, let condition):
            guard names.allSatisfy({ $0.version != nil }) else { throw .malformed }
            return .deleted(names.map { self.delete($0, condition, at: time) })
        case .unlink(let key, let number):
            try self.unlink(key, number: number, at: time)
            return .done
        case .rename(let key, let number, let newKey): return try self.rename(key, number: number, to: newKey, at: time)
        case .beginUpload(let key, let metadata):
            guard Self.isKey(key) else { throw .malformed }
            self.lastNumber += 1
            self.map[Key.upload(key, self.lastNumber)] = [UInt8](words: time.nanoseconds) + metadata
            return .begun(upload: self.lastNumber)
        case .completeUpload(let upload, let key, let parts, let tag, let metadata, let condition):
            var record = FileRecord()
            record.modified = time
            record.tag = tag
            record.metadata = metadata
            record.upload = upload
            return try self.complete(upload, key, parts, record, condition)
        case .abortUpload(let upload, let key):
            guard self.map[Key.upload(key, upload)] != nil else { throw .noSuchUpload }
            self.endUpload(upload, key)
            return .done
        case .setting(let name, let value):
            guard name.count <= Self.maxKeyLength else { throw .malformed }
            self.map[Key.setting(name)] = value
            self.decodeSettings()
            return .done
        case .configure(let setting, let value):
            try self.configure(setting, value, at: time)
            return .done
        case .close:
            try self.close()
            return .done
        case .snapshot(let label): return try self.takeSnapshot(label, at: time)
        case .dropSnapshot(let label): return try self.dropSnapshot(label)
        case .restore(let entries, let lastNumber, let overwrites):
            let wanted = entries.filter { overwrites || self.names.file(at: $0.key) == nil }
            return try self.restore(wanted, lastNumber: lastNumber, at: time)
        case .release: return .releasing(self.hasFilesToRelease)
        }
    }

    static func isKey(_ key: [UInt8]) -> Bool { !key.isEmpty && key.count <= Self.maxKeyLength }

    // MARK: Queries

    package func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        let reply = (try? FilesQuery(query)).map(self.reply(to:)) ?? .refused(.malformed)
        reply.encode(into: &call.reply)
        return .done
    }

    private func reply(to query: FilesQuery) -> FilesReply {
        do throws(FilesReply.Refusal) { return try self.answer(query) } catch { return .refused(error) }
    }

    private func answer(_ query: FilesQuery) throws(FilesReply.Refusal) -> FilesReply {
        switch query {
        case .object(let key, 0, let range, let limit): return try self.object(ObjectName(key), range, limit: limit)
        case .object(let key, let snapshot, let range, let limit):
            let names = try self.tree(snapshot)
            guard let file = names.file(at: key) else { throw .noSuchKey }
            return try self.object(file, moved: names.lastMove(along: key), range, limit: limit)
        case .version(let key, let version, let range, let limit):
            return try self.object(ObjectName(key, version: version), range, limit: limit)
        case .versions(let listing, let version): return .versions(self.versionPage(listing, after: version))
        case .withAccess(let query): return self.withAccess(self.reply(to: query))
        case .savedDirectory(let key, let snapshot, let after, let limit):
            return try self.savedEntries(of: key, snapshot: snapshot, after: after, limit: limit)
        case .handle(let handle, let offset, let limit):
            return .pieces(try self.pieces(of: handle, from: offset, limit: Int(limit)))
        case .find(let directory, let name, let snapshot):
            return .entries(self.find(name, of: directory, in: try self.tree(snapshot)), isTruncated: false)
        case .directory(let key, let snapshot, let after, let limit):
            return try self.entries(of: key, in: try self.tree(snapshot), after: after, limit: Int(min(limit, 1000)))
        case .inode(let query, let snapshot): return try self.answer(query, snapshot: snapshot)
        case .changes(let question): return .followed(self.answer(question), .done)
        case .locate(let inode, let start): return .page(self.locate(inode, from: start))
        case .contents(let source, let limit): return .pieces(try self.pieces(of: source, limit: Int(limit)))
        case .list(let listing, let snapshot): return .page(self.page(listing, of: try self.tree(snapshot)))
        case .uploads(let prefix, let afterKey, let afterUpload, let limit):
            return self.uploads(prefix, afterKey, afterUpload, limit: Int(min(limit, 1000)))
        case .parts(let upload, let key, let after, let limit):
            return try self.parts(upload, key, after: after, limit: Int(min(limit, 10_000)))
        case .settings(let prefix):
            var settings: [FilesReply.Setting] = []
            self.forEach(in: Key.setting(prefix)) { key, value in
                settings.append(FilesReply.Setting(name: Array(key.dropFirst()), value: value))
                return settings.count < 10_000
            }
            return .settings(settings)
        case .usage: return .usage(files: self.fileCount, bytes: self.fileBytes, created: self.created)
        case .chunks(let after, let limit): return .chunks(self.chunkPage(after: after, limit: Int(min(limit, 4096))))
        case .chunkChanges(let mark, let names): return .chunkChanges(try self.chunkChanges(since: mark, among: names))
        case .packed(let old):
            guard let piece = self.piece(of: old.number, from: old.offset, length: old.length) else { throw .changed }
            return .pieces([piece])
        case .owners(let chunks, let position, let limit):
            return self.owners(of: chunks, from: position, limit: Int(min(max(limit, 10), 1000)))
        case .snapshots(let label):
            return .snapshots(self.snapshots.map(\.description).filter { label.isEmpty || $0.label == label })
        case .kept(let position, let limit):
            return self.keptBytes(after: position, limit: Int(min(max(limit, 1), 1000)))
        }
    }

    /// As `OrderedMap.forEach`, but `body` may change the map.
    func forEach(in prefix: [UInt8], from start: [UInt8]? = nil, _ body: ([UInt8], [UInt8]) -> Bool) {
        var next = start ?? prefix
        while let (key, value) = self.map.first(from: next), key.starts(with: prefix), body(key, value) {
            next = key + [0]
        }
    }
}

extension FileRange {
    package func resolved(in size: UInt64) throws(FilesReply.Refusal) -> (offset: UInt64, length: UInt64) {
        switch self {
        case .all: return (0, size)
        case .from(let first, let last):
            guard first < size, first <= last else { throw .rangeOutside }
            return (first, min(last, size - 1) - first + 1)
        case .last(let count):
            guard count > 0, size > 0 else { throw .rangeOutside }
            return (size - min(count, size), min(count, size))
        }
    }
}
