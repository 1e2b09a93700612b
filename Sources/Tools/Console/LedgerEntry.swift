import AdminAPI

/// An incident as the console shows it. The ledger's `actions` are left out, because they can name stored objects.
package struct LedgerEntry: Codable, Equatable, Sendable {
    package struct Interval: Codable, Equatable, Sendable {
        package var after: String
        package var before: String
    }

    package struct LeaderChange: Codable, Hashable, Sendable {
        package var group: String
        package var from: Int
        package var to: Int
        package var term: Int
        /// Nil until the former primary has been heard.
        package var writes_lost: Int?
        package var writes_lost_max: Int
        package var quarantine: String?
        /// An operator has accepted a loss that has no bound.
        package var loss_unknown: Bool?
        /// What was lost is no longer recorded, and no longer matters.
        package var space_dropped: Bool?
    }

    /// 0 if no majority has recorded it yet.
    package var id: Int
    package var kind: String
    package var cause: String
    package var node: Int
    /// The node at fault, the ends of a link, or one side of a partition.
    package var nodes: [Int]?
    package var planned: Bool
    package var count: Int
    package var state: String
    package var occurred: Interval
    package var detected: String
    package var closed: String?
    package var detection_ms: [Double]
    package var repair_ms: Double?
    package var recovery_ms: [Double]?
    package var way_back_ms: Double?
    package var delay_ms: [String: Double]
    package var recovery_rate: [String: Double?]
    package var groups: [LeaderChange]
    package var bytes_repaired: Int
    package var observer: Int

    package var isClosed: Bool { self.state == "closed" }
    package var blamed: [Int] { self.nodes ?? [self.node] }
    /// Acknowledged writes may be lost, and are not counted, or not yet.
    var hasUnknownLoss: Bool {
        self.cause == "rolled back" || self.groups.contains { $0.writes_lost == nil && $0.space_dropped != true }
    }
    var writesLost: Int { self.groups.reduce(0) { $0 + ($1.writes_lost ?? 0) } }

    /// Oldest first; empty if the text is malformed.
    package static func list(_ json: [UInt8]) -> [LedgerEntry] {
        struct List: Decodable {
            var incidents: [LedgerEntry]
        }
        return AdminJSON.decode(List.self, from: String(decoding: json, as: UTF8.self))?.incidents ?? []
    }
}

extension [LedgerEntry] {
    /// Each failover once, under the first incident that lists it, so that its lost writes can be added up.
    package var withDistinctFailovers: [LedgerEntry] {
        var seen: Set<LedgerEntry.LeaderChange> = []
        return self.map { entry in
            var entry = entry
            entry.groups = entry.groups.filter { seen.insert($0).inserted }
            return entry
        }
    }
}
