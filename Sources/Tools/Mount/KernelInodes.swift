import Files
import Replication

/// The kernel's inodes for files, and the names that it has for each (decision 0067).
///
/// A request names an inode, and does not say by which name the program came. So a call by path is good only if all
/// names that the kernel *keeps* for that inode still lead to the file. Once one does not, lookups give the kernel
/// another inode for the same file, and the old one is left to its descriptors.
struct KernelInodes {
    struct Name {
        let parent: Node
        let shownName: [UInt8]
        /// The kernel uses it without a lookup.
        fileprivate(set) var isKept = false
        /// It led to the file at some position of the feed.
        fileprivate var wasWatched = false
        /// How often the feed has taken it from the file since.
        fileprivate var losses = 0

        init(_ shownName: [UInt8], in parent: Node) {
            self.parent = parent
            self.shownName = shownName
        }

        var wasLost: Bool { self.losses > 0 }
        var isInDoubt: Bool { !self.wasWatched || self.wasLost }
        var notice: FuseNotice.Name { FuseNotice.Name(parent: self.parent.id, name: self.shownName) }
        fileprivate var place: Place { Place(directory: self.parent.number, shownName: self.shownName) }

        func isSame(as other: Name) -> Bool { self.parent === other.parent && self.shownName == other.shownName }
    }

    /// What the kernel may take the file's size for.
    enum Size {
        case right
        /// Giving it the last byte corrects that.
        case short(end: (offset: UInt64, byte: UInt8)?)
        /// Only another inode can correct that.
        case wrong(firstRefusal: Nanoseconds?)

        var end: (offset: UInt64, byte: UInt8)? { if case .short(let end) = self { end } else { nil } }
        var isRight: Bool { if case .right = self { true } else { false } }
    }

    struct Inode {
        let node: Node
        fileprivate(set) var names: [Name] = []
        fileprivate var lookups: UInt64 = 0
        /// No lookup gives it again.
        fileprivate var isRetired = false
        /// Until then the kernel gets no name of it to keep.
        fileprivate var contestedUntil: Nanoseconds = 0
        /// The kernel kept a name for it that was another file's, and that is no longer among `names`.
        fileprivate(set) var wasMisnamed = false
        /// Until then the kernel may have yet to subtract a link that this mount has removed.
        fileprivate(set) var unlinkingUntil: Nanoseconds = 0
        /// Until then a call can still come by a kept name that this mount has removed.
        fileprivate var lingersUntil: Nanoseconds = 0
        /// Those that the kernel was given last.
        var permissions: Permissions?
        var size = Size.right
        /// When an open was refused for the size, if no lookup has found the file since.
        fileprivate(set) var refusedAt: Nanoseconds?
        var openCount = 0
        /// Descriptors that can write through its pages.
        var pageWriters = 0 { didSet { if self.pageWriters == 0 { self.isMapped = false } } }
        /// One of them has written through a mapping.
        var isMapped = false
        var unseen = UnseenWrites()
        var shortPages = ShortPages()
        /// The node's `foreignChanges` that its pages include.
        var includedChanges: Int

        var keptNames: [Name] { self.names.filter(\.isKept) }

        func lingersWithWrongSize(at now: Nanoseconds) -> Bool {
            if case .wrong = self.size { now < self.lingersUntil } else { false }
        }

        var isGrowingUnderReaders: Bool {
            if case .short = self.size { self.openCount > 0 && self.pageWriters == 0 } else { false }
        }

        /// The kernel fails a `link` with `ENOENT`, and sends no request, if its own count of links is zero. So that
        /// count must cover every name that it keeps, even a lost one, and a removal that is under way:
        ///
        /// 1. The mount removes one of two names.
        /// 2. Its reply to a `stat` of the other says one link, and overtakes the reply to the removal.
        /// 3. The kernel subtracts one.
        func leastLinks(isNamed: Bool, at now: Nanoseconds) -> UInt32 {
            let names = max(self.names.count(where: \.isKept), isNamed || self.wasMisnamed ? 1 : 0)
            return UInt32(clamping: names > 0 && now < self.unlinkingUntil ? names + 1 : names)
        }
    }

    fileprivate struct Place: Hashable {
        var directory: UInt64
        var shownName: [UInt8]
    }

