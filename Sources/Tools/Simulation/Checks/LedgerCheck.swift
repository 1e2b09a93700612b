import Catalog
import NodeCore
import Replication

/// Compares the ledger with what has truly happened (docs/decisions/0008-ledger-of-facts.md).
final class LedgerCheck: WorldPart {
    /// A request of the default space that was first in its connection.
    struct Request {
        let node: Int
        let life: Int
        let endedAt: Nanoseconds
        /// The same, as its node dates facts.
        let date: WallTime
        let wait: Nanoseconds
        let hasFailed: Bool
    }

    /// Each leader that has committed, and when. It is owed a failover if it had a predecessor, and the ledger took facts.
    private(set) var leaders: [Failover.Key: (node: NodeID, at: Nanoseconds, isOwed: Bool)] = [:]
    /// The disks that knew of a failover which the ledger still lacked after a second.
    private var keepers: [Failover.Key: [MemberID]] = [:]
    /// Those that failed or waited.
    private(set) var requests: [Request] = []
    private var factsSince: Nanoseconds?
    private var measuringSince: [Int: (life: Int, at: Nanoseconds)] = [:]
    private var seen: [Int: (life: Int, state: UInt64, ledger: Ledger)] = [:]
    /// The disks of a majority went back, and the ledger with them.
    private var mayHaveGoneBack: Bool { self.schedule.model[.rollback] > 0 }

    // MARK: The truth

    func check(_ core: NodeCore, of node: SimulatedNode) throws {
        for (group, term) in core.servedTerms where self.leaders[Failover.Key(group: group, term: term)] == nil {
            let isOwed =
                self.factsSince.map { self.now - $0 > .seconds(1) } == true
                && self.leaders.keys.contains { $0.group == group && $0.term < term }
            self.leaders[Failover.Key(group: group, term: term)] = (node.member.node, self.now, isOwed)
            // If all that saw it die at once, a checkpoint may have taken the term from the logs before any file has it.
            let witnesses = self.nodes.filter { $0.core?.inspect(group)?.term ?? 0 >= term }
            self.after(.seconds(1)) { [lives = self.nodes.map(\.life)] in
                let survivors = witnesses.filter { $0.life == lives[$0.index] && $0.isRunning }
                self.noteKeepers(survivors, of: Failover.Key(group: group, term: term))
            }
        }
        let ledger = core.ledger
        guard ledger.since != nil else { return }
        self.factsSince = self.factsSince ?? self.now
        if core.isMeasuring, self.measuringSince[node.index]?.life != node.life {
            self.measuringSince[node.index] = (node.life, self.now)
        }
        guard self.seen[node.index]?.ledger.revision != ledger.revision, let state = core.inspect(.system)?.stateVersion
        else { return }
        if let before = self.seen[node.index], before.life == node.life, before.state == state,
            let contradiction = ledger.contradiction(of: before.ledger)
        {
            throw Violation(.lossesCovered, contradiction + ledger.story)
        }
        self.seen[node.index] = (node.life, state, ledger)
    }

    /// Without a majority, the catalog takes no fact. Until then a failover is only on the disks of its witnesses.
    private func noteKeepers(_ survivors: [SimulatedNode], of failover: Failover.Key) {
        if survivors.isEmpty { self.leaders[failover]?.isOwed = false }
        guard !self.nodes.contains(where: { $0.core?.ledger.facts.failovers[failover] != nil }) else { return }
        self.keepers[failover] = survivors.map(\.member)
    }

    private func haveAllKeepersLostTheirDisks(of failover: Failover.Key) -> Bool {
        guard let keepers = self.keepers[failover] else { return false }
        return !self.nodes.contains { keepers.contains($0.member) }
    }

    /// - Parameter since: when it became the first request of its connection.
    func noteReply(at node: SimulatedNode, since: Nanoseconds, hasFailed: Bool) {
        guard hasFailed || self.now - since >= ServiceMeter.slightWait, let measuring = self.measuringSince[node.index],
            measuring.life == node.life, measuring.at < since
        else { return }
        self.requests.append(
            Request(
                node: node.index, life: node.life, endedAt: self.now, date: node.core!.ledgerTime,
                wait: self.now - since, hasFailed: hasFailed))
    }

    /// Its file of facts is durable.
    func noteIncidents(of node: SimulatedNode) {
        guard node.core!.ledger.since != nil, self.factsSince.map({ self.now - $0 > .seconds(1) }) == true else {
            return
        }
        let facts = self.world.openIncidents(of: node).facts
        for fact in facts.conditions.all where !node.core!.hasLegacyRecord(of: fact) {
            node.notedFacts.conditions.take(fact)
        }
        for fact in facts.interruptions.all { node.notedFacts.interruptions.take(fact) }
    }

    /// At a start: what rot took of that file, and nobody was told before, nobody can tell any more.
    func forgetRottenFacts(of node: SimulatedNode) {
        if World.incidentsFiles.contains(where: { self.faults.fileRot.isRotten($0, of: node) }) {
            node.notedFacts = FactSet()
        }
    }

    /// As `kintsugi status` would have it, as far as it comes from the ledger.
    var verdict: ServiceLevel {
        let cores = self.present.filter(\.isAwake).map { $0.core! }.filter(\.isMeasuring)
        let served = cores.map { Set($0.spaces.map(\.name)).subtracting($0.outages.unservedSpaces.map(\.name)) }
        let problems = cores.flatMap { $0.incidents(withOwn: true, latest: 0) }.count { $0.back == nil }
        return ServiceLevel(unserved: ServiceLevel.unserved(of: ["default"], served: served), problems: problems)
    }

