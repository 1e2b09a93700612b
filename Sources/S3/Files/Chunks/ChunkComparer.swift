package import Replication

/// The chunks on a node's disk.
package protocol ChunkInventory {
    /// Grows whenever a chunk of the space is added, removed or found damaged.
    func changes(in group: GroupID) -> UInt64
    /// The latest chunks that were added or removed.
    func changeLog(of group: GroupID) -> ChunkChangeLog
    /// The size of the disk; 0 if it is unknown.
    var megabytes: UInt32 { get }
    /// The bytes that chunks may still take; nil if that is unknown.
    var freeBytes: Int? { get }
    /// All chunks, including damaged ones, in order. Nil while the disk is being scanned. O(chunks).
    func stored(in group: GroupID) -> [ChunkName]?
    /// The same among these.
    func stored(among names: [ChunkName], in group: GroupID) -> [ChunkName]
    /// Those of the chunks that have no good copy here.
    func lacking(_ chunks: [Chunk], in group: GroupID) -> [Chunk]
}

/// Compares a disk with the chunks that a state names, one query at a time.
///
/// A full comparison goes through all chunks, a page for each query. After it, only the chunks that have changed since, on either
/// side, and those that were left open need to be looked at. So a write costs the same in a bucket of any size.
struct ChunkComparer: Sendable {
    /// What a finished comparison has found, of all chunks.
    struct Findings {
        /// Named, in this node's slots, and not here.
        var missing: [Chunk] = []
        /// Named and here, but in other nodes' slots.
        var surplus: [ChunkName] = []
        /// Of all named chunks, and of those among them that are not here, by the last full comparison.
        var bytes = (named: 0, elsewhere: 0)
        /// Not all changes have been looked at.
        var isPartial = false
    }

    /// What the last finished comparison has left to the next.
    private struct Baseline {
        var stateMark: ChunkMark
        var diskPosition: UInt64
        /// Missing or surplus.
        var open: [ChunkName]
        /// Here and not named, while their writer may still name them.
        var awaitingName: Set<ChunkName>
        var bytes: (named: Int, elsewhere: Int)
    }

    private enum Stage {
        /// A full comparison first learns where the state's changes stand.
        case marking
        case paging(after: UInt64, from: ChunkMark)
        case changes(since: ChunkMark, among: [ChunkName])
    }

    private struct Comparison {
        var stage: Stage
        var diskPosition: UInt64
        /// Of a full comparison. They are taken before the first page is read: a chunk that arrives later may have a writer that
        /// the page does not know.
        var stored: ArraySlice<ChunkName> = []
        var awaitingName: Set<ChunkName> = []
        var findings = Findings()
    }

    private static let pageChunks: UInt32 = 2000

    private let group: GroupID
    private let me: NodeID
    private var baseline: Baseline?
    private var comparison: Comparison?
    /// A full comparison was begun, and none has finished since.
    private var isFullOwed = false
    /// The pages that the last full comparison took.
    private(set) var pages = 0

    init(_ group: GroupID, me: NodeID) {
        self.group = group
        self.me = me
    }

    /// Nil unless a comparison is under way.
    var query: FilesQuery? {
        switch self.comparison?.stage {
        case nil: nil
        case .marking: .chunkChanges(since: nil, among: [])
        case .paging(let after, _): .chunks(after: after, limit: Self.pageChunks)
        case .changes(let mark, let names): .chunkChanges(since: mark, among: names)
        }
    }

    /// The highest number of a writer's chunks that are here without a name.
    func lastAwaitingName(of writer: UInt32) -> UInt32? {
        self.baseline?.awaitingName.lazy.filter { $0.writer == writer }.map(\.number).max()
    }

    /// The comparison under way is given up.
    mutating func cancel() { self.comparison = nil }

    /// The next comparison is a full one.
    mutating func forget() {
        self.comparison = nil
        self.baseline = nil
    }

    /// Does nothing while the disk is being scanned. Returns whether the comparison is a full one.
    mutating func begin(isFull: Bool, _ header: ChunkPage, disk: some ChunkInventory) -> Bool {
        if !isFull, !self.isFullOwed, let comparison = self.comparisonOfChanges(header, disk) {
            self.comparison = comparison
            return false
        }
        self.beginFull(disk)
        return self.comparison != nil
    }

