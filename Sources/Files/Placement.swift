package import Replication

/// On whose disks a space's chunks have to be, as its own log has it. All chunks lie alike: each member has all of them.
///
/// What is wanted is the cluster's voters. They change while chunks are written:
///
/// 1. Nodes 1 and 2 of 1, 2, 3 have chunk X: a majority.
/// 2. The space moves to 3, 4 and 5, which copy all that is named. X is not.
/// 3. The entry that names X is agreed. Nobody who counts has X.
///
/// So a change has two steps, and an entry that names chunks says which placement they were written for. With the first step a
/// majority of the old members and one of the new have to have each chunk. The second comes when a majority of the new have all
/// that was named before the first.
package struct Placement: Hashable, Sendable {
    /// Grows with each change that is begun. 0: nobody has said yet where chunks are to be.
    package private(set) var version: UInt64 = 0
    package private(set) var holders: [MemberID] = []
    /// Those who are to take over; none: no change is under way.
    package private(set) var next: [MemberID] = []
    /// Of `next`: who has all that was named when the change began.
    package private(set) var whole: [MemberID] = []

    package static let maxMembers = 64

    package init() {}

    init(version: UInt64, holders: [MemberID], next: [MemberID], whole: [MemberID]) {
        self.version = version
        self.holders = holders
        self.next = next
        self.whole = whole
    }

    /// Who is to have each chunk in the end.
    package var wanted: [MemberID] { self.next.isEmpty ? self.holders : self.next }
    /// All whose copies count.
    package var members: [MemberID] { self.holders + self.next.filter { !self.holders.contains($0) } }

    /// Whether an entry may name a chunk that these have.
    package func isEnough(_ copies: Set<MemberID>) -> Bool {
        func isMajority(of members: [MemberID]) -> Bool { members.count { copies.contains($0) } * 2 > members.count }
        return isMajority(of: self.holders) && (self.next.isEmpty || isMajority(of: self.next))
    }

    /// The command that starts a move to the cluster's voters; nil if none is due.
    package func change(toward view: ContentsView) -> FilesCommand? {
        view.voters != self.wanted && view.votersVersion > self.version
            ? .place(view.voters, version: view.votersVersion) : nil
    }

    mutating func begin(_ members: [MemberID], version: UInt64) {
        guard version > self.version else { return }
        self.version = version
        self.next = self.holders.isEmpty || members == self.holders ? [] : members
        if self.holders.isEmpty { self.holders = members }
        self.whole = []
    }

    /// With the last one that it takes the change is done.
    mutating func isWhole(_ member: MemberID, version: UInt64) {
        guard version == self.version, self.next.contains(member), !self.whole.contains(member) else { return }
        self.whole.append(member)
        guard self.whole.count * 2 > self.next.count else { return }
        self.holders = self.next
        self.next = []
        self.whole = []
    }
}
