internal import Replication

/// Files without regard to their names: records, extents, chunks and who refers to them.
extension FilesMachine {
    typealias FileStretch = (file: UInt64, offset: UInt64, length: UInt64)

    func record(_ file: UInt64) -> FileRecord {
        guard let bytes = self.map[Key.file(file)] else { fatalError("invariant broken: file \(file) has no record") }
        return FileRecord(bytes)
    }

    func newFile() -> UInt64 {
        self.lastNumber += 1
        return self.lastNumber
    }

    func add(_ bytes: [UInt8]) -> Extent {
        self.lastContents += 1
        self.contents.add(bytes, as: self.lastContents)
        return Extent(chunk: self.lastContents, start: 0, length: UInt32(bytes.count))
    }

    func retain(_ chunk: UInt64) {
        guard chunk != Extent.hole else { return }
        if let name = ChunkName(rawValue: chunk) { return self.retain(name) }
        let key = Key.references(chunk)
        self.map[key] = [UInt8](words: (self.map[key]?.word(at: 0) ?? 0) + 1)
    }

    func release(_ chunk: UInt64) {
        guard chunk != Extent.hole else { return }
        if let name = ChunkName(rawValue: chunk) { return self.release(name) }
        let key = Key.references(chunk)
        self.wear.releases += 1
        switch self.map[key]?.word(at: 0) {
        case nil: self.discardContents(chunk)
        case 1: self.map[key] = nil
        case let count?: self.map[key] = [UInt8](words: count - 1)
        }
    }

    /// In order, from the one that holds `offset` on, until `body` says false.
    func forEachExtent(
        of file: UInt64, _ record: FileRecord, from offset: UInt64 = 0, _ body: (Extent, _ end: UInt64) -> Bool
    ) {
        if let extent = record.extent {
            if offset < UInt64(extent.length) { _ = body(extent, UInt64(extent.length)) }
            return
        }
        // Extents are found by their end: the first that ends after `offset` holds it.
        let owner = record.inode.extentsOwner ?? file
        let prefix = Key.extent(owner, end: 0).prefix(9)
        self.forEach(in: Array(prefix), from: Key.extent(owner, end: offset + 1)) { key, value in
            body(Extent(value), Key.number(in: key, from: 9))
        }
    }

    func extents(of file: UInt64, _ record: FileRecord) -> [Extent] {
        var extents: [Extent] = []
        self.forEachExtent(of: file, record) { extent, _ in
            extents.append(extent)
            return true
        }
        return extents
    }

    /// The record of `file` with its contents.
    func store(_ record: FileRecord, _ body: FileBody, as file: UInt64) -> FileRecord {
        switch body {
        case .extents(let extents):
            return self.store(record, extents: extents, as: file)
        case .list(let owner, let size, let holeBytes):
            var record = record
            record.size = size
            record.extent = nil
            record.inode.extentsOwner = owner
            record.inode.holeBytes = holeBytes
            self.map[Key.file(file)] = record.encoded
            return record
        }
    }

    /// The only extent goes inside the record, and several into entries of their own.
    private func store(_ record: FileRecord, extents: [Extent], as file: UInt64) -> FileRecord {
        var record = record
        record.size = extents.reduce(0) { $0 + UInt64($1.length) }
        record.extent = extents.count == 1 ? extents[0] : nil
        record.inode.extentsOwner = nil
        record.inode.holeBytes = extents.reduce(0) { $0 + $1.holeBytes }
        if extents.count > 1 {
            var end: UInt64 = 0
            for extent in extents {
                end += UInt64(extent.length)
                self.map[Key.extent(file, end: end)] = extent.encoded
            }
        }
        self.map[Key.file(file)] = record.encoded
        return record
    }

    /// The file goes, and its chunks unless others have them.
    func drop(_ file: UInt64) {
        guard let owner = self.countedList(of: file, self.record(file)) else {
            return self.forget(file).forEach { self.release($0.chunk) }
        }
        self.map[Key.file(file)] = nil
        self.release(list: owner)
    }

