package import Accounts
package import Catalog
package import Replication

/// Decides what a node does to enforce the catalog's users and keys. A cluster that has never changed either sends nothing.
package struct AccessFollower {
    /// An action for the shell. It must carry steps out in order, so that nothing is confirmed before it is in force.
    package enum Step: Equatable {
        /// The servers enforce this table from now on.
        case publish(AccountTable, leaseEnd: Instant)
        /// The table has changed, or the lease has ended or begun: logins may have to end.
        case reviewLogins
        /// A linearizable read. `catalogRead` follows.
        case readCatalog
        case useKeys(KeyRing)
        /// `keysSaved` follows.
        case saveKeys(KeyRing)
        /// A write to the catalog. `confirmationEnded` follows, whatever its outcome.
        case confirm(AccountRecords.Confirmation)
    }

    private struct Publication: Equatable {
        var generation: UInt64
        var leaseEnd: Instant
        var isCurrent: Bool
    }

    package private(set) var lease: AccessLease
    package private(set) var keys: NodeKeys
    private let node: NodeID
    private var published: Publication?
    private var isConfirming = false

    /// - Parameter keys: what the node has started with.
    package init(node: NodeID, keys: KeyRing, leaseLength: Nanoseconds = AccessLease.standardLength) {
        self.node = node
        self.keys = NodeKeys(keys)
        self.lease = AccessLease(length: leaseLength)
    }

    /// Called at each tick, once the node serves.
    package mutating func steps(_ records: AccountRecords, _ register: NodeRegister, now: Instant) -> [Step] {
        self.lease.follow(records.table)
        var steps = self.publish(now: now)
        if self.lease.beginRenewal(now: now) { steps.append(.readCatalog) }
        if self.keys.follow(records.keys) { steps.append(.useKeys(self.keys.ring)) }
        if self.keys.beginSave(now: now) { steps.append(.saveKeys(self.keys.ring)) }
        if let confirmation = self.beginConfirmation(records, register, now: now) {
            steps.append(.confirm(confirmation))
        }
        return steps
    }

    /// - Parameter table: the catalog's when the read was answered, or nil if it failed.
    package mutating func catalogRead(_ table: AccountTable?) { self.lease.endRenewal(with: table) }

    package mutating func keysSaved(isDurable: Bool, now: Instant) { self.keys.endSave(isDurable: isDurable, now: now) }

    package mutating func confirmationEnded() { self.isConfirming = false }

    private mutating func publish(now: Instant) -> [Step] {
        let old = self.published
        let new = Publication(
            generation: self.lease.table.generation, leaseEnd: self.lease.end, isCurrent: self.lease.isCurrent(at: now))
        guard new != old else { return [] }
        self.published = new
        // A mere renewal changes nobody's rights, so the logins need no review.
        let isOnlyRenewed = new.generation == old?.generation && new.isCurrent == old?.isCurrent
        return [.publish(self.lease.table, leaseEnd: new.leaseEnd)] + (isOnlyRenewed ? [] : [.reviewLogins])
    }

    private mutating func beginConfirmation(
        _ records: AccountRecords, _ register: NodeRegister, now: Instant
    ) -> AccountRecords.Confirmation? {
        let own = AccountRecords.Confirmation(
            node: self.node, generation: self.lease.table.generation, keyVersion: self.keys.savedVersion)
        // Generation 0 is a cluster that has never changed its users or keys, where there is nothing to confirm.
        guard own.generation > 0 else { return nil }
        // Each confirmation is a write to the catalog, so only news is sent, and one confirmation at a time.
        guard own != records.confirmation(of: self.node), !self.isConfirming else { return nil }
        // The node vouches only for a table that it may trust, and only while it belongs to the cluster.
        guard self.lease.isCurrent(at: now), register[self.node] != nil else { return nil }
        self.isConfirming = true
        return own
    }
}
