package import Archiving
import ByteText
import Digests
package import Replication

/// Tells a chunk from all others of an archive.
package struct ChunkKey: Hashable, Sendable {
    /// Stands for a key in the name of a pack.
    typealias Digest = String

    let text: String

    package init(_ id: ContentsID, of group: GroupID) {
        self.text =
            "\(String(group.rawValue, radix: 16))-\(String(id.name, radix: 16))-\(String(id.check.low, radix: 16))"
    }

    fileprivate init(text: String) { self.text = text }

    var digest: Digest { Hexadecimal.encode(Array(SHA256.digest(of: Array(self.text.utf8)).prefix(10))) }
}

/// `ARCHIVE.KEY.BATCH` holds one chunk, and `ARCHIVE.p.DIGEST-DIGEST….BATCH` is a pack of small ones. So a listing tells where
/// each chunk is, and there is no index to read or to lose.
struct ChunkObject {
    /// With so many, a pack's name still fits a file system's 255 bytes.
    static let maxMembers = 10
    static let maxMemberBytes = 512 << 10

    let name: String
    let members: [ChunkKey.Digest]
    let isPack: Bool
    /// The one that was next when it was stored.
    let batch: UInt64
    let bytes: Int

    static func name(of key: ChunkKey, batch: UInt64, in archive: HistoryName) -> String {
        "\(archive).\(key.text).\(batch)"
    }

    static func name(ofPack members: [ChunkKey.Digest], batch: UInt64, in archive: HistoryName) -> String {
        "\(archive).p.\(members.joined(separator: "-")).\(batch)"
    }

    init?(_ name: String, in archive: HistoryName, bytes: Int) {
        guard let fields = name.removing(prefix: "\(archive).")?.fields("."),
            fields.count == 2 || fields.count == 3 && fields[0] == "p", let batch = UInt64(fields[fields.count - 1])
        else { return nil }
        self.name = name
        self.isPack = fields.count == 3
        self.members = self.isPack ? fields[1].fields("-") : [ChunkKey(text: fields[0]).digest]
        self.batch = batch
        self.bytes = bytes
    }
}
