/// What a space's clients have met with. `openapi.yaml` describes the fields.
package struct AvailabilityInfo: Codable, Equatable, Sendable {
    package struct Period: Codable, Equatable, Sendable {
        package var seconds_without_service = 0.0
        package var seconds_unmeasured = 0.0
        package var refused_requests: UInt64 = 0
        package var longest_wait_ms = 0.0

        package init() {}
    }

    package struct Failover: Codable, Equatable, Sendable {
        package var time: String
        /// The space, or its shard.
        package var group: String
        package var loss: String
        /// Missing if no running node remembered that leader.
        package var from: Int?
        package var to: Int?
        /// Missing for a planned handover.
        package var incident: UInt64?

        package init(time: String, group: String, loss: String) {
            (self.time, self.group, self.loss) = (time, group, loss)
        }
    }

    package static let maxFailovers = 20

    package var space: String
    package var last_day = Period()
    package var last_30_days = Period()
    /// The latest, oldest first.
    package var failovers: [Failover] = []

    package init(space: String) { self.space = space }
}
