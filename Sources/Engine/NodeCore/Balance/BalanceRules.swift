package import Replication

/// The pace of balancing.
package struct BalanceRules: Sendable {
    /// For how long the same nodes must be up before copies move, and a preferred leader be ready before it takes over.
    package var patience: Nanoseconds
    /// See `CopyPlanner.nextMove`. Only a planted bug changes it.
    package var leastGap = 2

    package init(patience: Nanoseconds) { self.patience = patience }

    /// The time between two looks at the nodes and the preferred leaders.
    var lookInterval: Nanoseconds { min(max(self.patience / 30, .milliseconds(100)), .seconds(1)) }
    /// The time between two plans, while no copy moves.
    var planInterval: Nanoseconds { self.patience / 6 }
    /// The time between two reports of a node's site, and from a change in who is up until leaders are planned.
    var window: Nanoseconds { self.patience / 3 }
}
