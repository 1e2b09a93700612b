package import Formats
package import Replication

/// One sequence of changes that is archived: a group's log, or the WAL of the program that a group supervises.
package struct StreamID: Hashable, Comparable, Sendable, ArchiveCodable {
    package var group: GroupID
    package var isWAL: Bool

    package static let system = StreamID(.system)

    package init(_ group: GroupID, isWAL: Bool = false) {
        self.group = group
        self.isWAL = isWAL
    }

    package static func < (a: Self, b: Self) -> Bool {
        guard a.group == b.group else { return a.group < b.group }
        return !a.isWAL && b.isWAL
    }

    package func encode(into out: inout [UInt8]) {
        out.put(self.group)
        out.put(self.isWAL)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(try reader.group(), isWAL: try reader.flag())
    }
}

/// A stream, and the space that it is a part of.
package struct Source: Equatable, Sendable, ArchiveCodable {
    package static let systemName = "system"
    /// A flag in the byte of the kind. A release that does not know skips takes it for an unknown kind, and refuses the archive
    /// instead of replaying a command that was skipped.
    private static let hasSkips: UInt8 = 0x80

    package var stream: StreamID
    /// The space's first group, which tells it from other spaces that have had its name.
    package var parent: GroupID
    /// As clients name the space.
    package var space: String
    /// Nil for the catalog.
    package var kind: SpaceKind?
    /// How many streams the space has.
    package var parts: Int
    /// Of a shard.
    package var slots: Range<Int>?
    /// The commands of its log that the replicas have skipped.
    package var skips: [CommandKey] = []

    package init(_ stream: StreamID, of parent: GroupID, named space: String, kind: SpaceKind?, parts: Int) {
        self.stream = stream
        self.parent = parent
        self.space = space
        self.kind = kind
        self.parts = parts
    }

    package func encode(into out: inout [UInt8]) {
        self.stream.encode(into: &out)
        out.put(self.parent)
        out.put(self.space)
        out.append((self.kind?.rawValue ?? 0) | (self.skips.isEmpty ? 0 : Self.hasSkips))
        for number in [self.parts, self.slots?.lowerBound ?? 0, self.slots?.count ?? 0] {
            out.append(littleEndian: UInt16(number))
        }
        if !self.skips.isEmpty { self.skips.encode(into: &out) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.stream = try StreamID(&reader)
        self.parent = try reader.group()
        self.space = try reader.text()
        let kind = try reader.read(UInt8.self)
        self.kind = SpaceKind(rawValue: kind & ~Self.hasSkips)
        // Zero is the catalog. An unknown kind would be taken for the catalog too, if it were not refused.
        guard kind == 0 || self.kind != nil else {
            throw MalformedBytes("a kind of space that a later release has added")
        }
        self.parts = Int(try reader.read(UInt16.self))
        let firstSlot = Int(try reader.read(UInt16.self))
        let slotCount = Int(try reader.read(UInt16.self))
        self.slots = slotCount == 0 ? nil : firstSlot..<firstSlot + slotCount
        if kind & Self.hasSkips != 0 { self.skips = try [CommandKey](&reader) }
    }
}

extension CommandKey: ArchiveCodable {
    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.origin.rawValue)
        for word in [self.run, self.sequence] { out.append(littleEndian: word) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            origin: NodeID(try reader.read(UInt32.self)), run: try reader.read(UInt64.self),
            sequence: try reader.read(UInt64.self))
    }
}

/// The streams of a cluster, by one node's catalog.
package struct SourceList: Equatable, Sendable, ArchiveCodable {
    package var sources: [Source]
    /// A catalog that is behind lacks a new space too, so absence alone proves no drop.
    package var dropped: [StreamID]

    package init(_ sources: [Source], dropped: [StreamID]) {
        self.sources = sources
        self.dropped = dropped
    }

    package func encode(into out: inout [UInt8]) {
        self.sources.encode(into: &out)
        self.dropped.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(try [Source](&reader), dropped: try [StreamID](&reader))
    }
}

/// What a cluster's state machines were made with, and no snapshot holds.
package struct Founding: Equatable, Sendable, ArchiveCodable {
    package var cluster: ClusterID
    /// Of `default`.
    package var strategy: Strategy
    package var founders: [MemberID]

    package init(cluster: ClusterID, strategy: Strategy, founders: [MemberID]) {
        self.cluster = cluster
        self.strategy = strategy
        self.founders = founders
    }

    package func encode(into out: inout [UInt8]) {
        out.append(Hash128(low: self.cluster.low, high: self.cluster.high))
        out.append(self.strategy.rawValue)
        out.append(littleEndian: UInt32(self.founders.count))
        for founder in self.founders { out.append(founder) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let id = try reader.hash()
        guard let strategy = Strategy(rawValue: try reader.read(UInt8.self)) else {
            throw MalformedBytes("an unknown strategy")
        }
        self.init(cluster: ClusterID(high: id.high, low: id.low), strategy: strategy, founders: [])
        for _ in 0..<(try reader.read(UInt32.self)) { self.founders.append(try reader.member()) }
    }
}
