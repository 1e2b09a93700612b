import Catalog
import Formats
import NodeCore
import Replication
import Testing

/// Nodes that come and go, as stories.
@Suite struct RegisterTests {
    private func started(_ count: UInt32) -> CoreCluster {
        let cluster = CoreCluster(count)
        cluster.reach = [Set(1...9)]
        for node in 1...count { cluster.start(node) }
        #expect(cluster.run(.seconds(10)) { (1...count).allSatisfy { cluster.isReady($0) } })
        return cluster
    }

    private func vote(_ nodes: [UInt32], in cluster: CoreCluster) -> Bool {
        let members = nodes.map(cluster.member)
        return nodes.allSatisfy { node in
            [GroupID.system, .default].allSatisfy { cluster.voters(node, $0) == members }
        }
    }

    private func write(_ node: UInt32, _ key: String, _ client: ClientID, in cluster: CoreCluster) {
        cluster.submit(node, set: key, key, client: client)
        #expect(cluster.run(.seconds(5)) { cluster.replies[client] == ["+OK\r\n"] }, "\(key)")
    }

    @Test func aNodeJoinsAndCounts() {
        let cluster = self.started(3)
        self.write(1, "before", 1, in: cluster)
        cluster.join(4, by: 2)
        #expect(cluster.run(.seconds(20)) { self.vote([1, 2, 3, 4], in: cluster) && cluster.isReady(4) })
        #expect(cluster.value(4, "before") == "$6\r\nbefore\r\n")
        cluster.stop(1)
        self.write(4, "after", 2, in: cluster)
        // From here on it belongs to the cluster like any other, also after a start of all.
        cluster.stop(2, 3, 4)
        cluster.start(2, 3, 4)
        self.write(2, "again", 3, in: cluster)
    }

    @Test(arguments: [false, true]) func aNodeIsRemoved(isLeader: Bool) {
        let cluster = self.started(4)
        self.write(1, "before", 1, in: cluster)
        let leader = cluster.leaders()[0]
        let node = isLeader ? leader : leader % 4 + 1
        let others = (1...4).filter { $0 != node }
        #expect(cluster.change(.remove(NodeID(node)), by: others[0]) == nil)
        let isGone = cluster.run(.seconds(20)) {
            self.vote(others, in: cluster) && others.allSatisfy { cluster.cores[$0]!.register[NodeID(node)] == nil }
        }
        #expect(isGone && cluster.cores[node] == nil, "it has ended by itself")
        #expect(others.allSatisfy { !cluster.cores[$0]!.roster.isKnown(NodeID(node)) })
        cluster.stop(others[0])
        self.write(others[1], "after", 2, in: cluster)
        // Started again it is let in by nobody.
        cluster.start(node)
        #expect(!cluster.run(.seconds(5)) { cluster.isReady(node) })
    }

    @Test func oneThatIsDownOrNeverCameIsRemoved() {
        let cluster = self.started(4)
        cluster.stop(4)
        cluster.join(5, by: 1)
        cluster.stop(5)
        for node: UInt32 in [4, 5] {
            #expect(cluster.change(.remove(NodeID(node)), by: 1) == nil)
            #expect(cluster.run(.seconds(20)) { cluster.cores[1]!.register[NodeID(node)] == nil }, "\(node)")
        }
        #expect(self.vote([1, 2, 3], in: cluster))
    }

