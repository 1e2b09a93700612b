import Simulation
import Testing

/// Two mounts that follow the change feed: see `FollowingWorld`.
@Suite struct FollowingTests {
    @Test func cachesAndOpenFilesKeepTheirPromises() throws {
        let reports = try (1...12).map { try FollowingWorld(seed: $0).run() }
        #expect(reports.allSatisfy { $0.answersFromMemory > 50 && $0.readsOfOrphans > 0 && $0.gaps > 2 })
        #expect(reports.contains { $0.endedLeases > 0 })
    }

    /// None is planted for the rule that an open is noted before it is asked for. That bug needs a replacement and a
    /// report within one slow answer, which sixty seeds do not bring about.
    @Test(arguments: FollowingBug.allCases)
    func aPlantedBugIsCaught(bug: FollowingBug) {
        let expected: Set<FollowingViolation> =
            switch bug {
            case .storesOvertakenAnswers, .ignoresWrapping, .ignoresOrigins, .missesChangesByS3,
                .givesKernelWholeSecond, .forgetsOwnChange:
                [.staleAttributes]
            case .answersWithoutReadIndex: [.staleAttributes, .staleLookup]
            case .trustsPresentName, .trustsMissingName: [.staleLookup]
            case .opensFromMemory: [.staleOpen]
            case .opensBeforeLease, .opensUnderEndedLease, .readsByPath: [.openFileGone]
            case .fullDiskRefusesReports: [.orphanStays]
            case .removesByPath: [.wrongDirectory]
            }
        let violation = #expect(throws: FollowingViolation.self) {
            for seed: UInt64 in 1...60 { _ = try FollowingWorld(seed: seed, bug: bug).run() }
        }
        #expect(violation.map(expected.contains) == true)
    }
}
