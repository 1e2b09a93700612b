import AdminAPI
import Archiving
import BackupFormat
import Client
import Files
import Platform
import Replication

/// One backup of bases. A stream that cannot be read is named in the manifest, and does not cost the others.
struct BaseJob {
    /// The backup is incomplete if the base of one shard or database fails this often.
    private static let maxAttempts = 3
    /// For a checkpoint of a large cache, and for PostgreSQL's.
    private static let preparationTime = Nanoseconds.seconds(600)
    private static let patienceForLeader = Nanoseconds.seconds(5)
    private static let pagesPerPiece = 32 << 10
    private static let chunksPerPage: UInt32 = 4096

    private let context: ArchiveContext
    private let links: NodeLinks
    private let repository: Repository
    private let progress: (Int) -> Void
    /// It reads back all that it would share, and stores again what is corrupt.
    private let distrustsTarget: Bool

    init(_ context: ArchiveContext, progress: @escaping (Int) -> Void = { _ in }) throws {
        self.context = context
        self.links = try context.connect()
        self.repository = try context.openTarget()
        self.progress = progress
        self.distrustsTarget = context.status.needsRepair
    }

    /// Takes a base of every stream. The uploader has to have begun, so that each base lies within its chain.
    func runRegular() throws -> Manifest {
        let deadline = self.context.host.now + .seconds(30)
        while self.context.host.now < deadline, !self.context.isCancelled {
            let archive = self.context.status.archive
            if let error = archive?.error, archive?.batch == nil { throw BackupError(error) }
            if let batch = archive?.batch, let end = try self.repository.end(of: self.context.name, from: batch) {
                let chains = end.index.chains.filter { $0.state == .open }
                return try self.run(chains, suffix: BackupName.baseSuffix, after: end.batch)
            }
            self.context.pause(.milliseconds(200))
        }
        throw BackupError("the archive has stored no batch")
    }

    func prune(by policy: RetentionPolicy) throws {
        try self.repository.prune(
            self.context.name.series + BackupName.baseSuffix, of: self.context.name, by: policy,
            at: self.context.host.date)
    }

    /// - Parameter batch: one that is stored already.
    func run(_ chains: [Chain], suffix: String, after batch: UInt64) throws -> Manifest {
        let firstBatch = Uploader.firstBatch(ofBaseBefore: batch + 1)
        let founding = try self.links.cluster.retrying {
            try self.links.ask(.founding, at: self.context.node, for: Founding.self)
        }
        let masterKey = try self.links.cluster.ask(.files(.environment), for: FilesEnvironment.self)
        return try BackupWriter.write(
            to: self.repository, series: self.context.name.series + suffix, cluster: "\(founding.cluster)",
            started: self.context.host.date, nonce: .random(in: 0 ... .max), isFull: suffix == BackupName.extraSuffix,
            checksAll: self.distrustsTarget
        ) { backup in
            // Listed after the backup's marker is stored, which keeps a sweep from deleting them.
            let hasBuckets = chains.contains { $0.source.kind == .files }
            let stored = hasBuckets ? try StoredChunks(of: self.context.name, in: self.repository) : nil
            for chain in chains { try self.saveOrGiveUp(chain, to: backup, Chunks(stored: stored, batch: firstBatch)) }
            backup.add(
                Manifest.Bases(
                    history: self.context.name.recoveries, firstBatch: firstBatch, finished: realTime(),
                    founding: founding.encoded, masterKey: masterKey))
        }
    }

    private struct Chunks {
        var stored: StoredChunks?
        var batch: UInt64
    }

    private func saveOrGiveUp(_ chain: Chain, to backup: BackupWriter, _ chunks: Chunks) throws {
        let source = chain.source
        let definition = SpaceDefinition(
            name: source.partName, kind: KindName(source.kind.map { "\($0)" } ?? ""), settings: SpaceSettings())
        var pace = Pace(bytesPerSecond: self.context.schedule.max_rate)
        func advance(by bytes: Int) throws {
            guard !self.context.isCancelled else { throw BackupScheduler.cancellation }
            self.progress(bytes)
            pace.wait(after: bytes)
        }
        for attempt in 1...Self.maxAttempts {
            do {
                self.links.refresh(expecting: self.context.nodes.up)
                return try backup.add(definition, progress: advance) { writer in
                    if source.kind == .files { try self.saveChunks(of: source.stream.group, chunks, writer, advance) }
                    writer.describe(
                        try source.stream.isWAL
                            ? self.copyFiles(of: chain, writer) : self.copySnapshot(of: chain, writer))
                }
            } catch let error as ClientError {
                guard !self.context.isCancelled else { throw BackupScheduler.cancellation }
                guard !self.isDropped(source.stream) else { return }
                if attempt == Self.maxAttempts { return backup.addMissing(definition.name, reason: error.description) }
                self.context.pause(.milliseconds(500))
            }
        }
    }

    /// False in doubt.
    private func isDropped(_ stream: StreamID) -> Bool {
        (try? self.links.ask(.sources(followed: [stream]), at: self.context.node, for: SourceList.self))?.dropped == [
            stream
        ]
    }

    // MARK: Snapshots

