import AdminAPI
import Archiving
import BackupFormat
import Client
import Platform
import Replication

/// Pins a backup's spaces at one moment, and keeps them until they are copied (docs/decisions/0080-one-moment.md).
///
/// Nothing here fails a backup. A space that cannot join gets no pin, and is copied as of another moment.
final class BackupMoment {
    /// Writes a space as of the moment. It throws a `ClientError` if the pin is lost.
    typealias Pin = (SpaceWriter) throws -> Void

    /// Each takes one of a node's connections.
    private static let maxSessions = 64
    /// For how long a backup waits for the checkpoints that caches have under way. No client waits meanwhile. A cache
    /// that takes longer is saved as of another moment, so that it does not hold up the other spaces.
    private static let patienceForCheckpoints = Nanoseconds.seconds(30)
    /// From the hold's beginning. It leaves time to release the hold before that ends by itself.
    private static let patienceForSessions = WriteHold.longest * 3 / 4
    private static let renewal = Nanoseconds.seconds(60)

    private let cluster: ClusterClient
    private let links: NodeLinks
    private let series: String
    private let label: String
    private var nodes: MomentLinks
    private var pins: [String: Pin] = [:]
    /// Those that may have a snapshot which nothing else will drop.
    private var buckets: [String] = []
    private var renewedAt = monotonicNow()
    /// Whether the nodes have answered as those of version 10 do, even if no space could join.
    private(set) var isKnownToNodes = false

    init(in cluster: ClusterClient, series: String) {
        self.cluster = cluster
        self.links = NodeLinks(cluster)
        self.series = series
        self.label = BucketContents.newLabel(in: series)
        self.nodes = MomentLinks(to: cluster.nodes.map(\.id), over: self.links)
    }

    /// The order in which to copy. PostgreSQL's locks keep clients from changing tables, a database keeps its old pages, and a
    /// cache's checkpoint takes room on one disk. A bucket's snapshot even outlasts a failover.
    static func dearestFirst(_ spaces: [SpaceDefinition]) -> [SpaceDefinition] {
        let kinds: [KindName] = [.postgres, .database, .cache]
        return kinds.flatMap { kind in spaces.filter { $0.kind == kind } } + spaces.filter { !kinds.contains($0.kind) }
    }

    /// - Parameter check: throws to cancel.
    func take(of spaces: [SpaceDefinition], check: () throws -> Void) rethrows {
        let sources = self.sources(of: spaces)
        let streams = sources.values.flatMap { $0.map(\.stream) }
        guard !streams.isEmpty else { return }
        self.isKnownToNodes = true
        let deadline = monotonicNow() + Self.patienceForCheckpoints
        // The long wait comes before PostgreSQL's tables are locked.
        try self.awaitCheckpoints(of: streams, until: deadline, check: check)
        let leaders = self.leaders()
        var sessions = try self.openSessions(of: spaces, at: leaders, check: check)
        try self.awaitCheckpoints(of: streams, until: deadline, check: check)
        self.buckets = spaces.filter { $0.kind == .files && leaders[$0.name] != nil }.map(\.name)
        let holders = self.hold(streams, pinning: &sessions)
        for space in spaces {
            let own = (sources[space.name] ?? []).map { holders[$0.stream] }
            guard !own.isEmpty, !own.contains(nil) else { continue }
            self.pins[space.name] = self.pin(of: space, heldBy: own.compactMap { $0 }, sessions[space.name])
        }
    }

    /// Each is given out once.
    func takePin(of space: SpaceDefinition) -> Pin? {
        guard let pin = self.pins.removeValue(forKey: space.name) else { return nil }
        self.buckets.removeAll { $0 == space.name }
        return pin
    }

    /// To be called as the backup makes progress. The nodes delete the checkpoints of a backup that has died.
    func renew() {
        guard monotonicNow() - self.renewedAt >= Self.renewal else { return }
        self.tellNodes(.keep(token: self.nodes.token))
        self.renewedAt = monotonicNow()
    }

