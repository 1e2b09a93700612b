import Catalog
import NodeCore
import Replication

/// Which nodes and groups the cluster has now.
extension World {
    /// The cluster's nodes; machines outside of it wait.
    var present: [SimulatedNode] { self.changes == nil ? self.nodes : self.nodes.filter { !$0.isOutside } }

    /// Those that are to vote.
    var voting: [SimulatedNode] {
        guard let register = self.changes?.register, register.version > 0 else { return self.present }
        return self.present.filter { register.wants($0.founder.node) }
    }

    /// The serving leader of `default`, if all nodes are awake.
    var undisturbedLeader: SimulatedNode? {
        self.present.allSatisfy(\.isAwake) ? self.present.first { $0.servedTerm != nil } : nil
    }

    func holders(of group: GroupID) -> [SimulatedNode] { self.present.filter { $0.core?.inspect(group) != nil } }

    func anyNode(_ draw: inout Random) -> SimulatedNode { self.present[Int(draw.below(UInt64(self.present.count)))] }

    /// Two different nodes; nil where there is but one.
    func anyPair(_ draw: inout Random) -> (SimulatedNode, SimulatedNode)? {
        let node = self.anyNode(&draw)
        let others = self.present.filter { $0 !== node }
        guard !others.isEmpty else { return nil }
        return (node, others[Int(draw.below(UInt64(others.count)))])
    }

    /// The groups that all nodes are to have in the end: nil while a node has others.
    var groupsOfAll: [GroupID]? {
        guard self.placed == nil else { return self.firstGroupsOfAll }
        let groups = self.present.map { $0.core?.groupStatus.map(\.id) ?? [] }
        guard let spaces = self.present[0].core?.spaces, groups.allSatisfy({ $0 == groups[0] }),
            groups[0].count == spaces.count + 1
        else { return nil }
        return groups[0]
    }

    /// The first groups, and those of the spaces that the newest catalog has: a disk that was lost may be made good in `default`
    /// long before it is in a space that was made later.
    var livingGroups: [GroupID] {
        self.firstGroupsOfAll
            + self.newestSpaces.filter { $0.placement == nil && $0.group.id != .default }.map(\.group.id)
    }

    /// The system group, and `default` unless that is placed.
    var firstGroupsOfAll: [GroupID] { self.newestSpaces.first?.placement == nil ? Self.groups : [.system] }

    /// A catalog that is being made anew keeps its index, and is empty.
    var newestSpaces: [Space] {
        self.nodes.compactMap(\.core).filter { $0.inspect(.system)?.hasState == true }.max {
            $0.inspect(.system)?.applied ?? 0 < $1.inspect(.system)?.applied ?? 0
        }?
        .spaces ?? []
    }

    /// Whether these count in a group and no others do, but for who may not leave, as fewer copies than are needed would stay.
    func counts(_ members: [MemberID], in group: GroupID, by core: NodeCore) -> Bool {
        guard let voters = core.inspect(group)?.voters.sorted() else { return false }
        return voters == members
            || members.allSatisfy(voters.contains) && voters.count <= core.table.copies(of: group)?.needed ?? 0
    }

    /// Whose log is held.
    var loadedGroup: GroupID { self.database?.group ?? .default }
}
