import Glibc

/// Memory for keys and values: blocks of a few size classes, in spans of one class each, in chunks of 2 MiB. A span whose
/// blocks are all free serves another class, and a chunk without spans goes back to the system: when values grow, the memory
/// that the smaller ones had serves the larger ones.
///
/// Chunks are aligned and advised for huge pages (`SlabChunk`): the kernel lets go of those twenty times faster than of small
/// ones when a process is killed, and its peers wait for that.
///
/// Not Sendable: one owner. Allocating and releasing take O(1).
final class Slabs {
    /// Larger ones have an allocation of their own.
    private static let largest = 256 << 10
    /// Of each class, spans with a free block.
    private var open: [UnsafeMutablePointer<SlabSpan>?]
    /// Chunks with room for a span.
    private var roomy: SlabChunk?
    private var chunks: Set<SlabChunk> = []
    private var largeBlocks: Set<UnsafeMutableRawPointer> = []
    /// A chunk without spans that is kept, as one that goes often comes again.
    private var spare: SlabChunk?
    /// Bytes of all chunks and large blocks.
    private(set) var reserved = 0
    /// Bytes of blocks in use, by class size.
    private(set) var used = 0
    private var draining: Set<SlabChunk> = []
    /// `reserved` and `used` when draining last began. If it gained nothing, it is not repeated until they change.
    private var lastDrain = (reserved: 0, used: 0)

    init() { self.open = Array(repeating: nil, count: Self.classIndex(Self.largest) + 1) }

    deinit { self.releaseAll() }

    /// Classes: 16-byte steps to 1 KiB, then an eighth of each power of two.
    static func classIndex(_ size: Int) -> Int {
        if size <= 1024 { return (size + 15) / 16 }
        let power = Int.bitWidth - (size - 1).leadingZeroBitCount - 1
        let step = (size - 1 - (1 << power)) >> (power - 3)
        return 64 + (power - 10) * 8 + step + 1
    }

    static func classBytes(_ index: Int) -> Int {
        if index <= 64 { return index * 16 }
        let power = (index - 65) / 8 + 10
        let step = (index - 65) % 8
        return (1 << power) + ((step + 1) << (power - 3))
    }

    /// Bytes that a block for `size` really takes.
    static func capacity(of size: Int) -> Int {
        guard size > Self.largest else { return Self.classBytes(Self.classIndex(size)) }
        // Up to 1/128 is spare, so a string that grows is copied less often the longer it is.
        let step = max(4096, 1 << (Int.bitWidth - size.leadingZeroBitCount - 8))
        return (size + step - 1) & -step
    }

    static func isLarge(_ size: Int) -> Bool { size > Self.largest }

    /// Units of a class's spans: the fewest of which at most a twelfth is left over.
    private static let spanUnits: [Int] = (0...Slabs.classIndex(Slabs.largest)).map { index in
        let block = max(16, Slabs.classBytes(index))
        return (1...SlabChunk.usableUnits).first { units in
            let bytes = units * SlabChunk.unitBytes
            return bytes >= block && bytes % block * 12 <= bytes
        }!
    }

    func allocate(_ size: Int) -> UnsafeMutableRawPointer {
        let capacity = Self.capacity(of: size)
        self.used += capacity
        if size > Self.largest {
            self.reserved += capacity
            var pointer: UnsafeMutableRawPointer?
            guard posix_memalign(&pointer, 4096, capacity) == 0, let pointer else {
                fatalError("no memory for \(capacity) bytes of a value")
            }
            self.largeBlocks.insert(pointer)
            return pointer
        }
        let index = Self.classIndex(size)
        let span = self.open[index] ?? self.addSpan(index)
        let block = span.pointee.take(at: span)
        if span.pointee.isFull { self.unlink(span) }
        return block
    }

    func release(_ block: UnsafeMutableRawPointer, _ size: Int) {
        let capacity = Self.capacity(of: size)
        self.used -= capacity
        if size > Self.largest {
            self.reserved -= capacity
            self.largeBlocks.remove(block)
            free(block)
            return
        }
        let chunk = SlabChunk(holding: block)
        let span = chunk.span(of: block)
        let wasFull = span.pointee.isFull
        span.pointee.put(block)
        if wasFull, !chunk.isDraining { self.link(span) }
        // The last one of a class too: one empty span of each, in a chunk of its own, would keep most of the memory.
        if span.pointee.used == 0 { self.removeSpan(span) }
    }

    /// Gives back everything: no block is in use any more.
    func releaseAll() {
        for chunk in self.chunks { chunk.unmap() }
        for block in self.largeBlocks { free(block) }
        self.chunks.removeAll()
        self.largeBlocks.removeAll()
        self.draining.removeAll()
        self.roomy = nil
        self.spare = nil
        for index in self.open.indices { self.open[index] = nil }
        self.reserved = 0
        self.used = 0
    }

    // MARK: Draining

