import CKintsugi
import Replication

/// A checkpoint under way.
final class CheckpointState {
    /// The state's last index when it began: records that are younger are not in it.
    let index: LogIndex
    /// Views of shards that were written to before their turn, by number.
    var views: [Int: ShardView] = [:]
    /// The shards to be written: those of each area where something ever was.
    let shards: [Int]
    /// How many of them have had their turn.
    var next = 0
    /// The shard being written, and its next record.
    var current: ShardView?
    var position = 0
    /// What has been begun and did not fit into a block: a header, then a record's key and value.
    var head: [UInt8] = []
    var headOffset = 0
    var rest = UnsafeRawBufferPointer(start: nil, count: 0)
    /// Of a value of many elements that has been begun: the trees that are still to be written, and how many elements of the
    /// first of them are.
    var trees: [PackedTree] = []
    var written = 0
    /// Bytes in the slabs that are only there for the checkpoint.
    var keptBytes = 0
    var hasTombstones = false

    init(index: LogIndex, shards: [Int]) {
        self.index = index
        self.shards = shards
    }
}

/// The records that a shard had when the checkpoint began. As these never change, a list of them is the shard's state, as
/// long as those that leave the keyspace are kept.
struct ShardView {
    var shard: Int
    var words: UnsafeMutableBufferPointer<UInt64>
    var lastRemoval: LogIndex
    var tombstones: Tombstones
}

extension CheckpointState {
    /// What is left of what has been begun: of a header, a record, a value's elements.
    fileprivate func putPending(into out: inout [UInt8], maxBytes: Int) {
        self.putRest(into: &out, maxBytes: maxBytes)
        while out.count < maxBytes, let tree = self.trees.first {
            let count = tree.count
            if self.written == 0 { CommandCoding.put(UInt64(count), into: &self.head) }
            if self.written == count {
                self.trees.removeFirst()
                self.written = 0
            } else {
                let (bytes, taken) = tree.bytes(from: self.written, copy: &self.head)
                self.rest = bytes
                self.written += taken
            }
            self.putRest(into: &out, maxBytes: maxBytes)
        }
    }

    private func putRest(into out: inout [UInt8], maxBytes: Int) {
        let head = min(maxBytes - out.count, self.head.count - self.headOffset)
        if head > 0 {
            out.append(contentsOf: self.head[self.headOffset..<self.headOffset + head])
            self.headOffset += head
        }
        guard self.headOffset == self.head.count else { return }
        self.head.removeAll(keepingCapacity: true)
        self.headOffset = 0
        let rest = min(maxBytes - out.count, self.rest.count)
        if rest > 0 {
            out.append(contentsOf: UnsafeRawBufferPointer(rebasing: self.rest[..<rest]))
            self.rest = UnsafeRawBufferPointer(rebasing: self.rest[rest...])
        }
    }

    /// Records from `position` on, up to the end of the view or of the block.
    fileprivate func putRecords(of view: ShardView, into out: inout [UInt8], maxBytes: Int) {
        // Records lie scattered: nearly all the time would go into waiting for them, were they not asked for ahead.
        let ahead = 8
        if self.position == 0 { for word in view.words.prefix(ahead) { kintsugi_prefetch(Shard.record(word).base) } }
        while self.position < view.words.count, out.count < maxBytes {
            if self.position + ahead < view.words.count {
                kintsugi_prefetch(Shard.record(view.words[self.position + ahead]).base)
            }
            let record = Shard.record(view.words[self.position])
            self.position += 1
            if record.form.treeCount > 0 {
                Self.putHead(record, into: &self.head)
                self.rest = record.key
                let words = record.value
                self.trees = (0..<record.form.treeCount).map {
                    PackedTree(word: words.loadUnaligned(fromByteOffset: 8 * $0, as: UInt64.self))
                }
                self.putPending(into: &out, maxBytes: maxBytes)
            } else if out.count + Self.headBytes + record.keyAndValue.count <= maxBytes {
                Self.putHead(record, into: &out)
                out.append(contentsOf: record.keyAndValue)
            } else {
                Self.putHead(record, into: &self.head)
                self.rest = record.keyAndValue
                return self.putPending(into: &out, maxBytes: maxBytes)
            }
        }
    }

