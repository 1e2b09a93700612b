package import Replication

extension Feature {
    /// The cluster's administrators are members of `kintsugi_operator`. An older primary would not revoke that.
    package static let postgresOperators: Feature = .crashContainment
    /// Among copies with equal WAL, a failover prefers the one with the most slots, and then the one whose replay was ahead.
    package static let rankedWitnesses: Feature = .crashContainment
}
