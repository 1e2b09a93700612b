package import Replication

/// The moments to which one space can be restored. A space that was replaced and its successor are two.
package struct SpacePeriods: Equatable, Sendable {
    package typealias Period = ClosedRange<WallTime>

    /// After the disks have gone back, a new space can get the group of a forgotten one.
    private struct Identity: Hashable {
        let parent: GroupID
        let name: String
        let kind: SpaceKind?
        let parts: Int

        init(_ source: Source) {
            self.parent = source.parent
            self.name = source.space
            self.kind = source.kind
            self.parts = source.parts
        }
    }

    package let name: String
    package let kind: SpaceKind?
    /// Of all its streams, oldest first.
    package let chains: [Chain]
    /// In order.
    package private(set) var periods: [Period]

    package var parent: GroupID { self.chains[0].source.parent }
    package var isDropped: Bool { !self.isFollowed && self.chains.contains { $0.state == .dropped } }
    /// The archive follows it, although it may still lack a base.
    package var isFollowed: Bool { self.chains.contains { $0.state == .open } }
    /// Each of its streams is followed and has a base.
    package private(set) var isCurrent: Bool

    /// Of every space, in the order of their creation.
    package static func all(in index: ArchiveIndex, bases: [Base]) -> [SpacePeriods] {
        let basesByStream = Dictionary(grouping: bases, by: \.stream)
        let spaces = Dictionary(grouping: index.chains) { Identity($0.source) }
        var all = spaces.values.map { SpacePeriods($0, basesByStream) }
        all.sort { ($0.parent, $0.chains[0].since) < ($1.parent, $1.chains[0].since) }
        // A space is restored with the catalog of the same moment.
        let catalog = all.first { $0.parent == .system }?.periods ?? []
        for at in all.indices { all[at].periods = Self.common(all[at].periods, catalog) }
        return all
    }

    private init(_ chains: [Chain], _ bases: [StreamID: [Base]]) {
        // A chain can be restored from its earliest base on.
        func period(of chain: Chain) -> Period? {
            guard let first = bases[chain.source.stream]?.filter({ $0.starts(chain) }).map(\.time).min() else {
                return nil
            }
            // A base may be newer than the chain's end, until the next batch arrives. Such a range would trap.
            return first <= chain.until ? first...chain.until : nil
        }
        let source = chains[chains.count - 1].source
        let streams = Dictionary(grouping: chains, by: \.source.stream).values.map { $0.compactMap(period) }
        self.name = source.space
        self.kind = source.kind
        self.chains = chains
        // A moment can be restored only if each of the space's streams has it.
        let hasAllStreams = streams.count == source.parts
        self.periods = hasAllStreams ? streams.dropFirst().reduce(streams[0], Self.common) : []
        self.isCurrent = chains.count { $0.state == .open && period(of: $0) != nil } == source.parts
    }

    private static func common(_ some: [Period], _ others: [Period]) -> [Period] {
        let overlaps = some.flatMap { one in others.filter(one.overlaps).map(one.clamped) }
        return overlaps.sorted { $0.lowerBound < $1.lowerBound }
    }

    package func contains(_ moment: WallTime) -> Bool { self.periods.contains { $0.contains(moment) } }

    /// Whether its slowest stream is still followed, and ends at most `lag` before the moment.
    package func isApproaching(_ moment: WallTime, within lag: Nanoseconds) -> Bool {
        guard let end = self.chains.filter({ $0.state == .open }).map(\.until).min(), end < moment else { return false }
        return moment.nanoseconds - end.nanoseconds <= lag
    }
}
