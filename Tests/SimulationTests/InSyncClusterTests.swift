import Catalog
import Formats
import NodeCore
import Replication
import Simulation
import Testing

@Suite struct InSyncClusterTests {
    @Test("a copy that goes away while it is asked in is not waited for")
    func goesWhileAskedIn() {
        let cluster = CoreCluster(3)
        cluster.strategy = .inSync
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 })
        let primary = cluster.leaders()[0]
        let copy = primary % 3 + 1
        cluster.stop(copy)
        cluster.submit(primary, set: "k", "without it", client: 1)
        #expect(cluster.run(.seconds(1)) { cluster.replies[1]?.count == 1 })

        // What it says of its log does not arrive: it is asked in, and never abreast.
        cluster.onTheWay = { from, message in
            if from == copy, case .replica(let said) = message, said.group == .default { return nil }
            return message
        }
        cluster.start(copy)
        #expect(cluster.run(.seconds(10)) { cluster.voters(primary).count == 3 })
        cluster.stop(copy)
        cluster.submit(primary, set: "k", "without it again", client: 2)
        #expect(cluster.run(.seconds(1)) { cluster.replies[2]?.count == 1 })
    }

    /// `primary-backup` is a control: its first primary is chosen only after the copies have reported their logs.
    @Test(
        "a copy stays in the set if it hears from the first primary before it hears of the space",
        arguments: [Strategy.inSync, .primaryBackup], 0..<3)
    func hearsOfTheSpaceLate(strategy: Strategy, place: Int) throws {
        let cluster = CoreCluster(4)
        cluster.start(1, 2, 3, 4)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3, 4) })
        cluster.run(.seconds(2))
        // The catalog's leader has no copy, so that its news and the primary's travel on different links.
        let maker = try #require(cluster.leaders(.system).first)
        let copies = cluster.founders.filter { $0.node.rawValue != maker }
        let late = copies[place].node.rawValue
        cluster.delay = { from, to, _ in from == maker && to == late ? .milliseconds(40) : 0 }
        var wish = SpaceTable.Wish(name: "carts", kind: .cache, members: copies)
        (wish.isPlaced, wish.strategy) = (true, strategy)
        cluster.submit(.write, maker, CatalogCommand.create(wish).encoded(), 1, to: .system)
        cluster.run(.milliseconds(600))

        let carts = try #require(cluster.cores[maker]?.spaces.first { $0.name == "carts" }).group.id
        let primary = try #require(cluster.leaders(carts).first)
        #expect(Set(cluster.voters(primary, carts)) == Set(copies))
        #expect(try #require(cluster.cores[late]?.inspect(carts)).last > 0)
    }

    @Test(
        "a primary that died while the cluster had no majority is replaced when it has one again",
        arguments: [Strategy.inSync, .primaryBackup], [1, 2] as [UInt32])
    func diesWithoutMajority(strategy: Strategy, distance: UInt32) {
        let cluster = CoreCluster(3)
        cluster.strategy = strategy
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 })
        let primary = cluster.leaders()[0]
        let (other, last) = ((primary + distance - 1) % 3 + 1, (primary + 2 - distance) % 3 + 1)
        cluster.stop(primary)
        cluster.stop(other)
        _ = cluster.run(.seconds(2)) { false }
        cluster.start(other)
        #expect(cluster.run(.seconds(3)) { cluster.isReady(other, last) && cluster.leaders().count == 1 })
        cluster.submit(last, set: "k", "v", client: 1)
        #expect(cluster.run(.seconds(1)) { cluster.replies[1]?.count == 1 })
    }

    /// 402: who led twice waited for commands that the leader between had had.
    @Test(arguments: [402, 421, 549, 665] as [UInt64]) func nodesThatComeAndGo(seed: UInt64) throws {
        var options = SimulationOptions(seed: seed)
        options.strategy = .inSync
        options.faults = .nodes
        _ = try World.run(options)
    }
}
