import Archiving
package import Backup
package import BackupFormat
import Glibc
import Platform
import Replication

/// Proves that an archive restores: replays each space to its end, compares its checkpoints, serves it, and reads all of it.
/// It also reads the newest bases, which that replay skips, and looks for missing batches in the earlier periods.
package struct ArchiveTest {
    package struct Outcome {
        package var ends: [PastCluster.SpaceEnd] = []
        package var compared = 0
        /// New spaces, whose first base is on its way.
        package var untested: [String] = []
        /// As phrases.
        package var failures: [String] = []
    }

    private static let timeForFirstBase = Nanoseconds.seconds(600)

    private let archive: StoredArchive
    private let target: BackupTarget

    package init(_ archive: StoredArchive, in target: BackupTarget) {
        self.archive = archive
        self.target = target
    }

    /// - Throws: `BackupDeleted` if a base was pruned since the archive was listed. That says nothing about the archive.
    package func run(scratch parent: String?, progress: @escaping BackupProgress) throws -> Outcome {
        var outcome = Outcome()
        let followed = self.archive.namedSpaces.filter(\.isFollowed)
        guard let catalog = self.archive.catalog, let end = catalog.periods.last?.upperBound else {
            throw BackupError("the archive has no base yet")
        }
        for space in followed where space.periods.isEmpty {
            let isNew = space.chains.allSatisfy { $0.since.nanoseconds + Self.timeForFirstBase > end.nanoseconds }
            if isNew {
                outcome.untested.append(space.name)
            } else {
                outcome.failures.append("'\(space.name)' has no base")
            }
        }
        guard followed.contains(where: { !$0.periods.isEmpty }) else { throw BackupError("no space has a base yet") }
        let repository = try self.target.open()
        for spaces in rounds(of: followed.filter { !$0.periods.isEmpty }, bytes: self.bytes) {
            let plan = ReplayPlan(testing: spaces, with: catalog, in: self.archive)
            let backups = Set(plan.backups + plan.skippedBases.map(\.backup.name))
            do {
                try self.target.whileReading(Array(backups)) {
                    let damage = try plan.skippedBases.compactMap { try Self.damage(of: $0, in: repository, progress) }
                    // Each round has the catalog.
                    outcome.failures += damage.filter { !outcome.failures.contains($0) }
                    let node = try TemporaryNode(
                        plan, for: .test, from: repository, in: Scratch(in: parent), progress: progress)
                    let gaps = try node.backUp().manifest.gaps
                    outcome.failures += node.past.losses + gaps
                    outcome.ends += node.past.ends
                    outcome.compared += node.past.compared
                }
            } catch let deletion as BackupDeleted {
                throw deletion
            } catch {
                try progress("stopping", 0)
                outcome.failures.append("\(error)")
            }
        }
        let holes = try ArchiveAudit(self.archive, in: repository).holes(by: .names(ofLast: .max)) {
            try progress("listing batches", $0)
        }
        outcome.failures += holes.map(\.description) + (try self.archive.lostBases(in: repository))
        if let loss = self.archive.lostEnd { outcome.failures.append(loss) }
        return outcome
    }

    /// Reads every byte of the part's base. Returns a phrase if some are missing or corrupt.
    private static func damage(
        of part: ReplayPlan.Part, in repository: Repository, _ progress: @escaping BackupProgress
    ) throws -> String? {
        let name = part.chain.source.space
        do {
            try repository.verify(part.base.space) { try progress("checking \(name)", $0) }
            return nil
        } catch let error as BackupError where error.isDamage {
            return "\(error), so the newest base of '\(name)' cannot be restored"
        }
    }

    private func bytes(of space: SpacePeriods) -> Int {
        space.chains.filter { $0.state == .open }.reduce(0) {
            $0 + (self.archive.bases(of: $1).last?.part.space.bytes ?? 0)
        }
    }

    /// For the schedule. Another process keeps the memory, and any crash, away from the node. Returns why the test failed.
    ///
    /// - Parameter postgresPrograms: the node's setting `postgres.bin`.
    package static func runInChild(
        secrets: [UInt8], cluster: String, postgresPrograms: String?, isCancelled: () -> Bool
    ) -> String? {
        do {
            let arguments = ["backup", "verify", "-", "--replay", "--for-schedule", cluster]
            let child = try ChildProgram(
                arguments, input: secrets, postgresPrograms: postgresPrograms, outputIn: Scratch.usualParent)
            // The test fails after 20 hours, so that one which hangs has ended before the next day's test is due.
            let deadline = monotonicNow() + .seconds(20 * 3600)
            while child.isRunning, !isCancelled(), monotonicNow() < deadline { usleep(200_000) }
            guard !child.isRunning else { return "it did not end in time" }
            return child.hasSucceeded ? nil : child.lines.last ?? "it was killed"
        } catch { return "\(error)" }
    }
}
