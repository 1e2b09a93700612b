import AdminAPI
import Catalog
import Glibc
import Locking
import Logging
import Node
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// Carries out the `Supervisor`'s steps for one space, on a thread of its own. PostgreSQL is that thread's child.
final class Agent {
    private static let idlePause = Nanoseconds.milliseconds(100)
    /// Between looks at the copy's size, and for a missing PostgreSQL.
    private static let surveyInterval = Nanoseconds.seconds(5)
    /// The same for a space with a `max-disk`, which can be exceeded by what is written meanwhile.
    private static let limitedSurveyInterval = Nanoseconds.seconds(1)
    /// A damaged copy serves as a standby for this long after an attempt to clone it.
    private static let repairInterval = Nanoseconds.seconds(30)

    private let space: PostgresSpace
    private let reporter: CopyReporter
    private var supervisor: Supervisor
    private var server: LocalServer?
    private var installations: [Installation] = []
    private var budget = DiskBudget.unlimited
    /// Of the copy, with its WAL.
    private var ownBytes = 0
    private var due = (survey: Instant.now, repair: Instant.now, limits: Instant.now, start: Instant.now)
    private var steppedAt = Instant.now
    private var convertedFor: Int?
    private var me: Int { self.space.node.me }

    init(_ space: PostgresSpace) {
        self.space = space
        self.reporter = CopyReporter(space)
        self.supervisor = Supervisor(node: space.node.me)
    }

    func run() {
        // An earlier run may have died in an upgrade, a clone or a deletion.
        self.space.directory.clearStaging()
        if self.space.directory.has("data") {
            for name in ["data.new", "data.old"] { self.space.directory.remove(name) }
        }
        self.survey()
        // Only after a write of its own is the record as new as any that an earlier run saw, and the disk known not to be an old copy.
        while !self.space.isEnded, !self.reporter.send() { usleep(50_000) }
        while !self.space.isEnded {
            do { try self.turn() } catch { self.failed(error) }
        }
        let isDropped = self.space.shared.value.isDropped
        self.server?.shutDown(within(.seconds(isDropped ? 0 : 2)))
        self.space.shared.wait(atMost: .seconds(10)) { $0.isChecking ? nil : true }
        self.space.directory.clearStaging()
        if isDropped { self.space.directory.removeAll() }
        self.space.shared.change { $0.hasLeft = true }
    }

    private func turn() throws {
        while self.space.attention.wait(atMost: 0) {}
        let shared = self.space.shared.value
        let record = shared.record
        if record.successor != nil { self.space.handovers.announceHandover() }
        guard let specification = record.specification else { return self.rest() }
        let server = self.server ?? LocalServer(self.space, specification, self.installations)
        self.server = server
        let hasNewVersion = server.specification.version != specification.version
        server.specification = specification
        if hasNewVersion { self.survey() }
        self.tendStaging(shared)
        self.watchRoom(server, record)
        let copy = try self.reporter.observe(server)

        var needs = Supervisor.Needs()
        let wantsClone = self.reporter.isDamaged || record.rebuilding == self.me
        needs.repair = wantsClone && (record.primary == self.me || .now >= self.due.repair)
        needs.restart = server.running?.needsRestart ?? false
        needs.relief = shared.isStopping
        needs.soundDisk = shared.needsSoundDisk
        needs.roomForClone = self.budget.roomForClone(of: record.primaryBytes, replacing: self.ownBytes)
        needs.keptVersion = record.upgrade == nil ? nil : self.space.directory.version(of: CopyDirectory.kept)
        needs.convertedFor = self.convertedFor
        let step = self.supervisor.next(
            record, copy, needs: needs, acknowledged: server.running?.acknowledged, in: shared.view.surroundings,
            now: .now)
        if step != .wait, step != .lead { self.steppedAt = .now }
        let reusable = step == .awaitRoom ? self.ownBytes : 0
        let missing = self.budget.neededForClone(of: record.primaryBytes) - self.budget.free - reusable
        self.reporter.note(step, needed: missing)
        try self.take(step, server, copy, shared)
    }

