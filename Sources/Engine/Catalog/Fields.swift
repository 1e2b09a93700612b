import Replication

/// The catalog's records as bytes: little-endian, in the order written. For ever, as they are in logs and snapshots: each
/// record begins with u16 its length, and what a later version adds goes to its end.
struct FieldWriter {
    private(set) var bytes: [UInt8] = []

    mutating func put<T: FixedWidthInteger>(_ value: T) {
        withUnsafeBytes(of: value.littleEndian) { self.bytes.append(contentsOf: $0) }
    }

    mutating func put(_ text: String) {
        self.put(UInt16(text.utf8.count))
        self.bytes.append(contentsOf: text.utf8)
    }

    mutating func put(bytes: [UInt8]) {
        self.put(UInt16(bytes.count))
        self.bytes += bytes
    }

    mutating func list<Element>(_ elements: [Element], _ put: (inout FieldWriter, Element) -> Void) {
        self.put(UInt16(elements.count))
        for element in elements { put(&self, element) }
    }

    mutating func put(section tag: UInt8, _ body: [UInt8]) {
        self.put(tag)
        self.put(UInt32(body.count))
        self.bytes += body
    }

    mutating func put(_ member: MemberID) {
        self.put(member.node.rawValue)
        self.put(member.incarnation.high)
        self.put(member.incarnation.low)
    }

    mutating func put(_ members: [MemberID]) {
        self.put(UInt16(members.count))
        for member in members { self.put(member) }
    }

    mutating func put(_ nodes: [NodeID]) {
        self.put(UInt16(nodes.count))
        for node in nodes { self.put(node.rawValue) }
    }

    mutating func put(_ position: LogPosition) {
        self.put(position.term)
        self.put(position.index)
    }

    mutating func put(_ lag: MaxLag) {
        self.put(lag.writes)
        self.put(lag.bytes)
        self.put(lag.time)
    }

    mutating func record(_ body: (inout FieldWriter) -> Void) {
        var record = FieldWriter()
        body(&record)
        self.put(UInt16(record.bytes.count))
        self.bytes.append(contentsOf: record.bytes)
    }

    mutating func put(_ wish: SpaceTable.Wish) {
        self.record { record in
            record.put(wish.name)
            record.put(wish.kind.rawValue)
            record.put(wish.strategy.rawValue)
            record.put(wish.copies)
            record.put(wish.minCopies)
            record.put(wish.maxLag)
            record.put(wish.members)
            if wish.isPlaced || wish.number != nil || wish.shards != nil { record.put(UInt8(wish.isPlaced ? 1 : 0)) }
            if wish.number != nil || wish.shards != nil { record.put(wish.number ?? 0) }
            if let shards = wish.shards { record.put(shards) }
        }
    }

    mutating func put(_ space: Space) {
        self.record { record in
            record.put(space.name)
            record.put(space.kind.rawValue)
            record.put(space.number ?? .max)
            record.put(space.strategy.rawValue)
            record.put(space.copies)
            record.put(space.minCopies)
            record.put(space.maxLag)
            space.placement?.encode(into: &record)
            space.shard?.encode(into: &record)
        }
        self.record { record in
            record.put(space.group.id.rawValue)
            record.put(space.group.members)
            var marks: SpaceMarks = []
            if space.isProtected { marks.insert(.isProtected) }
            if space.isRetired { marks.insert(.isRetired) }
            if space.diskQuota != nil { marks.insert(.hasDiskQuota) }
            if space.reads.hasHadLeases { marks.insert(.hasHadLeases) }
            if space.reads.mode == .lease { marks.insert(.readsByLease) }
            let hasMarks = !marks.isEmpty || space.succession != nil
            if space.quota != nil || hasMarks { record.put(UInt64(space.quota ?? 0)) }
            if hasMarks { record.put(marks.rawValue) }
            if let diskQuota = space.diskQuota { record.put(UInt64(diskQuota)) }
            if let succession = space.succession {
                record.put(succession.stagedName)
                record.put(succession.name)
                record.put(succession.number ?? .max)
            }
        }
    }
}

private struct SpaceMarks: OptionSet {
    let rawValue: UInt8

    static let isProtected = SpaceMarks(rawValue: 1)
    /// A u64 follows the marks.
    static let hasDiskQuota = SpaceMarks(rawValue: 2)
    static let hasHadLeases = SpaceMarks(rawValue: 4)
    static let readsByLease = SpaceMarks(rawValue: 8)
    static let isRetired = SpaceMarks(rawValue: 16)
}

/// Reads what `FieldWriter` wrote, from bytes that may end anywhere: nil past the end, or where a value is none.
struct FieldReader {
    private var rest: UnsafeRawBufferPointer

    init(_ bytes: UnsafeRawBufferPointer) { self.rest = bytes }

    var isAtEnd: Bool { self.rest.isEmpty }

