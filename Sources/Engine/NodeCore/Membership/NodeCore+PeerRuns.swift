import Catalog
import Formats
package import Replication

/// Whether this node's disk is the one that made its promises.
///
/// A run is *noted* by a peer when the peer has it in its file. A peer notes the run only of a disk whose history has
/// all that the peer noted before. Before a node votes, acknowledges or opens a session in a run, enough others have
/// noted that run and told what they remember (`considerProof`). So, of any later start from an older copy of its disk,
/// or from an empty one, one of those that it must hear from does not note it, and tells it why:
///
/// 1. B votes in its run 5, which A has noted. B's disk is replaced by a copy of its run 3.
/// 2. B starts as run 4. A tells it of run 5: B is lost, and takes a new incarnation.
/// 3. Had A noted run 5 in memory alone, and lost its power, B would vote again in a term in which it has voted.
extension NodeCore {
    /// What is remembered of others' runs, for a hello to be judged by.
    package func isRetired(_ member: MemberID) -> Bool { self.runMemory.runs.isRetired(member) }

    package var refusesToFound: Bool { self.identity.refusesToFound }

    /// Whether any group counts this node's incarnation as a voter.
    var isMember: Bool {
        let me = self.configuration.me
        return self.groups.contains {
            $0.replica.membership.voters.contains(me) || $0.replica.membership.outgoing.contains(me)
        }
    }

    // MARK: Noting

    /// A member has connected: what it shows of its disk's starts is compared with what is known, and noted.
    func meet(_ at: Int, with history: RunHistory) {
        let member = self.peers[at].member
        self.peers[at].history = history
        self.peers[at].isStale = !self.runMemory.runs.knows(member, as: history)
        if !self.peers[at].isStale, self.runMemory.runs.note(member, history.last) { self.runMemory.changed() }
        // It hears what we know in either case.
        self.peers[at].owesVersion = self.runMemory.version
        if self.runMemory.runs.isRetired(member) { self.effects.events.append(.retiredPeer(member)) }
    }

    /// A peer's memory has come: of this node's own disk among others.
    func receiveRuns(_ runs: PeerRuns, from at: Int) {
        guard !self.identity.isLost else { return }
        let me = self.configuration.me
        for known in runs.members where known.member != me { self.learn(known) }
        if !runs.knows(me, as: self.configuration.history) {
            return self.foundRollback(seenBy: self.peers[at].member.node, runs)
        }
        let others = runs.members.filter { $0.member.node == me.node && $0.member != me }
        // Somebody was here before, under this number.
        if self.identity.isNewborn, !others.isEmpty { return self.loseDisk(seenBy: self.peers[at].member.node, runs) }
        if !self.isMember, others.contains(where: { ($0.marks.last?.run ?? 0) >= self.configuration.run }) {
            self.identity.lose()
            return self.effects.events.append(.runBehind(self.runMemory.runs.latestRun(of: me.node)))
        }
        self.peers[at].hasNoted = runs[me]?.marks == [self.configuration.history.last]
        self.peers[at].isIntroduced = true
        self.peers[at].remembersAll = runs.isComplete
        self.peers[at].heardVersion = self.runMemory.version
    }

    /// Somebody else's knowledge of a member. Of one that has shown its history here, only what that does not have is
    /// news: then its disk is an old copy; or, where the start is a later one, our connection leads to a process that is
    /// gone.
    private func learn(_ known: MemberRuns) {
        let at = self.peers.firstIndex { $0.member == known.member && !$0.history.marks.isEmpty }
        for mark in known.marks {
            if let at, self.peers[at].history.covers(mark) { continue }
            guard self.runMemory.runs.add(known.member, mark) else { continue }
            self.runMemory.changed()
            guard let at else { continue }
            if mark.run <= self.peers[at].history.last.run { self.peers[at].isStale = true }
            self.peers[at].owesVersion = self.runMemory.version
        }
        if known.isRetired { self.retire(known.member) }
    }

