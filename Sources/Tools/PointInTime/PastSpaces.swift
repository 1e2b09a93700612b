import Accounts
package import AdminAPI
import Archiving
package import Backup
package import BackupFormat
import Cache
import Catalog
import Chunks
import Files
import Node
import NodeCore
import Pages
import Platform
import PostgresFailover
package import Replication

/// The spaces of a `ReplayPlan` as they were, in the form in which a restore installs them. No node serves them.
package struct PastSpaces {
    private static let chunksPerPage = 4096

    package private(set) var spaces: [ReplayedSpace] = []
    /// The names of those that only a `TemporaryNode` can give.
    package private(set) var others: [String] = []
    package let users: UserExport
    package let ends: [PastCluster.SpaceEnd]
    /// As `PastCluster` has them.
    package let warnings: [String]
    package let caveats: [String]

    /// - Parameter kinds: those that are wanted. The others are not replayed.
    package init(
        _ plan: ReplayPlan, ofKinds kinds: Set<SpaceKind>, from repository: Repository, in scratch: Scratch,
        progress: @escaping BackupProgress
    ) throws {
        func watched(_ activity: String, _ bytes: Int) throws {
            try scratch.checkRoom()
            try progress(activity, bytes)
        }
        var wanted = plan
        wanted.parts.removeAll { $0.chain.source.kind.map(kinds.contains) == false }
        try wanted.checkMemory(for: .reading)
        let snapshots = wanted.parts.filter { !$0.chain.source.stream.isWAL }
        try scratch.checkRoom(for: snapshots.reduce(0) { $0 + $1.base.space.bytes })
        wanted = try EventSearch.aligningShards(of: wanted, in: repository, scratch: scratch, progress: progress)
        let path = scratch.path + "/replay"
        try Files.makeDirectory(path)
        defer { Scratch.remove(path) }
        let (past, runs, catalog) = try PastCluster.replay(wanted, at: path, from: repository, progress: watched)

        let master = plan.parts[0].backup.bases.masterKey
        let table = catalog.accounts.table
        self.users = UserExport(
            table, masterKey: table.masterKey ?? S3Key(id: master.access_key, secret: master.secret_key))
        self.warnings = past.warnings
        self.caveats = past.caveats
        let known = catalog.spaces.spaces.filter { !$0.isStaged }
        for space in known where plan.spaces.contains(where: { $0.parent == space.group.id }) {
            let own = runs.filter { $0.part.chain.source.parent == space.group.id }
            let builder = Builder(space: space, runs: own, plan: plan, repository: repository, scratch: scratch)
            if let replayed = try builder.build(parts: catalog.spaces.parts(of: space).count, progress: watched) {
                self.spaces.append(replayed)
            } else {
                self.others.append(space.name)
            }
        }
        let names = self.spaces.map(\.definition.name)
        self.ends = past.ends.filter { names.contains($0.name) }
    }

    /// Describes one space by its replays.
    private struct Builder {
        let space: Space
        let runs: [BatchWalk.Run]
        let plan: ReplayPlan
        let repository: Repository
        let scratch: Scratch

        /// In the order of their slots.
        private var machines: [any StateMachine] {
            self.runs.sorted { $0.part.chain.source.stream < $1.part.chain.source.stream }
                .compactMap { ($0.replay as? GroupReplay)?.replay.machine }
        }

        /// Nil if it cannot be installed as it is.
        func build(parts: Int, progress: BackupProgress) throws -> ReplayedSpace? {
            switch self.space.kind {
            case .cache: self.cache(shards: parts)
            case .files: try self.bucket(progress)
            case .postgres: self.postgres()
            case .database: self.database()
            }
        }

        private func cache(shards count: Int) -> ReplayedSpace? {
            let shards = self.machines.compactMap { $0 as? CacheMachine }
            guard shards.count == count else { return nil }
            let definition = self.space.definition(with: self.space.settings(parts: count, spread: nil))
            return ReplayedSpace(definition, .cache(shards: shards), bytes: shards.reduce(0) { $0 + $1.usedMemory })
        }

        /// Its pages stay readable after the replay's directory is deleted, because their file is open.
        private func database() -> ReplayedSpace? {
            guard let machine = self.machines.first as? DatabaseMachine else { return nil }
            let pages = machine.state.pages
            let contents = ReplayedSpace.Contents.database(pageCount: pages.count) { number in
                let page = try pages.page(number)
                return withExtendedLifetime(page) { Array(page.buffer) }
            }
            let definition = self.space.definition(with: self.space.settings(parts: 1, spread: nil))
            return ReplayedSpace(definition, contents, bytes: machine.size)
        }

        private func postgres() -> ReplayedSpace? {
            guard let record = (self.machines.first as? FailoverMachine)?.record, record.specification != nil,
                let wal = self.runs.first(where: \.part.chain.source.stream.isWAL)
            else { return nil }
            var definition = self.space.definition(with: record.settings)
            definition.settings.origin = PostgresOrigin(of: wal).text
            return ReplayedSpace(definition, .postgres, bytes: wal.part.base.space.bytes)
        }

        /// A temporary node tells which objects a lost chunk costs, and gives the others.
        private func bucket(_ progress: BackupProgress) throws -> ReplayedSpace? {
            guard let machine = self.machines.first as? FilesMachine,
                let spool = try self.spoolChunks(of: machine, progress)
            else { return nil }
            let bucket = ReplayedBucket(machine, readChunk: spool.read)
            let definition = self.space.definition(with: self.space.settings(parts: 1, spread: machine.spread))
            return ReplayedSpace(definition, .bucket(bucket), bytes: try bucket.size().bytes)
        }

        /// Nil if one has no sound copy.
        private func spoolChunks(of machine: FilesMachine, _ progress: BackupProgress) throws -> ChunkSpool? {
            let spool = try ChunkSpool(in: self.scratch.path, key: HashKey(self.plan.archive.founding.cluster))
            let stored = try StoredChunks(of: self.plan.archive.name, in: self.repository)
            var isWhole = true
            var after: UInt64 = 0
            while after < .max, isWhole {
                let page = machine.chunkPage(after: after, limit: PastSpaces.chunksPerPage)
                let keys = page.named.map { ChunkKey(ContentsID($0), of: self.space.group.id) }
                let lacking = try stored.load(keys) { at, bytes in
                    if try !spool.add(page.named[at], bytes) { isWhole = false }
                    try progress("loading \(self.space.name)", bytes.count)
                }
                if !lacking.isEmpty { isWhole = false }
                after = page.through
            }
            return isWhole ? spool : nil
        }
    }
}
