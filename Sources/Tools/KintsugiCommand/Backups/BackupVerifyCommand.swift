import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import Glibc
import Platform
import PointInTime
import Terminal

extension BackupCommand {
    struct Verify: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Read and check every byte of a target's backups. Needs no cluster.",
            discussion: """
                Exits 1 if one of them cannot be restored. --replay tests a continuous archive instead: it restores each \
                space on this machine, compares it with the replicas' checkpoints, and reads all of it. With --dir or \
                --connect, the cluster records the outcome for its schedule's target, and `kintsugi doctor` shows it.
                """)
        @OptionGroup var location: BackupLocation
        @Option(help: "Only this backup.") var id: String?
        @Flag(help: "Replay the continuous archive to its end.") var replay = false
        @OptionGroup var scratch: ScratchOption
        /// The cluster's history, or from a node of 0.8.0 its series. The target and its secrets come on standard input.
        @Option(help: .private) var forSchedule: String?
        @OptionGroup var target: Target

        private struct Replayed: Encodable {
            var spaces: [SpaceMoment]
            var checkpoints: Int
            var seconds: Double
        }

        func perform() throws {
            if self.replay { try self.replayArchive() } else { try self.readBackups() }
        }

        private func replayArchive() throws {
            let began = monotonicNow()
            let started = secondsSince1970()
            let source = try self.forSchedule == nil ? self.location.target() : Self.scheduledTarget()
            let outcome = try self.testArchive(in: source)
            let replayed = Replayed(
                spaces: outcome.ends.map(SpaceMoment.init), checkpoints: outcome.compared,
                seconds: Double((monotonicNow() - began) / 100_000_000) / 10)
            if !self.target.json { for end in replayed.spaces { print("replayed \(end.space) up to \(end.time)") } }
            fflush(nil)
            for name in outcome.untested { note("Warning: \(name) is new, and has no base to test yet.") }
            self.record(outcome.failures, of: source, since: started)
            guard outcome.failures.isEmpty else { throw BackupError(outcome.failures.joined(separator: "; ")) }
            print(
                self.target.json
                    ? encoded(replayed)
                    : "\(replayed.checkpoints) checkpoints match the replicas', in \(replayed.seconds) s")
        }

        /// Begins again if the schedule prunes a base that the test was about to read.
        private func testArchive(in source: BackupTarget, attempts: Int = 3) throws -> ArchiveTest.Outcome {
            let archives = try StoredArchive.all(in: source.open(), upTo: self.id)
            let own = self.id == nil && self.forSchedule == nil ? self.target.ownHistory : nil
            let wanted = self.forSchedule ?? archives.first { $0.name == own }.map { "\($0.name)" }
            guard let archive = archives.first(where: { [nil, "\($0.name)", $0.name.series].contains(wanted) }) else {
                throw ReplayPlan.noArchive
            }
            do {
                return try withInterruptibleProgress {
                    try ArchiveTest(archive, in: source).run(scratch: self.scratch.scratch, progress: $0)
                }
            } catch is BackupDeleted where attempts > 1 {
                return try self.testArchive(in: source, attempts: attempts - 1)
            }
        }

        /// Only a failure, or a test of all that the schedule stores, counts. The verdict on the backups does not depend on the
        /// cluster.
        private func record(_ failures: [String], of source: BackupTarget, since started: UInt32) {
            guard self.forSchedule == nil, self.target.hasCluster, self.id == nil else { return }
            var attempt = BackupStatus.Attempt(node: nil, target: source.location, started: started)
            attempt.ended = secondsSince1970()
            attempt.error = failures.first.map { String(decoding: $0.utf8.prefix(500), as: UTF8.self) }
            do {
                let stored = try self.target.backupClient().changeStatus { stored in
                    let counts = stored.isContinuous == self.replay || stored.isContinuous && !failures.isEmpty
                    return counts && stored.schedule?.target == source.location
                        ? .report(stored.verified(by: attempt)) : nil
                }
                guard stored == nil else { return }
                note(
                    "The outcome is not recorded: the schedule has another target, or is tested \(self.replay ? "without" : "with") --replay."
                )
            } catch {
                note("Warning: the outcome is not recorded: \((error as? CommandFailure)?.message ?? "\(error)")")
            }
        }

        /// The test shares its machine with a node, which comes first.
        private static func scheduledTarget() throws -> BackupTarget {
            _ = nice(10)
            exitWithParent()
            return try BackupTarget(secrets: Array((readLine() ?? "").utf8))
        }

        private static func damageOfArchives(in repository: Repository) throws -> [String] {
            try StoredArchive.all(in: repository).flatMap { archive in
                try withBackupProgress { progress -> [String] in
                    let audit = ArchiveAudit(archive, in: repository)
                    var failures = try audit.holes(by: .contents) { try progress("checking batches", $0) }.map(
                        \.description)
                    if let loss = archive.lostEnd { failures.append(loss) }
                    let corrupt = try StoredChunks(of: archive.name, in: repository).countCorrupt {
                        try progress("checking chunks", $0)
                    }
                    let missing = try archive.countMissingChunks(in: repository) { try progress("listing chunks", $0) }
                    for (count, state) in [(corrupt, "corrupt"), (missing, "missing")] where count > 0 {
                        failures.append("\(count) of the chunks \(count == 1 ? "is" : "are") \(state)")
                    }
                    return failures.map { "in history \(archive.name), \($0)" }
                }
            }
        }

        private func readBackups() throws {
            let started = secondsSince1970()
            let source = try self.location.target()
            let repository = try source.open()
            let chosen = try repository.find(self.id)
            // A wrong key is one error, and not one for each backup.
            _ = try repository.intactManifest(of: chosen)
            var verifier = Verifier(repository)
            var (rows, failures) = ([Summary](), [String]())
            for name in self.id == nil ? try repository.backups().filter(\.isFinished) : [chosen] {
                do {
                    let manifest = try repository.manifest(of: name)
                    try source.whileReading(self.id == nil ? [] : [name]) {
                        try withBackupProgress { progress in
                            try verifier.check(manifest) { try progress("checking \(name.id)", $0) }
                        }
                    }
                    rows.append(Summary(manifest))
                    if !self.target.json { print("verified \(Summary(manifest).text)") }
                } catch {
                    // The schedule may have deleted it meanwhile.
                    if try self.id != nil || repository.backups().contains(name) {
                        failures.append("\(name.id) cannot be restored: \(error)")
                    }
                }
            }
            let advice =
                failures.isEmpty ? "" : ". `kintsugi backup create --full` makes one that shares nothing with it"
            if self.id == nil { failures += try Self.damageOfArchives(in: repository) }
            self.record(failures, of: source, since: started)
            guard failures.isEmpty else { throw BackupError(failures.joined(separator: "; ") + advice) }
            if self.target.json { print(encoded(["backups": rows])) }
        }
    }
}
