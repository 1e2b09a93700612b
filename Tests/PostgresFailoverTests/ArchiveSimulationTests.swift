import PostgresSimulation
import Replication
import Testing

@Suite struct ArchiveSimulationTests {
    @Test(arguments: Strategy.allCases) func noFailoverTakesBackArchivedWAL(strategy: Strategy) throws {
        var world = FailoverWorld(seed: 1000, strategy: strategy)
        try world.run()
        #expect(world.archivedRecords > 0 && world.terms > 1)
    }

    @Test func archivingWithTheQuorumsLagIsCaught() {
        let isCaught = (UInt64(0)..<200).contains { seed in
            var world = FailoverWorld(seed: seed, strategy: .primaryBackup, bug: .archivesWithLag)
            do throws(FailoverWorld.Violation) { try world.run() } catch {
                return error.description.hasSuffix("archived")
            }
            return false
        }
        #expect(isCaught)
    }
}
