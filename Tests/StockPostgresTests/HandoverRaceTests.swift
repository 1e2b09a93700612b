import Locking
import Replication
import Testing

@testable import PostgresFailover
@testable import StockPostgres

struct HandoverRaceTests {
    private func begin(_ space: ScriptedSpace, to node: Int, isNamed: Bool = true) -> Bool {
        PlannedHandover(space: space, record: space.record, successor: node, isNamed: isNamed).begin()
    }

    private func handOver(_ space: ScriptedSpace, isNamed: Bool = true) {
        #expect(self.begin(space, to: 2, isNamed: isNamed))
        space.threads.removeFirst()()
        #expect(space.shared.value.plannedSuccessor == nil)
    }

    @Test func aFailoverMeanwhileIsNotFollowedByAHandover() {
        ScriptedSpace.atEachStep({ $0.failOver(to: 3) }) { space, isHit in
            space.statementTime = .milliseconds(200)
            self.handOver(space)
            #expect(space.record.primary == (isHit ? 3 : 1) && space.record.successor == (isHit ? nil : 2))
        }
    }

    @Test(arguments: [true, false]) func aSuccessorThatDiesIsReplacedUnlessItWasNamed(isNamed: Bool) {
        let space = ScriptedSpace()
        space.beforeStep = { space in space.shared.quietly { $0.view.surroundings.available = [1, 3] } }
        self.handOver(space, isNamed: isNamed)
        #expect(space.record.successor == (isNamed ? nil : 3))
    }

    @Test(arguments: [true, false]) func aNodeThatStopsDoesNotWaitForALongCheckpoint(isStopping: Bool) {
        let space = ScriptedSpace()
        space.statementTime = .seconds(40)
        space.beforeStep = { space in space.shared.quietly { $0.isStopping = isStopping } }
        self.handOver(space)
        #expect(space.record.successor == 2 && space.now.nanoseconds == .seconds(isStopping ? 2 : 40))
    }

    @Test func itWaitsUntilTheSuccessorHasTheSlots() {
        let space = ScriptedSpace()
        space.report(1) { $0.slots = ["orders"] }
        space.beforeStep = { space in
            if space.now.nanoseconds == .seconds(3) { space.report(2) { $0.slots = ["orders"] } }
        }
        self.handOver(space)
        #expect(space.record.successor == 2 && space.record.slots(missingAt: 2).isEmpty)
    }

    /// It receives a megabyte a second, until it has all or falls silent.
    @Test(arguments: [(sentMegabytes: 20, seconds: 19), (sentMegabytes: 8, seconds: 13)])
    func itWaitsWhileTheSuccessorCatchesUp(sentMegabytes: UInt64, seconds: UInt64) {
        let space = ScriptedSpace()
        // Otherwise the record drops the lags.
        space.shared.quietly { $0.record.knowsSickness = true }
        space.beforeStep = { space in
            let sent = min(space.now.nanoseconds / .seconds(1), sentMegabytes)
            let lag = (20 - sent) << 20
            space.report(1) { $0.lags = [2: CopyReport.Lag(flush: lag, replay: lag)] }
        }
        self.handOver(space)
        #expect(space.record.successor == 2 && space.now.nanoseconds / .seconds(1) == seconds)
    }

    @Test func aSecondRequestJoinsTheFirstOrIsRefused() {
        let space = ScriptedSpace()
        #expect([2, 2, 3].map { self.begin(space, to: $0) } == [true, true, false])
        #expect(space.threads.count == 1)
    }
}
