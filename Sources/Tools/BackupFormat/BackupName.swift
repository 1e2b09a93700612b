import ByteText
import Digests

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

/// The name of a manifest, or of the marker of an unfinished backup.
package struct BackupName: Hashable, Sendable, CustomStringConvertible {
    enum Kind {
        /// `ID.SERIES.unfinished[.PARENT]`
        case marker
        /// `ID.SERIES.manifest`
        case whole
        /// `ID.SERIES-partial.unfinished[.PARENT]`: the manifest of a backup that lacks something. Earlier releases take it for
        /// a marker of another series, so they neither restore it, nor count it, nor delete the packs that it uses.
        case partial
    }

    /// The series of `backup create`. Each cluster's schedule has another, and deletes only from that.
    package static let manualSeries = "manual"
    private static let partialSuffix = "-partial"
    /// Of a continuous schedule: its regular bases, and those that it takes at once for a new space or after a gap.
    package static let baseSuffix = "-base"
    package static let extraSuffix = "-extra"

    package var id: BackupID
    package var series: String
    var kind: Kind
    /// The backup whose pieces it may be using. The name of a whole one has none.
    var parent: BackupID?

    /// It has a manifest.
    package var isFinished: Bool { self.kind != .marker }

    /// It holds bases of an archive, and no space that could be restored by itself.
    package var isBase: Bool { Self.isOfBases(self.series) }

    /// Without the suffix of bases.
    package static func stem(of series: String) -> String { series.cut(at: "-")?.before ?? series }

    static func isOfBases(_ series: String) -> Bool {
        series.hasSuffix(Self.baseSuffix) || series.hasSuffix(Self.extraSuffix)
    }

    package var description: String {
        let parent = self.parent.map { ".\($0)" } ?? ""
        return switch self.kind {
        case .marker: "\(self.id).\(self.series).unfinished\(parent)"
        case .whole: "\(self.id).\(self.series).manifest"
        case .partial: "\(self.id).\(self.series)\(Self.partialSuffix).unfinished\(parent)"
        }
    }

    /// Begins the series of every cluster that has this ID.
    package static func series(ofCluster cluster: String) -> String {
        Hexadecimal.encode(SHA256.digest(of: Array(cluster.utf8)).prefix(8))
    }
}

extension BackupName {
    init?(_ text: String) {
        let parts = text.fields(".")
        guard parts.count >= 3, let id = BackupID(owning: text) else { return nil }
        let parent = parts.count > 3 ? BackupID(owning: parts[3] + ".") : nil
        if parts[1].hasSuffix(Self.partialSuffix) {
            self.init(
                id: id, series: String(parts[1].dropLast(Self.partialSuffix.count)), kind: .partial, parent: parent)
        } else {
            self.init(id: id, series: parts[1], kind: parts[2] == "manifest" ? .whole : .marker, parent: parent)
        }
        guard self.description == text else { return nil }
    }
}
