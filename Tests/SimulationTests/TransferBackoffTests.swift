import Replication
import Testing

@testable import NodeCore

@Suite struct TransferBackoffTests {
    /// The seconds at which a leader transfers.
    private func transfers(isImpeded: (UInt64) -> Bool) -> [UInt64] {
        var backoff = TransferBackoff()
        return (0..<1000).filter { second in
            let now = Instant(nanoseconds: .seconds(second))
            if !isImpeded(second) { backoff.unimpeded(at: now) }
            guard isImpeded(second), backoff.allows(at: now) else { return false }
            backoff.transferred(at: now)
            return true
        }
    }

    @Test(arguments: [1, 5] as [UInt64]) func thePauseDoublesUpToFiveMinutes(period: UInt64) {
        #expect(self.transfers { $0 % period == 0 } == [0, 10, 30, 70, 150, 310, 610, 910])
    }

    @Test func aHealthyPeriodResetsThePause() {
        #expect(self.transfers { $0 % 500 < 40 } == [0, 10, 30, 500, 510, 530])
    }
}