    /// The file goes; whoever called has its extents now.
    func forget(_ file: UInt64) -> [Extent] {
        let record = self.record(file)
        if let owner = self.countedList(of: file, record), self.isShared(list: owner) {
            defer { self.drop(file) }
            return self.share(file, from: 0, length: record.size)
        }
        let extents = self.extents(of: file, record)
        if record.extent == nil {
            var ends: [[UInt8]] = []
            self.forEach(in: Array(Key.extent(record.inode.extentsOwner ?? file, end: 0).prefix(9))) { key, _ in
                ends.append(key)
                return true
            }
            for end in ends { self.map[end] = nil }
        }
        self.map[Key.file(file)] = nil
        return extents
    }

    /// Pieces in one reply: what it lists of a large file has to end somewhere.
    static let maxPieces = 64

    /// What lies from `offset` on, up to `length` bytes; less where the state has more than `limit` of them, or there are many
    /// pieces.
    func pieces(
        of file: UInt64, _ record: FileRecord, from offset: UInt64, length: UInt64, limit: Int
    ) -> [ContentPiece] {
        guard offset < record.size, length > 0, limit > 0 else { return [] }
        let end = offset + min(length, record.size - offset)
        var pieces: [ContentPiece] = []
        var room = limit
        self.forEachExtent(of: file, record, from: offset) { extent, extentEnd in
            let begin = extentEnd - UInt64(extent.length)
            let start = extent.start + UInt32(max(offset, begin) - begin)
            let count = extent.start + UInt32(min(end, extentEnd) - begin) - start
            if extent.chunk == Extent.hole {
                room = min(room, Chunk.maxBytes)
                let taken = min(Int(count), room)
                pieces.append(.bytes([UInt8](repeating: 0, count: taken)))
                room -= taken
            } else if let name = ChunkName(rawValue: extent.chunk) {
                pieces.append(.chunk(self.record(name).chunk(name), start: start, length: count))
            } else {
                let taken = min(Int(count), room)
                guard let piece = self.piece(of: extent.chunk, from: start, length: UInt32(taken)) else {
                    fatalError("invariant broken: file \(file) names contents \(extent.chunk), which are not there")
                }
                pieces.append(piece)
                room -= taken
            }
            return extentEnd < end && room > 0 && pieces.count < Self.maxPieces
        }
        return pieces
    }

    /// The extents of a part of a file, each with one reference more.
    func share(_ file: UInt64, from offset: UInt64, length: UInt64) -> [Extent] {
        var extents: [Extent] = []
        guard length > 0 else { return [] }
        self.forEachExtent(of: file, self.record(file), from: offset) { extent, extentEnd in
            let begin = extentEnd - UInt64(extent.length)
            let first = max(offset, begin) - begin
            let last = min(offset + length, extentEnd) - begin
            if last - first < UInt64(extent.length) { self.wear.cuts += 1 }
            extents.append(
                Extent(chunk: extent.chunk, start: extent.start + UInt32(first), length: UInt32(last - first)))
            return extentEnd < offset + length
        }
        for extent in extents { self.retain(extent.chunk) }
        return extents
    }

    // MARK: Sources

    /// As `take`, for a source that makes a file by itself.
    func body(of source: ContentSource) throws(FilesReply.Refusal) -> FileBody {
        if let stretch = try self.stretch(ofFile: source), stretch.length == self.record(stretch.file).size {
            return self.share(stretch.file)
        }
        return .extents(try self.take(source))
    }

    /// Nil unless the source is a part of one object.
    func stretch(ofFile source: ContentSource) throws(FilesReply.Refusal) -> FileStretch? {
        guard case .file = source else { return nil }
        return try self.stretches(of: source).first
    }

