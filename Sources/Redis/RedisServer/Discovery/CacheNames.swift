import Replication

/// Finds the sharded caches that may have taken another's name. A client can still have the other's map. Pure.
struct CacheNames {
    /// Beyond so many, every new name counts as used before.
    private static let maxNames = 65_536

    /// Of all caches that this run has seen.
    private var used: Set<String> = []
    private var sharded: [String: GroupID] = [:]
    /// Groups are numbered without gaps.
    private var highest: UInt64 = 0
    /// A space was dropped before this run saw it.
    private var hasMissedName = false

    /// Returns those of `sharded` that have got such a name since the last call.
    ///
    /// - Parameters:
    ///   - groups: of all spaces and shards.
    ///   - names: of all caches.
    mutating func observe(groups: [GroupID], names: [String], sharded: [(name: String, group: GroupID)]) -> [GroupID] {
        // The catalog is empty while it is read anew.
        guard !groups.isEmpty else { return [] }
        var firstDoubtful: UInt64 = self.hasMissedName ? 0 : .max
        for number in groups.map({ $0.rawValue >> 32 }).filter({ $0 > self.highest }).sorted() {
            if number > self.highest + 1 { firstDoubtful = min(firstDoubtful, number) }
            self.highest = number
        }
        let heirs = sharded.filter { name, group in
            self.sharded[name] != group && (self.used.contains(name) || group.rawValue >> 32 >= firstDoubtful)
        }
        self.sharded = Dictionary(sharded.map { ($0.name, $0.group) }) { $1 }
        self.hasMissedName = firstDoubtful != .max || self.used.count > Self.maxNames
        if !self.hasMissedName { self.used.formUnion(names) }
        return heirs.map(\.group)
    }
}
