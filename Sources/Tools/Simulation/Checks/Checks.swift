import Cache
import NodeCore
import Replication

/// What must hold whatever the workload: after every turn of a core, and at the end.
final class Checks: WorldPart {
    private lazy var leases = LeaseCheck(self.world)
    private(set) lazy var ledger = LedgerCheck(self.world)
    private(set) lazy var lifetimes = LifetimeCheck(self.world)
    private(set) lazy var majorities = MajorityCheck(self.world)
    private(set) lazy var quarantine = QuarantineCheck(self.world)
    private(set) lazy var service = ServiceCheck(self.world)
    private lazy var reads = ReadCheck(self.world)
    private lazy var succession = SuccessionCheck(self.world)
    private(set) lazy var tails = TailCheck(self.world)
    private lazy var versions = self.nodes.map { _ in (life: 0, agreed: UInt16(0)) }

    /// Starts the checks that look at the cluster now and then.
    func begin() {
        if self.options.workload == .locks { self.lifetimes.watchLeader() }
        if self.reads.isOn { self.after(.seconds(1)) { try self.reads.watch() } }
        if self.service.isOn { self.after(.seconds(1)) { try self.service.watch() } }
    }

    func checkInvariants(_ node: SimulatedNode) throws {
        guard let core = node.core, !self.faults.lateDisks.hasOtherHistory(node) else { return }
        try self.world.invariants.check(core, of: node, maxLogBytes: self.world.maxLogBytes)
        try self.majorities.check(of: core, node)
        try self.succession.check(node)
        try self.ledger.check(core, of: node)
        try self.leases.check(of: core, node)
        try self.world.evicting?.checkEvictions(of: core, node)
        do { try core.checkInvariants() } catch {
            throw Violation(.partsAreConsistent, "node \(node.number): \(error)")
        }
        self.tails.notePledges(of: core, node)
        let version = (life: node.life, agreed: core.agreedVersion)
        guard version >= exchange(&self.versions[node.index], with: version) else {
            throw Violation(.programsKnowTheLog, "node \(node.number) has gone back to version \(version.agreed)")
        }
    }

    /// When all is quiet: states, ledgers and the clients' history.
    func checkEnd() throws {
        try self.faults.lateDisks.checkEnd()
        for load in self.world.loads { try load.checkEnd() }
        for group in self.world.groupsOfAll ?? World.groups {
            let digests = self.present.map { $0.core?.stateDigest(group) }
            guard digests.allSatisfy({ $0 == digests[0] }) else {
                throw Violation(.equalStates, "group \(group) differs at the end")
            }
        }
        let ledgers = self.present.map { $0.core?.incidentsJSON() ?? [] }
        guard ledgers.allSatisfy({ $0 == ledgers[0] }) else {
            throw Violation(.equalLedgers, "the ledgers of incidents differ")
        }
        self.world.counts.incidents = self.present[0].core?.incidents().count ?? 0
        var finals: [[UInt8]?] = []
        for key in Clients.keys {
            let command = CommandCoding.encode(.get, [key.name])
            let reply = command.withUnsafeBytes { self.world.holders(of: .default)[0].core!.localRead($0) }
            guard case .value(let value)? = Clients.outcome(.get, reply[...], .answered) else {
                throw Violation(
                    .repliesInOrder, "a read at the end is answered with \(reply.count) bytes of no known form")
            }
            finals.append(value)
        }
        try HistoryCheck(self.operations, lost: try self.tails.check()).check(finals: finals)
        try self.quarantine.check(finals)
        try self.ledger.checkEnd(finals: finals)
        if self.service.isOn { try self.checkGivenUp(finals) }
    }

    /// A client whose write was given up may look whether it took effect, and go on. So the write must not come back over
    /// what was written since. Lists tell the order of all that took effect.
    private func checkGivenUp(_ finals: [[UInt8]?]) throws {
        for (key, final) in finals.enumerated() where Clients.keys[key].kind == .list {
            var newest: Nanoseconds = 0
            for token in (final ?? []).split(separator: UInt8(ascii: ";")) {
                guard let number = Clients.number(token).map({ Int($0) }) else { continue }
                let operation = self.operations[number]
                if operation.outcome == .unknown, newest > operation.toldAt + Self.maxLate {
                    throw Violation(
                        .givenUpStaysSo,
                        "operation \(number) was given up at \(operation.toldAt / 1_000_000) ms, and took effect after one "
                            + "that was asked for at \(newest / 1_000_000) ms")
                }
                newest = max(newest, operation.time)
            }
        }
    }

    /// A kernel repeats what it could not send for 2 s, and a process may stand still before it reads.
    private static let maxLate = Nanoseconds.seconds(4)
}