    /// Ample for the kernel to repeat a call. One that takes longer is merely checked again.
    static let contestLength = Nanoseconds.seconds(5)
    /// A caller that has made no lookup so long after a refusal has no name to look up.
    static let lookupTimeout = Nanoseconds.seconds(1)
    /// Beyond this many, contested names are forgotten, and a call that loses two races gets `ESTALE`.
    private static let maxContests = 4096
    /// The mount watches this many names that it has just removed for reuse by others. Further ones are not watched.
    private static let maxDepartures = 65536

    private var inodes: [UInt64: Inode] = [:]
    /// By node, oldest first.
    private var ids: [UInt64: [UInt64]] = [:]
    private var bearers: [Place: [UInt64]] = [:]
    /// When each ends.
    private var contests: [Place: Nanoseconds] = [:]
    /// Kept names that this mount has just removed or renamed, with the inodes that had them.
    private var departures: [Place: (ids: [UInt64], until: Nanoseconds)] = [:]

    subscript(id: UInt64) -> Inode? {
        get { self.inodes[id] }
        set { self.inodes[id] = newValue }
    }

    func ids(of node: Node) -> [UInt64] { self.ids[node.id] ?? [] }

    func openIDs(of node: Node) -> [UInt64] { self.ids(of: node).filter { self.inodes[$0]?.openCount != 0 } }

    /// The one that a lookup would give.
    func current(of node: Node) -> UInt64? {
        self.ids(of: node).last.flatMap { self.inodes[$0]?.isRetired == false ? $0 : nil }
    }

    /// The file's other inodes that may have writable mappings.
    func writers(of node: Node, beside id: UInt64) -> [UInt64] { self.pageWriters(of: node).filter { $0 != id } }

    /// The inodes that have a descriptor that can write through their pages.
    func pageWriters(of node: Node) -> [UInt64] { self.ids(of: node).filter { self.inodes[$0]?.pageWriters != 0 } }

    /// Whether the file is open for writing, and this name, or else any, has led to it all along.
    func mayBeMapped(_ node: Node, as name: Name? = nil) -> Bool {
        guard let id = self.current(of: node), let inode = self.inodes[id], inode.pageWriters > 0 else { return false }
        return inode.keptNames.contains { $0.place == name?.place ?? $0.place && $0.losses == 0 }
    }

    // MARK: Lookups

    /// Counts a reply that gives the kernel the file; with the node's lock.
    ///
    /// - Parameter name: nil if this mount has taken it from the file meanwhile.
    mutating func give(
        _ node: Node, as name: Name?, mayKeep: Bool, staysWhole: Bool, at now: Nanoseconds, newID: () -> UInt64
    ) -> (
        id: UInt64, isKept: Bool
    ) {
        for id in self.ids(of: node) { self.inodes[id]?.refusedAt = nil }
        let contest = staysWhole ? 0 : name.flatMap { self.contests[$0.place] } ?? 0
        // A contested name has to lead to an inode without kept names, so that a repeated call is not refused again.
        if now < contest, let id = self.current(of: node), let inode = self.inodes[id],
            !inode.keptNames.isEmpty || now < inode.unlinkingUntil
        {
            self.retire(id)
        }
        // The kernel may count no link, and can ignore the count in this reply.
        if let id = self.current(of: node), let inode = self.inodes[id], now < inode.unlinkingUntil,
            inode.names.isEmpty, inode.pageWriters == 0
        {
            self.retire(id)
        }
        let id = self.current(of: node) ?? (self.ids[node.id] == nil ? node.id : newID())
        if self.inodes[id] == nil { self.ids[node.id, default: []].append(id) }
        var inode = self.inodes[id] ?? Inode(node: node, includedChanges: node.foreignChanges)
        inode.lookups += 1
        inode.contestedUntil = max(inode.contestedUntil, contest)
        self.inodes[id] = inode
        guard var name else { return (id, false) }
        name.isKept = mayKeep && now >= inode.contestedUntil
        self.add(name, to: id)
        return (id, name.isKept)
    }

    /// The name leads to the file at the feed's present position.
    mutating func watch(_ name: Name, of id: UInt64) {
        guard let at = self.inodes[id]?.names.firstIndex(where: name.isSame) else { return }
        self.inodes[id]?.names[at].wasWatched = true
        self.inodes[id]?.names[at].losses = 0
    }

