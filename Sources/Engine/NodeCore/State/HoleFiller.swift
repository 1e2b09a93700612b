import Catalog
import Formats
import PageStore
import Replication

/// The progress of the repair of a log with missing entries. The replica itself fills the holes (`Replica+Holes`). This
/// type tracks the requests for snapshots, which cover entries that peers have compacted, and what has been reported.
struct HoleRepair {
    let began: Instant
    /// Whether the incident is booked. That cannot happen during the start, which has no wall clock yet.
    var isBooked = false
    /// The entries and bytes that were filled since the last report, at `toldAt`.
    var filled = 0
    var bytes = 0
    var toldAt: Instant
    /// When a snapshot was asked for last, and how often.
    var snapshotAsked: Instant?
    var snapshotsAsked = 0
    /// It has been reported that no peer has the missing entries.
    var isHopeless = false
    /// While this replica leads and its repair makes no progress: the first hole, and since when it has been first.
    var stalled: (at: LogIndex, since: Instant)?
    /// How long a stalled leader waits before it resigns.
    var endurance = shortestEndurance

    static let shortestEndurance = Nanoseconds.seconds(10)
    static let longestEndurance = Nanoseconds.seconds(300)
}

/// Follows the repair of logs that miss entries.
final class HoleFiller: CorePart {
    /// A request for a peer's snapshot is repeated after this long.
    private static let patience = Nanoseconds.seconds(1)
    /// After this long, a fruitless repair is reported as unrecoverable. Progress is reported at the same interval.
    private static let hope = Nanoseconds.seconds(10)

    private let book: IncidentBook

    init(_ table: GroupTable, book: IncidentBook) {
        self.book = book
        super.init(table)
    }

    /// Begins a repair at startup, if the journal lacks entries of the group's log.
    func beginHoleRepair(of group: Group) {
        guard let holes = group.replica.log.holeSpan else { return }
        group.holes = HoleRepair(began: self.now, toldAt: self.now)
        self.effects.events.append(.holesFound(group.id, holes))
    }

    /// Books the repair's progress after each turn. The group must have a repair under way.
    func followHoleRepair(of group: Group) {
        if !group.holes!.isBooked {
            group.holes!.isBooked = true
            self.book.damaged(.rot)
        }
        for (_, bytes) in group.effects.filled {
            group.holes!.filled += 1
            group.holes!.bytes += bytes
            group.holes!.isHopeless = false
            group.holes!.stalled = nil
            group.holes!.endurance = HoleRepair.shortestEndurance
        }
        group.effects.filled.removeAll(keepingCapacity: true)
        for range in group.effects.discarded {
            self.effects.events.append(
                .entriesDiscarded(group.id, first: range.lowerBound, last: range.upperBound))
            self.book.repaired(
                .rot, bytes: 0,
                action: "log of \(group.id): \(range.lowerBound) to \(range.upperBound) discarded, never acknowledged")
        }
        group.effects.discarded.removeAll(keepingCapacity: true)
        guard group.replica.isWhole else { return }
        self.tellFilled(group)
        group.holes = nil
        self.effects.events.append(.logWhole(group.id))
        self.book.settleRot()
        self.effects.wantsTurn = true
    }

    private func tellFilled(_ group: Group) {
        guard let repair = group.holes, repair.filled > 0 else { return }
        group.holes!.filled = 0
        group.holes!.bytes = 0
        group.holes!.toldAt = self.now
        self.effects.events.append(.holesFilled(group.id, count: repair.filled, bytes: repair.bytes))
        self.book.repaired(
            .rot, bytes: repair.bytes, action: "log of \(group.id): \(repair.filled) entries fetched")
    }

    func superviseHoles(of group: Group) {
        guard let repair = group.holes else { return }
        group.replica.awaitFilling(behind: self.roster.queueing)
        if self.now - repair.toldAt >= Self.hope { self.tellFilled(group) }
        // No snapshot is requested while one is already on its way.
        if let wanted = group.replica.snapshotWanted, group.incoming == nil,
            self.now - (repair.snapshotAsked ?? Instant(nanoseconds: 0)) >= Self.patience
        {
            group.holes!.snapshotAsked = self.now
            group.holes!.snapshotsAsked += 1
            // The leader is asked first, because its snapshot is taken whatever this log holds. A replica that leads or
            // has no leader borrows a snapshot of this very log from a peer. Every third request goes to that peer too,
            // in case the leader is itself recovering.
            var from = wanted.from
            if let leader = group.replica.leader, leader != self.configuration.me, repair.snapshotsAsked % 3 != 2 {
                from = leader
            }
            group.replica.snapshotAsked(of: from)
            self.effects.messages.append((from.node, .snapshotWanted(group: group.id, atLeast: wanted.index)))
        }
        self.considerResigning(of: group)
        // A snapshot that is on its way may still cover the holes, so the repair is not called hopeless meanwhile.
        guard !repair.isHopeless, self.now - repair.began >= Self.hope, group.replica.isFillingFruitless,
            group.incoming == nil, let holes = group.replica.log.holeSpan
        else { return }
        group.holes!.isHopeless = true
        self.effects.events.append(.holesUnrecoverable(group.id, holes))
    }

    /// Makes a leader resign if it cannot fill its holes (see `Replica.resign`). The wait doubles after each futile
    /// attempt, because an election costs a term and some messages. The attempts never cease, because a node that could
    /// lead may come within reach at any time.
    private func considerResigning(of group: Group) {
        guard group.replica.isRecovering, group.replica.isFillingFruitless, let holes = group.replica.log.holeSpan
        else {
            group.holes!.stalled = nil
            return
        }
        // The wait begins anew whenever the first hole has changed, because that is progress.
        guard let stalled = group.holes!.stalled, stalled.at == holes.first else {
            group.holes!.stalled = (holes.first, self.now)
            return
        }
        guard self.now - stalled.since >= group.holes!.endurance, group.incoming == nil else { return }
        group.holes!.stalled = nil
        group.holes!.endurance = min(2 * group.holes!.endurance, HoleRepair.longestEndurance)
        self.effects.events.append(.recoveryGivenUp(group.id, holes))
        group.replica.resign(now: self.now, into: &group.effects)
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(group.replica.log.isWhole || group.holes != nil, "missing entries are not being repaired")
        }
    }
}
