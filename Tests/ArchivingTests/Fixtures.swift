import Archiving
import Replication

let key = HashKey(low: 1, high: 2)
let cache = StreamID(GroupID(space: 5, shard: 0))

func second(_ number: UInt64) -> WallTime { WallTime(nanoseconds: .seconds(number)) }

extension Source {
    static let catalog = Source(.system, of: .system, named: Source.systemName, kind: nil, parts: 1)

    static func space(_ stream: StreamID = cache, kind: SpaceKind = .cache, parts: Int = 1) -> Source {
        Source(stream, of: cache.group, named: "carts", kind: kind, parts: parts)
    }
}

extension Stretch {
    /// Where a stream without entries ends.
    static func start(of stream: StreamID = cache, at time: UInt64 = 0) -> Stretch {
        Stretch(of: stream, at: StreamPosition(index: 0, hash: .zero), until: second(time))
    }

    /// The next stretch, with one entry at each of these seconds.
    func followed(at times: UInt64..., term: Term = 1) -> Stretch {
        var next = Stretch(of: self.stream, at: self.to, until: self.until)
        for time in times {
            next.append(
                Entry(
                    group: self.stream.group, index: next.to.index + 1, term: term, time: second(time), kind: .commands,
                    payload: [1, 2, 3], previousHash: next.to.hash, key: key))
        }
        return next
    }
}

extension Uploader {
    /// With a chain for each source, begun at the second 0.
    init(following sources: [Source]) {
        self.init(continuing: ArchiveIndex(), nextNumber: 1)
        self.follow(SourceList(sources, dropped: []))
        for source in sources { self.take(.start(of: source.stream), at: second(0)) }
        self.store(at: 0)
    }

    @discardableResult
    mutating func store(at time: UInt64) -> Batch? {
        guard let batch = self.batch(at: second(time), isAwaited: true) else { return nil }
        self.stored(batch, at: second(time))
        return batch
    }
}
