package import Replication

/// What a node finds when it looks at its copy and the server on it.
package enum CopyState: Equatable, Sendable {
    /// There is no data, or its rewind did not finish (rule 8).
    case missing
    case stopped
    /// The copy's major version is not the record's, so it is neither started nor a witness.
    case ofOtherVersion
    /// The server has repeatedly failed to start.
    case unusable
    /// The server has no primary to connect to, but has not yet replayed all WAL that it has.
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
    /// Starts the server, always as a standby without a primary (rule 4).
    case start
    case kill
    /// Stops the server cleanly, so that a primary first sends all its WAL.
    case shutDown
    case fence
    case promote(from: WALPosition)
    case follow(from: WALPosition)
    /// Ask `Primacy`.
    case lead
    /// This step and the next two first save the WAL that the primary lacks: see `FailoverRecord.surplus`.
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
/// The record may be old, but it must never be older than one that this node has seen before, in any run. With an older
/// record, a fenced copy could follow the deposed primary again and acknowledge its commits (rule 1).
package struct Supervisor: Sendable {
    package struct Needs: Sendable {
        /// The copy has a corrupt page, or the operator wants it rebuilt.
        package var repair = false
        /// A changed setting takes effect only with a restart.
        package var restart = false
        /// The node is stopping.
        package var relief = false
        /// The node's own log finds the disk unhealthy.
        package var soundDisk = false
        package var roomForClone = RoomForClone.beside
        /// The major version of the data that an upgrade has set aside.
        package var keptVersion: Int?
        /// The number of the upgrade for which this run has converted its copy.
        package var convertedFor: Int?

        package init() {}
    }

    /// How long a replay is awaited before the copy testifies with only its acknowledged position. After a crash, a
    /// standby may have more WAL than it has acknowledged, and would then have to be rewound.
    private static let replayGrace = Nanoseconds.seconds(1)

    private let me: Int
    /// Measures how long the present term's choice has waited for this copy's replay.
    private var replay = Stagnation<Int>()
    private var witness: Witness
    private var upgrader: Upgrader

    package init(node: Int) {
        self.me = node
        self.witness = Witness(node: node)
        self.upgrader = Upgrader(node: node)
    }

    /// - Parameter acknowledged: a position beyond which the copy has acknowledged nothing. It is given only if the
    ///   copy receives no more WAL and has run throughout.
    package mutating func next(
        _ record: FailoverRecord, _ copy: CopyState, needs: Needs = Needs(), acknowledged: WALPosition? = nil,
        in surroundings: Surroundings, now: Instant
    ) -> SupervisorStep {
        self.witness.noteRunning(now)
        if let step = self.upgrader.next(record, copy, needs) { return step }
        // A copy that is no longer wanted stays until the space serves, which shows that a quorum is in place.
        guard record.keeps(self.me) else { return copy != .missing && record.phase == .serving ? .delete : .wait }
        switch copy {
        // A server of an earlier term must stop acknowledging before its node does anything else (rule 1).
        case .primary(let term, _) where term != record.term: return .kill
        case .following(let term) where term != record.term, .stalled(let term) where term != record.term: return .fence
        default: break
        }
        if record.primary == self.me, record.phase != .fencing { return self.lead(record, copy, needs, surroundings) }
        func rebuild() -> SupervisorStep { self.rebuild(record, copy, needs.roomForClone, surroundings) }
        switch copy {
        // Only a space that has never served may begin empty. In any other, a missing copy is cloned.
        case .missing where record.primary == self.me && record.lastService == nil:
            return needs.roomForClone == .beside ? .initialize : .awaitRoom
        // A clone needs a primary to copy from. Until there is one, an unusable copy goes on trying to start, since it
        // may be needed as a witness.
        case .missing, .stalled, .ofOtherVersion: return record.hasPrimary ? rebuild() : .wait
        case .unusable: return record.hasPrimary ? rebuild() : .start
        case .stopped: return .start
        case .replaying:
            return self.testifyBeforeReplayEnds(record, acknowledged: acknowledged, in: surroundings, now: now)
        // The record names another primary, or none, so this server must not go on as one.
        case .primary: return .kill
        case .fenced(let end, let isContinuous) where record.phase == .fencing:
            let testimony = self.witness.testify(record, end, isContinuous: isContinuous, in: surroundings, now: now)
            return testimony.map { .propose($0) } ?? .wait
        case .fenced(let end, _):
            // Until the new primary is promoted, the record lacks the fork that decides between following and a rewind.
            guard record.hasPrimary else { return .wait }
            return self.join(record, from: end, needs.roomForClone) ?? rebuild()
        case .following:
            // A restart or a clone takes this copy away, while a new term or a handover may need it.
            guard record.phase == .serving, record.successor == nil else { return .wait }
            // A clone of a damaged or hung primary would be no repair.
            if needs.repair, record.isInService(record.primary) { return rebuild() }
            return needs.restart && self.mayRestart(record, surroundings) ? .shutDown : .wait
        }
    }

    /// The step of a copy that is still replaying. Such a copy normally waits, because it does not know where its WAL
    /// ends. It may testify with its acknowledged position instead, so that a slow replay does not hold up a failover
    /// (decision 0069).
    private mutating func testifyBeforeReplayEnds(
        _ record: FailoverRecord, acknowledged: WALPosition?, in surroundings: Surroundings, now: Instant
    ) -> SupervisorStep {
        // Without this position, the copy cannot bound the commits that count on it.
        guard let acknowledged else { return .wait }
        // Another witness must have all those commits and win the choice. This copy could not be promoted before it has
        // replayed, and would have to give up the term.
        guard record.prefersAnother(to: self.me, endingAt: acknowledged) else { return .wait }

        // In a planned handover the old primary has sent all its WAL to the successor, so this copy cannot have more.
        // After a crash it may, and so gets `replayGrace` to find out.
        let hasSuccessorTestified = record.successor.map { record.fenced[$0] != nil } ?? false
        if !hasSuccessorTestified {
            let waited = self.replay.note(record.term, now: now)
            guard waited >= Self.replayGrace else { return .wait }
        }
        let testimony = self.witness.testify(record, acknowledged, isContinuous: true, in: surroundings, now: now)
        return testimony.map { .propose($0) } ?? .wait
    }

    /// The step of the node that the record has appointed.
    private func lead(
        _ record: FailoverRecord, _ copy: CopyState, _ needs: Needs, _ surroundings: Surroundings
    ) -> SupervisorStep {
        // The appointment rests on the position that this node reported. A copy that ends elsewhere, as it may after a
        // restart, could lack commits, and gives up the term below.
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
        // An unhealthy disk is a reason to hand over only if the successor's is better.
        let findsSoundDisk = needs.soundDisk && best.map { !record.condition(of: $0).isSick } == true
        let isRemoved = !record.holders.contains(self.me)
        let wantsHandover = restarts || needs.repair || needs.relief || findsSoundDisk || isRemoved
        guard wantsHandover else { return .lead }
        // Without a standby to take over, only a restart is worth stopping for. The primary then succeeds itself.
        guard best != nil || restarts else { return .lead }
        let successor = best ?? self.me
        return .propose(.handOver(term: record.term, successor: successor))
    }

    /// The step by which a fenced copy joins the new primary, or nil if the copy has to be cloned.
    private func join(_ record: FailoverRecord, from end: WALPosition, _ room: RoomForClone) -> SupervisorStep? {
        // Such a copy's pages may have changes that no WAL explains, which a rewind would not undo.
        if record.hasLostOwnWAL(self.me, endingAt: end) { return nil }
        if record.continues(end) {
            // The record waits for this former primary to say what was lost. It has nothing beyond the fork, so it
            // reports 0 bytes before it follows.
            let isAwaited = record.awaitsMeasure(of: end.timeline, by: self.me)
            return isAwaited ? .propose(.lost(term: end.timeline, bytes: 0)) : .follow(from: end)
        }
        // A rewind needs the point where the histories part.
        guard record.fork(of: end.timeline) != nil else { return nil }
        // A rewind fetches the primary's WAL, and needs room as well.
        guard room != .none else { return nil }
        return .rewind(from: end)
    }

    /// The step towards a fresh clone. The old data stays until the new is whole, unless only one of them fits. In that
    /// case the copy is deleted only after it has left the quorum, and while the others are in service. Otherwise it
    /// might take the second of a commit's two copies with it (rule 11).
    private func rebuild(
        _ record: FailoverRecord, _ copy: CopyState, _ room: RoomForClone, _ surroundings: Surroundings
    ) -> SupervisorStep {
        switch room {
        case .beside: return .clone
        case .none: return .awaitRoom
        case .instead:
            let hasLeftQuorum = record.nodes[self.me]?.isWithdrawn == true && !record.quorum.members.contains(self.me)
            let othersServe =
                record.phase == .serving && record.isInService(record.primary)
                && record.quorum.isMet { record.isInService($0) && surroundings.available.contains($0) }
            let isDispensable = hasLeftQuorum && othersServe
            return isDispensable || copy == .missing ? .delete : .withdraw
        }
    }

    /// Whether it is this copy's turn to restart. Copies restart one at a time and the primary last, so a setting with
    /// which PostgreSQL cannot start stops only one standby.
    private func mayRestart(_ record: FailoverRecord, _ surroundings: Surroundings) -> Bool {
        record.holders.filter { $0 != self.me && $0 != record.primary && surroundings.available.contains($0) }
            .allSatisfy {
                let isDone = record.nodes[$0]?.settingsVersion == record.specification?.settingsVersion
                // Standbys restart in the order of their numbers.
                let isLaterInLine = $0 > self.me && self.me != record.primary
                return record.isInService($0) && (isDone || isLaterInLine)
            }
    }
}
