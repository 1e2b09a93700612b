import Formats

/// Reads and verifies PostgreSQL's WAL, record by record, for when no server can be asked. The layout is the same in all
/// supported versions.
package struct WALReader {
    /// Why there is no next record.
    package enum Stop: Error, Equatable {
        /// The next record would reach beyond the limit.
        case incomplete
        /// The bytes are no record: the WAL ends here, or is damaged.
        case invalid
    }

    private struct Header {
        static let bytes = 24
        static let checksumOffset = 20

        let raw: [UInt8]
        var length: Int { Int(self.raw.load(UInt32.self, at: 0)) }
        var transaction: UInt32 { self.raw.load(UInt32.self, at: 4) }
        var previous: LSN { self.raw.load(LSN.self, at: 8) }
        var checksum: UInt32 { self.raw.load(UInt32.self, at: Self.checksumOffset) }
        var resourceManager: UInt8 { self.raw[17] }
        var info: UInt8 { self.raw[16] }
        private var operation: UInt8 { self.info & 0xf0 }

        var switchesSegment: Bool { self.resourceManager == 0 && self.operation == 0x40 }
        /// `COMMIT`, `PREPARE TRANSACTION` or `COMMIT PREPARED`.
        var commits: Bool { self.resourceManager == 1 && [0x00, 0x10, 0x30].contains(self.operation & 0x70) }
        var changesSequence: Bool { self.resourceManager == 15 }
        var isMessage: Bool { self.resourceManager == 21 }
        /// How much of the record's body is kept for parsing. Of most records, only the first page's name matters.
        var bytesOfInterest: Int {
            self.resourceManager == 1 || WALRecord.insertsMany(manager: self.resourceManager, info: self.info)
                ? 1 << 20 : self.isMessage ? Int(WALReader.pageBytes) : 64
        }
    }

    private enum Interruption: Error {
        case stop(Stop)
        /// Crash recovery has given up the record, and continued on this page.
        case overwritten(page: LSN)
    }

    package static let pageBytes: LSN = 8192
    /// The prefix of the logical messages with which a node tests its primary.
    package static let probePrefix = "kintsugi.probe"
    private static let maxRecordBytes = 1 << 30

    /// The end of the last record that was read.
    package private(set) var end: LSN
    /// The number of commits among the records that were read, without the node's own probes.
    package private(set) var commits = 0
    /// The last record that was read.
    package private(set) var record = WALRecord.other
    /// Whether the last record sets or advances a sequence, which takes effect without a commit.
    package private(set) var changesSequence = false

    private let limit: LSN
    private let segmentBytes: LSN
    private let load: (LSN) -> [UInt8]?
    private var page: (address: LSN, bytes: [UInt8])?
    private var previousStart: LSN?
    private var isVisible = true
    private var probes: Set<UInt32> = []

    /// - Parameters:
    ///   - start: where a record begins, or one ends.
    ///   - load: returns the page at an address.
    package init(at start: LSN, limit: LSN = .max, segmentBytes: LSN, load: @escaping (LSN) -> [UInt8]?) {
        self.end = start
        self.limit = limit
        self.segmentBytes = segmentBytes
        self.load = load
    }

    /// Reads whole records that begin at `start`, from their bytes with the pages' headers.
    package init(_ bytes: ArraySlice<UInt8>, at start: LSN, segmentBytes: LSN) {
        let size = Int(Self.pageBytes)
        self.init(at: start, limit: start + LSN(bytes.count), segmentBytes: segmentBytes) { address in
            var page: [UInt8] = []
            if address < start {
                // Of the header of the first page, only its address is checked.
                page.append(littleEndian: UInt64(0))
                page.append(littleEndian: address)
                page += repeatElement(0, count: max(0, Int(start - address) - page.count))
            }
            page += bytes.dropFirst(Int(max(address, start) - start)).prefix(size - page.count)
            return page + repeatElement(0, count: size - page.count)
        }
    }

    /// Where the last record ends, given the position at which PostgreSQL inserts the next.
    package static func end(before insertion: LSN, segmentBytes: LSN) -> LSN {
        let page = insertion - insertion % Self.pageBytes
        return insertion - page == Self.headerBytes(ofPage: page, segmentBytes) ? page : insertion
    }

    @discardableResult
    package mutating func readAll() -> Stop {
        while true { if let stop = self.readRecord() { return stop } }
    }

    /// Reads the next record for `InvisibleWAL`. The limit must be a flush position, which lies within a record only at
    /// the end of a page. A record that crosses any other limit has a damaged length, and is unreadable.
    package mutating func readVisibility() -> InvisibleWAL.Reading {
        switch self.readRecord() {
        case nil: .record(end: self.end, isVisible: self.isVisible)
        case .incomplete where self.end >= self.limit || self.limit % Self.pageBytes == 0: .exhausted
        case .incomplete, .invalid: .unreadable
        }
    }

    /// Reads the next record. Returns nil on success, and otherwise the reason why there is no record.
    package mutating func readRecord() -> Stop? {
        var position = self.end
        // A corrupt file may name any position, and a huge one would overflow the arithmetic that follows.
        guard position < 1 << 62 else { return .invalid }
        while true {
            do {
                try self.readRecord(at: position)
                return nil
            } catch {
                switch error {
                case .overwritten(let page): position = page
                case .stop(let stop): return stop
                }
            }
        }
    }

    private mutating func readRecord(at end: LSN) throws(Interruption) {
        let start = end + (end % Self.pageBytes == 0 ? self.headerBytes(ofPage: end) : 0)
        var position = start
        var raw: [UInt8] = []
        try self.read(Header.bytes, at: &position) { raw += $0 }
        let header = Header(raw: raw)
        // Each record names the start of the one before it. Stale bytes that look like a record fail this test.
        let isLinked = self.previousStart.map { $0 == header.previous } ?? (header.previous < start)
        guard isLinked else { throw .stop(.invalid) }
        // The checksum is not verified yet, so the length may be any number.
        guard (Header.bytes...Self.maxRecordBytes).contains(header.length) else { throw .stop(.invalid) }

        var checksum: UInt32 = 0
        var body: [UInt8] = []
        try self.read(header.length - Header.bytes, at: &position) { bytes in
            checksum = CRC32C.of(bytes, seed: checksum)
            body += bytes.prefix(header.bytesOfInterest - body.count)
        }
        // A torn or damaged record must not count, or the copy would claim WAL that it cannot replay.
        guard CRC32C.of(raw[..<Header.checksumOffset], seed: checksum) == header.checksum else { throw .stop(.invalid) }

        // Records begin at multiples of 8 bytes. After a switch of segments, the rest of the segment is unused.
        let alignment = header.switchesSegment ? self.segmentBytes : 8
        self.end = (position + alignment - 1) / alignment * alignment
        self.previousStart = start
        self.changesSequence = header.changesSequence
        self.isVisible = InvisibleWAL.isVisible(manager: header.resourceManager, info: header.info)
        self.record = WALRecord(
            manager: header.resourceManager, info: header.info, transaction: header.transaction, body: body)
        // The node's own probes commit too. They are left out of `commits`, or they would pass for clients' lost
        // writes.
        if header.isMessage, body.dropLast().reversed().starts(with: Self.probePrefix.utf8.reversed()) {
            self.probes.insert(header.transaction)
        }
        if header.commits, self.probes.remove(header.transaction) == nil { self.commits += 1 }
    }

    /// Passes on the bytes without the pages' headers.
    private mutating func read(_ count: Int, at position: inout LSN, _ take: (ArraySlice<UInt8>) -> Void)
        throws(Interruption)
    {
        var remaining = LSN(count)
        while remaining > 0 {
            let address = position - position % Self.pageBytes
            let continuesRecord = position == address
            if continuesRecord { position += self.headerBytes(ofPage: address) }
            let length = min(remaining, address + Self.pageBytes - position)
            // Bytes beyond the limit may not be flushed or complete, so they are not read.
            guard position + length <= self.limit else { throw .stop(.incomplete) }
            let page = try self.page(at: address)
            if continuesRecord { try Self.expectContinuation(on: page, at: address) }
            let offset = Int(position - address)
            take(page[offset..<offset + Int(length)])
            position += length
            remaining -= length
        }
    }

    private static func expectContinuation(on page: [UInt8], at address: LSN) throws(Interruption) {
        let continues: UInt16 = 1
        let overwrites: UInt16 = 8
        let flags = page.load(UInt16.self, at: 2)
        guard flags & overwrites == 0 else { throw .overwritten(page: address) }
        guard flags & continues != 0 else { throw .stop(.invalid) }
    }

    /// Loads a page and checks its address, because a recycled segment still has pages with older addresses.
    private mutating func page(at address: LSN) throws(Interruption) -> [UInt8] {
        if let page, page.address == address { return page.bytes }
        guard let bytes = self.load(address), bytes.count == Self.pageBytes,
            bytes.load(LSN.self, at: 8) == address
        else { throw .stop(.invalid) }
        self.page = (address, bytes)
        return bytes
    }

    private func headerBytes(ofPage address: LSN) -> LSN { Self.headerBytes(ofPage: address, self.segmentBytes) }

    private static func headerBytes(ofPage address: LSN, _ segmentBytes: LSN) -> LSN {
        address % segmentBytes == 0 ? 40 : 24
    }
}

extension [UInt8] {
    /// WAL has the byte order of its machine.
    fileprivate func load<Number: FixedWidthInteger & BitwiseCopyable>(_: Number.Type, at offset: Int) -> Number {
        self.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Number.self) }
    }
}
