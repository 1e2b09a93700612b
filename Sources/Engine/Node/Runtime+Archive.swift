import AdminAPI
import Catalog
import NodeCore
import Replication

/// What the continuous archive requires of every node.
extension Runtime {
    /// Less than a command waits for its answer.
    private static let patienceForArchive = Nanoseconds.seconds(8)

    /// At each tick, and before the node first serves.
    func followArchive() {
        let status = self.backupStatus
        let since = status.archivedUntil.map { WallTime(nanoseconds: min($0, .max / 1_000_000) * 1_000_000) }
        // A node that is starting takes no clients anyway, and has to reach its spaces to finish that.
        let demand = ArchiveDemand(keepsSince: since, isFenced: status.fenced == true && self.hasServed)
        guard demand != self.core.archive else { return }
        self.begin()
        self.core.archive = demand
        self.followOutage()
        self.scheduleTurn()
    }

    /// So that the drop can be undone.
    ///
    /// - Parameter group: no other space of that name is dropped.
    func dropOnceArchived(
        _ name: String, group: GroupID? = nil, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        self.awaitArchive(of: self.droppable([name])) { isArchived in
            guard !isArchived else { return self.change(group.map { .dropGroup($0) } ?? .drop(name: name), answer) }
            let reason = """
                the archive lacks the last writes to '\(name)', so nothing is dropped: see `kintsugi backup status`, or give \
                them up with `kintsugi space drop \(name) --force`
                """
            answer(.failure(SpaceRefusal(.refused, reason)))
        }
    }

    /// A restore may be urgent, so it goes on if the archive does not catch up. The uploader records that as a gap.
    func swapOnceArchived(_ staged: [String], _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void) {
        let replaced = self.core.spaces.filter { $0.isStaged && staged.contains($0.name) }.map(\.lastingName)
        self.awaitArchive(of: self.droppable(replaced)) { _ in self.change(.swap(staged: staged), answer) }
    }

    /// The archive ends the old database's period under its name at the swap.
    func convertOnceArchived(
        _ staged: String, keptAs keptName: String, _ answer: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        let replaced = self.core.spaces.filter { $0.isStaged && $0.name == staged }.map(\.lastingName)
        self.awaitArchive(of: self.core.spaces.filter { replaced.contains($0.name) }) { _ in
            self.change(.convert(staged: staged, keptAs: keptName), answer)
        }
    }

    private func droppable(_ names: [String]) -> [Space] {
        self.core.spaces.filter { names.contains($0.name) && !$0.isProtected && $0.group.id != .default }
    }

    /// Waits until it has the last writes of those of the spaces that it follows.
    func awaitArchive(of wanted: [Space], _ done: @escaping (Bool) -> Void) {
        var status = self.backupStatus
        let spaces = wanted.filter { !$0.isHidden && !$0.isStaged && status.schedule?.covers($0.name) == true }
        guard status.isContinuous, !spaces.isEmpty else { return done(true) }

        let now = Clock.wall.milliseconds
        status.awaited_ms = now
        let record = BackupRecord(
            version: status.version, status: AdminJSON.encode(status), secrets: self.core.backups.secrets)
        // If another change comes first, the uploader's next regular report ends the wait.
        self.write(CatalogCommand.backups(record).encoded(), to: .system) { _ in }
        let isArchived = { spaces.allSatisfy { self.backupStatus.hasArchived($0.name, until: now) } }
        self.when(isArchived, atMost: Self.patienceForArchive, done)
    }
}

extension BackupStatus.Schedule {
    fileprivate func covers(_ space: String) -> Bool {
        self.spaces?.contains(space) != false && self.exclude?.contains(space) != true
    }
}

extension BackupStatus {
    fileprivate func hasArchived(_ name: String, until time: UInt64) -> Bool {
        guard let archive else { return !self.isContinuous }
        guard let space = archive.spaces.last(where: { $0.name == name && $0.state != .dropped }) else {
            return archive.more_spaces != nil && archive.complete_until_ms ?? 0 >= time
        }
        return space.state == .archiving && space.periods.last?.until_ms ?? 0 >= time
    }
}
