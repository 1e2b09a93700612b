import Formats
import Replication
import Synchronization

/// Ranges of a page, as an entry has them: each u16 offset, u16 length, bytes. All lie within a page; a later one counts.
struct PageRanges {
    fileprivate let bytes: UnsafeRawBufferPointer

    /// Reads their count, and them.
    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let count = try reader.read(UInt16.self)
        let start = reader.offset
        for _ in 0..<count {
            let offset = Int(try reader.read(UInt16.self))
            guard try offset + reader.take(Int(reader.read(UInt16.self))).count <= Page.size else {
                throw MalformedBytes("a range beyond its page")
            }
        }
        self.bytes = UnsafeRawBufferPointer(rebasing: reader.bytes[start..<reader.offset])
    }

    fileprivate init(checked bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// Nothing is left of what was there.
    var isWholePage: Bool { self.bytes.count > Page.size && self.number(at: 2) == Page.size }

    private func number(at offset: Int) -> Int {
        Int(UInt16(littleEndian: self.bytes.loadUnaligned(fromByteOffset: offset, as: UInt16.self)))
    }

    /// - Parameter mark: is told each range.
    func write(over page: UnsafeMutableRawPointer, mark: (Range<Int>) -> Void = { _ in }) {
        var at = 0
        while at < self.bytes.count {
            let (offset, count) = (self.number(at: at), self.number(at: at + 2))
            (page + offset).copyMemory(from: self.bytes.baseAddress! + at + 4, byteCount: count)
            mark(offset..<offset + count)
            at += 4 + count
        }
    }

    static func append(_ range: Range<Int>, of page: Page, to out: inout [UInt8]) {
        out.append(littleEndian: UInt16(range.lowerBound))
        out.append(littleEndian: UInt16(range.count))
        out.append(contentsOf: UnsafeRawBufferPointer(rebasing: page.buffer[range]))
    }

    /// The same with each byte once.
    fileprivate var merged: [UInt8] {
        let page = Page(bytes: nil)
        var isWritten = [Bool](repeating: false, count: Page.size)
        self.write(over: page.bytes) { range in for at in range { isWritten[at] = true } }
        var out: [UInt8] = []
        var end = 0
        while let first = isWritten[end...].firstIndex(of: true) {
            end = isWritten[first...].firstIndex(of: false) ?? Page.size
            Self.append(first..<end, of: page, to: &out)
        }
        return out
    }
}

/// What has become of a page since the snapshot that its table rests on: all of it, or ranges over what the disk has. Ranges take
/// no more memory than the log that brought them.
final class PageChange: Sendable {
    private static let versions = Atomic<UInt64>(0)

    /// Of the last entry that changed it.
    let index: LogIndex
    let whole: Page?
    /// Tells these ranges from all others, in a cache.
    let version: Hash128
    private let ranges: [UInt8]
    /// Ranges are merged when they have grown to this.
    private let limit: Int
    /// Of the whole page with the ranges in it.
    private let checksum: UInt32

    init(_ page: Page, index: LogIndex) {
        self.index = index
        self.whole = page
        self.version = .zero
        self.ranges = []
        self.limit = 0
        self.checksum = 0
    }

    init(_ ranges: PageRanges, after old: PageChange?, checksum: UInt32, index: LogIndex) {
        self.index = index
        self.whole = nil
        self.checksum = checksum
        self.version = Hash128(low: Self.versions.add(1, ordering: .relaxed).newValue, high: 0)
        var all: [UInt8] = []
        all.reserveCapacity((old?.ranges.count ?? 0) + ranges.bytes.count)
        all += old?.ranges ?? []
        all += ranges.bytes
        if let old, all.count > old.limit {
            self.ranges = all.withUnsafeBytes { PageRanges(checked: $0).merged }
            self.limit = 2 * self.ranges.count + 512
        } else {
            self.ranges = all
            self.limit = old?.limit ?? 2 * all.count + 512
        }
    }

    var usedMemory: Int { self.whole === Page.zeros ? 8 : 128 + (self.whole == nil ? self.ranges.count : Page.size) }

    func write(over page: UnsafeMutableRawPointer) {
        self.ranges.withUnsafeBytes { PageRanges(checked: $0).write(over: page) }
    }

    func fits(_ page: UnsafeRawPointer) -> Bool {
        CRC32C.of(UnsafeRawBufferPointer(start: page, count: Page.size)) == self.checksum
    }
}
