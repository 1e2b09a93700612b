import AdminAPI
import BackupFormat
import Client
import Synchronization

/// Ends the work on a space that somebody else has dropped. Its clients cannot tell that from a failover, and would go
/// on waiting.
final class DropWatch: Sendable {
    private static let probeInterval: UInt64 = 1_000_000_000
    private static let probeMilliseconds = 2000

    private struct State {
        /// The one that has last listed the space comes first.
        var addresses: [HostPort]
        var probed: UInt64
        var isDropped = false
    }

    private let name: String
    private let access: Access
    private let host: any JobHost
    private let state: Mutex<State>

    /// - Parameter name: of a space that is known to have existed.
    init(_ name: String, in cluster: ClusterClient) {
        self.name = name
        self.access = cluster.access
        self.host = cluster.host
        self.state = Mutex(State(addresses: cluster.nodes.map(\.redis), probed: cluster.host.now))
    }

    static func failure(_ name: String) -> BackupError {
        BackupError(
            "'\(name)' was dropped while this command was building it, perhaps by another restore or conversion")
    }

    /// - Parameter other: another reason to stop waiting.
    /// - Throws: a final error if the space is gone, whatever `body` has thrown.
    func run<Value>(unless other: @escaping Impatience.Objection = { nil }, _ body: () throws -> Value) throws -> Value
    {
        do { return try Impatience.with({ other() ?? self.objection() }, body) } catch {
            if self.probe() { throw Self.failure(self.name) }
            throw error
        }
    }

    private func objection() -> String? {
        let state = self.state.withLock { $0 }
        let isDropped = self.host.now - state.probed > Self.probeInterval ? self.probe() : state.isDropped
        return isDropped ? "the space was dropped" : nil
    }

    /// Whether it is dropped: some node answers, and none lists it.
    private func probe() -> Bool {
        var state = self.state.withLock { $0 }
        if state.isDropped { return true }
        for (at, address) in state.addresses.enumerated() {
            guard let spaces = self.spaces(at: address) else { continue }
            state.isDropped = !spaces.contains { $0.name == self.name }
            if state.isDropped { continue }
            state.addresses.swapAt(0, at)
            break
        }
        state.probed = self.host.now
        self.state.withLock { [state] in $0 = state }
        return state.isDropped
    }

    private func spaces(at address: HostPort) -> [SpaceInfo]? {
        let reply = Impatience.with(
            { nil }, { self.host.ask(address, .space(.list), as: self.access, patience: Self.probeMilliseconds) })
        return reply?.decoded(SpaceList.self)?.spaces
    }
}