    private func take(_ step: SupervisorStep, _ server: LocalServer, _ copy: CopyState, _ shared: PostgresSpace.Shared)
        throws
    {
        let record = shared.record
        let keepWaiting = { self.space.isIn(record.term) }
        switch step {
        case .wait:
            let isUrgent = copy == .replaying && .now - self.steppedAt < .seconds(2)
            guard isUrgent else { return self.rest() }
            self.space.attention.wait(atMost: .milliseconds(server.running?.sql == nil ? 20 : 2))
        case .lead:
            if let command = server.gate?.next(record, in: shared.view.surroundings) { return self.propose(command) }
            self.rest()
        case .propose(.handOver(_, let successor))
        where successor != self.me && !shared.needsSoundDisk && !self.reporter.isDamaged:
            PlannedHandover(space: self.space, record: record, successor: successor, isNamed: false).begin()
            try self.take(.lead, server, copy, shared)
        case .propose(let command):
            if self.space.propose(command) != true { return self.pause() }
            if case .promoted = command { self.reportUntraceableLoss() }
        case .initialize: try self.rebuild("creating a PostgreSQL database") { try server.initialize(keepWaiting) }
        case .start where shared.isStopping || .now < self.due.start, .withdraw, .awaitRoom: self.rest()
        case .start: try self.start(server)
        case .kill: server.kill()
        case .shutDown: server.shutDown(keepWaiting)
        case .fence: try server.fence()
        case .follow(let end): try server.follow(record, from: end)
        case .promote(let end):
            self.space.logger.notice(
                "promoting PostgreSQL", metadata: ["timeline": "\(record.term)", "at": "\(end.lsn.postgresText)"])
            try server.promote(record, from: end, keepWaiting)
        case .rewind(let end):
            try self.keepSurplus(record)
            try self.rebuild("rewinding PostgreSQL") { try server.rewind(record, from: end, keepWaiting) }
        case .clone:
            defer {
                let hasFailed = self.space.directory.has(.damaged) || self.space.record.rebuilding == self.me
                self.due.repair = .now + (hasFailed ? Self.repairInterval : 0)
            }
            try self.keepSurplus(record)
            try self.rebuild("cloning PostgreSQL") { try server.clone(record, keepWaiting) }
            if record.rebuilding == self.me { self.propose(.rebuilt(node: self.me)) }
        case .delete:
            try self.keepSurplus(record)
            let purpose = record.keeps(self.me) ? "to make room for a new one" : "that is no longer needed"
            try self.rebuild("deleting a copy of PostgreSQL \(purpose)", server.delete)
        case .upgrade(let step): try self.take(step, server, shared)
        }
    }

    private func start(_ server: LocalServer) throws {
        let keepWaiting = { !self.space.isEnded }
        do {
            try server.forgetUnreachedTimelines(keepWaiting)
            try server.start(keepWaiting)
            server.needsClone = false
        } catch {
            server.failedStarts += 1
            throw error
        }
    }

    private func rebuild(_ what: Logger.Message, _ body: () throws -> Void) rethrows {
        self.space.logger.notice(what)
        self.reporter.leaveService()
        defer { self.survey() }
        try body()
    }

    private func propose(_ command: FailoverCommand) { if self.space.propose(command) != true { self.pause() } }

    private func pause() { self.space.attention.wait(atMost: .milliseconds(20)) }

    private func rest() {
        if .now >= self.due.survey { self.survey() }
        self.reporter.publish()
        self.space.attention.wait(atMost: Self.idlePause)
    }

    /// The first failure is followed up at once, because a failover may depend on it.
    private func failed(_ error: any Error) {
        self.server?.kill()
        guard !self.space.isEnded else { return }
        self.reporter.failed(self.space.directory.budget.isCritical ? "its disk is full: \(error)" : "\(error)")
        let record = self.space.record
        self.convertedFor = nil
        // The report ends the upgrade, and gives the reason.
        if record.upgradeUnderWay != nil { self.reporter.publish() }
        guard self.reporter.failures > 1 else { return }
        let delay = Self.idlePause << min(self.reporter.failures - 2, 7)
        // A primary has to give up its term first.
        if record.primary == self.me, record.phase != .fencing { return self.due.start = .now + delay }
        self.rest()
        self.space.shared.wait(atMost: delay) {
            $0.isEnded || $0.record.term != record.term || $0.record.specification != record.specification ? true : nil
        }
    }

    // MARK: Upgrades

    private func take(_ step: UpgradeStep, _ server: LocalServer, _ shared: PostgresSpace.Shared) throws {
        guard let upgrade = shared.record.upgrade else { return }
        let keepWaiting = { self.space.isIn(shared.record.term) }
        switch step {
        case .convert:
            let conversion = try Conversion(upgrade, of: self.space)
            try self.rebuild("converting to PostgreSQL \(upgrade.to)") {
                server.gate?.drain()
                try conversion.convert { server.shutDown(keepWaiting) }
            }
            self.convertedFor = upgrade.number
        case .adopt: try server.replaceData(with: CopyDirectory.stagingName + "/data", keepWaiting)
        case .revert:
            try self.rebuild("returning to PostgreSQL \(upgrade.from)") {
                try server.replaceData(with: CopyDirectory.kept, keepWaiting)
            }
        case .discardKept:
            // The gate first learns that it serves, since deleting takes time.
            _ = server.gate?.next(shared.record, in: shared.view.surroundings)
            try server.discardKept()
        }
    }

