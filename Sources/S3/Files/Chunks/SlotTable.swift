package import Replication

/// Where a node stands, and how large its disk is.
package struct ChunkSite: Equatable, Sendable {
    package var zone: Zone
    /// 0 if it is unknown.
    package var megabytes: UInt32
    /// How many slots of this space it has room for.
    package var maxSlots = SlotTable.count

    package init(zone: Zone, megabytes: UInt32) {
        self.zone = zone
        self.megabytes = megabytes
    }

    /// Some file systems report a size that drifts. That must not move chunks.
    func isClose(to other: ChunkSite) -> Bool {
        let (low, high) = (min(self.megabytes, other.megabytes), max(self.megabytes, other.megabytes))
        return self.zone == other.zone && high - low <= high / 8 && self.isClose(toMaxSlots: other.maxSlots)
    }

    func isClose(toMaxSlots count: Int) -> Bool {
        count == SlotTable.count ? self.maxSlots == count : abs(self.maxSlots - count) <= count / 8
    }
}

extension ChunkSite: Hashable {
    package func hash(into hasher: inout Hasher) { hasher.combine(self.megabytes) }
}

/// Which nodes keep the chunks of each slot. Replicas plan it as they apply an entry, so another plan takes a new entry version.
package struct SlotTable: Hashable, Sendable {
    package static let count = 256

    /// At most `Placement.maxMembers`.
    let nodes: [NodeID]
    /// For each slot, a bit for each of `nodes`.
    let masks: [UInt64]

    /// A writer's chunks go round all slots.
    package static func slot(of name: ChunkName) -> Int {
        Int(UInt8(truncatingIfNeeded: name.number &* 157 &+ name.writer &* 97))
    }

    package subscript(slot: Int) -> [NodeID] {
        self.nodes.indices.filter { self.masks[slot] >> UInt64($0) & 1 == 1 }.map { self.nodes[$0] }
    }
}

extension SlotTable {
    /// Copies go to disks with room first, to different zones second, and in proportion to the disks' sizes third. A copy stays where
    /// `old` has it unless a move strictly improves that order, so the planning ends.
    package init(
        copies: Int, on nodes: [NodeID], sites: [NodeID: ChunkSite], from old: SlotTable?, entryVersion: UInt16
    ) {
        var plan = Plan(nodes.map { sites[$0] })
        var slots = (0..<Self.count).map { slot in (old?[slot] ?? []).compactMap { nodes.firstIndex(of: $0) } }
        for node in slots.joined() { plan.loads[node] += 1 }
        if entryVersion >= Feature.relievedDisks.version {
            // A full disk may lack chunks of its slots, and cannot fetch them. So its copies go first.
            for slot in slots.indices { plan.reduce(&slots[slot], to: copies) }
        }
        // From here on, a full disk may keep the slots that it has.
        plan.limits = zip(plan.limits, plan.loads).map(max)
        for slot in slots.indices {
            plan.reduce(&slots[slot], to: copies)
            while slots[slot].count < copies, let node = plan.best(beside: slots[slot], for: slot) {
                slots[slot].append(node)
                plan.loads[node] += 1
            }
        }
        var hasMoved = true
        while hasMoved {
            hasMoved = false
            for slot in slots.indices where plan.improve(&slots[slot], slot) { hasMoved = true }
        }
        self.init(nodes: nodes, masks: slots.map { $0.reduce(0) { $0 | 1 << UInt64($1) } })
    }

    /// Nodes are indices here.
    private struct Plan {
        /// What a copy costs at a node.
        typealias Cost = (overflow: Int, crowding: Int, fill: Int)

        private let crowding: [[Int]]
        private let sizes: [Int]
        var loads: [Int]
        var limits: [Int]

        init(_ sites: [ChunkSite?]) {
            let (zones, sizes) = (sites.map { $0?.zone ?? .unnamed }, sites.map { Int($0?.megabytes ?? 0) })
            let smallest = sizes.filter { $0 > 0 }.min() ?? 1
            self.crowding = zones.map { zone in zones.map { zone.crowding(beside: [$0]) } }
            self.sizes = sizes.map { max($0, smallest) }
            self.loads = sites.map { _ in 0 }
            self.limits = sites.map { $0?.maxSlots ?? SlotTable.count }
        }

        private func cost(of node: Int, beside others: [Int], isNew: Bool) -> Cost {
            let load = self.loads[node] + (isNew ? 1 : 0)
            return (
                load > self.limits[node] ? 1 : 0, others.reduce(0) { $1 == node ? $0 : $0 + self.crowding[node][$1] },
                (load << 48) / self.sizes[node]
            )
        }

        /// Ties go round, so that the same nodes do not always share their slots.
        func best(beside others: [Int], for slot: Int) -> Int? {
            self.loads.indices.map { ($0 + slot / 3) % self.loads.count }.filter { !others.contains($0) }
                .min { self.cost(of: $0, beside: others, isNew: true) < self.cost(of: $1, beside: others, isNew: true) }
        }

        /// Gives up the costliest copies of a slot.
        mutating func reduce(_ holders: inout [Int], to copies: Int) {
            while holders.count > copies {
                let node = holders.remove(at: self.byFallingCost(holders)[0])
                self.loads[node] -= 1
            }
        }

        private func byFallingCost(_ holders: [Int]) -> [Int] {
            let costs = holders.map { self.cost(of: $0, beside: holders, isNew: false) }
            return holders.indices.sorted { costs[$0] == costs[$1] ? $0 < $1 : costs[$0] > costs[$1] }
        }

        /// Moves at most one copy.
        mutating func improve(_ holders: inout [Int], _ slot: Int) -> Bool {
            for at in self.byFallingCost(holders) {
                let others = holders.filter { $0 != holders[at] }
                guard let node = self.best(beside: others, for: slot),
                    self.cost(of: node, beside: others, isNew: true)
                        < self.cost(of: holders[at], beside: others, isNew: false)
                else { continue }
                self.loads[holders[at]] -= 1
                self.loads[node] += 1
                holders[at] = node
                return true
            }
            return false
        }
    }
}
