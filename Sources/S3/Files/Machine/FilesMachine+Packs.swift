internal import Formats
internal import Replication

// In the state's map:
//
//     F0 number(8)                 contents in a pack: their extent there, and their checksum
//     F1 chunk(8)                  a pack: the bytes that are still in use
//     F1 chunk(8) number(8)        contents that it holds
//     F2 chunk(8)                  a sparse pack: less than half of it is in use

extension Key {
    private static func bytes(_ word: UInt64) -> [UInt8] { [UInt8](words: word.byteSwapped) }

    static func packed(_ number: UInt64) -> [UInt8] { [0xf0] + Self.bytes(number) }
    static func pack(_ chunk: UInt64) -> [UInt8] { [0xf1] + Self.bytes(chunk) }
    fileprivate static func item(_ number: UInt64, in chunk: UInt64) -> [UInt8] {
        Self.pack(chunk) + Self.bytes(number)
    }
    fileprivate static let sparsePacks: [UInt8] = [0xf2]
    static func sparsePack(_ chunk: UInt64) -> [UInt8] { Self.sparsePacks + Self.bytes(chunk) }
}

/// Small contents on their way from memory into packs, and from sparse packs into full ones.
extension FilesMachine {
    /// Written at the same time, for one entry.
    private static let packsAtOnce = 4

    // MARK: Applying

    /// Moves the items that are still where they were read, and are what this replica has. The checksum guards against this:
    ///
    /// 1. A bit flips in the memory of the node that packs.
    /// 2. All replicas discard their good contents for the pack.
    func name(_ packs: [Pack], placement: UInt64) throws(FilesReply.Refusal) -> FilesReply {
        let items = packs.flatMap(\.items)
        guard items.count <= Pack.maxItems, Set(items.map(\.number)).count == items.count,
            packs.allSatisfy({ pack in pack.items.reduce(0) { $0 + Int($1.length) } == Int(pack.chunk.length) })
        else { throw .malformed }
        let current = Set(items.filter(self.isCurrent).map(\.number))
        guard !current.isEmpty else { throw .changed }
        _ = try self.add(packs.map(\.chunk), placement)
        for pack in packs {
            let chunk = pack.chunk.name.rawValue
            var (start, used): (UInt32, UInt64) = (0, 0)
            for item in pack.items {
                defer { start += item.length }
                guard current.contains(item.number) else { continue }
                self.discardContents(item.number)
                self.map[Key.packed(item.number)] =
                    Extent(chunk: chunk, start: start, length: item.length).encoded
                    + [UInt8](words: UInt64(item.checksum))
                self.map[Key.item(item.number, in: chunk)] = [1]
                used += UInt64(item.length)
            }
            self.setUse(of: pack.chunk.name, to: used)
        }
        return .done
    }

    private func isCurrent(_ item: Pack.Item) -> Bool {
        guard let source = item.source else {
            guard let bytes = self.contents[item.number], !bytes.isEmpty else { return false }
            return bytes.count == Int(item.length) && bytes.withUnsafeBytes { CRC32C.of($0) } == item.checksum
        }
        guard let record = self.map[Key.packed(item.number)] else { return false }
        let extent = Extent(record)
        return extent.chunk == source.rawValue && extent.length == item.length
            && record.word(at: 16) == UInt64(item.checksum)
    }

    /// From memory, or from their pack.
    func discardContents(_ number: UInt64) {
        guard let piece = self.packed(number) else { return self.contents.remove(number) }
        let chunk = piece.chunk.name.rawValue
        guard let used = self.map[Key.pack(chunk)]?.word(at: 0) else {
            fatalError("invariant broken: contents \(number) are in a chunk that is no pack")
        }
        self.map[Key.packed(number)] = nil
        self.map[Key.item(number, in: chunk)] = nil
        self.setUse(of: piece.chunk.name, to: used - UInt64(piece.length))
    }

