import BackupFormat
import Files

/// Reads what `BucketContents` has saved, and goes around damaged pieces.
struct BucketStream {
    /// What damaged pieces have cost.
    struct Losses: Equatable {
        var keys: [[UInt8]] = []
        /// Set if no further record can be found: the key of the last one that was read.
        var endsAfter: [UInt8]?
        /// The first damage.
        var cause: BackupError?
    }

    let lastNumber: UInt64
    let settings: [(name: [UInt8], value: [UInt8])]
    private let reader: SpaceReader
    private let prefix: [UInt8]
    private var records: RepeatedRecords

    /// Starts the reader again.
    ///
    /// - Parameters:
    ///   - prefix: of the keys that are wanted.
    ///   - skipsContents: The caller wants only the entries.
    init(_ reader: SpaceReader, under prefix: [UInt8], skipsContents: Bool = false) throws {
        try reader.rewind()
        reader.isSelective = skipsContents || !prefix.isEmpty
        var records = RepeatedRecords(of: reader)
        guard let lastNumber = UInt64(String(decoding: try records.next(), as: UTF8.self)) else {
            throw BackupError("the bucket's stream is malformed")
        }
        var settings: [(name: [UInt8], value: [UInt8])] = []
        while case let name = try records.next(), !name.isEmpty { settings.append((name, try records.next())) }
        self.lastNumber = lastNumber
        self.settings = settings
        self.reader = reader
        self.prefix = prefix
        self.records = records
    }

    /// Includes the directories above the prefix, whose modes protect what is in them.
    ///
    /// - Parameter body: may read the entry's contents from the reader.
    mutating func forEach(_ body: (RestoredEntry) throws -> Void) throws -> Losses {
        var losses = Losses()
        var lastKey: [UInt8] = []
        do {
            while case let record = try self.records.next(), !record.isEmpty {
                let entry = try RestoredEntry(encoded: record)
                let end = self.reader.position &+ entry.size
                lastKey = entry.key
                do {
                    if entry.key.starts(with: self.prefix) || entry.isDirectory(above: self.prefix) { try body(entry) }
                } catch let damage as BackupError where damage.isDamage {
                    losses.keys.append(entry.key)
                    losses.cause = losses.cause ?? damage
                }
                try self.reader.skip(to: end)
            }
        } catch let damage as BackupError where damage.isDamage {
            losses.endsAfter = lastKey
            losses.cause = losses.cause ?? damage
        }
        return losses
    }
}

extension RestoredEntry {
    var size: Int { Int(clamping: self.file?.size ?? 0) }
    /// Nil for a directory that is not an object.
    var object: FileDescription? { self.file.flatMap { $0.number == 0 && $0.status != nil ? nil : $0 } }

    func isDirectory(above prefix: [UInt8]) -> Bool {
        self.key.last == UInt8(ascii: "/") && prefix.dropLast().starts(with: self.key)
    }
}

/// For a message: the first keys in quotation marks, and how many more there are.
func listed(keys: [[UInt8]]) -> String {
    let limit = 10_000
    let names = keys.prefix(limit).map { "'\(String(decoding: $0, as: UTF8.self))'" }
    return names.joined(separator: ", ") + (keys.count > limit ? " and \(keys.count - limit) more" : "")
}
