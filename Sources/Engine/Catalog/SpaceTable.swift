package import Replication

/// All spaces. Part of the catalog's state.
package struct SpaceTable: Equatable, Sendable {
    package static let maxSpaces = 1000
    /// Databases 0 to 15 are `default`'s.
    package static let firstNumber: UInt32 = 16
    static let requestableNumbers = Self.firstNumber...1_000_000_000

    /// In the order of their creation, which is that of their groups.
    package private(set) var spaces = [
        Space(name: "default", kind: .cache, number: 0, group: GroupConfiguration(id: .default, members: []))
    ]
    /// A group is never given out again, and a number only to a restore that names it.
    package private(set) var nextGroup: UInt32 = 2
    private var nextNumber = Self.firstNumber

    /// - Parameter strategy: of `default`.
    package init(strategy: Strategy = .consensus, maxLag: MaxLag = MaxLag()) {
        self.spaces[0].strategy = strategy
        self.spaces[0].maxLag = maxLag
    }

    package subscript(_ name: String) -> Space? { self.spaces.first { $0.name == name } }
    package subscript(number number: UInt32) -> Space? { self.spaces.first { $0.number == number } }

    /// O(log spaces).
    package subscript(_ group: GroupID) -> Space? {
        let at = self.spaces.place(of: group) { $0.group.id }
        return at < self.spaces.count && self.spaces[at].group.id == group ? self.spaces[at] : nil
    }

    /// All shards of the space, in the order of their slots. A space without shards is its only part.
    package func parts(of space: Space) -> [Space] {
        space.shard == nil ? [space] : self.spaces.filter { $0.parent == space.parent }
    }

    /// Whether a group was, and is no more. Of one that this copy of the catalog has not heard of yet it is not said.
    package func hasDropped(_ group: GroupID) -> Bool {
        group != .system && group.rawValue >> 32 < UInt64(self.nextGroup) && self[group] == nil
    }

    /// Whether a space was created after `nextGroup` had this value, and is gone again. O(spaces).
    package func hasDroppedAny(from first: UInt32) -> Bool {
        let kept = self.spaces.count { $0.group.id >= GroupID(space: first, shard: 0) }
        return kept < Int(self.nextGroup) - Int(first)
    }

    /// What a user may ask for.
    package struct Wish: Equatable, Sendable {
        package var name: String
        package var kind: SpaceKind
        package var strategy: Strategy = .consensus
        package var copies: UInt8
        package var minCopies: UInt8 = 0
        package var maxLag = MaxLag()
        /// Who holds a copy from the beginning; where it is placed, those in different zones that have the fewest.
        package var members: [MemberID]
        /// On `copies` of the nodes, not on all.
        package var isPlaced = false
        /// Of a cache that is restored, from version 7 on. Nil takes the next one.
        package var number: UInt32?
        /// Of a placed cache, from version 7 on.
        package var shards: UInt16?
        /// Makes it a staged space, which gets this name and `number` at its swap.
        package var replaces: String?

        package init(name: String, kind: SpaceKind, members: [MemberID]) {
            self.name = name
            self.kind = kind
            self.copies = UInt8(clamping: members.count)
            self.members = members
        }
    }

    mutating func create(_ wish: Wish, version: UInt16 = .max, layout: Layout = Layout()) throws(CatalogRefusal)
        -> Space
    {
        if let other = self[wish.name], !other.isHidden {
            throw CatalogRefusal("there is a space '\(wish.name)' already")
        }
        let rules = wish.kind.rules
        guard rules.creation.holds(at: version) else { throw .malformed }
        guard wish.replaces != wish.name, wish.replaces != self.spaces[0].name else {
            throw CatalogRefusal("a space replaces neither itself nor 'default'")
        }
        guard Self.isName(wish.name, of: wish.kind), Self.isName(wish.replaces ?? wish.name, of: wish.kind) else {
            throw CatalogRefusal(
                rules.isBucket
                    ? "the name of a space of files has 3 to 63 of a-z 0-9 . -"
                    : "a space's name has 1 to 63 of a-z 0-9 . _ -")
        }
        guard self.spaces.count < Self.maxSpaces else {
            throw CatalogRefusal(
                "there are \(Self.maxSpaces) spaces, which is as many as a cluster has: drop one first")
        }
        guard wish.copies > 0, wish.minCopies <= min(Int(wish.copies), wish.members.count), !wish.members.isEmpty else {
            throw CatalogRefusal("a space has at least one copy, and min-copies is not more than copies")
        }
        try Self.check(wish.strategy, of: wish.kind, wish.maxLag, version)
        let requested = version >= Feature.chosenNumbers.version ? wish.number : nil
        if let requested {
            guard rules.holdsKeys, Self.requestableNumbers.contains(requested) else {
                throw CatalogRefusal("only a cache has a number, from 16 to 1,000,000,000")
            }
            if wish.replaces == nil, let owner = self[number: requested] {
                throw CatalogRefusal("the number \(requested) belongs to the space '\(owner.name)'")
            }
        }
        let shards = version >= Feature.shards.version ? wish.shards.map { Int($0) } : nil
        if let shards { try self.check(shards: shards, of: wish) }
        var space = Space(
            name: wish.name, kind: wish.kind, number: rules.holdsKeys ? requested ?? self.nextNumber : nil,
            strategy: wish.strategy, copies: wish.copies, minCopies: wish.minCopies, maxLag: wish.maxLag,
            group: GroupConfiguration(id: GroupID(space: self.nextGroup, shard: 0), members: wish.members))

        if let name = wish.replaces {
            space.succession = Succession(stagedName: wish.name, name: name, number: requested)
            // No space had this number or will have it, so a restore that was given up cannot write into another.
            if rules.holdsKeys { space.number = Self.requestableNumbers.upperBound &+ self.nextGroup }
        } else if let number = space.number {
            self.nextNumber = max(self.nextNumber, number + 1)
        }
        let (parent, first) = (space.group.id, self.spaces.count)
        for position in 0..<(shards ?? 1) {
            space.name = Self.name(ofShard: position, of: wish.name)
            if position > 0 {
                space.number = nil
                space.succession = nil
            }
            // Each takes a number of its own, which `hasDropped` relies on.
            space.group.id = GroupID(space: self.nextGroup, shard: 0)
            space.shard = shards.map { SpaceShard(position, of: $0, parent: parent) }
            if wish.isPlaced {
                space.group.members = self.founders(for: wish, beside: self.spaces[first...], in: layout)
                space.placement = SpacePlacement(founders: space.group.members)
            }
            self.nextGroup += 1
            self.spaces.append(space)
        }
        return self.spaces[first]
    }

    /// - Parameter position: from 0.
    private static func name(ofShard position: Int, of name: String) -> String {
        position == 0 ? name : "\(name)/\(position + 1)"
    }

    private func check(shards: Int, of wish: Wish) throws(CatalogRefusal) {
        guard wish.kind.rules.holdsKeys, wish.isPlaced else { throw CatalogRefusal("only caches have shards") }
        guard (1...SpaceShard.maxCount).contains(shards) else {
            throw CatalogRefusal("a cache has 1 to \(SpaceShard.maxCount) shards")
        }
        guard self.spaces.count + shards <= Self.maxSpaces else {
            throw CatalogRefusal("a cluster has at most \(Self.maxSpaces) spaces, and each shard counts as one")
        }
    }

    private func founders(for wish: Wish, beside shards: ArraySlice<Space>, in layout: Layout) -> [MemberID] {
        let load = self.load
        var (chosen, rest) = ([MemberID](), wish.members)
        func rank(_ member: MemberID) -> FounderRank {
            FounderRank(
                crowding: layout.zone(of: member.node).crowding(beside: chosen.map { layout.zone(of: $0.node) }),
                shards: shards.count { $0.group.members.contains(member) }, copies: load[member.node] ?? 0,
                member: member)
        }
        while chosen.count < wish.copies, let best = rest.indices.min(by: { rank(rest[$0]) < rank(rest[$1]) }) {
            chosen.append(rest.remove(at: best))
        }
        return chosen.sorted()
    }

    /// Copies of placed spaces that each node is to have.
    package var load: [NodeID: Int] {
        var load: [NodeID: Int] = [:]
        for space in self.spaces { for node in space.placement?.wanted ?? [] { load[node, default: 0] += 1 } }
        return load
    }

    /// - Returns: the space, where the change took effect.
    mutating func apply(_ change: PlacementChange) -> Space? {
        guard let at = self.spaces.firstIndex(where: { $0.group.id == change.group }),
            self.spaces[at].placement?.apply(change.change, madeOf: change.version) == true
        else { return nil }
        return self.spaces[at]
    }

    mutating func giveUp(_ nodes: [NodeID], of recovery: Recovery, in term: Term) {
        guard let at = self.spaces.firstIndex(where: { $0.group.id == recovery.group }) else { return }
        if recovery.startsEmpty {
            self.spaces[at].placement?.startEmpty(at: recovery.primary.member, in: term)
        } else {
            self.spaces[at].placement?.giveUp(nodes, for: recovery.primary.member, in: term)
        }
    }

    /// What may be changed of a space while it is used; nil: stays.
    package struct Change: Equatable, Sendable {
        package var name: String
        package var minCopies: UInt8?
        package var maxLag: MaxLag?
        package var strategy: Strategy?
        package var copies: UInt8?
        /// With `copies`, from version 7 on: the voters of a space that is on all nodes, and is to be placed.
        package var voters: [MemberID] = []
        /// From `Feature.readLeases` on.
        package var reads: ReadMode?

        package init(
            name: String, minCopies: UInt8? = nil, maxLag: MaxLag? = nil, strategy: Strategy? = nil,
            copies: UInt8? = nil
        ) {
            self.copies = copies
            self.strategy = strategy
            self.name = name
            self.minCopies = minCopies
            self.maxLag = maxLag
        }
    }

    private func position(of name: String) throws(CatalogRefusal) -> Int {
        guard let at = self.spaces.firstIndex(where: { $0.name == name }) else {
            throw CatalogRefusal("there is no space '\(name)'")
        }
        guard !self.spaces[at].isHidden else { throw CatalogRefusal("'\(name)' is a shard: name its cache") }
        return at
    }

    /// - Parameter nodes: all that the register has.
    mutating func alter(_ change: Change, version: UInt16 = .max, nodes: [NodeID] = []) throws(CatalogRefusal) -> Space
    {
        let first = try self.position(of: change.name)
        let (space, voters) = (self.spaces[first], change.voters.filter { nodes.contains($0.node) })
        let mayBePlaced = version >= Feature.latePlacement.version && space.rules.placement != .never
        if mayBePlaced, space.placement == nil, !voters.isEmpty {
            self.spaces[first].placement = SpacePlacement(voters: voters, everywhereOn: nodes)
        }
        for at in self.spaces.indices where self.spaces[at].parent == space.parent {
            try self.alter(at: at, change, version)
        }
        return self.spaces[first]
    }

    private mutating func alter(at: Int, _ change: Change, _ version: UInt16) throws(CatalogRefusal) {
        if let copies = change.copies {
            guard self.spaces[at].placement != nil else {
                throw CatalogRefusal(
                    "'\(change.name)' is on every node, and its number of copies cannot be changed",
                    formerly: "'\(change.name)' is on every node, and stays so")
            }
            guard copies >= max(1, change.minCopies ?? self.spaces[at].minCopies) else {
                throw CatalogRefusal("a space has at least one copy, and min-copies is not more than copies")
            }
            self.spaces[at].copies = copies
        }
        if let minCopies = change.minCopies {
            guard minCopies > 0, minCopies <= self.spaces[at].copies else {
                throw CatalogRefusal(
                    "min-copies is 1 to \(self.spaces[at].copies), the number of copies",
                    formerly: "min-copies is 1 to \(self.spaces[at].copies), which is how many copies there are")
            }
            self.spaces[at].minCopies = minCopies
        }
        if let strategy = change.strategy, strategy != self.spaces[at].strategy {
            try Self.check(strategy, of: self.spaces[at].kind, self.spaces[at].maxLag, version)
            self.spaces[at].strategy = strategy
        }
        if let maxLag = change.maxLag {
            guard self.spaces[at].strategy.fateOfTail == .quarantined else {
                throw CatalogRefusal("\(self.spaces[at].strategy.name) has no max-lag: nothing is lost under it")
            }
            guard Self.isAllowed(maxLag) else { throw Self.noLag }
            self.spaces[at].maxLag = maxLag
        }
        if let reads = change.reads { self.spaces[at].reads.choose(reads) }
        guard self.spaces[at].reads.mode != .lease || self.spaces[at].strategy.allowsLeases else { throw Self.noLeases }
    }

    package static let noLeases = CatalogRefusal(
        "primary-backup has no read leases: use --reads quorum, or the strategy in-sync or consensus")

    /// - Parameter version: of entries, that all nodes know.
    private static func check(_ strategy: Strategy, of kind: SpaceKind, _ maxLag: MaxLag, _ version: UInt16)
        throws(CatalogRefusal)
    {
        guard strategy.fateOfTail == .quarantined else { return }
        guard kind.rules.primaryBackup.holds(at: version) else {
            let kinds = version >= Feature.stampedCommits.version ? "caches and databases" : "caches alone so far"
            throw CatalogRefusal("\(strategy.name) is for \(kinds)")
        }
        guard Self.isAllowed(maxLag) else { throw Self.noLag }
    }

    private static func isAllowed(_ lag: MaxLag) -> Bool { lag.writes > 0 && lag.bytes > 0 && lag.time > 0 }
    private static let noLag = CatalogRefusal(
        "max-lag must be above 0: to lose no write, use the strategy in-sync",
        formerly: "with a max-lag of 0 nothing could be acknowledged: in-sync is for that")

    mutating func setQuota(of name: String, to bytes: UInt64) throws(CatalogRefusal) -> Space {
        let at = try self.position(of: name)
        self.spaces[at].quota = bytes == 0 ? nil : Int(clamping: bytes)
        return self.spaces[at]
    }

    mutating func setDiskQuota(of name: String, to bytes: UInt64) throws(CatalogRefusal) -> Space {
        let at = try self.position(of: name)
        self.spaces[at].diskQuota = bytes == 0 ? nil : Int(clamping: bytes)
        return self.spaces[at]
    }

    mutating func drop(_ name: String) throws(CatalogRefusal) -> Space {
        let at = try self.position(of: name)
        guard self.spaces[at].group.id != .default else {
            throw CatalogRefusal(
                "the space 'default' cannot be dropped: FLUSHALL empties it",
                formerly: "the space 'default' stays: FLUSHALL empties it")
        }
        let space = self.spaces[at]
        guard !space.isProtected else { throw CatalogRefusal(Self.refusal(ofProtected: name)) }
        self.spaces.removeAll { $0.parent == space.parent }
        return space
    }

    /// Why the space is neither dropped nor replaced.
    package static func refusal(ofProtected name: String) -> String {
        "'\(name)' is protected: to drop or replace it, run `kintsugi space alter \(name) --no-protect` first"
    }

    mutating func protect(_ name: String, isOn: Bool) throws(CatalogRefusal) -> Space {
        let at = try self.position(of: name)
        guard !self.spaces[at].isStaged else { throw CatalogRefusal("'\(name)' belongs to an unfinished restore") }
        self.spaces[at].isProtected = isOn
        return self.spaces[at]
    }

    /// Drops the spaces that the staged ones were built for, and gives those their names and numbers. Caches that
    /// exchange numbers have to be swapped together. Repeating a swap changes nothing.
    mutating func swap(_ stagedNames: [String], version: UInt16) throws(CatalogRefusal) -> Space {
        var successors: [Space] = []
        for name in stagedNames {
            guard let space = self.spaces.first(where: { $0.succession?.stagedName == name }) else {
                throw CatalogRefusal("no restore is building '\(name)': it was dropped, perhaps by another restore")
            }
            successors.append(space)
        }
        guard let first = successors.first, Set(successors.map(\.lastingName)).count == successors.count else {
            throw CatalogRefusal("a swap needs one staged space for each name")
        }
        var table = self
        let staged = successors.filter(\.isStaged)
        for space in staged {
            guard let live = self[space.lastingName] else { continue }
            if version >= Feature.histories.version, live.group.id > space.group.id {
                throw CatalogRefusal("somebody else has created '\(live.name)' during the restore")
            }
            _ = try table.drop(live.name)
        }
        for space in staged {
            try table.rename(space, number: space.succession?.number ?? self[space.lastingName]?.number)
        }
        self = table
        return self[first.group.id] ?? first
    }

    /// Retires the live space under `keptName`, and swaps the staged one in. Repeating it changes nothing.
    mutating func convert(to stagedName: String, keeping keptName: String, version: UInt16) throws(CatalogRefusal)
        -> Space
    {
        guard let staged = self[stagedName], staged.isStaged else {
            return try self.swap([stagedName], version: version)
        }
        let at = try self.position(of: staged.lastingName)
        let live = self.spaces[at]
        guard live.kind == .database, live.group.id < staged.group.id else {
            throw CatalogRefusal("'\(live.name)' is not the database that was copied")
        }
        guard Self.isName(keptName, of: live.kind), self[keptName] == nil else {
            throw CatalogRefusal("the name '\(keptName)' is taken, or is not a name for a space")
        }
        var table = self
        table.spaces[at].name = keptName
        table.spaces[at].succession = nil
        table.spaces[at].isRetired = true
        _ = try table.swap([stagedName], version: version)
        self = table
        return live.isProtected ? try self.protect(live.name, isOn: true) : self[staged.group.id] ?? staged
    }

    /// Whether a database refuses writes (docs/decisions/0096-converting-a-database.md).
    ///
    /// - Parameter stagedNames: the conversions that have left their mark in the database.
    package static func freezes(_ database: Space, markedBy stagedNames: [String], among spaces: [Space]) -> Bool {
        database.isRetired
            || spaces.contains { $0.isStaged && $0.lastingName == database.name && stagedNames.contains($0.name) }
    }

    private mutating func rename(_ staged: Space, number: UInt32?) throws(CatalogRefusal) {
        let first = try self.position(of: staged.name)
        if staged.rules.holdsKeys {
            let number = number ?? self.nextNumber
            if let owner = self[number: number] {
                throw CatalogRefusal("the number \(number) belongs to the space '\(owner.name)'")
            }
            self.spaces[first].number = number
            self.nextNumber = max(self.nextNumber, number + 1)
        }
        let parts = self.spaces.indices.filter { self.spaces[$0].parent == staged.parent }
        for (position, at) in parts.enumerated() {
            self.spaces[at].name = Self.name(ofShard: position, of: staged.lastingName)
        }
    }

    package static func isName(_ name: String, of kind: SpaceKind) -> Bool {
        let bytes = name.utf8
        return (kind.rules.isBucket ? 3 : 1)...63 ~= bytes.count
            && bytes.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
                    UInt8(ascii: "."), UInt8(ascii: "-"):
                    true
                case UInt8(ascii: "_"): !kind.rules.isBucket
                default: false
                }
            }
    }
}

/// The lowest gets a copy of a new space first.
private struct FounderRank: Comparable {
    var crowding: Int
    /// Of the same cache, that it holds.
    var shards: Int
    var copies: Int
    var member: MemberID

    static func < (a: Self, b: Self) -> Bool {
        (a.crowding, a.shards, a.copies, a.member) < (b.crowding, b.shards, b.copies, b.member)
    }
}

// MARK: Bytes

/// u32 next group, u32 next number, u32 spaces, then each.
extension SpaceTable {
    func encode(into out: inout FieldWriter) {
        out.put(self.nextGroup)
        out.put(self.nextNumber)
        out.put(UInt32(self.spaces.count))
        for space in self.spaces { out.put(space) }
    }

    init?(_ reader: inout FieldReader) {
        guard let nextGroup = reader.take(UInt32.self), let nextNumber = reader.take(UInt32.self),
            let count = reader.take(UInt32.self), count <= Self.maxSpaces
        else { return nil }
        self.nextGroup = nextGroup
        self.nextNumber = nextNumber
        self.spaces = []
        for _ in 0..<count {
            guard let space = reader.space() else { return nil }
            self.spaces.append(space)
        }
    }
}
