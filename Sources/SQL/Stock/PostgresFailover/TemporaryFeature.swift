package import Replication

extension Feature {
    /// `space upgrade`: the failover record's commands for a new major version of PostgreSQL.
    package static let postgresUpgrades: Feature = .crashContainment
}
