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
    /// - Parameter earlier: the last plan. It is kept where possible, because leaders wait before they follow a plan.
    package static func plan(_ groups: [Group], after earlier: [GroupID: NodeID]) -> [GroupID: NodeID] {
        var planner = LeaderPlanner(groups, from: [:])
        guard !planner.transfers.isEmpty || planner.shift() else { return [:] }
        planner = LeaderPlanner(groups, from: earlier)
        for _ in 0..<Self.maxShifts { guard planner.shift() else { break } }
        return planner.transfers
    }

    private var led: [NodeID: [Group]] = [:]

    private init(_ groups: [Group], from earlier: [GroupID: NodeID]) {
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

    private func load(_ node: NodeID) -> Int { self.led[node]?.count ?? 0 }

    private var transfers: [GroupID: NodeID] {
        var transfers: [GroupID: NodeID] = [:]
        for (node, groups) in self.led { for group in groups where group.leader != node { transfers[group.id] = node } }
        return transfers
    }

    /// Takes one leadership from a node to another that has at least two fewer. Returns false if that is impossible.
    private mutating func shift() -> Bool {
        for source in self.led.keys.sorted(by: { (self.load($1), $0) < (self.load($0), $1) }) {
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
                    if self.load(next) + 2 <= self.load(source) { return longer }
                    queue.append((next, longer))
                }
            }
        }
        return nil
    }
}
