package import Formats
package import Replication

/// Where a chain was at the last moment that the archive has of all its streams.
package struct CommonPosition: Equatable, Sendable, ArchiveCodable {
    /// Changes up to this index, or commits that end up to this place in the WAL, belong to the moment.
    package var index: UInt64
    /// All changes of an earlier time belong to it.
    package var until: WallTime

    package init(index: UInt64, until: WallTime) {
        self.index = index
        self.until = until
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.index)
        out.put(self.until)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(index: try reader.read(UInt64.self), until: try reader.time())
    }
}

extension Source {
    /// False for the catalog, and for the log of a supervised space, which only says who its primary is.
    package var hasClientData: Bool {
        guard let kind = self.kind else { return false }
        return kind == .postgres ? self.stream.isWAL : !self.stream.isWAL
    }
}

/// The moments that the uploader has found, until the archive has reached them.
struct PendingMoments: Sendable {
    /// A stream that is further behind the others does not hold them back.
    static let maxLag = Nanoseconds.seconds(10)
    /// This many moments that the archive has yet to reach are kept. The oldest is dropped.
    private static let maxCount = 64

    /// Where one stream ended at a moment. The term tells whether the change that gets archived there is still that one.
    private struct Place {
        var position: CommonPosition
        let term: Term
    }

    /// Oldest first.
    private var moments: [[StreamID: Place]] = []

    /// - Parameter chain: gives a stream's open chain.
    mutating func add(_ ends: [StreamEnd], chain: (StreamID) -> Chain?) {
        var moment: [StreamID: Place] = [:]
        for end in ends {
            // A leader that has less than the archive has been replaced, so its end says nothing about the moment.
            guard let chain = chain(end.stream), chain.tip.index <= end.index else { continue }
            moment[end.stream] = Place(position: CommonPosition(index: end.index, until: chain.until), term: end.term)
        }
        self.moments = self.moments.suffix(Self.maxCount - 1) + [moment]
    }

    /// Checks a stretch against the moments whose places it reaches. A leader names its end before that is agreed, so a
    /// failover may have put another change there. The stream then has no part in that moment.
    mutating func follow(_ stretch: Stretch) {
        for at in self.moments.indices {
            guard var place = self.moments[at][stretch.stream] else { continue }
            let index = place.position.index
            // A stretch that goes beyond the place speaks of times after the moment.
            if stretch.to.index <= index { place.position.until = max(place.position.until, stretch.until) }
            let isReached = stretch.from.index < index && index <= stretch.to.index
            let isReplaced = isReached && stretch.term(at: index) != place.term
            self.moments[at][stretch.stream] = isReplaced ? nil : place
        }
    }

    mutating func forget(_ stream: StreamID) {
        for at in self.moments.indices { self.moments[at][stream] = nil }
    }

    /// Returns the newest moment that all chains have reached, apart from those that lag, or nil if there is none. That moment
    /// and all older ones are removed.
    ///
    /// - Parameter chains: the open ones with clients' data.
    mutating func takeReached(by chains: [Chain]) -> [StreamID: CommonPosition]? {
        let front = chains.map(\.until.nanoseconds).max() ?? 0
        let awaited = chains.filter { front - $0.until.nanoseconds <= Self.maxLag }
        for at in self.moments.indices.reversed() {
            var reached: [StreamID: CommonPosition] = [:]
            for chain in chains {
                guard let position = self.moments[at][chain.source.stream]?.position else { continue }
                if position.index <= chain.tip.index { reached[chain.source.stream] = position }
            }
            // A moment that one of the streams has not reached cannot be restored for all of them together.
            guard awaited.allSatisfy({ reached[$0.source.stream] != nil }) else { continue }
            self.moments.removeFirst(at + 1)
            return reached
        }
        return nil
    }
}

extension Stretch {
    /// The term of the entry at that index, which has to be in the stretch. For WAL it is the timeline.
    fileprivate func term(at index: UInt64) -> Term? {
        guard !self.stream.isWAL else { return self.to.hash.low }
        return try? self.body.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            for _ in self.from.index + 1..<index {
                // Its term, time and kind, and then its payload.
                _ = try reader.take(17)
                _ = try reader.take(Int(try reader.read(UInt32.self)))
            }
            return try reader.read(Term.self)
        }
    }
}
