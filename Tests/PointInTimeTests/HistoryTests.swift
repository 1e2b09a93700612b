import AdminAPI
import Archiving
import BackupFormat
import Replication
import Testing

@testable import PointInTime

/// Clusters of one ID share a target. The seed decides who is founded, copied, recovered, pruned and damaged.
@Suite struct HistoryTests {
    @Test func everyListedMomentRestoresAndNoHistoryChangesAnother() throws {
        var (restored, refused) = (0, 0)
        for seed in UInt64(1)...12 {
            let world = World(seed: seed)
            try world.run()
            restored += world.restored
            refused += world.refused
        }
        #expect(restored > 200 && refused > 0)
    }

    @Test func anEventsPositionOverrulesAClockThatWasAhead() throws { try World(seed: 1).restoreAcrossAWrongClock() }

    @Test(arguments: [true, false]) func aHistoryWithoutASoundManifestIsNotPassedOver(isSuccessor: Bool) throws {
        try World(seed: 1).hideTheSecondHistory(isSuccessor: isSuccessor)
    }

    @Test func onlyASealedOrAnEmptyMarkerFences() throws {
        let (store, history) = (Store(), HistoryName(series: "a", recoveries: 0))
        let repository = Repository(store, seal: Seal(key: nil))
        store.put(Array("<html>".utf8), as: "promoted.a-0", in: .backups)
        #expect(throws: BackupError.self) { try repository.isPromoted(history) }
        try repository.markPromoted(history)
        #expect(try repository.isPromoted(history))
        store.put([], as: "promoted.a-0", in: .backups)
        #expect(try repository.isPromoted(history))
    }
}

private let key = HashKey(low: 1, high: 2)

/// Its state is the hash of its last entry, which covers all before.
private final class HashReplay: StreamReplay {
    let part: ReplayPlan.Part
    var position: StreamPosition
    var time: WallTime

    init(_ part: ReplayPlan.Part) {
        self.part = part
        self.position = part.base.base.position
        self.time = part.base.base.time
    }

    func take(_ stretch: Stretch) throws -> Bool {
        guard stretch.from == self.position else { return true }
        guard self.part.includes(stretch.to.index, at: stretch.until) else { return false }
        self.position = stretch.to
        self.time = stretch.until
        return true
    }
}

private final class Site {
    let status: BackupStatus
    var uploader = Uploader(continuing: ArchiveIndex(), nextNumber: 1)
    var sources = [Source(.system, of: .system, named: Source.systemName, kind: nil, parts: 1)]
    var states: [StreamID: [(time: WallTime, position: StreamPosition)]] = [:]
    var isFenced = false

    init(_ status: BackupStatus) { self.status = status }

    var history: HistoryName { HistoryName(ofCluster: "the same", self.status) }
}

private final class World {
    private let seed: UInt64
    private let store = Store()
    private var repository: Repository
    private var random: Random
    private var sites: [Site] = []
    private var seconds: UInt32 = 0
    private(set) var restored = 0
    private(set) var refused = 0

    init(seed: UInt64) {
        self.seed = seed
        self.random = Random(seed: seed)
        self.repository = Repository(self.store, seal: Seal(key: nil))
        self.repository.namesPerPage = 40
    }

    private var now: WallTime { WallTime(nanoseconds: .seconds(UInt64(self.seconds))) }
    private func pick<Item>(_ items: [Item]) -> Item { items[Int(self.random.below(UInt64(items.count)))] }

