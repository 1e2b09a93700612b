import Catalog
import FoundationEssentials
import Telemetry

/// Turns the ledger, whose entries change and expire, into counters that only grow.
struct IncidentMetrics {
    /// R by kind. Only an incident's observer counts it, so a sum over the nodes has each incident once.
    private(set) var recoveries = [
        "node": DurationHistogram(), "network": DurationHistogram(), "data": DurationHistogram(),
    ]
    /// D of this node's clients.
    private(set) var delays = DurationHistogram()
    private(set) var writesLost = 0
    /// When the incidents with a loss of unknown size were detected.
    private var unknownLosses: [Date] = []
    /// For how long `recentUnknownLosses` counts one. A counter would miss the loss that a recovered cluster starts with.
    private static let unknownLossSeconds = 3600.0

    var recentUnknownLosses: Int { self.unknownLosses.count { Date().timeIntervalSince($0) < Self.unknownLossSeconds } }

    private struct Counted {
        var recovery = false
        var delay = false
    }

    private var counted: [Int: Counted] = [:]
    /// By failover, because two open incidents can turn out to be one.
    private var countedLosses: [String: Int] = [:]
    private let start: String

    /// - Parameter start: the process's, in ISO 8601. Incidents that closed earlier do not count.
    init(since start: String) { self.start = start }

    mutating func follow(_ ledger: [LedgerEntry], node: Int) {
        func nanoseconds(_ milliseconds: Double) -> UInt64 { UInt64(exactly: (milliseconds * 1e6).rounded()) ?? .max }
        for entry in ledger where entry.id != 0 && (entry.closed ?? self.start) >= self.start {
            var counted = self.counted[entry.id] ?? Counted()
            if !counted.recovery, entry.isClosed, entry.observer == node, let recovery = entry.recovery_ms?.last {
                self.recoveries[entry.kind]?.record(nanoseconds: nanoseconds(recovery))
                counted.recovery = true
            }
            if !counted.delay, entry.isClosed, let delay = entry.delay_ms["\(node)"] {
                self.delays.record(nanoseconds: nanoseconds(delay))
                counted.delay = true
            }
            self.counted[entry.id] = counted
        }
        self.countLosses(ledger)
        let format = Date.ISO8601FormatStyle(includingFractionalSeconds: true)
        self.unknownLosses = ledger.filter { $0.lastingLoss.count == nil }.compactMap { try? format.parse($0.detected) }
        if let oldest = ledger.first?.id { self.counted = self.counted.filter { $0.key >= oldest } }
    }

    private mutating func countLosses(_ ledger: [LedgerEntry]) {
        var counts: [String: Int] = [:]
        for entry in ledger where entry.closed ?? self.start >= self.start {
            for failover in entry.groups where !failover.loss.isNone {
                let (key, count) = (
                    "\(failover.group) \(failover.group_id ?? 0) \(failover.era ?? 0) \(failover.term)",
                    Int(clamping: failover.loss.count ?? 0)
                )
                let known =
                    counts[key] ?? self.countedLosses[key] ?? 0
                self.writesLost += max(0, count - known)
                counts[key] = max(known, count)
            }
        }
        self.countedLosses = counts
    }
}
