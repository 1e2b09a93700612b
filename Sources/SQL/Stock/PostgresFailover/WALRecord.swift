import Formats
package import Replication

/// What a record of PostgreSQL's WAL does, as far as a restore and the list of events need to know. The layouts are the same in
/// all supported versions.
package enum WALRecord: Equatable, Sendable {
    package struct Ending: Equatable, Sendable {
        package var time: WallTime
        /// The transaction and its subtransactions.
        package var transactions: [UInt32]
        /// The files of the tables and indexes that the transaction has dropped, truncated or rewritten.
        package var removedFiles: [UInt32] = []
        package var changesSchema = false
    }

    package enum Change: Equatable, Sendable {
        case insert(rows: Int)
        case delete, update, other
    }

    case commit(Ending)
    case abort(Ending)
    /// A change to `file`, which holds the first page that the record names.
    case change(Change, file: UInt32, transaction: UInt32)
    case other

    private enum Manager {
        static let transaction: UInt8 = 1
        static let heap2: UInt8 = 9
        static let heap: UInt8 = 10
    }

    private enum Operation {
        static let mask: UInt8 = 0x70
        static let commits: [UInt8] = [0x00, 0x30]
        static let aborts: [UInt8] = [0x20, 0x40]
        static let insertMany: UInt8 = 0x50
        static let hasDetails: UInt8 = 0x80
        static let ofRows: [UInt8: Change] = [0x00: .insert(rows: 1), 0x10: .delete, 0x20: .update, 0x40: .update]
    }

    /// Seconds from 1970 to 2000, where PostgreSQL's time begins.
    private static let epoch: UInt64 = 946_684_800

    /// - Parameter body: what follows the record's header, or the beginning of that.
    init(manager: UInt8, info: UInt8, transaction: UInt32, body: [UInt8]) {
        let operation = info & Operation.mask
        let record = try? body.withUnsafeBytes { bytes -> WALRecord in
            var reader = ByteReader(bytes)
            if let file = try Self.firstFile(&reader) {
                if Self.insertsMany(manager: manager, info: info) {
                    return .change(.insert(rows: try Self.insertedRows(&reader)), file: file, transaction: transaction)
                }
                let change = manager == Manager.heap ? Operation.ofRows[operation] ?? .other : .other
                return .change(change, file: file, transaction: transaction)
            }
            guard manager == Manager.transaction, (Operation.commits + Operation.aborts).contains(operation) else {
                return .other
            }
            let ending = try Self.ending(of: transaction, hasDetails: info & Operation.hasDetails != 0, &reader)
            return Operation.commits.contains(operation) ? .commit(ending) : .abort(ending)
        }
        // Bytes that end too early make a record of no known kind, and never a trap.
        self = record ?? .other
    }

    /// Whether the record inserts several rows, as `COPY` does. The number of rows is at the record's end.
    static func insertsMany(manager: UInt8, info: UInt8) -> Bool {
        manager == Manager.heap2 && info & Operation.mask == Operation.insertMany
    }

    /// - Parameter reader: at the number of the record's only page.
    private static func insertedRows(_ reader: inout ByteReader) throws -> Int {
        _ = try reader.take(4)
        // If the end of a long record was not kept, its number of rows is unknown, and it counts as one.
        guard let length = try Self.mainDataLength(&reader), length <= reader.remaining else { return 1 }
        _ = try reader.take(reader.remaining - length + 2)
        return Int(try reader.read(UInt16.self))
    }

    /// Reads the length of the record's main data. Returns nil if the header of a page comes first.
    private static func mainDataLength(_ reader: inout ByteReader) throws -> Int? {
        enum Tag: UInt8 {
            case topTransaction = 252
            case origin, longData, shortData
        }
        while let tag = Tag(rawValue: try reader.read(UInt8.self)) {
            switch tag {
            case .topTransaction: _ = try reader.take(4)
            case .origin: _ = try reader.take(2)
            case .longData: return Int(try reader.read(UInt32.self))
            case .shortData: return Int(try reader.read(UInt8.self))
            }
        }
        return nil
    }

    /// The file of the first page that the record names. If it names none, the result is nil, and the reader stands at
    /// the record's main data.
    private static func firstFile(_ reader: inout ByteReader) throws -> UInt32? {
        guard try Self.mainDataLength(&reader) == nil else { return nil }
        let hasImage: UInt8 = 0x10
        let flags = try reader.read(UInt8.self)
        _ = try reader.take(2)
        if flags & hasImage != 0 {
            let hasHole: UInt8 = 0x01
            let isCompressed: UInt8 = 0x1c
            _ = try reader.take(4)
            let image = try reader.read(UInt8.self)
            // The header of a compressed page image with a hole has two further bytes, for the hole's length.
            if image & hasHole != 0, image & isCompressed != 0 { _ = try reader.take(2) }
        }
        return try Self.file(&reader)
    }

    /// Reads a file's number, skipping its tablespace and its database.
    private static func file(_ reader: inout ByteReader) throws -> UInt32 {
        _ = try reader.take(8)
        return try reader.read(UInt32.self)
    }

    private static func ending(of transaction: UInt32, hasDetails: Bool, _ reader: inout ByteReader) throws -> Ending {
        let microseconds = try reader.read(UInt64.self)
        // The time comes from a file and may be any number, so the arithmetic wraps instead of trapping.
        let time = WallTime(nanoseconds: (microseconds &+ Self.epoch * 1_000_000) &* 1000)
        var ending = Ending(time: time, transactions: [transaction])
        // A record that was cut short still tells its time.
        if hasDetails { try? Self.readDetails(into: &ending, &reader) }
        return ending
    }

    private static func readDetails(into ending: inout Ending, _ reader: inout ByteReader) throws {
        enum Has {
            static let database: UInt32 = 1
            static let subtransactions: UInt32 = 2
            static let files: UInt32 = 4
            static let invalidations: UInt32 = 8
        }
        let parts = try reader.read(UInt32.self)
        ending.changesSchema = parts & Has.invalidations != 0
        if parts & Has.database != 0 { _ = try reader.take(8) }
        if parts & Has.subtransactions != 0 {
            for _ in 0..<(try reader.read(UInt32.self)) { ending.transactions.append(try reader.read(UInt32.self)) }
        }
        if parts & Has.files != 0 {
            for _ in 0..<(try reader.read(UInt32.self)) { ending.removedFiles.append(try Self.file(&reader)) }
        }
    }
}
