import AdminAPI
import Synchronization
import Telemetry
import Testing

@testable import Console

@Suite struct MeasurementTests {
    @Test func bucketsAreCumulativeAndIncludeTheirBound() {
        var histogram = DurationHistogram()
        for nanoseconds: UInt64 in [0, 1_000_000, 1_000_001, .max] { histogram.record(nanoseconds: nanoseconds) }
        var out = PrometheusText()
        out.histogram(histogram, ["a": "\"\n\\"])
        for (bound, count) in [("0.0005", 1), ("0.001", 2), ("0.002", 3), ("32.768", 3), ("+Inf", 4)] {
            #expect(out.text.contains(#"_bucket{a="\"\n\\",le="\#(bound)"} \#(count)"#))
        }
    }

    @Test func anIncidentCountsOnceAndNotAgainAfterARestart() {
        var (running, restarted) = (IncidentMetrics(since: "2025"), IncidentMetrics(since: "2027"))
        for writesLost in ["null", "3", "3"] {
            running.follow(failover(writesLost: writesLost), node: 1)
            restarted.follow(failover(writesLost: writesLost), node: 1)
        }
        #expect(running.recoveries["node"]?.count == 1)
        #expect(running.delays.seconds == 0.004)
        #expect(running.writesLost == 3)
        #expect(restarted.writesLost == 0)
    }

    @Test func theHistoryKeepsAnHour() {
        var (history, counts) = (LoadHistory(), RequestCounts())
        for _ in 0..<60 { counts.record(nanoseconds: 1, hasFailed: false) }
        for time in stride(from: 0, to: 7200, by: 30) { history.add(counts, seconds: 30, endingAt: time) }
        #expect(history.minutes.map(\.time) == Array(stride(from: 3600, to: 7200, by: 60)))
        #expect(history.minutes.allSatisfy { $0.requests_per_second == 2 })
    }

    @Test func aStalledCoreFailsBothProbes() {
        let seconds = Mutex<UInt64>(100)
        let monitor = NodeMonitor { seconds.withLock { $0 * 1_000_000_000 } }
        #expect(monitor.liveness.ok && !monitor.readiness.ok)
        monitor.publish(NodeSnapshot(report()))
        #expect(monitor.liveness.ok && monitor.readiness.ok)
        seconds.withLock { $0 += NodeMonitor.stallSeconds }
        #expect(!monitor.liveness.ok && !monitor.readiness.ok)
    }
}
