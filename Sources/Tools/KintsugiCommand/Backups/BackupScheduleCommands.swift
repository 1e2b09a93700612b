import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Replication
import Terminal

extension BackupCommand {
    struct Schedule: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Have the cluster back itself up at an interval, starting now.",
            discussion: """
                Replaces the previous schedule. Any node may upload, so a directory must be on a file system that all \
                nodes share. The cluster stores the key and the S3 credentials. If those cannot delete, old backups stay \
                until `backup prune` deletes them.
                """)
        @OptionGroup var location: BackupLocation
        @Option(help: ArgumentHelp("The interval, such as 1h.", valueName: "duration")) var every: String
        @Option(help: ArgumentHelp("How many scheduled backups to keep.", valueName: "count")) var keep = 48
        @OptionGroup var periods: BackupPeriods
        @OptionGroup var spaces: BackupSpaces
        @OptionGroup var rate: BackupRate
        @OptionGroup var target: Target

        func perform() throws {
            guard Int(self.every.trimmed) == nil, let interval = Quantity.milliseconds(self.every),
                (1...366 * 86_400).contains(interval / 1000)
            else {
                throw CommandFailure.usage("--every is a duration with a unit, from 1s to 366d.")
            }
            try self.periods.check(keep: self.keep)
            let destination = try self.location.target()
            var schedule = BackupStatus.Schedule(
                target: destination.location, every_seconds: UInt32(interval / 1000), keep: UInt32(self.keep),
                since: secondsSince1970())
            (schedule.encrypted, schedule.max_rate) = (destination.key != nil, try self.rate.bytes())
            schedule.tls_ca = self.target.trust.authority.map(KeptSettings.anchored)
            let cluster = try self.target.backupClient()
            try self.addOptions(to: &schedule, for: cluster)
            var job = try BackupJob(of: cluster, to: destination, maxRate: 0)
            job.selection = self.spaces.selection
            try job.check()
            let secrets = String(decoding: AdminJSON.encode(destination), as: UTF8.self)
            try cluster.changeStatus { .schedule($0.following(schedule), secrets: secrets) }
            if destination.hasSessionToken {
                note(
                    "Warning: AWS_SESSION_TOKEN is set. Backups will fail when that session token expires: use a permanent key."
                )
            }
            try Status.show(self.target)
            if !self.target.json { print("The first backup starts now. Check it with `kintsugi backup status`.") }
        }

        private func addOptions(to schedule: inout BackupStatus.Schedule, for cluster: ClusterClient) throws {
            let plain = schedule
            schedule.keep_daily = self.periods.keepDaily.map { UInt32($0) }
            schedule.keep_weekly = self.periods.keepWeekly.map { UInt32($0) }
            schedule.keep_monthly = self.periods.keepMonthly.map { UInt32($0) }
            schedule.spaces = self.spaces.space.isEmpty ? nil : self.spaces.space
            schedule.exclude = self.spaces.exclude.isEmpty ? nil : self.spaces.exclude
            guard schedule != plain else { return }
            let version = try cluster.ask(.node(.list), for: NodeList.self).version ?? 0
            // Earlier nodes drop `keep_daily` and the fields after it, and would delete what those keep.
            guard version >= Feature.backupOptions.version else {
                throw BackupError(
                    "--keep-daily, --keep-weekly, --keep-monthly, --space and --exclude need all nodes upgraded")
            }
        }
    }

    struct Unschedule: BackupSubcommand {
        static let configuration = CommandConfiguration(abstract: "End the schedule. Its backups stay.")
        @OptionGroup var target: Target

        func perform() throws {
            try self.target.backupClient().changeStatus { .schedule($0.following(nil), secrets: "") }
            try Status.show(self.target)
        }
    }

    struct Status: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the schedule, the backup in progress, and the last good one.",
            discussion: "Exits 1 if the last scheduled backup failed.")
        @OptionGroup var target: Target

        func perform() throws {
            if try Self.show(self.target).last_failure != nil { throw ExitCode(1) }
        }

        @discardableResult
        fileprivate static func show(_ target: Target) throws -> BackupStatus {
            let json = try target.ask(.backup(.status)).text
            let status = try decoded(BackupStatus.self, json)
            print(target.json ? json : Self.lines(status).map { $0.escapedForTerminal() }.joined(separator: "\n"))
            return status
        }

        private static func lines(_ status: BackupStatus) -> [String] {
            func date(_ seconds: UInt32) -> String { localDate(Int(seconds)) }
            let schedule = status.schedule.map {
                "every \(Self.interval($0.every_seconds)) to \($0.target), \(Self.options(of: $0)), \($0.encrypted ? "" : "not ")encrypted"
            }
            let good = status.last_good.map {
                "\($0.id ?? "") of \(date($0.started)), \(size($0.bytes)), in \($0.target)"
            }
            var lines = ["schedule   \(schedule ?? "none")", "last good  \(good ?? "none")"]
            if status.last_good?.unpruned == true {
                lines.append("retention  the target does not allow deleting: run `kintsugi backup prune` elsewhere")
            }
            if let failure = status.last_failure {
                lines.append("FAILED     \(date(failure.started)) on node \(failure.node ?? 0): \(failure.error ?? "")")
            }
            if let age = status.overdueAge(at: Int(secondsSince1970())) {
                lines.append("OVERDUE    no good backup for \(age / 60) min")
            }
            if let running = status.running {
                lines.append(
                    "running    since \(date(running.started)) on node \(running.node ?? 0), \(size(running.bytes)) read"
                )
            } else if let due = status.next_due {
                lines.append("next       \(date(due))")
            }
            return lines
        }

        private static func options(of schedule: BackupStatus.Schedule) -> String {
            let options: [String?] = [
                "keeping \(schedule.keep)",
                schedule.keep_daily.map { "\($0) daily" },
                schedule.keep_weekly.map { "\($0) weekly" },
                schedule.keep_monthly.map { "\($0) monthly" },
                schedule.spaces.map { "only \($0.joined(separator: " and "))" },
                schedule.exclude.map { "without \($0.joined(separator: " and "))" },
            ]
            return options.compactMap { $0 }.joined(separator: ", ")
        }

        private static func interval(_ seconds: UInt32) -> String {
            let units: [(seconds: UInt32, name: String)] = [(86_400, "d"), (3600, "h"), (60, "m")]
            return units.first { seconds.isMultiple(of: $0.seconds) }.map { "\(seconds / $0.seconds)\($0.name)" }
                ?? "\(seconds)s"
        }
    }
}
