package import Formats
package import Replication

/// What one entry changes: for each page its number, the checksum of the whole page afterwards, and the changed ranges.
///
/// Ranges are absolute bytes, never differences or insertions: they may be applied again, over a page of any later state,
/// and end right.
package enum PageChanges {
    /// A range costs 4 bytes besides its content, so smaller gaps are sent along.
    private static let maxGap = 4

    /// Adds a page that went from `old` to `new`; nothing where they are equal.
    /// - Parameter old: nil: not known.
    package static func append(_ number: UInt32, from old: Page?, to new: Page, to out: inout [UInt8]) {
        let start = out.count
        out.append(littleEndian: number)
        out.append(littleEndian: CRC32C.of(new.buffer))
        out.append(littleEndian: UInt16(0))
        var count: UInt16 = 0
        Self.differences(from: old, to: new) { range in
            PageRanges.append(range, of: new, to: &out)
            count += 1
        }
        guard count > 0 else { return out.removeSubrange(start...) }
        withUnsafeBytes(of: count.littleEndian) { bytes in
            out[start + 8] = bytes[0]
            out[start + 9] = bytes[1]
        }
    }

    private static func differences(from old: Page?, to new: Page, _ body: (Range<Int>) -> Void) {
        guard let before = old?.buffer else { return body(0..<Page.size) }
        let after = new.buffer
        var (first, last) = (-1, -1)
        // Most of a page is as it was: eight bytes at a time.
        for at in stride(from: 0, to: Page.size, by: 8)
        where before.load(fromByteOffset: at, as: UInt64.self) != after.load(fromByteOffset: at, as: UInt64.self) {
            for position in at..<at + 8 where after[position] != before[position] {
                if first < 0 || position - last > Self.maxGap {
                    if first >= 0 { body(first..<last + 1) }
                    first = position
                }
                last = position
            }
        }
        if first >= 0 { body(first..<last + 1) }
        withExtendedLifetime(old) {}
    }

    /// - Parameter index: of the entry.
    /// - Returns: pages in memory whose bytes are not afterwards what they were where the change was made: this replica had another
    ///   page before. Of the others that shows when they are read.
    package static func apply(
        _ changes: UnsafeRawBufferPointer, to table: inout PageTable, index: LogIndex
    ) throws(MalformedBytes) -> [UInt32] {
        var different: [UInt32] = []
        let last = table.count
        try Self.read(changes) { number, checksum, ranges in
            // No snapshot would have it.
            guard number == 1 || number <= table.count else { return }
            if !table.write(ranges, over: number, checksum: checksum, index: index) { different.append(number) }
        }
        table.dropBeyondEnd(last: last, index: index)
        return different
    }

    /// Nil unless the changes begin with page 1.
    static func rangesOfFirstPage(in changes: UnsafeRawBufferPointer) throws(MalformedBytes) -> PageRanges? {
        var reader = ByteReader(changes)
        guard try reader.read(UInt32.self) == 1 else { return nil }
        _ = try reader.read(UInt32.self)
        return try PageRanges(&reader)
    }

    /// Up to the first that is malformed.
    static func pageCount(in changes: UnsafeRawBufferPointer) -> Int {
        var count = 0
        try? Self.read(changes) { _, _, _ in count += 1 }
        return count
    }

    /// Up to the first that is malformed.
    package static func forEachPage(in changes: UnsafeRawBufferPointer, _ body: (UInt32) -> Void) {
        try? Self.read(changes) { number, _, _ in body(number) }
    }

    /// Whether `apply` would take all of it.
    static func parses(_ changes: UnsafeRawBufferPointer) -> Bool { (try? Self.read(changes) { _, _, _ in }) != nil }

    private static func read(
        _ changes: UnsafeRawBufferPointer, _ body: (_ number: UInt32, _ checksum: UInt32, PageRanges) -> Void
    ) throws(MalformedBytes) {
        var reader = ByteReader(changes)
        while reader.remaining > 0 {
            let number = try reader.read(UInt32.self)
            guard number > 0, number <= PageTable.maxCount else { throw MalformedBytes("page \(number)") }
            body(number, try reader.read(UInt32.self), try PageRanges(&reader))
        }
    }
}
