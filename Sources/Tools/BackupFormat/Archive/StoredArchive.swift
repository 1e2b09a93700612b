import AdminAPI
package import Archiving
import ByteText
package import Replication

/// A finished backup that holds bases.
package struct BaseBackup: Sendable {
    package struct Part: Sendable {
        package let base: Base
        package let space: Manifest.Space
    }

    package let name: BackupName
    package let archive: HistoryName
    package let bases: Manifest.Bases
    package let parts: [Part]

    /// Nil if it is corrupt or gone.
    package init?(_ name: BackupName, in repository: Repository) throws {
        guard let manifest = try repository.intactManifest(of: name), let bases = manifest.bases,
            let cluster = name.series.cut(at: "-")?.before
        else { return nil }
        self.name = name
        self.archive = HistoryName(series: cluster, recoveries: bases.history)
        self.bases = bases
        self.parts = try manifest.spaces.map { Part(base: try Base(encoded: $0.base ?? []), space: $0) }
    }
}

/// One archive, as its target has it.
package struct StoredArchive {
    package let name: HistoryName
    /// Oldest first, and never empty.
    package let backups: [BaseBackup]
    package let founding: Founding
    package let lastBatch: UInt64
    /// With the catalog's.
    package let spaces: [SpacePeriods]
    /// Says so if its last batches are corrupt or missing. No index tells what they held.
    package let lostEnd: String?
    private let reach: [StreamID: UInt64]

    /// - Parameters:
    ///   - backups: of one archive.
    ///   - last: later batches are left out.
    package init(_ backups: [BaseBackup], through last: UInt64 = .max, in repository: Repository) throws {
        let latest = backups[backups.count - 1]
        let first = backups.map(\.bases.firstBatch).max() ?? 0
        let end =
            try repository.end(of: latest.archive, from: first - min(first, 1), through: last)
            ?? repository.end(of: latest.archive, from: 0, through: last)
        self.name = latest.archive
        self.backups = backups
        self.founding = try Founding(encoded: latest.bases.founding)
        self.lastBatch = end?.batch ?? 0
        self.lostEnd = end?.damage.map { "\($0), so the archive may lack its last changes" }
        self.reach = end?.reach ?? [:]
        self.spaces = SpacePeriods.all(in: end?.index ?? ArchiveIndex(), bases: backups.flatMap(\.parts).map(\.base))
    }

    /// The one with the newest base comes first, but never before a later history of its cluster.
    ///
    /// - Parameter id: only the archive of this backup, without its later bases.
    package static func all(in repository: Repository, upTo id: String? = nil) throws -> [StoredArchive] {
        let chosen = try id.map { try repository.find($0) }
        let names = try repository.backups().filter { $0.isBase && $0.isFinished && $0.id <= chosen?.id ?? $0.id }
        let backups = try names.compactMap { try BaseBackup($0, in: repository) }
        var archives = Array(Dictionary(grouping: backups, by: \.archive).values)
        if let chosen { archives.removeAll { $0.last?.name != chosen } }
        func rank(_ own: [BaseBackup]) -> (Int, Int) {
            (backups.lastIndex { $0.archive.series == own[0].archive.series } ?? 0, own[0].archive.recoveries)
        }
        return try archives.sorted { rank($0) > rank($1) }.map { try StoredArchive($0, in: repository) }
    }

    /// A phrase for each backup that may have held bases of this archive, and whose manifest is corrupt.
    package func lostBases(in repository: Repository) throws -> [String] {
        try Self.corruptBackups(besides: [self], in: repository) { $0 == self.name.series }.map {
            "backup \($0.id) \(Manifest.Refusal.corrupt.rawValue), so its bases are lost"
        }
    }

    /// A history without a sound manifest is not among the archives, and another must not be restored in its place.
    package static func refuseIfOneIsHidden(
        from archives: [StoredArchive], for own: HistoryName?, in repository: Repository
    ) throws {
        let names = archives.map(\.name)
        guard !names.contains(where: { $0 == own }) else { return }
        let advice = "To use another history, pass --id; `kintsugi backup list` shows them all"
        for name in try Self.corruptBackups(besides: archives, in: repository, ofSeries: { _ in true }) {
            let series = BackupName.stem(of: name.series)
            guard try names.contains(HistoryName(series: series, recoveries: repository.lastHistory(of: series))) else {
                throw BackupError(
                    "backup \(name.id) \(Manifest.Refusal.corrupt.rawValue), and may be its history's only base. \(advice)"
                )
            }
        }
        if let own, !names.isEmpty, !names.contains(where: own.includes), try repository.hasArchiveObjects(of: own) {
            throw BackupError("this cluster's archive has no base. \(advice)")
        }
    }

    private static func corruptBackups(
        besides archives: [StoredArchive], in repository: Repository, ofSeries isWanted: (String) -> Bool
    ) throws -> [BackupName] {
        let sound = Set(archives.flatMap(\.backups).map(\.name))
        return try repository.backups().filter { name in
            guard name.isBase, name.isFinished, isWanted(BackupName.stem(of: name.series)), !sound.contains(name) else {
                return false
            }
            // The schedule may have deleted it meanwhile.
            return try repository.intactManifest(of: name) == nil && repository.backups().contains(name)
        }
    }

    package var catalog: SpacePeriods? { self.spaces.first { $0.parent == .system } }
    /// Those that clients know.
    package var namedSpaces: [SpacePeriods] { self.spaces.filter { $0.parent != .system } }

    var choice: HistoryDoubt.Choice {
        .init(
            backup: self.backups[self.backups.count - 1].name, history: self.name,
            spaces: Set(self.namedSpaces.map(\.name)).sorted())
    }

    /// Whether the next batches should bring the catalog or one of these spaces up to the moment. An idle stream trails a busy
    /// one, so the archive can show a change some seconds before it has the moment of that change.
    ///
    /// - Parameter names: empty for all.
    package func isApproaching(_ moment: WallTime, in names: [String]) -> Bool {
        let needed = self.spaces.filter { names.isEmpty || $0.parent == .system || names.contains($0.name) }
        return needed.contains { $0.isApproaching(moment, within: .milliseconds(ArchiveStatus.maxLagMilliseconds)) }
    }

    /// Where a replay of an open chain ends if nothing stops it. That includes the batches after the last index.
    func lastPosition(of chain: Chain) -> UInt64 { max(chain.tip.index, self.reach[chain.source.stream] ?? 0) }

    /// Oldest first.
    package func bases(of chain: Chain) -> [(backup: BaseBackup, part: BaseBackup.Part)] {
        let bases = self.backups.flatMap { backup in backup.parts.filter { $0.base.starts(chain) }.map { (backup, $0) }
        }
        return bases.sorted { $0.1.base.time < $1.1.base.time }
    }
}
