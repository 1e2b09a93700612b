import Accounts
import AdminAPI
package import Archiving
package import Backup
package import BackupFormat
import Catalog
import Chunks
import Files
import Formats
import Glibc
import Journal
import Node
import NodeCore
import Platform
package import Replication
import StockPostgres

/// Makes the data directory of a cluster of one node, which has the spaces of a `ReplayPlan` as they were.
package final class PastCluster {
    package enum Purpose {
        /// It has only the plan's spaces, and no schedule. A damaged archive is an error.
        case reading
        /// The same, and every checkpoint is compared.
        case test
        /// It takes the old cluster's place. Where the archive is damaged, a space ends early.
        ///
        /// With a `history`, it has fenced that cluster, and goes on archiving there. Otherwise it has no schedule.
        case recovery(BackupTarget, history: Int?)

        var isRecovery: Bool { if case .recovery = self { true } else { false } }
        var isTest: Bool { if case .test = self { true } else { false } }
    }

    package struct SpaceEnd {
        package let name: String
        /// Of its shard that ends first.
        package var time: WallTime
    }

    /// A base of PostgreSQL is of no use without the WAL that was written while it was taken.
    package struct IncompleteBases: Error {
        package let causes: [StreamID: String]
    }

    /// Checkpoints are a minute apart while clients write.
    private static let comparedTime = Nanoseconds.seconds(90)
    private static let chunksPerPage = 4096
    /// `recover --from` names this many damaged objects of a bucket. `files check` names all.
    private static let namedObjects = 10

    package private(set) var node = NodeID(1)
    package private(set) var ends: [SpaceEnd] = []
    /// The latest of them, or the catalog's.
    package private(set) var moment = WallTime(nanoseconds: 0)
    /// The spaces that the catalog had, and that the archive cannot give.
    package private(set) var missing: [String] = []
    /// The spaces that were created after damage has ended the catalog.
    package private(set) var forgotten: [String] = []
    /// What damage to the archive has cost, as phrases.
    package private(set) var losses: [String] = []
    /// How many checkpoints have had the replicas' digest.
    package private(set) var compared = 0

    /// What is not as the cluster had it, as phrases.
    package var warnings: [String] {
        self.losses + self.missing.map { "the archive does not have '\($0)' at that moment" }
    }

    /// Why the result may not be exactly what was asked for, as phrases.
    package private(set) var caveats: [String]
    /// Those of the `losses` that leave objects unreadable.
    package private(set) var lostContents: [String] = []

    private let plan: ReplayPlan
    private let purpose: Purpose
    private let path: String
    private let repository: Repository
    private let progress: BackupProgress
    private var copies: [PostgresRebuild] = []

    /// - Parameter path: an empty directory. After an error it holds a part, which no node starts from.
    package convenience init(
        _ plan: ReplayPlan, for purpose: Purpose, at path: String, from repository: Repository,
        progress: @escaping BackupProgress
    ) throws {
        self.init(unmade: plan, for: purpose, at: path, from: repository, progress: progress)
        try Salvage.make(at: path, gather: self.gather, complete: self.complete)
    }

    private init(
        unmade plan: ReplayPlan, for purpose: Purpose, at path: String, from repository: Repository,
        progress: @escaping BackupProgress
    ) {
        self.plan = plan
        self.caveats = plan.caveats
        self.purpose = purpose
        self.path = path
        self.repository = repository
        self.progress = progress
    }

    /// Only replays, and makes no node's directory. PostgreSQL's files and WAL are verified, but not kept.
    static func replay(
        _ plan: ReplayPlan, at path: String, from repository: Repository, progress: @escaping BackupProgress
    ) throws -> (past: PastCluster, runs: [BatchWalk.Run], catalog: CatalogMachine) {
        let past = PastCluster(unmade: plan, for: .reading, at: path, from: repository, progress: progress)
        try Files.makeDirectory(path + "/snapshots")
        let room = try ReplayRoom(plan.archive.founding, in: path)
        defer { room.snapshots.close() }
        let (walk, catalog) = try past.replay { try past.load($0, in: room, keepsFiles: false) }
        try past.disableLifecycles(of: walk.runs)
        return (past, walk.runs, catalog)
    }

    // MARK: Replaying

    private func replay(loading load: (ReplayPlan.Part) throws -> any StreamReplay) throws -> (
        walk: BatchWalk, catalog: CatalogMachine
    ) {
        var walk = BatchWalk()
        for part in self.plan.parts { walk.add(part, try load(part)) }
        try walk.walk(self.plan.archive, in: self.repository) { [progress] in try progress("replaying", $0) }
        try self.account(for: walk)
        self.caveats += walk.runs.compactMap { $0.caveat(in: self.plan.archive.name) }

        guard let catalog = (walk.runs.first?.replay as? GroupReplay)?.replay.machine as? CatalogMachine else {
            throw BackupError("it has no catalog")
        }
        try self.compareSpaces(with: catalog, endsEarly: !walk.runs[0].isComplete)
        return (walk, catalog)
    }

    private func gather() throws -> Salvage.Heritage {
        let founding = self.plan.archive.founding
        let room = try ReplayRoom(founding, in: self.path)
        defer { room.snapshots.close() }
        let (walk, catalog) = try self.replay { try self.load($0, in: room) }
        let replays = walk.runs.compactMap { $0.replay as? GroupReplay }
        func isKnown(_ run: BatchWalk.Run) -> Bool { catalog.spaces[run.part.chain.source.stream.group] != nil }
        for run in walk.runs where !isKnown(run) { (run.replay as? WALReplay)?.copy?.discard() }
        try self.fillChunks(of: walk.runs.filter(isKnown), key: room.key)
        self.copies = walk.runs.filter(isKnown).compactMap { ($0.replay as? WALReplay)?.copy }
        self.compared = replays.reduce(0) { $0 + $1.compared }

        try self.disableLifecycles(of: walk.runs)
        var groups = try replays.map { try $0.finish() }
        if !groups.contains(where: { $0.group == .default }) { groups.append(RecoveredGroup(group: .default)) }
        let members = catalog.register.nodes.map(\.member)
        let lastRun = replays.map(\.replay.lastRun).max() ?? 0
        self.node = members.map(\.node).min() ?? self.node
        return Salvage.Heritage(
            cluster: founding.cluster, node: self.node, address: ("127.0.0.1", 7100 + Int(self.node.rawValue) % 50_000),
            strategy: founding.strategy, runs: members.map { ($0, lastRun) }, groups: groups)
    }

    private func load(_ part: ReplayPlan.Part, in room: ReplayRoom, keepsFiles: Bool = true) throws -> any StreamReplay
    {
        let name = part.chain.source.space
        do {
            let reader = try SpaceReader(part.base.space, in: self.repository) { [progress] in
                try progress("loading \(name)", $0)
            }
            guard !part.chain.source.stream.isWAL else {
                let replay = WALReplay(part)
                guard keepsFiles else {
                    while try reader.next() != nil {}
                    return replay
                }
                replay.copy = try PostgresRebuild(part.base.base, in: self.path, read: reader.read)
                if !self.purpose.isRecovery {
                    try replay.copy?.requirePrograms(in: getenv("KINTSUGI_POSTGRES_BIN").map { String(cString: $0) })
                }
                return replay
            }
            let replay = try GroupReplay(part, from: reader, in: room)
            let end = (part.limit ?? part.chain.until).nanoseconds
            replay.comparison =
                self.purpose.isTest ? .always : .from(WallTime(nanoseconds: end - min(end, Self.comparedTime)))
            return replay
        } catch {
            let isDamage = (error as? BackupError)?.isDamage == true
            let advice = isDamage ? ". With --id, an earlier backup can take its place" : ""
            throw BackupError(
                "loading '\(name)' from backup \(part.backup.name.id): \(error)\(advice)", isDamage: isDamage)
        }
    }

    private func account(for walk: BatchWalk) throws {
        let cause = walk.damage?.description ?? "a batch is missing"
        for (_, runs) in Dictionary(grouping: walk.runs, by: \.part.chain.source.parent).sorted(by: { $0.key < $1.key })
        {
            let source = runs[0].part.chain.source
            // A supervised space's own log only says who its primary is.
            let time = (runs.filter(\.part.chain.source.stream.isWAL).map(\.moment).min() ?? runs.map(\.moment).min())!
            self.moment = max(self.moment, time)
            if source.stream != .system { self.ends.append(SpaceEnd(name: source.space, time: time)) }
            guard let end = runs.filter({ !$0.isComplete }).map(\.moment).min() else { continue }
            self.losses.append("\(cause), so '\(source.space)' can be replayed only up to \(timestamp(end))")
        }
        guard self.purpose.isRecovery || self.losses.isEmpty else {
            throw BackupError(self.losses.joined(separator: "; "))
        }
        var causes: [StreamID: String] = [:]
        for run in walk.runs where !run.isComplete {
            let base = run.part.base.base
            if base.stream.isWAL, run.reached <= base.time { causes[base.stream] = cause }
        }
        guard causes.isEmpty else { throw IncompleteBases(causes: causes) }
    }

    /// The catalog's end and a space's can differ by a moment.
    private func compareSpaces(with catalog: CatalogMachine, endsEarly: Bool) throws {
        let known = catalog.spaces.spaces.filter { !$0.isHidden && !$0.isStaged }
        for space in self.plan.spaces where !known.contains(where: { $0.group.id == space.parent }) {
            guard self.plan.isWhole else {
                throw BackupError(
                    "'\(space.name)' did not exist together with the others: restore it by itself, or with --at")
            }
            self.ends.removeAll { $0.name == space.name }
            if endsEarly { self.forgotten.append(space.name) }
        }
        guard self.plan.isWhole else { return }
        self.missing = known.filter { space in !self.plan.spaces.contains { $0.parent == space.group.id } }.map(\.name)
        self.missing += Set(self.forgotten).subtracting(self.missing).sorted()
    }

    /// The node's clock runs on, so the rules would delete the objects that the moment was chosen for.
    private func disableLifecycles(of runs: [BatchWalk.Run]) throws {
        for run in runs where !self.purpose.isRecovery || run.part.limit != nil {
            guard try (run.replay as? GroupReplay)?.disableLifecycle() == true, self.purpose.isRecovery else {
                continue
            }
            self.caveats.append("the lifecycle rules of '\(run.part.chain.source.space)' come back disabled")
        }
    }

    private func fillChunks(of runs: [BatchWalk.Run], key: HashKey) throws {
        let buckets = try runs.compactMap { run in
            let replay = run.replay as? GroupReplay
            let wanted = try replay?.prepareBucket(keeping: self.plan.prefix)
            return (replay?.replay.machine as? FilesMachine).map {
                (source: run.part.chain.source, machine: $0, wanted: wanted)
            }
        }
        guard !buckets.isEmpty else { return }
        var stored = try StoredChunks(of: self.plan.archive.name, in: self.repository)
        let filler = try ChunkFiller(in: self.path + "/chunks", key: key)
        for (source, machine, wanted) in buckets {
            var lost: [Chunk] = []
            /// Returns those that have no sound copy.
            func fill(_ chunks: [Chunk]) throws -> [Chunk] {
                try stored.load(chunks.map { ChunkKey(ContentsID($0), of: source.stream.group) }) { at, bytes in
                    if try !filler.add(chunks[at], bytes, to: source.stream.group) { lost.append(chunks[at]) }
                    try self.progress("loading \(source.space)", bytes.count)
                }.map { chunks[$0] }
            }
            var lacking: [Chunk] = []
            var after: UInt64 = 0
            while after < .max {
                let page = machine.chunkPage(after: after, limit: Self.chunksPerPage)
                lacking += try fill(page.named.filter { wanted?.contains($0.name) ?? true })
                after = page.through
            }
            // A sweep may have moved them to other packs meanwhile.
            var before = Int.max
            while !lacking.isEmpty, lacking.count < before {
                before = lacking.count
                stored = try StoredChunks(of: self.plan.archive.name, in: self.repository)
                lacking = try fill(lacking)
            }
            lost += lacking
            guard !lost.isEmpty else { continue }
            self.lostContents.append(
                "\(lost.count) chunks of '\(source.space)' are missing or corrupt in the archive, with parts of \(try Self.owners(of: lost, in: machine))"
            )
        }
        self.losses += self.lostContents
        try filler.finish()
    }

    private static func owners(of chunks: [Chunk], in bucket: FilesMachine) throws -> String {
        var keys: Set<String> = []
        var position: ContentPosition? = ContentPosition()
        while let start = position, keys.count <= Self.namedObjects {
            var call = Call()
            let query = FilesQuery.owners(of: chunks.prefix(Self.namedObjects).map(\.name), from: start, limit: 1000)
            _ = query.encoded.withUnsafeBytes { bucket.read($0, &call) }
            guard case .owners(let parts, let next) = try FilesReply(call.reply) else { break }
            keys.formUnion(parts.map { String(decoding: $0.key, as: UTF8.self).debugDescription })
            position = next
        }
        guard !keys.isEmpty else { return "unfinished uploads" }
        let rest = max(keys.count, chunks.count) > Self.namedObjects ? " (`kintsugi files check` names all)" : ""
        return keys.sorted().prefix(Self.namedObjects).joined(separator: ", ") + rest
    }

    // MARK: The catalog

    private func complete(_ draft: inout Salvage.Draft) throws {
        for copy in self.copies { try copy.complete(&draft, isDurable: self.purpose.isRecovery) }
        let master = self.plan.parts[0].backup.bases.masterKey
        let catalog = try CatalogSalvage(
            draft, strategy: self.plan.archive.founding.strategy, founders: self.plan.archive.founding.founders,
            derivedMasterKey: S3Key(id: master.access_key, secret: master.secret_key))
        var commands = [CatalogCommand.backups(self.record(after: catalog.backups))]
        for space in catalog.spaces where !space.isHidden && space.group.id != .default && !draft.has(space.group.id) {
            // The node would wait for its other replicas for ever.
            commands += [.protect(name: space.name, isOn: false), .drop(name: space.name)]
        }
        let end = self.ends.map(\.time).min() ?? self.moment
        try catalog.complete(
            &draft, loss: "recovered from the archive: writes after \(timestamp(end)) may be missing", then: commands)
    }

    /// The old schedule's target may not be the one that was read: a cluster that is made of a copy must not write to the
    /// original. A temporary node writes to neither.
    private func record(after old: BackupRecord) -> BackupRecord {
        guard case .recovery(let target, let history) = self.purpose else { return BackupRecord(version: old.version) }
        var status = BackupStatus()
        guard let history else {
            status.lineage = .random(in: 0 ... .max)
            return BackupRecord(version: old.version, status: AdminJSON.encode(status))
        }
        status.schedule = BackupStatus(version: old.version, json: old.status).schedule
        status.schedule?.since = secondsSince1970()
        status.schedule?.target = target.location
        status.schedule?.tls_ca = nil
        status.history = history
        status.lineage = BackupStatus(version: old.version, json: old.status).lineage
        return BackupRecord(version: old.version, status: AdminJSON.encode(status), secrets: AdminJSON.encode(target))
    }
}
