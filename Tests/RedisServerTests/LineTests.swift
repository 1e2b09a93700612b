import Cache
import Glibc
import NIOCore
import NodeCore
import Replication
import Testing

@testable import RedisServer

/// Blocking commands across nodes, without sockets or a clock.
@Suite struct LineTests {
    /// `LINE_SEEDS` runs more.
    private static let seeds = 0..<(getenv("LINE_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? 6)

    @Test func workersAreServedInTheirOrderAndNoJobIsLeft() {
        var sum = (taken: 0, held: 0, passedOver: 0)
        for seed in Self.seeds {
            let world = LineWorld(seed: seed, version: Feature.waitingLines.version)
            #expect(throws: Never.self, "seed \(seed)") { try world.run(seconds: 20) }
            sum.taken += world.counts.taken
            sum.held += world.counts.held
            sum.passedOver += world.counts.passedOver
        }
        #expect(sum.taken > 500 && sum.held > 100 && sum.passedOver > 10, "\(sum)")
    }

    @Test func withoutLinesTheNearestNodeOvertakes() {
        let violation = #expect(throws: LineWorld.Violation.self) {
            try LineWorld(seed: 0, version: Feature.waitingLines.version - 1).run(seconds: 20)
        }
        #expect(violation?.kind == .overtaking)
    }

    @Test func aLongWaitIsRenewedWithoutAskingAgain() throws {
        var waiting = WaitingClients()
        waiting.listener = Listener(node: 1, run: 1)
        let start = NIODeadline.uptimeNanoseconds(0)
        let command = CommandCoding.encode(.blpop, [Array("jobs".utf8), Array("0".utf8)])
        waiting.append(try #require(WaitingClients.Waiting(1, .write, command, now: start)))
        _ = Array(":7\r\n".utf8).withUnsafeBytes { waiting.replied(1, $0, now: start) }
        let renewals = (1...30).filter { minute in
            guard case .tell? = waiting.errands(dueAt: start + .minutes(Int64(minute))).first else { return false }
            return true
        }
        #expect(renewals == [4, 8, 12, 16, 20, 24, 28])
    }
}
