import PostgresSimulation
import Testing

@Suite struct MajorUpgradeTests {
    private let seeds = FailoverWorld.firstSeedWithUpgrades..<FailoverWorld.firstSeedWithUpgrades + 8

    @Test func upgradesAmongFaultsLoseNothingAndEnd() throws {
        var (done, reverted) = (0, 0)
        for seed in self.seeds {
            var world = FailoverWorld(seed: seed)
            #expect(throws: Never.self, "seed \(seed)") { try world.run() }
            done += world.upgrades.done
            reverted += world.upgrades.reverted
        }
        #expect(done > 0 && reverted > 0)
    }

    @Test func discardingTheOldVersionEarlyIsCaught() {
        var world = FailoverWorld(seed: self.seeds.lowerBound, bug: .discardsOldVersion)
        let violation = #expect(throws: FailoverWorld.Violation.self) { try world.run() }
        #expect(violation?.isOfSafety == true)
    }
}
