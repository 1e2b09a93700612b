package import Formats
package import Replication

/// A run of one stream that the archive holds without a gap.
package struct Chain: Equatable, Sendable, ArchiveCodable {
    package enum State: UInt8, Sendable {
        case open
        /// No replica had what follows, or the space is no longer archived.
        case broken
        /// The space was dropped or replaced.
        case dropped
    }

    /// A flag in the byte of the state.
    private static let hasCommonPosition: UInt8 = 0x80

    package var source: Source
    package var state = State.open
    /// When it began. That tells it from the stream's other chains.
    package let since: WallTime
    package var tip: StreamPosition
    /// It holds every change of an earlier time.
    package var until: WallTime
    /// Its part of the latest common moment, if it has one. All chains of an index speak of the same moment.
    package var common: CommonPosition?

    init(of source: Source, startingWith stretch: Stretch, since: WallTime) {
        self.source = source
        self.since = since
        self.tip = stretch.to
        self.until = stretch.until
    }

    package func encode(into out: inout [UInt8]) {
        self.source.encode(into: &out)
        out.append(self.state.rawValue | (self.common == nil ? 0 : Self.hasCommonPosition))
        for time in [self.since, self.until] { out.put(time) }
        self.tip.encode(into: &out)
        self.common?.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.source = try Source(&reader)
        let flags = try reader.read(UInt8.self)
        guard let state = State(rawValue: flags & ~Self.hasCommonPosition) else {
            throw MalformedBytes("a chain's state")
        }
        self.state = state
        self.since = try reader.time()
        self.until = try reader.time()
        self.tip = try StreamPosition(&reader)
        if flags & Self.hasCommonPosition != 0 { self.common = try CommonPosition(&reader) }
    }
}

/// A copy of a stream's state, from which a replay of one chain can start.
package struct Base: Equatable, Sendable, ArchiveCodable {
    package var stream: StreamID
    /// The chain's `since`.
    package var chain: WallTime
    /// The earliest moment that it can give.
    package var time: WallTime
    /// Of the state. A copy of PostgreSQL's files needs the WAL up to here.
    package var position: StreamPosition
    package var tables: [TableName] = []

    package init(of stream: StreamID, chain: WallTime, time: WallTime, position: StreamPosition) {
        self.stream = stream
        self.chain = chain
        self.time = time
        self.position = position
    }

    package func starts(_ chain: Chain) -> Bool { self.stream == chain.source.stream && self.chain == chain.since }

    package func encode(into out: inout [UInt8]) {
        self.stream.encode(into: &out)
        out.put(self.chain)
        out.put(self.time)
        self.position.encode(into: &out)
        self.tables.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.stream = try StreamID(&reader)
        self.chain = try reader.time()
        self.time = try reader.time()
        self.position = try StreamPosition(&reader)
        self.tables = try [TableName](&reader)
    }
}

/// What the archive holds of each stream.
package struct ArchiveIndex: Equatable, Sendable, ArchiveCodable {
    /// An entry that has waited longer to be agreed when its chain begins may be dropped.
    private static let longestAgreement = Nanoseconds.seconds(10)

    /// Oldest first.
    package var chains: [Chain] = []

    package init() {}

    /// The archive holds every change of an earlier time, in all streams that it follows.
    package var until: WallTime? { self.chains.filter { $0.state == .open }.map(\.until).min() }

    /// `until` as the catalog gets it. The nodes keep their entries from this time on.
    ///
    /// A new chain may have no time yet, and would seem decades behind. Its `since` cannot stand in:
    ///
    /// 1. Entry 8 is being synced, so the chain begins after entry 7. Entry 8 is older than `since`.
    /// 2. The checkpoint for the chain's base drops entry 8 before the next round, and leaves a gap.
    package var reportedUntil: WallTime? {
        self.chains.filter { $0.state == .open }.map { chain in
            let since = chain.since.nanoseconds
            return max(chain.until, WallTime(nanoseconds: since - min(since, Self.longestAgreement)))
        }.min()
    }

    package func encode(into out: inout [UInt8]) { self.chains.encode(into: &out) }
    package init(_ reader: inout ByteReader) throws(MalformedBytes) { self.chains = try [Chain](&reader) }
}
