import PostgresSimulation
import Testing

@Suite struct RebuildTests {
    @Test func rebuildsAmongFaultsLoseNothingAndEnd() throws {
        var rebuilt = 0
        for seed in FailoverWorld.firstSeedWithRebuilds..<FailoverWorld.firstSeedWithRebuilds + 6 {
            var world = FailoverWorld(seed: seed)
            try world.run()
            rebuilt += world.rebuiltCopies
        }
        #expect(rebuilt > 0)
    }
}
