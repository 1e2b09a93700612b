/// The keys by which nodes know each other.
///
/// A rotation has three steps. Each begins when all nodes have saved the one before, so any two nodes accept each other's key:
///
/// 1. Nodes prove themselves with the old key, and also accept the new one.
/// 2. They prove themselves with the new key, and also accept the old one.
/// 3. They accept only the new key.
package struct KeyRing: Equatable, Sendable {
    /// Counts the steps of all rotations.
    package var version: UInt64
    /// What a node proves itself with.
    package var key: [UInt8]
    /// Also accepted. Empty outside a rotation.
    package var otherKey: [UInt8]

    package init(version: UInt64 = 0, key: [UInt8] = [], otherKey: [UInt8] = []) {
        self.version = version
        self.key = key
        self.otherKey = otherKey
    }

    package var isRotating: Bool { !self.otherKey.isEmpty }
    package var accepted: [[UInt8]] { [self.key, self.otherKey].filter { !$0.isEmpty } }

    /// The first step of a new rotation.
    package func rotating(from old: [UInt8], to new: [UInt8]) -> KeyRing {
        KeyRing(version: (self.version + 2) / 3 * 3 + 1, key: old, otherKey: new)
    }

    /// The next step of the rotation under way.
    package var advanced: KeyRing {
        self.version % 3 == 1
            ? KeyRing(version: self.version + 1, key: self.otherKey, otherKey: self.key)
            : KeyRing(version: self.version + 1, key: self.key)
    }

    /// Whether a node with `own` is to adopt this ring from its catalog. A node that has just joined replays older rings. And
    /// `kintsugi recover` gives a cluster an unrelated key to keep its former nodes out, although its catalog still has theirs.
    package func succeeds(_ own: KeyRing) -> Bool { self.version > own.version && self.sharesKey(with: own) }

    package func sharesKey(with other: KeyRing) -> Bool { self.accepted.contains(where: other.accepted.contains) }
}
