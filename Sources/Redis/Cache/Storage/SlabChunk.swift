internal import CKintsugi
import Glibc

/// A run of units in a chunk that is cut into blocks of one size. It stands in the chunk's first unit, so that the freeing of
/// scattered blocks touches little memory beside theirs.
struct SlabSpan {
    /// Blocks that were used and are free, each with the address of the next.
    private var free: UnsafeMutableRawPointer?
    var next: UnsafeMutablePointer<SlabSpan>?
    var previous: UnsafeMutablePointer<SlabSpan>?
    private(set) var used: UInt32 = 0
    /// Blocks that were ever used: those behind are untouched.
    private var begun: UInt32 = 0
    private let capacity: UInt32
    private let blockBytes: UInt32
    let classIndex: UInt16
    /// The first unit, also noted at each of the others.
    var first: UInt8
    let units: UInt8

    init(first: Int, units: Int, classIndex: Int, blockBytes: Int) {
        self.capacity = UInt32(units * SlabChunk.unitBytes / max(1, blockBytes))
        self.blockBytes = UInt32(blockBytes)
        self.classIndex = UInt16(classIndex)
        self.first = UInt8(first)
        self.units = UInt8(units)
    }

    var isFull: Bool { self.used == self.capacity }
    var usedBytes: Int { Int(self.used) * Int(self.blockBytes) }

    /// - Parameter place: where this span stands, which tells where its blocks are.
    mutating func take(at place: UnsafeMutablePointer<SlabSpan>) -> UnsafeMutableRawPointer {
        self.used += 1
        if let block = self.free {
            self.free = block.load(as: UnsafeMutableRawPointer?.self)
            return block
        }
        defer { self.begun += 1 }
        let start = SlabChunk(holding: UnsafeMutableRawPointer(place)).base + Int(self.first) * SlabChunk.unitBytes
        return start + Int(self.begun) * Int(self.blockBytes)
    }

    mutating func put(_ block: UnsafeMutableRawPointer) {
        block.storeBytes(of: self.free, as: UnsafeMutableRawPointer?.self)
        self.free = block
        self.used -= 1
    }
}

/// 2 MiB, aligned so that a block's address tells its chunk: 128 units, of which the first holds what is known of the others.
struct SlabChunk: Hashable {
    static let bytes = 2 << 20
    static let unitBytes = 16 << 10
    static let usableUnits = bytes / unitBytes - 1

    private struct Head {
        var next: UnsafeMutableRawPointer?
        var previous: UnsafeMutableRawPointer?
        /// A bit for each unit.
        var free: UInt128
        var isDraining = false
    }

    private static let allFree = ~UInt128(1)

    let base: UnsafeMutableRawPointer

    private init(base: UnsafeMutableRawPointer) { self.base = base }

    init(holding address: UnsafeMutableRawPointer) {
        self.base = UnsafeMutableRawPointer(bitPattern: UInt(bitPattern: address) & ~UInt(Self.bytes - 1))!
    }

    private var head: UnsafeMutablePointer<Head> { self.base.assumingMemoryBound(to: Head.self) }
    private var spans: UnsafeMutablePointer<SlabSpan> {
        (self.base + 64).assumingMemoryBound(to: SlabSpan.self)
    }

    var next: SlabChunk? {
        get { self.head.pointee.next.map(SlabChunk.init(base:)) }
        nonmutating set { self.head.pointee.next = newValue?.base }
    }
    var previous: SlabChunk? {
        get { self.head.pointee.previous.map(SlabChunk.init(base:)) }
        nonmutating set { self.head.pointee.previous = newValue?.base }
    }
    var isFull: Bool { self.head.pointee.free == 0 }
    var isEmpty: Bool { self.head.pointee.free == Self.allFree }

    /// Its blocks are being moved out. Neither it nor its spans are in the lists that allocations use.
    var isDraining: Bool {
        get { self.head.pointee.isDraining }
        nonmutating set { self.head.pointee.isDraining = newValue }
    }

    func forEachSpan(_ body: (UnsafeMutablePointer<SlabSpan>) -> Void) {
        var rest = Self.allFree & ~self.head.pointee.free
        while rest != 0 {
            let first = rest.trailingZeroBitCount
            rest &= ~Self.mask(first, Int(self.spans[first].units))
            body(self.spans + first)
        }
    }

    var usedBytes: Int {
        var bytes = 0
        self.forEachSpan { bytes += $0.pointee.usedBytes }
        return bytes
    }

    /// The first unit of so many free ones that lie together.
    func freeRun(_ units: Int) -> Int? {
        var starts = self.head.pointee.free
        for shift in 1..<max(1, units) { starts &= self.head.pointee.free >> UInt128(shift) }
        return starts == 0 ? nil : starts.trailingZeroBitCount
    }

    func begin(_ first: Int, _ units: Int, classIndex: Int, blockBytes: Int) -> UnsafeMutablePointer<SlabSpan> {
        self.head.pointee.free &= ~Self.mask(first, units)
        for unit in first..<first + units { self.spans[unit].first = UInt8(first) }
        let span = self.spans + first
        span.initialize(to: SlabSpan(first: first, units: units, classIndex: classIndex, blockBytes: blockBytes))
        return span
    }

    func end(_ span: UnsafeMutablePointer<SlabSpan>) {
        self.head.pointee.free |= Self.mask(Int(span.pointee.first), Int(span.pointee.units))
    }

    private static func mask(_ first: Int, _ units: Int) -> UInt128 { ((1 << UInt128(units)) - 1) << UInt128(first) }

    func span(of block: UnsafeMutableRawPointer) -> UnsafeMutablePointer<SlabSpan> {
        self.spans + Int(self.spans[(block - self.base) / Self.unitBytes].first)
    }

    // MARK: The system

    /// From the system itself: what an allocator is given back it keeps for a while.
    ///
    /// - Parameter isHuge: one huge page, which takes 2 MiB as soon as a byte of it is used.
    static func map(isHuge: Bool) -> SlabChunk {
        guard let start = kintsugi_map_aligned(Self.bytes) else { fatalError("no memory for keys and values") }
        let chunk = SlabChunk(holding: start)
        kintsugi_advise_huge(chunk.base, Self.bytes, isHuge)
        chunk.head.initialize(to: Head(next: nil, previous: nil, free: Self.allFree))
        return chunk
    }

    /// It is full, or nearly: more will come.
    func becomeHuge() { kintsugi_advise_huge(self.base, Self.bytes, true) }

    func unmap() { munmap(self.base, Self.bytes) }
}
