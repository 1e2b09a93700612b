import AdminAPI
import Archiving
import BackupFormat
import Replication
import Testing

@Suite struct CommonMomentTests {
    /// With 70 caches, the last batch has no index, and so the newest moment is not in the archive.
    @Test(arguments: [(caches: 2, kept: 2), (caches: 70, kept: 1)])
    func noCacheRunsOnAfterTheMoment(caches: Int, kept: UInt64) throws {
        var site = try ArchivedCaches(count: caches)
        site.write(to: [0, 1], endsAtAMoment: true)
        site.write(to: [1], endsAtAMoment: false)
        try site.storeBatch(isAwaited: true)
        site.write(to: [0], endsAtAMoment: true)
        try site.storeBatch(isAwaited: false)

        let plan = try site.planOfOneMoment()
        for name in ["cache0", "cache1"] {
            let part = try #require(plan.parts.first { $0.chain.source.space == name })
            let included = (1...2).filter { part.includes($0, at: site.now) }
            #expect(included == Array(1...kept), "\(name)")
        }
        let warning = "leave out the last changes of 'cache0', 'cache1':"
        #expect(plan.caveats.map { $0.contains(warning) } == (kept == 2 ? [] : [true]))
    }

    @Test(arguments: [2, 3]) func aCacheThatAwaitsABaseAfterAGapIsNamed(caches: Int) throws {
        var site = try ArchivedCaches(count: caches)
        site.write(to: [0, 1], endsAtAMoment: true)
        site.breakChain(of: 1)
        site.write(to: [0, 1], endsAtAMoment: true)
        try site.storeBatch(isAwaited: true)
        #expect(try site.planOfOneMoment().caveats == [Manifest.caveat(ofAnotherMoment: ["cache1"])])
    }

    @Test func aMissingBatchAfterTheLastIndexIsReported() throws {
        var site = try ArchivedCaches(count: 70)
        for _ in 2...4 {
            site.write(to: [0, 1], endsAtAMoment: true)
            try site.storeBatch(isAwaited: false)
        }
        #expect(try site.planOfOneMoment().archive.lostEnd == nil)
        try site.loseBatch(3)
        #expect(try site.planOfOneMoment().caveats.first?.hasPrefix("batch 3 is missing") == true)
    }
}

/// An uploader and its target. The archive begins with a base of the empty caches.
private struct ArchivedCaches {
    private let store = Store()
    private let repository: Repository
    private let history = HistoryName(ofCluster: "cluster", BackupStatus())
    private let caches: [Source]
    private var uploader = Uploader(continuing: ArchiveIndex(), nextNumber: 1)
    private var tips: [StreamID: StreamPosition] = [:]
    private(set) var now = WallTime(nanoseconds: .seconds(1000))

    init(count: Int) throws {
        self.repository = Repository(self.store, seal: Seal(key: nil))
        self.caches = (0..<count).map { number in
            let group = GroupID(rawValue: UInt64(number + 4) << 32)
            return Source(StreamID(group), of: group, named: "cache\(number)", kind: .cache, parts: 1)
        }
        self.uploader.follow(SourceList(self.sources, dropped: []))
        self.write(to: [], endsAtAMoment: false)
        try self.storeBatch(isAwaited: true)
        try self.takeBases()
    }

    private var sources: [Source] {
        [Source(.system, of: .system, named: Source.systemName, kind: nil, parts: 1)] + self.caches
    }

    /// One round of the uploader, in which each of these caches has got one entry.
    mutating func write(to numbers: [Int], endsAtAMoment: Bool) {
        self.now = WallTime(nanoseconds: self.now.nanoseconds + .milliseconds(100))
        let written = numbers.map { self.caches[$0].stream }
        for stream in self.sources.map(\.stream) {
            let tip = self.tips[stream] ?? StreamPosition(index: 0, hash: .zero)
            var stretch = Stretch(of: stream, at: tip, until: self.now)
            if written.contains(stream) {
                stretch.append(
                    Entry(
                        group: stream.group, index: tip.index + 1, term: 1, time: self.now, kind: .commands,
                        payload: [], previousHash: tip.hash, key: HashKey(low: 1, high: 2)))
            }
            self.tips[stream] = stretch.to
            self.uploader.take(stretch, at: self.now)
        }
        guard endsAtAMoment else { return }
        let ends = self.tips.map { StreamEnd(of: $0.key, index: $0.value.index, term: 1) }
        self.uploader.note(moment: ends)
        self.uploader.recordMoment()
    }

    mutating func storeBatch(isAwaited: Bool) throws {
        let batch = try #require(self.uploader.batch(at: self.now, isAwaited: isAwaited))
        try self.repository.store(batch, in: self.history, nonce: 1)
        self.uploader.stored(batch, at: self.now)
    }

    mutating func breakChain(of number: Int) {
        self.uploader.noteLacking(self.caches[number].stream, isCertain: true, at: self.now)
    }

    func loseBatch(_ number: UInt64) throws {
        let name = try #require(self.repository.batches(of: self.history, from: number).first)
        self.store.delete("\(name)", in: .log)
    }

    func planOfOneMoment() throws -> ReplayPlan {
        var plan = try ReplayPlan([], at: nil, from: StoredArchive.all(in: self.repository))
        plan.endAtOneMoment()
        return plan
    }

    private func takeBases() throws {
        let founding = Founding(cluster: ClusterID(high: 1, low: 2), strategy: .consensus, founders: [])
        let series = self.history.series + BackupName.baseSuffix
        _ = try BackupWriter.write(to: self.repository, series: series, started: 1000, nonce: 1) { backup in
            for chain in self.uploader.archived.chains {
                let definition = SpaceDefinition(name: chain.source.space, kind: .cache, settings: SpaceSettings())
                try backup.add(definition, progress: { _ in }) { writer in
                    try writer.write(chain.tip.encoded[...])
                    writer.describe(
                        Base(of: chain.source.stream, chain: chain.since, time: self.now, position: chain.tip))
                }
            }
            backup.add(
                Manifest.Bases(
                    history: 0, firstBatch: self.uploader.firstBatchOfBase, finished: self.now.nanoseconds,
                    founding: founding.encoded,
                    masterKey: FilesEnvironment(endpoint: "", access_key: "", secret_key: "", region: "")))
        }
    }
}
