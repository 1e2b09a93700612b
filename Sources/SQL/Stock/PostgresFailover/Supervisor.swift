package import Replication

/// What a node finds when it looks at its copy and the server on it.
package enum CopyState: Equatable, Sendable {
    /// There is no data, or its rewind did not finish (rule 8).
    case missing
    case stopped
    /// Its major version is not the record's, so it is neither started nor a witness.
    case ofOtherVersion
    /// It has repeatedly failed to start.
    case unusable
    /// It has no primary to connect to, but has not yet replayed all that it has.
    case replaying
    /// `isContinuous`: this run of the server has once caught up with a primary, and could read all that it has received.
    case fenced(end: WALPosition, isContinuous: Bool)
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
    /// This and the next two first keep what the primary lacks: see `FailoverRecord.surplus`.
    case rewind(from: WALPosition)
    case clone
    case delete
    /// Set `CopyReport.isWithdrawn`, for as long as this is the step.
    case withdraw
    case awaitRoom
    case upgrade(UpgradeStep)
}

/// Decides what one node does next with its copy. It lasts for one run of the node.
///
/// The record may be old, but never older than one that this node has seen before, in any run. That is what keeps a copy fenced.
package struct Supervisor: Sendable {
    package struct Needs: Sendable {
        /// It has a corrupt page, or the operator wants it rebuilt.
        package var repair = false
        /// For a changed setting.
        package var restart = false
        /// The node is stopping.
        package var relief = false
        /// The node's own log finds the disk unhealthy.
        package var soundDisk = false
        package var roomForClone = RoomForClone.beside
        /// Of the data that an upgrade has set aside.
        package var keptVersion: Int?
        /// The number of the upgrade for which this run has converted its copy.
        package var convertedFor: Int?

        package init() {}
    }

    /// After a crash a standby may have more WAL than it has acknowledged, and would be rewound. So a short replay is awaited.
    private static let replayGrace = Nanoseconds.seconds(1)

    private let me: Int
    /// Of the term whose choice waits for this copy's replay.
    private var replay = Stagnation<Int>()
    private var witness: Witness
    private var upgrader: Upgrader

    package init(node: Int) {
        self.me = node
        self.witness = Witness(node: node)
        self.upgrader = Upgrader(node: node)
    }

    /// - Parameter acknowledged: the copy receives no more WAL, has run throughout, and has acknowledged none beyond this.
    package mutating func next(
        _ record: FailoverRecord, _ copy: CopyState, needs: Needs = Needs(), acknowledged: WALPosition? = nil,
        in surroundings: Surroundings, now: Instant
    ) -> SupervisorStep {
        self.witness.noteRunning(now)
        if let step = self.upgrader.next(record, copy, needs) { return step }
        guard record.keeps(self.me) else { return copy != .missing && record.phase == .serving ? .delete : .wait }
        switch copy {
        case .primary(let term, _) where term != record.term: return .kill
        case .following(let term) where term != record.term, .stalled(let term) where term != record.term: return .fence
        default: break
        }
        if record.primary == self.me, record.phase != .fencing { return self.lead(record, copy, needs, surroundings) }
        func rebuild() -> SupervisorStep { self.rebuild(record, copy, needs.roomForClone, surroundings) }
        switch copy {
        case .missing where record.primary == self.me && record.lastService == nil:
            return needs.roomForClone == .beside ? .initialize : .awaitRoom
        case .missing, .stalled, .ofOtherVersion: return record.hasPrimary ? rebuild() : .wait
        case .unusable: return record.hasPrimary ? rebuild() : .start
        case .stopped: return .start
        case .replaying:
            guard let acknowledged, record.prefersAnother(to: self.me, endingAt: acknowledged),
                record.successor.flatMap({ record.fenced[$0] }) != nil
                    || self.replay.note(record.term, now: now) >= Self.replayGrace
            else { return .wait }
            let testimony = self.witness.testify(record, acknowledged, isContinuous: true, in: surroundings, now: now)
            return testimony.map { .propose($0) } ?? .wait
        case .primary: return .kill
        case .fenced(let end, let isContinuous) where record.phase == .fencing:
            let testimony = self.witness.testify(record, end, isContinuous: isContinuous, in: surroundings, now: now)
            return testimony.map { .propose($0) } ?? .wait
        case .fenced(let end, _):
            guard record.hasPrimary else { return .wait }
            return self.join(record, from: end, needs.roomForClone) ?? rebuild()
        case .following:
            guard record.phase == .serving, record.successor == nil else { return .wait }
            if needs.repair, record.isInService(record.primary) { return rebuild() }
            return needs.restart && self.mayRestart(record, surroundings) ? .shutDown : .wait
        }
    }

    private func lead(
        _ record: FailoverRecord, _ copy: CopyState, _ needs: Needs, _ surroundings: Surroundings
    ) -> SupervisorStep {
        if case .fenced(let end, _) = copy, record.phase == .promoting, self.witness.hasTestified(end, in: record) {
            return .promote(from: end)
        }
        // A server that has stopped leads again only in a new term (rule 4).
        guard case .primary(_, let ancestors) = copy else { return .propose(.depose(term: record.term)) }
        if record.phase == .promoting { return .propose(.promoted(term: record.term, ancestors: ancestors)) }
        if record.successor != nil { return .shutDown }
        guard record.phase == .serving else { return .lead }
        let restarts = needs.restart && self.mayRestart(record, surroundings)
        let best = record.successors(in: surroundings).first
        let findsSoundDisk = needs.soundDisk && best.map { !record.condition(of: $0).isSick } == true
        guard restarts || needs.repair || needs.relief || findsSoundDisk || !record.holders.contains(self.me),
            let successor = best ?? (restarts ? self.me : nil)
        else { return .lead }
        return .propose(.handOver(term: record.term, successor: successor))
    }

    /// Nil if the copy has to be cloned.
    private func join(_ record: FailoverRecord, from end: WALPosition, _ room: RoomForClone) -> SupervisorStep? {
        if record.hasLostOwnWAL(self.me, endingAt: end) { return nil }
        if record.continues(end) {
            let isAwaited = record.awaitsMeasure(of: end.timeline, by: self.me)
            return isAwaited ? .propose(.lost(term: end.timeline, bytes: 0)) : .follow(from: end)
        }
        // A rewind fetches the primary's WAL, and needs room as well.
        return record.fork(of: end.timeline) == nil || room == .none ? nil : .rewind(from: end)
    }

    /// The old data stays until the new is whole, unless only one of them fits (rule 11).
    private func rebuild(
        _ record: FailoverRecord, _ copy: CopyState, _ room: RoomForClone, _ surroundings: Surroundings
    ) -> SupervisorStep {
        switch room {
        case .beside: return .clone
        case .none: return .awaitRoom
        case .instead:
            let isDispensable =
                record.phase == .serving && record.nodes[self.me]?.isWithdrawn == true
                && !record.quorum.members.contains(self.me) && record.isInService(record.primary)
                && record.quorum.isMet { record.isInService($0) && surroundings.available.contains($0) }
            return isDispensable || copy == .missing ? .delete : .withdraw
        }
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