    /// If much memory is wasted, stops allocating from the emptiest chunks. Their blocks take memory twice until the last has
    /// moved, so they hold an eighth of the data at most. False if no chunk is worth it. O(spans).
    func beginDraining() -> Bool {
        guard self.reserved - self.used > self.used / 6 + 2 * SlabChunk.bytes,
            self.reserved != self.lastDrain.reserved || abs(self.used - self.lastDrain.used) > SlabChunk.bytes
        else { return false }
        self.lastDrain = (self.reserved, self.used)
        var budget = max(self.used / 8, 2 * SlabChunk.bytes)
        for (chunk, bytes) in self.chunks.map({ ($0, $0.usedBytes) }).sorted(by: { $0.1 < $1.1 }) where bytes > 0 {
            guard bytes <= budget, bytes < SlabChunk.bytes / 7 * 6 else { break }
            budget -= bytes
            chunk.forEachSpan { if !$0.pointee.isFull { self.unlink($0) } }
            if !chunk.isFull { self.unlink(chunk) }
            chunk.isDraining = true
            self.draining.insert(chunk)
        }
        return !self.draining.isEmpty
    }

    /// Moves a block out of a draining chunk. Nil if it stays where it is.
    func relocate(_ block: UnsafeMutableRawPointer, _ size: Int) -> UnsafeMutableRawPointer? {
        guard !Self.isLarge(size), SlabChunk(holding: block).isDraining else { return nil }
        let moved = self.allocate(size)
        moved.copyMemory(from: block, byteCount: size)
        self.release(block, size)
        return moved
    }

    /// Chunks that still have blocks serve allocations again.
    func endDraining() {
        for chunk in self.draining {
            chunk.isDraining = false
            chunk.forEachSpan { if !$0.pointee.isFull { self.link($0) } }
            if !chunk.isFull { self.link(chunk) }
        }
        self.draining.removeAll()
    }

    // MARK: Spans

    private func link(_ span: UnsafeMutablePointer<SlabSpan>) {
        let index = Int(span.pointee.classIndex)
        span.pointee.previous = nil
        span.pointee.next = self.open[index]
        self.open[index]?.pointee.previous = span
        self.open[index] = span
    }

    private func unlink(_ span: UnsafeMutablePointer<SlabSpan>) {
        let (previous, next) = (span.pointee.previous, span.pointee.next)
        if let previous { previous.pointee.next = next } else { self.open[Int(span.pointee.classIndex)] = next }
        next?.pointee.previous = previous
        span.pointee.previous = nil
        span.pointee.next = nil
    }

    private func addSpan(_ index: Int) -> UnsafeMutablePointer<SlabSpan> {
        let units = Self.spanUnits[index]
        var chunk = self.roomy
        // Those with room for a few units only stand in the way of larger spans: not many of them are looked at.
        for _ in 0..<16 {
            guard let candidate = chunk else { break }
            if let first = candidate.freeRun(units) { return self.begin(index, candidate, first, units) }
            chunk = candidate.next
        }
        let fresh = self.spare ?? self.addChunk()
        return self.begin(index, fresh, fresh.freeRun(units)!, units)
    }

    private func begin(
        _ index: Int, _ chunk: SlabChunk, _ first: Int, _ units: Int
    ) -> UnsafeMutablePointer<SlabSpan> {
        if chunk == self.spare { self.spare = nil }
        let span = chunk.begin(first, units, classIndex: index, blockBytes: Self.classBytes(index))
        if chunk.isFull { self.unlink(chunk) }
        self.link(span)
        return span
    }

    private func removeSpan(_ span: UnsafeMutablePointer<SlabSpan>) {
        let chunk = SlabChunk(holding: UnsafeMutableRawPointer(span))
        guard !chunk.isDraining else {
            chunk.end(span)
            if chunk.isEmpty { self.remove(chunk) }
            return
        }
        self.unlink(span)
        let wasFull = chunk.isFull
        chunk.end(span)
        if wasFull { self.link(chunk) }
        guard chunk.isEmpty, chunk != self.spare else { return }
        if self.spare == nil {
            self.spare = chunk
        } else {
            self.unlink(chunk)
            self.remove(chunk)
        }
    }

    // MARK: Chunks

    private func addChunk() -> SlabChunk {
        // A node may have a thousand spaces with a few keys each: small ones take what they use.
        if self.chunks.count == 1 { self.chunks.first!.becomeHuge() }
        let chunk = SlabChunk.map(isHuge: !self.chunks.isEmpty)
        self.chunks.insert(chunk)
        self.reserved += SlabChunk.bytes
        self.link(chunk)
        return chunk
    }

    private func remove(_ chunk: SlabChunk) {
        self.chunks.remove(chunk)
        self.draining.remove(chunk)
        self.reserved -= SlabChunk.bytes
        chunk.unmap()
    }

    private func link(_ chunk: SlabChunk) {
        chunk.previous = nil
        chunk.next = self.roomy
        self.roomy?.previous = chunk
        self.roomy = chunk
    }

    private func unlink(_ chunk: SlabChunk) {
        let (previous, next) = (chunk.previous, chunk.next)
        if let previous { previous.next = next } else { self.roomy = next }
        next?.previous = previous
    }
}
