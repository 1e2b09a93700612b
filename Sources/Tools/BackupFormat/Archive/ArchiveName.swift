package import Archiving
import ByteText
package import Replication

/// One cluster's archive. A cluster that is recovered from it keeps the ID, and begins the next history.
package struct ArchiveName: Hashable, Sendable, CustomStringConvertible {
    /// As `BackupName.series(ofCluster:)` gives it.
    package var cluster: String
    package var history: Int

    package init(cluster: String, history: Int) {
        self.cluster = cluster
        self.history = history
    }

    package var description: String { "\(self.cluster)-\(self.history)" }

    /// The object that fences the cluster.
    var marker: String { "promoted.\(self)" }
    /// Begins the name of an empty object, by which a recovery takes the history that follows it.
    static func claim(of cluster: String) -> String { "claimed.\(cluster)-" }
    /// Begins the name of an empty object. The number of the last batch that a recovery has used follows.
    var receipt: String { "recovered.\(self)." }
}

/// `ARCHIVE.NUMBER.NONCE`. Two uploaders may use the same number.
package struct BatchName: Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package var description: String
    /// As it was listed.
    var bytes = 0

    init(_ number: UInt64, in archive: ArchiveName, nonce: UInt32) {
        self.number = number
        self.description = Self.start(of: number, in: archive) + "." + String(nonce, radix: 16)
    }

    init?(_ text: String, in archive: ArchiveName, bytes: Int) {
        guard let fields = text.removing(prefix: "\(archive).")?.fields("."), fields.count == 2,
            let number = UInt64(fields[0]), number < 1 << 62
        else { return nil }
        self.number = number
        self.description = text
        self.bytes = bytes
    }

    /// Sorts before the batches of this number, and after all earlier ones.
    static func start(of number: UInt64, in archive: ArchiveName) -> String {
        let digits = String(number)
        return "\(archive)." + String(repeating: "0", count: max(0, 12 - digits.count)) + digits
    }

    package static func < (a: Self, b: Self) -> Bool { a.description < b.description }
}

/// Tells a chunk from all others of an archive. Its object is `ARCHIVE.KEY.BATCH`, with the number of the batch that was next.
package struct ChunkKey: Hashable, Sendable {
    let text: String

    package init(_ id: ContentsID, of group: GroupID) {
        self.text =
            "\(String(group.rawValue, radix: 16))-\(String(id.name, radix: 16))-\(String(id.check.low, radix: 16))"
    }

    init(text: String) { self.text = text }
}
