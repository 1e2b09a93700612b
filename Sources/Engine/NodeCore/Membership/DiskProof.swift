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

/// Establishes whether this node's disk is the one that made its promises, and not an older copy or an empty one.
///
/// A peer has *noted* a run when that run is in the peer's file. A peer notes a run only if the disk's history includes
/// all runs that it noted before. A node votes, acknowledges and opens sessions only after enough peers have noted its
/// run, and have told it what they remember (`considerProof`). So if the node later starts from an older copy of its
/// disk, or from an empty one, at least one peer that it must hear from refuses to note the run, and tells it why:
///
/// 1. B votes in its run 5, which A has noted. B's disk is replaced by a copy of its run 3.
/// 2. B starts as run 4. A tells it of run 5: B is lost, and takes a new incarnation.
/// 3. Had A noted run 5 in memory alone, and lost its power, B would vote again in a term in which it has voted.
package final class DiskProof: CorePart {
    /// How long a peer must have been connected before it may join a group. Two processes with one node number keep
    /// taking the connection from each other, and so never last this long.
    private static let settledAfter = Nanoseconds.milliseconds(500)

    private(set) var identity: DiskIdentity
    private(set) var runMemory: RunMemory
    /// This disk is an older copy of itself, and what to do about that is not decided yet.
    private var rollback: Rollback?
    /// This disk went back with a majority of the others, and the groups have not all caught up yet.
    private(set) var restoration: Restoration?

    override init(_ table: GroupTable) {
        let configuration = table.configuration
        let isEmpty = table.recovered.values.allSatisfy {
            $0.hardState == .initial && $0.snapshot == nil && $0.entries.isEmpty && $0.isWhole && !$0.isDropped
        }
        self.identity = DiskIdentity(configuration, beganEmpty: isEmpty)
        self.runMemory = RunMemory(configuration.peerRuns)
        self.restoration = configuration.restoration
        super.init(table)
    }

    /// Whether the member's disk is known to be retired. A peer's hello is judged by this.
    package func isRetired(_ member: MemberID) -> Bool { self.runMemory.runs.isRetired(member) }

    package var refusesToFound: Bool { self.identity.refusesToFound }

    /// Whether any group counts this node's incarnation as a voter.
    private var isMember: Bool {
        let me = self.configuration.me
        return self.table.groups.contains {
            $0.replica.membership.voters.contains(me) || $0.replica.membership.outgoing.contains(me)
        }
    }

    // MARK: Noting

    /// Compares the history of starts that a newly connected member shows with what is known, and notes its run if they
    /// fit.
    func meet(_ at: Int, with history: RunHistory) {
        let member = self.roster.peers[at].member
        self.roster.peers[at].history = history
        self.roster.peers[at].isStale = !self.runMemory.runs.knows(member, as: history)
        // A stale history is not noted, because that would make the old copy look like the newest one.
        if !self.roster.peers[at].isStale, self.runMemory.runs.note(member, history.last) { self.runMemory.changed() }
        // The peer is told what this node remembers in either case, so that a stale one finds out.
        self.roster.peers[at].owesVersion = self.runMemory.version
        if self.runMemory.runs.isRetired(member) { self.effects.events.append(.retiredPeer(member)) }
    }

    /// Takes a peer's memory of runs, which includes what it remembers of this node's own disk.
    func receiveRuns(_ runs: PeerRuns, from at: Int) {
        guard !self.identity.isLost else { return }
        let me = self.configuration.me
        for known in runs.members where known.member != me { self.learn(known) }
        if !runs.knows(me, as: self.configuration.history) {
            return self.foundRollback(seenBy: self.roster.peers[at].member.node, runs)
        }
        let others = runs.members.filter { $0.member.node == me.node && $0.member != me }
        // Another disk has had this node's number, so the cluster is not new, and this empty disk must not act as a
        // founder.
        if self.identity.isNewborn, !others.isEmpty {
            return self.loseDisk(seenBy: self.roster.peers[at].member.node, runs)
        }
        // A former disk of this node has used this run number. With it, new commands would look like retries, so the
        // node starts again with a higher one.
        if !self.isMember, others.contains(where: { ($0.marks.last?.run ?? 0) >= self.configuration.run }) {
            self.identity.lose()
            return self.effects.events.append(.runBehind(self.runMemory.runs.latestRun(of: me.node)))
        }
        self.roster.peers[at].hasNoted = runs[me]?.marks == [self.configuration.history.last]
        self.roster.peers[at].isIntroduced = true
        self.roster.peers[at].remembersAll = runs.isComplete
        self.roster.peers[at].heardVersion = self.runMemory.version
    }

    /// Merges what another node remembers of a member. If the member has shown its history here, only starts that this
    /// history lacks are news. Such a start means that the member's disk is an old copy or, if the start is a later
    /// one, that this node's connection leads to a process that has been superseded.
    private func learn(_ known: MemberRuns) {
        let at = self.roster.peers.firstIndex { $0.member == known.member && !$0.history.marks.isEmpty }
        for mark in known.marks {
            if let at, self.roster.peers[at].history.covers(mark) { continue }
            guard self.runMemory.runs.add(known.member, mark) else { continue }
            self.runMemory.changed()
            guard let at else { continue }
            // A missing start from before the peer's present one shows that its disk is an old copy.
            if mark.run <= self.roster.peers[at].history.last.run { self.roster.peers[at].isStale = true }
            self.roster.peers[at].owesVersion = self.runMemory.version
        }
        if known.isRetired { self.retire(known.member) }
    }

    func retire(_ member: MemberID) {
        guard self.runMemory.runs.retire(member) else { return }
        self.runMemory.changed()
        for at in self.roster.peers.indices where self.roster.peers[at].member == member {
            self.roster.peers[at].isStale = true
            self.roster.peers[at].owesVersion = self.runMemory.version
            if self.roster.peers[at].isConnected { self.effects.events.append(.retiredPeer(member)) }
        }
    }

    /// Handles a replica whose committed entries differ from its leader's, which happens when older copies of disks
    /// were restored:
    ///
    /// 1. Nodes 1, 2 and 3 are copied one after the other, while they serve, and all copies are restored.
    /// 2. 1 and 2 go on from what they have, and write. 3 has a later state: its disk will never fit in again.
    ///
    /// The majority's history prevails, whether the odd replica follows or leads. The odd disk is put aside whole, in
    /// case an operator wants its data. This applies to peers before version 10. `HistoryJudge` judges the others.
    func judgeContradiction(in group: Group, with member: MemberID) {
        let term = group.replica.term
        guard group.isLeader else {
            guard group.replica.leader == member else { return }
            return self.effects.messages.append((member.node, .contradiction(group: group.id, term: term)))
        }
        if group.contradicting.term != term { group.contradicting = (term, []) }
        group.contradicting.members.insert(member)
        // If a majority contradicts this leader, it is the odd one. It blames a follower only after it has committed in
        // its term, which shows that a majority shares its history.
        if Quorum.decides(group.replica.membership, { group.contradicting.members.contains($0) }) {
            self.loseDisk(seenBy: member.node, self.runMemory.runs)
        } else if group.replica.hasCommittedInTerm {
            self.effects.messages.append((member.node, .contradiction(group: group.id, term: term)))
        }
    }

    /// Ends this run because its disk has forgotten what it promised, and so must not go on under its name.
    ///
    /// Two cases end the process without giving up the disk. A proven run that hears of a later run has been superseded
    /// by another process. A node that is leaving, and whose disk is retired, was removed while it was cut off. A disk
    /// is also retired when a space has gone on without it, and that node stays in the cluster as a new incarnation.
    func loseDisk(seenBy node: NodeID, _ runs: PeerRuns) {
        let me = self.configuration.me
        if self.identity.isProven, runs.latestRun(of: me.node) > self.configuration.run { return self.end(.superseded) }
        // This applies after a start too: the first peer that is reached may know that the disk is retired, but not yet
        // that the node is gone.
        if runs.isRetired(me), self.roster.register.isLeaving(me.node) { return self.end(.removed) }
        self.identity.lose()
        for group in self.table.wakeAll() { group.replica.abstain(true) }
        self.identity.doubt()
        self.effects.events.append(
            .diskLost(
                seenBy: node,
                after: max(
                    runs.latestRun(of: self.configuration.me.node),
                    self.runMemory.runs.latestRun(of: self.configuration.me.node), self.configuration.run)))
    }

    // MARK: The file

    /// The write that `effects.peerRuns` requested under this version is durable.
    package func peerRunsDurable(_ version: UInt64) {
        self.runMemory.written(version)
        self.effects.wantsTurn = true
    }

    /// The file could not be written. Until it is, peers whose runs it lacks are neither counted nor answered.
    package func peerRunsFailed(_ version: UInt64) { self.runMemory.failed(version, now: self.now) }

    /// Returns the version that will replace the file.
    func rewriteRuns() -> UInt64 {
        self.runMemory.changed()
        return self.runMemory.version
    }

    /// Once a turn, writes new knowledge to the file, and tells peers what is durable there. A peer must not hear that
    /// its run is noted any earlier, because a power cut could make this node forget it.
    func settleRuns() {
        // Founders wait for all others to note their runs, so one that refuses keeps the rest from founding too.
        guard !self.identity.isLost, !self.identity.refusesToFound else { return }
        self.considerProof()
        for at in self.roster.peers.indices where self.roster.peers[at].isConnected {
            // Until the peer's landmarks have arrived, it may be of another history, and must not be told of runs.
            guard !self.roster.peers[at].owesGreeting else { continue }
            // An empty disk under an old name has to find out that it is lost. It passes nothing on.
            let isNewcomer = self.roster.peers[at].lacksHistory && !self.roster.peers[at].isStale
            if isNewcomer, self.mayBeOfAnotherHistory { continue }
            guard let owed = self.roster.peers[at].owesVersion, owed <= self.runMemory.durableVersion else { continue }
            self.roster.peers[at].owesVersion = nil
            var runs = self.runMemory.durable
            // A disk that went back has forgotten other nodes' runs too, so its memory must not count towards their
            // proof.
            if self.rollback != nil { runs.isComplete = false }
            self.effects.messages.append((self.roster.peers[at].member.node, .runs(runs)))
        }
        if let write = self.runMemory.takeWrite(now: self.now) { self.effects.peerRuns = write }
    }

    /// Whether this node has a history, and reaches no majority that accepts it. It then tells an empty disk nothing,
    /// because that would pass it on:
    ///
    /// 1. A, B and C are restored from snapshots, and serve. D gets an empty disk.
    /// 2. E was down or cut off, and remembers a run of A from after the snapshots. A, B and C do not listen to it.
    /// 3. D would learn of that run, and tell A, which would stop serving for good.
    private var mayBeOfAnotherHistory: Bool {
        guard self.rollback == nil, self.system.landmarks.last != nil else { return false }
        // A process that was frozen has yet to notice that its connections have ended.
        guard !self.roster.presence.wasAway(now: self.now) else { return true }
        // A peer of another history is never introduced, because its runs are ignored.
        let reached = self.roster.peers.filter { $0.isConnected && !$0.isUnreachable }
        let accepting = reached.filter { $0.isIntroduced || $0.lacksHistory }.map(\.member.node)
        let me = self.configuration.me.node
        return !Quorum.decides(self.table.systemMembers) { $0.node == me || accepting.contains($0.node) }
    }

    /// Declares this run proven once enough peers have noted it. Majorities are those of the system group's voters,
    /// both old and new while they change.
    ///
    /// - A founder on an empty disk waits for *all* others. Only their memory tells it from a founder whose disk was
    ///   wiped, and a single peer may be the only one that remembers: B is wiped and meets C, which has never run
    ///   before, while A, which knows of B, is away.
    /// - A node whose memory of others is incomplete, because its disk is new or its file unreadable, needs a majority
    ///   with complete memories that does not include itself. Every run that it had once noted was also noted by one of
    ///   those. Hearing from all others suffices too, since there is then nothing more to learn.
    /// - Any other node needs a majority with complete memories, and counts itself.
    private func considerProof() {
        guard !self.identity.isProven, self.rollback == nil, !self.waitsForStrangers else { return }
        let me = self.configuration.me.node
        // A peer counts only when what it has told is in this node's file. Otherwise a power cut could make this node
        // forget runs that it vouches for.
        let heard = self.roster.peers.filter { $0.hasNoted && $0.heardVersion <= self.runMemory.durableVersion }
        let full = heard.filter(\.remembersAll).map(\.member.node)
        let voters = self.table.systemMembers
        if !self.runMemory.runs.isComplete {
            guard
                heard.count == self.roster.peers.count
                    || (!self.identity.isNewborn && Quorum.decides(voters) { $0.node != me && full.contains($0.node) })
            else { return }
            self.runMemory.runs.isComplete = true
            self.runMemory.changed()
            // The peers are told again, because they count only complete memories towards their own proof.
            for at in self.roster.peers.indices { self.roster.peers[at].owesVersion = self.runMemory.version }
        } else {
            guard Quorum.decides(voters, { $0.node == me || full.contains($0.node) }) else { return }
        }
        self.identity.prove()
        for group in self.table.wakeAll() {
            group.replica.abstain(false)
            group.replica.awaitAllVoters(until: self.now + self.configuration.startGrace)
        }
        self.effects.wantsTurn = true
    }

    /// Whether this node is a cluster's sole founder, has an empty disk, and must still wait to hear of nodes that
    /// joined later:
    ///
    /// 1. The cluster has grown to three nodes. Node 1's disk is replaced by an empty one, formatted from the first seed.
    /// 2. By that seed node 1 is alone, and would take writes as another cluster of the same name.
    ///
    /// The later nodes send it their heartbeats, so a second is enough to hear of them (`discover`).
    private var waitsForStrangers: Bool {
        self.identity.isNewborn && self.roster.peers.isEmpty && self.now - self.turn.startedAt < .seconds(1)
    }

    /// Reports once, after five seconds, which peers the proof is still waiting for.
    func considerPatience() {
        guard !self.identity.isProven, self.rollback == nil, self.now - self.turn.startedAt > .seconds(5),
            self.identity.takeWarning()
        else { return }
        let missing = self.roster.peers.filter { !$0.hasNoted }.map(\.member.node)
        self.effects.events.append(.unproven(missing: missing, isNewborn: self.identity.isNewborn))
    }

    /// Ends this run because the group has forgotten commands that this run has already answered. The session waits for
    /// those commands, which will never come, so only a new run can write again. It happens like this:
    ///
    /// 1. The disks of A and B are restored from copies, and A's commands are applied.
    /// 2. C starts with a later term, leads, and replaces their states with its snapshot.
    func foundForgottenSession() {
        guard !self.identity.isLost else { return }
        self.identity.lose()
        self.effects.events.append(.runBehind(self.configuration.run))
    }

    /// The group's log has a session of a later run of this node.
    func foundLaterSession(_ run: Run) {
        guard !self.identity.isLost else { return }
        if self.configuration.founders.contains(self.configuration.me) {
            var runs = PeerRuns()
            runs.add(self.configuration.me, RunMark(run: run, token: 0))
            self.loseDisk(seenBy: self.configuration.me.node, runs)
        } else {
            // The session is that of this node's former disk, so only a higher run number is needed.
            self.identity.lose()
            self.effects.events.append(.runBehind(run))
        }
    }

    /// Ends a process that a later one has superseded, or whose node was removed. It must not move any file:
    ///
    /// 1. A machine is frozen. Its volume is attached to another one, where the node goes on.
    /// 2. The first machine wakes, hears of the later run, and takes its disk for an old copy.
    /// 3. It would put aside the very files that the other one works on.
    func end(_ reason: NodeEvent) {
        guard !self.identity.isLost else { return }
        self.identity.lose()
        for group in self.table.wakeAll() { group.replica.abstain(true) }
        self.effects.events.append(reason)
    }

    /// Adds a peer that has proved the cluster's key, but is not in the register known here. It has joined while this
    /// node was away, and will send the newer register. A removed node is not added, since its disk is retired.
    package func discover(_ member: MemberID) {
        guard member.node != self.configuration.me.node, !self.roster.isKnown(member.node),
            !self.runMemory.runs.isRetired(member)
        else { return }
        self.roster.peers.append(Peer(member: member))
        self.roster.peers.sort { $0.member.node < $1.member.node }
    }

    /// Forgets the discovered peers that have ended without sending a register that names them. A removed node can be
    /// discovered before its disk is retired, and would otherwise be missed for ever.
    func forgetEndedStrangers() {
        let register = self.roster.register
        let members = self.system.replica.membership
        let now = self.now
        self.roster.peers.removeAll { peer in
            let isStranger = register[peer.member.node] == nil && !members.names(peer.member.node)
            return isStranger && peer.run != 0 && !peer.isConnected && !peer.isThere(now: now)
        }
    }

    func mayJoin(_ peer: Peer) -> Bool {
        peer.isConnected && !peer.isUnreachable && !peer.isStale && self.now - peer.connectedAt >= Self.settledAfter
            && !self.runMemory.runs.isRetired(peer.member)
    }

    func endRestoration() {
        self.restoration = nil
        for at in self.roster.peers.indices { self.sendLogReport(to: at) }
        self.effects.events.append(.restorationEnded)
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.rollback == nil || !self.identity.isProven, "an old copy of a disk is proven")
        try require(
            !self.identity.isProven || self.runMemory.runs.isComplete, "a proven node has forgotten its peers' runs")
        try require(self.runMemory.durableVersion <= self.runMemory.version, "the file of runs is ahead of memory")
    }
}

