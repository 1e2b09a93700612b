package import Replication

/// On whose disks a space's chunks have to be, as its own log has it. Each member has all of them, unless there is a `spread`.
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

    /// Nil unless a number of copies was asked for.
    var spread: Spread?

    /// Each chunk lies on the holders of its slot, and the majorities are theirs (docs/decisions/0051-chunks-on-some-nodes.md).
    struct Spread: Hashable, Sendable {
        var copies: UInt8
        /// Of the voters that were placed last. `version` also counts other changes.
        var votersVersion: UInt64
        var sites: [NodeID: ChunkSite] = [:]
        /// Nil until the first move is done: the holders have everything.
        var slots: SlotTable?
        var nextSlots: SlotTable?
    }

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

    package var isSpread: Bool { self.spread != nil }
    /// Of each chunk, in the end.
    package var wantedCopies: Int { min(self.wanted.count, Int(self.spread?.copies ?? .max)) }
    var votersVersion: UInt64 { self.spread?.votersVersion ?? self.version }

    // MARK: Of one chunk

    private func quorums(of name: ChunkName) -> [[MemberID]] { self.quorums(ofSlot: SlotTable.slot(of: name)) }

    /// The holders of a slot, and during a move also those that are to take over.
    func quorums(ofSlot slot: Int) -> [[MemberID]] {
        func select(_ members: [MemberID], by table: SlotTable?) -> [MemberID] {
            guard let nodes = table?[slot] else { return members }
            return members.filter { nodes.contains($0.node) }
        }
        return [select(self.holders, by: self.spread?.slots)]
            + (self.next.isEmpty ? [] : [select(self.next, by: self.spread?.nextSlots)])
    }

    /// All whose copies of it count.
    package func members(for name: ChunkName) -> [MemberID] {
        self.members.filter(self.quorums(of: name).joined().contains)
    }

    /// By node, so that a new disk fetches what the old one had before it is a member.
    package func keeps(_ name: ChunkName, at node: NodeID) -> Bool {
        !self.isSpread || self.quorums(of: name).joined().contains { $0.node == node }
    }

    /// Whether an entry may name a chunk that these have.
    package func isEnough(_ copies: Set<MemberID>, for name: ChunkName) -> Bool {
        self.quorums(of: name).allSatisfy { $0.count(where: copies.contains) * 2 > $0.count }
    }

    /// Whether the move under way may end although a member lacks a chunk that these have. It must leave the chunk with
    /// a majority, as any write does, and must not be what gave the chunk to that member.
    func mayEnd(without member: MemberID, having name: ChunkName, copies: Set<MemberID>) -> Bool {
        let quorums = self.quorums(of: name)
        guard !self.next.isEmpty, let old = quorums.first, let new = quorums.last else { return false }
        return !new.contains(member) || old.contains(member) && new.count(where: copies.contains) * 2 > new.count
    }

    // MARK: Changes

    /// The command that starts a move to the cluster's voters; nil if none is due.
    package func change(toward view: ContentsView) -> FilesCommand? {
        view.voters != self.wanted && view.votersVersion > self.votersVersion
            ? .place(view.voters, version: view.votersVersion) : nil
    }

    mutating func begin(_ members: [MemberID], version: UInt64, entryVersion: UInt16) {
        guard version > self.votersVersion else { return }
        if self.holders.isEmpty { self.holders = members }
        guard !self.isSpread else {
            self.spread!.votersVersion = version
            return self.plan(for: members, entryVersion: entryVersion)
        }
        self.version = version
        self.next = members == self.holders ? [] : members
        self.whole = []
    }

    /// Does nothing if the disks have no room for more copies.
    mutating func setCopies(_ copies: UInt8, entryVersion: UInt16) {
        let room = self.wanted.reduce(0) { $0 + (self.spread?.sites[$1.node]?.maxSlots ?? SlotTable.count) }
        guard copies <= self.wantedCopies || room >= min(Int(copies), self.wanted.count) * SlotTable.count else {
            return
        }
        if !self.isSpread { self.spread = Spread(copies: copies, votersVersion: self.version) }
        self.spread!.copies = copies
        self.plan(for: self.wanted, entryVersion: entryVersion)
    }

    mutating func locate(_ node: NodeID, at site: ChunkSite, entryVersion: UInt16) {
        guard var sites = self.spread?.sites else { return }
        if sites.count >= Self.maxMembers { sites = sites.filter { self.members.map(\.node).contains($0.key) } }
        sites[node] = site
        self.spread!.sites = sites
        self.plan(for: self.wanted, entryVersion: entryVersion)
    }

    /// Replaces a move that is under way. That is safe, as the holders are sent every chunk until a move is done.
    private mutating func plan(for members: [MemberID], entryVersion: UInt16) {
        guard let spread = self.spread, !members.isEmpty else { return }
        let table = SlotTable(
            copies: Int(spread.copies), on: members.map(\.node), sites: spread.sites, from: spread.slots,
            entryVersion: entryVersion)
        guard members != self.wanted || table != spread.nextSlots ?? spread.slots else { return }
        self.version += 1
        self.whole = []
        let isBack = members == self.holders && table == spread.slots
        self.next = isBack ? [] : members
        self.spread!.nextSlots = isBack ? nil : table
    }

    /// With the last one that it takes the change is done. With slots it takes all: a majority of the nodes need not hold any copy
    /// of a slot.
    mutating func isWhole(_ member: MemberID, version: UInt64) {
        guard version == self.version, self.next.contains(member), !self.whole.contains(member) else { return }
        self.whole.append(member)
        guard self.isSpread ? self.whole.count == self.next.count : self.whole.count * 2 > self.next.count else {
            return
        }
        self.holders = self.next
        self.next = []
        self.whole = []
        if let slots = self.spread?.nextSlots.take() { self.spread!.slots = slots }
    }
}
