import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Platform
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
        @Option(
            help: ArgumentHelp(
                "The interval, such as 1h. That is the default with --continuous.", valueName: "duration"))
        var every: String?
        @Flag(help: "Also archive every change, so that any moment can be restored. Needs --key-file.") var continuous =
            false
        @Option(help: ArgumentHelp("How many scheduled backups to keep.", valueName: "count")) var keep = 48
        @OptionGroup var periods: BackupPeriods
        @OptionGroup var spaces: BackupSpaces
        @OptionGroup var rate: BackupRate
        @OptionGroup var target: Target

        func validate() throws {
            guard self.every != nil || self.continuous else {
                throw ValidationError("Missing expected argument '--every <duration>'")
            }
            guard self.location.keyFile != nil || !self.continuous else {
                throw ValidationError("--continuous needs --key-file, because the archive holds the cluster's secrets.")
            }
        }

        func perform() throws {
            let every = self.every ?? "1h"
            guard Int(every.trimmed) == nil, let interval = Quantity.milliseconds(every),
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
            let status = try cluster.ask(.backup(.status), for: BackupStatus.self)
            guard status.fenced != true else {
                throw BackupError(
                    "another site has taken over from this cluster: see `kintsugi backup unschedule --help`")
            }
            try self.addOptions(to: &schedule, for: cluster)
            var job = try BackupJob(of: cluster, to: destination, maxRate: 0)
            job.selection = self.spaces.selection
            try job.check()
            if self.continuous { try job.checkIsUnfenced() }
            let secrets = String(decoding: AdminJSON.encode(destination), as: UTF8.self)
            if status.isContinuous { cluster.flushArchiveOrWarn() }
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
            schedule.continuous = self.continuous ? true : nil
            guard schedule != plain else { return }
            let version = try cluster.ask(.node(.list), for: NodeList.self).version ?? 0
            guard version >= Feature.archives.version || !self.continuous else {
                throw BackupError("--continuous needs all nodes upgraded")
            }
            // Earlier nodes drop `keep_daily` and the fields after it, and would delete what those keep.
            guard version >= Feature.backupOptions.version else {
                throw BackupError(
                    "--keep-daily, --keep-weekly, --keep-monthly, --space and --exclude need all nodes upgraded")
            }
        }
    }

    struct Unschedule: BackupSubcommand {
        static let configuration = CommandConfiguration(abstract: "End the schedule. Its backups stay.")
        @Flag(help: "Serve clients again, although another site has recovered from the archive.") var unfence = false
        @OptionGroup var target: Target

        func perform() throws {
            let cluster = try self.target.backupClient()
            if try cluster.ask(.backup(.status), for: BackupStatus.self).isContinuous { cluster.flushArchiveOrWarn() }
            try cluster.changeStatus { current in
                var status = current.following(nil)
                if self.unfence { status.fenced = false }
                return .schedule(status, secrets: "")
            }
            try Status.show(self.target)
        }
    }

    struct Status: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the schedule, the backup in progress, and the last good one.",
            discussion:
                "Exits 1 if the last scheduled backup failed, the continuous archive fails, or the last verification did."
        )
        @OptionGroup var target: Target

        func perform() throws {
            let status = try Self.show(self.target)
            if !self.target.json, status.version > 0,
                let report = try? decoded(NodeReport.self, self.target.ask(.report).text)
            {
                print("history    \(HistoryName(ofCluster: report.cluster, status))")
            }
            let failsTest = status.last_verified?.error != nil
            if status.last_failure != nil || status.isArchiveFailing(at: Self.now) || failsTest || status.fenced == true
            {
                throw ExitCode(1)
            }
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
            return lines + Self.archiveLines(status)
        }

        /// In milliseconds since 1970.
        private static var now: UInt64 { realTime() / 1_000_000 }

        private static func archiveLines(_ status: BackupStatus) -> [String] {
            var lines: [String] = []
            if status.fenced == true {
                lines.append("FENCED     another site has recovered from the archive, so this cluster serves no client")
            }
            if let test = status.last_verified {
                let outcome =
                    test.error.map { "FAILED: \($0)" } ?? "in \(Int(test.ended ?? test.started) - Int(test.started)) s"
                let label = status.isContinuous ? "replayed" : "verified"
                lines.append("\(label)   \(localDate(Int(test.started))), \(outcome)")
            }
            guard let lag = status.archiveLag(at: Self.now) else { return lines }
            guard let archive = status.archive else { return lines + ["archive    starting"] }
            let label = status.isArchiveFailing(at: Self.now) ? "FAILING" : "archive"
            let exception =
                archive.spaces.contains { $0.state == .awaitingBase } ? ", except for spaces that await a base" : ""
            lines.append(
                "\(label)    at most \(lag / 1000 + 1) s behind, on node \(archive.node)\(exception)\(archive.error.map { ": \($0)" } ?? "")"
            )
            return lines + archive.spaces.lines
                + (archive.more_spaces.map { ["  and \($0) more: see `kintsugi backup list`"] } ?? [])
        }

        private static func options(of schedule: BackupStatus.Schedule) -> String {
            let options: [String?] = [
                schedule.continuous == true ? "continuous" : nil,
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

extension ClusterClient {
    /// Before a continuous schedule ends or changes. That has to work with a failing target too, so this only warns.
    fileprivate func flushArchiveOrWarn() {
        do { _ = try self.ask(.backup(.flush), for: BackupStatus.self) } catch {
            note("Warning: the archive may lack the latest writes: \(error).")
        }
    }
}
