package import Archiving
import Catalog
package import Replication

/// Which bases a restore starts from, and where each stream stops. A moment that the archive cannot give is refused here.
package struct ReplayPlan {
    package struct Part {
        package let chain: Chain
        package fileprivate(set) var backup: BaseBackup
        package fileprivate(set) var base: BaseBackup.Part
        /// Changes of a later time are left out. Nil takes all that the archive has.
        package var limit: WallTime?
        /// Overrules the limit: the change at this position is the first that is left out.
        package var stop: UInt64?

        package init(_ chain: Chain, from start: (backup: BaseBackup, part: BaseBackup.Part), until limit: WallTime?) {
            self.chain = chain
            self.backup = start.backup
            self.base = start.part
            self.limit = limit
        }

        /// Whether a replay applies this change, if it has applied all before it.
        package func includes(_ index: UInt64, at time: WallTime) -> Bool {
            self.stop.map { index < $0 } ?? (time <= self.limit ?? time)
        }
    }

    package static let noArchive = BackupError(
        "the target holds no archive: `kintsugi backup schedule --continuous` starts one")

    package let archive: StoredArchive
    /// The catalog's comes first.
    package var parts: [Part] = []
    package private(set) var spaces: [SpacePeriods]
    /// The spaces were not chosen by name.
    package let isWhole: Bool
    /// No moment was asked for, so each space runs as far as the archive has it.
    let isOfTheEnd: Bool

    /// Of a bucket, only the objects whose keys begin so are wanted.
    package var prefix: [UInt8] = []
    /// The moment is the last before an event, which may reach the shards of a cache at different times.
    package var isBeforeEvent = false
    /// Why the result may not be exactly what was asked for, as phrases.
    package var caveats: [String] = []

    /// Those that the restore reads.
    package var backups: [BackupName] { Array(Set(self.parts.map(\.backup.name))) }

    /// The bases that a restore of the same moment starts from, if this plan starts from earlier ones.
    package var skippedBases: [Part] {
        self.parts.compactMap { part in
            let newest = self.bases(of: part.chain, until: part.limit).last
            guard let newest, newest.part.base.time > part.base.base.time else { return nil }
            return Part(part.chain, from: newest, until: part.limit)
        }
    }

    /// - Parameters:
    ///   - names: if empty, the spaces that existed at that moment.
    ///   - moment: nil for the end of each space.
    ///   - archives: of one series, the first that can give all of it is taken.
    ///   - own: of the cluster that is restored to. If it has an archive, no other is taken.
    package init(_ names: [String], at moment: WallTime?, from archives: [StoredArchive], for own: HistoryName? = nil)
        throws
    {
        guard !archives.isEmpty else { throw Self.noArchive }
        let plans = archives.compactMap { archive -> ReplayPlan? in
            guard let spaces = Self.choose(names, at: moment, in: archive), let catalog = archive.catalog else {
                return nil
            }
            return ReplayPlan(spaces, catalog, isWhole: names.isEmpty, at: moment, in: archive, skippingBases: 0)
        }
        if let plan = plans.first(where: { own?.includes($0.archive.name) == true }) {
            self = plan
            let founded = archives.first { $0.name == own }?.catalog?.chains.first?.since
            if plan.archive.name != own, let moment, let founded, founded < moment {
                self.caveats.append(
                    "this comes from history \(plan.archive.name), whose site went on after the recovery")
            }
            return
        }
        let owned = archives.filter { own?.includes($0.name) == true }
        let refusal = Self.refusal(of: names, at: moment, in: owned.isEmpty ? archives : owned)
        guard let plan = plans.first else { throw refusal }
        guard owned.isEmpty else {
            throw HistoryDoubt("\(refusal). Another history has it", plans.map(\.archive.choice))
        }
        // One that cannot give the moment may still be the one that is meant.
        let rivals = archives.filter { names.isEmpty || $0.namedSpaces.contains { names.contains($0.name) } }
        guard Set(rivals.map(\.name.series)).count == 1 else {
            throw HistoryDoubt("the target holds the archives of several clusters", rivals.map(\.choice))
        }
        self = plan
    }

    /// For a test of the archive. It starts one base earlier, so that a whole interval of changes is replayed.
    package init(testing spaces: [SpacePeriods], with catalog: SpacePeriods, in archive: StoredArchive) {
        self.init(spaces, catalog, isWhole: false, at: nil, in: archive, skippingBases: 1)
    }

    private init(
        _ spaces: [SpacePeriods], _ catalog: SpacePeriods, isWhole: Bool, at moment: WallTime?,
        in archive: StoredArchive, skippingBases skipped: Int
    ) {
        func limit(of space: SpacePeriods) -> WallTime? {
            moment ?? (space.isCurrent ? nil : space.periods.last?.upperBound)
        }
        self.archive = archive
        self.spaces = spaces
        self.isWhole = isWhole
        self.isOfTheEnd = moment == nil
        if moment == nil, let loss = archive.lostEnd { self.caveats = [loss] }
        // A dropped space needs a catalog that still has it.
        let catalogLimit = (spaces.filter(\.isDropped) + [catalog]).compactMap(limit).min()
        self.add(catalog, until: catalogLimit, skippingBases: skipped)
        for space in spaces { self.add(space, until: limit(of: space), skippingBases: skipped) }
    }

    private mutating func add(_ space: SpacePeriods, until limit: WallTime?, skippingBases skipped: Int) {
        var streams: Set<StreamID> = []
        for chain in space.chains.reversed() where limit.map({ $0 <= chain.until }) ?? (chain.state == .open) {
            let bases = self.bases(of: chain, until: limit)
            guard let start = bases.dropLast(skipped).last ?? bases.first, streams.insert(chain.source.stream).inserted
            else { continue }
            self.parts.append(Part(chain, from: start, until: limit))
        }
    }

    /// Oldest first.
    private func bases(of chain: Chain, until limit: WallTime?) -> [(backup: BaseBackup, part: BaseBackup.Part)] {
        self.archive.bases(of: chain).filter { $0.part.base.time <= limit ?? chain.until }
    }

    package mutating func stop(_ at: Int, before index: UInt64) throws {
        self.parts[at].stop = index
        guard self.restart(at, fromLastBaseThat: { $0.base.position.index < index }) else {
            throw BackupError("'\(self.parts[at].chain.source.space)' has no base from before that event")
        }
    }

    /// Reads the bases. An earlier one takes the place of a damaged one, and a space that has none is left out.
    ///
    /// - Parameter unusable: why the present bases of these streams count as damaged.
    /// - Returns: why, for each such space.
    package mutating func avoidDamagedBases(
        in repository: Repository, unusable: [StreamID: String], progress: @escaping (Int) throws -> Void
    ) throws -> [String] {
        var lost: [GroupID: String] = [:]
        for (at, source) in self.parts.map(\.chain.source).enumerated() where lost[source.parent] == nil {
            var cause = unusable[source.stream] ?? ""
            let present = self.parts[at].base.base.time
            let hasBase = try self.restart(at) { base in
                guard unusable[source.stream] == nil || base.base.time < present else { return false }
                do { try repository.verify(base.space, progress: progress) } catch let error as BackupError
                    where error.isDamage
                {
                    cause = error.description
                    return false
                }
                return true
            }
            if !hasBase { lost[source.parent] = "\(cause), so '\(source.space)' has no sound base" }
            if let reason = lost[.system] { throw BackupError(reason) }
        }
        self.parts.removeAll { lost[$0.chain.source.parent] != nil }
        self.spaces.removeAll { lost[$0.parent] != nil }
        return lost.values.sorted()
    }

    /// Considers a part's base and the earlier ones. Returns false if none suits.
    mutating func restart(_ at: Int, fromLastBaseThat suits: (BaseBackup.Part) throws -> Bool) rethrows -> Bool {
        let part = self.parts[at]
        let earlier = self.archive.bases(of: part.chain).filter {
            $0.part.base.time <= part.base.base.time && $0.part.base.position.index <= part.base.base.position.index
        }
        guard let start = try earlier.last(where: { try suits($0.part) }) else { return false }
        self.parts[at].backup = start.backup
        self.parts[at].base = start.part
        return true
    }

    /// Of spaces that have had the same name and have the moment, the one that is followed, or else the last.
    private static func choose(_ names: [String], at moment: WallTime?, in archive: StoredArchive) -> [SpacePeriods]? {
        func serves(_ space: SpacePeriods) -> Bool { moment.map(space.contains) ?? !space.periods.isEmpty }
        guard archive.catalog.map(serves) == true else { return nil }
        let candidates = archive.namedSpaces.filter(serves)
        guard !names.isEmpty else { return candidates.filter { moment != nil || $0.isFollowed } }
        let chosen = Set(names).sorted().compactMap { name in
            candidates.last { $0.name == name && $0.isFollowed } ?? candidates.last { $0.name == name }
        }
        return chosen.count == Set(names).count ? chosen : nil
    }

    private static func refusal(of names: [String], at moment: WallTime?, in archives: [StoredArchive]) -> BackupError {
        let all = archives.flatMap(\.spaces)
        for name in names.isEmpty ? [Source.systemName] : names {
            let subject = names.isEmpty ? "the cluster" : "'\(name)'"
            let spaces = all.filter { $0.name == name && ($0.parent == .system) == names.isEmpty }
            guard !spaces.isEmpty || names.isEmpty else {
                let held = Set(archives.flatMap(\.namedSpaces).map(\.name)).sorted().joined(separator: ", ")
                return BackupError("the archive has no space '\(name)', only \(held)")
            }
            guard spaces.contains(where: { !$0.periods.isEmpty }) else {
                return BackupError(
                    "no moment of \(subject) can be restored: the archive lacks its base, or the catalog's")
            }
            guard let moment, !spaces.contains(where: { $0.contains(moment) }) else { continue }
            let advice = Self.nearest(to: moment, in: spaces)
            return BackupError("\(subject) cannot be restored to \(timestamp(moment)): \(advice)")
        }
        return BackupError("these spaces are in different archives: restore them one by one")
    }

    /// - Parameter spaces: all that have had one name.
    private static func nearest(to moment: WallTime, in spaces: [SpacePeriods]) -> String {
        let periods = spaces.flatMap(\.periods)
        let before = periods.map(\.upperBound).filter { $0 < moment }.max()
        let after = periods.filter { $0.lowerBound > moment }.map(\.firstMillisecond).min()
        let times = [before, after].compactMap { $0 }.map { timestamp($0) }
        var text = "the nearest \(times.count == 1 ? "moment is" : "moments are") \(times.joined(separator: " and "))"
        if let before, spaces.contains(where: { $0.isDropped && $0.contains(before) }) {
            text += ". At \(timestamp(before)) it had not been dropped or replaced yet"
        }
        if after == nil, spaces.contains(where: { $0.isFollowed && !$0.isCurrent }) {
            text += ". Later moments follow once its base is stored"
        }
        return text
    }
}

extension ClosedRange<WallTime> {
    /// Times are shown in milliseconds, and one that is shown has to lie within the period.
    package var firstMillisecond: WallTime {
        WallTime(nanoseconds: (self.lowerBound.nanoseconds + 999_999) / 1_000_000 * 1_000_000)
    }
}
