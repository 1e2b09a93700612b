import PostgresFailover
import Replication

/// Faults whose cure takes many seconds, or that the fault model allows only one at a time. Each begins in full service.
extension FailoverWorld {
    private enum Sickness: CaseIterable {
        case powerCut, powerCutWithAbsentee, damagedRestart, hungPrimary, hungReplay, fullPrimary, allFull,
            noRoomForClone, slowReplay, slowReplayWithDamage
    }

    private static let handOverLimit = Nanoseconds.seconds(15)

    mutating func runSicknesses() throws(Violation) {
        self.record.knowsSickness = true
        self.quiet = nil
        for sickness in [.powerCut, self.pick(Sickness.allCases), self.pick(Sickness.allCases)] {
            try self.run(for: .seconds(2))
            guard self.survivesLoss, self.proposals.allSatisfy(\.isReport) else { continue }
            self.hasOpenSavepoints = self.random.chance(1, in: 3)
            try self.suffer(sickness)
            self.heal()
            try self.settle()
            try self.expectReportOfLoss()
        }
    }

    private mutating func suffer(_ sickness: Sickness) throws(Violation) {
        let primary = self.record.primary
        let standbys = self.record.quorum.members.filter { $0 != primary }
        let standby = self.pick(standbys)
        let maySpareOne = standbys.count >= self.record.specification?.needed(of: self.record.holders.count) ?? 0
        switch sickness {
        case .powerCut: try self.cutPower(damaging: self.pick([primary, primary, standby]), absent: nil)
        case .powerCutWithAbsentee: try self.cutPower(damaging: primary, absent: standby)
        case .damagedRestart:
            self.damage(self.pick([primary, standby]))
            if self.random.chance(1, in: 2) { self.stopServer(primary) }
        case .hungPrimary:
            self.copies[primary].isDiskHung = true
            if maySpareOne { try self.expectHandOver(from: primary) }
        case .hungReplay:
            self.copies[standby].run.isReplayHung = true
            if self.random.chance(1, in: 2) { self.stopServer(primary) }
            try self.expect("a hung standby was not restarted") { !$0.copies[standby].run.isReplayHung }
        case .fullPrimary:
            self.copies[primary].room = .scarce
            if maySpareOne { try self.expectHandOver(from: primary) }
        case .allFull:
            let term = self.record.term
            for node in self.copies.indices { self.copies[node].room = .scarce }
            try self.run(for: .seconds(5))
            guard self.record.term == term, self.record.refusesGrowth(primaryRoom: .scarce) else {
                throw Violation(description: "a full primary gave way to a full standby", isOfSafety: false)
            }
        case .slowReplay: try self.handOver(to: standby, despite: self.pick(standbys))
        case .slowReplayWithDamage: try self.botchHandOver(to: standby, despite: self.pick(standbys))
        case .noRoomForClone:
            self.copies[standby].needs.repair = true
            self.copies[standby].needs.roomForClone = .instead
            if maySpareOne { try self.expect("a copy made no room for its clone") { !$0.copies[standby].needs.repair } }
        }
    }

    private mutating func expectHandOver(from primary: Int) throws(Violation) {
        try self.expect("a sick primary kept its role") { $0.record.phase != .serving }
        try self.expect("no standby took over") { $0.record.phase == .serving && $0.record.primary != primary }
    }

    private mutating func handOver(to successor: Int, despite slow: Int) throws(Violation) {
        guard slow != successor, self.copies[slow].run.acknowledged != nil else { return }
        let term = self.record.term
        self.copies[slow].run.backlog = 2 * Self.handOverLimit
        self.record.apply(.handOver(term: term, successor: successor))
        try self.expect("a slow standby held up a handover") { $0.record.term > term && $0.record.hasPrimary }
        self.copies[slow].run.backlog = 0
        self.copies[slow].run.replaysUntil = self.now
    }

    /// The successor may be behind, and it or the primary loses the end of its WAL in the middle of a handover or a failover.
    private mutating func botchHandOver(to successor: Int, despite slow: Int) throws(Violation) {
        let victim = self.pick([self.record.primary, successor])
        if self.random.chance(1, in: 2) { self.lagging = [successor] }
        try self.run(for: .milliseconds(self.random.below(600)))
        guard self.survivesLoss else { return }
        self.copies[slow].run.backlog = .milliseconds(self.random.below(4000))
        let isPlanned = self.random.chance(1, in: 2)
        if isPlanned {
            self.record.apply(.handOver(term: self.record.term, successor: successor))
        } else {
            self.stopServer(self.record.primary)
        }
        try self.run(for: .milliseconds(self.random.below(isPlanned ? 300 : 1800)))
        self.damage(victim)
    }

    /// One copy loses the end of its WAL, and so has the least to replay.
    private mutating func cutPower(damaging victim: Int, absent: Int?) throws(Violation) {
        self.lagging = [self.pick(self.record.quorum.members)]
        try self.run(for: .milliseconds(self.random.below(600)))
        guard self.survivesLoss else { return }
        for node in self.copies.indices {
            self.crash(node)
            self.copies[node].replayTime = .milliseconds(self.random.below(self.pick([500, 3000, 20_000])))
        }
        self.damage(victim)
        self.copies[victim].replayTime = 0
        self.proposals = []
        self.loss = (isExcused: absent != nil, hasHappened: false)
        self.lossesBefore = self.record.losses
        for node in self.copies.indices where node != absent {
            self.restore(node)
            try self.run(for: .milliseconds(self.random.below(300)))
        }
        if absent != nil { try self.run(for: .seconds(8)) }
    }

    private mutating func damage(_ node: Int) {
        guard let wal = self.copies[node].wal else { return }
        self.stopServer(node)
        let lost = Int(self.random.below(self.pick([5, 50, 500]))) + 1
        self.copies[node].wal = Array(wal.prefix(max(1, wal.count - lost)))
        (self.copies[node].hasLostTail, self.hasDamagedWAL) = (true, true)
    }

    private mutating func expectReportOfLoss() throws(Violation) {
        defer { self.loss = (isExcused: false, hasHappened: false) }
        let isReported = self.record.losses.contains { !self.lossesBefore.contains($0) && $0.lostBytes != 0 }
        guard !self.loss.hasHappened || isReported else {
            throw Violation(description: "acknowledged commits were lost, and no loss is reported")
        }
    }

    private mutating func run(for length: Nanoseconds) throws(Violation) {
        let end = self.now + length
        while self.now < end { try self.step() }
    }

    private mutating func expect(_ failure: String, _ isDone: (FailoverWorld) -> Bool) throws(Violation) {
        let end = self.now + Self.handOverLimit
        while !isDone(self) {
            guard self.now < end else { throw Violation(description: "\(failure): \(self.record)", isOfSafety: false) }
            try self.step()
        }
    }
}

extension FailoverCommand {
    fileprivate var isReport: Bool { if case .report = self { true } else { false } }
}