    private func copySnapshot(of chain: Chain, _ writer: SpaceWriter) throws -> Base {
        let stream = chain.source.stream
        let (node, end) = try self.leader(of: stream)
        let loan = try self.borrow(stream.group, holding: max(end.index, chain.tip.index), from: node)
        try writer.endChunkList(before: loan.head)
        var isPages = false
        while case let piece = try self.links.ask(.read(loan: loan.number), at: node, for: LoanPiece.self),
            !piece.bytes.isEmpty
        {
            if piece.isPages != isPages { try writer.cut() }
            isPages = piece.isPages
            if isPages {
                try writer.write(piece.bytes[...], inPiecesOf: Self.pagesPerPiece)
            } else {
                try writer.write(piece.bytes[...])
            }
        }
        let mark = loan.head.mark
        return Base(
            of: stream, chain: chain.since, time: mark.time,
            position: StreamPosition(index: mark.index, hash: mark.hash))
    }

    /// The leader can ask for a checkpoint at once.
    private func leader(of stream: StreamID) throws(ClientError) -> (node: Int, end: StreamPosition) {
        let request = ArchiveRequest.stretches([StreamQuestion(stream, after: nil)], ofLeader: true)
        let deadline = self.context.host.now + Self.patienceForLeader
        repeat {
            for node in self.links.nodes(preferring: self.context.node).filter(self.context.nodes.up.contains) {
                if let end = try? self.links.ask(request, at: node, for: [StreamAnswer].self).first?.stretch?.to {
                    return (node, end)
                }
            }
            self.context.pause(.milliseconds(200))
        } while self.context.host.now < deadline && !self.context.isCancelled && !self.isDropped(stream)
        throw ClientError(description: "it has no leader")
    }

    private func borrow(_ group: GroupID, holding index: LogIndex, from node: Int) throws -> SnapshotLoan {
        let began = self.context.host.now
        var checked = began
        while self.context.host.now - began < Self.preparationTime, !self.context.isCancelled {
            if let loan = try self.links.ask(.borrow(group, holding: index), at: node, for: SnapshotLoan?.self) {
                return loan
            }
            self.context.pause(.milliseconds(50))
            guard self.context.host.now - checked > Self.patienceForLeader else { continue }
            _ = try self.leader(of: StreamID(group))
            checked = self.context.host.now
        }
        throw ClientError(description: "its checkpoint does not end")
    }

    // MARK: Chunks

    /// Stores those that have names now, before the snapshot is taken. Any other that the snapshot names comes with an entry.
    private func saveChunks(of group: GroupID, _ chunks: Chunks, _ writer: SpaceWriter, _ advance: (Int) throws -> Void)
        throws
    {
        var after: UInt64 = 0
        while after < .max {
            let page = try self.chunkPage(of: group, after: after, limit: Self.chunksPerPage)
            let ids = page.named.map(ContentsID.init)
            try writer.write(chunkList: ids)
            let keys = ids.map { ChunkKey($0, of: group) }
            var lacking = keys.indices.filter { chunks.stored?.contains(keys[$0]) != true }
            if self.distrustsTarget, let stored = chunks.stored {
                lacking = try stored.load(keys) { try advance($1.count) }
            }
            for wave in Wave.split(lacking, atMost: Wave.maxChunks, bytes: { Int(ids[$0].length) }) {
                var fetched: [Repository.NewChunk] = []
                for at in wave {
                    if let bytes = try self.fetch(ids[at], of: group, writer) {
                        fetched.append((keys[at], chunks.batch, bytes))
                    }
                    try advance(Int(ids[at].length))
                }
                try self.repository.store(
                    chunks: fetched, in: self.context.name, packsSmall: self.links.allHave(.histories))
            }
            after = page.through
        }
    }

    /// Nil if no node has it. The base then lacks it, unless it has just been deleted.
    private func fetch(_ id: ContentsID, of group: GroupID, _ writer: SpaceWriter) throws -> [UInt8]? {
        if let bytes = try? self.links.bytes(for: .contents(group, id), preferring: self.context.node) { return bytes }
        let isNamed = try self.chunkPage(of: group, after: id.name - 1, limit: 1).named.first.map(ContentsID.init) == id
        if isNamed { try writer.omit("chunk \(String(id.name, radix: 16))") }
        return nil
    }

    private func chunkPage(of group: GroupID, after: UInt64, limit: UInt32) throws -> ChunkPage {
        let query = FilesQuery.chunks(after: after, limit: limit).encoded
        guard
            case .chunks(let page) = try FilesReply(
                self.links.bytes(for: .query(group, query), preferring: self.context.node))
        else { throw ClientError(description: "the bucket does not list its chunks") }
        return page
    }

    // MARK: PostgreSQL

    private func copyFiles(of chain: Chain, _ writer: SpaceWriter) throws -> Base {
        self.links.cluster.refresh()
        let client = try PostgresContents(cluster: self.links.cluster, name: chain.source.space)
            .connect(Int(Self.preparationTime / 1_000_000))
        // The last message describes the base.
        var last: ArraySlice<UInt8> = []
        try Impatience.with({ [context] in context.isCancelled ? "\(BackupScheduler.cancellation)" : nil }) {
            try client.copyOut("BASE") { message in
                try writer.write(last)
                last = message
            }
        }
        var base = try Base(encoded: Array(last))
        guard base.stream == chain.source.stream else { throw ClientError(description: "it was replaced") }
        base.chain = chain.since
        return base
    }
}

extension Source {
    /// Different for each stream of a space.
    var partName: String {
        guard self.parts > 1 else { return self.space }
        return "\(self.space)/\(self.stream.isWAL ? "files" : self.slots.map { "slot-\($0.lowerBound)" } ?? "log")"
    }
}
