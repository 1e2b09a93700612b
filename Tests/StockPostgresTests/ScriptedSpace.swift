import AdminAPI
import Locking
import Logging
import PostgresFailover
import PostgresRelay
import Replication

@testable import StockPostgres

/// The real record of three copies, and a clock, on the test's own thread. Time passes only in waits.
final class ScriptedSpace: ManagedSpace, @unchecked Sendable {
    let name = "shop"
    let logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
    let shared = Locked(PostgresSpace.Shared())
    private(set) var now = Instant(nanoseconds: 0)
    private(set) var steps = 0
    private(set) var hasCommitted = false
    /// Called before each proposal, statement and moment of waiting.
    var beforeStep: (ScriptedSpace) -> Void = { _ in }
    var threads: [() -> Void] = []
    var statementTime: Nanoseconds = 0
    /// These cannot start with any setting.
    var fragile: Set<Int> = []

    init() {
        self.shared.quietly {
            $0.view.surroundings = Surroundings(available: [1, 2, 3], eligible: [1, 2, 3])
            $0.view.knowsRoles = true
        }
        self.apply(.create(specification: Specification(version: 15, copies: 3), holders: [1, 2, 3], founder: 1))
        self.promote(1)
        self.followRecord()
    }

    @discardableResult
    func apply(_ command: FailoverCommand) -> Bool { self.shared.quietly { $0.record.apply(command) } }

    func failOver(to node: Int) {
        self.apply(.depose(term: self.record.term))
        self.promote(node)
        self.followRecord()
    }

    func report(_ node: Int, _ change: (inout CopyReport) -> Void) {
        var report = self.record.nodes[node] ?? CopyReport()
        change(&report)
        self.apply(.report(node: node, report: report))
    }

    private func promote(_ primary: Int) {
        let term = self.record.term
        let end = WALPosition(timeline: term - 1, lsn: LSN(term * 10))
        self.apply(.fenced(term: term, node: primary, end: end, awaited: []))
        self.apply(
            .fenced(
                term: term, node: primary % 3 + 1, end: WALPosition(timeline: term - 1, lsn: end.lsn - 1), awaited: []))
        self.apply(.promoted(term: term, ancestors: [end]))
        self.apply(.count(epoch: self.record.epoch, quorum: CommitQuorum(members: [1, 2, 3], size: 2)))
    }

    /// As the agents do: the primary takes new settings last.
    private func followRecord() {
        let (record, wanted) = (self.record, self.record.specification!)
        let failing = wanted.settings.isEmpty ? [] : self.fragile
        for node in 1...3 {
            self.report(node) {
                ($0.port, $0.versions) = (1, [15])
                ($0.term, $0.problem) = failing.contains(node) ? (nil, "out of memory") : (record.term, nil)
                if failing.isEmpty { $0.settingsVersion = wanted.settingsVersion }
            }
        }
    }

    private func step() {
        self.steps += 1
        self.beforeStep(self)
    }

    func wait(atMost length: Nanoseconds, until holds: (PostgresSpace.Shared) -> Bool) -> Bool {
        let end = self.now + length
        while !holds(self.shared.value) {
            guard self.now < end else { return false }
            self.step()
            self.now = self.now + .milliseconds(50)
            self.followRecord()
        }
        return true
    }

    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) { self.threads.append(body) }

    func propose(_ command: FailoverCommand) -> Bool? {
        self.step()
        return self.shared.value.isEnded ? nil : self.apply(command)
    }

    func ask(_ statements: [String], _ record: FailoverRecord, _ keepWaiting: KeepWaiting) throws -> [String] {
        self.step()
        _ = self.wait(atMost: self.statementTime) { _ in !keepWaiting() }
        guard self.isIn(record.term), keepWaiting() else { throw Failure("the connection was closed") }
        return statements == [SetupMark.query]
            ? [String(decoding: AdminJSON.encode(SetupMark(record)), as: UTF8.self)] : ["1"]
    }

    func commit(_ script: String, _ keepWaiting: KeepWaiting) throws {
        _ = try self.ask([script], self.record, keepWaiting)
        self.hasCommitted = true
    }

    /// Runs `body` undisturbed, and then once for each of its steps, with the fault before that step.
    static func atEachStep(_ fault: @escaping (ScriptedSpace) -> Void, _ body: (ScriptedSpace, _ isHit: Bool) -> Void) {
        let undisturbed = ScriptedSpace()
        body(undisturbed, false)
        for step in 1...undisturbed.steps {
            let space = ScriptedSpace()
            space.beforeStep = { if $0.steps == step { fault($0) } }
            body(space, true)
        }
    }
}
