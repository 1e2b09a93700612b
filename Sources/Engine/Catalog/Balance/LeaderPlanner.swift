package import Replication

/// Chooses leaders that are near their majorities, and as evenly spread as the groups' members allow.
package struct LeaderPlanner {
    package struct Group: Sendable {
        package var id: GroupID
        package var leader: NodeID
        /// Not empty.
        package var candidates: [NodeID]

        /// Without candidates, the leader stays.
        package init(_ id: GroupID, leader: NodeID, candidates: [NodeID]) {
            self.id = id
            self.leader = leader
            self.candidates = candidates.isEmpty ? [leader] : candidates
        }
    }

    /// Bounds the work of one plan. The next one continues from it.
    private static let maxShifts = 128

    /// Those of the candidates whose round trip to a majority of the voters is at most twice the best one's, plus 10 ms.
    package static func nearest(_ candidates: [NodeID], to voters: [NodeID], in layout: Layout) -> [NodeID] {
        let times = candidates.map { node in voters.map { layout.distance(node, $0) }.sorted()[voters.count / 2] }
        guard let best = times.min() else { return [] }
        return zip(candidates, times).filter { $0.1 <= 2 * best + 10 }.map(\.0)
    }

    /// The groups whose leadership is to move, and where. Empty if the present leaders are as good as any.
    ///
    /// - Parameters:
    ///   - sets: each is spread evenly by itself. What does not divide evenly goes to the nodes that lead the fewest in all.
    ///   - earlier: the last plan. It is kept where possible, because leaders wait before they follow a plan.
    package static func plan(_ sets: [[Group]], after earlier: [GroupID: NodeID]) -> [GroupID: NodeID] {
        var loads: [NodeID: Int] = [:]
        func count(_ groups: [Group], by plan: [GroupID: NodeID], as step: Int) {
            for group in groups { loads[plan[group.id] ?? group.leader, default: 0] += step }
        }
        for groups in sets { count(groups, by: earlier, as: 1) }
        var transfers: [GroupID: NodeID] = [:]
        for groups in sets {
            count(groups, by: earlier, as: -1)
            transfers.merge(Self.plan(groups, beside: loads, after: earlier)) { first, _ in first }
            count(groups, by: transfers, as: 1)
        }
        return transfers
    }

    private static func plan(_ groups: [Group], beside others: [NodeID: Int], after earlier: [GroupID: NodeID])
        -> [GroupID: NodeID]
    {
        var planner = LeaderPlanner(groups, beside: others, from: [:])
        guard !planner.transfers.isEmpty || planner.shift() else { return [:] }
        planner = LeaderPlanner(groups, beside: others, from: earlier)
        for _ in 0..<Self.maxShifts { guard planner.shift() else { break } }
        return planner.transfers
    }

    private var led: [NodeID: [Group]] = [:]
    /// How many groups of the other sets each node leads.
    private let others: [NodeID: Int]

    private init(_ groups: [Group], beside others: [NodeID: Int], from earlier: [GroupID: NodeID]) {
        self.others = others
        var displaced: [Group] = []
        for group in groups {
            let choices = [earlier[group.id] ?? group.leader, group.leader]
            if let node = choices.first(where: { group.candidates.contains($0) }) {
                self.led[node, default: []].append(group)
            } else {
                displaced.append(group)
            }
        }
        for group in displaced {
            let node = group.candidates.min { self.load($0) < self.load($1) }!
            self.led[node, default: []].append(group)
        }
    }

    private func load(_ node: NodeID, plus more: Int = 0) -> (own: Int, others: Int) {
        ((self.led[node]?.count ?? 0) + more, self.others[node] ?? 0)
    }

    private var transfers: [GroupID: NodeID] {
        var transfers: [GroupID: NodeID] = [:]
        for (node, groups) in self.led { for group in groups where group.leader != node { transfers[group.id] = node } }
        return transfers
    }

    /// Moves one leadership to a node whose load then stays below the giver's old one. Returns false if none can move.
    private mutating func shift() -> Bool {
        for source in self.led.keys.sorted().sorted(by: { self.load($0) > self.load($1) }) {
            guard let chain = self.chain(from: source) else { continue }
            for link in chain {
                let group = self.led[link.from]!.remove(at: link.at)
                self.led[link.to, default: []].append(group)
            }
            return true
        }
        return false
    }

    private typealias Link = (from: NodeID, at: Int, to: NodeID)

    /// The two nodes may share no group, so nodes in between each take one and give another. Finds the shortest such chain.
    private func chain(from source: NodeID) -> [Link]? {
        var reached: Set = [source]
        var queue: [(node: NodeID, chain: [Link])] = [(source, [])]
        while !queue.isEmpty {
            let (node, chain) = queue.removeFirst()
            // The newest first: the plan may be moving those anyway, and `default` moves last.
            let groups = self.led[node] ?? []
            for at in groups.indices.reversed() {
                for next in groups[at].candidates where reached.insert(next).inserted {
                    let longer = chain + [(from: node, at: at, to: next)]
                    if self.load(next, plus: 1) < self.load(source) { return longer }
                    queue.append((next, longer))
                }
            }
        }
        return nil
    }
}
