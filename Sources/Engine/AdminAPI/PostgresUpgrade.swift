/// The latest change of a space's major version of PostgreSQL, or dry run of one. The space's group stores it in this form.
package struct PostgresUpgrade: Codable, Equatable, Sendable {
    package enum Stage: String, Codable, Sendable {
        /// The nodes look for obstacles, while the space serves.
        case checking
        /// The primary stops, and runs `pg_upgrade`.
        case converting
        /// It runs the new version, but only for the standbys to clone.
        case cloning
        case done
        /// A dry run has found no obstacle.
        case passed
        /// The space has its old version.
        case abandoned
    }

    /// Counts the space's upgrades and dry runs.
    package let number: Int
    package let from: Int
    package let to: Int
    package let dry_run: Bool
    package var stage = Stage.checking
    /// The nodes that have looked for obstacles.
    package var checked: [Int] = []
    package var obstacles: [String] = []
    /// What the new version does not get.
    package var losses: [String] = []

    package init(number: Int, from: Int, to: Int, isDryRun: Bool) {
        self.number = number
        self.from = from
        self.to = to
        self.dry_run = isDryRun
    }

    package var stopsService: Bool { self.stage == .converting || self.stage == .cloning }
    package var isUnderWay: Bool { self.stage == .checking || self.stopsService }
}