    private static let headBytes = 25

    private static func putHead(_ record: Record, into out: inout [UInt8]) {
        withUnsafeTemporaryAllocation(byteCount: Self.headBytes, alignment: 1) { head in
            head.storeBytes(of: UInt32(record.keyLength).littleEndian, as: UInt32.self)
            let valueLength = record.form.treeCount > 0 ? 0 : record.valueLength
            head.storeBytes(of: UInt32(valueLength).littleEndian, toByteOffset: 4, as: UInt32.self)
            head.storeBytes(of: (record.expiry ?? 0).littleEndian, toByteOffset: 8, as: UInt64.self)
            head.storeBytes(of: record.modified.littleEndian, toByteOffset: 16, as: UInt64.self)
            head[24] = record.form.rawValue
            out.append(contentsOf: UnsafeRawBufferPointer(head))
        }
    }
}

struct RestoreState {
    var hasHeader = false
    var buffer: [UInt8] = []
    /// The shards that the stream holds, and how many are read.
    var shards: [Int] = []
    var next = 0
    var remainingInShard: UInt32 = 0
    var isInShard = false
    /// The value of many elements under way.
    var value: RestoredValue?
}

/// A value of many elements whose trees come one after the other.
struct RestoredValue {
    var key: [UInt8]
    var modified: LogIndex
    var aggregate: Aggregate
    /// The tree under way, its elements to come, and its last key.
    var tree = 0
    var remaining: UInt64?
    var lastKey: [UInt8] = []
}

/// Why a checkpoint's bytes were not taken.
package struct CheckpointMalformed: Error, CustomStringConvertible {
    package var description: String
}

/// Checkpoints: the state at one index as bytes, in canonical order (shard, hash, key), so that equal states give equal
/// bytes.
///
/// The stream is u32 "KCA1", u32 shards, u64 index, u64 time, 12 bytes of zero; then for each shard u64
/// last removal, u32 records, and each record as u32 key length, u32 value length, u64 expiry (0: none), u64 modified,
/// u8 form, key, value. A value of many elements has value length 0 and, for each of its trees, u64 elements and each of them
/// as the length of its key, that of its value (7 bits a byte, the low ones first), key, value: in order, whatever the leaves
/// were. Blocks cut it anywhere.
///
/// These are the shards of database 0. Where others were ever used, or
/// exchanged, the magic is "KCA2", and the header goes on with u32 areas that follow (a bit each, lowest first), and for each
/// of 16 databases u8 area, u64 last exchange.
///
/// From the first command of version 7 on, the number of shards has its top bit set, the 12 bytes begin with the u64 number of
/// evicted keys, and each shard's `Tombstones` follow its number of records. The last four of those bytes are u32 1 if any
/// field of a hash expires.
///
/// From the first entry of version 10 on, that u32 also has the bit 2, and the header ends with the `CorrectedClock`: u64 the
/// time of the last correction's entry, u64 the time that it set, u64 milliseconds undone, u64 the jumps not undone, and u64
/// the time of the last reported step back. An expiry with its top bit set is a date (`Timescale`).
///
/// The world does not stop: shards are written one after the other, a block at a time between other work. Of one that
/// is about to change before its turn the list of records is copied, 8 bytes for each; and records of the checkpoint that
/// leave the keyspace stay in memory until they are written. So a write costs hardly more while a checkpoint runs, and the
/// memory it takes is that of what was overwritten meanwhile.
extension CacheMachine {
    /// The areas where something ever was; database 0's always.
    private var usedAreas: UInt32 {
        var areas: UInt32 = 1
        for area in 1..<max(1, self.shards.count / self.shardCount) {
            let shards = area * self.shardCount..<(area + 1) * self.shardCount
            if self.shards[shards].contains(where: { $0.count > 0 || $0.lastRemoval > 0 }) {
                areas |= 1 << UInt32(area)
            }
        }
        return areas
    }

