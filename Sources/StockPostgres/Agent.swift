import Catalog
import Glibc
import Logging
import Node
import Platform
import PostgresFailover
import Replication

/// Carries out the `Supervisor`'s steps for one space, on a thread of its own. PostgreSQL is that thread's child.
final class Agent {
    private static let idlePause = Nanoseconds.milliseconds(100)
    /// Between looks at the copy's size, and for a missing PostgreSQL.
    private static let surveyInterval = Nanoseconds.seconds(5)
    /// A damaged copy serves as a standby for this long after an attempt to clone it.
    private static let repairInterval = Nanoseconds.seconds(30)

    private let space: PostgresSpace
    private var supervisor: Supervisor
    private var server: LocalServer?
    private var installations: [Installation] = []
    private var report = CopyReport()
    private var due = (survey: Instant.now, repair: Instant.now)
    private var steppedAt = Instant.now
    /// In a row.
    private var failures = 0
    private var incidents: Set<Incident.Cause> = []

    init(_ space: PostgresSpace) { (self.space, self.supervisor) = (space, Supervisor(node: space.node.me)) }

    func run() {
        self.survey()
        // Only after a write of its own is the record as new as any that an earlier run saw, and the disk known not to be an old copy.
        while !self.space.isEnded, self.space.propose(.report(node: self.space.node.me, report: self.report)) == nil {
            usleep(50_000)
        }
        while !self.space.isEnded {
            do { try self.turn() } catch { self.failed(error) }
        }
        let isDropped = self.space.shared.value.isDropped
        self.server?.shutDown(within(.seconds(isDropped ? 0 : 2)))
        if isDropped { self.space.directory.removeAll() }
        for cause in self.incidents where isDropped { self.close(cause, "\(self.space.name) was dropped") }
        self.space.shared.change { $0.hasLeft = true }
    }

    private func turn() throws {
        while self.space.attention.wait(atMost: 0) {}
        let shared = self.space.shared.value
        let (record, surroundings) = (shared.record, shared.view.surroundings)
        guard let specification = record.specification else { return self.rest(Self.idlePause) }
        let server = self.server ?? LocalServer(self.space, specification, self.installations)
        (self.server, server.specification) = (server, specification)
        let copy = try self.observe(server)

        var needs = Supervisor.Needs()
        needs.repair = self.report.isDamaged && (record.primary == self.space.node.me || .now >= self.due.repair)
        needs.restart = server.needsRestart
        needs.relief = shared.isStopping || !shared.view.isDiskWell
        let step = self.supervisor.next(record, copy, needs: needs, in: surroundings, now: .now)
        if step != .wait, step != .lead { self.steppedAt = .now }
        let keepWaiting = { self.space.isIn(record.term) }
        switch step {
        case .wait:
            let isUrgent = copy == .replaying && .now - self.steppedAt < .seconds(2)
            self.rest(isUrgent ? .milliseconds(server.acceptsConnections ? 2 : 20) : Self.idlePause)
        case .lead:
            guard let command = server.gate?.next(record, in: surroundings) else { return self.rest(Self.idlePause) }
            self.propose(command)
        case .propose(let command):
            if case .lost(_, let bytes) = command, bytes > 0, case .fenced(let end, _) = copy {
                let path = try server.quarantine(from: end.lsn - bytes, to: end)
                self.space.logger.warning(
                    "WAL was lost in a failover", metadata: ["bytes": "\(bytes)", "kept": "\(path)"])
            }
            self.propose(command)
        case .initialize: try self.rebuild("creating a PostgreSQL database") { try server.initialize(keepWaiting) }
        case .start where shared.isStopping: self.rest(Self.idlePause)
        case .start: try self.start(server, record, isUnusable: copy == .unusable)
        case .kill: server.kill()
        case .shutDown: server.shutDown(keepWaiting)
        case .fence: try server.fence()
        case .follow(let end): try server.follow(record, from: end)
        case .promote(let end):
            self.space.logger.notice(
                "promoting PostgreSQL", metadata: ["timeline": "\(record.term)", "at": "\(end.lsn.postgresText)"])
            try server.promote(record, from: end, keepWaiting)
        case .rewind(let end):
            try self.rebuild("rewinding PostgreSQL") { try server.rewind(record, from: end, keepWaiting) }
        case .clone:
            defer { self.due.repair = .now + (self.space.directory.has(.damaged) ? Self.repairInterval : 0) }
            try self.rebuild("cloning PostgreSQL") { try server.clone(record, keepWaiting) }
        case .delete: try self.rebuild("deleting a surplus copy of PostgreSQL", server.delete)
        }
    }

    private func start(_ server: LocalServer, _ record: FailoverRecord, isUnusable: Bool) throws {
        let keepWaiting = { !self.space.isEnded }
        do {
            try server.forgetUnreachedTimelines(keepWaiting)
            if isUnusable, let last = record.lastService, last.primary == self.space.node.me,
                last.term == self.space.directory.newestTimeline
            {
                try server.endOwnTimeline(keepWaiting)
            }
            try server.start(keepWaiting)
        } catch {
            server.failedStarts += 1
            throw error
        }
    }

