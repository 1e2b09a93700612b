import Archiving
package import Backup
package import BackupFormat
import Cache
import Files
import Journal
import NodeCore
import Pages
import Platform
import PostgresFailover
package import Replication
import StockPostgres

/// Replays an archive from a moment on, and notes what looks like a mistake.
package struct EventSearch {
    package private(set) var events: [ArchiveEvent] = []
    /// What could not be searched, as phrases.
    package private(set) var failures: [String] = []

    private let names: [String]
    private let since: WallTime
    private let repository: Repository
    private let scratch: Scratch
    private let progress: BackupProgress

    /// - Parameter names: of spaces; empty for all.
    package init(
        of names: [String], since: WallTime, in repository: Repository, scratch: Scratch,
        progress: @escaping BackupProgress
    ) throws {
        self.names = names
        self.since = since
        self.repository = repository
        self.scratch = scratch
        self.progress = { activity, bytes in
            try scratch.checkRoom()
            try progress(activity, bytes)
        }
    }

    package mutating func search(_ archive: StoredArchive, in target: BackupTarget) throws {
        let spaces = archive.namedSpaces.filter { self.names.isEmpty || self.names.contains($0.name) }
        let parts = spaces.flatMap(\.chains).compactMap { self.part(of: $0, in: archive) }
        var found = spaces.compactMap { Self.drop(of: $0, in: archive.name) }
        for round in rounds(
            of: parts, bytes: \.base.space.bytes, clashes: { $0.chain.source.stream == $1.chain.source.stream })
        {
            let outcome = try target.whileReading(Array(Set(round.map(\.backup.name)))) {
                try self.replay(round, of: archive)
            }
            found += outcome.events.values.joined()
            self.failures += outcome.failures
        }
        found = ArchiveEvent.merged(found) + (try self.remainder(of: archive, in: spaces))
        self.events = (self.events + found.filter { $0.time >= self.since }).sorted { $0.time < $1.time }
    }

    /// Lets each shard of a cache run up to its own part of the event. Their clocks differ, so one time for all could leave
    /// out a write that another shard had acknowledged before the mistake was sent.
    package static func aligningShards(
        of plan: ReplayPlan, in repository: Repository, scratch: @autoclosure () throws -> Scratch,
        progress: @escaping BackupProgress
    ) throws -> ReplayPlan {
        let shards = plan.parts.indices.filter { plan.parts[$0].chain.source.slots != nil }
        guard plan.isBeforeEvent, let moment = shards.first.flatMap({ plan.parts[$0].limit }) else { return plan }
        var longer = shards.map { plan.parts[$0] }
        for at in longer.indices {
            longer[at].limit = WallTime(nanoseconds: moment.nanoseconds + ArchiveEvent.shardSpread)
            longer[at].stop = nil
        }
        let search = try EventSearch(of: [], since: moment, in: repository, scratch: scratch(), progress: progress)
        let events = try search.replay(longer, of: plan.archive).events
        // Only a cache that the event belongs to has an event within its microsecond.
        let first = events.values.joined().filter { $0.id.momentBefore == moment }
        var aligned = plan
        var isUnsure = false
        for at in shards where plan.parts[at].stop == nil {
            let source = plan.parts[at].chain.source
            let own = (events[source.stream] ?? []).filter { $0.time > moment && first.contains(where: $0.isAlike) }
            if let index = own.map(\.mark.index).min() { try aligned.stop(at, before: index) }
            if own.count != 1, first.contains(where: { $0.space == source.space }) { isUnsure = true }
        }
        if isUnsure, plan.caveats.isEmpty {
            aligned.caveats.append("the event's beginning is a guess in some shards: check the result")
        }
        return aligned
    }

    /// From the last base before the search begins. A supervised space's own log has none of its data.
    private func part(of chain: Chain, in archive: StoredArchive) -> ReplayPlan.Part? {
        let bases = archive.bases(of: chain)
        guard chain.until >= self.since, chain.source.kind != .postgres || chain.source.stream.isWAL,
            let start = bases.last(where: { $0.part.base.time <= self.since }) ?? bases.first
        else { return nil }
        return ReplayPlan.Part(chain, from: start, until: nil)
    }

    /// Its time is just after the space's last moment, which the drop has waited for.
    private static func drop(of space: SpacePeriods, in history: HistoryName) -> ArchiveEvent? {
        guard space.isDropped, let end = space.periods.last?.upperBound else { return nil }
        let chain = space.chains.last { $0.since <= end } ?? space.chains[0]
        return ArchiveEvent(.droppedSpace, at: ChangeMark(time: end), "the space was dropped or replaced").placed(
            in: chain, of: history)
    }

    private func replay(_ parts: [ReplayPlan.Part], of archive: StoredArchive) throws -> (
        events: [StreamID: [ArchiveEvent]], failures: [String]
    ) {
        let path = self.scratch.path + "/node"
        try Files.makeDirectory(path)
        defer { Scratch.remove(path) }
        let room = try ReplayRoom(archive.founding, in: path)
        defer { room.snapshots.close() }
        var walk = BatchWalk()
        for part in parts { walk.add(part, try self.watchedReplay(of: part, in: room)) }
        try walk.walk(archive, in: self.repository) { try self.progress("searching", $0) }

        var events: [StreamID: [ArchiveEvent]] = [:]
        for run in walk.runs {
            let source = run.part.chain.source
            let found = (run.replay as? GroupReplay)?.watch?.finish() ?? (run.replay as? WALReplay)?.watch?.finish()
            for var event in found ?? [] {
                // The run may have begun before the base.
                let age = event.mark.time(since: ChangeMark(time: run.part.base.base.time))
                if event.kind != .flush, event.kind != .update, event.count != nil, age <= FallWatch.pause {
                    event.isGuess = true
                }
                events[source.stream, default: []].append(event.placed(in: run.part.chain, of: archive.name))
            }
        }
        let cause = walk.damage?.description ?? "a batch is missing"
        let failures = walk.runs.filter { !$0.isComplete }.map {
            "\(cause), so a part of '\($0.part.chain.source.space)' was not searched"
        }
        return (events, Array(Set(failures)).sorted())
    }

    private func watchedReplay(of part: ReplayPlan.Part, in room: ReplayRoom) throws -> any StreamReplay {
        let source = part.chain.source
        guard !source.stream.isWAL else {
            let replay = WALReplay(part)
            replay.watch = TransactionWatch(part.base.base.tables)
            return replay
        }
        let reader = try SpaceReader(part.base.space, in: self.repository) { [progress] in
            try progress("loading \(source.space)", $0)
        }
        let replay = try GroupReplay(part, from: reader, in: room)
        switch replay.replay.machine {
        case let cache as CacheMachine: replay.watch = CountWatch(cache, shards: source.parts)
        case let bucket as FilesMachine: replay.watch = CountWatch(bucket)
        case let database as DatabaseMachine: replay.watch = TableWatch(database)
        default: break
        }
        return replay
    }

    /// What the old site has archived after another site's recovery.
    private func remainder(of archive: StoredArchive, in spaces: [SpacePeriods]) throws -> [ArchiveEvent] {
        guard let last = try self.repository.lastRecoveredBatch(of: archive.name), last < archive.lastBatch,
            let backup = archive.backups.last?.name.id
        else { return [] }
        let recovered = try self.repository.end(of: archive.name, from: 0, through: last)?.index.chains ?? []
        var changed: Set<StreamID> = []
        for name in try self.repository.batches(of: archive.name, from: last + 1) {
            for stretch in try self.repository.batch(name).stretches where !changed.contains(stretch.stream) {
                let kind = spaces.lazy.flatMap(\.chains).first { $0.source.stream == stretch.stream }?.source.kind
                if try stretch.hasClientWrites(kind: kind, key: HashKey(archive.founding.cluster)) {
                    changed.insert(stretch.stream)
                }
            }
        }
        // Nothing tells what a gap has held.
        for chain in spaces.flatMap(\.chains)
        where !recovered.contains(where: { $0.source.stream == chain.source.stream && $0.since == chain.since }) {
            changed.insert(chain.source.stream)
        }
        return spaces.filter { $0.chains.contains { changed.contains($0.source.stream) } }.map { space in
            let end = recovered.filter { $0.source.parent == space.parent && $0.state == .open }.map(\.until).min()
            let text =
                "lost: the old site may have later writes. Restore its last state with --id \(backup) --at latest --as NAME"
            var event = ArchiveEvent(.lost, at: ChangeMark(time: end ?? space.chains[0].since), text)
            event.space = space.name
            return event
        }
    }
}

extension Stretch {
    /// A node that starts adds entries too, and tests its primary.
    fileprivate func hasClientWrites(kind: SpaceKind?, key: HashKey) throws -> Bool {
        guard !self.stream.isWAL else {
            var reader = WALReader(self.body[...], at: self.from.index, segmentBytes: PostgresRebuild.segmentBytes)
            reader.readAll()
            return reader.commits > 0
        }
        guard kind != .postgres else { return false }
        var hasWrites = false
        for entry in try self.entries(key: key) {
            entry.forEachCommand { command in
                switch kind == .files ? try? FilesCommand(command) : nil {
                case .claim?, .settle?, .locate?, .place?, .whole?, .dismiss?, .pack?: break
                default: hasWrites = true
                }
            }
        }
        return hasWrites
    }
}
