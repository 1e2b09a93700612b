import Catalog
import Formats
package import Replication

/// This disk is an older copy of itself.
struct Rollback {
    var seenBy: NodeID
    var askedAt: Instant?
    var isLossAccepted = false
    var hasSaidThatItWaits = false
}

/// What a node whose disk went back is waiting for.
package struct RollbackStatus: Sendable, Equatable {
    /// Voters that have not reported.
    package var absent: [NodeID]
    /// The voters that are present are a majority, so that accepting the loss would let them continue.
    package var mayContinue: Bool
}

/// A disk that is an older copy of itself has forgotten votes and entries. Its node takes no part in any group, keeps its files,
/// and asks the other voters about their disks:
///
/// | the reports show | then |
/// |---|---|
/// | a majority whose disks are sound | they have everything: this disk is set aside, and the node joins as a new member |
/// | no such majority, and every voter is present | the cluster continues from each group's most advanced log (`NodeCore+Restoration`) |
/// | neither | it waits, until a voter returns or an operator accepts the loss |
///
/// Without the wait, restoring all disks from copies of different moments would leave only the newest one, which is no majority.
extension NodeCore {
    private static let reportInterval = Nanoseconds.milliseconds(100)
    /// Logs may hold sessions of runs that every surviving memory has forgotten.
    private static let runMargin: Run = 1024

    /// A peer remembers a start that this disk does not have.
    func foundRollback(seenBy node: NodeID, _ runs: PeerRuns) {
        let me = self.configuration.me
        let mayBeReplaced =
            self.identity.isProven && self.presence.mayHaveBeenReplaced(now: self.now)
            && runs.latestRun(of: me.node) > self.configuration.run
        guard !self.identity.beganEmpty, !runs.isRetired(me), !mayBeReplaced else {
            return self.loseDisk(seenBy: node, runs)
        }
        // Remembered, so that a restart among nodes that do not know of it changes nothing.
        for mark in runs[me]?.marks ?? [] where !self.configuration.history.covers(mark) {
            if self.runMemory.runs.add(me, mark) { self.runMemory.changed() }
        }
        guard self.rollback == nil else { return }
        self.rollback = Rollback(seenBy: node)
        self.identity.doubt()
        for group in self.wakeAll() { group.replica.abstain(true) }
        for at in self.peers.indices { self.peers[at].owesVersion = self.runMemory.version }
        // Other old copies have elected it. A new run leads nothing.
        if self.groups.contains(where: \.isLeader) {
            self.identity.lose()
            self.effects.events.append(.runBehind(self.configuration.run))
        }
    }

    /// At the start: goes on with what an earlier run found out or decided.
    func resumeRollback() {
        let me = self.configuration.me
        if !self.runMemory.runs.knows(me, as: self.configuration.history) { self.rollback = Rollback(seenBy: me.node) }
        for member in self.restoration?.absent ?? [] { self.retire(member) }
    }

    // MARK: Reports

    private var diskLogs: [DiskLog] {
        let me = self.configuration.me
        let open = self.groups.map { group in
            DiskLog(group: group.id, holder: me, position: group.durableEnd, era: group.replica.term.era)
        }
        // The catalog shows most groups only when it has a leader.
        let waiting = self.recovered.values.filter { !$0.isDropped }.sorted { $0.group < $1.group }.map { group in
            DiskLog(
                group: group.group, holder: me, position: LogPosition(term: group.end.term, index: group.end.index),
                era: group.hardState.term.era)
        }
        return open + waiting
    }

    func sendLogReport(to at: Int) {
        guard self.peers[at].isConnected, self.peers[at].version >= Feature.recovery.version else { return }
        let state: LogReport.State =
            self.rollback.map { $0.isLossAccepted ? .acceptsLoss : .rolledBack }
            ?? (self.identity.isProven ? .sound : .unproven)
        let report = LogReport(
            state, members: self.system.replica.membership, membersIndex: self.system.replica.membershipIndex,
            logs: self.diskLogs, restoration: self.restoration)
        self.effects.messages.append((self.peers[at].member.node, .logReport(report)))
    }

    func receive(_ report: LogReport, fromPeer at: Int) {
        self.peers[at].logReport = report
        guard self.rollback != nil else {
            // Only after what this node remembers of others' runs, which may show that another disk went back too.
            if report.isRolledBack, self.peers[at].owesVersion == nil { self.sendLogReport(to: at) }
            return
        }
        if report.membersIndex > self.toldMembers?.index ?? 0 {
            self.toldMembers = (report.membersIndex, report.members)
        }
        if report.state == .acceptsLoss { self.rollback!.isLossAccepted = true }
        for member in report.restoration?.absent ?? [] where member != self.configuration.me { self.retire(member) }
        self.superviseRollback()
    }

