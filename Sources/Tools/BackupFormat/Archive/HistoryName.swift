package import AdminAPI
import ByteText

/// The owner of backups and of an archive: a cluster, from its founding or its recovery on
/// (docs/decisions/0068-histories-and-positions.md).
package struct HistoryName: Hashable, Codable, Sendable, CustomStringConvertible {
    /// A hash of the cluster's ID, and its lineage. Only a cluster that has fenced its predecessor inherits it.
    package var series: String
    /// How many predecessors it has.
    package var recoveries: Int

    package init(series: String, recoveries: Int) {
        self.series = series
        self.recoveries = recoveries
    }

    package init(ofCluster cluster: String, _ status: BackupStatus) {
        let lineage = status.lineage.map { String($0, radix: 16) } ?? ""
        self.init(series: BackupName.series(ofCluster: cluster) + lineage, recoveries: status.history ?? 0)
    }

    package init?(_ text: String) {
        guard let (series, digits) = text.cut(at: "-"), let recoveries = UInt16(digits) else { return nil }
        self.init(series: series, recoveries: Int(recoveries))
    }

    package var description: String { "\(self.series)-\(self.recoveries)" }

    /// Whether the other is this history, or a predecessor.
    package func includes(_ other: HistoryName) -> Bool {
        self.series == other.series && other.recoveries <= self.recoveries
    }

    /// The object that fences the cluster.
    var marker: String { "promoted.\(self)" }
    /// Begins the name of an empty object, by which a recovery takes the history that follows it.
    static func claim(of cluster: String) -> String { "claimed.\(cluster)-" }
    /// Begins the name of an empty object. The number of the last batch that a recovery has used follows.
    var receipt: String { "recovered.\(self)." }
    /// Begins the name of an empty object. The numbers of the first and the last damaged batch follow.
    var damage: String { "damaged.\(self)." }
}

/// `ARCHIVE.NUMBER.NONCE`. Two uploaders may use the same number.
package struct BatchName: Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package var description: String
    /// As it was listed.
    var bytes = 0

    init(_ number: UInt64, in archive: HistoryName, nonce: UInt32) {
        self.number = number
        self.description = Self.start(of: number, in: archive) + "." + String(nonce, radix: 16)
    }

    init?(_ text: String, in archive: HistoryName, bytes: Int) {
        guard let fields = text.removing(prefix: "\(archive).")?.fields("."), fields.count == 2,
            let number = UInt64(fields[0]), number < 1 << 62
        else { return nil }
        self.number = number
        self.description = text
        self.bytes = bytes
    }

    /// Sorts before the batches of this number, and after all earlier ones.
    static func start(of number: UInt64, in archive: HistoryName) -> String {
        let digits = String(number)
        return "\(archive)." + String(repeating: "0", count: max(0, 12 - digits.count)) + digits
    }

    package static func < (a: Self, b: Self) -> Bool { a.description < b.description }
}