    private func shards(ofAreas areas: UInt32) -> [Int] {
        (0..<Databases.areas).flatMap { area in
            areas >> UInt32(area) & 1 == 0 ? 0..<0 : area * self.shardCount..<(area + 1) * self.shardCount
        }
    }

    package func beginCheckpoint() {
        invariant(self.checkpoint == nil, "a checkpoint is under way")
        let areas = self.usedAreas
        let state = CheckpointState(index: self.appliedIndex, shards: self.shards(ofAreas: areas))
        let isPlain = areas == 1 && self.databases.areUntouched
        CommandCoding.put(isPlain ? CheckpointHeader.magic : CheckpointHeader.magicOfMany, into: &state.head)
        state.hasTombstones = self.hasVersion7State
        let flag = self.hasVersion7State ? CheckpointHeader.version7Flag : 0
        CommandCoding.put(UInt32(self.shardCount) | flag, into: &state.head)
        CommandCoding.put(self.appliedIndex, into: &state.head)
        CommandCoding.put(self.time.nanoseconds, into: &state.head)
        CommandCoding.put(self.evictedKeys, into: &state.head)
        var flags = self.hasExpiringFields ? CheckpointHeader.expiringFieldsFlag : 0
        if self.takesCorrections { flags |= CheckpointHeader.clockFlag }
        CommandCoding.put(flags, into: &state.head)
        if !isPlain {
            CommandCoding.put(areas, into: &state.head)
            for database in 0..<Databases.count {
                CommandCoding.put(self.databases.area[database], into: &state.head)
                CommandCoding.put(self.databases.swapped[database], into: &state.head)
            }
        }
        if self.takesCorrections { CheckpointHeader.put(self.clock, into: &state.head) }
        for shard in state.shards { self.shards[shard].checkpointPhase = .untouched }
        self.checkpoint = state
        self.nodes.beginCheckpoint()
    }

    package func cancelCheckpoint() {
        guard let state = self.checkpoint else { return }
        if let view = state.current { self.drop(view) }
        for view in state.views.values { self.drop(view) }
        for shard in self.shards.indices { self.shards[shard].checkpointPhase = .done }
        self.endCheckpoint()
    }

    private func endCheckpoint() {
        self.checkpoint = nil
        self.nodes.endCheckpoint()
    }

    /// To be called before anything in a shard changes.
    @inline(__always)
    func willChange(_ shard: Int) {
        if self.shards[shard].checkpointPhase == .untouched {
            self.checkpoint!.views[shard] = self.view(of: shard)
        }
    }

    /// Asked after `willChange`.
    @inline(__always)
    func checkpointNeeds(_ record: Record, in shard: Int) -> Bool {
        self.shards[shard].checkpointPhase == .viewed && record.modified <= self.checkpoint!.index
    }

    /// Frees a record that is no longer in the keyspace; or keeps it, where the checkpoint needs it.
    @inline(__always)
    func release(_ record: Record, in shard: Int) {
        if self.checkpointNeeds(record, in: shard) {
            record.mark = .retired
            self.checkpoint!.keptBytes += Slabs.capacity(of: record.blockSize)
        } else {
            self.slabs.release(record.base, record.blockSize)
        }
    }

    private func view(of shard: Int) -> ShardView {
        let words = UnsafeMutableBufferPointer<UInt64>.allocate(capacity: self.shards[shard].count)
        self.shards[shard].copyWords(to: words)
        self.shards[shard].checkpointPhase = .viewed
        return ShardView(
            shard: shard, words: words, lastRemoval: self.shards[shard].lastRemoval,
            tombstones: self.tombstones[shard])
    }

    /// The shard is written, or not wanted: what was kept for it goes.
    private func drop(_ view: ShardView) {
        for word in view.words {
            let record = Shard.record(word)
            guard record.mark == .retired else { continue }
            self.checkpoint!.keptBytes -= Slabs.capacity(of: record.blockSize)
            self.slabs.release(record.base, record.blockSize)
        }
        view.words.deallocate()
        self.shards[view.shard].checkpointPhase = .done
    }

