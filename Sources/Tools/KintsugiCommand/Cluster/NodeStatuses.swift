import AdminAPI

extension [NodeStatus] {
    /// The groups that none of the nodes leads, by name.
    var withoutLeader: [String] {
        let groups = self.flatMap(\.groups)
        let names = Set(groups.map(\.group) + self.flatMap { $0.spaces ?? [] })
        return names.subtracting(groups.filter(\.leads).map(\.group)).sorted()
    }

    /// The spaces that none of the nodes can serve. Each shard counts as one.
    var unserved: [String] {
        let leaderless = self.withoutLeader
        var known: Set<String> = []
        var served: Set<String> = []
        for status in self {
            let spaces = Set(status.spaces ?? [])
            known.formUnion(spaces)
            served.formUnion(spaces.subtracting(status.unserved ?? leaderless))
        }
        return known.subtracting(served).sorted()
    }

    /// Sentences about groups that nobody leads.
    var outages: [String] {
        let waiting = self.withoutLeader
        guard !waiting.isEmpty else { return [] }
        let command = waiting.contains("system") ? "recover" : "space recover"
        return waiting.map { "\($0) has no reachable leader: it serves again when enough up-to-date replicas return." }
            + ["If those disks are permanently lost, see `kintsugi \(command) --help`."]
    }
}
