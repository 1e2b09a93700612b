import Replication

/// What a node has and what a plan gives it, in memory and on its disk. Copies that leave it free nothing here, because they go
/// only after others have come.
package struct NodeBudget: Sendable {
    private let node: NodeID
    let maxMemory: Int
    private let level: DiskLevel
    private(set) var memory = 0
    private var pinned = 0
    private var largestPinned = 0
    /// The disk space that is reserved for copies that are not complete yet.
    private var promisedDisk = 0

    init(_ node: NodeID, maxMemory: Int, disk level: DiskLevel) {
        self.node = node
        self.maxMemory = maxMemory
        self.level = level
    }

    /// Counts a copy that is on the node's disk already.
    mutating func keep(_ copy: Footprint) {
        self.memory += copy.memory
        self.pinned += copy.pinned
        self.largestPinned = max(self.largestPinned, copy.pinned)
    }

    /// Counts a copy that the node is to get.
    package mutating func add(_ copy: Footprint) {
        self.keep(copy)
        self.promisedDisk += copy.disk
    }

    func hasRoom(for copy: Footprint) -> Bool {
        var budget = self
        budget.add(copy)
        // A copy that takes no memory, such as one that another program keeps, is not refused for a lack of memory.
        return budget.diskRoom != nil && (copy.memory == 0 || budget.hasMemory)
    }

    /// What further copies may take. Nil if the disk does not even take those that it was promised.
    var diskRoom: Int? {
        let rest = self.level.room.available(for: .contents) - self.promisedDisk
        return rest >= 0 && self.level.takesWrites(for: .contents) ? rest : nil
    }

    /// Whether the rest of a copy that is being made may still arrive. It began with room for twice its size.
    func mayComplete(_ copy: Footprint) -> Bool {
        self.level.takesWrites(for: .contents) && self.level.room.available(for: .contents) >= copy.disk / 2
    }

    /// The rule that writes obey (`MemoryKeeper.share`). The largest space meets it first.
    private var share: Int { MemoryLevel.share(of: self.maxMemory - (self.pinned - self.largestPinned)) }

    private var hasMemory: Bool { self.memory < self.maxMemory && self.largestPinned < self.share }

    /// A clause with figures, if the node's disk does not take what it is to get.
    package var diskShortage: String? {
        guard self.diskRoom == nil else { return nil }
        guard !self.level.isFailing else { return "the disk of node \(self.node) is full or failing" }
        let room = self.level.room
        return "the disk of node \(self.node) has no room for the copies that it would get: they need "
            + "\(Self.text(self.promisedDisk)), and \(Self.text(room.free)) are free, "
            + "of which \(Self.text(room.margin)) are kept for the log"
    }

    /// A clause with figures, if the node's memory does not take what it is to get.
    var memoryShortage: String? {
        guard !self.hasMemory else { return nil }
        let load = "node \(self.node) would hold \(Self.text(self.memory))"
        let limit = "max-memory of \(Self.text(self.maxMemory))"
        guard self.largestPinned >= self.share else { return "\(load), past its \(limit), and caches would evict" }
        return "\(load), and writes would stop: its \(limit) leaves \(Self.text(self.share)) "
            + "for a space of \(Self.text(self.largestPinned))"
    }

    private static func text(_ bytes: Int) -> String {
        let tenths = bytes / 100_000
        return "\(tenths / 10).\(tenths % 10) MB"
    }
}