    mutating func take<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type) -> T? {
        self.bytes(MemoryLayout<T>.size).map { T(littleEndian: $0.loadUnaligned(as: T.self)) }
    }

    private mutating func bytes(_ count: Int) -> UnsafeRawBufferPointer? {
        guard count <= self.rest.count else { return nil }
        defer { self.rest = UnsafeRawBufferPointer(rebasing: self.rest[count...]) }
        return UnsafeRawBufferPointer(rebasing: self.rest[..<count])
    }

    mutating func text() -> String? {
        guard let count = self.take(UInt16.self), let bytes = self.bytes(Int(count)) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    mutating func bytes() -> [UInt8]? {
        guard let count = self.take(UInt16.self), let bytes = self.bytes(Int(count)) else { return nil }
        return Array(bytes)
    }

    mutating func list<Element>(_ take: (inout FieldReader) -> Element?) -> [Element]? {
        guard let count = self.take(UInt16.self) else { return nil }
        var elements: [Element] = []
        for _ in 0..<count {
            guard let element = take(&self) else { return nil }
            elements.append(element)
        }
        return elements
    }

    /// After its tag.
    mutating func section() -> FieldReader? {
        guard let count = self.take(UInt32.self), let bytes = self.bytes(Int(count)) else { return nil }
        return FieldReader(bytes)
    }

    mutating func member() -> MemberID? {
        guard let node = self.take(UInt32.self), let high = self.take(UInt64.self), let low = self.take(UInt64.self)
        else { return nil }
        return MemberID(node: NodeID(node), incarnation: Incarnation(high: high, low: low))
    }

    mutating func members() -> [MemberID]? {
        guard let count = self.take(UInt16.self) else { return nil }
        var members: [MemberID] = []
        for _ in 0..<count {
            guard let member = self.member() else { return nil }
            members.append(member)
        }
        return members
    }

    mutating func maxLag() -> MaxLag? {
        guard let entries = self.take(UInt64.self), let bytes = self.take(UInt64.self),
            let time = self.take(UInt64.self)
        else { return nil }
        return MaxLag(writes: entries, bytes: bytes, time: time)
    }

    mutating func nodes() -> [NodeID]? {
        guard let count = self.take(UInt16.self) else { return nil }
        let nodes = (0..<count).compactMap { _ in self.take(UInt32.self).map { NodeID($0) } }
        return nodes.count == count ? nodes : nil
    }

    mutating func position() -> LogPosition? {
        guard let term = self.take(UInt64.self), let index = self.take(UInt64.self) else { return nil }
        return LogPosition(term: term, index: index)
    }

    mutating func record() -> FieldReader? {
        guard let count = self.take(UInt16.self), let bytes = self.bytes(Int(count)) else { return nil }
        return FieldReader(bytes)
    }

    mutating func wish() -> SpaceTable.Wish? {
        guard var record = self.record(), let name = record.text(),
            let kind = record.take(UInt8.self).flatMap(SpaceKind.init),
            let strategy = record.take(UInt8.self).flatMap(Strategy.init), let copies = record.take(UInt8.self),
            let minCopies = record.take(UInt8.self), let maxLag = record.maxLag(), let members = record.members()
        else { return nil }
        var wish = SpaceTable.Wish(name: name, kind: kind, members: members)
        wish.strategy = strategy
        wish.copies = copies
        wish.minCopies = minCopies
        wish.maxLag = maxLag
        wish.isPlaced = record.take(UInt8.self) == 1
        wish.number = record.take(UInt32.self)
        wish.shards = record.take(UInt16.self)
        if wish.shards != nil, wish.number == 0 { wish.number = nil }
        return wish
    }

    mutating func change(hasReads: Bool) -> SpaceTable.Change? {
        let reads = hasReads ? self.take(UInt8.self).flatMap(ReadMode.init) : nil
        guard hasReads == (reads != nil), let name = self.text(), let minCopies = self.take(UInt8.self),
            let hasLag = self.take(UInt8.self), let maxLag = self.maxLag()
        else { return nil }
        var change = SpaceTable.Change(name: name)
        change.reads = reads
        change.minCopies = minCopies == 0 ? nil : minCopies
        change.maxLag = hasLag == 0 ? nil : maxLag
        change.strategy = self.take(UInt8.self).flatMap(Strategy.init)
        change.copies = self.take(UInt8.self)
        change.voters = self.members() ?? []
        return change
    }

    mutating func space() -> Space? {
        guard var record = self.record(), let name = record.text(),
            let kind = record.take(UInt8.self).flatMap(SpaceKind.init), let number = record.take(UInt32.self),
            let strategy = record.take(UInt8.self).flatMap(Strategy.init), let copies = record.take(UInt8.self),
            let minCopies = record.take(UInt8.self), let maxLag = record.maxLag(), var rest = self.record(),
            let group = rest.group()
        else { return nil }
        var space = Space(
            name: name, kind: kind, number: number == .max ? nil : number, strategy: strategy, copies: copies,
            minCopies: minCopies, maxLag: maxLag, group: group)
        space.quota = rest.take(UInt64.self).flatMap { $0 == 0 ? nil : Int(clamping: $0) }
        let marks = SpaceMarks(rawValue: rest.take(UInt8.self) ?? 0)
        space.isProtected = marks.contains(.isProtected)
        space.isRetired = marks.contains(.isRetired)
        if marks.contains(.hasDiskQuota) { space.diskQuota = rest.take(UInt64.self).map { Int(clamping: $0) } }
        if marks.contains(.hasHadLeases) { space.reads.choose(.lease) }
        space.reads.choose(marks.contains(.readsByLease) ? .lease : .quorum)
        space.succession = rest.succession()
        guard !record.isAtEnd else { return space }
        space.placement = SpacePlacement(&record)
        guard space.placement != nil else { return nil }
        guard !record.isAtEnd else { return space }
        space.shard = SpaceShard(&record)
        return space.shard == nil ? nil : space
    }

    private mutating func group() -> GroupConfiguration? {
        guard let id = self.take(UInt64.self), let members = self.members() else { return nil }
        return GroupConfiguration(id: GroupID(rawValue: id), members: members)
    }

    private mutating func succession() -> Succession? {
        guard let stagedName = self.text(), let name = self.text(), let number = self.take(UInt32.self) else {
            return nil
        }
        return Succession(stagedName: stagedName, name: name, number: number == .max ? nil : number)
    }
}
