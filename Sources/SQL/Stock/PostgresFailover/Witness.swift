import Replication

/// What a fenced copy says besides where its WAL ends (rule 9).
package struct Testimony: Codable, Equatable, Sendable {
    /// The server has run since it last had all commits. After a restart, a damaged tail would pass for the end of the WAL.
    ///
    /// If enough witnesses are continuous, one of them has each commit (`FailoverRecord.isVouchedFor`). Otherwise the
    /// choice of a primary also waits for the copies in `recovering`. A wrong `true` could skip that wait: a copy with
    /// a short WAL would be promoted and the others rewound to it, which loses acknowledged commits.
    package var isContinuous: Bool
    /// The copies that are up and still getting somewhere with their replay.
    package var recovering: [Int]

    package init(isContinuous: Bool = false, recovering: [Int] = []) {
        self.isContinuous = isContinuous
        self.recovering = recovering
    }
}

/// One node's part in choosing a primary: what it has reported, and for whom it wants the choice to wait.
struct Witness: Sendable {
    private struct Statement {
        let term: Int
        let began: Instant
        var end: WALPosition
        var testimony: Testimony
        var sentAt: Instant
        /// For each other copy, how long its `replaySteps` have stood still.
        var replays: [Int: Stagnation<Int>] = [:]
    }

    /// How long an appointment waits for witnesses that it does not need. One with more WAL would have to be rewound.
    private static let courtesy = Nanoseconds.seconds(1)
    /// How long to wait for a copy whose replay shows no progress. This covers the restart of a server that hangs.
    private static let patience = Nanoseconds.seconds(15)
    /// The shorter wait for a copy that has already found itself hung.
    private static let patienceWithHung = Nanoseconds.seconds(4)
    /// A failover waits at most this long for a copy that replays. The successor is then chosen without that copy.
    private static let longestWait = Nanoseconds.seconds(600)
    /// After a power cut, the other nodes get this long to appear.
    private static let startUp = Nanoseconds.seconds(3)

    private let me: Int
    private var startedAt: Instant?
    private var statement: Statement?

    init(node: Int) { self.me = node }

    mutating func noteRunning(_ now: Instant) { self.startedAt = self.startedAt ?? now }

    /// Whether the record has the position that this run of the node has reported. A report of an earlier run does not
    /// count, because the copy may have had more WAL then.
    func hasTestified(_ end: WALPosition, in record: FailoverRecord) -> Bool {
        self.statement?.term == record.term && self.statement?.end == end && record.fenced[self.me] == end
    }

    /// The command with which this copy testifies, or nil if there is nothing new to say.
    mutating func testify(
        _ record: FailoverRecord, _ end: WALPosition, isContinuous: Bool, in surroundings: Surroundings, now: Instant
    ) -> FailoverCommand? {
        // A statement of an earlier term is dropped, so that each failover measures its waits from its own beginning.
        var statement =
            self.statement.flatMap { $0.term == record.term ? $0 : nil }
            ?? Statement(term: record.term, began: now, end: end, testimony: Testimony(), sentAt: now)
        let recovering = self.recovering(record, &statement, surroundings, now)
        let testimony = Testimony(isContinuous: isContinuous, recovering: recovering)
        let isHeard = self.hasTestified(end, in: record)
        let hasGivenUp = statement.testimony.recovering.contains { !recovering.contains($0) }
        defer { self.statement = statement }
        // The choice is made only when a testimony arrives. So a copy that was heard testifies again when it stops
        // waiting for another, and once a second, or the choice would go on waiting for copies that never report.
        let isRepetitionDue = now - statement.sentAt >= Self.courtesy
        guard !isHeard || hasGivenUp || isRepetitionDue else { return nil }
        statement.end = end
        statement.testimony = testimony
        statement.sentAt = now
        var awaited = now - statement.began < Self.courtesy ? self.expected(record, surroundings) : []
        if record.needsLastPrimary, recovering.contains(record.primary) { awaited.append(record.primary) }
        return .fenced(term: record.term, node: self.me, end: end, awaited: awaited, testimony: testimony)
    }

    /// The members that the appointment waits for during `courtesy`. The last primary has to restart first, which is
    /// worth the wait only if it may have acknowledged more than its standbys have.
    private func expected(_ record: FailoverRecord, _ surroundings: Surroundings) -> [Int] {
        let awaitsPrimary = record.quorum.lag > 0 && record.successor == nil
        return record.quorum.members.filter {
            surroundings.available.contains($0) && ($0 != record.primary || awaitsPrimary)
        }
    }

    /// The other copies for which the choice should still wait, because they may yet report more WAL.
    private func recovering(
        _ record: FailoverRecord, _ statement: inout Statement, _ surroundings: Surroundings, _ now: Instant
    ) -> [Int] {
        // A space that has never served has no commit to lose.
        guard record.lastService != nil, now - statement.began < Self.longestWait else { return [] }
        let isStartingUp = now - (self.startedAt ?? now) < Self.startUp
        return Set(record.holders + record.quorum.members).sorted().filter { node in
            // A copy that abstains has said that it will not report in this term.
            guard node != self.me, record.nodes[node]?.abstainsIn != record.term else { return false }
            guard surroundings.available.contains(node) else {
                // After a power cut all copies have restarted, and the nodes return at different moments. One that is
                // still booting may have commits that the others' damaged tails lack. If they chose without it, it
                // would be rewound, and those commits would be lost.
                statement.replays[node] = nil
                return isStartingUp
            }
            let steps = record.nodes[node]?.replaySteps ?? 0
            let patience = record.condition(of: node).isHung ? Self.patienceWithHung : Self.patience
            return statement.replays[node, default: Stagnation()].note(steps, now: now) < patience
        }
    }
}

extension FailoverRecord {
    /// Whether no commit is possible after a failover without the last primary's copy. Waiting for its replay then
    /// costs nothing, while passing it over can cost a rewind or a clone.
    fileprivate var needsLastPrimary: Bool {
        guard let specification, self.successor == nil, self.holders.contains(self.primary) else { return false }
        return specification.needed(of: self.holders.count) == self.holders.count
    }
}
