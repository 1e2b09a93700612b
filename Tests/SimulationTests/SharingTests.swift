import Simulation
import Testing

/// Two mounts with locks and leases: see `SharingWorld`.
@Suite struct SharingTests {
    @Test func locksAndOpenFilesSurvivePausesAndOutages() throws {
        let reports = try (1...12).map { try SharingWorld(seed: $0).run() }
        #expect(reports.allSatisfy { $0.increments > 20 && $0.readsOfDeletedFiles > 0 })
        #expect(reports.contains { $0.fencedWrites > 0 && $0.outages > 0 })
    }

    @Test func lingeringLocksAreResumedUnlessAnotherMountHasTakenOne() throws {
        let reports = try (1...12).map { try SharingWorld(seed: $0, keepsLocks: true).run() }
        #expect(reports.contains { $0.resumedLeases > 0 && $0.fencedWrites > 0 })
    }

    @Test(arguments: SharingBug.allCases)
    func aPlantedBugIsCaught(bug: SharingBug) {
        let expected: SharingViolation =
            switch bug {
            case .writesUnfenced, .keepsPages, .unlocksBeforeCommit: .lostUpdate
            case .agesLeasesInOutage: .liveLeaseEnded
            case .opensWithoutHold: .openFileGone
            }
        #expect(throws: expected) { for seed: UInt64 in 1...12 { _ = try SharingWorld(seed: seed, bug: bug).run() } }
    }
}
