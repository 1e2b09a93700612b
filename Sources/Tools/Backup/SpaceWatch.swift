import AdminAPI
import Client
import Platform
import Synchronization

/// Decides when to stop waiting for a space that sends nothing.
///
/// A large cache needs minutes for its checkpoint, and so does `pg_dump` for a large schema. So silence alone is no fault there,
/// and the nodes are asked whether the space still serves.
final class SpaceWatch: Sendable {
    private static let second: UInt64 = 1_000_000_000
    private static let probeInterval = 3 * second
    private static let probeMilliseconds = 2000
    /// If a space that is being saved is silent for this long, the backup is incomplete.
    private static let silenceSeconds: UInt64 = 25
    /// A cache or a `postgres` space that has a leader may be silent for this long instead.
    private static let preparationSeconds: UInt64 = 600
    /// As long as a failover may take.
    private static let retryWindow = 20 * second

    private struct State {
        var progressed = monotonicNow()
        var hasRead = false
        var probed = monotonicNow()
        var nodes: [(id: Int, redis: HostPort)] = []
        /// Stays for the rest of the attempt.
        var objection: String?
    }

    private let name: String
    private let maxSilenceSeconds: UInt64
    private let access: Access
    private let state = Mutex(State())

    init(_ space: SpaceDefinition, access: Access) {
        self.name = space.name
        self.maxSilenceSeconds =
            [.cache, .postgres].contains(space.kind) ? Self.preparationSeconds : Self.silenceSeconds
        self.access = access
    }

    /// - Parameter nodes: those that the attempt may use, the preferred one first.
    func beginAttempt(with nodes: [ClusterClient.Node]) {
        let nodes = nodes.map { (id: $0.id, redis: $0.redis) }
        self.state.withLock { $0 = State(progressed: $0.progressed, nodes: nodes) }
    }

    func noteProgress() {
        self.state.withLock {
            $0.progressed = monotonicNow()
            $0.hasRead = true
        }
    }

    var hasAttemptRead: Bool { self.state.withLock { $0.hasRead } }

    var allowsAnotherAttempt: Bool { self.state.withLock { monotonicNow() - $0.progressed < Self.retryWindow } }

    func objection() -> String? {
        let (state, now) = (self.state.withLock { $0 }, monotonicNow())
        if let objection = state.objection { return objection }
        guard now - state.progressed < self.maxSilenceSeconds * Self.second else {
            return "it has sent nothing for \(self.maxSilenceSeconds) s"
        }
        guard now - max(state.progressed, state.probed) > Self.probeInterval else { return nil }
        let objection = Impatience.with({ nil }, { self.probe(state.nodes) })
        self.state.withLock {
            $0.probed = monotonicNow()
            $0.objection = objection
        }
        return objection
    }

    /// Asks the preferred node, and then the space's leaders.
    private func probe(_ nodes: [(id: Int, redis: HostPort)]) -> String? {
        func spaces(at address: HostPort) -> [SpaceInfo]? {
            ClusterView.ask(address, .space(.list), as: self.access, patience: Self.probeMilliseconds)?
                .decoded(SpaceList.self)?.spaces
        }
        guard let preferred = nodes.first else { return nil }
        guard let listed = spaces(at: preferred.redis) else { return "node \(preferred.id) does not answer" }
        guard let space = listed.first(where: { $0.name == self.name }) else { return "it was dropped" }
        guard space.leader != nil else { return "it has no leader" }
        let leaders = (space.shards ?? [space]).map(\.leader)
        let silent = nodes.dropFirst().first { leaders.contains($0.id) && spaces(at: $0.redis) == nil }
        return silent.map { "node \($0.id) does not answer" }
    }
}