/// A disk that is an older copy of itself has forgotten votes and entries. Its node takes no part in any group, keeps its files,
/// and asks the other voters about their disks:
///
/// | the reports show | then |
/// |---|---|
/// | a majority whose disks are sound | they have everything: this disk is set aside, and the node joins as a new member |
/// | no such majority, and every voter is present | the cluster continues from each group's most advanced log (`Recoverer`) |
/// | neither | it waits, until a voter returns or an operator accepts the loss |
///
/// Without the wait, restoring all disks from copies of different moments would leave only the newest one, which is no majority.
extension DiskProof {
    private static let reportInterval = Nanoseconds.milliseconds(100)
    /// How many run numbers are skipped after a restoration. Logs may hold sessions of runs that every surviving memory
    /// has forgotten, and the new run must be later than those.
    private static let runMargin: Run = 1024

    /// A peer remembers a start that this disk does not have.
    private func foundRollback(seenBy node: NodeID, _ runs: PeerRuns) {
        let me = self.configuration.me
        let mayBeReplaced =
            self.identity.isProven && self.roster.presence.mayHaveBeenReplaced(now: self.now)
            && runs.latestRun(of: me.node) > self.configuration.run
        // An empty or retired disk has nothing to restore from, and a process that may have been replaced must not act
        // on files that another one uses.
        guard !self.identity.beganEmpty, !runs.isRetired(me), !mayBeReplaced else {
            return self.loseDisk(seenBy: node, runs)
        }
        // The forgotten starts are saved, so that a restart among nodes that do not know of them still finds the
        // rollback.
        for mark in runs[me]?.marks ?? [] where !self.configuration.history.covers(mark) {
            if self.runMemory.runs.add(me, mark) { self.runMemory.changed() }
        }
        guard self.rollback == nil else { return }
        self.rollback = Rollback(seenBy: node)
        self.identity.doubt()
        for group in self.table.wakeAll() { group.replica.abstain(true) }
        for at in self.roster.peers.indices { self.roster.peers[at].owesVersion = self.runMemory.version }
        // If this node leads, other old copies have elected it. It starts again, because a new run leads nothing.
        if self.table.groups.contains(where: \.isLeader) {
            self.identity.lose()
            self.effects.events.append(.runBehind(self.configuration.run))
        }
    }

