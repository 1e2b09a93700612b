internal import Formats
package import Replication

// "KFS2", then u64 each: last number, last number of contents, last writer, changes of chunks, time of birth, files, their bytes.
// Then the entries of both maps in order (u16 length of the key, u32 of the value, both), and an entry with an empty key. Then the
// contents that came by the log, in order: u64 number, u32 length, bytes.
//
// With snapshots it is "KFS3", and they come before the contents, the newest first: u64 each its number, time, files and their
// bytes, u16 length of the label, the label. Then the entries of its names that differ from those of the tree after it, with an
// empty value those that it does not have, and an entry with an empty key. In the end a 0 in the place of a number.

extension FilesMachine {
    /// The state as it was when the checkpoint began.
    struct Checkpoint {
        enum Part {
            case map
            /// With what follows the names in the map's leaf in which they have their place.
            case names(OrderedMap.LeafPosition, rest: ArraySlice<UInt8>)
            /// The next one, and what is written of it.
            case snapshots(Int, OrderedMap.Difference?)
            /// From this number on.
            case contents(UInt64)
            case end
        }

        let map: OrderedMap
        let names: NameTree
        let snapshots: [Snapshot]
        let contents: Contents
        var part = Part.map
        var leaf = OrderedMap.LeafPosition()
        var hasNames = false
        /// Of what did not fit into the last block.
        var pending: [UInt8]
        var taken = 0
        /// In this turn: leaves of snapshots.
        var compared = 0
    }

    /// What there is of a state that is being restored.
    struct Restored {
        enum Part {
            case header, map, snapshots, snapshot, contents
        }

        var part = Part.header
        /// Bytes that do not make a record yet.
        var pending: [UInt8] = []
        var hasSnapshots = false
    }

    /// Leaves, in one turn.
    private static let maxCompared = 1000
    private static let magic: [UInt8] = Array("KFS2".utf8)
    private static let magicWithSnapshots: [UInt8] = Array("KFS3".utf8)

    package func beginCheckpoint() {
        let header = [UInt8](
            words: self.lastNumber, self.lastContents, UInt64(self.lastWriter), self.chunkChanges,
            self.created.nanoseconds, self.fileCount, self.fileBytes)
        self.checkpoint = Checkpoint(
            map: self.map, names: self.names, snapshots: self.snapshots, contents: self.contents,
            pending: (self.snapshots.isEmpty ? Self.magic : Self.magicWithSnapshots) + header)
    }

    package func nextBlock(maxBytes: Int) -> CheckpointBlock {
        guard var checkpoint = self.checkpoint else { fatalError("invariant broken: no checkpoint is under way") }
        self.checkpoint = nil
        checkpoint.compared = 0
        while checkpoint.left <= maxBytes, !checkpoint.isAtEnd {
            // Snapshots that hardly differ bring few bytes for much work: the next turn goes on with it.
            guard checkpoint.compared < Self.maxCompared else {
                self.checkpoint = checkpoint
                return CheckpointBlock([], isLast: false)
            }
            checkpoint.advance()
        }
        let block = CheckpointBlock(checkpoint.take(maxBytes), isLast: checkpoint.left == 0)
        if !block.isLast { self.checkpoint = checkpoint }
        return block
    }

