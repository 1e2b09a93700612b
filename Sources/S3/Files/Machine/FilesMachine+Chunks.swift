internal import Replication

/// Chunks beside the log: who writes them, and which are named.
extension FilesMachine {
    static let maxAddressLength = 300

    func record(_ name: ChunkName) -> ChunkRecord {
        guard let bytes = self.map[Key.chunk(name.rawValue)] else {
            fatalError("invariant broken: chunk \(name) is referred to, and has no record")
        }
        return ChunkRecord(bytes)
    }

    func retain(_ name: ChunkName) {
        var record = self.record(name)
        record.references += 1
        self.map[Key.chunk(name.rawValue)] = record.encoded
    }

    func release(_ name: ChunkName) {
        var record = self.record(name)
        if record.references == 0 {
            self.map[Key.chunk(name.rawValue)] = nil
            self.chunkChanges += 1
            self.chunkLog.note(name)
            self.chunkBytes -= Int(record.length)
        } else {
            self.wear.releases += 1
            record.references -= 1
            self.map[Key.chunk(name.rawValue)] = record.encoded
        }
    }

    /// Names chunks for the first time. One whose writer is over, or has given it up, may be gone from its holders:
    ///
    /// 1. Node 1 writes X; the outcome of the entry that names it does not arrive in time, and the client is told so.
    /// 2. The number is settled. X has no name, so the holders delete it.
    /// 3. The entry arrives.
    func add(_ chunks: [Chunk], _ placement: UInt64) throws(FilesReply.Refusal) -> [Extent] {
        guard let writer = chunks.first?.name.writer, Set(chunks.map(\.name)).count == chunks.count,
            chunks.allSatisfy({ $0.name.writer == writer && (1...Chunk.maxBytes).contains(Int($0.length)) })
        else { throw .malformed }
        guard let holder = self.holders.first(where: { $0.writer == writer }),
            chunks.allSatisfy({ $0.name.number >= holder.settled && self.map[Key.chunk($0.name.rawValue)] == nil })
        else { throw .notHeld }
        guard placement == self.placementVersion else { throw .moved }
        self.chunkChanges += UInt64(chunks.count)
        return chunks.map { chunk in
            self.map[Key.chunk(chunk.name.rawValue)] = ChunkRecord(chunk).encoded
            self.chunkLog.note(chunk.name)
            self.chunkBytes += Int(chunk.length)
            return Extent(chunk: chunk.name.rawValue, start: 0, length: chunk.length)
        }
    }

    // MARK: Holders

    func holder(_ node: UInt32) -> ChunkHolder? {
        self.map[Key.holder(node: node)].map { ChunkHolder(node: node, $0) }
    }

    var holders: [ChunkHolder] {
        var holders: [ChunkHolder] = []
        self.forEach(in: Key.holders) { key, value in
            holders.append(ChunkHolder(node: key.dropFirst().reduce(0) { $0 << 8 | UInt32($1) }, value))
            return true
        }
        return holders
    }

    /// - Parameter mayAllWrite: nodes outside the placement (drained, spare or recovering) may write chunks and hold handles too.
    func claim(
        _ member: MemberID, run: Run, address: String, mayAllWrite: Bool
    ) throws(FilesReply.Refusal) -> FilesReply {
        guard address.utf8.count <= Self.maxAddressLength else { throw .malformed }
        let node = member.node.rawValue
        let current = self.holder(node)
        if let current, current.member == member, current.run == run { return .claimed(writer: current.writer) }
        guard run > current?.run ?? 0, self.lastWriter < ChunkName.maxWriter,
            mayAllWrite || self.placement.version == 0 || self.needs(member)
        else { throw .notHeld }
        self.lastWriter += 1
        self.chunkChanges += 1
        let holder = ChunkHolder(member: member, run: run, writer: self.lastWriter, settled: 0, address: address)
        self.map[Key.holder(node: node)] = holder.encoded
        self.giveUpHandles(of: node)
        return .claimed(writer: self.lastWriter)
    }

    // MARK: Placement

    var placement: Placement {
        get { self.map[Key.placement].map { Placement($0) } ?? Placement() }
        set { self.map[Key.placement] = newValue.encoded }
    }

    func placementChanged(mayAllWrite: Bool) -> FilesReply {
        if !mayAllWrite {
            for holder in self.holders where !self.needs(holder.member) { self.forget(holder) }
        }
        self.chunkChanges += 1
        return .done
    }

    func dismiss(node: UInt32, writer: UInt32) -> FilesReply {
        guard let holder = self.holder(node), holder.writer == writer, !self.needs(holder.member) else { return .done }
        self.forget(holder)
        self.chunkChanges += 1
        return .done
    }