    func retire(_ member: MemberID) {
        guard self.runMemory.runs.retire(member) else { return }
        self.runMemory.changed()
        for at in self.peers.indices where self.peers[at].member == member {
            self.peers[at].isStale = true
            self.peers[at].owesVersion = self.runMemory.version
            if self.peers[at].isConnected { self.effects.events.append(.retiredPeer(member)) }
        }
    }

    /// A replica's committed entries are not the group's leader's: older copies of disks were restored.
    ///
    /// 1. Nodes 1, 2 and 3 are copied one after the other, while they serve, and all copies are restored.
    /// 2. 1 and 2 go on from what they have, and write. 3 has a later state: its disk will never fit in again.
    ///
    /// So the history that a majority has is the group's, be the odd one its follower or its leader. What is on that disk is
    /// put aside whole, for a person who wants it.
    func judgeContradiction(in group: Group, with member: MemberID) {
        let term = group.replica.term
        guard group.isLeader else {
            guard group.replica.leader == member else { return }
            return self.effects.messages.append((member.node, .contradiction(group: group.id, term: term)))
        }
        if group.contradicting.term != term { group.contradicting = (term, []) }
        group.contradicting.members.insert(member)
        if Quorum.decides(group.replica.membership, { group.contradicting.members.contains($0) }) {
            self.loseDisk(seenBy: member.node, self.runMemory.runs)
        } else if group.replica.hasCommittedInTerm {
            self.effects.messages.append((member.node, .contradiction(group: group.id, term: term)))
        }
    }

    /// What this node promised is forgotten: it must not go on under its name. Of one that was at work already, and is told of
    /// a later run, another process has taken the place. Its disk is retired where the node was removed while it was cut off; but
    /// also where a space went on without it, and then it stays.
    func loseDisk(seenBy node: NodeID, _ runs: PeerRuns) {
        let me = self.configuration.me
        if self.identity.isProven, runs.latestRun(of: me.node) > self.configuration.run { return self.end(.superseded) }
        // Also after a start: the first peer that it reaches may know of the retired disk, and not yet that the node is gone.
        if runs.isRetired(me), self.register.isLeaving(me.node) { return self.end(.removed) }
        self.identity.lose()
        for group in self.wakeAll() { group.replica.abstain(true) }
        self.identity.doubt()
        self.effects.events.append(
            .diskLost(
                seenBy: node,
                after: max(
                    runs.latestRun(of: self.configuration.me.node),
                    self.runMemory.runs.latestRun(of: self.configuration.me.node), self.configuration.run)))
    }

    // MARK: The file

    /// The file holds what `effects.peerRuns` asked for under this number.
    package func peerRunsDurable(_ version: UInt64) {
        self.runMemory.written(version)
        self.effects.wantsTurn = true
    }

    /// It could not be written: peers whose runs are not noted are not counted, nor told anything.
    package func peerRunsFailed(_ version: UInt64) { self.runMemory.failed(version, now: self.now) }

    /// Once a turn: what is new goes to the file; what is there, to the peers.
    func settleRuns() {
        // Founders wait for all others to note their runs, so one that refuses keeps the rest from founding too.
        guard !self.identity.isLost, !self.identity.refusesToFound else { return }
        self.considerProof()
        for at in self.peers.indices where self.peers[at].isConnected {
            guard let owed = self.peers[at].owesVersion, owed <= self.runMemory.durableVersion else { continue }
            self.peers[at].owesVersion = nil
            var runs = self.runMemory.durable
            // A disk that went back has forgotten other nodes' runs too.
            if self.rollback != nil { runs.isComplete = false }
            self.effects.messages.append((self.peers[at].member.node, .runs(runs)))
        }
        if let write = self.runMemory.takeWrite(now: self.now) { self.effects.peerRuns = write }
    }

