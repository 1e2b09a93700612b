package import Replication

/// Names the chunks that one run of a node writes into one space.
package struct ChunkWriter: Sendable {
    /// From the last claim. Chunk numbers continue across claims, so no name repeats whatever a claim returns.
    package var number: UInt32?
    private var numbers = ChunkNumbers()

    package init() {}

    /// All chunks with lower numbers are named, or never will be.
    package var settled: UInt32 { self.numbers.settled }

    /// Nil before the first claim.
    package mutating func nextName() -> ChunkName? {
        guard let writer = self.number, let number = self.numbers.next() else { return nil }
        return ChunkName(writer: writer, number: number)
    }

    /// Skips slots whose holders are away or full, so that writes go on as long as any slot has a majority. A full
    /// holder would not fetch the chunk later either, so slots without one come first.
    package mutating func nextName(
        in placement: Placement, reachable: [MemberID], full: Set<NodeID> = []
    ) -> ChunkName? {
        guard placement.isSpread else { return self.nextName() }
        let able = Set(reachable.filter { !full.contains($0.node) })
        let best = self.nextName { name in
            placement.isEnough(able, for: name) && !placement.members(for: name).contains { full.contains($0.node) }
        }
        if best != nil || full.isEmpty { return best ?? self.nextName() }
        return self.nextName { placement.isEnough(able, for: $0) } ?? self.nextName()
    }

    /// Tries each slot once.
    private mutating func nextName(where isGood: (ChunkName) -> Bool) -> ChunkName? {
        for _ in 0..<SlotTable.count {
            guard let name = self.nextName() else { return nil }
            if isGood(name) { return name }
            self.settle(name)
        }
        return nil
    }

    /// The entry that names the chunk has been answered, or none will be sent.
    package mutating func settle(_ name: ChunkName) { self.numbers.settle(name.number) }
}

/// Counts the copies of a new chunk until an entry may name it, or too many have failed.
package struct CopyTally: Sendable {
    private let name: ChunkName
    private let placement: Placement
    private var unanswered: Set<MemberID>
    private var copies: Set<MemberID> = []

    package init(of name: ChunkName, _ placement: Placement, asked: [MemberID]) {
        self.name = name
        self.placement = placement
        self.unanswered = Set(asked)
    }

    package mutating func answered(by member: MemberID, isDurable: Bool) {
        if self.unanswered.remove(member) != nil, isDurable { self.copies.insert(member) }
    }

    /// Nil while it depends on answers that are still to come.
    package var isEnough: Bool? {
        if self.placement.isEnough(self.copies, for: self.name) { return true }
        return self.placement.isEnough(self.copies.union(self.unanswered), for: self.name) ? nil : false
    }
}
