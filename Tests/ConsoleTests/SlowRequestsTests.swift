import AdminAPI
import Telemetry
import Testing

@Suite struct SlowRequestsTests {
    @Test func theSlowestOfTheLastHourAreListed() {
        var slow = SlowRequests()
        func add(_ ms: Int, at time: Int) {
            slow.add(.init(time: time, over: "redis", space: "default", operation: nil, ms: Double(ms)))
        }
        for ms in 101...130 { add(ms, at: 10_000) }
        add(20, at: 11_000)
        #expect(slow.list(now: 11_000).map { Int($0.ms) } == Array((121...130).reversed()))
        #expect(slow.list(now: 13_600).map { Int($0.ms) } == [20], "the burst is too old")
        #expect(slow.list(now: 14_600).isEmpty)
    }
}
