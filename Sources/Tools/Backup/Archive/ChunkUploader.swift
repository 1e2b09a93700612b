package import Archiving
import BackupFormat
import Client
package import Files
import NodeCore
import Platform
import Replication
import Synchronization

/// Stores the chunks that the stretches of buckets name. It has a thread of its own, and gives each bucket a share of each wave, so a large
/// object delays no other space.
final class ChunkUploader: Sendable {
    enum Outcome {
        case stored, lost
    }

    /// After which a chunk that no node gives counts as lost.
    private static let patience = Nanoseconds.seconds(30)

    private struct Job {
        var end: StreamPosition
        var chunks: [ContentsID]
        var batch: UInt64
        var failingSince: UInt64?

        var outcome: Outcome? {
            if self.chunks.isEmpty { return .stored }
            return self.failingSince.map { monotonicNow() - $0 > ChunkUploader.patience } == true ? .lost : nil
        }
    }

    private let context: ArchiveContext
    private let jobs = Mutex<[StreamID: Job]>([:])
    private let added = Signal()
    /// Raised whenever chunks are stored.
    let progressed = Signal()
    /// Until the next chunk is stored.
    let failure = Mutex<String?>(nil)

    init(_ context: ArchiveContext) { self.context = context }

    func start() {
        self.context.keepRunning("archive chunks", failed: { reason in self.failure.withLock { $0 = reason } }) {
            try self.run()
        }
    }

    /// Works on these stretches from now on, and returns those that are finished.
    ///
    /// - Parameter batch: the number of the next one.
    func follow(_ stretches: [Stretch], key: HashKey, batch: UInt64) throws -> [(StreamID, Outcome)] {
        let known = self.jobs.withLock { $0.mapValues(\.end) }
        var new: [StreamID: Job] = [:]
        for stretch in stretches where known[stretch.stream] != stretch.to {
            new[stretch.stream] = Job(
                end: stretch.to, chunks: try Self.chunks(in: stretch.entries(key: key)), batch: batch)
        }
        let streams = Set(stretches.map(\.stream))
        defer { if !new.isEmpty { self.added.raise() } }
        return self.jobs.withLock { [new] jobs in
            jobs = jobs.filter { streams.contains($0.key) }.merging(new) { $1 }
            let finished = jobs.compactMap { stream, job in job.outcome.map { (stream, $0) } }
            for (stream, _) in finished { jobs[stream] = nil }
            return finished
        }
    }

    static func chunks(in entries: [Entry]) -> [ContentsID] {
        var chunks: Set<Chunk> = []
        for entry in entries {
            entry.forEachCommand { chunks.formUnion((try? FilesCommand($0))?.newChunks ?? []) }
        }
        return chunks.map(ContentsID.init)
    }

    private func run() throws {
        let links = try self.context.connect()
        let repository = try self.context.openTarget()
        while !self.context.isCancelled {
            let jobs = self.jobs.withLock { $0.filter { $0.value.outcome == nil } }
            if jobs.isEmpty { self.failure.withLock { $0 = nil } }
            if jobs.values.allSatisfy({ $0.failingSince != nil }) { self.added.wait(atMost: .milliseconds(500)) }
            links.refresh(expecting: self.context.nodes.up)
            try self.storeWave(of: jobs, links, repository)
        }
    }

    private func storeWave(of jobs: [StreamID: Job], _ links: NodeLinks, _ repository: Repository) throws {
        var turns: [(stream: StreamID, job: Job, id: ContentsID)] = []
        for turn in 0..<Wave.maxChunks {
            for (stream, job) in jobs.shuffled() where turn < job.chunks.count {
                turns.append((stream, job, job.chunks[turn]))
            }
        }
        var wave: [Repository.NewChunk] = []
        var fetched: [StreamID: Set<ContentsID>] = [:]
        var failing: Set<StreamID> = []
        for (stream, job, id) in Wave.split(turns, atMost: Wave.maxChunks, bytes: { Int($0.id.length) }).first ?? []
        where !failing.contains(stream) {
            guard let bytes = try? links.bytes(for: .contents(stream.group, id), preferring: self.context.node) else {
                failing.insert(stream)
                continue
            }
            wave.append((ChunkKey(id, of: stream.group), job.batch, bytes))
            fetched[stream, default: []].insert(id)
        }
        if !wave.isEmpty {
            try repository.store(chunks: wave, in: self.context.name, packsSmall: links.allHave(.histories))
            self.failure.withLock { $0 = nil }
        }
        self.jobs.withLock { [fetched, failing] current in
            for (stream, job) in jobs where current[stream]?.end == job.end {
                if let stored = fetched[stream] {
                    current[stream]?.chunks.removeAll(where: stored.contains)
                    current[stream]?.failingSince = nil
                } else if failing.contains(stream) {
                    current[stream]?.failingSince = job.failingSince ?? monotonicNow()
                }
            }
        }
        if !wave.isEmpty { self.progressed.raise() }
    }
}

extension ContentsID {
    package init(_ chunk: Chunk) { self.init(name: chunk.name.rawValue, length: chunk.length, check: chunk.check) }
}