    /// At startup, resumes a rollback or restoration that an earlier run has found or decided.
    func resumeRollback() {
        let me = self.configuration.me
        if !self.runMemory.runs.knows(me, as: self.configuration.history) { self.rollback = Rollback(seenBy: me.node) }
        for member in self.restoration?.absent ?? [] { self.retire(member) }
    }

    // MARK: Reports

    private var diskLogs: [DiskLog] {
        let me = self.configuration.me
        let open = self.table.groups.map { group in
            DiskLog(group: group.id, holder: me, position: group.durableEnd, era: group.replica.term.era)
        }
        // Groups that are not open yet are reported from the journal, because the catalog shows most groups only when
        // it has a leader.
        let waiting = self.table.recovered.values.filter { !$0.isDropped }.sorted { $0.group < $1.group }.map { group in
            DiskLog(
                group: group.group, holder: me, position: LogPosition(term: group.end.term, index: group.end.index),
                era: group.hardState.term.era)
        }
        return open + waiting
    }

    func sendLogReport(to at: Int) {
        guard self.roster.peers[at].isConnected, self.roster.peers[at].version >= Feature.recovery.version else {
            return
        }
        let state: LogReport.State =
            if let rollback {
                rollback.isLossAccepted ? .acceptsLoss : .rolledBack
            } else {
                self.identity.isProven ? .sound : .unproven
            }
        let report = LogReport(
            state, members: self.system.replica.membership, membersIndex: self.system.replica.membershipIndex,
            logs: self.diskLogs, restoration: self.restoration)
        self.effects.messages.append((self.roster.peers[at].member.node, .logReport(report)))
    }

