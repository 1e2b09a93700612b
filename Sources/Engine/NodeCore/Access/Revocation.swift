package import Catalog
package import Replication

/// A change of users that has committed. It may return once `isConfirmed`, or after `patience`: see `AccessLease`.
package struct Revocation {
    /// The lease's length plus a twentieth, because clocks run at different rates.
    package let patience: Nanoseconds
    private let replacedGeneration: UInt64

    /// - Parameter generation: the generation of the table that the change replaced.
    package init(replacing generation: UInt64, under lease: AccessLease) {
        self.replacedGeneration = generation
        self.patience = lease.length + lease.length / 20
    }

    /// Whether every node has said that it serves a later table.
    package func isConfirmed(in records: AccountRecords, by register: NodeRegister) -> Bool {
        register.nodes.allSatisfy { records.confirmation(of: $0.node).generation > self.replacedGeneration }
    }
}
