import ArgumentParser
import Backup
import BackupFormat
import Terminal

extension BackupCommand {
    struct Prune: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Delete old scheduled backups, as the schedule would. Needs no cluster.",
            discussion: """
                For a schedule whose credentials cannot delete. The counts apply to each cluster's backups separately. \
                The last whole copy of each space stays, and so does a backup that is being read.
                """)
        @OptionGroup var location: BackupLocation
        @Option(help: ArgumentHelp("How many of the latest backups to keep.", valueName: "count")) var keep: Int?
        @OptionGroup var periods: BackupPeriods
        @Flag(help: "Also prune those of `backup create`, counted separately.") var manual = false
        @Flag(help: "Only show what would be deleted.") var dryRun = false
        @OptionGroup var target: Target

        private struct Outcome: Encodable {
            var removed: [String]
            var kept: [String]
            var dry_run: Bool
        }

        func perform() throws {
            let policy = try self.policy()
            let repository = try self.location.existingRepository()
            let all = try repository.backups()
            let series = Set(all.map(\.series)).filter {
                // Extra bases expire with the regular ones.
                (self.manual || $0 != BackupName.manualSeries) && !$0.hasSuffix(BackupName.extraSuffix)
            }
            var removed: [BackupName] = []
            for series in series.sorted() {
                let now = secondsSince1970()
                let expired =
                    self.dryRun
                    ? try repository.expired(in: series, by: policy, at: now)
                    : try repository.prune(series, by: policy, at: now)
                removed += expired
                guard !self.target.json else { continue }
                for name in expired { print("\(self.dryRun ? "would remove" : "removed") \(name.id)") }
            }
            let kept = all.filter { !removed.contains($0) }
            let outcome = Outcome(
                removed: removed.map { "\($0.id)" }, kept: kept.map { "\($0.id)" }, dry_run: self.dryRun)
            guard !self.target.json else { return print(encoded(outcome)) }
            let spared = kept.count { !series.contains($0.series) && !$0.isBase }
            let remark = spared > 0 ? ", \(spared) of them made by hand, which only --manual prunes" : ""
            print("\(self.dryRun ? "would keep" : "kept") \(kept.count)\(remark)")
        }

        private func policy() throws -> RetentionPolicy {
            guard self.keep != nil || !self.periods.isEmpty else {
                throw CommandFailure.usage("Say what to keep: --keep, --keep-daily, --keep-weekly or --keep-monthly.")
            }
            try self.periods.check(keep: self.keep)
            return RetentionPolicy(
                latest: self.keep ?? 1, daily: self.periods.keepDaily ?? 0, weekly: self.periods.keepWeekly ?? 0,
                monthly: self.periods.keepMonthly ?? 0)
        }
    }
}