    func receive(_ report: LogReport, fromPeer at: Int) {
        self.roster.peers[at].logReport = report
        guard self.rollback != nil else {
            // The report must follow this node's memory of runs, which may show that another disk went back too.
            if report.isRolledBack, self.roster.peers[at].owesVersion == nil { self.sendLogReport(to: at) }
            return
        }
        self.roster.noteMembers(report.members, at: report.membersIndex)
        if report.state == .acceptsLoss { self.rollback!.isLossAccepted = true }
        for member in report.restoration?.absent ?? [] where member != self.configuration.me { self.retire(member) }
        self.superviseRollback()
    }

    // MARK: Deciding

    /// The peer on the voter's node, whichever disk it has now, if it is present and has reported.
    private func reportingPeer(for voter: MemberID) -> Peer? {
        self.roster.peers.first {
            $0.member.node == voter.node && $0.isConnected && !$0.isSuspected && $0.logReport != nil
        }
    }

    /// The state that the voter reports, or nil if its disk is gone, has gone back, or has not reported.
    private func intactState(of voter: MemberID) -> LogReport.State? {
        guard let peer = self.reportingPeer(for: voter), peer.member == voter, let report = peer.logReport,
            self.runMemory.runs.knows(voter, as: peer.history), !report.isRolledBack, report.restoration == nil
        else { return nil }
        return report.state
    }

