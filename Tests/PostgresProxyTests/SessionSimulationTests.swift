import Testing

@Suite struct SessionSimulationTests {
    private static let seeds: Range<UInt64> = 0..<60
    private static let steps = 2000

    @Test(arguments: SessionWorld.Faults.allCases)
    func noFaultMakesASessionWrong(faults: SessionWorld.Faults) {
        var logins = 0
        for seed in Self.seeds {
            var world = SessionWorld(seed: seed, faults: faults)
            #expect(throws: Never.self, "seed \(seed)") { try world.run(steps: Self.steps) }
            logins += world.logins
        }
        #expect(logins > Self.seeds.count * 3 / 2, "too few sessions have moved")
    }

    @Test(arguments: zip(SessionWorld.Bug.allCases, [SessionWorld.Violation.wrongReply, .ranTwiceOrOutOfOrder]))
    func aPlantedBugIsCaught(bug: SessionWorld.Bug, violation: SessionWorld.Violation) {
        let isCaught = (0..<2000 as Range<UInt64>).contains { seed in
            var world = SessionWorld(seed: seed, faults: .anywhere, bug: bug)
            do throws(SessionWorld.Violation) { try world.run(steps: Self.steps) } catch { return error == violation }
            return false
        }
        #expect(isCaught)
    }
}
