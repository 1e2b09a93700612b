import AdminAPI
import Archiving
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Platform
import PointInTime
import Replication
import Terminal

extension BackupCommand {
    struct Restore: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Restore a backup or a moment of an archive: all of it, one space, or some objects.",
            discussion: """
                Checks every byte before it changes anything, and compares the result with the backup. --replace \
                builds each space beside the live one, and swaps them when it is whole.
                  kintsugi backup restore /backups --dir /tmp/new
                  kintsugi backup restore /backups --space shop --as shop-old --dir /tmp/k
                  kintsugi backup restore /backups --space shop --at '10m ago' \\
                    --as shop-old --dir /tmp/k
                  kintsugi backup restore /backups --space shop --replace --dir /tmp/k
                  kintsugi backup restore /backups --space photos --prefix 2024/ --dir /tmp/k
                """)
        @OptionGroup var location: BackupLocation
        @Option(help: "The backup. Default: the latest whole copy of each space, or the end of a newer archive.")
        var id: String?
        @Option(help: ArgumentHelp("Restore only this space, and no users. May be repeated.", valueName: "name"))
        var space: [String] = []
        @Option(
            name: .customLong("as"), help: ArgumentHelp("Restore the one --space under this name.", valueName: "name"))
        var newName: String?
        @Option(help: "Restore only the objects whose keys begin so, into the live bucket.") var prefix: String?
        @Flag(help: "Overwrite spaces and users of the same names; with --prefix, objects.") var replace = false
        @OptionGroup var moment: ArchiveMoment
        @OptionGroup var scratch: ScratchOption
        @OptionGroup var target: Target

        func validate() throws {
            guard self.space.count == 1 || self.newName == nil && self.prefix == nil else {
                throw ValidationError("--as and --prefix need exactly one --space.")
            }
        }

        func perform() throws {
            let origin = try self.location.target()
            let repository = try origin.open()
            let cluster = try self.target.backupClient()
            var warnings: [String] = []
            func warn(_ warning: String) {
                guard !warnings.contains(warning) else { return }
                warnings.append(warning)
                note("Warning: \(warning).")
            }
            var summary =
                try self.isFromArchive(repository, for: cluster.history())
                ? self.restoreMoment(from: origin, repository, into: cluster, warn: warn)
                : self.restoreBackup(from: origin, repository, into: cluster, warn: warn)
            // What a backup lacks has come from earlier ones, or was not asked for.
            summary.state = "complete"
            summary.missing = nil
            summary.other_moment = nil
            summary.warnings = warnings
            var moments = zip(summary.spaces ?? [], summary.as_of ?? []).map {
                "restored \(self.subject($0)) as of \($1.time)"
            }
            if !moments.isEmpty, let users = summary.users, users > 0 {
                moments.append("restored \(users) user\(users == 1 ? "" : "s")")
            }
            print(
                self.target.json
                    ? encoded(summary) : moments.isEmpty ? "restored \(summary.text)" : moments.joined(separator: "\n"))
        }

        private func subject(_ space: String) -> String {
            self.prefix.map { "the objects under '\($0.escapedForTerminal())' in \(space)" } ?? space
        }

        /// Without a moment, whichever is the cluster's own, or else newer: an archive's end, or an ordinary backup.
        private func isFromArchive(_ repository: Repository, for own: HistoryName?) throws -> Bool {
            guard !self.moment.isGiven else { return true }
            guard self.id == nil else { return try repository.find(self.id).isBase }
            let archives = try StoredArchive.all(in: repository)
            let ownArchive = archives.first { own?.includes($0.name) == true }
            let ownBackup = try own.flatMap(repository.latestBackup)
            if ownBackup == nil { try StoredArchive.refuseIfOneIsHidden(from: archives, for: own, in: repository) }
            guard (ownArchive == nil) == (ownBackup == nil) else { return ownBackup == nil }
            guard try ownBackup != nil || !repository.find(nil).isBase else { return true }
            guard let archive = ownArchive ?? archives.first, let end = archive.catalog?.periods.last?.upperBound,
                let backup = try ownBackup ?? repository.latestBackup()
            else { return false }
            let manifest = try repository.intactManifest(of: backup)
            // A site that went on after a recovery does not outrank its successor.
            if let history = manifest?.history(as: backup), history.series == archive.name.series,
                history != archive.name
            {
                return archive.name.includes(history)
            }
            guard end.milliseconds / 1000 >= manifest?.started ?? 0 else { return false }
            // The schedule may leave out the chosen spaces, which then end earlier.
            guard ownBackup != nil, !self.space.isEmpty,
                let choice = try? repository.choose(id: nil, only: self.space, for: own), choice.gaps.isEmpty
            else { return true }
            let archived = archives.filter { own?.includes($0.name) == true }.flatMap(\.namedSpaces)
            return choice.sources.contains { source in
                let spaces = archived.filter { $0.name == source.space.definition.name }
                return spaces.flatMap(\.periods).contains { $0.upperBound.milliseconds / 1000 >= source.started }
            }
        }

        private func restoreBackup(
            from origin: BackupTarget, _ repository: Repository, into cluster: ClusterClient,
            warn: @escaping (String) -> Void
        ) throws -> Summary {
            let choice = try repository.choose(id: self.id, only: self.space, for: cluster.history())
            let sources = try choice.sources.map {
                try RestoreSource($0.space, as: self.newName, prefix: self.prefix, isChosen: self.id != nil)
            }
            for source in choice.sources where "\(source.backup.id)" != choice.manifest.id {
                warn(
                    "\(source.space.definition.name) comes from the earlier backup \(source.backup.id) of "
                        + localDate(Int(source.started)))
            }
            let apart = sources.map(\.space.definition).filter { choice.manifest.apart?.contains($0.name) == true }
            if apart.contains(where: { sources.count > 1 || $0.settings.shards != nil }) {
                warn(Manifest.caveat(ofAnotherMoment: apart.map(\.name)))
            }
            if self.id == nil, self.space.isEmpty {
                for other in try choice.passedOver(in: repository) {
                    warn(
                        "backup \(other.backup.id) of another cluster has \(other.spaces.joined(separator: ", ")), "
                            + "which this one lacks: to restore that backup, pass --id")
                }
            }
            var job = self.job(sources, of: choice.manifest, from: repository, into: cluster)
            job.origin = RestoreOrigin(of: choice)
            let failures = try origin.whileReading(choice.backups) {
                try withInterruptibleProgress { try job.run(progress: $0, warn: warn) }
            }
            return try self.summary(of: choice.manifest, sources, failures: failures + choice.gaps)
        }

        private func restoreMoment(
            from origin: BackupTarget, _ repository: Repository, into cluster: ClusterClient,
            warn: @escaping (String) -> Void
        ) throws -> Summary {
            var plan = try self.moment.plan(of: self.space, id: self.id, for: cluster.history(), in: repository)
            plan.prefix = Array((self.prefix ?? "").utf8)
            try self.refuseEarly(plan, in: cluster)
            if self.replace,
                try cluster.ask(.backup(.status), for: BackupStatus.self).isArchiveFailing(at: realTime() / 1_000_000)
            {
                warn("the archive fails, so the latest writes that this restore replaces cannot be restored afterwards")
            }
            let scratch = try Scratch(in: self.scratch.scratch)
            let kinds = try self.installableKinds(of: plan, from: repository, in: cluster)
            return try withInterruptibleProgress { progress in
                let reading = PastMoment.Reading(
                    plan: plan, repository: repository, scratch: scratch, progress: progress, warn: warn)
                return try origin.whileReading(plan.backups) {
                    try self.restore(PastMoment(reading, installing: kinds), by: reading, into: cluster)
                }
            }
        }

        private func restore(_ past: PastMoment, by reading: PastMoment.Reading, into cluster: ClusterClient) throws
            -> Summary
        {
            if self.id == nil, try !past.holdsData() {
                try self.refuseIfOthersMayHoldData(than: reading.plan, in: reading.repository)
            }
            var sources = try self.sources(in: past.manifest)
            for at in sources.indices { sources[at].replayed = past.replay(of: sources[at].space) }
            var losses = past.losses + past.manifest.gaps
            var job = self.job(sources, of: past.manifest, from: past.repository, into: cluster)
            job.origin = RestoreOrigin(of: reading.plan.archive)
            job.dump = { names in
                let dump = try reading.dump(names)
                losses += (dump.past.warnings + dump.manifest.gaps).filter { !past.losses.contains($0) }
                return (try self.sources(in: dump.manifest), dump.repository)
            }
            let failures = try withExtendedLifetime(reading.scratch) {
                try job.run(progress: reading.progress, warn: reading.warn)
            }
            let ends = sources.compactMap { source in past.ends.first { $0.name == source.space.definition.name } }
            let restored = ends.filter { job.restored.contains(self.newName ?? $0.name) }
            self.record(restored, in: cluster, warn: reading.warn)
            var summary = try self.summary(of: past.manifest, sources, failures: failures + losses)
            summary.id = "\(reading.plan.parts[0].backup.name.id)"
            summary.as_of = ends.map(SpaceMoment.init)
            return summary
        }

        private func sources(in manifest: Manifest) throws -> [RestoreSource] {
            try manifest.spaces.map {
                try RestoreSource($0, as: self.newName, prefix: self.prefix, isChosen: self.id != nil)
            }
        }

        /// Those that the cluster takes as they were replayed. The others are dumped by a temporary node.
        private func installableKinds(
            of plan: ReplayPlan, from repository: Repository, in cluster: ClusterClient
        ) throws -> Set<SpaceKind> {
            guard self.prefix == nil, try cluster.ask(.node(.list), for: NodeList.self).canInstall else { return [] }
            let others: Set<SpaceKind> = [.cache, .database, .files]
            // The nodes read PostgreSQL's files from their schedule's target, which may have another path on this machine.
            let schedule = try cluster.ask(.backup(.status), for: BackupStatus.self).schedule
            guard plan.spaces.contains(where: { $0.kind == .postgres }), schedule?.encrypted == true,
                try cluster.history()?.includes(plan.archive.name) == true
            else { return others }
            // Only a dump shows whether it is empty, in which case another history may be the one that is meant.
            let hasRivals =
                try self.id == nil
                && !repository.alternatives(
                    to: plan.archive.name.series, for: self.space, holdsData: repository.holdsData
                ).isEmpty
            return hasRivals ? others : others.union([.postgres])
        }

        private func refuseIfOthersMayHoldData(than plan: ReplayPlan, in repository: Repository) throws {
            let others = try repository.alternatives(
                to: plan.archive.name.series, for: self.space, holdsData: repository.holdsData)
            guard !others.isEmpty, let base = plan.archive.backups.last?.name.id else { return }
            throw HistoryDoubt(
                "the archive of backup \(base) holds no data to restore, but another history may", others)
        }

        /// A replay may take long, and the commonest mistake shows without it.
        private func refuseEarly(_ plan: ReplayPlan, in cluster: ClusterClient) throws {
            guard !self.replace, self.prefix == nil else { return }
            let wanted = plan.spaces.map { self.newName ?? $0.name }.filter { $0 != RestorePlan.defaultSpace }
            let taken = try cluster.ask(.space(.list), for: SpaceList.self).spaces.map(\.name).filter(wanted.contains)
            guard taken.isEmpty else {
                throw BackupError("\(RestorePlan.refusal(ofExisting: taken)). Nothing was changed")
            }
        }

        private func record(_ ends: [PastCluster.SpaceEnd], in cluster: ClusterClient, warn: (String) -> Void) {
            let actions = ends.map(SpaceMoment.init).map { end in
                let name = self.newName ?? end.space
                let origin = name == end.space ? "" : " from \(end.space)"
                let loss =
                    self.replace
                    ? "later writes to \(self.prefix == nil ? "it" : "those objects") were given up"
                    : "no live data was replaced"
                return "restored \(self.subject(name))\(origin) as of \(end.time); \(loss)"
            }
            let perIncident = 16
            for start in stride(from: 0, to: actions.count, by: perIncident) {
                let request = BackupRequest.note(.restored, actions: Array(actions[start...].prefix(perIncident)))
                do { _ = try cluster.ask(.backup(request), for: BackupStatus.self) } catch {
                    return warn("the ledger does not record this restore: \(error)")
                }
            }
        }

        private func job(
            _ sources: [RestoreSource], of manifest: Manifest, from repository: Repository, into cluster: ClusterClient
        ) -> RestoreJob {
            var job = RestoreJob(sources, usersOf: self.space.isEmpty ? manifest : nil, from: repository, into: cluster)
            job.replaces = self.replace
            job.merges = self.prefix != nil
            return job
        }

        /// Throws if there are failures.
        private func summary(of manifest: Manifest, _ sources: [RestoreSource], failures: [String]) throws -> Summary {
            guard failures.isEmpty else {
                let others = sources.count > 1 ? ". Other spaces are restored" : ""
                throw BackupError(failures.joined(separator: "; ") + others)
            }
            var restored = manifest
            restored.spaces = sources.map(\.space)
            if !self.space.isEmpty { restored.users = nil }
            var summary = Summary(restored)
            summary.spaces = sources.map(\.definition.name)
            return summary
        }
    }
}
