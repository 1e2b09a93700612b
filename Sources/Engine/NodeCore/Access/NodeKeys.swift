package import Accounts
import Replication

/// One node's part in a rotation of the cluster's key: it uses each step of `KeyRing`, saves it, and only then confirms
/// it. Otherwise:
///
/// 1. Node 1 confirms the first step, and loses power before the new key is on its disk.
/// 2. The others take the second step, and prove themselves with the new key.
/// 3. Node 1 starts with the old key alone. It refuses them, so it can never read the catalog again.
package struct NodeKeys {
    private enum Save {
        case idle
        case underWay(version: UInt64)
        case failed(retryAt: Instant)
    }

    private static let retryPause = Nanoseconds.seconds(1)

    /// What the node proves itself with, and accepts.
    package private(set) var ring: KeyRing
    /// The version that is durable, and so may be confirmed. It starts at 0 so that each start saves its ring again,
    /// since that may have come from a flag or from only one of two copies.
    private(set) var savedVersion: UInt64 = 0
    /// The last save failed.
    package private(set) var isFailing = false
    private var save = Save.idle

    init(_ ring: KeyRing) { self.ring = ring }

    /// The key that a new rotation replaces.
    package func currentKey(by catalog: KeyRing) -> [UInt8] {
        catalog.succeeds(self.ring) ? catalog.key : self.ring.key
    }

    /// True if `ring` has changed.
    mutating func follow(_ catalog: KeyRing) -> Bool {
        // A catalog that is being replayed shows earlier rings, and the node must not go back to a key that was
        // replaced.
        guard catalog.succeeds(self.ring) else { return false }
        self.ring = catalog
        return true
    }

    /// True if `ring` is to be saved now.
    mutating func beginSave(now: Instant) -> Bool {
        guard self.ring.version > self.savedVersion else { return false }
        switch self.save {
        case .idle: break
        case .underWay: return false
        case .failed(let retryAt): guard now >= retryAt else { return false }
        }
        self.save = .underWay(version: self.ring.version)
        return true
    }

    mutating func endSave(isDurable: Bool, now: Instant) {
        guard case .underWay(let version) = self.save else { return }
        // The version that was written counts, and not the present one, since the ring may have changed during the
        // write.
        if isDurable { self.savedVersion = version }
        self.isFailing = !isDurable
        self.save = isDurable ? .idle : .failed(retryAt: now + Self.retryPause)
    }
}