    /// Its unnamed chunks will never be named.
    private func forget(_ holder: ChunkHolder) {
        self.map[Key.holder(node: holder.member.node.rawValue)] = nil
        self.giveUpHandles(of: holder.member.node.rawValue)
    }

    func settle(node: UInt32, writer: UInt32, below: UInt32) -> FilesReply {
        guard var holder = self.holder(node), holder.writer == writer, holder.settled < below else { return .done }
        holder.settled = below
        self.map[Key.holder(node: node)] = holder.encoded
        self.chunkChanges += 1
        return .done
    }

    package func chunkPage(after: UInt64, limit: Int) -> ChunkPage {
        var page = ChunkPage(
            after: after, through: .max, named: [], holders: self.holders, placement: self.placement,
            lastWriter: self.lastWriter,
            changes: self.chunkChanges, isReleasing: self.hasFilesToRelease)
        guard after < .max else { return page }
        self.forEach(in: Key.chunks, from: Key.chunk(after + 1)) { key, value in
            guard let name = ChunkName(rawValue: Key.number(in: key, from: 1)) else { return true }
            guard page.named.count < limit else {
                page.through = page.named.last?.name.rawValue ?? after
                return false
            }
            page.named.append(ChunkRecord(value).chunk(name))
            return true
        }
        return page
    }

    func chunkChanges(since mark: ChunkMark?, among asked: [ChunkName]) throws(FilesReply.Refusal) -> ChunkChanges {
        guard asked.count <= ChunkChanges.maxNames else { throw .malformed }
        var page = self.chunkPage(after: .max, limit: 0)
        guard let mark, mark.origin == self.origin,
            let changed = self.chunkLog.names(after: mark.position)?.prefix(ChunkChanges.maxNames)
        else {
            let end = ChunkMark(origin: self.origin, position: self.chunkLog.position)
            return ChunkChanges(mark: end, changed: nil, page: page)
        }
        page.named = Set(asked).union(changed).sorted().compactMap { name in
            self.map[Key.chunk(name.rawValue)].map { ChunkRecord($0).chunk(name) }
        }
        let end = ChunkMark(origin: self.origin, position: mark.position + UInt64(changed.count))
        return ChunkChanges(mark: end, changed: Array(changed), page: page)
    }

    /// Nothing leads from a chunk to its files, as only a damaged one asks for them: all are gone through, piece by piece.
    func owners(of chunks: [ChunkName], from position: ContentPosition, limit: Int) -> FilesReply {
        let wanted = Set(chunks.map(\.rawValue))
        var owners: [FilesReply.FilePart] = []
        var next = position
        var left = limit
        /// Of a file whose place in order is `place`.
        func look(into file: UInt64, at place: [UInt8], _ key: [UInt8], snapshot: String) {
            if place != next.key { next.offset = 0 }
            next.key = place
            left -= 1
            self.forEachExtent(of: file, self.record(file), from: next.offset) { extent, end in
                left -= 1
                next.offset = end
                if wanted.contains(self.packed(extent.chunk)?.chunk.name.rawValue ?? extent.chunk) {
                    let length = UInt64(extent.length)
                    owners.append(
                        FilesReply.FilePart(key: key, snapshot: snapshot, offset: end - length, length: length))
                }
                return left > 0
            }
        }
        if next.section == .current {
            var walk = self.names.walk(from: next.key)
            while left > 0, let (key, file) = self.names.next(&walk) { look(into: file, at: key, key, snapshot: "") }
            if left <= 0 { return .owners(owners, next: next) }
            next = ContentPosition()
            next.section = .kept
        }
        if next.section == .kept {
            self.forEach(in: Key.keptFiles, from: Key.keptFiles + next.key) { place, key in
                let file = Key.number(in: place, from: 9)
                if let newest = self.snapshots(naming: file, notedFor: Key.number(in: place, from: 1)).last {
                    let label = self.snapshots[newest].description.label
                    look(into: file, at: Array(place.dropFirst()), key, snapshot: label)
                }
                return left > 0
            }
            if left <= 0 { return .owners(owners, next: next) }
            next = ContentPosition()
            next.section = .history
        }
        self.forEach(in: Key.histories([]), from: Key.histories([]) + next.key) { place, value in
            let entry = HistoryEntry(place, value)
            let name = entry.key + "?versionId=\(self.record(entry.file).version)".utf8
            look(into: entry.file, at: Array(place.dropFirst()), name, snapshot: "")
            return left > 0
        }
        return .owners(owners, next: left > 0 ? nil : next)
    }
}
