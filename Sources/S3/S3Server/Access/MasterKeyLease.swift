import Chunks
import NIOCore
import Synchronization

/// How long this node may trust the master key that it knows. Like `AccessLease`, it counts from when a read of the catalog
/// began, but only requests renew it, so an idle cluster sends nothing.
final class MasterKeyLease: Sendable {
    private static let renewalInterval = TimeAmount.seconds(1)

    private let times = Mutex((end: NIODeadline.distantPast, renewalDue: NIODeadline.distantPast))

    /// Waits for the catalog only if the lease has ended. False if the catalog does not answer then.
    func hold(through node: FilesClient) async -> Bool {
        let now = NIODeadline.now()
        let (isValid, isDue) = self.times.withLock { times -> (Bool, Bool) in
            let isDue = now >= times.renewalDue
            if isDue { times.renewalDue = now + Self.renewalInterval }
            return (now < times.end, isDue)
        }
        guard isValid else { return await self.renew(through: node) }
        if isDue { Task { _ = await self.renew(through: node) } }
        return true
    }

    private func renew(through node: FilesClient) async -> Bool {
        let end = NIODeadline.now() + AccessKeys.lifetime
        guard (try? await node.currentSpaces()) != nil else { return false }
        self.times.withLock { $0.end = max($0.end, end) }
        return true
    }
}
