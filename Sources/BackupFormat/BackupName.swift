import ByteText

/// Such as `000012-9f3ac01b`: a sequence number, which orders backups without a clock, and a random part.
package struct BackupID: Hashable, Comparable, Sendable, CustomStringConvertible {
    var sequence: UInt32
    var nonce: UInt32

    init(sequence: UInt32, nonce: UInt32) {
        self.sequence = sequence
        self.nonce = nonce
    }

    /// The backup that wrote an object. Nil if the object is not ours.
    init?(owning name: String) {
        guard let text = name.cut(at: ".")?.before, let (first, second) = text.cut(at: "-"),
            let sequence = UInt32(first), let nonce = UInt32(second, radix: 16)
        else { return nil }
        self.init(sequence: sequence, nonce: nonce)
        guard self.description == text else { return nil }
    }

    package var description: String {
        func padded(_ text: String, to width: Int) -> String {
            String(repeating: "0", count: max(0, width - text.count)) + text
        }
        return padded("\(self.sequence)", to: 6) + "-" + padded(String(self.nonce, radix: 16), to: 8)
    }

    package static func < (one: Self, other: Self) -> Bool { (one.sequence, one.nonce) < (other.sequence, other.nonce) }
}

/// The name of a manifest, `ID.SERIES.manifest`, or of a marker, `ID.SERIES.unfinished[.PARENT]`.
package struct BackupName: Hashable, Sendable, CustomStringConvertible {
    /// The series of `backup create`. Each cluster's schedule has another, and deletes only from that.
    package static let manualSeries = "manual"

    package var id: BackupID
    package var series: String
    package var isComplete: Bool
    /// The backup whose pieces an unfinished one may be using.
    var parent: BackupID?

    package var description: String {
        "\(self.id).\(self.series).\(self.isComplete ? "manifest" : "unfinished")\(self.parent.map { ".\($0)" } ?? "")"
    }
}

extension BackupName {
    init?(_ text: String) {
        let parts = text.fields(".")
        guard parts.count >= 3, let id = BackupID(owning: text) else { return nil }
        let parent = parts.count > 3 ? BackupID(owning: parts[3] + ".") : nil
        self.init(id: id, series: parts[1], isComplete: parts[2] == "manifest", parent: parent)
        guard self.description == text else { return nil }
    }
}