    private mutating func beginFull(_ disk: some ChunkInventory) {
        self.isFullOwed = true
        let position = disk.changeLog(of: self.group).position
        self.comparison = disk.stored(in: self.group).map {
            Comparison(stage: .marking, diskPosition: position, stored: $0[...])
        }
    }

    /// Nil if too much has changed, or is open.
    private func comparisonOfChanges(_ header: ChunkPage, _ disk: some ChunkInventory) -> Comparison? {
        let log = disk.changeLog(of: self.group)
        guard let baseline, let touched = log.names(after: baseline.diskPosition) else { return nil }
        // One that gets its name shows among the state's changes.
        let names = Set(baseline.open).union(touched).union(baseline.awaitingName.filter(header.isOver))
        guard names.count <= ChunkChanges.maxNames else { return nil }
        return Comparison(
            stage: .changes(since: baseline.stateMark, among: names.sorted()), diskPosition: log.position,
            awaitingName: baseline.awaitingName, findings: Findings(bytes: baseline.bytes))
    }

    // MARK: Answers

    /// Both return the findings if the comparison is finished, and add to `garbage` what will never be named.
    mutating func take(_ page: ChunkPage, disk: some ChunkInventory, garbage: inout GarbageHold) -> Findings? {
        guard var comparison = self.comparison.take(), case .paging(let after, let mark) = comparison.stage else {
            return nil
        }
        self.pages = after == 0 ? 1 : self.pages + 1
        let stored = comparison.stored.prefix { $0.rawValue <= page.through }
        comparison.stored.removeFirst(stored.count)
        let lacking = self.compare(page, with: Array(stored), disk, &comparison, &garbage)
        for chunk in page.named { comparison.findings.bytes.named += Int(chunk.length) }
        for chunk in lacking { comparison.findings.bytes.elsewhere += Int(chunk.length) }
        guard !page.isLast else { return self.finish(comparison, at: mark) }
        comparison.stage = .paging(after: page.through, from: mark)
        self.comparison = comparison
        return nil
    }

    mutating func take(_ changes: ChunkChanges, disk: some ChunkInventory, garbage: inout GarbageHold) -> Findings? {
        guard var comparison = self.comparison.take() else { return nil }
        switch comparison.stage {
        case .paging:
            return nil
        case .marking:
            comparison.stage = .paging(after: 0, from: changes.mark)
            self.comparison = comparison
            return nil
        case .changes(_, let asked):
            guard let changed = changes.changed else {
                self.beginFull(disk)
                return nil
            }
            let names = Set(asked).union(changed)
            comparison.awaitingName.subtract(names)
            comparison.findings.isPartial = changed.count == ChunkChanges.maxNames
            let stored = disk.stored(among: names.sorted(), in: self.group)
            _ = self.compare(changes.page, with: stored, disk, &comparison, &garbage)
            return self.finish(comparison, at: changes.mark)
        }
    }

    /// Returns the page's chunks that have no good copy here.
    private func compare(
        _ page: ChunkPage, with stored: [ChunkName], _ disk: some ChunkInventory, _ comparison: inout Comparison,
        _ garbage: inout GarbageHold
    ) -> [Chunk] {
        let placement = page.placement
        let named = Set(page.named.map(\.name))
        garbage.add(page.compare(with: stored).garbage)
        comparison.awaitingName.formUnion(stored.filter { !named.contains($0) && !page.isOver($0) })
        if placement.isSpread, placement.next.isEmpty {
            comparison.findings.surplus += stored.filter { named.contains($0) && !placement.keeps($0, at: self.me) }
        }
        let lacking = disk.lacking(page.named, in: self.group)
        comparison.findings.missing += lacking.filter { placement.keeps($0.name, at: self.me) }
        return lacking
    }

    private mutating func finish(_ comparison: Comparison, at mark: ChunkMark) -> Findings {
        let findings = comparison.findings
        self.isFullOwed = false
        self.baseline = Baseline(
            stateMark: mark, diskPosition: comparison.diskPosition,
            open: findings.missing.map(\.name) + findings.surplus,
            awaitingName: comparison.awaitingName, bytes: findings.bytes)
        return findings
    }
}
