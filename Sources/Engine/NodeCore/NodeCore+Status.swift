package import Catalog
import Formats
import PageStore
package import Replication

/// A group as this node sees it.
package struct GroupStatus: Sendable {
    package var id: GroupID
    package var strategy: Strategy
    package var role: Role
    package var term: Term
    package var leader: NodeID?
    package var commit: LogIndex
    package var applied: LogIndex
    package var last: LogIndex
    package var isRecovering: Bool
}

/// A space as this node sees it, with a copy or without.
package struct SpaceStatus: Sendable {
    /// The strategy in effect, even while the space is changing to another.
    package var strategy: Strategy
    package var leader: NodeID?
    package var members: Membership
    /// Nil where no copy has told.
    package var size: StateSize?
}

package struct PeerStatus: Sendable {
    package var node: NodeID
    package var isUp: Bool
    /// The run of the present or last connection, or 0 before the first.
    package var run: Run
    /// The highest version that the peer's program knows, or 0 before the first connection.
    package var version: UInt16
    /// The peer's match index in the default group if this node leads it, and otherwise 0.
    package var matchIndex: LogIndex
}

extension NodeCore {
    package var groupStatus: [GroupStatus] {
        self.table.groups.map { group in
            GroupStatus(
                id: group.id, strategy: group.replica.strategy, role: group.replica.role, term: group.replica.term,
                leader: group.replica.leader?.node,
                commit: group.replica.commitIndex, applied: group.appliedIndex, last: group.replica.lastIndex,
                isRecovering: self.isRecovering(group))
        }
    }

    /// Whether this node's copy lacks data, or has yet to get the vote that it should have.
    private func isRecovering(_ group: Group) -> Bool {
        if !group.isSound || group.copying != nil || self.contents.lacksContents(of: group.id) { return true }
        if group.replica.committedMembership.voters.contains(self.configuration.me) { return false }
        // A spare, a drained node and a copy that is to go are not meant to vote. And a space without a leader cannot
        // give a vote, so waiting for one would keep the node recovering for as long as others are away.
        let expectsNoVote =
            self.roster.register.isAside(self.configuration.me.node) || group.isLeaving || self.table.isStranded(group)
        return !expectsNoVote
    }

    package var peerStatus: [PeerStatus] {
        let led = self.table.wake(.default).flatMap { $0.isLeader ? $0 : nil }
        return self.roster.peers.map { peer in
            PeerStatus(
                node: peer.member.node, isUp: peer.isConnected && !peer.isSuspected, run: peer.run,
                version: peer.version,
                matchIndex: led?.replica.matchIndex(of: peer.member) ?? 0)
        }
    }

    /// Whether so many voters are within reach that each group that votes on all nodes can decide.
    package var reachesMajority: Bool {
        self.table.groups.allSatisfy { group in
            // Appointed and placed groups can lack their own majority while the cluster has one, so they are left out.
            group.replica.strategy.isAppointed || group.placement != nil
                || Quorum.decides(group.replica.membership) { member in
                    member == self.configuration.me
                        || self.roster.peers.contains { $0.member == member && $0.isConnected && !$0.isSuspected }
                }
        }
    }
}

extension NodeCore {
    /// Each node of the register: in how many groups of spaces it votes, follows without a vote, and leads.
    package var roles: [(node: NodeRegister.Node, votes: Int, follows: Int, leads: Int)] {
        let spaces = self.table.spaces.map(self.table.status)
        return self.roster.register.nodes.map { node in
            (
                node,
                spaces.count { $0.members.voters.contains { $0.node == node.node } },
                spaces.count { $0.members.learners.contains { $0.node == node.node } },
                spaces.count { $0.leader == node.node }
            )
        }
    }

    /// What its state takes on a node's disk: a database's pages, or the last snapshot and the log since. A node without
    /// a copy goes by the size of the state.
    package func diskBytes(of id: GroupID) -> Int? {
        guard self.table.guests[id] == nil, let group = self.table.groups[id] else {
            return self.table.guests[id]?.size?.bytes
        }
        let contents = self.contents.contentsProgress(of: id)?.diskBytes ?? 0
        return group.paged?.size ?? group.checkpoint.durableSize + group.replica.logBytes + contents
    }

    /// The state from which this node's clients are answered, for use on the core loop. It is a new object after a
    /// rebuild, and an empty one if another node answers the clients.
    package func machine(of id: GroupID) -> (any StateMachine)? { self.table.entrance(id)?.machine }

    /// - Parameter withOwn: also lists what only this node knows, for example because no majority can write the ledger.
    package func incidents(withOwn: Bool = false, latest: Int = .max) -> [Incident] {
        self.catalog.incidents(
            latest: latest, in: withOwn ? self.reporter.ownView : nil, present: self.reporter.present,
            walLosses: self.book.supervised.mapValues(\.losses))
    }

    package func incidentsJSON(withOwn: Bool = false, latest: Int = .max) -> [UInt8] {
        self.catalog.json(of: self.incidents(withOwn: withOwn, latest: latest))
    }

    /// Whether a read here shows how far this node's own copy is.
    package func answersFromCopy(_ id: GroupID) -> Bool { self.table.guests[id] == nil }

    package func appliedIndex(of id: GroupID) -> LogIndex? { self.table.wake(id)?.appliedIndex }

    /// Unlike `machine(of:)`, it does not wake the group. Nil if the state is in doubt.
    package func appliedState(of id: GroupID) -> (any StateMachine)? {
        self.table.groups[id].flatMap { $0.hasState && $0.isSound ? $0.machine : nil }
    }

    /// How far the clock of a cache that this node leads is ahead of a majority's, in nanoseconds. Nil if it is right.
    package func clockAhead(of id: GroupID) -> Int64? { self.table.groups[id].flatMap(self.peerWatch.clocks.error) }

    /// Whether some log is near its limit because the disk takes no snapshots.
    package var failsSnapshots: Bool { self.table.groups.contains { $0.bound.isStuck && $0.bound.failures > 0 } }

    /// What a cache with a quota cannot evict. Nil without a copy here, or if it never evicts.
    package func pinnedBytes(of id: GroupID) -> Int? {
        guard self.answersFromCopy(id), let use = self.memory.memoryUse(of: id) else { return nil }
        return use.quota != nil && use.policy != .noEviction ? use.pinned : nil
    }

    /// Whether a space refuses writes that add data, or has lately done so here and has little more room now.
    package func isFull(_ id: GroupID) -> Bool {
        guard let group = self.table.groups[id], let paged = group.paged else {
            return self.contents.contentsProgress(of: id)?.refusesWrites == true
        }
        return self.disks.isFull(group, paged)
    }
}
