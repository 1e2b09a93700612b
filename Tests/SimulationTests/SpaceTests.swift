import Cache
import Catalog
import Formats
import NodeCore
import Replication
import Testing

/// Groups that come and go by the catalog's word.
@Suite struct SpaceTests {
    private let space = GroupID(space: 2, shard: 0)

    private func started() -> CoreCluster {
        let cluster = CoreCluster(3)
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) })
        return cluster
    }

    private func create(_ name: String, through node: UInt32, of cluster: CoreCluster) {
        let wish = SpaceTable.Wish(name: name, kind: .cache, members: cluster.founders)
        cluster.submit(.write, node, CatalogCommand.create(wish).encoded(), 100, to: .system)
    }

    private func drop(_ name: String, through node: UInt32, of cluster: CoreCluster) {
        cluster.submit(.write, node, CatalogCommand.drop(name: name).encoded(), 100, to: .system)
    }

    private func set(_ value: String, through node: UInt32, of cluster: CoreCluster, client: ClientID = 7) {
        cluster.submit(
            .write, node, CommandCoding.encode(.set, [Array("k".utf8), Array(value.utf8)]), client, to: self.space)
    }

    private func get(through node: UInt32, of cluster: CoreCluster, client: ClientID = 7) {
        cluster.submit(.read, node, CommandCoding.encode(.get, [Array("k".utf8)]), client, to: self.space)
    }

    private func has(_ cluster: CoreCluster, _ nodes: UInt32...) -> Bool {
        nodes.allSatisfy { cluster.cores[$0]?.inspect(self.space) != nil }
    }

    @Test("a space is there at once, holds its own keys, and is there again after all nodes were killed")
    func comesAndStays() {
        let cluster = self.started()
        cluster.submit(1, set: "k", "default's", client: 7)
        self.create("sessions", through: 2, of: cluster)
        #expect(
            cluster.run(.milliseconds(100)) { self.has(cluster, 1, 2, 3) && cluster.leaders(self.space).count == 1 })
        self.set("its own", through: 3, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.replies[7]?.count == 2 })
        cluster.stop(1, 2, 3)
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { self.has(cluster, 1, 2, 3) && cluster.leaders(self.space).count == 1 })
        self.get(through: 1, of: cluster)
        cluster.submit(1, get: "k", client: 7)
        #expect(cluster.run(.seconds(2)) { cluster.replies[7]?.count == 4 })
        #expect(cluster.replies[7]?.suffix(2) == ["$7\r\nits own\r\n", "$9\r\ndefault's\r\n"])
    }

    @Test("a client that goes from one space to another has its replies in the order of its requests")
    func keepsTheOrder() {
        let cluster = self.started()
        self.create("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.leaders(self.space).count == 1 })
        for number in 0..<20 {
            self.set("a\(number)", through: 1, of: cluster)
            cluster.submit(1, set: "k", "b\(number)", client: 7)
            self.get(through: 1, of: cluster)
            cluster.submit(1, get: "k", client: 7)
        }
        #expect(cluster.run(.seconds(5)) { cluster.replies[7]?.count == 80 })
        let expected = (0..<20).flatMap { number -> [String] in
            let length = "a\(number)".utf8.count
            return ["+OK\r\n", "+OK\r\n", "$\(length)\r\na\(number)\r\n", "$\(length)\r\nb\(number)\r\n"]
        }
        #expect(cluster.replies[7] == expected)
    }

    @Test("what a space wrote in the turn in which it is dropped does not bring it back; a WAIT there is answered")
    func goesWhileItIsWrittenTo() {
        let cluster = self.started()
        self.create("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.leaders(self.space).count == 1 })
        for number in 0..<20 { self.set("\(number)", through: 1, of: cluster, client: ClientID(10 + number)) }
        self.drop("sessions", through: 1, of: cluster)
        for number in 20..<40 { self.set("\(number)", through: 2, of: cluster, client: ClientID(10 + number)) }
        #expect(cluster.run(.seconds(2)) { !self.has(cluster, 1) && !self.has(cluster, 2) && !self.has(cluster, 3) })
        for node in UInt32(1)...3 {
            let left = cluster.disks[node]!.groups[self.space]!
            #expect(left.isDropped && left.entries.isEmpty, "node \(node)")
        }
        #expect((0..<40).allSatisfy { cluster.replies[ClientID(10 + $0)]?.count == 1 }, "each has one answer")
    }

    @Test func waitRemembersAWriteWhileItsClientUsesAnotherSpace() {
        let cluster = self.started()
        self.create("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.leaders(self.space).count == 1 })
        cluster.stop(3)
        cluster.submit(1, set: "k", "v", client: 7)
        self.get(through: 1, of: cluster)
        cluster.submit(.wait, 1, NodeCore.waitRequest(replicas: 2, timeoutMilliseconds: 200), 7)
        #expect(cluster.run(.seconds(5)) { cluster.replies[7]?.count == 3 })
        #expect(cluster.replies[7]?.last == "copies(1)")
    }

    @Test func waitHearsADistantLeader() {
        let cluster = self.started()
        let follower: UInt32 = cluster.leaders() == [1] ? 2 : 1
        cluster.delay = { _, _, _ in .milliseconds(20) }
        cluster.submit(follower, set: "k", "v", client: 7)
        cluster.submit(.wait, follower, NodeCore.waitRequest(replicas: 2, timeoutMilliseconds: 0), 7)
        #expect(cluster.run(.seconds(2)) { cluster.replies[7]?.last == "copies(2)" })
    }

    @Test func aReadBehindOneOfADroppedSpaceIsAnswered() {
        let cluster = self.started()
        self.create("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.leaders(self.space).count == 1 })
        cluster.submit(.wait, 1, NodeCore.waitRequest(replicas: 9, timeoutMilliseconds: 500), 7)
        cluster.submit(1, get: "k", client: 7)
        self.get(through: 1, of: cluster)
        cluster.submit(1, get: "k", client: 7)
        self.drop("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(2)) { cluster.replies[7]?.count == 4 })
    }

    @Test("a space dropped while a node is away goes there too, when it is back; its journal remembers that")
    func goesWhereItWasAway() {
        let cluster = self.started()
        self.create("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.leaders(self.space).count == 1 })
        self.set("v", through: 1, of: cluster)
        #expect(cluster.run(.seconds(1)) { cluster.replies[7] == ["+OK\r\n"] })
        cluster.stop(3)
        cluster.run(.seconds(2))
        self.set("w", through: 1, of: cluster)
        self.drop("sessions", through: 1, of: cluster)
        #expect(cluster.run(.seconds(2)) { !self.has(cluster, 1) && !self.has(cluster, 2) })
        #expect(cluster.replies[7]?.count == 2, "what was under way is answered")
        cluster.start(3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(3) && cluster.disks[3]!.groups[self.space]!.isDropped })
        #expect(!self.has(cluster, 3))
        // Its catalog may begin from before the drop again: the group does not come back.
        let before = cluster.events.count
        cluster.stop(1, 2, 3)
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) })
        let isReopened = cluster.events[before...].contains {
            if case .groupOpened(self.space) = $0.event { true } else { false }
        }
        #expect(!isReopened)
        self.get(through: 1, of: cluster, client: 8)
        #expect(cluster.replies[8] == ["refused: unknownGroup"])
    }
}
