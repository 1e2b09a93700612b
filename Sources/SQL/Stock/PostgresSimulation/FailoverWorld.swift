import AdminAPI
import PostgresFailover
package import Replication

/// One run of the real `FailoverRecord`, `Supervisor`, `Primacy`, `ReplyQueue` and `Triage` against a model of PostgreSQL, determined by its seed.
///
/// The group's log is taken as correct, which the main simulator checks. Here its commands are delayed, reordered and lost, and
/// each node sees it late.
package struct FailoverWorld {
    package struct Violation: Error, CustomStringConvertible {
        package var description: String
        package var isOfSafety = true
    }

    /// Seeds below it are on record, and keep their schedules.
    package static let firstSeedWithRebuilds: UInt64 = 10_000
    private static let faultySteps = 6000
    private static let healingSteps = 20_000

    let bug: FailoverBug?
    var random: Random
    var now = Instant(nanoseconds: 0)
    var record = FailoverRecord()
    var proposals: [FailoverCommand] = []
    /// By node number.
    var copies: [ModelCopy] = []
    /// These nodes cannot reach the group, but may still exchange WAL.
    var cutOff: [Int] = []
    /// These receive no WAL.
    var lagging: [Int] = []
    var drained: Int?
    /// Its clients only read.
    var quiet: Int?
    /// The longest history that a client has heard of.
    var acknowledged: [ModelRecord] = []
    let archives: Bool
    /// The operator asks for new copies.
    let rebuilds: Bool
    /// The questions about held replies take time.
    let hasSlowQuestions: Bool
    /// Some WAL is of transactions that stay open.
    let hasOpenTransactions: Bool
    /// How often replies left although the quorum lacked WAL that was flushed before them.
    package internal(set) var earlyReleases = 0
    package internal(set) var rebuiltCopies = 0
    let hasUpgrades: Bool
    package internal(set) var upgrades = (done: 0, reverted: 0)
    /// The longest history that the continuous archive has taken.
    var archived: [ModelRecord] = []
    var lastID = 0
    let ledger = ModelLedger()
    var hasDamagedWAL = false
    var hasOpenSavepoints = false
    /// More faults than the model covers: acknowledged commits may go, but not unreported.
    var loss: (isExcused: Bool, hasHappened: Bool) = (false, false)
    var lossesBefore: [FailoverRecord.Loss] = []
    package internal(set) var replies = 0
    package var archivedRecords: Int { self.archived.count }
    package var terms: Int { self.record.term - 1 }

    /// - Parameter strategy: to begin with; nil draws one.
    package init(seed: UInt64, strategy: Strategy? = nil, bug: FailoverBug? = nil) {
        self.random = Random(seed: seed)
        self.bug = bug
        self.archives = seed >= Self.firstSeedWithArchive || bug == .archivesWithLag
        self.hasUpgrades = seed >= Self.firstSeedWithUpgrades || bug == .discardsOldVersion
        self.rebuilds = seed >= Self.firstSeedWithRebuilds
        self.hasSlowQuestions = seed >= Self.firstSeedWithSlowQuestions || bug == .joinsEarlierQuestions
        self.hasOpenTransactions =
            seed >= Self.firstSeedWithOpenTransactions || bug == .overlooksPrepare || bug == .skipsUnreadableWAL
        let nodes = Array(0..<self.pick([3, 3, 4, 5]))
        var specification = Specification(version: 15, copies: 3)
        specification.strategy = strategy ?? self.pick([.consensus, .consensus, .inSync, .primaryBackup])
        specification.maxLagBytes = 4
        self.record.apply(.create(specification: specification, holders: [0, 1, 2], founder: 0))
        if self.random.chance(3, in: 4) { self.record.knowsSickness = true }
        self.copies = nodes.map { ModelCopy(node: $0, view: self.record) }
    }

    package mutating func run() throws(Violation) {
        try self.settle()
        let interval = self.pick([60, 150, 300] as [UInt64])
        for _ in 0..<Self.faultySteps {
            if self.random.chance(1, in: interval) { self.injectFault() }
            try self.step()
        }
        self.heal()
        try self.settle()
        try self.runSicknesses()
        if self.hasUpgrades { try self.runUpgrades() }
        if let flaw = self.ledger.checkEnd(self) { throw Violation(description: flaw) }
    }

    /// Until the space serves, and all its copies count.
    mutating func settle() throws(Violation) {
        let before = self.replies
        for _ in 0..<Self.healingSteps {
            try self.step()
            if self.replies > before + 10, self.record.phase == .serving,
                self.record.quorum.members == self.record.holders,
                self.record.holders.allSatisfy(self.record.isInService), self.record.successor == nil,
                self.record.upgradeUnderWay == nil, self.copies.allSatisfy({ $0.kept == nil }),
                !self.record.holders.contains(where: { $0 == self.record.rebuilding })
            {
                return
            }
        }
        throw Violation(
            description: "no full service without faults: \(self.copies.map(\.state)) under \(self.record)",
            isOfSafety: false)
    }

    mutating func step() throws(Violation) {
        if let flaw = self.ledger.follow(self) { throw Violation(description: flaw) }
        self.now = self.now + .milliseconds(5)
        let node = Int(self.random.below(UInt64(self.copies.count)))
        guard self.copies[node].isUp else { return }
        switch self.random.below(10) {
        case 0, 1: try self.commitProposal()
        case 2:
            if !self.cutOff.contains(node) { self.copies[node].view = self.record }
            self.triage(node)
        case _ where self.copies[node].isDiskHung: break
        case 3, 4, 5: try self.supervise(node)
        case 6, 7: try self.stream(to: node, atMost: self.pick([1, 2, 40]))
        default: try self.serve(at: node)
        }
    }

    // MARK: The group

    var surroundings: Surroundings {
        Surroundings(
            available: self.copies.indices.filter { self.copies[$0].isUp && !self.cutOff.contains($0) },
            eligible: self.copies.indices.filter { $0 != self.drained })
    }

    mutating func propose(_ command: FailoverCommand, at node: Int) {
        if !self.cutOff.contains(node), !self.proposals.contains(command) { self.proposals.append(command) }
    }

    private mutating func commitProposal() throws(Violation) {
        guard !self.proposals.isEmpty else {
            if !self.surroundings.available.contains(self.record.primary) {
                self.proposals.append(.depose(term: self.record.term))
            }
            return
        }
        switch (self.proposals.remove(at: self.pick(Array(self.proposals.indices))), self.bug) {
        case (.fenced(let term, let node, let end, let awaited, let testimony), .ignoresTimelines):
            // The record hears the true position only once the choice is made.
            let flat = WALPosition(timeline: 1, lsn: end.lsn)
            self.record.acknowledged = nil
            guard self.record.apply(.fenced(term: term, node: node, end: flat, awaited: awaited, testimony: testimony))
            else { break }
            if self.record.phase == .promoting {
                self.record.fenced[self.record.primary] = self.copies[self.record.primary].end
            }
        case (.fenced(let term, let node, let end, let awaited, let testimony), .trustsRestartedCopy):
            let hasty = Testimony(isContinuous: testimony?.isContinuous ?? false, recovering: [])
            self.record.apply(.fenced(term: term, node: node, end: end, awaited: awaited, testimony: hasty))
        case (.depose(let term), .reusesTimeline) where self.record.phase != .serving:
            if self.record.apply(.depose(term: term)) { self.record.term = term }
        case (let command, _): self.record.apply(command)
        }
        try self.checkRecord()
    }

    /// Finds a loss before a client could.
    private mutating func checkRecord() throws(Violation) {
        if self.loss.isExcused { self.acceptLoss() }
        try self.checkKept(self.acknowledged, "an acknowledged commit")
        try self.checkKept(self.archived, "WAL that is archived")
    }

    private func checkKept(_ history: [ModelRecord], _ name: String) throws(Violation) {
        guard let last = history.indices.last else { return }
        func isCompleteOrWiped(_ node: Int) -> Bool {
            let version = self.record.upgradeUnderWay?.from ?? self.record.version
            return self.copies[node].wal(of: version).map { $0.count > last && $0[last] == history[last] } ?? true
        }
        guard self.record.quorum.isMet(by: { isCompleteOrWiped($0) || self.copies[$0].hasLostTail }) else {
            throw Violation(description: "the recorded quorum lacks \(name)")
        }
        let primary = self.copies[self.record.primary]
        // It lost its tail after it had testified. It has to give up the term: a promotion ends `hasLostTail`.
        let isOverrated = self.record.fenced[self.record.primary].map { $0 > primary.end } ?? false
        let hasStopped =
            self.record.phase == .fencing || (self.record.hasPrimary || isOverrated) && primary.primacy == nil
        guard isCompleteOrWiped(self.record.primary) || hasStopped && primary.hasLostTail else {
            throw Violation(description: "the appointed primary lacks \(name)")
        }
    }

    private mutating func acceptLoss() {
        guard self.record.phase == .promoting, let wal = self.copies[self.record.primary].wal else { return }
        self.archived = zip(wal, self.archived).prefix { $0 == $1 }.map(\.0)
        let common = zip(wal, self.acknowledged).prefix { $0 == $1 }.count
        guard common < self.acknowledged.count else { return }
        self.acknowledged.removeLast(self.acknowledged.count - common)
        self.loss.hasHappened = true
    }

    mutating func append(at node: Int, timeline: Int, kind: ModelRecord.Kind = .commit) {
        self.lastID += 1
        self.copies[node].wal?.append(ModelRecord(timeline: timeline, id: self.lastID, kind: kind))
    }

    mutating func pick<Element>(_ choices: [Element]) -> Element {
        choices[Int(self.random.below(UInt64(choices.count)))]
    }
}
