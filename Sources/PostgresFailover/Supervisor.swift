package import Replication

/// What a node finds when it looks at its copy and the server on it.
package enum CopyState: Equatable, Sendable {
    /// There is no data, or its rewind did not finish (rule 8).
    case missing
    case stopped
    /// It has repeatedly failed to start.
    case unusable
    /// It has no primary to connect to, but has not yet replayed all that it has.
    case replaying
    /// `received` is beyond `end` if the last record is incomplete.
    case fenced(end: WALPosition, received: LSN)
    case following(term: Int)
    /// The primary no longer has the WAL that it needs.
    case stalled(term: Int)
    case primary(term: Int, ancestors: [WALPosition])
}

package enum SupervisorStep: Equatable, Sendable {
    case wait
    case propose(FailoverCommand)
    case initialize
    /// Always as a standby without a primary (rule 4).
    case start
    case kill
    /// Cleanly: a primary first sends all its WAL.
    case shutDown
    case fence
    case promote(from: WALPosition)
    case follow(from: WALPosition)
    /// Ask `Primacy`.
    case lead
    case rewind(from: WALPosition)
    case clone
    case delete
}

/// Decides what one node does next with its copy. It lasts for one run of the node.
///
/// The record may be old, but never older than one that this node has seen before, in any run. That is what keeps a copy fenced.
package struct Supervisor: Sendable {
    package struct Needs: Sendable {
        /// It has a corrupt page.
        package var repair = false
        /// For a changed setting.
        package var restart = false
        /// The node is stopping, or its disk is unhealthy.
        package var relief = false

        package init() {}
    }

    /// How long an appointment waits for witnesses that it does not need. One with more WAL would have to be rewound.
    private static let witnessTimeout = Nanoseconds.seconds(1)

    private let me: Int
    /// What this run has reported.
    private var testimony: (term: Int, end: WALPosition, since: Instant)?

    package init(node: Int) { self.me = node }

    package mutating func next(
        _ record: FailoverRecord, _ copy: CopyState, needs: Needs = Needs(), in surroundings: Surroundings, now: Instant
    ) -> SupervisorStep {
        guard record.keeps(self.me) else { return copy != .missing && record.phase == .serving ? .delete : .wait }
        switch copy {
        case .primary(let term, _) where term != record.term: return .kill
        case .following(let term) where term != record.term, .stalled(let term) where term != record.term: return .fence
        default: break
        }
        if record.primary == self.me, record.phase != .fencing { return self.lead(record, copy, needs, surroundings) }
        switch copy {
        case .missing where record.primary == self.me && record.lastService == nil: return .initialize
        case .missing, .stalled: return record.hasPrimary ? .clone : .wait
        case .unusable: return record.hasPrimary ? .clone : .start
        case .stopped: return .start
        case .replaying: return .wait
        case .primary: return .kill
        case .fenced(let end, let received):
            if record.phase == .fencing { return self.testify(record, end, received, surroundings, now) }
            return record.hasPrimary ? self.join(record, from: end) : .wait
        case .following:
            guard record.phase == .serving, record.successor == nil else { return .wait }
            if needs.repair, record.isInService(record.primary) { return .clone }
            return needs.restart && self.mayRestart(record, surroundings) ? .shutDown : .wait
        }
    }

    private func lead(
        _ record: FailoverRecord, _ copy: CopyState, _ needs: Needs, _ surroundings: Surroundings
    ) -> SupervisorStep {
        if case .fenced(let end, _) = copy, record.phase == .promoting, let testimony, testimony.term == record.term,
            testimony.end == end
        {
            return .promote(from: end)
        }
        // A server that has stopped leads again only in a new term (rule 4).
        guard case .primary(_, let ancestors) = copy else { return .propose(.depose(term: record.term)) }
        if record.phase == .promoting { return .propose(.promoted(term: record.term, ancestors: ancestors)) }
        if record.successor != nil { return .shutDown }
        guard record.phase == .serving else { return .lead }
        let restarts = needs.restart && self.mayRestart(record, surroundings)
        guard restarts || needs.repair || needs.relief || !record.holders.contains(self.me),
            let successor = record.successors(in: surroundings).first ?? (restarts ? self.me : nil)
        else { return .lead }
        return .propose(.handOver(term: record.term, successor: successor))
    }

    private mutating func testify(
        _ record: FailoverRecord, _ end: WALPosition, _ received: LSN, _ surroundings: Surroundings, _ now: Instant
    ) -> SupervisorStep {
        var awaited: [Int] = []
        if let testimony, testimony.term == record.term, record.fenced[self.me] != nil {
            guard now - testimony.since >= Self.witnessTimeout else { return .wait }
            self.testimony?.since = now
        } else {
            self.testimony = (record.term, end, now)
            // The last primary has to restart first, which is worth the wait only if it may have acknowledged more.
            let awaitsPrimary = record.quorum.lag > 0 && record.successor == nil
            awaited = record.quorum.members.filter {
                surroundings.available.contains($0) && ($0 != record.primary || awaitsPrimary)
            }
        }
        let claim = WALPosition(timeline: end.timeline, lsn: max(end.lsn, received))
        return .propose(.fenced(term: record.term, node: self.me, end: claim, awaited: awaited))
    }

    private func join(_ record: FailoverRecord, from end: WALPosition) -> SupervisorStep {
        let ended = FailoverRecord.Service(primary: self.me, term: end.timeline)
        if record.losses.contains(where: { $0.ended == ended && $0.bytes == nil }),
            let fork = record.fork(of: end.timeline)
        {
            return .propose(.lost(term: end.timeline, bytes: end.lsn - min(end.lsn, fork)))
        }
        if record.continues(end) { return .follow(from: end) }
        return record.fork(of: end.timeline) == nil ? .clone : .rewind(from: end)
    }

    /// One at a time and the primary last, so a setting with which PostgreSQL cannot start stops only one standby.
    private func mayRestart(_ record: FailoverRecord, _ surroundings: Surroundings) -> Bool {
        record.holders.filter { $0 != self.me && $0 != record.primary && surroundings.available.contains($0) }
            .allSatisfy {
                let isDone = record.nodes[$0]?.settingsVersion == record.specification?.settingsVersion
                return record.isInService($0) && (isDone || $0 > self.me && self.me != record.primary)
            }
    }
}