    mutating func forget(_ id: UInt64, lookups: UInt64) {
        guard let inode = self.inodes[id] else { return }
        self.inodes[id]?.lookups -= min(lookups, inode.lookups)
        // The kernel can use the inode until it has forgotten every lookup that gave it.
        guard lookups >= inode.lookups else { return }
        for name in inode.names { self.remove(name, from: id) }
        self.inodes[id] = nil
        self.ids.remove(id, at: inode.node.id)
    }

    private mutating func add(_ name: Name, to id: UInt64) {
        if let at = self.inodes[id]?.names.firstIndex(where: name.isSame) {
            // A reply that may not be kept does not make the kernel drop a name that it keeps already.
            if name.isKept { self.inodes[id]?.names[at].isKept = true }
        } else {
            self.inodes[id]?.names.append(name)
            self.bearers[name.place, default: []].append(id)
        }
    }

    @discardableResult
    private mutating func remove(_ name: Name, from id: UInt64) -> Name? {
        guard let at = self.inodes[id]?.names.firstIndex(where: name.isSame) else { return nil }
        self.bearers.remove(id, at: name.place)
        return self.inodes[id]?.names.remove(at: at)
    }

    // MARK: Changes

    mutating func retire(_ id: UInt64) { self.inodes[id]?.isRetired = true }

    /// This mount has removed or renamed the name, and the kernel does the same. The feed has counted that as one loss.
    /// With more, the name was another file's by then, and calls that the kernel has misled can still be on their way.
    mutating func move(_ name: Name, to new: Name?, at now: Nanoseconds) {
        for id in self.bearers[name.place] ?? [] {
            guard let old = self.remove(name, from: id) else { continue }
            if old.isKept, self.departures.count < Self.maxDepartures {
                let earlier = self.departures[name.place]?.ids ?? []
                self.departures[name.place] = (earlier + [id], now + Self.contestLength)
            }
            if new == nil { self.inodes[id]?.unlinkingUntil = now + Self.contestLength }
            if new == nil, old.isKept { self.inodes[id]?.lingersUntil = now + Self.contestLength }
            if old.losses > 1 { self.retire(id) }
            if old.losses > 1, old.isKept {
                self.inodes[id]?.wasMisnamed = true
                self.contest(name, at: now)
            }
            guard var new else { continue }
            // The file that has moved may be the very one that the kernel takes for replaced.
            if old.losses > 1 { self.contest(new, at: now) }
            new.isKept = old.isKept
            self.add(new, to: id)
        }
    }

    /// - Returns: the names that the kernel must no longer keep.
    mutating func take(_ staleness: NameCache.Staleness) -> [FuseNotice.Name] {
        guard case .changes(let changes) = staleness else {
            return Array(self.bearers.keys).flatMap { self.noteLoss(of: $0, to: 0) }
        }
        return changes.filter { !$0.name.isEmpty }.flatMap { change in
            // A new directory takes the name from an object.
            let place = Place(directory: change.directory, shownName: ShownName.shown(change.name, hasTwin: false))
            if change.inode != 0 { self.noteSuccessor(change.inode, at: place) }
            return self.noteLoss(of: place, to: change.inode)
        }
    }

    /// The kernel uses a name until it has the reply to its removal:
    ///
    /// 1. This mount renames `log`, and the reply is on its way.
    /// 2. Another client makes a new `log`.
    /// 3. A program here opens `log`. Its request names the old inode, whose new name is in order.
    private mutating func noteSuccessor(_ number: UInt64, at place: Place) {
        guard let (ids, until) = self.departures[place] else { return }
        // The name's present file may be one that this mount has put there.
        guard !(self.bearers[place] ?? []).contains(where: { self.inodes[$0]?.node.number == number }) else { return }
        for id in ids {
            guard let inode = self.inodes[id], inode.node.number != number else { continue }
            self.retire(id)
            self.inodes[id]?.wasMisnamed = true
            self.contest(place, at: until)
        }
    }

    /// After a lookup of the name, which also precedes this mount's own reuse of it.
    mutating func endDeparture(of name: Name) { self.departures[name.place] = nil }

    mutating func endDepartures(at now: Nanoseconds) {
        self.departures = self.departures.filter { now < $0.value.until }
    }

