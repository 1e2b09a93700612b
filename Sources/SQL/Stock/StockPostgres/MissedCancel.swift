import Synchronization

/// A cancel request that has come while its session was between two servers. Drivers send one only once, so the request that
/// waits for the new server must not run.
final class MissedCancel: Sendable {
    private let hasCome = Atomic(false)

    func note() { self.hasCome.store(true, ordering: .relaxed) }

    /// Returns whether one has come since the last call.
    func take() -> Bool { self.hasCome.exchange(false, ordering: .relaxed) }
}