    /// The next bytes of the checkpoint, at most `maxBytes`; false when these were the last. O(`maxBytes`), but for the
    /// sorting of each shard's list.
    package func nextCheckpointBlock(into out: inout [UInt8], maxBytes: Int) -> Bool {
        guard let state = self.checkpoint else { return false }
        out.reserveCapacity(maxBytes)
        while true {
            state.putPending(into: &out, maxBytes: maxBytes)
            guard out.count < maxBytes else { return true }
            if let view = state.current {
                if state.position < view.words.count {
                    state.putRecords(of: view, into: &out, maxBytes: maxBytes)
                    continue
                }
                state.current = nil
                self.drop(view)
            }
            guard state.next < state.shards.count else {
                self.endCheckpoint()
                return false
            }
            let shard = state.shards[state.next]
            let view = state.views.removeValue(forKey: shard) ?? self.view(of: shard)
            Shard.sort(view.words)
            CommandCoding.put(view.lastRemoval, into: &state.head)
            CommandCoding.put(UInt32(view.words.count), into: &state.head)
            if state.hasTombstones { view.tombstones.append(to: &state.head) }
            state.current = view
            state.position = 0
            state.next += 1
        }
    }

    // MARK: Restore

    /// - Precondition: the machine is new.
    package func beginRestore() {
        invariant(self.count == 0 && self.restoring == nil, "restores into a state that is in use")
        self.restoring = RestoreState()
    }

    /// Takes the next bytes of a checkpoint. A malformed stream is refused, never a trap; the machine is then of no
    /// use.
    package func restore(block: UnsafeRawBufferPointer) throws(CheckpointMalformed) {
        guard var state = self.restoring else { throw CheckpointMalformed(description: "no restore is under way") }
        self.restoring = nil
        state.buffer.append(contentsOf: block)
        let consumed = try self.consume(&state)
        state.buffer.removeSubrange(..<consumed)
        self.restoring = state
    }

    package func endRestore() throws(CheckpointMalformed) {
        guard let state = self.restoring, state.buffer.isEmpty, state.hasHeader, state.next == state.shards.count else {
            throw CheckpointMalformed(description: "the checkpoint ends early")
        }
        self.restoring = nil
        self.enter(area: Int(self.databases.area[self.database]))
        self.gatherPatterns()
        self.gatherDefinitions()
        self.gatherInstallation()
    }

    private func consume(_ state: inout RestoreState) throws(CheckpointMalformed) -> Int {
        var offset = 0
        let buffer = state.buffer
        func has(_ count: Int) -> Bool { buffer.count - offset >= count }
        if !state.hasHeader {
            let found = buffer.withUnsafeBytes { bytes in
                Result { () throws(CheckpointMalformed) in try CheckpointHeader(bytes, &offset) }
            }
            guard let header = try found.get() else { return 0 }
            guard header.shardCount == self.shardCount else {
                throw CheckpointMalformed(description: "not a cache's checkpoint with \(self.shardCount) shards")
            }
            self.restore(appliedIndex: header.index, time: header.time, clock: header.clock)
            self.databases.area = header.databases.area
            self.databases.swapped = header.databases.swapped
            state.shards = self.shards(ofAreas: header.areas)
            self.hasVersion7State = header.hasVersion7State
            self.evictedKeys = header.evictedKeys
            state.hasHeader = true
        }
        while state.next < state.shards.count {
            let shard = state.shards[state.next]
            if !state.isInShard {
                let head = buffer.withUnsafeBytes { CheckpointShard($0, &offset, hasTombstones: self.hasVersion7State) }
                guard let head else { return offset }
                self.enter(area: self.area(of: shard))
                self.shards[shard].lastRemoval = head.lastRemoval
                self.tombstones[shard] = head.tombstones ?? Tombstones()
                state.remainingInShard = head.records
                state.isInShard = true
            }
            while state.remainingInShard > 0 {
                if state.value != nil {
                    guard try self.restoreElements(&state, buffer, &offset) else { return offset }
                    state.remainingInShard -= 1
                    continue
                }
                guard has(CheckpointRecord.bytes) else { return offset }
                let head = buffer.withUnsafeBytes { bytes in
                    Result { () throws(CheckpointMalformed) in try CheckpointRecord(bytes, at: offset) }
                }
                let record = try head.get()
                let (keyLength, valueLength, form) = (record.keyLength, record.valueLength, record.form)
                let expiry = record.expiry == 0 ? nil : record.expiry
                guard self.takesCorrections || !Timescale.isDate(record.expiry) else {
                    throw CheckpointMalformed(description: "a record with an expiry that no command gives")
                }
                guard has(CheckpointRecord.bytes + keyLength + valueLength) else { return offset }
                offset += CheckpointRecord.bytes
                if form.treeCount > 0 {
                    var aggregate = Aggregate(form)
                    aggregate.expiry = expiry
                    state.value = RestoredValue(
                        key: Array(buffer[offset..<offset + keyLength]), modified: record.modified, aggregate: aggregate
                    )
                    offset += keyLength
                    continue
                }
                let isRestored = buffer.withUnsafeBytes { bytes in
                    let key = UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + keyLength])
                    let value = UnsafeRawBufferPointer(
                        rebasing: bytes[offset + keyLength..<offset + keyLength + valueLength])
                    return self.restore(
                        key, value, expiry: expiry, modified: record.modified, form: form, shard: shard)
                }
                guard isRestored else {
                    throw CheckpointMalformed(description: "a key is in a shard that is not its own, or twice")
                }
                offset += keyLength + valueLength
                state.remainingInShard -= 1
            }
            state.isInShard = false
            state.next += 1
        }
        guard offset == buffer.count else {
            throw CheckpointMalformed(description: "the checkpoint has bytes after its end")
        }
        return offset
    }
}