    // MARK: The end

    /// Everything is reported and closed.
    var isComplete: Bool {
        self.present.allSatisfy {
            $0.core?.followedIncidents == 0 && $0.core?.tails.untoldTails == 0 && $0.core?.isMeasuringAnything == false
        }
            && self.present[0].core!.ledger.assess(present: Set(self.nodes.map(\.member.node))).isEmpty
    }

    func checkEnd(finals: [[UInt8]?]) throws {
        let core = self.present[0].core!
        let ledger = core.ledger
        func require(_ holds: Bool, _ invariant: SimulationInvariant, _ failure: @autoclosure () -> String) throws {
            if !holds { throw Violation(invariant, failure() + ledger.story) }
        }
        try require(ledger.omission == nil, .factsKept, ledger.omission!)
        try require(
            self.verdict == .healthy || self.options.archive == .promoted, .faultsRecorded,
            "a healed cluster is \(self.verdict)")
        guard let factsSince = self.factsSince, !self.mayHaveGoneBack else { return }
        for (key, leader) in self.leaders.sorted(by: { $0.key < $1.key })
        where leader.isOwed && !core.table.hasDropped(key.group) {
            let named = ledger.facts.failovers[key]?.to
            if named == nil, self.haveAllKeepersLostTheirDisks(of: key) { continue }
            try require(
                named == leader.node || named == Failover.nobody, .failoversRecorded,
                "node \(leader.node) led \(key) at \(leader.at / 1_000_000) ms")
        }
        let (lost, admitted) = (
            self.lostAppends(finals, since: factsSince),
            ledger.failovers(of: .default).map(\.loss).reduce(.exactly(0), +)
        )
        try require(
            lost <= admitted.bound || ledger.closed.contains { $0.cause == .rolledBack }, .lossesCovered,
            "\(lost) writes are lost; \(admitted.text)")
        let requests = self.requests.filter { $0.life == self.nodes[$0.node].life }
        let totals = ledger.availability.totals(of: .default, days: 1, now: core.ledgerTime)
        let failed = requests.count(where: \.hasFailed)
        for request in requests where !self.isRecorded(request, in: ledger) {
            // Of a fact that has made room, only the totals remain.
            try require(
                ledger.facts.interruptions.horizon != nil && totals.refused >= failed
                    && totals.longestWait + self.slack(of: request) >= request.wait,
                .interruptionsRecorded, "\(request); \(failed) failed; \(totals)")
        }
        for node in self.present {
            let keys =
                node.notedFacts.conditions.all.filter { !core.hasLegacyRecord(of: $0) }.map(\.key)
                + node.notedFacts.subtracting(ledger.facts).interruptions.all.map(\.key)
            let lacking = keys.filter {
                $0.time.nanoseconds > ledger.since!.nanoseconds + .seconds(1) && ledger.facts.conditions[$0] == nil
                    && ledger.facts.interruptions[$0] == nil
            }
            let facts = lacking.map { node.notedFacts.conditions[$0].map { "\($0)" } ?? "an interruption, \($0)" }
            try require(lacking.isEmpty, .factsKept, "node \(node.number) had written down \(facts)")
        }
        let lostDisks = ledger.closed.count { $0.cause == .diskLost }
        try require(lostDisks <= self.world.counts.disksLost, .nothingInvented, "\(lostDisks) disks are listed as lost")
        for fact in ledger.facts.conditions.all where [.restarted, .stopped, .allDown].contains(fact.cause) {
            let isRunning = self.present.contains {
                $0.member.node == fact.subject && $0.life == 1 && $0.lastRun == fact.run
            }
            try require(
                !isRunning || self.schedule.model[.twin] > 0, .nothingInvented, "node \(fact.subject) has never ended")
        }
    }

    /// A wait is measured at ticks until it is an interruption, and a stall below half a second goes unnoticed.
    private func slack(of request: Request) -> Nanoseconds {
        Nanoseconds.milliseconds(self.schedule.model[.pause] > 0 || self.nodes[request.node].wasPaused ? 550 : 50)
            + request.wait / 5
    }

    private func isRecorded(_ request: Request, in ledger: Ledger) -> Bool {
        let slack = self.slack(of: request)
        let isLong = request.wait >= ServiceInterruption.threshold + slack
        return !request.hasFailed && !isLong
            || ledger.facts.interruptions.all.contains { fact in
                // The length is by the monotonic clock, which runs with leases make up to a tenth slow.
                let length = fact.length + (self.nodes[request.node].slew == nil ? 0 : fact.length / 8)
                let isThen = (fact.time.nanoseconds...fact.time.nanoseconds + length + .seconds(2)).contains(
                    request.date.nanoseconds + .seconds(1))
                return fact.group == .default && fact.key.observer == self.nodes[request.node].member.node
                    && (isThen || self.schedule.model[.clockJump] > 0)
                    && (!request.hasFailed || fact.refused > 0) && (!isLong || fact.longestWait + slack >= request.wait)
            }
    }

    /// Those that were acknowledged, and are in no list.
    private func lostAppends(_ finals: [[UInt8]?], since: Nanoseconds) -> Int {
        let lists = finals.indices.filter { Clients.keys[$0].kind == .list }.compactMap { finals[$0] }
        let kept = Set(lists.flatMap { $0.split(separator: UInt8(ascii: ";")) }.compactMap(Clients.number))
        return self.operations.enumerated().count { number, operation in
            guard operation.kind == .append, operation.time > since, case .number = operation.outcome else {
                return false
            }
            return !kept.contains(UInt64(number))
        }
    }
}