    private var absentVoters: [MemberID] {
        let voters = self.table.systemMembers.voters + self.table.systemMembers.outgoing
        return Set(voters).sorted().filter {
            $0.node != self.configuration.me.node && self.reportingPeer(for: $0) == nil
                && !self.runMemory.runs.isRetired($0)
        }
    }

    /// Whether the voter is present with its own disk, even if that is an older copy.
    private func hasOwnDisk(_ voter: MemberID) -> Bool {
        voter == self.configuration.me
            || self.hasReportedOwnDisk(voter)
    }

    private func hasReportedOwnDisk(_ voter: MemberID) -> Bool {
        guard let peer = self.reportingPeer(for: voter), peer.member == voter else { return false }
        // A stale disk that does not report a rollback is an empty one under the old name.
        return peer.logReport!.isRolledBack || !peer.isStale
    }

    func superviseRollback() {
        guard let rollback = self.rollback, !self.identity.isLost else { return }
        let me = self.configuration.me
        let voters = self.table.systemMembers
        if rollback.askedAt.map({ self.now - $0 >= Self.reportInterval }) ?? true {
            self.rollback!.askedAt = self.now
            for at in self.roster.peers.indices where self.roster.peers[at].owesVersion == nil {
                self.sendLogReport(to: at)
            }
        }
        let cannotAsk = self.roster.peers.contains { $0.isConnected && $0.version < Feature.recovery.version }
        if cannotAsk || Quorum.decides(voters, { self.intactState(of: $0) == .sound }) {
            return self.loseDisk(seenBy: rollback.seenBy, self.runMemory.runs)
        }
        let absent = self.absentVoters
        // An absent voter may have the most advanced log, so only an operator can decide to go on without it.
        guard absent.isEmpty || rollback.isLossAccepted, voters.voters.contains(me) else {
            return self.sayThatItWaits()
        }
        // Nothing is restored while a majority's disks are intact: those nodes are only starting, and will be sound in
        // a moment.
        guard !Quorum.decides(voters, { self.intactState(of: $0) != nil }) else { return self.sayThatItWaits() }
        // Without a majority that has its own disks, old or not, the groups could elect nobody.
        guard Quorum.decides(voters, self.hasOwnDisk) else { return self.sayThatItWaits() }

        let reports = voters.voters.filter { $0 != me && self.hasOwnDisk($0) }.map {
            ($0, self.reportingPeer(for: $0)!)
        }
        let restored = reports.filter { self.intactState(of: $0.0) == nil }.map(\.0)
        let restoration = Restoration(
            logs: self.diskLogs + reports.flatMap(\.1.logReport!.logs), restored: (restored + [me]).sorted(),
            absent: absent)
        self.identity.lose()
        self.effects.events.append(
            .diskRestored(restoration, after: self.runMemory.runs.latestRun(of: me.node) + Self.runMargin))
    }

    private func sayThatItWaits() {
        guard !self.rollback!.hasSaidThatItWaits, self.now - self.turn.startedAt >= .seconds(3) else { return }
        self.rollback!.hasSaidThatItWaits = true
        self.effects.events.append(.rollbackWaits)
    }

    // MARK: The operator

    /// Nil unless this node waits because its disk went back.
    package var rollbackStatus: RollbackStatus? {
        guard self.rollback != nil else { return nil }
        return RollbackStatus(
            absent: self.absentVoters.map(\.node),
            mayContinue: Quorum.decides(self.table.systemMembers, self.hasOwnDisk))
    }

    /// Continues without the absent voters, and without whatever only they have.
    package func acceptLoss() {
        guard self.rollback != nil else { return }
        self.rollback!.isLossAccepted = true
        self.rollback!.askedAt = nil
    }
}

extension Group {
    /// Where the group's log would end after a power cut.
    var durableEnd: LogPosition {
        let index = self.replica.persistedIndex
        return self.replica.term(at: index).map { LogPosition(term: $0, index: index) }
            ?? LogPosition(term: self.replica.lastTerm, index: self.replica.lastIndex)
    }
}
