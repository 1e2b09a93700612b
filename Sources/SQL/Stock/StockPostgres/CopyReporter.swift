import Locking
import Logging
import PostgresFailover
import PostgresRelay
import Replication

/// Keeps this node's report in the record, and its copy's incidents in the ledger. Only on the `Agent`'s thread.
final class CopyReporter {
    /// Between reports of what changes all the time.
    private static let sampleInterval = Nanoseconds.seconds(1)
    /// The node's own probes stay below it, so an idle space writes no reports.
    private static let lagUnit: LSN = 1024

    /// In a row.
    private(set) var failures = 0
    private let space: PostgresSpace
    private var report = CopyReport()
    private var faults: Set<CopyIncidents.Fault> = []
    private var sampledAt = Instant.now
    /// The step, while it is one that waits for room.
    private var shortage: SupervisorStep?
    private var me: Int { self.space.node.me }

    init(_ space: PostgresSpace) { self.space = space }

    var isDamaged: Bool { self.report.isDamaged }
    var bytes: Int { self.report.bytes }

    /// Returns whether the group has answered.
    @discardableResult
    func send() -> Bool { self.space.propose(.report(node: self.me, report: self.report)) != nil }

    func publish() {
        let shared = self.space.shared.value
        let isWhole = shared.view.knowsSickness || shared.record.knowsSickness == true
        if shared.record.nodes[self.me] != (isWhole ? self.report : self.report.forVersion7) { self.send() }
    }

    func describe(versions: [Int], bytes: Int) {
        self.report.versions = Set(versions).sorted()
        self.report.host = self.space.node.advertisedHost
        do { self.report.port = try self.space.node.port.open() } catch { self.report.problem = "\(error)" }
        if abs(bytes - self.report.bytes) > bytes / 50 { self.report.bytes = bytes }
    }

    func leaveService() {
        self.report.term = nil
        self.publish()
    }

    func failed(_ reason: String) {
        let problem = String(reason.prefix(400))
        if problem != self.report.problem { self.space.logger.error("\(problem)") }
        self.report.problem = problem
        self.report.term = nil
        self.failures += 1
        if case let record = self.space.record, self.failures > 1, record.phase == .fencing {
            self.report.abstainsIn = record.term
        }
    }

    /// - Parameter needed: the bytes that a clone lacks.
    func note(_ step: SupervisorStep, needed: Int) {
        self.report.isWithdrawn = step == .withdraw ? true : nil
        let shortage = step == .withdraw || step == .awaitRoom ? step : nil
        guard shortage != self.shortage else { return }
        self.shortage = shortage
        guard shortage != nil else { return self.report.problem = nil }
        let alternative = step == .withdraw ? ", or enough other sound copies to delete this one first" : ""
        let problem = "a new copy needs \((needed >> 20) + 1) MiB more free disk\(alternative)"
        self.space.logger.warning("\(problem)")
        self.report.problem = problem
        self.faults.insert(.failure)
        self.tell { [name = self.space.name] in $0.open(.failure, of: $1, note: "\(name): \(problem)") }
    }

    func recordLoss(_ description: String) {
        self.tell { [name = self.space.name] in $0.recordLoss(in: $1, "\(name) \(description)") }
    }

    // MARK: The server

    func observe(_ server: LocalServer) throws -> CopyState {
        let began = Instant.now
        let copy: CopyState
        do { copy = try server.observe() } catch {
            // A full disk has an incident of its own.
            if !self.space.directory.budget.isCritical {
                self.open(.failure, window: .now - began + .milliseconds(100))
            }
            throw error
        }
        try self.takeVerdict()
        self.report.settingsVersion = server.settingsVersion.effective
        switch copy {
        case .primary(let term, _): self.report.term = term
        case .following(let term) where server.running?.isStreaming == true: self.report.term = term
        default: self.report.term = nil
        }
        let shared = self.space.shared.value
        let isSilent = [.missing, .unusable, .ofOtherVersion].contains(copy) || copy == .stopped && shared.isStopping
        if isSilent, shared.record.phase == .fencing { self.report.abstainsIn = shared.record.term }
        self.report.slots = shared.slots.usable.isEmpty ? nil : shared.slots.usable
        self.report.lostSlots = shared.slots.lost.isEmpty ? nil : shared.slots.lost
        self.sample(server.running, isFencing: shared.record.phase == .fencing)
        self.judgeService(isStalled: server.gate?.isStalled ?? false, shared)
        return copy
    }

    private func sample(_ running: ServerRun?, isFencing: Bool) {
        if running?.gate == nil {
            self.report.acknowledged = nil
            self.report.exposed = nil
            self.report.lags = nil
        }
        guard let running, .now - self.sampledAt >= Self.sampleInterval else { return }
        self.sampledAt = .now
        if isFencing, running.state == .replaying, running.isAdvancing {
            self.report.replaySteps = (self.report.replaySteps ?? 0) + 1
        }
        guard let gate = running.gate else { return }
        self.report.acknowledged = gate.acknowledged
        // Before version 9 the record would drop it.
        if self.space.shared.quietly({ $0.view.knowsFacts }) { self.report.exposed = gate.exposed }
        self.report.lags = gate.lags(behind: running.position).mapValues { lag in
            var rounded = lag
            rounded.flush -= lag.flush % Self.lagUnit
            rounded.replay -= lag.replay % Self.lagUnit
            return rounded
        }
    }

    private func judgeService(isStalled: Bool, _ shared: PostgresSpace.Shared) {
        self.report.isStalled = isStalled
        if isStalled {
            self.report.problem =
                "too few standbys acknowledge its WAL: check them, and their access to port \(self.report.port)"
            // A node that is down has an incident of its own.
            if shared.record.isServing(with: shared.view.surroundings.available) {
                self.open(.failure, window: CommitGate.timeout)
            }
        } else if self.report.term != nil || !shared.record.keeps(self.me), self.report.port != 0, self.shortage == nil
        {
            self.report.problem = nil
            self.failures = 0
            self.close(.failure, "PostgreSQL of \(self.space.name) works again")
            if !self.report.isDamaged { self.close(.corruption, "the copy of \(self.space.name) is sound again") }
        }
    }

    private func takeVerdict() throws {
        let verdict = self.space.shared.quietly { $0.verdict }
        if verdict == .damaged { try self.space.directory.set(.damaged) }
        if verdict == .sound { try self.space.directory.clear(.damaged) }
        self.report.isDamaged = self.space.directory.has(.damaged)
        if self.report.isDamaged { self.open(.corruption) }
        self.space.shared.quietly { if $0.verdict == verdict { $0.verdict = nil } }
    }

    // MARK: Incidents

    private func open(_ fault: CopyIncidents.Fault, window: Nanoseconds = 0) {
        guard self.faults.insert(fault).inserted else { return }
        if fault == .corruption { self.space.shared.quietly { $0.damage.found += 1 } }
        self.tell { $0.open(fault, of: $1, window: window) }
    }

    private func close(_ fault: CopyIncidents.Fault, _ action: String) {
        guard self.faults.remove(fault) != nil else { return }
        if fault == .corruption { self.space.shared.quietly { $0.damage.repaired += 1 } }
        self.tell { $0.close(fault, of: $1, action: action) }
    }

    private func tell(_ body: @escaping @Sendable (CopyIncidents, GroupID) -> Void) {
        self.space.node.onCoreLoop { [group = self.space.group] in body($0.incidents, group) }
    }
}
