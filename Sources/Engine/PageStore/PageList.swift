import Formats
package import Replication

/// What a snapshot says of one page, in the place of its bytes.
package struct PageName: Equatable, Sendable {
    /// Bytes of a page.
    package static let pageBytes = 4096
    /// Bytes of a name in a file.
    package static let bytes = 20

    /// Equal on two replicas only if the pages are.
    var hash: Hash128
    /// CRC32C, which costs a tenth of the hash: for each time that the page comes from a disk or a wire.
    var checksum: UInt32

    /// O(bytes).
    init(of page: UnsafeRawBufferPointer, key: HashKey) {
        var hasher = SipHasher128(key: key)
        hasher.combine(page)
        self.hash = hasher.finalize()
        self.checksum = CRC32C.of(page)
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        (self.hash, self.checksum) = (try reader.hash(), try reader.read(UInt32.self))
    }

    func fits(_ page: UnsafeRawBufferPointer) -> Bool {
        page.count == Self.pageBytes && CRC32C.of(page) == self.checksum
    }
}

/// Where a page lies in a heap, and what is to be there.
package struct PagePlace: Equatable, Sendable {
    /// In the list, from 0.
    package var position: Int
    package var slot: UInt32
    var name: PageName

    package func fits(_ page: [UInt8]) -> Bool { page.withUnsafeBytes(self.name.fits) }
}

/// The names of a state's pages, in their order. They end its snapshot's file, after an empty block, which nothing else writes. Where
/// the pages lie is each node's own matter, and stands in a file beside it.
package struct PageList: Equatable, Sendable {
    private static let namesInBlock = 8192
    private static let magic: UInt32 = 0x544c_534b  // "KSLT"

    var names: [PageName] = []
    private var hasBegun: Bool

    package init() { self.hasBegun = false }
    init(_ names: [PageName]) { (self.names, self.hasBegun) = (names, true) }

    package var count: Int { self.names.count }
    package var isEmpty: Bool { self.names.isEmpty }

    /// Takes the next block of a snapshot's file.
    /// - Returns: false where it comes before the list.
    @discardableResult
    package mutating func take(_ block: [UInt8]) throws -> Bool {
        guard self.hasBegun else {
            self.hasBegun = block.isEmpty
            return self.hasBegun
        }
        try block.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while reader.remaining > 0 { self.names.append(try PageName(&reader)) }
        }
        return true
    }

    /// As they go into the file. Equal lists give equal blocks.
    package var blocks: some Sequence<[UInt8]> {
        stride(from: -Self.namesInBlock, to: self.count, by: Self.namesInBlock).lazy.map { first in
            var block: [UInt8] = []
            guard first >= 0 else { return block }
            for name in self.names[first...].prefix(Self.namesInBlock) {
                block.append(name.hash)
                block.append(littleEndian: name.checksum)
            }
            return block
        }
    }

    // MARK: Slots

    package static func heapName(_ group: GroupID) -> String { "\(group.rawValue).pages" }
    package static func slotsName(_ group: GroupID, _ index: LogIndex) -> String { "\(group.rawValue)-\(index).slots" }

    /// 1 TiB, which is 64 times the largest database. A heap takes a byte of memory for each.
    static let maxSlots: UInt32 = 1 << 28

    /// Ties a file of slots to the list that it is of.
    private var fingerprint: UInt64 {
        var hasher = SipHasher128(key: HashKey(low: 0, high: 0))
        for name in self.names { hasher.combine(name.hash.low) }
        return hasher.finalize().low
    }

    /// `KSLT`, u64 fingerprint of the list, u32 slot of each page, u32 CRC32C of all that.
    func file(of slots: [UInt32]) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(16 + 4 * slots.count)
        out.append(littleEndian: Self.magic)
        out.append(littleEndian: self.fingerprint)
        for slot in slots { out.append(littleEndian: slot) }
        out.append(littleEndian: CRC32C.of(out[...]))
        return out
    }

    /// Nil where the file is bad, or another list's.
    package func slots(in file: [UInt8]) -> [UInt32]? {
        guard let (fingerprint, slots) = try? Self.read(file) else { return nil }
        return fingerprint == self.fingerprint && slots.count == self.count ? slots : nil
    }

    static func read(_ file: [UInt8]) throws -> (fingerprint: UInt64, slots: [UInt32]) {
        try file.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard try reader.read(UInt32.self) == Self.magic else { throw MalformedBytes("no file of slots") }
            let fingerprint = try reader.read(UInt64.self)
            var slots: [UInt32] = []
            while reader.remaining > 4 { slots.append(try reader.read(UInt32.self)) }
            guard try reader.read(UInt32.self) == CRC32C.of(file.dropLast(4)) else {
                throw MalformedBytes("a file of slots is bad")
            }
            guard slots.allSatisfy({ $0 < Self.maxSlots }) else { throw MalformedBytes("a slot beyond any heap") }
            return (fingerprint, slots)
        }
    }

    /// Where this list has the page that another one names there.
    package func has(_ place: PagePlace) -> Bool {
        place.position < self.count && self.names[place.position] == place.name
    }

    /// Reads all pages, in the order in which they lie. O(bytes).
    /// - Parameter read: the heap's bytes from an offset on; fewer than asked for where it ends.
    package func badPages(
        at slots: [UInt32], read: (_ offset: Int, _ count: Int) throws -> [UInt8]
    ) rethrows -> [PagePlace] {
        try slots.indices.sorted { slots[$0] < slots[$1] }.compactMap { position in
            let page = try read(Int(slots[position]) * PageName.pageBytes, PageName.pageBytes)
            guard !page.withUnsafeBytes(self.names[position].fits) else { return nil }
            return PagePlace(position: position, slot: slots[position], name: self.names[position])
        }
    }
}