    /// Gives up what was not copied, also after the backup was cancelled.
    func end() {
        self.pins = [:]
        Impatience.after(seconds: 3) {
            self.tellNodes(.forget(token: self.nodes.token))
            for name in self.buckets { BucketContents(cluster: self.cluster, name: name).dropSnapshot(self.label) }
        }
    }

    private func tellNodes(_ request: MomentRequest) {
        for node in self.nodes.nodes { _ = try? self.links.bytes(for: .moment(request), at: node) }
    }

    // MARK: Before the hold

    /// By the spaces' names, with a cache's shards in order. Empty unless all nodes can hold writes.
    private func sources(of spaces: [SpaceDefinition]) -> [String: [Source]] {
        // This also finds the nodes that do not answer, and connects to the others.
        _ = self.nodes.prepare([])
        let names = Set(spaces.map(\.name))
        let lists = self.nodes.nodes.lazy.compactMap {
            try? self.links.ask(.sources(followed: []), at: $0, for: SourceList.self)
        }
        let wanted = (lists.first { _ in true }?.sources ?? []).filter { $0.hasClientData && names.contains($0.space) }
        return Dictionary(grouping: wanted, by: \.space)
    }

    private func awaitCheckpoints(of streams: [StreamID], until deadline: UInt64, check: () throws -> Void) rethrows {
        while !self.nodes.prepare(streams), monotonicNow() < deadline {
            try check()
            self.cluster.host.sleep(.milliseconds(20))
        }
    }

    private func leaders() -> [String: ClusterClient.Node] {
        let list = try? Impatience.after(seconds: 3) { try self.cluster.askOnce(.space(.list), for: SpaceList.self) }
        let answering = self.cluster.nodes.filter { self.nodes.nodes.contains($0.id) }
        var leaders: [String: ClusterClient.Node] = [:]
        for space in list?.spaces ?? [] { leaders[space.name] = answering.first { $0.id == space.leader } }
        return leaders
    }

    private func openSessions(
        of spaces: [SpaceDefinition], at leaders: [String: ClusterClient.Node], check: () throws -> Void
    ) rethrows -> [String: SessionPin] {
        var sessions: [String: SessionPin] = [:]
        for space in spaces where [.postgres, .database].contains(space.kind) && sessions.count < Self.maxSessions {
            try check()
            guard let leader = leaders[space.name] else { continue }
            sessions[space.name] = try? Impatience.after(seconds: 5) {
                try SessionPin(of: space, at: leader, in: self.cluster)
            }
        }
        return sessions
    }

    // MARK: The hold

    /// Returns the node that has held each stream throughout, and removes the sessions that have no snapshot by then.
    private func hold(_ streams: [StreamID], pinning sessions: inout [String: SessionPin]) -> [StreamID: Int] {
        let deadline = monotonicNow() + Self.patienceForSessions
        self.nodes.tell(.hold(WriteHold(self.nodes.token, of: streams, for: WriteHold.longest, pinningAs: self.label)))
        sessions = sessions.filter { (try? $0.value.begin()) != nil }
        sessions = sessions.filter { _, session in
            let remainder = deadline - min(deadline, monotonicNow())
            return (try? session.awaitSnapshot(milliseconds: max(1, Int(remainder / .milliseconds(1))))) != nil
        }
        return self.nodes.releaseAndFindHolders()
    }

    /// - Parameter holders: one for each of its streams.
    private func pin(of space: SpaceDefinition, heldBy holders: [Int], _ session: SessionPin?) -> Pin? {
        switch space.kind {
        case .cache:
            let cache = CacheContents(cluster: self.cluster, name: space.name, number: space.settings.number ?? 0)
            return { [token = self.nodes.token] in try cache.save(to: $0, pinnedFor: token, at: holders) }
        case .files:
            let bucket = BucketContents(cluster: self.cluster, name: space.name)
            return { [series, label] in try bucket.save(to: $0, series: series, pinnedAs: label) }
        default:
            // At another node it may have read from a new leader, which has held nothing.
            guard let session, holders == [session.node] else { return nil }
            return session.save
        }
    }
}
