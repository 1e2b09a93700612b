import Formats
import Replication

/// Whether this node's disk is known to be the one that made its promises (`DiskProof`).
struct DiskIdentity {
    /// The journal was empty at startup.
    let beganEmpty: Bool
    /// A founder on an empty disk: the cluster is new, or the disk was wiped.
    let isNewborn: Bool
    /// The node is a founder that has served before, but its disk is empty. It must not found a new cluster, and only
    /// waits for a peer that remembers its former disk.
    let refusesToFound: Bool
    /// Enough peers have recorded this run, so it may vote, acknowledge and open sessions.
    private(set) var isProven = false
    /// This run must end. Nothing reverses that.
    private(set) var isLost = false
    private var hasWarned = false

    init(_ configuration: NodeConfiguration, beganEmpty: Bool) {
        self.beganEmpty = beganEmpty
        // A complete file of peers' runs shows that this disk has met the others before, even if its journal is empty.
        self.isNewborn =
            beganEmpty && !configuration.peerRuns.isComplete && configuration.founders.contains(configuration.me)
        self.refusesToFound = self.isNewborn && !configuration.mayFound
    }

    mutating func prove() {
        invariant(!self.isLost, "a lost disk is proven")
        self.isProven = true
    }

    mutating func doubt() { self.isProven = false }

    mutating func lose() { self.isLost = true }

    /// True only once, so that a long wait for proof is logged once.
    mutating func takeWarning() -> Bool {
        defer { self.hasWarned = true }
        return !self.hasWarned
    }
}
