import Replication

/// The old state of long strings that were changed in place while an undo log is open. A transaction that sets one bit of 32 MiB
/// saves one byte.
struct EditedStrings {
    struct Header {
        let record: Record
        let shard: Int
        fileprivate let valueLength: Int
        fileprivate let modified: LogIndex
        fileprivate let expiry: UInt64?
    }

    /// Beyond this, a string that is changed is saved whole. That happens once for each, whereas edits can repeat for ever.
    private static let maxPatchBytes = 16 << 20

    /// One for each string.
    private(set) var headers: [Header] = []
    /// The places that were overwritten, in order. What they held lies side by side in `bytes`.
    private var patches: [UnsafeMutableRawBufferPointer] = []
    private var bytes: [UInt8] = []

    private var isFull: Bool {
        self.bytes.count + self.patches.count * MemoryLayout<UnsafeMutableRawBufferPointer>.stride >= Self.maxPatchBytes
    }

    /// To be called before the ranges of the value, its length or its expiry change.
    ///
    /// - Precondition: the record is older than the log.
    mutating func save(_ ranges: some Sequence<Range<Int>>, of record: Record, in shard: Int) {
        if record.mark == .plain {
            record.mark = .edited
            self.headers.append(
                Header(
                    record: record, shard: shard, valueLength: record.valueLength, modified: record.modified,
                    expiry: record.expiry))
        }
        let value = record.mutableValue
        for range in ranges where record.mark != .saved {
            if self.isFull { record.mark = .saved }
            let saved = self.isFull ? value.indices : range.clamped(to: value.indices)
            let place = UnsafeMutableRawBufferPointer(rebasing: value[saved])
            self.patches.append(place)
            self.bytes.append(contentsOf: UnsafeRawBufferPointer(place))
        }
    }

    /// Puts every string back as it was.
    func revert() {
        self.bytes.withUnsafeBytes { bytes in
            var end = bytes.count
            for place in self.patches.reversed() {
                place.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[end - place.count..<end]))
                end -= place.count
            }
        }
        for header in self.headers {
            header.record.valueLength = header.valueLength
            header.record.modified = header.modified
            if let expiry = header.expiry { header.record.replaceExpiry(with: expiry) }
        }
    }

    /// - Precondition: none of the records has been freed.
    mutating func removeAll() {
        guard !self.headers.isEmpty else { return }
        for header in self.headers { header.record.mark = .plain }
        self.headers.clearForReuse()
        self.patches.clearForReuse()
        self.bytes.clearForReuse()
    }
}
