import AdminAPI
import Archiving
import BackupFormat
import Platform
import Replication
import Synchronization

/// Keeps track of the target's bases, and takes one at once for each chain that has none: that of a new space, or after a gap.
struct ExtraBases {
    /// In which it notices that somebody else has deleted a backup.
    private static let listingInterval = Nanoseconds.seconds(10)
    private static let longestPause = Nanoseconds.seconds(60)

    private let context: ArchiveContext
    private let progress: ArchiveProgress
    private let repository: Repository
    private var known: [BackupName: [Base]] = [:]
    /// The schedule's latest backup when the bases were listed.
    private var listed: (after: String?, at: UInt64)?

    init(_ context: ArchiveContext, _ progress: ArchiveProgress) throws {
        self.context = context
        self.progress = progress
        self.repository = try context.openTarget()
    }

    /// Returns when it is cancelled.
    mutating func run() throws {
        var pause = Nanoseconds.seconds(1)
        while !self.context.isCancelled {
            self.context.pause(.milliseconds(250))
            let status = self.context.status
            if self.listed.map({ $0.after != status.last_written || monotonicNow() - $0.at > Self.listingInterval })
                ?? true
            {
                try self.list(after: status.last_written)
            }
            let state = self.progress.value
            let bases = Dictionary(grouping: state.bases ?? [], by: \.stream)
            let needy = (state.index?.chains ?? []).filter { chain in
                chain.state == .open && bases[chain.source.stream]?.contains { $0.starts(chain) } != true
            }
            // The schedule's first backup takes them all.
            let isFirstOver = status.last_written != nil || status.last_failure != nil
            guard let batch = state.batch, !needy.isEmpty, isFirstOver else {
                self.progress.state.withLock { $0.baseFailure = nil }
                continue
            }
            let failure = self.take(needy, after: batch)
            try self.list(after: status.last_written)
            self.progress.state.withLock { $0.baseFailure = failure }
            if failure != nil { self.context.pause(pause) }
            pause = failure == nil ? .seconds(1) : min(2 * pause, Self.longestPause)
        }
    }

    /// Returns why not all of them have a base now.
    private func take(_ chains: [Chain], after batch: UInt64) -> String? {
        do {
            let manifest = try BaseJob(self.context).run(chains, suffix: BackupName.extraSuffix, after: batch)
            return manifest.missing == nil ? nil : manifest.shortfall
        } catch { return "taking a base: \(error)" }
    }

    private mutating func list(after latest: String?) throws {
        let archive = self.context.name
        var known: [BackupName: [Base]] = [:]
        for name in try self.repository.backups()
        where name.isBase && name.isFinished && BackupName.stem(of: name.series) == archive.series {
            if let bases = self.known[name] {
                known[name] = bases
            } else if let backup = try BaseBackup(name, in: self.repository) {
                known[name] = backup.archive == archive ? backup.parts.map { Base($0.base) } : []
            }
        }
        if let horizon = try self.repository.horizon(of: archive) {
            self.progress.state.withLock { $0.horizon = horizon }
        }
        self.known = known
        self.listed = (latest, monotonicNow())
        self.progress.state.withLock { [known] in $0.bases = Array(known.values.joined()) }
    }
}

extension Base {
    /// Without the names of tables, which only events need.
    fileprivate init(_ base: Base) {
        self.init(of: base.stream, chain: base.chain, time: base.time, position: base.position)
    }
}