    func run() throws {
        try self.start(BackupStatus())
        for _ in 0..<40 {
            let site = self.pick(self.sites.filter { !$0.isFenced })
            self.store.user = site.history
            for _ in 0..<6 { try self.write(at: site) }
            switch self.random.below(24) {
            case 0:
                try self.start(self.pick([BackupStatus(), site.status]).branching(as: self.seconds, at: self.seconds))
            case 1: try self.recover(site)
            case 2, 3: try self.takeBases(of: [self.addSpace(to: site)], at: site, BackupName.extraSuffix)
            case 4, 5: try self.damage(site)
            case 6: try self.removeAFencedHistory()
            default:
                try self.takeBases(of: site.sources, at: site, BackupName.baseSuffix)
                let policy = RetentionPolicy(latest: 1, daily: 3)
                try self.repository.prune(
                    site.history.series + BackupName.baseSuffix, of: site.history, by: policy, at: self.seconds)
            }
        }
        #expect(self.store.trespasses == [], "seed \(self.seed)")
        let archives = try StoredArchive.all(in: self.repository)
        #expect(archives.count == self.sites.count, "seed \(self.seed)")
        for site in self.sites { try self.check(site, among: archives) }
    }

    func restoreAcrossAWrongClock() throws {
        try self.start(BackupStatus())
        let site = self.sites[0]
        for start: UInt32 in [1_000_000, 10_000] {
            self.seconds = start
            for _ in 0..<20 { try self.write(at: site) }
        }
        let archives = try StoredArchive.all(in: self.repository)
        let chain = archives[0].namedSpaces[0].chains[0]
        let event = ArchiveEvent(.flush, at: ChangeMark(time: self.now, index: chain.tip.index), "").placed(
            in: chain, of: site.history)
        var plan = try ReplayPlan([event.space], at: event.id.momentBefore, from: archives)
        try event.id.refine(&plan)
        var walk = BatchWalk()
        walk.add(plan.parts[1], HashReplay(plan.parts[1]))
        try walk.walk(plan.archive, in: self.repository) { _ in }
        #expect(walk.runs[0].isComplete && plan.caveats.isEmpty)
        #expect(walk.runs[0].replay.position.index == chain.tip.index - 1)
    }

