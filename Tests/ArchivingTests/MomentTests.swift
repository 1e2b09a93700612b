import Archiving
import Replication
import Testing

private let other = StreamID(GroupID(space: 6, shard: 0))

/// Streams at nodes of their own, and writers that go on between any two requests.
private struct BusyNodes: MomentNodes {
    let streams = (1...4).map { StreamID(GroupID(space: $0, shard: 0)) }
    /// Where all streams have ended, at each instant so far.
    private(set) var history: [[UInt64]] = [[0, 0, 0, 0]]
    private(set) var holds = 0
    private var held: Set<Int> = []
    private var expired: Set<Int> = []
    private let busy: Int
    private var state: UInt64

    init(seed: UInt64, busy: Int) {
        self.state = seed
        self.busy = busy
    }

    private mutating func draw(_ count: Int) -> Int {
        self.state = self.state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(self.state >> 33) % count
    }

    private mutating func letTimePass() {
        if self.draw(20) == 0, let node = self.held.min() { self.expired.insert(self.held.remove(node) ?? node) }
        for _ in 0..<self.draw(3) {
            let stream = self.draw(self.busy)
            guard !self.held.contains(stream), var ends = self.history.last else { continue }
            ends[stream] += 1
            self.history.append(ends)
        }
    }

    mutating func ends(of streams: [StreamID]) -> [StreamEnd] {
        self.streams.indices.map { at in
            self.letTimePass()
            return StreamEnd(of: self.streams[at], index: self.history[self.history.count - 1][at], term: 1)
        }
    }

    mutating func hold(_ streams: [StreamID]) {
        self.holds += 1
        for at in self.streams.indices {
            self.letTimePass()
            self.held.insert(at)
        }
    }

    mutating func release() -> Set<StreamID> {
        self.letTimePass()
        return Set(self.held.subtracting(self.expired).map { self.streams[$0] })
    }
}

@Suite struct MomentTests {
    @Test(arguments: 1...4)
    func theEndsThatAreFoundHaveExistedTogether(busy: Int) throws {
        var whole = 0
        for seed in 0..<UInt64(500) {
            var nodes = BusyNodes(seed: seed, busy: busy)
            let streams = nodes.streams
            let found = nodes.findMoment(of: streams, mayHold: true)
            let ends = try #require(found)
            let hasExisted = nodes.history.contains { instant in
                zip(streams, instant).allSatisfy { stream, index in
                    ends.allSatisfy { $0.stream != stream || $0.index == index }
                }
            }
            #expect(hasExisted, "seed \(seed)")
            #expect(busy > 1 || nodes.holds == 0, "seed \(seed)")
            if ends.count == streams.count { whole += 1 }
        }
        #expect(whole > 250)
    }

    private var uploader = Uploader(following: [.catalog, .space(), .space(other)])

    private mutating func note(_ first: UInt64, _ second: UInt64, term: Term = 1) {
        self.uploader.note(moment: [
            StreamEnd(of: cache, index: first, term: term), StreamEnd(of: other, index: second, term: 1),
        ])
    }

    /// As a successor reads them from the next batch.
    private mutating func recorded() throws -> [UInt64?] {
        self.uploader.recordMoment()
        let stored = self.uploader.store(at: 1)
        let batch = try Batch(encoded: try #require(stored).encoded)
        return try #require(batch.index).chains.dropFirst().map { $0.common?.index }
    }

    @Test mutating func theNewestMomentThatAllHaveReachedIsRecorded() throws {
        self.note(1, 1)
        self.note(2, 2)
        self.uploader.take(Stretch.start().followed(at: 1, 2, 3), at: second(3))
        #expect(try self.recorded() == [nil, nil])
        let first = Stretch.start(of: other).followed(at: 1)
        self.uploader.take(first, at: second(3))
        #expect(try self.recorded() == [1, 1])
        self.uploader.take(first.followed(at: 2), at: second(3))
        #expect(try self.recorded() == [2, 2])
        #expect(!self.uploader.endsAtOneMoment)
    }

    @Test mutating func aStreamThatLagsByMoreThanTenSecondsHoldsNothingBack() throws {
        self.note(1, 1)
        let first = Stretch.start().followed(at: 10)
        self.uploader.take(first, at: second(10))
        #expect(try self.recorded() == [nil, nil])
        self.uploader.take(first.followed(at: 11), at: second(11))
        #expect(try self.recorded() == [1, nil])
    }

    @Test(arguments: [1, 2] as [Term])
    mutating func aPositionThatAFailoverHasTakenBackDoesNotCount(term: Term) throws {
        self.note(2, 0, term: term)
        self.uploader.take(Stretch.start().followed(at: 1, 2, 3, term: 2), at: second(3))
        #expect(try self.recorded() == (term == 2 ? [2, 0] : [nil, nil]))
    }

    @Test func theRequestsSurviveTheirEncoding() throws {
        let hold = WriteHold(7, of: [cache, other], for: .seconds(60), pinningAs: "label")
        #expect(hold.length == WriteHold.longest)
        let requests: [MomentRequest] = [
            .ends([cache]), .prepare([other]), .hold(hold), .release(token: 1), .keep(token: 2), .forget(token: 3),
        ]
        let wrapped = requests.map(ArchiveRequest.moment)
        #expect(try [ArchiveRequest](encoded: wrapped.encoded) == wrapped)
    }
}