    /// Once nothing can refuse the write any more but the source itself.
    func take(_ source: ContentSource) throws(FilesReply.Refusal) -> [Extent] {
        switch source {
        case .bytes(let bytes): return bytes.isEmpty ? [] : [self.add(bytes)]
        case .chunks(let chunks, let placement): return try self.add(chunks, placement)
        case .zeros(let length):
            try self.checkExtents(of: [source])
            return Extent.holes(length)
        case .file, .parts, .inode:
            return try self.stretches(of: source).flatMap { self.share($0.file, from: $0.offset, length: $0.length) }
        case .several(let sources):
            // What throws has changed nothing: so all are looked for before the first is taken.
            try self.checkExtents(of: sources)
            var extents: [Extent] = []
            for source in sources { extents += try self.take(source) }
            return extents
        }
    }

    /// As many as the largest file that a mount writes has, in chunks of 4 MiB.
    static let maxSharedExtents = 1 << 21

    /// A few bytes can name a file of thousands of extents, thousands of times: what that makes would end every node, again at each
    /// start. So they are counted first, no further than to the limit.
    func checkExtents(of sources: [ContentSource]) throws(FilesReply.Refusal) {
        var room = Self.maxSharedExtents
        for source in sources {
            // Each part is looked at, also where none of its bytes are wanted.
            if case .parts(_, _, let parts, _, _) = source { room -= parts.count }
            if case .zeros(let length) = source {
                guard length <= FilePatch.maxFileBytes else { throw .malformed }
                room -= Int(length / Extent.maxHoleBytes) + 1
            }
            guard room >= 0 else { throw .malformed }
            for (file, offset, length) in try self.stretches(of: source) where length > 0 {
                self.forEachExtent(of: file, self.record(file), from: offset) { _, end in
                    room -= 1
                    return room >= 0 && end < offset + length
                }
                guard room >= 0 else { throw .malformed }
            }
        }
    }

    /// Where the bytes of a source lie that names other files.
    private func stretches(of source: ContentSource) throws(FilesReply.Refusal) -> [FileStretch] {
        switch source {
        case .bytes, .zeros: return []
        case .inode(let address, let offset, let length):
            let file = try self.links(at: address, limit: 1)[0].file
            let size = self.record(file).size
            guard offset <= size, length <= size - offset else { throw .changed }
            return [(file, offset, length)]
        case .chunks, .several: throw .malformed
        case .file(let key, let snapshot, let number, let offset, let length):
            if snapshot != 0 || !(self.isNoncurrentVersion(number, of: key) || self.isPinned(number)) {
                guard let file = try self.tree(snapshot).file(at: key) else { throw .noSuchKey }
                guard file == number else { throw .changed }
            }
            let size = self.record(number).size
            guard offset <= size, length <= size - offset else { throw .rangeOutside }
            return [(number, offset, length)]
        case .parts(let upload, let key, let parts, var offset, var length):
            guard self.map[Key.upload(key, upload)] != nil else { throw .noSuchUpload }
            var stretches: [(UInt64, UInt64, UInt64)] = []
            for part in parts where length > 0 {
                guard let file = self.map[Key.part(upload, part)]?.word(at: 0) else { throw .invalidPart }
                let size = self.record(file).size
                let taken = min(length, size - min(size, offset))
                if taken > 0 { stretches.append((file, offset, taken)) }
                offset -= min(size, offset)
                length -= taken
            }
            guard length == 0 else { throw .rangeOutside }
            return stretches
        }
    }

    /// Of a source that names other files.
    func pieces(of source: ContentSource, limit: Int) throws(FilesReply.Refusal) -> [ContentPiece] {
        let sources = if case .several(let sources) = source { sources } else { [source] }
        var stretches: [FileStretch] = []
        for source in sources { stretches += try self.stretches(of: source) }
        var pieces: [ContentPiece] = []
        for (file, offset, length) in stretches {
            let found = self.pieces(of: file, self.record(file), from: offset, length: length, limit: limit)
            pieces += found
            // What is not whole has to be the last.
            guard found.reduce(0, { $0 + UInt64($1.length) }) == length, pieces.count < Self.maxPieces else { break }
        }
        return pieces
    }

    /// - Parameter file: any number.
    private func isPinned(_ file: UInt64) -> Bool { self.map[Key.file(file)].map(FileRecord.init)?.isPinned ?? false }
}