    /// Counts who has noted this run. Of n voters of the system group, and of those before them while these change:
    ///
    /// - A node that is born with its cluster, on an empty disk, waits for *all* others. Nothing tells it from one whose
    ///   disk was wiped but what others remember, and any one of them may be the only one who does: B is wiped and
    ///   meets C, which was never there before; A, which knows of B, is away.
    /// - A node whose memory of others is not complete (a new disk; a file that cannot be read) first hears from a
    ///   majority whose memory is, itself not counted: what it noted of some other's run before, one of them noted too.
    ///   Or from all others, whatever they remember: more than all of it there is not.
    /// - Else a majority, itself included, of those whose memory is complete.
    private func considerProof() {
        guard !self.identity.isProven, self.rollback == nil, !self.waitsForStrangers else { return }
        let me = self.configuration.me.node
        let heard = self.peers.filter { $0.hasNoted && $0.heardVersion <= self.runMemory.durableVersion }
        let full = heard.filter(\.remembersAll).map(\.member.node)
        let voters = self.systemMembers
        if !self.runMemory.runs.isComplete {
            guard
                heard.count == self.peers.count
                    || (!self.identity.isNewborn && Quorum.decides(voters) { $0.node != me && full.contains($0.node) })
            else { return }
            self.runMemory.runs.isComplete = true
            self.runMemory.changed()
            // Those who count only whole memories hear it.
            for at in self.peers.indices { self.peers[at].owesVersion = self.runMemory.version }
        } else {
            guard Quorum.decides(voters, { $0.node == me || full.contains($0.node) }) else { return }
        }
        self.identity.prove()
        for group in self.wakeAll() {
            group.replica.abstain(false)
            group.replica.awaitAllVoters(until: self.now + self.configuration.startGrace)
        }
        self.effects.wantsTurn = true
    }

    /// Of a cluster that was born with one node, this is the first, and its disk is empty. Others may have joined since:
    ///
    /// 1. The cluster has grown to three nodes. Node 1's disk is replaced by an empty one, formatted from the first seed.
    /// 2. By that seed node 1 is alone, and would take writes as another cluster of the same name.
    ///
    /// They send their beats to it, so a second is enough to hear of them (`discover`).
    private var waitsForStrangers: Bool {
        self.identity.isNewborn && self.peers.isEmpty && self.now - self.startedAt < .seconds(1)
    }

    /// Says once, after a while, for whom it waits.
    func considerPatience() {
        guard !self.identity.isProven, self.rollback == nil, self.now - self.startedAt > .seconds(5),
            self.identity.takeWarning()
        else { return }
        let missing = self.peers.filter { !$0.hasNoted }.map(\.member.node)
        self.effects.events.append(.unproven(missing: missing, isNewborn: self.identity.isNewborn))
    }

    // MARK: Incarnations that are gone

    /// Has the catalog retire those that committed memberships named once and no group names any more. Only who leads the
    /// system group says so, and only while it sees every group that there is:
    ///
    /// 1. Node 5 keeps no copy of the spaces that node 4 keeps, and no group of its own names node 4 any more.
    /// 2. Did it conclude that node 4's disk is gone, it would tell all others, and a healthy disk would be refused for ever.
    func considerRetirements() {
        for group in self.groups where self.hasAdvanced(group) {
            let committed = group.replica.committedMembership
            guard committed != group.checkedMembership else { continue }
            group.checkedMembership = committed
            group.namedMembers.formUnion(committed.all)
            self.departures.mayRetire = true
        }
        let system = self.wake(.system)!
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState else { return }
        if self.register.version > 0, self.seesAllGroups { self.considerForgetting(system) }
        guard self.departures.mayRetire, self.seesAllGroups else { return }
        self.departures.mayRetire = false
        var named = Set(self.catalog.spaces.spaces.flatMap { $0.placement?.members.all ?? [] })
        for group in self.groups {
            named.formUnion(group.replica.committedMembership.all)
            named.formUnion(group.replica.membership.all)
        }
        for group in self.groups {
            for member in group.namedMembers.subtracting(named).sorted() {
                group.namedMembers.remove(member)
                guard !self.catalog.retired.contains(member), self.departures.retire(member) else { continue }
                CatalogCommand.retire(member).encoded().withUnsafeBytes {
                    system.origin.append($0, for: 0, now: self.now)
                }
                self.effects.wantsTurn = true
            }
        }
    }

    /// Of a placed space the catalog has the members.
    var seesAllGroups: Bool {
        self.catalog.spaces.spaces.allSatisfy { $0.placement != nil || self.groups[$0.group.id] != nil }
    }
}