    func hideTheSecondHistory(isSuccessor: Bool) throws {
        func choose(for own: HistoryName?) throws {
            try StoredArchive.refuseIfOneIsHidden(
                from: StoredArchive.all(in: self.repository), for: own, in: self.repository)
        }
        try self.start(BackupStatus())
        try isSuccessor ? self.recover(self.sites[0]) : self.start(BackupStatus().branching(as: 1, at: 0))
        try self.repository.claim(self.sites[1].history)
        try choose(for: nil)
        self.store.put([1], as: "\(try self.repository.find(nil))", in: .backups)
        try choose(for: self.sites[0].history)
        for own in [nil, self.sites[1].history] { #expect(throws: BackupError.self) { try choose(for: own) } }
    }

    private func start(_ status: BackupStatus) throws {
        let site = Site(status)
        self.sites.append(site)
        self.store.user = site.history
        _ = try self.addSpace(to: site)
        try self.takeBases(of: site.sources, at: site, BackupName.baseSuffix)
    }

    private func recover(_ site: Site) throws {
        var status = site.status
        status.history = site.history.recoveries + 1
        site.isFenced = true
        try self.start(status)
    }

    private func removeAFencedHistory() throws {
        guard let at = self.sites.firstIndex(where: \.isFenced) else { return }
        let history = self.sites.remove(at: at).history
        self.store.user = history
        try self.repository.remove(history, withManual: false, at: self.seconds)
        #expect(try !self.repository.hasArchiveObjects(of: history), "seed \(self.seed)")
    }

    private func damage(_ site: Site) throws {
        let name = "\(self.pick(Array(try self.repository.batches(of: site.history).suffix(12).dropLast())))"
        if self.random.chance(1, in: 2) {
            self.store.delete(name, in: .log)
        } else {
            self.store.put([2], as: name, in: .log)
        }
    }

    private func addSpace(to site: Site) throws -> Source {
        let group = GroupID(rawValue: UInt64(site.sources.count + 4) << 32)
        let source = Source(StreamID(group), of: group, named: "s\(site.sources.count)", kind: .cache, parts: 1)
        site.sources.append(source)
        try self.write(at: site)
        return source
    }

    private func write(at site: Site) throws {
        self.seconds += 3600
        site.uploader.follow(SourceList(site.sources, dropped: []))
        for stream in site.sources.map(\.stream) {
            let last = site.states[stream]?.last?.position ?? StreamPosition(index: 0, hash: .zero)
            var stretch = Stretch(of: stream, at: last, until: self.now)
            if self.random.chance(1, in: stream == .system ? 8 : 2) {
                stretch.append(
                    Entry(
                        group: stream.group, index: last.index + 1, term: 1, time: self.now, kind: .commands,
                        payload: [], previousHash: last.hash, key: key))
            }
            site.states[stream, default: []].append((self.now, stretch.to))
            site.uploader.take(stretch, at: self.now)
        }
        let batch = try #require(site.uploader.batch(at: self.now))
        try self.repository.store(batch, in: site.history, nonce: self.seconds)
        site.uploader.stored(batch, at: self.now)
    }

    private func takeBases(of sources: [Source], at site: Site, _ suffix: String) throws {
        let founding = Founding(cluster: ClusterID(high: 1, low: 2), strategy: .consensus, founders: [])
        _ = try BackupWriter.write(
            to: self.repository, series: site.history.series + suffix, started: self.seconds, nonce: self.seconds
        ) { backup in
            for chain in site.uploader.archived.chains where sources.contains(chain.source) {
                let definition = SpaceDefinition(name: chain.source.space, kind: .cache, settings: SpaceSettings())
                try backup.add(definition, progress: { _ in }) { writer in
                    try writer.write(chain.tip.encoded[...])
                    writer.describe(
                        Base(of: chain.source.stream, chain: chain.since, time: self.now, position: chain.tip))
                }
            }
            backup.add(
                Manifest.Bases(
                    history: site.history.recoveries, firstBatch: site.uploader.firstBatchOfBase,
                    finished: self.now.nanoseconds,
                    founding: founding.encoded,
                    masterKey: FilesEnvironment(endpoint: "", access_key: "", secret_key: "", region: "")))
        }
    }

    /// Every moment since the oldest base restores exactly, or the audit has named it, it is not listed, and the replay refuses it.
    private func check(_ site: Site, among archives: [StoredArchive]) throws {
        let archive = try #require(archives.first { $0.name == site.history }, "seed \(self.seed)")
        let oldest = try #require(archive.catalog?.periods.first?.lowerBound, "seed \(self.seed)")
        let holes = try ArchiveAudit(archive, in: self.repository).holes(by: .contents)
        // As `backup list` and the status do, by the notes that this audit has left.
        let known = try ArchiveAudit(archive, in: self.repository).holes(by: .names(ofLast: 0))
        for (source, space) in zip(site.sources.dropFirst(), archive.namedSpaces) {
            let listed = ArchiveStatus.Space(space, without: known).periods.map { $0.from_ms...$0.until_ms }
            for (moment, position) in site.states[source.stream] ?? [] where moment >= oldest {
                let plan = try #require(
                    try? ReplayPlan([source.space], at: moment, from: archives, for: site.history), "seed \(self.seed)")
                var walk = BatchWalk()
                for part in plan.parts {
                    try self.repository.verify(part.base.space) { _ in }
                    walk.add(part, HashReplay(part))
                }
                try walk.walk(plan.archive, in: self.repository) { _ in }
                for name in walk.runs.filter({ !$0.isComplete }).map(\.part.chain.source.space) {
                    let isNamed = holes.contains {
                        $0.space == name && $0.after < moment && $0.until.map { moment < $0 } != false
                    }
                    #expect(isNamed, "seed \(self.seed)")
                    self.refused += 1
                }
                let isListed = listed.contains { $0.contains(moment.milliseconds) }
                #expect(isListed ? walk.runs.allSatisfy(\.isComplete) : !holes.isEmpty, "seed \(self.seed)")
                guard walk.runs[1].isComplete else { continue }
                #expect(walk.runs[1].replay.position == position, "seed \(self.seed)")
                self.restored += 1
            }
        }
    }
}
