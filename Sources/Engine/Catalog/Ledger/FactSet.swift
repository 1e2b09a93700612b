package import Replication

/// Something that a node has observed. Later reports complete it and take nothing back, so their order does not matter.
package protocol Fact: Equatable, Sendable {
    associatedtype Key: Comparable, Hashable, Sendable

    var key: Key { get }
    var filing: Filing { get set }
    var time: WallTime { get }
    var isOver: Bool { get }

    mutating func merge(_ other: Self)
}

/// What the ledger notes beside a fact.
package struct Filing: Equatable, Sendable {
    /// The ledger's revision when the fact last changed.
    var revision: UInt64 = 0
    /// The id of its incident, or 0 if it has none.
    package var incident: UInt64 = 0
    package var isClosed = false
}

/// Facts of one kind, in the order of their keys.
package struct FactList<Element: Fact>: Equatable, Sendable {
    package internal(set) var all: [Element] = []
    /// The latest time of a fact that had to make room. Older ones are not taken, because they may be repeats.
    package internal(set) var horizon: WallTime?

    package subscript(key: Element.Key) -> Element? { self.index(of: key).map { self.all[$0] } }

    func index(of key: Element.Key) -> Int? {
        let at = self.position(of: key)
        return at < self.all.count && self.all[at].key == key ? at : nil
    }

    func position(of key: Element.Key) -> Int {
        var low = 0
        var high = self.all.count
        while low < high {
            let middle = (low + high) / 2
            if self.all[middle].key < key { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Whether `take` would change nothing.
    package func has(_ fact: Element) -> Bool {
        // An unknown fact from before the horizon is not taken, so there is no point in reporting it.
        guard let known = self[fact.key] else {
            guard let horizon = self.horizon else { return false }
            return fact.time <= horizon
        }
        var merged = known
        merged.merge(fact)
        return merged == known
    }

    /// Adds or merges a fact. Returns its position, or nil if it was no news.
    @discardableResult
    package mutating func take(_ fact: Element) -> Int? {
        guard !self.has(fact) else { return nil }
        let at = self.position(of: fact.key)
        if self.index(of: fact.key) == nil { self.all.insert(fact, at: at) } else { self.all[at].merge(fact) }
        return at
    }

    package mutating func removeAll(where isGone: (Element) -> Bool) { self.all.removeAll(where: isGone) }

    /// If there are more than `limit` facts, removes the oldest until seven eighths of the limit are left, and returns them.
    /// Those that are needed go only as a last resort.
    @discardableResult
    mutating func trim(to limit: Int, isNeeded: (Element) -> Bool) -> [Element] {
        self.trim(to: limit, worth: { isNeeded($0) ? 1 : 0 })
    }

    mutating func trim(to limit: Int, worth: (Element) -> Int) -> [Element] {
        guard self.all.count > limit else { return [] }
        let leastWorthFirst = self.all.sorted { (worth($0), $0.time, $0.key) < (worth($1), $1.time, $1.key) }
        // Trimming below the limit spares the next facts a sort each.
        let gone = leastWorthFirst.dropLast(limit - limit / 8)
        let keys = Set(gone.map(\.key))
        self.all.removeAll { keys.contains($0.key) }
        for fact in gone { self.horizon = max(self.horizon ?? fact.time, fact.time) }
        return Array(gone)
    }
}

/// The facts in the ledger, in a report to it, or waiting on a node.
package struct FactSet: Equatable, Sendable {
    /// Beyond each of these three limits, the oldest facts are dropped, closed ones first. An open incident then lacks
    /// them. Availability keeps their refusals and waits, and counts their outages as unmeasured.
    static let maxConditions = 1024
    static let maxInterruptions = 8192
    static let maxFailovers = 4096

    package var conditions = FactList<NodeCondition>()
    package var interruptions = FactList<ServiceInterruption>()
    package var failovers = FactList<Failover>()

    package init() {}

    package var count: Int { self.conditions.all.count + self.interruptions.all.count + self.failovers.all.count }

    /// Those that would be news to the other set.
    package func subtracting(_ other: FactSet) -> FactSet {
        var news = FactSet()
        news.conditions.all = self.conditions.all.filter { !other.conditions.has($0) }
        news.interruptions.all = self.interruptions.all.filter { !other.interruptions.has($0) }
        news.failovers.all = self.failovers.all.filter { !other.failovers.has($0) }
        return news
    }

    /// Forgets those that are over, and that the other set has.
    package mutating func release(to other: FactSet) {
        self.conditions.removeAll { $0.isOver && other.conditions.has($0) }
        self.interruptions.removeAll { $0.isOver && other.interruptions.has($0) }
        self.failovers.removeAll { other.failovers.has($0) }
    }

    /// Keeps the facts that wait on a node within the ledger's limits.
    package mutating func trim() {
        self.conditions.trim(to: Self.maxConditions) { !$0.isOver }
        _ = self.interruptions.trim(to: Self.maxInterruptions, worth: \.worth)
        self.failovers.trim(to: Self.maxFailovers) { !$0.loss.isNone }
    }
}