    // MARK: Deciding

    /// The report of the node that is to be this voter, whichever disk it has now.
    private func reporter(for voter: MemberID) -> Peer? {
        self.peers.first { $0.member.node == voter.node && $0.isConnected && !$0.isSuspected && $0.logReport != nil }
    }

    /// Nil where the voter's disk is gone, has gone back, or has not reported.
    private func intactState(of voter: MemberID) -> LogReport.State? {
        guard let peer = self.reporter(for: voter), peer.member == voter, let report = peer.logReport,
            self.runMemory.runs.knows(voter, as: peer.history), !report.isRolledBack, report.restoration == nil
        else { return nil }
        return report.state
    }

    private var absentVoters: [MemberID] {
        let voters = self.systemMembers.voters + self.systemMembers.outgoing
        return Set(voters).sorted().filter {
            $0.node != self.configuration.me.node && self.reporter(for: $0) == nil && !self.runMemory.runs.isRetired($0)
        }
    }

    /// Whether the voter is here with its own disk, of whatever moment.
    private func hasOwnDisk(_ voter: MemberID) -> Bool {
        voter == self.configuration.me
            || self.reporter(for: voter).map { $0.member == voter && ($0.logReport!.isRolledBack || !$0.isStale) }
                ?? false
    }

    func superviseRollback() {
        guard let rollback = self.rollback, !self.identity.isLost else { return }
        let (me, voters) = (self.configuration.me, self.systemMembers)
        if rollback.askedAt.map({ self.now - $0 >= Self.reportInterval }) ?? true {
            self.rollback!.askedAt = self.now
            for at in self.peers.indices where self.peers[at].owesVersion == nil { self.sendLogReport(to: at) }
        }
        let cannotAsk = self.peers.contains { $0.isConnected && $0.version < Feature.recovery.version }
        if cannotAsk || Quorum.decides(voters, { self.intactState(of: $0) == .sound }) {
            return self.loseDisk(seenBy: rollback.seenBy, self.runMemory.runs)
        }
        let absent = self.absentVoters
        // Nodes that are only starting will be a sound majority in a moment.
        guard absent.isEmpty || rollback.isLossAccepted, voters.voters.contains(me),
            !Quorum.decides(voters, { self.intactState(of: $0) != nil }), Quorum.decides(voters, self.hasOwnDisk)
        else { return self.sayThatItWaits() }

        let reports = voters.voters.filter { $0 != me && self.hasOwnDisk($0) }.map { ($0, self.reporter(for: $0)!) }
        let restored = reports.filter { self.intactState(of: $0.0) == nil }.map(\.0)
        let restoration = Restoration(
            logs: self.diskLogs + reports.flatMap(\.1.logReport!.logs), restored: (restored + [me]).sorted(),
            absent: absent)
        self.identity.lose()
        self.effects.events.append(
            .diskRestored(restoration, after: self.runMemory.runs.latestRun(of: me.node) + Self.runMargin))
    }

    private func sayThatItWaits() {
        guard !self.rollback!.hasSaidThatItWaits, self.now - self.startedAt >= .seconds(3) else { return }
        self.rollback!.hasSaidThatItWaits = true
        self.effects.events.append(.rollbackWaits)
    }

    // MARK: The operator

    /// Nil unless this node waits because its disk went back.
    package var rollbackStatus: RollbackStatus? {
        guard self.rollback != nil else { return nil }
        return RollbackStatus(
            absent: self.absentVoters.map(\.node), mayContinue: Quorum.decides(self.systemMembers, self.hasOwnDisk))
    }

    /// Continues without the absent voters, and without whatever only they have.
    package func acceptLoss() {
        guard self.rollback != nil else { return }
        (self.rollback!.isLossAccepted, self.rollback!.askedAt) = (true, nil)
    }
}

extension Group {
    /// Where its log would end after a power cut.
    var durableEnd: LogPosition {
        let index = self.replica.persistedIndex
        return self.replica.term(at: index).map { LogPosition(term: $0, index: index) }
            ?? LogPosition(term: self.replica.lastTerm, index: self.replica.lastIndex)
    }
}
