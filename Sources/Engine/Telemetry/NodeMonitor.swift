package import AdminAPI
import Platform
import Synchronization

/// What the core loop publishes, several times a second.
package struct NodeSnapshot: Sendable {
    package var report: NodeReport
    /// The latest incidents, as a list of incidents.
    package var incidentsJSON: [UInt8] = []
    /// Of the space with that name, or of all.
    package var availability: @Sendable (String?) -> [AvailabilityInfo] = { _ in [] }
    package var events: [(name: String, value: Int)] = []
    package var syncs = DurationHistogram()
    /// For each group that the node leads, how many entries each other replica lacks.
    package var lags: [(space: String, node: Int, entries: UInt64)] = []
    /// P_r: the fraction of the nodes in full service.
    package var recoveryRate = 0.0
    /// In seconds since 1970.
    package var certificateExpiry: Int?
    /// The catalog's record, which readers decode off the core loop.
    package var backups: (version: UInt64, status: [UInt8], secrets: [UInt8]) = (0, [], [])

    package var backupStatus: BackupStatus { BackupStatus(version: self.backups.version, json: self.backups.status) }

    package init(_ report: NodeReport) { self.report = report }
}

/// The answer of a health probe.
package struct Probe: Encodable, Sendable {
    package var ok: Bool
    package var reason: String?
    package var progress: NodeReport.Progress?
}

/// Where a node leaves its state and its measurements for other threads. A reader never waits for the core loop.
package final class NodeMonitor: Sendable {
    /// A core that has published nothing for so many seconds counts as stalled.
    package static let stallSeconds: UInt64 = 5

    /// Fetches the peers' reports as JSON, within so many nanoseconds. It does not answer while the core is stalled.
    package typealias Relay = @Sendable (UInt64, @escaping @Sendable ([[UInt8]]) -> Void) -> Void

    private struct Published {
        var snapshot: NodeSnapshot?
        var time: UInt64 = 0
        var console: String?
        var host = NodeReport.Host()
        var relay: Relay?
    }

    private struct Requests {
        var totals: [RequestSource: RequestCounts] = [:]
        var recent = RequestCounts()
        var slow = SlowRequests()
        var turnedAway: [String: UInt64] = [:]
        var crowdedPorts: Set<ClientProtocol> = []
    }

    private let published = Mutex(Published())
    private let counted = Mutex(Requests())
    private let now: @Sendable () -> UInt64

    /// - Parameter now: a monotonic clock, in nanoseconds.
    package init(now: @escaping @Sendable () -> UInt64) { self.now = now }

    package convenience init() { self.init(now: { monotonicNow() }) }

    // MARK: State

    /// Nil while the node reads its data directory, and after it has ended.
    package var snapshot: NodeSnapshot? { self.published.withLock { $0.snapshot } }

    package func publish(_ snapshot: NodeSnapshot?) {
        let now = self.now()
        self.published.withLock { published in
            published.snapshot = snapshot
            published.time = now
        }
    }

    /// The console's URL, if its port is open.
    package var console: String? {
        get { self.published.withLock { $0.console } }
        set { self.published.withLock { $0.console = newValue } }
    }

    package var host: NodeReport.Host {
        get { self.published.withLock { $0.host } }
        set { self.published.withLock { $0.host = newValue } }
    }

    package func noteAddress(isHeld: Bool, isAwaited: Bool) {
        self.published.withLock { ($0.host.holds_address, $0.host.awaits_address) = (isHeld, isAwaited) }
    }

    package var relay: Relay? {
        get { self.published.withLock { $0.relay } }
        set { self.published.withLock { $0.relay = newValue } }
    }

    // MARK: Probes

    /// A node that is reading its data directory is alive: a restart would only make it begin again.
    package var liveness: Probe {
        let time = self.published.withLock { $0.snapshot == nil ? nil : $0.time }
        let seconds = time.map { (self.now() - $0) / 1_000_000_000 } ?? 0
        guard seconds >= Self.stallSeconds else { return Probe(ok: true) }
        return Probe(ok: false, reason: "the core has been stalled for \(seconds) s")
    }

    /// Whether clients should come here, be it through a load balancer or the floating address.
    package var readiness: Probe {
        guard let report = self.snapshot?.report else {
            return Probe(ok: false, reason: "the node is starting or stopping")
        }
        guard let reason = self.liveness.reason ?? report.not_ready ?? report.service?.diversion else {
            return Probe(ok: true)
        }
        return Probe(ok: false, reason: reason, progress: report.progress)
    }

    // MARK: Requests

    package var requests: [RequestSource: RequestCounts] { self.counted.withLock { $0.totals } }

    package func add(_ counts: RequestCounts, from source: RequestSource) {
        self.counted.withLock { requests in
            requests.totals[source, default: RequestCounts()].add(counts)
            requests.recent.add(counts)
            guard let (nanoseconds, operation) = counts.slowest else { return }
            requests.slow.add(
                NodeReport.SlowRequest(
                    time: Self.secondsSince1970, over: source.clientProtocol.rawValue, space: source.space,
                    operation: operation, ms: Double(nanoseconds / 100_000) / 10))
        }
    }

    /// Of the last hour, the slowest first.
    package var slowest: [NodeReport.SlowRequest] { self.counted.withLock { $0.slow }.list(now: Self.secondsSince1970) }

    private static var secondsSince1970: Int { Int(realTime() / 1_000_000_000) }

    /// - Parameter start: when the request arrived, by `monotonicNow`.
    package func record(_ source: RequestSource, since start: UInt64, hasFailed: Bool, operation: String? = nil) {
        var counts = RequestCounts()
        counts.record(nanoseconds: monotonicNow() - start, hasFailed: hasFailed, operation: operation)
        self.add(counts, from: source)
    }

    /// A server has refused a request without asking the core, because the node is cut off.
    package func turnedAway(from space: String) {
        // The name is a client's, and may be of no space.
        self.counted.withLock {
            if $0.turnedAway.count < 4096, space.utf8.count < 256 { $0.turnedAway[space, default: 0] += 1 }
        }
    }

    package func takeTurnedAway() -> [String: UInt64] { self.counted.withLock { exchange(&$0.turnedAway, with: [:]) } }

    /// A server has refused a connection, because it has too many.
    package func noteCrowding(of port: ClientProtocol) { self.counted.withLock { _ = $0.crowdedPorts.insert(port) } }

    package func takeCrowdedPorts() -> Set<ClientProtocol> {
        self.counted.withLock { exchange(&$0.crowdedPorts, with: []) }
    }

    /// Returns all requests since the last call, and forgets the totals of dropped spaces.
    package func takeRecentRequests(keeping spaces: Set<String>) -> RequestCounts {
        self.counted.withLock { requests in
            for source in requests.totals.keys where !source.space.isEmpty && !spaces.contains(source.space) {
                requests.totals[source] = nil
            }
            defer { requests.recent = RequestCounts() }
            return requests.recent
        }
    }
}
