/// Where a node stands: a path from the largest unit that can fail to the smallest, such as `eu-b/rack2/host7`.
package struct Zone: Equatable, Sendable, CustomStringConvertible {
    private static let maxLevels = 4
    package static let form = "1 to 4 names of up to 63 letters, digits and .-_, joined by /, such as eu-b/rack2"

    /// Of nodes that were given no zone. They are assumed to fail together.
    package static let unnamed = Zone(levels: [])

    private var levels: [String]

    private init(levels: [String]) { self.levels = levels }

    /// `none` is the unnamed zone.
    package init?(_ text: String) {
        func isAllowed(_ byte: UInt8) -> Bool {
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9", ".", "-", "_": true
            default: false
            }
        }
        let levels = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard levels.count <= Self.maxLevels,
            levels.allSatisfy({ (1...63).contains($0.count) && $0.allSatisfy(isAllowed) })
        else { return nil }
        self.levels = text == "none" ? [] : levels.map { String(decoding: $0, as: UTF8.self) }
    }

    package var description: String { self.levels.isEmpty ? "none" : self.levels.joined(separator: "/") }

    /// The cost of a copy here beside copies in these zones. Sharing a level outweighs all sharing below it. Buckets apply
    /// entries by it, so a change takes a new entry version.
    package func crowding(beside others: some Sequence<Zone>) -> Int {
        var cost = 0
        for other in others {
            for level in 0..<self.sharedLevels(with: other) { cost += 1 << (12 * (Self.maxLevels - 1 - level)) }
        }
        return cost
    }

    private func sharedLevels(with other: Zone) -> Int {
        self == other ? Self.maxLevels : zip(self.levels, other.levels).prefix { $0.0 == $0.1 }.count
    }

    /// The nodes by zone, at the highest level at which they differ. Empty if none has a zone.
    package static func domains(of nodes: [NodeID], by zone: (NodeID) -> Zone) -> [(name: String, nodes: [NodeID])] {
        let zones = nodes.map(zone)
        guard zones.contains(where: { $0 != .unnamed }) else { return [] }
        let shared = zones.map { $0.sharedLevels(with: zones[0]) }.min()!
        return Dictionary(grouping: nodes) { Zone(levels: Array(zone($0).levels.prefix(shared + 1))).description }
            .sorted { $0.key < $1.key }.map { (name: $0.key, nodes: $0.value) }
    }
}
