import AdminAPI
package import BackupFormat
import Client
import Glibc
import Platform
import Replication

/// Is told what is being done, such as "saving photos", and how many more bytes are done. It throws to cancel.
package typealias BackupProgress = (_ activity: String, _ bytes: Int) throws -> Void

/// One backup of a cluster. A space that cannot be read is named in the manifest, and does not cost the others.
package struct BackupJob {
    /// Of one space. Attempts that fail before they have read anything do not count.
    private static let maxAttempts = 3
    /// So many dumps of a space give way to migrations, after the pinned one. Each shows the primary which tables the next
    /// should copy first and unlock. The last does not give way, or a space with a large such table would never be saved.
    private static let maxYields = 3
    /// Migrations come in series, and the next dump would be in the way of the next one.
    private static let secondsAfterYield = 5
    /// A migration that keeps its locks for longer makes the backup incomplete, as any locked table does.
    private static let secondsForMigration = 3600
    private static let maxReasonBytes = 300

    /// It belongs to the cluster's own series, so a new, empty cluster never deletes the backups of the one that it replaces.
    package var isScheduled = false
    package var isFull = false
    /// Not needed where nobody writes.
    package var pinsMoment = true
    package var selection = SpaceSelection()
    /// Returns why to stop, or nil. It is also asked while the job waits for the cluster or the target.
    package var cancellation: @Sendable () -> String? = { nil }
    private let cluster: ClusterClient
    private let clusterID: String
    private let history: HistoryName
    private let target: BackupTarget
    private let maxRate: Int

    /// - Parameter maxRate: bytes per second; 0 is unlimited.
    package init(of cluster: ClusterClient, to target: BackupTarget, maxRate: Int) throws {
        let own = cluster.nodes.compactMap { $0.address(of: "s3") }
        guard !own.contains(where: { $0.host == target.s3?.host && $0.port == target.s3?.port }) else {
            throw BackupError("the target is a bucket of this cluster, and would be lost with it: set AWS_ENDPOINT_URL")
        }
        self.cluster = cluster
        self.clusterID = try cluster.ask(.report, for: NodeReport.self).cluster
        // The first change of the status begins the history. A cluster that takes no writes must still be saved.
        var status = try cluster.ask(.backup(.status), for: BackupStatus.self)
        if status.version == 0 {
            _ = try? cluster.askOnce(.backup(.report(status)), for: BackupStatus.self)
            status = try cluster.ask(.backup(.status), for: BackupStatus.self)
        }
        self.history = HistoryName(ofCluster: self.clusterID, status)
        self.target = target
        self.maxRate = maxRate
    }

    private var series: String { self.isScheduled ? self.history.series : BackupName.manualSeries }

    /// Finds a wrong space, bucket, credentials or key, and writes nothing. A directory may be open to the nodes only.
    package func check() throws {
        try self.selection.check(against: self.cluster.retrying(self.spaces).map(\.name))
        guard !self.target.isDirectory || access(self.target.location, R_OK) == 0 else { return }
        let repository = try self.target.open()
        _ = try repository.backups().last(where: \.isFinished).flatMap(repository.intactManifest)
    }

    /// A continuous schedule would fence the cluster again, if a recovery has marked its archive there.
    package func checkIsUnfenced() throws {
        guard !self.target.isDirectory || access(self.target.location, R_OK) == 0,
            try self.target.open().isPromoted(self.history)
        else { return }
        throw BackupError(
            "another site was recovered from this cluster's archive in that target: choose another target")
    }

    package func run(progress: @escaping BackupProgress) throws -> Manifest {
        let started = secondsSince1970()
        let spaces = try self.cluster.retrying(self.spaces)
        let existing = spaces.map(\.name)
        // A schedule goes on when one of its spaces is dropped.
        if !self.isScheduled { try self.selection.check(against: existing) }
        let repository = try self.openTarget()
        return try BackupWriter.write(
            to: repository, series: self.series, cluster: self.clusterID, owner: self.history, started: started,
            nonce: .random(in: 0 ... .max), isFull: self.isFull
        ) { backup in
            backup.add(try self.cluster.ask(.user(.export), for: UserExport.self))
            for name in self.selection.only where !existing.contains(name) {
                backup.addMissing(name, reason: "there is no such space")
            }
            for name in existing where !self.selection.contains(name) { backup.addExcluded(name) }
            try self.save(spaces.filter { self.selection.contains($0.name) }, to: backup, progress)
        }
    }

    /// Deletes the backups of this cluster's schedule that the policy does not keep.
    func prune(by policy: RetentionPolicy) throws {
        try self.checkCancellation()
        try self.openTarget().prune(self.history.series, of: self.history, by: policy, at: secondsSince1970())
    }

    private func openTarget() throws -> Repository {
        try self.target.open { [cancellation] in cancellation() != nil }
    }

    private func checkCancellation() throws {
        if let reason = self.cancellation() { throw BackupError(reason) }
    }

    private func save(_ spaces: [SpaceDefinition], to backup: BackupWriter, _ report: @escaping BackupProgress) throws {
        let ordered = BackupMoment.dearestFirst(spaces)
        let moment = BackupMoment(in: self.cluster, series: self.series)
        defer { moment.end() }
        if self.pinsMoment { try moment.take(of: ordered, check: self.checkCancellation) }
        let progress: BackupProgress = { activity, bytes in
            moment.renew()
            try report(activity, bytes)
        }
        var pinned: Set<String> = []
        for space in ordered {
            try self.saveOrGiveUp(space, to: backup) {
                if let pin = moment.takePin(of: space), try self.save(space, from: pin, to: backup, progress) {
                    pinned.insert(space.name)
                } else {
                    let mayYield = space.kind == .postgres && moment.isKnownToNodes
                    try self.save(space, yieldingUpTo: mayYield ? Self.maxYields : 0, to: backup, progress)
                }
            }
        }
        backup.arrange(as: spaces.map(\.name), pinned: pinned)
    }

    private func saveOrGiveUp(_ space: SpaceDefinition, to backup: BackupWriter, _ save: () throws -> Void) throws {
        do { try save() } catch {
            try self.checkCancellation()
            guard !backup.hasTargetFailed else { throw BackupError("saving '\(space.name)': \(error)") }
            guard !self.isDropped(space) else { return }
            let reason = String(decoding: "\(error)".utf8.prefix(Self.maxReasonBytes), as: UTF8.self)
            backup.addMissing(space.name, reason: reason)
        }
    }

    /// Returns false if the pin is lost, as by a failover.
    private func save(
        _ space: SpaceDefinition, from pin: BackupMoment.Pin, to backup: BackupWriter,
        _ progress: @escaping BackupProgress
    ) throws -> Bool {
        do {
            try self.attempt(space, to: backup, SpaceWatch(space, access: self.cluster.access), progress, pin)
            return true
        } catch let error as ClientError {
            if error.isOfYieldedDump { try self.pauseAfterYield(of: space, progress) }
            try self.checkCancellation()
            self.cluster.refresh()
            return false
        }
    }

    /// Tries again after a failover. Leaves out a space that is dropped meanwhile.
    private func save(
        _ space: SpaceDefinition, yieldingUpTo maxYields: Int, to backup: BackupWriter,
        _ progress: @escaping BackupProgress
    ) throws {
        let watch = SpaceWatch(space, access: self.cluster.access)
        var attempts = 0
        var yields = 0
        while true {
            do {
                return try self.attempt(space, to: backup, watch, progress) {
                    guard yields < maxYields else {
                        return try self.cluster.contents(of: space).save(to: $0, series: self.series)
                    }
                    try PostgresContents(cluster: self.cluster, name: space.name).saveYielding(to: $0)
                }
            } catch let error as ClientError where error.isOfYieldedDump && yields < maxYields {
                yields += 1
                try self.pauseAfterYield(of: space, progress)
                watch.noteProgress()
            } catch let error as ClientError {
                if watch.hasAttemptRead {
                    attempts += 1
                    // A new primary does not know which tables to copy first until a dump has given way.
                    yields = 0
                }
                guard attempts < Self.maxAttempts, watch.allowsAnotherAttempt, self.cancellation() == nil else {
                    throw error
                }
                usleep(300_000)
                self.cluster.refresh()
                guard !self.isDropped(space) else { return }
                guard watch.allowsAnotherAttempt else { throw error }
            }
        }
    }

    /// Lasts for as long as a transaction keeps a table locked, since the next dump would fail on that.
    private func pauseAfterYield(of space: SpaceDefinition, _ progress: BackupProgress) throws {
        let contents = PostgresContents(cluster: self.cluster, name: space.name)
        var lockers: Set<String> = []
        for second in 0..<Self.secondsForMigration {
            let earlier = exchange(&lockers, with: contents.transactionsWithExclusiveLocks())
            if second >= Self.secondsAfterYield, lockers.isDisjoint(with: earlier) { return }
            try self.checkCancellation()
            try progress("saving \(space.name)", 0)
            self.cluster.host.sleep(.seconds(1))
        }
    }

    private func attempt(
        _ space: SpaceDefinition, to backup: BackupWriter, _ watch: SpaceWatch, _ progress: @escaping BackupProgress,
        _ write: (SpaceWriter) throws -> Void
    ) throws {
        var pace = Pace(bytesPerSecond: self.maxRate)
        func advance(by bytes: Int) throws {
            try self.checkCancellation()
            try progress("saving \(space.name)", bytes)
            pace.wait(after: bytes)
            watch.noteProgress()
        }
        try progress("saving \(space.name)", 0)
        watch.beginAttempt(with: self.cluster.nodes)
        try Impatience.with({ [cancellation] in cancellation() ?? watch.objection() }) {
            try backup.add(self.cluster.sized(self.completeDefinition(of: space)), progress: advance, write)
        }
    }

    /// False in doubt.
    private func isDropped(_ space: SpaceDefinition) -> Bool {
        (try? Impatience.after(seconds: 2, self.spaces))?.contains { $0.name == space.name } == false
    }

    private func spaces() throws -> [SpaceDefinition] {
        do { return try self.cluster.askOnce(.backup(.allSpaces), for: [SpaceDefinition].self) } catch is BackupError {
            // A node of an earlier release.
            return try self.cluster.askOnce(.backup(.spaces), for: [SpaceDefinition].self)
        }
    }

    /// A `postgres` space keeps its settings in its own log, which a node may not have yet.
    private func completeDefinition(of space: SpaceDefinition) throws -> SpaceDefinition {
        guard space.settings.strategy == nil else { return space }
        guard let known = try self.spaces().first(where: { $0.name == space.name }), known.settings.strategy != nil
        else { throw ClientError(description: "it is still being created or loaded") }
        return known
    }
}
