/// The catalog writes this JSON itself, with a fixed number of decimals. These are the fields that clients read.
package struct IncidentList: Decodable, Equatable, Sendable {
    package var incidents: [IncidentInfo]
}

package struct IncidentInfo: Decodable, Equatable, Sendable {
    package struct Failover: Decodable, Equatable, Sendable {
        package var group: String
        package var from: Int
        package var to: Int
        package var writes_lost: Int?
        package var writes_lost_max: Int?
        /// An operator has accepted a loss that has no bound.
        package var loss_unknown: Bool?
        /// What was lost is no longer recorded.
        package var space_dropped: Bool?
    }

    /// 0 if only the node that was asked knows of it.
    package var id: UInt64
    package var kind: String
    package var cause: String
    package var node: Int
    package var run: UInt64
    package var planned: Bool
    package var count: Int
    /// open, repaired or closed.
    package var state: String
    package var detected: String
    /// The lower and the upper bound.
    package var detection_ms: [Double]
    package var repair_ms: Double?
    package var recovery_ms: [Double]?
    /// By the node that observed it.
    package var delay_ms: [String: Double]
    package var recovery_rate: [String: Double?]
    package var bytes_repaired: UInt64?
    package var actions: [String]?
    package var way_back_ms: Double?
    package var groups: [Failover]?
    /// More than one for a link, a partition or an outage of all nodes.
    package var nodes: [Int]?
}