    /// Starts this node's check, and cleans up after an upgrade.
    private func tendStaging(_ shared: PostgresSpace.Shared) {
        guard !shared.isChecking, let upgrade = shared.record.upgrade else { return }
        if upgrade.stage == .checking, shared.record.keeps(self.me), !upgrade.checked.contains(self.me) {
            self.space.shared.quietly { $0.isChecking = true }
            self.space.node.startThread("pg-check") { [space] in
                UpgradeCheck(space: space, upgrade: upgrade).run()
                space.shared.change { $0.isChecking = false }
            }
        } else if !upgrade.isUnderWay {
            self.space.directory.clearStaging()
        }
    }

    // MARK: Losses

    /// The record knows of a loss before the WAL that shows it is destroyed.
    private func keepSurplus(_ record: FailoverRecord) throws {
        guard self.server?.otherVersion == nil else { return }
        for (range, commits) in self.space.directory.surplus(over: record) {
            // Intact commits may follow a damaged record.
            var whole = range
            whole.end = max(range.end, range.start + record.knownSurplus(of: range.timeline, at: self.me))
            guard whole.bytes > 0 else { continue }
            let path = try self.space.directory.keep(whole, record)
            let facts: Logger.Metadata = ["bytes": "\(whole.bytes)", "commits": "\(commits)", "kept": "\(path)"]
            guard record.mayHaveAcknowledged(surplusOf: range.timeline, at: self.me) else {
                self.space.logger.notice("set aside WAL that no client has heard of", metadata: facts)
                continue
            }
            let surplus = Surplus(node: self.me, commits: commits)
            guard let isNew = self.space.propose(.lost(term: range.timeline, bytes: range.bytes, surplus: surplus))
            else { throw Failure("the cluster did not record the WAL that this copy gives up") }
            guard isNew, commits > 0 || whole != range else { continue }
            self.space.logger.warning("WAL was lost in a failover", metadata: facts)
            // Under `primary-backup` the failover's own incident has the loss.
            guard !record.awaitsMeasure(of: range.timeline, by: self.me) else { continue }
            self.reporter.recordLoss("may have lost \(commits) acknowledged commits: see `kintsugi quarantine list`")
        }
    }

    private func reportUntraceableLoss() {
        let record = self.space.record
        guard let loss = record.losses.last, loss.isUntraceable == true, loss.ended == record.lastService else {
            return
        }
        self.space.logger.warning("no copy has the end of the acknowledged WAL")
        self.reporter.recordLoss("lost at least \(loss.bytes ?? 0) bytes of acknowledged WAL, which no copy has")
    }

    // MARK: The disk

    private func watchRoom(_ server: LocalServer, _ record: FailoverRecord) {
        self.budget = self.space.directory.budget
        // A failure for lack of room says nothing about the copy. But a clone may be smaller than a copy that is behind.
        let wouldShrink = record.primaryBytes + self.budget.reserve < self.reporter.bytes
        if self.budget.isCritical, !wouldShrink { server.failedStarts = 0 }
        guard .now >= self.due.limits else { return }
        self.due.limits = .now + .seconds(1)
        server.fitIntoDisk()
    }

    private func survey() {
        let isLimited = self.space.shared.quietly { $0.view.diskQuota != nil }
        self.due.survey = .now + (isLimited ? Self.limitedSurveyInterval : Self.surveyInterval)
        if !self.installations.contains(where: { $0.version == self.server?.specification.version }) {
            self.installations = Installation.all(in: self.space.node.programs)
            self.server?.installations = self.installations
        }
        let tableBytes = self.space.directory.bytes(in: "data/base")
        self.space.shared.quietly { $0.tableBytes = tableBytes }
        self.ownBytes = tableBytes + self.space.directory.bytes(in: "data/pg_wal")
        self.reporter.describe(versions: self.installations.map(\.version), bytes: tableBytes)
        self.space.directory.rotateLog()
    }
}

extension FailoverRecord {
    /// Before there is one, what `initdb` writes.
    fileprivate var primaryBytes: Int { self.lastService == nil ? 48 << 20 : self.nodes[self.primary]?.bytes ?? 0 }
}
