package import AdminAPI
import Digests

/// Everything about one backup. It is written last, so a backup with a manifest is complete.
///
/// As bytes: "KINTSUGI-BACKUP", u8 format, the key's fingerprint, the tag, the sealed JSON, and the SHA-256 of all that.
package struct Manifest: Codable, Sendable {
    package struct Space: Codable, Sendable {
        package var definition: SpaceDefinition
        /// Of its stream.
        package var bytes: Int
        /// The encoded pieces that list the stream's pieces.
        var index: [UInt8]
    }

    static let maxBytes = 256 << 20
    private static let magic = Array("KINTSUGI-BACKUP".utf8)
    private static let format: UInt8 = 1

    package var id: String
    /// Seconds since 1970.
    package var started: UInt32
    package var spaces: [Space] = []
    package var users: UserExport?
    /// What this backup added to the target.
    package var newBytes = 0
    /// How many bytes it uses of each pack.
    var packs: [String: Int] = [:]

    package var bytes: Int { self.spaces.reduce(0) { $0 &+ $1.bytes } }

    func sealed(by seal: Seal) -> [UInt8] {
        let json = AdminJSON.encode(self)
        let tag = seal.tag(of: json)
        let bytes = [Self.magic, [Self.format], seal.fingerprint, tag, seal.crypt(json, tag: tag)].reduce([], +)
        return bytes + SHA256.digest(of: bytes)
    }

    enum Refusal: String, Error {
        case corrupt = "has a corrupt manifest"
        case newer = "has a newer format than this program reads: upgrade Kintsugi"
        case needsKey = "is encrypted: give its key with --key-file"
        case wrongKey = "is encrypted with another key"
        /// Accepting it would let anyone who can write to the target forge a backup.
        case hasNoKey = "is not encrypted, and a target holds backups of one key only"
    }

    static func open(_ bytes: [UInt8], of id: BackupID, by seal: Seal) throws(Refusal) -> Manifest {
        guard bytes.starts(with: Self.magic), bytes.count > Self.magic.count else { throw .corrupt }
        guard bytes[Self.magic.count] <= Self.format else { throw .newer }
        let checked = Array(bytes.dropLast(32))
        let fields = checked.dropFirst(Self.magic.count + 1)
        guard fields.count > 2 * Seal.tagBytes, SHA256.digest(of: checked) == Array(bytes.suffix(32)) else {
            throw .corrupt
        }
        let fingerprint = Array(fields.prefix(Seal.tagBytes))
        guard fingerprint == seal.fingerprint else {
            throw !seal.isEncrypted ? .needsKey : fingerprint.allSatisfy({ $0 == 0 }) ? .hasNoKey : .wrongKey
        }
        let tag = Array(fields.dropFirst(Seal.tagBytes).prefix(Seal.tagBytes))
        guard let json = seal.open(Array(fields.dropFirst(2 * Seal.tagBytes)), tag: tag),
            let manifest = AdminJSON.decode(Manifest.self, from: String(decoding: json, as: UTF8.self)),
            manifest.id == "\(id)"
        else { throw .corrupt }
        return manifest
    }
}
