import Replication

extension Feature {
    /// Join files have the floating address, and the names for certificates.
    static let clusterNames: Feature = .crashContainment
}
