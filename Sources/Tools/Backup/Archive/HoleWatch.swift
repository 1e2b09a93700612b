import AdminAPI
import Archiving
import BackupFormat
import Platform
import Replication
import Synchronization

/// Keeps the status from listing moments that damage has cost. It audits after each base, and when another audit has left a note.
struct HoleWatch {
    /// More than the usual interval between bases has. The daily test lists all.
    private static let depth = ArchiveAudit.Depth.names(ofLast: 10_000)
    private static let interval = Nanoseconds.seconds(5)

    let context: ArchiveContext
    let progress: ArchiveProgress

    /// Returns when it is cancelled.
    func run() throws {
        let repository = try self.context.openTarget()
        var audited: (bases: [WallTime], notes: [ClosedRange<UInt64>]) = ([], [])
        while !self.context.isCancelled {
            let bases = (self.progress.value.bases ?? []).map(\.time).sorted()
            let notes = try repository.damageNotes(of: self.context.name)
            if (bases, notes) != audited {
                try self.audit(repository, hasNewDamage: !notes.allSatisfy(audited.notes.contains))
            }
            audited = (bases, notes)
            self.context.pause(Self.interval)
        }
    }

    private func audit(_ repository: Repository, hasNewDamage: Bool) throws {
        var test = BackupStatus.Attempt(
            node: self.context.node, target: self.context.schedule.target, started: secondsSince1970())
        let archive = try StoredArchive.all(in: repository).first { $0.name == self.context.name }
        let holes = try archive.map { try ArchiveAudit($0, in: repository).holes(by: Self.depth) } ?? []
        self.progress.state.withLock { $0.holes = holes }
        guard let hole = holes.last(where: { $0.until == nil }) ?? holes.first else { return }
        let needsBase = hasNewDamage && hole.until == nil
        test.error = hole.description
        test.ended = secondsSince1970()
        try self.context.connect().cluster.changeStatus { stored in
            stored.schedule == self.context.schedule && (needsBase || !stored.needsRepair)
                ? .report(stored.verified(by: test)) : nil
        }
    }
}
