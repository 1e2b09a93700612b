package enum ArchiveIncident: String, Codable, Sendable {
    case gap, restored
}

/// What the uploader of the continuous archive has last reported. Times are milliseconds since 1970.
package struct ArchiveStatus: Codable, Equatable, Sendable {
    /// Both ends can be restored.
    package struct Period: Codable, Equatable, Sendable {
        package var from_ms: UInt64
        package var until_ms: UInt64

        package init(from_ms: UInt64, until_ms: UInt64) {
            self.from_ms = from_ms
            self.until_ms = until_ms
        }
    }

    package struct Space: Codable, Equatable, Sendable {
        package enum State: String, Codable, Sendable {
            case archiving
            /// It is new, or has had a gap. Its present cannot be restored until the base is stored.
            case awaitingBase = "awaiting base"
            case dropped
            /// The schedule leaves it out now.
            case ended
        }

        package var name: String
        package var state: State
        /// Oldest first.
        package var periods: [Period]

        package init(name: String, state: State, periods: [Period]) {
            self.name = name
            self.state = state
            self.periods = periods
        }
    }

    /// The archive counts as failing when it is so far behind.
    package static let maxLagMilliseconds: UInt64 = 60_000

    package var node: Int
    /// The latest that is stored.
    package var batch: UInt64?
    /// The archive has every earlier change.
    package var complete_until_ms: UInt64?
    /// Why it makes no progress.
    package var error: String?
    /// Those that need attention come first. `backup list` shows all spaces and periods.
    package var spaces: [Space] = []
    /// How many more there are.
    package var more_spaces: Int?

    package init(node: Int) { self.node = node }
}

extension BackupStatus {
    package var isContinuous: Bool { self.schedule?.continuous == true }

    /// Changes after this time may not be archived yet. Nil without a continuous schedule.
    package var archivedUntil: UInt64? {
        guard let schedule, self.isContinuous else { return nil }
        return self.archive?.complete_until_ms ?? UInt64(schedule.since) * 1000
    }

    /// In milliseconds. An idle cluster reports every few seconds, so this is an upper bound.
    package func archiveLag(at now: UInt64) -> UInt64? { self.archivedUntil.map { now - min(now, $0) } }

    package func isArchiveFailing(at now: UInt64) -> Bool {
        self.archive?.error != nil || self.archiveLag(at: now) ?? 0 > ArchiveStatus.maxLagMilliseconds
    }
}