    private func rebuild(_ what: Logger.Message, _ body: () throws -> Void) rethrows {
        self.space.logger.notice(what)
        self.report.term = nil
        self.publish()
        try body()
        self.due.survey = .now
    }

    private func propose(_ command: FailoverCommand) {
        if self.space.propose(command) != true { self.space.attention.wait(atMost: .milliseconds(20)) }
    }

    private func rest(_ length: Nanoseconds) {
        if length >= Self.idlePause {
            if .now >= self.due.survey { self.survey() }
            self.publish()
        }
        self.space.attention.wait(atMost: length)
    }

    /// The first failure is followed up at once, because a failover may depend on it.
    private func failed(_ error: any Error) {
        self.server?.kill()
        guard !self.space.isEnded else { return }
        let problem = String("\(error)".prefix(400))
        if problem != self.report.problem { self.space.logger.error("\(problem)") }
        (self.report.problem, self.report.term) = (problem, nil)
        self.failures += 1
        let record = self.space.record
        guard self.failures > 1, record.primary != self.space.node.me || record.phase == .fencing else { return }
        self.rest(Self.idlePause)
        self.space.shared.wait(atMost: Self.idlePause << min(self.failures - 2, 7)) {
            $0.isEnded || $0.record.term != record.term || $0.record.specification != record.specification ? true : nil
        }
    }

    // MARK: Reports

    private func observe(_ server: LocalServer) throws -> CopyState {
        let began = Instant.now
        let copy: CopyState
        do { copy = try server.observe() } catch {
            self.open(.postgresFailed, window: .now - began + Self.idlePause)
            throw error
        }
        try self.takeVerdict()
        self.report.settingsVersion = server.settingsVersion.effective
        switch copy {
        case .primary(let term, _): self.report.term = term
        case .following(let term) where server.isStreaming: self.report.term = term
        default: self.report.term = nil
        }
        let shared = self.space.shared.value
        self.report.isStalled = server.gate?.isStalled ?? false
        if self.report.isStalled == true {
            self.report.problem =
                "too few standbys acknowledge its WAL: check them, and their access to port \(self.report.port)"
            // A node that is down has an incident of its own.
            if shared.record.isServing(with: shared.view.surroundings.available) {
                self.open(.postgresFailed, window: CommitGate.timeout)
            }
        } else if self.report.term != nil || !self.space.record.keeps(self.space.node.me), self.report.port != 0 {
            (self.report.problem, self.failures) = (nil, 0)
            self.close(.postgresFailed, "PostgreSQL of \(self.space.name) works again")
            if !self.report.isDamaged { self.close(.corruptPage, "the copy of \(self.space.name) is sound again") }
        }
        return copy
    }

    private func takeVerdict() throws {
        let verdict = self.space.shared.quietly { $0.verdict }
        if verdict == .damaged { try self.space.directory.set(.damaged) }
        if verdict == .sound { try self.space.directory.clear(.damaged) }
        self.report.isDamaged = self.space.directory.has(.damaged)
        if self.report.isDamaged { self.open(.corruptPage) }
        self.space.shared.quietly { if $0.verdict == verdict { $0.verdict = nil } }
    }

    private func open(_ cause: Incident.Cause, window: Nanoseconds = 0) {
        guard self.incidents.insert(cause).inserted else { return }
        if cause == .corruptPage { self.space.shared.quietly { $0.damage.found += 1 } }
        self.space.node.onCoreLoop { [group = self.space.group] in $0.host.copyFailed(cause, of: group, window: window)
        }
    }

    private func close(_ cause: Incident.Cause, _ action: String) {
        guard self.incidents.remove(cause) != nil else { return }
        if cause == .corruptPage { self.space.shared.quietly { $0.damage.repaired += 1 } }
        self.space.node.onCoreLoop { $0.host.copyRepaired(cause, action: action) }
    }

    private func survey() {
        self.due.survey = .now + Self.surveyInterval
        if !self.installations.contains(where: { $0.version == self.server?.specification.version }) {
            self.installations = Installation.all(in: self.space.node.programs)
            self.server?.installations = self.installations
        }
        self.report.versions = Set(self.installations.map(\.version)).sorted()
        self.report.host = self.space.node.advertisedHost
        do { self.report.port = try self.space.node.port.open() } catch { self.report.problem = "\(error)" }
        let bytes = self.space.directory.bytes(in: "data/base")
        if abs(bytes - self.report.bytes) > bytes / 50 { self.report.bytes = bytes }
        self.space.directory.rotateLog()
    }

    private func publish() {
        let me = self.space.node.me
        if self.space.record.nodes[me] != self.report { self.space.propose(.report(node: me, report: self.report)) }
    }
}
