package import AdminAPI

/// Which backups of one series to keep. A backup stays if any rule keeps it, and the latest always does.
///
/// Days, weeks and months are those of UTC, and count only if they have a backup. So nothing expires while no backups are made.
package struct RetentionPolicy: Equatable, Sendable {
    /// What the rules need to know of a finished backup.
    struct Candidate {
        var id: BackupID
        var started: UInt32
        var hasGaps: Bool
        var existing: [String]
        var saved: Set<String>
        var whole: Set<String>

        init(_ id: BackupID, _ manifest: Manifest) {
            self.id = id
            self.started = manifest.started
            self.hasGaps = !manifest.gaps.isEmpty
            self.existing = manifest.existing
            self.saved = Set(manifest.spaces.map(\.definition.name))
            self.whole = Set(manifest.spaces.filter(\.isWhole).map(\.definition.name))
        }

        var day: Int { Int(self.started / 86_400) }
        /// Weeks begin on Monday, and 1970 began on a Thursday.
        var week: Int { (self.day + 3) / 7 }

        var month: Int {
            var (year, rest) = (1970, self.day)
            func isLeap() -> Bool { year.isMultiple(of: 4) && year != 2100 }
            while case let length = isLeap() ? 366 : 365, rest >= length {
                rest -= length
                year += 1
            }
            var month = year * 12
            for length in [31, isLeap() ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30] {
                guard rest >= length else { break }
                rest -= length
                month += 1
            }
            return month
        }
    }

    private var latest: Int
    private var daily: Int
    private var weekly: Int
    private var monthly: Int

    package init(latest: Int, daily: Int = 0, weekly: Int = 0, monthly: Int = 0) {
        self.latest = max(1, latest)
        self.daily = daily
        self.weekly = weekly
        self.monthly = monthly
    }

    package init(_ schedule: BackupStatus.Schedule) {
        self.init(
            latest: Int(schedule.keep), daily: Int(schedule.keep_daily ?? 0), weekly: Int(schedule.keep_weekly ?? 0),
            monthly: Int(schedule.keep_monthly ?? 0))
    }

    /// Unfinished and corrupt backups expire if they began before this one.
    ///
    /// - Parameter backups: oldest first.
    func horizon(of backups: [Candidate]) -> BackupID? { backups.suffix(self.latest).first?.id }

    /// - Parameter backups: oldest first.
    func kept(of backups: [Candidate]) -> Set<BackupID> {
        var kept = backups.suffix(self.latest).map(\.id)
        kept += Self.last(of: backups, inEachOf: self.daily, \.day)
        kept += Self.last(of: backups, inEachOf: self.weekly, \.week)
        kept += Self.last(of: backups, inEachOf: self.monthly, \.month)
        for space in backups.last?.existing ?? [] {
            let copy = backups.last { $0.whole.contains(space) } ?? backups.last { $0.saved.contains(space) }
            if let copy { kept.append(copy.id) }
        }
        return Set(kept)
    }

    /// In each of the latest periods, the last backup that lacks nothing, or else the last.
    private static func last(of backups: [Candidate], inEachOf count: Int, _ period: (Candidate) -> Int) -> [BackupID] {
        let periods = Dictionary(grouping: backups, by: period).sorted { $0.key < $1.key }.suffix(count)
        return periods.compactMap { _, members in (members.last { !$0.hasGaps } ?? members.last)?.id }
    }
}
