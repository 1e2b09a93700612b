package import Replication

/// What a writer of chunks knows of the nodes' disks. A node of which it knows nothing counts as having room.
package struct NodeRooms: Sendable {
    /// A node's report of its room is forgotten after this time. The node then counts as having room.
    private static let lifetime = Nanoseconds.seconds(5)
    private var reports: [NodeID: (room: DiskRoom, at: Instant)] = [:]

    package init() {}

    package mutating func report(_ room: DiskRoom, of node: NodeID, now: Instant) { self.reports[node] = (room, now) }

    /// The node had no room for a chunk. That holds until its next report.
    package mutating func refused(_ purpose: ChunkPurpose, by node: NodeID, now: Instant) {
        let known = self.reports[node]?.room ?? .unlimited
        let free = min(known.free, known.floor(for: purpose.use))
        self.report(DiskRoom(free: free, total: known.total, wantedMargin: known.margin), of: node, now: now)
    }

    package mutating func forgetOldReports(now: Instant) {
        self.reports = self.reports.filter { now <= $0.value.at + Self.lifetime }
    }

    /// Those that would refuse such a chunk.
    package func full(for purpose: ChunkPurpose, bytes: Int = Pack.bytes) -> Set<NodeID> {
        Set(self.reports.filter { !purpose.fits(bytes, in: $0.value.room) }.keys)
    }

    /// Whether a chunk would have to wait for a holder that is away, because others are full.
    package func needsAbsentHolder(
        for chunk: Chunk, _ purpose: ChunkPurpose, in placement: Placement, reachable: [MemberID]
    ) -> Bool {
        let full = self.full(for: purpose, bytes: Int(chunk.length))
        func areEnough(_ members: [MemberID]) -> Bool { placement.isEnough(Set(members), for: chunk.name) }
        func withRoom(_ members: [MemberID]) -> [MemberID] { members.filter { !full.contains($0.node) } }
        return areEnough(reachable) && !areEnough(withRoom(reachable))
            && !placement.members(for: chunk.name).allSatisfy(reachable.contains)
    }

    /// The bytes of contents that enough holders of one slot can take: of the best slot, as writers choose theirs.
    /// Holders that are not reachable take nothing, unless the others are no majority: then it is not room that lacks.
    package func available(in placement: Placement, reachable: [MemberID] = []) -> Int {
        func ofMajority(_ members: [MemberID]) -> Int {
            let present = members.filter(reachable.contains)
            let counted = present.count * 2 > members.count ? present : members
            let rooms = counted.map { (self.reports[$0.node]?.room ?? .unlimited).available(for: .contents) }
            return rooms.isEmpty ? .max : rooms.sorted(by: >)[members.count / 2]
        }
        let slots = 0..<(placement.isSpread ? SlotTable.count : 1)
        return slots.compactMap { placement.quorums(ofSlot: $0).map(ofMajority).min() }.max() ?? .max
    }
}