extension CacheMachine {
    /// Takes elements of the value under way, from `offset` on; whether it is whole, and in its place.
    private func restoreElements(
        _ state: inout RestoreState, _ buffer: [UInt8], _ offset: inout Int
    ) throws(CheckpointMalformed) -> Bool {
        var value = state.value!
        state.value = nil
        while value.tree < value.aggregate.form.treeCount {
            let isWhole = buffer.withUnsafeBytes { bytes in
                Result { () throws(CheckpointMalformed) in try self.restoreTree(&value, bytes, &offset) }
            }
            guard try isWhole.get() else { break }
            value.tree += 1
            value.remaining = nil
        }
        guard value.tree == value.aggregate.form.treeCount else {
            state.value = value
            return false
        }
        let isRestored = value.key.withUnsafeBytes { key in
            self.restore(value.aggregate, at: key, modified: value.modified, shard: state.shards[state.next])
        }
        guard isRestored else {
            throw CheckpointMalformed(
                description: "a key is in a shard that is not its own, twice, or without elements")
        }
        return true
    }

    private func restoreTree(
        _ value: inout RestoredValue, _ bytes: UnsafeRawBufferPointer, _ offset: inout Int
    ) throws(CheckpointMalformed) -> Bool {
        if value.remaining == nil {
            guard bytes.count - offset >= 8 else { return false }
            value.remaining = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            value.lastKey = []
            offset += 8
        }
        let form = value.aggregate.form
        var tree = value.tree == 0 ? value.aggregate.first : value.aggregate.second
        defer { if value.tree == 0 { value.aggregate.first = tree } else { value.aggregate.second = tree } }
        while value.remaining! > 0 {
            guard let element = try CheckpointRecord.element(bytes, &offset, of: form, tree: value.tree) else {
                return false
            }
            let key = element.key
            if form.isKeyed {
                let isInOrder = tree.isEmpty || value.lastKey.withUnsafeBytes { PackedTree.compare($0, key) < 0 }
                guard isInOrder else { throw CheckpointMalformed(description: "elements that are not in order") }
                value.lastKey.replaceSubrange(0..., with: key)
            }
            if form == .stream, value.tree == 0 {
                tree.appendEntry(key, element.value, self.nodes)
            } else {
                tree.append(key, element.value, self.nodes)
            }
            value.remaining! -= 1
        }
        return true
    }
}
