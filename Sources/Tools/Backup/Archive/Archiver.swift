import AdminAPI
import Archiving
import BackupFormat
import Catalog
import Logging
import Platform
import Replication
import Synchronization

/// Keeps the continuous archive while its node leads the catalog, and reports there how far it has come. Its threads are clients
/// like any other, so a target that hangs holds up nothing else.
final class Archiver {
    private static let reportInterval = Uploader.heartbeat - .seconds(1)
    /// A call to the target that has taken so long is reported, although it may still succeed.
    private static let silenceLimit = 3 * Uploader.heartbeat

    /// One that the next attempt mends, as after a failover, is not reported.
    private static let patienceForFailure = Nanoseconds.seconds(3)

    let context: ArchiveContext
    private let progress = ArchiveProgress()
    private let chunks: ChunkUploader
    private let cluster: ClusterClient
    private let logger: Logger
    private var reported: (status: ArchiveStatus, at: UInt64)?
    private var lastBatch: (number: UInt64?, at: UInt64)

    init(_ context: ArchiveContext, reportingTo cluster: ClusterClient, logger: Logger) {
        let progress = self.progress
        let chunks = ChunkUploader(context)
        self.context = context
        self.chunks = chunks
        self.cluster = cluster
        self.logger = logger
        self.lastBatch = (nil, context.host.now)
        chunks.start()
        context.keepRunning(
            "archive",
            failed: { reason in progress.state.withLock { $0.failure = (reason, $0.failure?.since ?? context.host.now) }
            }
        ) {
            var uploader = try BatchUploader(context, progress, chunks)
            try uploader.run()
        }
        context.keepRunning("archive bases", failed: { reason in progress.state.withLock { $0.baseFailure = reason } })
        {
            var bases = try ExtraBases(context, progress)
            try bases.run()
        }
        // The uploader reports a target that fails.
        context.keepRunning("archive holes", failed: { _ in }) {
            try HoleWatch(context: context, progress: progress).run()
        }
    }

    deinit { self.context.cancel() }

    /// - Parameter current: by this node's copy of the catalog.
    func reportIfDue(_ current: BackupStatus) throws {
        let state = self.progress.value
        try self.record(state.gaps)
        guard let status = self.status(state, after: current.archive) else { return }
        let isFenceNews = state.isFenced && current.fenced != true
        guard isFenceNews || self.isDue(status, awaited: current.awaited_ms) else { return }
        if status.error != self.reported?.status.error {
            if let error = status.error {
                self.logger.error("the archive fails", metadata: ["reason": "\(error)"])
            } else {
                self.logger.notice("the archive works again")
            }
        }
        try self.cluster.changeStatus { [schedule = self.context.schedule] stored in
            guard stored.schedule == schedule else { return nil }
            var changed = stored
            changed.archive = status
            if state.isFenced { changed.fenced = true }
            return .report(changed)
        }
        self.reported = (status, self.context.host.now)
    }

    private func isDue(_ status: ArchiveStatus, awaited: UInt64?) -> Bool {
        guard let (last, time) = self.reported else { return true }
        guard status != last else { return false }
        let isAwaited = last.keepsWaiting(since: awaited, at: realTime() / 1_000_000)
        let hasNews = status.error != last.error || status.spaces.map(\.state) != last.spaces.map(\.state)
        return isAwaited || hasNews || self.context.host.now - time >= Self.reportInterval
    }

    /// Nil while there is nothing to say. What this uploader does not know yet stays as its predecessor has reported it.
    private func status(_ state: ArchiveProgress.State, after previous: ArchiveStatus?) -> ArchiveStatus? {
        if state.batch != self.lastBatch.number { self.lastBatch = (state.batch, self.context.host.now) }
        let isSilent = self.context.host.now - self.lastBatch.at > Self.silenceLimit
        var status = previous ?? ArchiveStatus(node: self.context.node)
        status.node = self.context.node
        let failure = state.failure.flatMap {
            self.context.host.now - $0.since > Self.patienceForFailure ? $0.reason : nil
        }
        status.error = failure ?? (isSilent ? "the target is slow or does not answer" : nil)
        status.error = status.error ?? self.chunks.failure.withLock { $0 } ?? state.baseFailure
        status.error = status.error.map { String(decoding: $0.utf8.prefix(500), as: UTF8.self) }
        guard let index = state.index, let bases = state.bases else { return status.error == nil ? nil : status }
        status.batch = state.batch
        status.describe(index, bases: bases, holes: state.holes)
        return status
    }

    /// A chain without a base could not have been restored anyway.
    private func record(_ gaps: [Chain]) throws {
        guard !gaps.isEmpty, let bases = self.progress.value.bases else { return }
        let costly = gaps.filter { chain in bases.contains { $0.starts(chain) } }
        let actions = Dictionary(grouping: costly, by: \.source.space).sorted { $0.key < $1.key }.map { name, chains in
            "\(name) cannot be restored to moments after \(timestamp(chains.map(\.until).min()!)), until it has a new base"
        }
        if !actions.isEmpty { _ = try self.cluster.ask(.backup(.note(.gap, actions: actions)), for: BackupStatus.self) }
        self.progress.state.withLock { $0.gaps.removeFirst(gaps.count) }
    }
}
