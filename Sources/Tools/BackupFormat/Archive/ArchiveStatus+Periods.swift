package import AdminAPI
package import Archiving
import Replication

extension ArchiveStatus {
    /// With these, the status fits into the catalog's record.
    private static let maxPeriods = 4
    private static let maxBytes = 10_000

    /// For so long the uploader hurries for a command that waits.
    package static let awaitedMilliseconds: UInt64 = 10_000

    package mutating func describe(_ index: ArchiveIndex, bases: [Base], holes: [ArchiveAudit.Hole] = []) {
        self.complete_until_ms = index.reportedUntil?.milliseconds
        self.list(
            SpacePeriods.all(in: index, bases: bases).filter { $0.parent != .system }.map { Space($0, without: holes) })
    }

    /// Whether a command that began to wait at `awaited` still needs more. A new space's first period can begin after all
    /// streams have passed that time, and the command needs the period.
    package func keepsWaiting(since awaited: UInt64?, at now: UInt64) -> Bool {
        guard let awaited, now < awaited &+ Self.awaitedMilliseconds else { return false }
        let lacksPeriod = self.spaces.contains { $0.isFollowed && $0.periods.last?.until_ms ?? 0 < awaited }
        return lacksPeriod || self.complete_until_ms ?? 0 < awaited
    }

    /// Lists as many as fit.
    private mutating func list(_ all: [Space]) {
        let spaces = all.filter { $0.isFollowed || !$0.periods.isEmpty }
        let needy = spaces.filter { $0.state == .awaitingBase }
        let others = spaces.filter { $0.state == .archiving } + spaces.filter { !$0.isFollowed }.reversed()
        var room = Self.maxBytes
        self.spaces = []
        for var space in needy + others {
            space.periods = space.periods.suffix(Self.maxPeriods)
            room -= 50 + space.name.utf8.count + 55 * space.periods.count
            guard room >= 0 else { break }
            self.spaces.append(space)
        }
        self.more_spaces = self.spaces.count < spaces.count ? spaces.count - self.spaces.count : nil
    }
}

extension ArchiveStatus.Space {
    package init(_ space: SpacePeriods, without holes: [ArchiveAudit.Hole]) {
        var sound = space.periods
        for hole in holes where (hole.parent == space.parent || hole.parent == .system) && hole.after < hole.end {
            let sides = [WallTime(nanoseconds: 0)...hole.after, hole.end...WallTime(nanoseconds: .max)]
            sound = sound.flatMap { period in sides.filter(period.overlaps).map(period.clamped) }
        }
        let periods = sound.filter { $0.contains($0.firstMillisecond) }.map {
            ArchiveStatus.Period(from_ms: $0.firstMillisecond.milliseconds, until_ms: $0.upperBound.milliseconds)
        }
        let state: State =
            space.isDropped ? .dropped : space.isCurrent ? .archiving : space.isFollowed ? .awaitingBase : .ended
        self.init(name: space.name, state: state, periods: periods)
    }

    fileprivate var isFollowed: Bool { self.state == .archiving || self.state == .awaitingBase }
}
