package import Replication

extension Feature {
    /// A cache answers a transaction that only reads like any other read.
    package static let readTransactions: Feature = .crashContainment
}
