package import AdminAPI
import Archiving
import ByteText
import Digests

/// Everything about one backup. It is written last, so a backup with a manifest is finished.
///
/// As bytes: "KINTSUGI-BACKUP", u8 format, the key's fingerprint, the tag, the sealed JSON, and the SHA-256 of all that.
package struct Manifest: Codable, Sendable {
    package struct Space: Codable, Sendable {
        package var definition: SpaceDefinition
        /// Of its stream.
        package var bytes: Int
        /// The encoded pieces that list the stream's pieces.
        var index: [UInt8]
        /// The keys of the objects that could not be read.
        package var omitted: [String]?
        /// In format 2: the encoded `Base` that the stream is.
        var base: [UInt8]?

        package var isWhole: Bool { self.omitted == nil }
    }

    /// A space that could not be saved.
    package struct Missing: Codable, Sendable {
        package var name: String
        package var reason: String
    }

    /// What the bases of one backup have in common.
    package struct Bases: Codable, Sendable {
        package var history: Int
        /// Every change after the bases is in this batch or a later one.
        package var firstBatch: UInt64
        /// When the last of them was stored, in nanoseconds since 1970.
        package var finished: UInt64
        /// The encoded `Founding`.
        package var founding: [UInt8]
        /// It may derive from the cluster's key, which no snapshot has.
        package var masterKey: FilesEnvironment

        package init(history: Int, firstBatch: UInt64, finished: UInt64, founding: [UInt8], masterKey: FilesEnvironment)
        {
            self.history = history
            self.firstBatch = firstBatch
            self.finished = finished
            self.founding = founding
            self.masterKey = masterKey
        }
    }

    /// A larger manifest fails the backup.
    static let maxBytes = 256 << 20
    private static let magic = Array("KINTSUGI-BACKUP".utf8)
    private static let logicalFormat: UInt8 = 1
    static let archiveFormat: UInt8 = 2

    package var id: String
    /// Seconds since 1970.
    package var started: UInt32
    package var spaces: [Space] = []
    package var users: UserExport?
    /// The cluster's ID. Earlier releases did not record it.
    package var cluster: String?
    /// Since 0.9.0.
    var owner: HistoryName?
    package var missing: [Missing]?
    /// The spaces that were left out on request.
    package var excluded: [String]?
    /// The saved spaces that are not of the backup's moment. Before 0.10.0 it is missing, and each had its own.
    package var apart: [String]?
    /// Only in format 2.
    package var bases: Bases?
    /// What this backup added to the target.
    package var newBytes = 0
    /// How many bytes it uses of each pack.
    var packs: [String: Int] = [:]

    package var bytes: Int { self.spaces.reduce(0) { $0 &+ $1.bytes } }

    /// Each space once. A base is named after its space, a slash, and the part that it is of.
    package var spaceNames: [String] {
        var seen: Set<String> = []
        let names = self.spaces.map { $0.base == nil ? $0.definition.name : $0.definition.name.fields("/").first ?? "" }
        return names.filter { seen.insert($0).inserted && (self.bases == nil || $0 != Source.systemName) }
    }

    /// The spaces that the cluster had, saved or not.
    package var existing: [String] {
        self.spaces.map(\.definition.name) + (self.missing ?? []).map(\.name) + (self.excluded ?? [])
    }

    /// What should have been saved and was not, as phrases.
    package var gaps: [String] { (self.missing ?? []).map(\.gap) + self.spaces.compactMap(\.gap) }

    /// Nil if there are no gaps.
    package var shortfall: String? {
        self.gaps.isEmpty ? nil : "backup \(self.id) is incomplete: \(self.gaps.joined(separator: "; "))"
    }

    package static func caveat(ofAnotherMoment names: [String]) -> String {
        "\(Self.quoted(names)) may be of another moment than the other spaces or shards"
    }

    static func quoted(_ names: [String]) -> String { names.map { "'\($0)'" }.joined(separator: ", ") }

    func space(named name: String) -> Space? { self.spaces.first { $0.definition.name == name } }

    /// Nil for a backup that an earlier release made by hand, without the cluster's ID.
    package func history(as name: BackupName) -> HistoryName? {
        let series =
            name.series == BackupName.manualSeries
            ? self.cluster.map(BackupName.series) : BackupName.stem(of: name.series)
        return self.owner ?? series.map { HistoryName(series: $0, recoveries: self.bases?.history ?? 0) }
    }

    /// The same for all backups of a cluster and its predecessors.
    func origin(as name: BackupName) -> String? { self.history(as: name)?.series }

    /// The cluster's ID or, for a scheduled backup of an earlier release, its hash.
    package func clusterLabel(as name: BackupName) -> String? { self.cluster ?? self.origin(as: name) }

    func sealed(by seal: Seal) -> [UInt8] {
        let json = AdminJSON.encode(self)
        let tag = seal.tag(of: json)
        let bytes = [
            Self.magic, [self.bases == nil ? Self.logicalFormat : Self.archiveFormat], seal.fingerprint, tag,
            seal.crypt(json, tag: tag),
        ].reduce([], +)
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
        guard bytes[Self.magic.count] <= Self.archiveFormat else { throw .newer }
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

extension Manifest.Missing {
    var gap: String { "'\(self.name)' was not saved (\(self.reason))" }
}

extension Manifest.Space {
    private static let namedObjects = 10

    var gap: String? {
        guard let omitted else { return nil }
        let named = omitted.prefix(Self.namedObjects).map { "'\($0)'" }.joined(separator: ", ")
        let others = omitted.count - Self.namedObjects
        let rest = others > 0 ? " and \(others) more, which `kintsugi backup list --json` names" : ""
        return "'\(self.definition.name)' lacks what could not be read: \(named)\(rest)"
    }
}
