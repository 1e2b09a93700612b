import BackupFormat
import Replication
import Testing

@Suite struct ArchiveLeadTests {
    private static func time(_ seconds: UInt64) -> WallTime { WallTime(nanoseconds: .seconds(1_800_000_000 + seconds)) }

    /// Each pair has a clock's reading and the logs' time, in seconds.
    private static func estimate(at moment: UInt64, _ pairs: [(UInt64, UInt64)]) -> UInt64? {
        let comparisons = pairs.map { ArchiveLead.Comparison(clock: Self.time($0.0), logged: Self.time($0.1)) }
        return ArchiveLead(comparisons).estimate(at: Self.time(moment)).map { $0 / .seconds(1) }
    }

    @Test func rightClocksShowNoLead() {
        #expect(Self.estimate(at: 150, [(100, 20), (200, 204)]) == nil)
    }

    @Test func onlyTheMomentsNearALeadAreInDoubt() {
        let pairs: [(UInt64, UInt64)] = [(1000, 1000), (2000, 2000), (3000, 3100), (9000, 9000)]
        #expect(Self.estimate(at: 1500, pairs) == nil)
        #expect(Self.estimate(at: 2500, pairs) == 100)
        #expect(Self.estimate(at: 3500, pairs) == 50)
        #expect(Self.estimate(at: 4000, pairs) == nil)
    }
}