    package func cancelCheckpoint() { self.checkpoint = nil }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        var bytes: [UInt8] = []
        swap(&bytes, &self.restored.pending)
        bytes.append(contentsOf: block)
        let taken = try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var taken = 0
            while try self.takeRecord(&reader) { taken = reader.offset }
            return taken
        }
        bytes.removeFirst(taken)
        self.restored.pending = bytes
        if isLast {
            guard bytes.isEmpty, self.restored.part == .contents else { throw MalformedBytes("files end early") }
            self.decodeSettings()
            self.wear = ChunkWear(origin: self.lastNumber)
        }
    }

    /// - Returns: false where it has not come as a whole yet.
    private func takeRecord(_ reader: inout ByteReader) throws(MalformedBytes) -> Bool {
        switch self.restored.part {
        case .header:
            guard reader.remaining >= 60 else { return false }
            let magic = try reader.take(4)
            self.restored.hasSnapshots = magic.elementsEqual(Self.magicWithSnapshots)
            guard self.restored.hasSnapshots || magic.elementsEqual(Self.magic) else {
                throw MalformedBytes("no state of files")
            }
            self.lastNumber = try reader.read(UInt64.self)
            self.lastContents = try reader.read(UInt64.self)
            self.lastWriter = UInt32(truncatingIfNeeded: try reader.read(UInt64.self))
            self.chunkChanges = try reader.read(UInt64.self)
            self.created = WallTime(nanoseconds: try reader.read(UInt64.self))
            self.fileCount = try reader.read(UInt64.self)
            self.fileBytes = try reader.read(UInt64.self)
            self.restored.part = .map
        case .map:
            guard let (key, value) = try Self.takeEntry(&reader) else { return false }
            if key.isEmpty {
                self.restored.part = self.restored.hasSnapshots ? .snapshots : .contents
            } else if key[0] == Key.names {
                self.names.map[key] = value
            } else {
                self.map[key] = value
                if key.starts(with: Key.chunks), value.count >= 8 { self.chunkBytes += ChunkRecord.length(in: value) }
            }
        case .snapshots:
            guard reader.remaining >= 8 else { return false }
            let number = try reader.read(UInt64.self)
            if number == 0 {
                self.restored.part = .contents
                return true
            }
            guard reader.remaining >= 26 else { return false }
            let taken = WallTime(nanoseconds: try reader.read(UInt64.self))
            let files = try reader.read(UInt64.self)
            let bytes = try reader.read(UInt64.self)
            let length = Int(try reader.read(UInt16.self))
            guard reader.remaining >= length else { return false }
            let label = String(decoding: try reader.take(length), as: UTF8.self)
            let description = SnapshotDescription(
                number: number, label: label, taken: taken, files: files, bytes: bytes)
            let next = self.snapshots.first?.names ?? self.names
            self.snapshots.insert(Snapshot(description: description, names: next), at: 0)
            self.restored.part = .snapshot
        case .snapshot:
            guard let (key, value) = try Self.takeEntry(&reader) else { return false }
            if key.isEmpty {
                self.countOwnBytes(of: 0)
                self.restored.part = .snapshots
            } else {
                self.snapshots[0].names.map[key] = value.isEmpty ? nil : value
            }
        case .contents:
            guard reader.remaining >= 12 else { return false }
            let number = try reader.read(UInt64.self)
            let length = Int(try reader.read(UInt32.self))
            guard reader.remaining >= length else { return false }
            guard self.contents[number] == nil else { throw MalformedBytes("contents \(number) twice") }
            self.contents.add(Array(try reader.take(length)), as: number)
        }
        return true
    }

    private static func takeEntry(
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> (key: [UInt8], value: [UInt8])? {
        guard reader.remaining >= 6 else { return nil }
        let keyLength = Int(try reader.read(UInt16.self))
        let valueLength = Int(try reader.read(UInt32.self))
        guard reader.remaining >= keyLength + valueLength else { return nil }
        return (Array(try reader.take(keyLength)), Array(try reader.take(valueLength)))
    }
}

extension FilesMachine.Checkpoint {
    private static let noEntry = [UInt8](repeating: 0, count: 6)

    fileprivate var isAtEnd: Bool { if case .end = self.part { true } else { false } }

    /// One leaf more, or other contents.
    fileprivate mutating func advance() {
        switch self.part {
        case .map:
            let leaf = self.map.leaf(at: &self.leaf)
            if !self.hasNames {
                // They stand in the one order of all keys.
                let before = leaf.map { OrderedMap.bytes(before: Key.names, inLeaf: $0) } ?? 0
                if let leaf { self.pending += leaf[..<before] }
                guard leaf == nil || before < leaf!.count else { return }
                self.hasNames = true
                self.part = .names(OrderedMap.LeafPosition(), rest: leaf?[before...] ?? [])
            } else if let leaf {
                self.pending += leaf
            } else {
                self.pending += Self.noEntry
                self.part = self.snapshots.isEmpty ? .contents(0) : .snapshots(self.snapshots.count - 1, nil)
            }
        case .names(var leaf, let rest):
            if let names = self.names.map.leaf(at: &leaf) {
                self.pending += names
                self.part = .names(leaf, rest: rest)
            } else {
                self.pending += rest
                self.part = .map
            }
        case .snapshots(let at, nil):
            guard at >= 0 else {
                self.pending.append(littleEndian: UInt64(0))
                self.part = .contents(0)
                break
            }
            let snapshot = self.snapshots[at].description
            let label = Array(snapshot.label.utf8)
            self.pending += [UInt8](words: snapshot.number, snapshot.taken.nanoseconds, snapshot.files, snapshot.bytes)
            self.pending.append(littleEndian: UInt16(label.count))
            self.pending += label
            let next = at + 1 < self.snapshots.count ? self.snapshots[at + 1].names : self.names
            self.part = .snapshots(at, OrderedMap.Difference(of: self.snapshots[at].names.map, from: next.map))
        case .snapshots(let at, .some(var difference)):
            self.compared += 1
            if difference.append(into: &self.pending) {
                self.part = .snapshots(at, difference)
            } else {
                self.pending += Self.noEntry
                self.part = .snapshots(at - 1, nil)
            }
        case .contents(let number):
            guard let (number, bytes) = self.contents.first(from: number) else {
                self.part = .end
                return
            }
            self.pending.append(littleEndian: number)
            self.pending.append(littleEndian: UInt32(bytes.count))
            self.pending.append(contentsOf: bytes)
            self.part = .contents(number + 1)
        case .end: break
        }
    }

    fileprivate var left: Int { self.pending.count - self.taken }

    fileprivate mutating func take(_ maxBytes: Int) -> [UInt8] {
        let block = Array(self.pending[self.taken...].prefix(maxBytes))
        self.taken += block.count
        if self.taken > 1 << 20 || self.taken == self.pending.count {
            self.pending.removeFirst(self.taken)
            self.taken = 0
        }
        return block
    }
}
