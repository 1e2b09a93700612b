import Replication
import Testing

@testable import Catalog

struct LostDiskFactTests {
    /// Run 0 is the report of a leader that has forgotten the disk's last run. Run 7 is another disk.
    @Test(arguments: [(0, 1), (2, 1), (7, 2)] as [(Run, Int)]) func eachLostDiskGetsOneNumber(run: Run, incidents: Int)
    {
        var ledger = Ledger()
        for (number, run) in zip(UInt64(1)..., [2, run]) {
            let key = FactKey(time: WallTime(nanoseconds: .seconds(100 * number)), observer: NodeID(3), number: number)
            ledger.take(
                NodeCondition(
                    key: key, observerRun: number, subject: NodeID(2), run: run, cause: .diskLost, window: 0, ceased: 0,
                    back: 0,
                    count: 1, rates: Incident.Rates(), bytesRepaired: 0, actions: []))
        }
        #expect(Set(ledger.facts.conditions.all.map(\.filing.incident)).count == incidents)
    }
}
