package import Replication

/// Turns records into a batch: what one fdatasync covers. Contiguous, on blocks of its own: headers and payloads, then
/// the same headers again in other blocks, so that it stays known *which* entry a rotten block held. The few payloads that
/// say who the members are stand there again too: nobody can vote without them.
package struct BatchEncoder {
    private var headers: [UInt8] = []
    private var payloads: [UInt8] = []
    /// Payloads that stand in the second copy too.
    private var kept: [UInt8] = []
    /// What both copies begin with.
    private var head: [UInt8] = []
    /// The last batch of two blocks, and the most that either has between its frames. Most batches are that small.
    private var small: (blocks: [UInt8], used: Int) = ([], 0)
    private var lastSeed: (identity: JournalIdentity, generation: UInt64, value: UInt32)?

    package init() {}

    /// Where a group's log ended before and after a batch, and which hard state it had after it.
    package struct GroupEnds: Sendable, Equatable {
        package var group: GroupID
        package var before: LogEnd
        package var after: LogEnd
        package var stamp: HardStateStamp

        package init(group: GroupID, before: LogEnd, after: LogEnd, stamp: HardStateStamp) {
            self.group = group
            self.before = before
            self.after = after
            self.stamp = stamp
        }
    }

    /// Blocks that a batch of these records takes, at most.
    package static func blockCount(records: [JournalRecord], groups: Int) -> Int {
        var payload = 0
        var kept = 0
        for record in records {
            let bytes = Self.payloadBytes(record)
            payload += bytes
            if Self.isKeptTwice(record) { kept += bytes }
        }
        let header =
            JournalFormat.batchHeaderBytes + groups * JournalFormat.batchGroupBytes
            + records.count * JournalFormat.recordHeaderBytes
        return JournalFormat.blocks(header + payload) + JournalFormat.blocks(header + kept)
    }

    /// The payload says who the members are.
    private static func isKeptTwice(_ record: JournalRecord) -> Bool {
        switch record {
        case .snapshot: true
        case .entry(let entry), .repair(let entry): entry.kind == .membership
        case .truncate, .hardState, .end, .hole, .drop: false
        }
    }

    package static func payloadBytes(_ record: JournalRecord) -> Int {
        switch record {
        case .entry(let entry), .repair(let entry): entry.payload.count
        case .snapshot(_, let mark, _): mark.membership.encodedCount
        case .truncate, .hardState, .end, .hole, .drop: 0
        }
    }

    /// Returns the batch's blocks. O(bytes).
    /// - Parameters:
    ///   - segmentBlocks: the segment's size, so that a file cut short is known as such; 0 leaves it unsaid.
    ///   - groups: how many the journal has, named or not.
    ///   - namesBatchBefore: `ends` has all groups of which the batch before has records.
    package mutating func encode(
        _ records: [JournalRecord], ends: [GroupEnds], identity: JournalIdentity, generation: UInt64, sequence: UInt64,
        firstBlock: Int, segmentBlocks: Int = 0, groups: Int = 0, namesBatchBefore: Bool = false
    ) -> [UInt8] {
        if self.lastSeed?.generation != generation || self.lastSeed?.identity != identity {
            self.lastSeed = (identity, generation, identity.seed(generation: generation))
        }
        let seed = self.lastSeed!.value
        self.headers.removeAll(keepingCapacity: true)
        self.payloads.removeAll(keepingCapacity: true)
        if !self.kept.isEmpty { self.kept.removeAll(keepingCapacity: true) }
        let recordStart = JournalFormat.batchHeaderBytes + ends.count * JournalFormat.batchGroupBytes
        for record in records { self.append(record, seed: seed) }
        let headerBytes = recordStart + self.headers.count
        let primary = JournalFormat.blocks(headerBytes + self.payloads.count)
        let copies = JournalFormat.blocks(headerBytes + self.kept.count)

        var area = exchange(&self.head, with: [])
        defer { self.head = area }
        area.removeAll(keepingCapacity: true)
        area.appendFields {
            $0.put(UInt32(0))  // checksum, below
            $0.put(JournalFormat.batchMagic)
            $0.put(generation)
            $0.put(sequence)
            $0.put(UInt32(records.count))
            $0.put(UInt32(ends.count))
            $0.put(UInt32(headerBytes))
            $0.put(UInt32(self.payloads.count))
            $0.put(UInt32(primary))
            $0.put(UInt32(copies))
            $0.put(UInt32(segmentBlocks))
            $0.put(UInt32(self.kept.count))
            $0.put(UInt32(groups))
            $0.put(UInt32(namesBatchBefore ? 1 : 0))
        }
        for end in ends {
            area.appendFields {
                $0.put(end.group.rawValue)
                $0.put(end.before.index)
                $0.put(end.before.term)
                $0.put(end.after.index)
                $0.put(end.after.term)
                $0.put(end.stamp.rawValue)
            }
        }
        area.replace(at: 0, littleEndian: CRC32C.of(area[4...], seed: seed))
        area.append(contentsOf: self.headers)

        var out = self.emptyBlocks(primary + copies)
        out.withUnsafeMutableBytes { [payloads, kept] blocks in
            let second = primary * JournalFormat.blockPayload
            Self.spread(area, from: 0, over: blocks)
            Self.spread(payloads, from: headerBytes, over: blocks)
            Self.spread(area, from: second, over: blocks)
            Self.spread(kept, from: second + headerBytes, over: blocks)
            for block in 0..<primary + copies {
                var position = block < primary ? UInt32(block) : UInt32(block - primary) | JournalFormat.copyBit
                if block == primary + copies - 1 { position |= JournalFormat.lastBit }
                BlockFrame(
                    generation: generation, block: UInt32(firstBlock + block), position: position, sequence: sequence
                ).write(around: block, of: blocks, seed: seed)
            }
        }
        if primary + copies == 2 { self.small = (out, headerBytes + self.payloads.count) }
        return out
    }

    /// Zeros, apart from the frames.
    private mutating func emptyBlocks(_ count: Int) -> [UInt8] {
        let length = count * JournalFormat.blockBytes
        guard self.small.blocks.count == length else { return [UInt8](repeating: 0, count: length) }
        var blocks = exchange(&self.small.blocks, with: [])
        blocks.withUnsafeMutableBufferPointer { [used = self.small.used] bytes in
            for start in stride(from: JournalFormat.frameBytes, to: length, by: JournalFormat.blockBytes) {
                bytes.extracting(start..<start + used).update(repeating: 0)
            }
        }
        return blocks
    }

    /// - Parameter offset: counts only the bytes between the frames.
    private static func spread(_ bytes: [UInt8], from offset: Int, over blocks: UnsafeMutableRawBufferPointer) {
        bytes.withUnsafeBytes { bytes in
            var done = 0
            while done < bytes.count {
                let (block, within) = (offset + done).quotientAndRemainder(dividingBy: JournalFormat.blockPayload)
                let count = min(bytes.count - done, JournalFormat.blockPayload - within)
                let place = block * JournalFormat.blockBytes + JournalFormat.frameBytes + within
                precondition(place + count <= blocks.count)
                (blocks.baseAddress! + place).copyMemory(from: bytes.baseAddress! + done, byteCount: count)
                done += count
            }
        }
    }

    /// To `headers` and `payloads`.
    private mutating func append(_ record: JournalRecord, seed: UInt32) {
        let start = self.headers.count
        func begin(_ kind: JournalFormat.Kind, _ entryKind: UInt8, _ group: GroupID, flags: UInt8 = 0) {
            self.headers.appendFields {
                $0.put(UInt32(0))  // checksum, below
                $0.put(JournalFormat.version)
                $0.put(kind.rawValue)
                $0.put(entryKind)
                $0.put(flags)
                $0.put(group.rawValue)
            }
        }
        func body(index: LogIndex, term: Term, time: UInt64, payload: [UInt8], hash: Hash128, previous: Hash128) {
            self.headers.appendFields {
                $0.put(index)
                $0.put(term)
                $0.put(time)
                $0.put(UInt32(payload.count))
                $0.put(CRC32C.of(payload[...], seed: seed))
                $0.put(hash)
                $0.put(previous)
            }
            self.payloads.append(contentsOf: payload)
            if Self.isKeptTwice(record) { self.kept.append(contentsOf: payload) }
        }
        switch record {
        case .entry(let entry), .repair(let entry):
            begin(record.isRepair ? .repair : .entry, entry.kind.rawValue, entry.group)
            body(
                index: entry.index, term: entry.term, time: entry.time.nanoseconds, payload: entry.payload,
                hash: entry.payloadHash, previous: entry.previousHash)
        case .hole(let group, let hole):
            var flags: UInt8 = 0
            if hole.term != nil { flags |= JournalFormat.HoleFlags.term }
            if hole.hash != nil { flags |= JournalFormat.HoleFlags.hash }
            if hole.previousHash != nil { flags |= JournalFormat.HoleFlags.previousHash }
            if hole.time != nil { flags |= JournalFormat.HoleFlags.time }
            begin(.hole, hole.kind?.rawValue ?? 0, group, flags: flags)
            body(
                index: hole.index, term: hole.term ?? 0, time: hole.time?.nanoseconds ?? 0, payload: [],
                hash: hole.hash ?? .zero, previous: hole.previousHash ?? .zero)
        case .truncate(let group, let after):
            begin(.truncate, 0, group)
            body(index: after, term: 0, time: 0, payload: [], hash: .zero, previous: .zero)
        case .hardState(let group, let state):
            begin(.hardState, 0, group, flags: state.votedFor == nil ? 0 : 1)
            body(index: 0, term: state.term, time: 0, payload: [], hash: .zero, previous: .zero)
            self.headers.append(
                state.votedFor ?? MemberID(node: NodeID(0), incarnation: Incarnation(high: 0, low: 0)))
        case .snapshot(let group, let mark, let standing):
            begin(.snapshot, 0, group, flags: standing.rawValue)
            body(
                index: mark.index, term: mark.term, time: mark.time.nanoseconds, payload: mark.membership.encoded(),
                hash: mark.hash, previous: .zero)
        case .end(let group, let index, let term):
            begin(.end, 0, group)
            body(index: index, term: term, time: 0, payload: [], hash: .zero, previous: .zero)
        case .drop(let group):
            begin(.drop, 0, group)
            body(index: 0, term: 0, time: 0, payload: [], hash: .zero, previous: .zero)
        }
        self.headers.append(
            contentsOf: repeatElement(0, count: JournalFormat.recordHeaderBytes - (self.headers.count - start)))
        self.headers.replace(at: start, littleEndian: CRC32C.of(self.headers[(start + 4)...], seed: seed))
    }
}