    private mutating func noteLoss(of place: Place, to number: UInt64) -> [FuseNotice.Name] {
        var kept: Set<FuseNotice.Name> = []
        for id in self.bearers[place] ?? [] {
            guard let inode = self.inodes[id], inode.node.number != number else { continue }
            for (at, name) in inode.names.enumerated() where name.place == place {
                self.inodes[id]?.names[at].losses += 1
                if name.isKept { kept.insert(name.notice) }
            }
        }
        return Array(kept)
    }

    mutating func noteWritten(_ range: Range<UInt64>, of node: Node, through origin: UInt64) {
        self.inodes[origin]?.unseen.see(range)
        for id in self.writers(of: node, beside: origin) { self.inodes[id]?.unseen.add(range) }
    }

    // MARK: Sizes

    /// The kernel gets no last byte while a program could be writing that very byte.
    mutating func noteWrongSize(of id: UInt64, isShort: Bool) {
        guard let inode = self.inodes[id] else { return }
        // A wrong size stays wrong. A later growth must not make it look as if one more byte could correct it.
        if case .wrong = inode.size { return }
        let canGrow = isShort && inode.pageWriters == 0
        self.inodes[id]?.size = canGrow ? .short(end: inode.size.end) : .wrong(firstRefusal: nil)
        if !canGrow { self.retire(id) }
    }

    /// - Parameter size: the file's, which may have changed meanwhile.
    mutating func noteExtended(_ id: UInt64, to length: UInt64, of size: UInt64) {
        // The size may have changed again while the last byte was on its way, and that byte then corrects nothing.
        guard self.inodes[id]?.size.end?.offset == length - 1 else { return }
        self.inodes[id]?.size = .right
        if length != size { self.noteWrongSize(of: id, isShort: length < size) }
    }

    /// Whether an open has to come again by a lookup. The first refusal expires the names, so those who still come long
    /// after it have no name to look up.
    ///
    /// - Parameter mayHaveName: the caller may have come by a kept name.
    mutating func refuseForSize(_ id: UInt64, mayHaveName: Bool, at now: Nanoseconds) -> Bool {
        guard var inode = self.inodes[id], case .wrong(let first) = inode.size else { return false }
        defer { self.inodes[id] = inode }
        let firstRefusal = first ?? now
        let refusedAt = inode.refusedAt ?? now
        let end = min(firstRefusal + Self.contestLength, refusedAt + Self.lookupTimeout)
        if mayHaveName, now < end {
            inode.size = .wrong(firstRefusal: firstRefusal)
            inode.refusedAt = refusedAt
            return true
        }
        // The kernel has asked for the attributes since the refusal. The inode stays in use, so it must grow again.
        if first != nil, inode.pageWriters == 0 { (inode.size, inode.refusedAt) = (.short(end: nil), nil) }
        return false
    }

    // MARK: Repeated calls

    /// The kernel repeats a call that fails with `ESTALE`, but only once. So for a while the name leads to an inode
    /// without kept names. Every call on that has made a lookup of its own, and need not be refused.
    mutating func contest(_ name: Name, at now: Nanoseconds) { self.contest(name.place, at: now) }

    private mutating func contest(_ place: Place, at now: Nanoseconds) {
        // Contests that have ended go first. Only if that makes no room are the running ones forgotten.
        if self.contests.count >= Self.maxContests { self.contests = self.contests.filter { now < $0.value } }
        if self.contests.count >= Self.maxContests { self.contests = [:] }
        self.contests[place] = now + Self.contestLength
    }

    func isContested(_ name: Name, at now: Nanoseconds) -> Bool { now < self.contests[name.place] ?? 0 }

    // MARK: Memory

    /// The names of the oldest files that are not open, if there are too many. Three quarters of the limit stay.
    func surplus(over limit: Int) -> [FuseNotice.Name] {
        guard self.inodes.count > limit else { return [] }
        let idle = self.inodes.compactMap { $0.value.openCount == 0 ? $0.key : nil }.sorted()
        return idle.dropLast(limit / 4 * 3).flatMap { self.inodes[$0]?.names.map(\.notice) ?? [] }
    }
}

extension Dictionary where Value == [UInt64] {
    fileprivate mutating func remove(_ id: UInt64, at key: Key) {
        if let at = self[key]?.firstIndex(of: id) { self[key]?.remove(at: at) }
        if self[key]?.isEmpty == true { self[key] = nil }
    }
}
