import AdminAPI
import Console
import Testing

@testable import Drill

@Suite struct VerdictTests {
    /// 0 and 1 were acknowledged, and 2 had no reply.
    private func tally(reads: [[Int]] = [], finals: [Int]...) -> Tally {
        var history = ListHistory(name: "list")
        for _ in 0..<3 { _ = history.send() }
        for number in 0..<2 { history.acknowledge(number) }
        for numbers in reads { history.read(numbers) }
        return history.tally(finals: finals)
    }

    @Test func aWriteWithoutAReplyMayTakeEffectOrNot() {
        #expect(self.tally(finals: [0, 1]) == Tally(acknowledged: 2))
        #expect(self.tally(reads: [[0, 1]], finals: [0, 1, 2]) == Tally(acknowledged: 2))
    }

    @Test func eachAnomalyIsCountedOnce() {
        #expect(self.tally(reads: [[0]], finals: [0], [0]) == Tally(acknowledged: 2, lost: 1))
        #expect(self.tally(reads: [[0, 1, 2]], finals: [0, 1]) == Tally(acknowledged: 2, lost: 1))
        #expect(self.tally(finals: [0, 1, 2, 2]) == Tally(acknowledged: 2, doubled: 1))
        #expect(self.tally(finals: [0, 1, 9]) == Tally(acknowledged: 2, doubled: 1))
        #expect(self.tally(reads: [[0]], finals: [0, 1]) == Tally(acknowledged: 2, stale: 1))
        #expect(self.tally(finals: [0, 1], [0]) == Tally(acknowledged: 2, stale: 1))
    }

    @Test(arguments: [("primary-backup", 2, true), ("primary-backup", 3, false), ("in-sync", 1, false)])
    func onlyPrimaryBackupMayLoseWhatItDeclares(strategy: String, lost: Int, passes: Bool) {
        let space = DrillResult.Space(
            name: "s", client: "redis", strategy: StrategyName(strategy), acknowledged: 9, lost: lost, declared_lost: 2)
        #expect(space.failures.isEmpty == passes)
    }

    @Test(arguments: [("network", 2, true), ("node", 2, false), ("network", 3, false)])
    func anIncidentNeedsTheRightKindAndNode(kind: String, node: Int, matches: Bool) {
        let json = """
            {"incidents":[{"id":1,"kind":"\(kind)","cause":"silent","node":\(node),"planned":false,"count":1,
            "occurred":{"after":"2026-01-01T00:00:01.070Z","before":"2026-01-01T00:00:02.000Z"},"detected":"",
            "state":"closed","detection_ms":[],"delay_ms":{},"recovery_rate":{},"bytes_repaired":0,"observer":1,"groups":[]}]}
            """
        var injection = DrillResult.Injection(
            fault: .isolate, description: "", targets: [2], nodes: [], injected: "2026-01-01T00:00:01.000Z")
        injection.compare(with: LedgerEntry.list(Array(json.utf8))!)
        #expect((injection.failure == nil) == matches)
        #expect(injection.time_error_ms == (matches ? 70 : nil))
    }

    @Test func textInAResultCannotEndItsElement() {
        #expect(!Assets.reportPage(["</script><b>injected"]).contains("<b>injected"))
    }
}