    private func setUse(of pack: ChunkName, to bytes: UInt64) {
        self.wear.releases += 1
        let isSparse = bytes > 0 && bytes * 2 < UInt64(self.record(pack).length)
        self.map[Key.pack(pack.rawValue)] = bytes > 0 ? [UInt8](words: bytes) : nil
        self.map[Key.sparsePack(pack.rawValue)] = isSparse ? [1] : nil
        if bytes == 0 { self.release(pack) }
    }

    // MARK: Reading

    /// All of the contents; nil unless they are in a pack.
    func packed(_ number: UInt64) -> PackedPiece? {
        guard let extent = self.map[Key.packed(number)].map({ Extent($0) }),
            let name = ChunkName(rawValue: extent.chunk)
        else { return nil }
        return PackedPiece(
            number: number, chunk: self.record(name).chunk(name), base: extent.start, offset: 0, length: extent.length)
    }

    /// A part of small contents, wherever they are. Nil if they are gone.
    func piece(of number: UInt64, from offset: UInt32, length: UInt32) -> ContentPiece? {
        if let bytes = self.contents[number] { return .bytes(Array(bytes.dropFirst(Int(offset)).prefix(Int(length)))) }
        guard var piece = self.packed(number), offset <= piece.length, length <= piece.length - offset else {
            return nil
        }
        piece.offset = offset
        piece.length = length
        return .packed(piece)
    }

    // MARK: Planning

    /// Of small contents that are in no pack yet.
    package var looseBytes: Int { self.contents.byteCount }

    /// Nil if there is nothing to pack; otherwise a number that changes when the work advances.
    package func nextToPack(packBytes: Int = Pack.bytes) -> UInt64? {
        if self.contents.byteCount > packBytes { return self.contents.first(from: 0)?.chunk }
        let sparse = self.map.sparsePacks(after: 0, limit: 2)
        return sparse.count == 2 ? sparse[0] : nil
    }

    /// The oldest contents in memory, in as many packs as they fill. The bytes are shared with the state, not copied.
    package func looseContents(packBytes: Int = Pack.bytes) -> [(number: UInt64, bytes: [UInt8])] {
        guard self.contents.byteCount > packBytes else { return [] }
        var loose: [(number: UInt64, bytes: [UInt8])] = []
        var (next, packs, inFullPacks, filled) = (UInt64(0), 0, 0, 0)
        while packs < Self.packsAtOnce, loose.count < Pack.maxItems,
            let (number, bytes) = self.contents.first(from: next)
        {
            next = number + 1
            guard (1...Chunk.maxBytes).contains(bytes.count) else { continue }
            if filled > 0, filled + bytes.count > packBytes {
                packs = packs + 1
                inFullPacks = loose.count
                filled = 0
            }
            loose.append((number, bytes))
            filled += bytes.count
        }
        return packs == 0 ? loose : Array(loose.prefix(inFullPacks))
    }

    /// What is still in use in the next sparse packs, by pack. A single one is not worth rewriting.
    ///
    /// - Parameter isShortOfRoom: no more than fills one pack.
    package func sparseContents(after pack: ChunkName?, isShortOfRoom: Bool = false) -> [[PackedPiece]] {
        let sparse = self.map.sparsePacks(after: pack?.rawValue ?? 0, limit: 2 * (isShortOfRoom ? 1 : Self.packsAtOnce))
        guard sparse.count > 1 else { return [] }
        var (packs, count): ([[PackedPiece]], Int) = ([], 0)
        for chunk in sparse {
            var pieces: [PackedPiece] = []
            self.forEach(in: Key.pack(chunk), from: Key.item(0, in: chunk)) { key, _ in
                if let piece = self.packed(Key.number(in: key, from: 9)) { pieces.append(piece) }
                return true
            }
            count += pieces.count
            guard count <= Pack.maxItems else { break }
            packs.append(pieces)
        }
        return packs
    }
}

extension OrderedMap {
    func sparsePacks(after chunk: UInt64, limit: Int) -> [UInt64] {
        var packs: [UInt64] = []
        self.forEach(in: Key.sparsePacks, from: Key.sparsePack(chunk) + [0]) { key, _ in
            packs.append(Key.number(in: key, from: 1))
            return packs.count < limit
        }
        return packs
    }
}
