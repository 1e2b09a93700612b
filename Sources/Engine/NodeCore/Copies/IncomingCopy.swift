import Formats
import Replication

/// A copy of its group that this replica is making: one snapshot, and the entries that follow it.
struct IncomingCopy {
    /// A peer that has not said for so long that it holds the snapshot is not asked for it.
    private static let holderMemory = Nanoseconds.milliseconds(1500)

    let mark: SnapshotMark
    let size: UInt64
    let digest: Hash128?
    /// The last term whose leader has shown that the snapshot and the spool belong to its log.
    var confirmedTerm: Term
    /// The peer that sends the snapshot.
    private(set) var source: MemberID
    private var holders: [(member: MemberID, heardAt: Instant)]
    /// When some peer last held the snapshot, or there was no leader that could have offered another.
    var hopedAt: Instant
    /// The last entry that the replica has from this copy. Nil until the snapshot is installed.
    var takenIndex: LogIndex?
    var spool: LogSpool
    /// The question for entries that has no answer yet.
    var asked: (leader: MemberID, at: Instant)?
    /// At its last answer, the leader had no further agreed entry.
    var hasAllEntries = false
    /// When the peers were last told of the progress.
    var toldAt: Instant?

    init(of piece: SnapshotPiece, from leader: MemberID, digest: Hash128?, number: UInt64, now: Instant) {
        self.mark = piece.mark
        self.size = piece.size
        self.digest = digest
        self.confirmedTerm = piece.term
        self.source = leader
        self.holders = [(leader, now)]
        self.hopedAt = now
        self.spool = LogSpool(of: piece.group, after: piece.mark, number: number)
    }

    var isInstalled: Bool { self.takenIndex != nil }

    mutating func noteHolder(_ member: MemberID, now: Instant) {
        self.holders.removeAll { $0.member.node == member.node }
        self.holders.append((member, now))
        self.hopedAt = now
    }

    /// Turns to another holder if the source has gone or fallen silent. Returns whether it did.
    mutating func changeSource(by roster: NodeRoster) -> Bool {
        let alive = self.holders.filter { member, heardAt in
            !roster.isGone(member) && roster.silence(of: member.node, since: heardAt) < Self.holderMemory
        }
        // A source that is still there is kept, so that the copy does not alternate between holders.
        guard !alive.contains(where: { $0.member == self.source }), let other = alive.last else { return false }
        self.source = other.member
        return true
    }
}
