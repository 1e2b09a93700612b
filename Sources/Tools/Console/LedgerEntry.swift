import AdminAPI
package import Catalog

/// An incident, as commands and the console read it from a node of any release.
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
        package var writes_lost_max: Int?
        package var era: Int?
        package var quarantine: String?
        /// An operator has accepted a loss that has no bound.
        package var loss_unknown: Bool?
        /// It was dropped before the loss was counted, which no longer matters.
        package var space_dropped: Bool?
        package var group_id: UInt64?

        package var loss: WriteLoss {
            if self.loss_unknown == true { return .unknown }
            return self.writes_lost.map { .exactly(UInt64(clamping: $0)) }
                ?? .atMost(UInt64(clamping: self.writes_lost_max ?? 0))
        }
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
    package var refused_requests: Int?
    package var actions: [String]?
    /// `loss` in words, for the console's pages.
    private var lost: String?

    package var isClosed: Bool { self.state == "\(Incident.State.closed)" }
    /// Its nodes are back, although not all nodes may have confirmed that yet.
    var isOver: Bool { self.isClosed || self.way_back_ms != nil }
    package var blamed: [Int] { self.nodes ?? [self.node] }

    package func isCaused(by causes: Incident.Cause...) -> Bool { causes.contains { $0.text == self.cause } }
    package func isOf(_ kind: Incident.Kind) -> Bool { self.kind == "\(kind)" }

    package var loss: WriteLoss { self.loss(of: self.groups) }
    /// Without what can no longer be counted in spaces that were dropped.
    var lastingLoss: WriteLoss { self.loss(of: self.groups.filter { $0.space_dropped != true }) }

    private func loss(of failovers: [LeaderChange]) -> WriteLoss {
        failovers.map(\.loss).reduce(self.isCaused(by: .rolledBack) ? .unknown : .exactly(0), +)
    }

    /// Oldest first; nil if the text is malformed.
    /// - Parameter withActions: they can name stored objects, which the console never shows.
    package static func list(_ json: any Collection<UInt8>, withActions: Bool = false) -> [LedgerEntry]? {
        struct List: Decodable {
            var incidents: [LedgerEntry]
        }
        return AdminJSON.decode(List.self, from: String(decoding: json, as: UTF8.self))?.incidents.map {
            var entry = $0
            (entry.lost, entry.actions) = (entry.loss.quantity, withActions ? entry.actions : nil)
            return entry
        }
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
