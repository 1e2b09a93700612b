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
    /// That it has now, also while it changes to another.
    package var strategy: Strategy
    package var leader: NodeID?
    package var members: Membership
    /// Nil where no copy has told.
    package var size: StateSize?
}

package struct PeerStatus: Sendable {
    package var node: NodeID
    package var isUp: Bool
    /// Of its present or last connection; 0 before the first.
    package var run: Run
    /// That its program knows; 0 before the first connection.
    package var version: UInt16
    /// Of the default group, where this node leads it; else 0.
    package var matchIndex: LogIndex
}

extension NodeCore {
    package var groupStatus: [GroupStatus] {
        self.groups.map { group in
            GroupStatus(
                id: group.id, strategy: group.replica.strategy, role: group.replica.role, term: group.replica.term,
                leader: group.replica.leader?.node,
                commit: group.replica.commitIndex, applied: group.appliedIndex, last: group.replica.lastIndex,
                isRecovering: !group.hasState || !group.replica.isWhole || self.lacksContents(of: group.id)
                    || !(group.replica.committedMembership.voters.contains(self.configuration.me)
                        || self.register.isAside(self.configuration.me.node) || group.isLeaving
                        || self.isStranded(group))
            )
        }
    }

    package var peerStatus: [PeerStatus] {
        let led = self.wake(.default).flatMap { $0.isLeader ? $0 : nil }
        return self.peers.map { peer in
            PeerStatus(
                node: peer.member.node, isUp: peer.isConnected && !peer.isSuspected, run: peer.run,
                version: peer.version,
                matchIndex: led?.replica.matchIndex(of: peer.member) ?? 0)
        }
    }

    /// Whether this node serves: it knows who leads each group, its run's sessions are open, its state is read back and
    /// its log is whole.
    package var isReady: Bool { self.groups.allSatisfy(self.isReady) }

    /// A placed space may be without its majority while the cluster has one: the others do not wait for it.
    private func isReady(_ group: Group) -> Bool {
        guard group.placement == nil else { return group.incoming?.machine == nil }
        return (group.origin.state == .open || (group.id > .default && group.origin.isEmpty)) && group.servedBy != nil
            && group.isSound
    }

    /// Whether a node that has started is to take clients: it is ready, but for spaces that wait for other nodes.
    ///
    /// 1. Node 1 alone counts in `carts`, and dies. Nobody leads that space; all others serve.
    /// 2. Nodes 2 and 3 are restarted, one after the other. Were they to wait for `carts`, nothing would be served any more.
    package var mayServe: Bool {
        self.groups.allSatisfy { self.isReady($0) || self.isStranded($0) || $0.halt != nil }
            && self.containment?.delaysService != true
    }

    /// Whether a node that has served still does, but for spaces that are between two primaries, or have none.
    package var isReadyForOthers: Bool {
        self.groups.allSatisfy { self.isReady($0) || ($0.replica.strategy.isAppointed && $0.unservedSince != nil) }
    }

    /// Longer than a fail-over takes, or the first connection after a start.
    private static let strandedAfter = Nanoseconds.seconds(1)

    /// Whether a space has no leader because nodes are away, while the cluster has its majority: nothing that this node could do
    /// mends that.
    func isStranded(_ group: Group) -> Bool {
        guard group.replica.strategy.isAppointed || group.placement != nil, group.incoming?.machine == nil,
            let since = group.unservedSince, self.now - since >= Self.strandedAfter
        else { return false }
        let voters = self.catalog.records.ofAppointed(group.id)?.counting ?? group.replica.membership.voters
        return self.isCatalogCurrent && voters.contains { !self.isUp($0.node) || self.isAway($0) }
    }

    /// Whether so many voters are within reach that each group that votes on all nodes can decide.
    package var reachesMajority: Bool {
        self.groups.allSatisfy { group in
            group.replica.strategy.isAppointed || group.placement != nil
                || Quorum.decides(group.replica.membership) { member in
                    member == self.configuration.me
                        || self.peers.contains { $0.member == member && $0.isConnected && !$0.isSuspected }
                }
        }
    }

