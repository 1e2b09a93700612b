import Archiving
import ArgumentParser
import Backup
import BackupFormat
import Formats
import Glibc
import Journal
import Platform
import PointInTime
import Replication
import Terminal

/// `kintsugi recover --from`: makes a cluster of a continuous archive, and fences the one that wrote it.
struct ArchiveRecovery: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The target of a continuous schedule: a directory, or s3://bucket/prefix.", valueName: "target"))
    var from: String?
    @Option(help: ArgumentHelp("With --from: a file that holds the archive's encryption key.", valueName: "file"))
    var keyFile: String?
    @Option(help: "With --from: use the archive of this backup, and no later base.") var id: String?
    @Flag(help: "Give up the writes that the archive or the survivors lack.") var acceptLoss = false
    @Flag(help: "The old cluster is stopped, or out of its clients' reach.") var stopped = false
    @Flag(help: "With --from: only read the target. The old cluster is not fenced, and the new one has no schedule.")
    var noFence = false
    @OptionGroup var moment: ArchiveMoment

    private struct Receipt: Encodable {
        var node: UInt32
        var dir: String
        var from: String
        var spaces: [SpaceMoment]
        var missing: [String]
        var warnings: [String]
        var error: BackupCommand.Summary.Failure?
    }

    func recover(at site: RecoverySite, json: Bool) throws {
        let target = try BackupLocation.target(self.from ?? "", keyFile: self.keyFile)
        let repository = try target.open()
        let plan =
            try self.moment.isGiven || self.id == nil
            ? self.moment.plan(of: [], id: self.id, for: nil, in: repository)
            : self.planOfEnd(of: StoredArchive.all(in: repository, upTo: self.id))
        guard self.acceptLoss, self.stopped || self.noFence else {
            throw CommandFailure(
                code: 1,
                message: """
                    Nothing was changed. A recovery gives up the writes that were not archived, and fences the old cluster for \
                    good: confirm with --accept-loss --stopped. To rehearse, or to look first, use `kintsugi backup open`.
                    """)
        }
        let sources =
            target.isDirectory
            ? [target.location, target.location + "/backups"]
            : getenv("AWS_CA_BUNDLE").map { [String(cString: $0)] } ?? []
        var (receipt, hasAuthority) = try site.build(from: sources) { path in
            (
                try self.fill(path, by: plan, from: target, repository),
                DataDirectory.seed(path: path)?.seed.authority.version ?? 0 > 0
            )
        }
        receipt.dir = site.directory
        self.report(receipt, hasAuthority: hasAuthority, json: json)
        if let failure = receipt.error { note("kintsugi: \(failure.message)") }
        try site.start(" --node \(receipt.node)", json: json)
        if receipt.error != nil { throw ExitCode(1) }
    }

    private func planOfEnd(of archives: [StoredArchive]) throws -> ReplayPlan {
        var plan = try ReplayPlan([], at: nil, from: archives)
        self.moment.align(&plan)
        return plan
    }

    private func fill(_ directory: String, by plan: ReplayPlan, from target: BackupTarget, _ repository: Repository)
        throws -> Receipt
    {
        var plan = plan
        try Salvage.requireEmpty(directory)
        let fence = try self.noFence ? nil : self.fence(for: &plan, in: repository)
        let purpose = PastCluster.Purpose.recovery(target, history: fence?.next.recoveries)
        let lostBases = try plan.archive.lostBases(in: repository)
        let (past, damage) = try target.whileReading(self.noFence ? [] : plan.backups) {
            try withInterruptibleProgress { progress -> (PastCluster, [String]) in
                var (damage, isChecked) = ([String](), false)
                while true {
                    var unusable: [StreamID: String] = [:]
                    do {
                        return (
                            try Self.replay(plan, for: purpose, into: directory, from: repository, progress), damage
                        )
                    } catch let bases as PastCluster.IncompleteBases {
                        unusable = bases.causes
                    } catch let error as BackupError where error.isDamage && !isChecked {
                        isChecked = true
                    }
                    damage += try plan.avoidDamagedBases(in: repository, unusable: unusable) {
                        try progress("checking bases", $0)
                    }
                }
            }
        }
        if let fence { try repository.noteRecovery(of: plan.archive.name, through: fence.lastBatch) }
        var receipt = Receipt(
            node: past.node.rawValue, dir: directory, from: target.location, spaces: past.ends.map(SpaceMoment.init),
            missing: past.missing, warnings: past.losses + past.caveats + lostBases)
        let forgotten = past.forgotten.map { "the catalog is damaged, and ends before '\($0)' was created" }
        let failures: [String] = damage + forgotten + past.lostContents + (past.missing.isEmpty ? [] : lostBases)
        if !failures.isEmpty {
            receipt.error = .init(
                code: 1, message: "\(failures.joined(separator: "; ")). The rest is recovered.")
        }
        if plan.spaces.contains(where: { $0.kind == .postgres }) {
            note("Unlogged tables of PostgreSQL come back empty.")
        }
        return receipt
    }

    /// A plan for the archive's end then has all that was stored before the fence.
    private func fence(for plan: inout ReplayPlan, in repository: Repository) throws -> (
        next: HistoryName, lastBatch: UInt64
    ) {
        let found = plan.archive
        let next = try Self.fenceLaterHistories(than: found.name, in: repository)
        let last = try Self.promote(found.name, from: found.lastBatch, in: repository)
        try repository.claim(next)
        guard try self.moment.time() == nil else { return (next, last) }
        // The old site may have stored another base meanwhile.
        let backups =
            try StoredArchive.all(in: repository, upTo: self.id).first { $0.name == found.name }?.backups
            ?? found.backups
        plan = try self.planOfEnd(of: [StoredArchive(backups, through: last, in: repository)])
        return (next, last)
    }

    /// An earlier recovery may have made a cluster too, and only one may go on. Returns the next history.
    private static func fenceLaterHistories(than archive: HistoryName, in repository: Repository) throws -> HistoryName
    {
        var later = archive
        later.recoveries = max(archive.recoveries, try repository.lastHistory(of: archive.series))
        if later != archive {
            _ = try Self.promote(later, from: 0, in: repository)
            note("Warning: a cluster that an earlier recovery has made is fenced too. This one has none of its writes.")
        }
        later.recoveries += 1
        return later
    }

    /// Returns the last batch that counts.
    private static func promote(_ archive: HistoryName, from known: UInt64, in repository: Repository) throws -> UInt64
    {
        func latest() throws -> UInt64 { try repository.batches(of: archive, from: known).last?.number ?? known }
        // An earlier attempt has fenced the old site, which may still be uploading.
        if (try? repository.isPromoted(archive)) == true { return try latest() }
        var promotion = Promotion()
        while true {
            switch promotion.step {
            case .list: promotion.listed(latest: try latest())
            case .watch:
                let seconds = Uploader.longestSilence / .seconds(1)
                note("Watching the archive for \(seconds) s, to see that the old cluster has stopped.")
                let deadline = monotonicNow() + Uploader.longestSilence
                let first = try latest()
                while monotonicNow() < deadline, try latest() == first { sleep(1) }
                promotion.done()
            case .storeMarker:
                do { try repository.markPromoted(archive) } catch {
                    throw BackupError(
                        "the old cluster cannot be fenced: \(error). If the target is read-only, pass --no-fence")
                }
                promotion.done()
            case .refuse:
                throw CommandFailure(
                    code: 1,
                    message:
                        "The cluster still archives, so nothing was changed. Stop it first. To rehearse, use `kintsugi backup open`."
                )
            case .recover(let last): return last
            }
        }
    }

    /// After a failure it empties the directory again, so that the command can be repeated.
    private static func replay(
        _ plan: ReplayPlan, for purpose: PastCluster.Purpose, into directory: String, from repository: Repository,
        _ progress: @escaping BackupProgress
    ) throws -> PastCluster {
        let before = Set(Files.list(directory))
        do {
            let plan = try EventSearch.aligningShards(
                of: plan, in: repository, scratch: Scratch(in: nil), progress: progress)
            return try PastCluster(plan, for: purpose, at: directory, from: repository, progress: progress)
        } catch {
            for name in Files.list(directory) where !before.contains(name) { Scratch.remove("\(directory)/\(name)") }
            throw error
        }
    }

    private func report(_ receipt: Receipt, hasAuthority: Bool, json: Bool) {
        for warning in receipt.warnings { note("Warning: \(warning).") }
        guard !json else { return print(encoded(receipt)) }
        print("A new cluster of one node is in \(receipt.dir), with its users and S3 keys. Each space ends at:")
        let width = (receipt.spaces.map(\.space.utf8.count).max() ?? 0) + 2
        for end in receipt.spaces { print("  \(end.space.padded(to: width))\(end.time)") }
        if !receipt.missing.isEmpty {
            print("The archive has no copy of: \(receipt.missing.joined(separator: ", ")).")
            print("The new cluster lacks these spaces. Restore them from a backup, if you have one.")
        }
        if hasAuthority {
            print("It requires TLS, with the old cluster's certificate authority.")
        }
        let fate =
            self.noFence
            ? "The old cluster is not fenced, and the new one has no backup schedule."
            : "If the old cluster reaches the target again, it turns its clients away."
        print("Later writes are missing. \(fate)")
    }
}
