import Formats

/// Where a sequence keeps its last number.
package struct SequenceCounter: Hashable, Sendable {
    package var table: String
    /// True if SQLite numbers the table's key. Otherwise the table is the sequence, and has one row.
    package var isKey: Bool

    package init(table: String, isKey: Bool) { (self.table, self.isKey) = (table, isKey) }
}

/// Sequence numbers that clients may have seen before any commit recorded them. It is part of the state, but outside the
/// pages, so the lane's holder can change it in the middle of a transaction.
///
/// A writer that finds another owner's reservation first moves the sequences past it. Otherwise:
///
/// 1. A transaction draws 51, and its client keeps 51 to 100 for later inserts.
/// 2. Its node dies, and the pages with 51 were never committed.
/// 3. A client of another node draws 51.
package struct Reservation: Equatable, Sendable {
    package struct Owner: Equatable, Sendable {
        var tenure: UInt64
        /// Grows whenever the process drops a transaction without committing its numbers.
        var epoch: UInt64

        package init(tenure: UInt64, epoch: UInt64) { (self.tenure, self.epoch) = (tenure, epoch) }
    }

    /// The names of the sequences that have reserved numbers take at most this much. More is refused with `54000`.
    package static let maxBytes = 1 << 20

    package var owner = Owner(tenure: 0, epoch: 0)
    /// The furthest number of each sequence.
    package var limits: [SequenceCounter: Int64] = [:]

    package init() {}

    /// Empty if nothing is reserved.
    package var bytes: [UInt8] {
        guard !self.limits.isEmpty else { return [] }
        var out: [UInt8] = []
        out.append(littleEndian: self.owner.tenure)
        out.append(littleEndian: self.owner.epoch)
        let records = self.limits.map { counter, limit in
            var record: [UInt8] = [counter.isKey ? 1 : 0]
            record.append(littleEndian: UInt64(bitPattern: limit))
            record.append(littleEndian: UInt32(counter.table.utf8.count))
            return record + counter.table.utf8
        }
        return out + records.sorted { $0.lexicographicallyPrecedes($1) }.joined()
    }

    init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        guard !bytes.isEmpty else { return }
        guard bytes.count <= Self.maxBytes else { throw MalformedBytes("a reservation of \(bytes.count) bytes") }
        var reader = ByteReader(bytes)
        self.owner = Owner(tenure: try reader.read(UInt64.self), epoch: try reader.read(UInt64.self))
        repeat {
            let isKey = try reader.read(UInt8.self) != 0
            let limit = Int64(bitPattern: try reader.read(UInt64.self))
            let table = String(decoding: try reader.take(Int(try reader.read(UInt32.self))), as: UTF8.self)
            self.limits[SequenceCounter(table: table, isKey: isKey)] = limit
        } while reader.remaining > 0
    }
}