    @Test func oneGrowsToFiveAndShrinksToThree() {
        let cluster = self.started(1)
        self.write(1, "first", 1, in: cluster)
        for node: UInt32 in 2...5 {
            cluster.join(node, by: node - 1)
            #expect(
                cluster.run(.seconds(20)) { self.vote(Array(1...node), in: cluster) && cluster.isReady(node) },
                "\(node)")
        }
        for node: UInt32 in [1, 3] {
            #expect(cluster.change(.remove(NodeID(node)), by: 5) == nil)
            #expect(cluster.run(.seconds(20)) { cluster.cores[5]!.register[NodeID(node)] == nil }, "\(node)")
        }
        #expect(self.vote([2, 4, 5], in: cluster))
        #expect(cluster.value(4, "first") == "$5\r\nfirst\r\n")
        cluster.stop(2)
        self.write(5, "last", 2, in: cluster)
    }

    /// 1. The cluster was born with node 1 alone, and has three nodes now. Node 1 loses its disk.
    /// 2. It is formatted from the first seed, by which it is alone: it would take writes, and lose them.
    @Test func theFirstNodeIsNotBornAgain() {
        let cluster = self.started(1)
        for node: UInt32 in 2...3 {
            cluster.join(node, by: 1)
            #expect(cluster.run(.seconds(20)) { self.vote(Array(1...node), in: cluster) })
        }
        self.write(1, "precious", 1, in: cluster)
        cluster.stop(1)
        cluster.wipe(1)
        cluster.start(1)
        #expect(cluster.run(.seconds(20)) { self.vote([1, 2, 3], in: cluster) && cluster.isReady(1) })
        #expect(cluster.disks[1]!.lost.count == 1, "with a new disk")
        #expect(cluster.value(1, "precious") == "$8\r\nprecious\r\n")
    }

    /// Whoever is away while all others are replaced has to hear of their successors, and by whom it is to count.
    @Test func oneComesBackToOthers() {
        let cluster = self.started(3)
        self.write(1, "before", 1, in: cluster)
        cluster.stop(3)
        for node: UInt32 in 4...5 {
            cluster.join(node, by: 1)
            #expect(cluster.run(.seconds(20)) { cluster.voters(1).contains(cluster.member(node)) })
        }
        for node: UInt32 in [1, 2] {
            // Five vote, one is away: while the second goes three of four are there.
            #expect(cluster.change(.remove(NodeID(node)), by: 5) == nil)
            #expect(cluster.run(.seconds(20)) { cluster.cores[5]!.register[NodeID(node)] == nil }, "\(node)")
        }
        cluster.start(3)
        #expect(cluster.run(.seconds(20)) { self.vote([3, 4, 5], in: cluster) && cluster.isReady(3) })
        #expect(cluster.value(3, "before") == "$6\r\nbefore\r\n")
    }

    private func isForgotten(_ node: UInt32, at others: [UInt32], in cluster: CoreCluster) -> Bool {
        others.allSatisfy { cluster.cores[$0]!.register[NodeID(node)] == nil }
    }

    /// Whether it runs or not: its vote goes over in one change, so that at no time more are needed than are there.
    @Test(arguments: [false, true]) func aNodeIsReplaced(isDead: Bool) {
        let cluster = self.started(3)
        cluster.join(4, by: 1, as: .spare)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(4) })
        #expect(self.vote([1, 2, 3], in: cluster), "a spare has no vote")
        self.write(4, "before", 1, in: cluster)
        if isDead { cluster.stop(2) }
        #expect(cluster.change(.replace(NodeID(2), by: NodeID(4)), by: 1) == nil)
        var most = 0
        let isDone = cluster.run(.seconds(20)) {
            most = max(most, cluster.voters(1).count, cluster.voters(3).count)
            return self.vote([1, 3, 4], in: cluster) && self.isForgotten(2, at: [1, 3, 4], in: cluster)
        }
        #expect(isDone && cluster.cores[2] == nil)
        if isDead { #expect(most == 3) }
        cluster.stop(1)
        self.write(4, "after", 2, in: cluster)
    }

    @Test func aDrainedNodeMayBeStoppedAndVotesAgain() {
        let cluster = self.started(4)
        let node = cluster.leaders()[0]
        let others = (1...4).filter { $0 != node }
        #expect(cluster.change(.drain(NodeID(node), true), by: others[0]) == nil)
        #expect(cluster.run(.seconds(20)) { self.vote(others, in: cluster) })
        self.write(node, "through it", 1, in: cluster)
        cluster.stop(node)
        self.write(others[0], "without it", 2, in: cluster)
        cluster.start(node)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(node) } && self.vote(others, in: cluster))
        #expect(cluster.change(.drain(NodeID(node), false), by: others[0]) == nil)
        #expect(cluster.run(.seconds(20)) { self.vote([1, 2, 3, 4], in: cluster) })
        #expect(cluster.value(node, "without it") == "$10\r\nwithout it\r\n")
    }

    @Test func aSpareTakesALostNodesPlace() {
        let cluster = CoreCluster(5)
        cluster.replaceAfter = .seconds(5)
        cluster.reach = [Set(1...9)]
        cluster.start(1, 2, 3, 4, 5)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3, 4, 5) })
        cluster.join(6, by: 1, as: .spare)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(6) })
        // Two at once are a switch, not two disks.
        cluster.stop(4, 5)
        cluster.run(.seconds(20))
        #expect(self.vote([1, 2, 3], in: cluster) == false && cluster.voters(1).count == 5)
        cluster.start(4)
        let began = cluster.now
        #expect(cluster.run(.seconds(12)) { self.vote([1, 2, 3, 4, 6], in: cluster) })
        #expect(cluster.now - began >= .seconds(5))
        // Who comes back is not let in; one that is away for a moment keeps its place.
        cluster.stop(2)
        cluster.run(.seconds(4))
        cluster.start(2)
        cluster.run(.seconds(10))
        #expect(self.vote([1, 2, 3, 4, 6], in: cluster))
    }

    /// A spare has no vote, and lacks nothing: what happened to others comes to its end.
    @Test func incidentsCloseBesideASpare() {
        let cluster = self.started(3)
        cluster.join(4, by: 1, as: .spare)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(4) })
        for node: UInt32 in [2, 4] {
            cluster.stop(node)
            #expect(cluster.run(.seconds(5)) { cluster.cores[1]!.followedIncidents > 0 }, "\(node)")
            cluster.start(node)
            let isOver = cluster.run(.seconds(20)) {
                cluster.isReady(node) && cluster.cores.values.allSatisfy { $0.followedIncidents == 0 }
            }
            #expect(isOver, "\(node)")
        }
    }

    /// The catalog says whose copies count.
    @Test func nodesComeAndGoWhereCopiesAreCounted() {
        let cluster = CoreCluster(3)
        cluster.strategy = .inSync
        cluster.reach = [Set(1...9)]
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        self.write(1, "before", 1, in: cluster)
        cluster.join(4, by: 2)
        #expect(cluster.run(.seconds(20)) { self.vote([1, 2, 3, 4], in: cluster) && cluster.isReady(4) })
        let primary = cluster.leaders()[0]
        for node in [primary, primary % 4 + 1] {
            let others = cluster.cores.keys.sorted().filter { $0 != node }
            self.write(others[0], "before \(node)", ClientID(10 + node), in: cluster)
            #expect(cluster.change(.remove(NodeID(node)), by: others[0]) == nil)
            let isGone = cluster.run(.seconds(20)) {
                self.vote(others, in: cluster) && self.isForgotten(node, at: others, in: cluster)
            }
            #expect(isGone && cluster.cores[node] == nil, "\(node)")
        }
        let rest = cluster.cores.keys.sorted()
        self.write(rest[0], "after", 2, in: cluster)
        #expect(cluster.value(rest[1], "before") == "$6\r\nbefore\r\n")
    }

    /// Nodes join, leave, die, come back and are cut off, in drawn order, while numbered keys are written. In the end all of them
    /// are there, on all nodes alike.
    ///
    /// Who is cut off hears no outcome of a change that takes effect later: in the end the register says who belongs.
    @Test(arguments: Array(Sweep(1...20))) func drawnChanges(seed: UInt64) {
        var random = Random(seed: seed)
        let cluster = CoreCluster(3, seed: seed)
        cluster.reach = [Set(1...9)]
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        /// Those of the register that are not being removed, and how many were there at all.
        var nodes: [UInt32] = [1, 2, 3]
        var last: UInt32 = 3
        var written: [ClientID: String] = [:]
        for step in 1...40 {
            let up = nodes.filter { cluster.cores[$0] != nil }
            let node = up[Int(random.below(UInt64(up.count)))]
            switch random.below(8) {
            case 0 where nodes.count < 6 && last < 9:
                // Whoever is asked may not know yet of the last change: then it is refused.
                let member = MemberID(
                    node: NodeID(last + 1), incarnation: Incarnation(high: seed, low: UInt64(last + 1)))
                last += 1
                if cluster.change(.add(member, address: "h:\(last)"), by: node) == nil {
                    cluster.begin(member, by: node)
                    nodes.append(last)
                }
            case 1 where nodes.count > 3 && up.count == nodes.count:
                if cluster.change(.remove(NodeID(node)), by: up[0] == node ? up[1] : up[0]) == nil {
                    nodes.removeAll { $0 == node }
                }
            case 2 where up.count == nodes.count: cluster.stop(node)
            case 3: for node in nodes where cluster.cores[node] == nil { cluster.start(node) }
            case 4:
                cluster.reach = random.chance(1, in: 2) ? [Set(1...9)] : [Set((1...9).filter { $0 != node }), [node]]
            default:
                let client = ClientID(step)
                written[client] = "key\(step)"
                cluster.submit(node, set: "key\(step)", "\(step)", client: client)
            }
            cluster.run(.milliseconds(10) * random.below(120))
        }
        cluster.reach = [Set(1...9)]
        for node in nodes where cluster.cores[node] == nil { cluster.start(node) }
        cluster.run(.seconds(15))
        let register = cluster.cores.values.map(\.register).max { $0.version < $1.version }!
        for node in register.nodes where cluster.disks[node.node.rawValue] == nil {
            let known = cluster.cores.first { $0.value.register.version == register.version }!.key
            cluster.begin(node.member, by: known)
        }
        nodes = register.nodes.filter { !$0.isLeaving }.map(\.node.rawValue)
        let isWhole = cluster.run(.seconds(60)) {
            self.vote(nodes, in: cluster) && nodes.allSatisfy { cluster.isReady($0) }
                && nodes.allSatisfy { cluster.cores[$0]!.register.nodes.map(\.node.rawValue) == nodes }
        }
        let views = nodes.map { node in
            "\(cluster.voters(node).map(\.node)) \(cluster.isReady(node)) \(cluster.cores[node]?.register.nodes.map(\.node) ?? [])"
        }
        #expect(isWhole, "seed \(seed): \(nodes), \(views)")
        for (client, key) in written where cluster.replies[client] == ["+OK\r\n"] {
            for node in nodes { #expect(cluster.value(node, key) != "$-1\r\n", "seed \(seed): \(key) at node \(node)") }
        }
    }

    @Test func aRemovalWaitsForAMajorityOfTheOtherVoters() {
        let cluster = self.started(3)
        cluster.stop(3)
        self.write(1, "before", 1, in: cluster)
        #expect(cluster.change(.remove(NodeID(2)), by: 1) == nil)
        cluster.run(.seconds(3))
        self.write(1, "meanwhile", 2, in: cluster)
        cluster.start(3)
        #expect(cluster.run(.seconds(20)) { self.vote([1, 3], in: cluster) })
    }
}
