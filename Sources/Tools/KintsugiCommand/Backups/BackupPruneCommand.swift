import Archiving
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Platform
import Replication
import Terminal

extension BackupCommand {
    struct Prune: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Delete old scheduled backups, as the schedule would. Needs no cluster.",
            discussion: """
                For a schedule whose credentials cannot delete. The counts apply to each history's backups separately. \
                The last whole copy of each space stays, and so does a backup that is being read.
                """)
        @OptionGroup var location: BackupLocation
        @Option(help: ArgumentHelp("How many of the latest backups to keep.", valueName: "count")) var keep: Int?
        @OptionGroup var periods: BackupPeriods
        @Option(
            help: ArgumentHelp(
                "Only this history of `backup list`. With no count, delete all of it.", valueName: "name"))
        var history: String?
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
            let owner = try self.history.map { try Self.history(named: $0, in: repository) }
            let all = try repository.backups()
            let series = Set(all.map(\.series)).filter {
                // Extra bases expire with the regular ones.
                (self.manual || $0 != BackupName.manualSeries) && !$0.hasSuffix(BackupName.extraSuffix)
            }
            var removed: [BackupName] = []
            func report(_ names: [BackupName]) {
                removed += names
                for name in names where !self.target.json {
                    print("\(self.dryRun ? "would remove" : "removed") \(name.id)")
                }
            }
            if let policy {
                let prune = self.dryRun ? repository.expired : repository.prune
                for series in series.sorted() { report(try prune(series, owner, policy, secondsSince1970())) }
            } else if let owner {
                report(try self.remove(owner, from: repository))
            }
            let kept = all.filter { !removed.contains($0) }
            let outcome = Outcome(
                removed: removed.map { "\($0.id)" }, kept: kept.map { "\($0.id)" }, dry_run: self.dryRun)
            guard !self.target.json else { return print(encoded(outcome)) }
            let spared = kept.count { !series.contains($0.series) && !$0.isBase }
            let remark = spared > 0 ? ", \(spared) of them made by hand, which only --manual prunes" : ""
            print("\(self.dryRun ? "would keep" : "kept") \(kept.count)\(remark)")
        }

        /// An interrupted removal leaves only batches or chunks.
        private static func history(named text: String, in repository: Repository) throws -> HistoryName {
            guard let history = HistoryName(text.trimmed),
                try !repository.backups(of: history, withManual: true).isEmpty
                    || repository.hasArchiveObjects(of: history)
            else { throw BackupError("there is no history '\(text.escapedForTerminal())': see `kintsugi backup list`") }
            return history
        }

        private func remove(_ history: HistoryName, from repository: Repository) throws -> [BackupName] {
            let chains = try StoredArchive.all(in: repository).first { $0.name == history }?.catalog?.chains ?? []
            guard chains.allSatisfy({ $0.until.nanoseconds + Uploader.longestSilence < realTime() }),
                history != self.target.ownHistory
            else { throw BackupError("the cluster of history \(history) is still running, so nothing was deleted") }
            let names = try repository.backups(of: history, withManual: self.manual)
            if !self.dryRun { try repository.remove(history, withManual: self.manual, at: secondsSince1970()) }
            return names
        }

        /// Nil to keep nothing of the history.
        private func policy() throws -> RetentionPolicy? {
            guard self.keep != nil || !self.periods.isEmpty else {
                guard self.history == nil else { return nil }
                throw CommandFailure.usage("Say what to keep: --keep, --keep-daily, --keep-weekly or --keep-monthly.")
            }
            try self.periods.check(keep: self.keep)
            return RetentionPolicy(
                latest: self.keep ?? 1, daily: self.periods.keepDaily ?? 0, weekly: self.periods.keepWeekly ?? 0,
                monthly: self.periods.keepMonthly ?? 0)
        }
    }
}
