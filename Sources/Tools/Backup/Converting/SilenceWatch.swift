import AdminAPI
import Client
import Replication
import Synchronization

/// Tells a node that has frozen or lost its power from one that is busy with a large table. The node's sessions are
/// silent in both cases, but only a busy one answers other questions.
final class SilenceWatch: Sendable {
    private static let probeInterval = Nanoseconds.seconds(1)
    private static let probeMilliseconds = 2000
    /// So many probes in a row must fail. A count, unlike a time, is not used up by a pause of this process.
    private static let maxMisses = 4

    private struct State {
        var probed: UInt64
        var misses = 0
    }

    private let id: Int
    private let address: HostPort
    private let access: Access
    private let host: any JobHost
    private let state: Mutex<State>

    init(of node: ClusterClient.Node, in cluster: ClusterClient) {
        self.id = node.id
        self.address = node.redis
        self.access = cluster.access
        self.host = cluster.host
        self.state = Mutex(State(probed: cluster.host.now))
    }

    /// Once there is one, it stays.
    func objection() -> String? {
        self.state.withLock { state in
            if state.misses < Self.maxMisses, self.host.now - state.probed > Self.probeInterval {
                state.misses = self.answers() ? 0 : state.misses + 1
                state.probed = self.host.now
            }
            return state.misses < Self.maxMisses ? nil : "node \(self.id) does not answer"
        }
    }

    private func answers() -> Bool {
        Impatience.with(
            { nil }, { self.host.ask(self.address, .status, as: self.access, patience: Self.probeMilliseconds) != nil })
    }
}
