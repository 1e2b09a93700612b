package import Replication

/// Chooses the next copy to move. A move lowers one of three figures, and raises none before it: its group's crowding in zones,
/// the sum of the squares of the nodes' shards of its space, and that of all their copies. So balancing ends.
package struct CopyPlanner: Sendable {
    package struct Node: Sendable {
        package var id: NodeID
        package var zone: Zone
        /// Bytes that it may still be given; nil if it takes no copy.
        package var room: Int?
        package var diskRoom = Int.max

        package init(_ id: NodeID, zone: Zone, room: Int?) {
            self.id = id
            self.zone = zone
            self.room = room
        }
    }

    package struct Group: Sendable {
        package var id: GroupID
        package var wanted: [NodeID]
        /// In memory.
        package var bytes: Int
        package var diskBytes = 0
        /// Shared by the shards of a cache.
        package var parent: GroupID
        package var leader: NodeID?
        /// An operator chose its leader, whose copy therefore moves only to a better zone.
        package var isHeld = false
        /// The nodes that are gaining or losing a copy of it.
        package var moving: [NodeID] = []

        package init(_ id: GroupID, wanted: [NodeID], bytes: Int, leader: NodeID?) {
            self.id = id
            self.parent = id
            self.wanted = wanted
            self.bytes = bytes
            self.leader = leader
        }
    }

    package struct Move: Equatable, Sendable {
        package var group: GroupID
        package var from: NodeID
        package var to: NodeID
    }

    /// Those that are present.
    package var nodes: [Node]
    package var groups: [Group]

    package init(nodes: [Node], groups: [Group]) {
        self.nodes = nodes
        self.groups = groups
    }

    /// Nil if no move helps, or the best has to wait: a node takes part in one at a time, and a lesser move in the meantime might
    /// have to be undone. O(groups x nodes).
    ///
    /// - Parameter leastGap: how many more copies the giver must have than the taker.
    package func nextMove(leastGap: Int = 2) -> Move? {
        var load: [NodeID: Int] = [:]
        var shards: [GroupID: [NodeID: Int]] = [:]
        for group in self.groups {
            for node in group.wanted {
                load[node, default: 0] += 1
                shards[group.parent, default: [:]][node, default: 0] += 1
            }
        }
        let present = Set(self.nodes.map(\.id))
        let movable = self.groups.filter { $0.leader != nil && present.isSuperset(of: $0.wanted) }
        let busy = Set(movable.flatMap(\.moving))
        var best: (move: Move?, rank: MoveRank)?
        for group in movable {
            let takers = self.nodes.filter {
                !group.wanted.contains($0.id) && $0.room ?? -1 >= group.bytes && $0.diskRoom >= group.diskBytes
            }
            guard !takers.isEmpty else { continue }
            let givers = self.nodes.filter { group.wanted.contains($0.id) }
            let own = shards[group.parent] ?? [:]
            for giver in givers {
                let others = givers.filter { $0.id != giver.id }.map(\.zone)
                let crowding = giver.zone.crowding(beside: others)
                let leads = giver.id == group.leader
                for taker in takers {
                    let relief = crowding - taker.zone.crowding(beside: others)
                    let gap = load[giver.id, default: 0] - load[taker.id, default: 0]
                    let ownGap = own[giver.id, default: 0] - own[taker.id, default: 0]
                    let isMoreEven = ownGap > 1 || ownGap == 1 && gap >= leastGap
                    guard relief > 0 || relief == 0 && isMoreEven && !(leads && group.isHeld) else { continue }
                    let isFree = group.moving.isEmpty && !busy.contains(giver.id) && !busy.contains(taker.id)
                    let rank = MoveRank(
                        relief: relief, shardGap: ownGap, copyGap: gap, isFree: isFree, movesLeader: leads,
                        bytes: group.bytes + group.diskBytes)
                    if let best, best.rank >= rank { continue }
                    best = (isFree ? Move(group: group.id, from: giver.id, to: taker.id) : nil, rank)
                }
            }
        }
        return best?.move
    }
}

/// The highest is the best move.
private struct MoveRank: Comparable {
    /// By how much the group's crowding in zones falls.
    var relief: Int
    /// How many more shards of the same cache, and copies in all, the giver has than the taker.
    var shardGap: Int
    var copyGap: Int
    /// It can begin now.
    var isFree: Bool
    var movesLeader: Bool
    var bytes: Int

    static func < (a: Self, b: Self) -> Bool {
        if a.relief != b.relief { return a.relief < b.relief }
        if a.shardGap != b.shardGap { return a.shardGap < b.shardGap }
        if a.copyGap != b.copyGap { return a.copyGap < b.copyGap }
        if a.isFree != b.isFree { return b.isFree }
        if a.movesLeader != b.movesLeader { return a.movesLeader }
        return a.bytes > b.bytes
    }
}