    /// Asks for a hand-over of the group's leadership, here or at the leader; nil where nobody is known to lead.
    package func transfer(_ id: GroupID, to node: NodeID?) -> NodeID? {
        guard let group = self.entrance(id), let served = group.servedBy else { return nil }
        if let group = group.copy, group.isLeader {
            _ = group.replica.transfer(to: node, now: self.now, into: &group.effects)
        } else {
            self.effects.messages.append((served.leader, .transfer(group: id, to: node ?? NodeID(0))))
        }
        self.effects.wantsTurn = true
        return served.leader
    }
}

extension NodeCore {
    /// All spaces, as far as this node's copy of the catalog has them.
    package var spaces: [Space] { self.catalog.spaces.spaces }

    package func space(of group: GroupID) -> Space? { self.catalog.spaces[group] }

    /// Its shards, or the space alone.
    package func parts(of space: Space) -> [Space] { self.catalog.spaces.parts(of: space) }

    /// The catalog says that a group is gone. That it lacks one says nothing.
    package func hasDropped(_ group: GroupID) -> Bool { self.catalog.spaces.hasDropped(group) }

    /// Who votes in the system group: all nodes of the cluster.
    package var nodes: [MemberID] { self.wake(.system)!.replica.membership.voters }

    /// The newest voters of the system group that are known to be agreed, and a number that grows with each change of them.
    package var agreedNodes: (members: [MemberID], version: UInt64) {
        let system = self.wake(.system)!
        return (system.replica.committedMembership.voters.sorted(), system.replica.committedMembershipIndex + 1)
    }

    /// Each node of the register: in how many groups of spaces it votes, follows without a vote, and leads.
    package var roles: [(node: NodeRegister.Node, votes: Int, follows: Int, leads: Int)] {
        let spaces = self.spaces.map(self.status)
        return self.register.nodes.map { node in
            (
                node,
                spaces.count { $0.members.voters.contains { $0.node == node.node } },
                spaces.count { $0.members.learners.contains { $0.node == node.node } },
                spaces.count { $0.leader == node.node }
            )
        }
    }

    /// Whether the node runs with a new disk that has not yet taken its old one's place.
    package func isRefilling(_ node: NodeID, among members: Membership? = nil) -> Bool {
        let voters = (members ?? self.system.replica.membership).voters
        return self.isUp(node) && voters.contains { $0.node == node && self.isAway($0) }
    }

    package func status(of space: Space) -> SpaceStatus {
        let id = space.group.id
        let guest = self.guests[id]
        let group = guest == nil ? self.groups[id] : nil
        return SpaceStatus(
            strategy: self.catalog.records[id]?.strategy ?? space.strategy,
            leader: (group?.replica.leader?.node ?? guest?.host).flatMap { self.isUp($0) ? $0 : nil },
            members: group?.replica.committedMembership ?? self.members(of: id),
            size: group.map { StateSize(of: $0.machine) } ?? guest?.size)
    }

    /// What its state takes on a node's disk: a database's pages, or the last snapshot and the log since. A node without
    /// a copy goes by the size of the state.
    package func diskBytes(of id: GroupID) -> Int? {
        guard self.guests[id] == nil, let group = self.groups[id] else { return self.guests[id]?.size?.bytes }
        let contents = self.contentsProgress(of: id)?.diskBytes ?? 0
        return group.paged?.size ?? group.checkpoint.durableSize + group.replica.logBytes + contents
    }

    /// By the copy that answers here, else by the catalog.
    func members(of id: GroupID) -> Membership {
        self.guests[id]?.placement.members ?? self.groups[id]?.replica.membership ?? Membership(voters: [])
    }

    /// What this node's clients are answered from, to look at on the core loop: another object where the state is made anew, and
    /// an empty one where another node answers them.
    package func machine(of id: GroupID) -> (any StateMachine)? { self.entrance(id)?.machine }

    /// The faults that begin among the ledger's `latest` records.
    package func faults(latest: Int = .max) -> [DiagnosedFault] { self.catalog.faults(latest: latest) }

    /// - Parameter withOwn: also what this node alone knows of, as where no majority takes it into the ledger.
    package func incidentsJSON(withOwn: Bool = false, latest: Int = .max) -> [UInt8] {
        var out: [UInt8] = []
        self.catalog.incidentsJSON(
            into: &out, seenHere: withOwn ? self.incidents.unfinished : [], latest: latest,
            walLosses: self.supervised.mapValues(\.losses))
        return out
    }
}
