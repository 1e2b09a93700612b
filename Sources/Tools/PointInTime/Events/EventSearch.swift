import Archiving
package import Backup
package import BackupFormat
import Cache
import Files
import Journal
import NodeCore
import Pages
import Platform
package import Replication

/// Replays an archive from a moment on, and notes what looks like a mistake.
package struct EventSearch {
    /// The shards of a cache apply one command within this time.
    private static let shardSpread = Nanoseconds.seconds(2)

    package private(set) var events: [ArchiveEvent] = []
    /// What could not be searched, as phrases.
    package private(set) var failures: [String] = []

    private let names: [String]
    private let since: WallTime
    private let target: BackupTarget
    private let repository: Repository
    private let scratch: Scratch
    private let progress: BackupProgress

    /// - Parameter names: of spaces; empty for all.
    package init(
        of names: [String], since: WallTime, in target: BackupTarget, scratch: Scratch,
        progress: @escaping BackupProgress
    ) throws {
        self.names = names
        self.since = since
        self.target = target
        self.repository = try target.open()
        self.scratch = scratch
        self.progress = { activity, bytes in
            try scratch.checkRoom()
            try progress(activity, bytes)
        }
    }

    package mutating func search(_ archive: StoredArchive) throws {
        let spaces = archive.namedSpaces.filter { self.names.isEmpty || self.names.contains($0.name) }
        let parts = spaces.flatMap(\.chains).compactMap { self.part(of: $0, in: archive) }
        var found = spaces.compactMap(Self.drop)
        for round in rounds(
            of: parts, bytes: \.base.space.bytes, clashes: { $0.chain.source.stream == $1.chain.source.stream })
        {
            let outcome = try self.target.whileReading(Array(Set(round.map(\.backup.name)))) {
                try self.replay(round, of: archive)
            }
            found += outcome.events
            self.failures += outcome.failures
        }
        found = Self.merged(found) + (try self.remainder(of: archive, in: spaces))
        self.events = (self.events + found.filter { $0.time >= self.since }).sorted { $0.time < $1.time }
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
    private static func drop(of space: SpacePeriods) -> ArchiveEvent? {
        guard space.isDropped, let end = space.periods.last?.upperBound else { return nil }
        var event = ArchiveEvent(.droppedSpace, at: end, "the space was dropped or replaced")
        event.space = space.name
        return event
    }

    private func replay(_ parts: [ReplayPlan.Part], of archive: StoredArchive) throws -> (
        events: [ArchiveEvent], failures: [String]
    ) {
        let path = self.scratch.path + "/node"
        try Files.makeDirectory(path)
        defer { Scratch.remove(path) }
        let room = try ReplayRoom(archive.founding, in: path)
        defer { room.snapshots.close() }
        var walk = BatchWalk()
        for part in parts { walk.add(part, try self.watchedReplay(of: part, in: room)) }
        try walk.walk(archive, in: self.repository) { try self.progress("searching", $0) }

        let events = walk.runs.flatMap { run in
            ((run.replay as? GroupReplay)?.watch?.finish() ?? (run.replay as? WALReplay)?.watch?.finish() ?? []).map {
                event in
                var event = event
                event.space = run.part.chain.source.space
                return event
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

    /// The same event in several shards becomes one, with the time of the first.
    private static func merged(_ events: [ArchiveEvent]) -> [ArchiveEvent] {
        var merged: [ArchiveEvent] = []
        for event in events.sorted(by: { $0.time < $1.time }) {
            let recent = merged.indices.reversed().prefix {
                event.time.nanoseconds - merged[$0].time.nanoseconds <= Self.shardSpread
            }
            let same = recent.first {
                (merged[$0].space, merged[$0].kind, merged[$0].text) == (event.space, event.kind, event.text)
            }
            if let same, let count = event.count {
                merged[same].count? += count
            } else {
                merged.append(event)
            }
        }
        return merged
    }

    /// What the old site has archived after another site's recovery.
    private func remainder(of archive: StoredArchive, in spaces: [SpacePeriods]) throws -> [ArchiveEvent] {
        guard let last = try self.repository.lastRecoveredBatch(of: archive.name), last < archive.lastBatch,
            let backup = archive.backups.last?.name.id
        else { return [] }
        let recovered = try self.repository.end(of: archive.name, from: 0, through: last)?.index.chains ?? []
        var changed: Set<StreamID> = []
        for name in try self.repository.batches(of: archive.name, from: last + 1) {
            changed.formUnion(try self.repository.batch(name).stretches.map(\.stream))
        }
        return spaces.filter { $0.chains.contains { changed.contains($0.source.stream) } }.map { space in
            let end = recovered.filter { $0.source.parent == space.parent && $0.state == .open }.map(\.until).min()
            let text =
                "the old site went on after the recovery: restore its last state with --id \(backup) --at latest --as NAME"
            var event = ArchiveEvent(.lost, at: end ?? space.chains[0].since, text)
            event.space = space.name
            return event
        }
    }
}
