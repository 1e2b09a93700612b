package import Replication

/// What the proxy's probes say about the node of a session's link.
package struct NodeOutlook: Sendable {
    /// For how long it has given no sign of life, if that is long enough to suspect it. Otherwise it is 0.
    package var silence: Nanoseconds
    /// A node that answers is said to lead the session's database, and it is not this one.
    package var hasOtherLeader: Bool

    package init(silence: Nanoseconds = 0, hasOtherLeader: Bool = false) {
        self.silence = silence
        self.hasOtherLeader = hasOtherLeader
    }

    var isSuspected: Bool { self.silence > 0 }
}
