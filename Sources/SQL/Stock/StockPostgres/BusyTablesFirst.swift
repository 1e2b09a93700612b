import Locking
import Logging
import PostgresMessages
import PostgresRelay

/// Lets a dump give up its locks on the tables that an application keeps truncating or altering, and keep its snapshot.
///
/// 1. The dump's session locks the quiet tables, sets a savepoint, and locks the busy ones. Then it takes its snapshot.
/// 2. `pg_dump` reads the schema.
/// 3. Before its first `COPY`, the node copies the busy tables to a `DumpSpool`, at the speed of the disk.
/// 4. A rollback to the savepoint releases their locks, and those on views and sequences. The snapshot stays.
/// 5. The spool answers when `pg_dump` asks for a busy table, so the dump has the usual format.
final class BusyTablesFirst: @unchecked Sendable {
    // @unchecked: after `resume`, only the session's thread uses the spool.

    private let session: DumpSession
    private let space: PostgresSpace
    private let progress: @Sendable () -> Void
    /// As the snapshot has them.
    private let tables: [DumpTable]
    private let busyTables: [DumpTable]
    private var hasCopyBegun = false
    private var spool: DumpSpool?
    /// Whether `pg_dump` has yet to be given a table whose lock is released.
    private let owesTables = Locked(false)

    /// Takes the session's locks and its snapshot.
    ///
    /// - Parameter quiet: all other tables count as busy.
    init(
        in session: DumpSession, of space: PostgresSpace, quiet: Set<DumpTable>, _ keepWaiting: KeepWaiting,
        progress: @escaping @Sendable () -> Void
    ) throws {
        let listed = try DumpTable.all(in: session.observer)
        let kept = listed.filter { !$0.isPartitioned && (quiet.contains($0) || !$0.canBeSpooled) }
        let keptSet = Set(kept)
        try session.lock(kept, waitingSeconds: Archive.secondsForLock, keepWaiting)
        try session.run("SAVEPOINT busy", keepWaiting)
        try session.lock(listed.filter { !keptSet.contains($0) }, waitingSeconds: Archive.secondsForLock, keepWaiting)
        self.tables = try session.run(DumpTable.query, keepWaiting).compactMap(DumpTable.init)
        self.busyTables = self.tables.filter { !$0.isPartitioned && !keptSet.contains($0) }
        self.session = session
        self.space = space
        self.progress = progress
    }

    /// Lets `pg_dump` go on.
    func resume(while isWanted: @escaping @Sendable () -> Bool) throws {
        try self.session.resume(while: isWanted) { request in
            do { return try self.answer(request, isWanted) } catch {
                self.space.logger.notice("a dump has failed", metadata: ["reason": "\(error)"])
                throw error
            }
        }
    }

    /// After `pg_dump` has ended. If it has read a busy table from the server, it may have found that empty.
    func checkSpoolWasUsed() throws {
        guard !self.owesTables.value else { throw Failure("pg_dump has not asked for a table in the expected way") }
    }

    /// Returns false if the request is for the server.
    private func answer(_ request: PostgresMessage, _ keepWaiting: KeepWaiting) throws -> Bool {
        if !self.hasCopyBegun, request.kind == "Q", request.body.starts(with: "COPY ".utf8) {
            self.hasCopyBegun = true
            try self.session.checkAreUnchanged(self.tables)
            try self.releaseBusyTables(keepWaiting)
        }
        guard let spool else { return false }
        let isAnswered = try spool.answer(request, to: self.session.tool, keepWaiting)
        self.owesTables.quietly { $0 = !spool.isEmpty }
        if spool.isEmpty { self.spool = nil }
        return isAnswered
    }

    /// The dump keeps all its locks if one of those tables cannot be spooled.
    private func releaseBusyTables(_ keepWaiting: KeepWaiting) throws {
        guard self.busyTables.allSatisfy(\.canBeSpooled) else { return }
        let spool = try DumpSpool(in: self.space.directory)
        for table in self.busyTables {
            guard try spool.add(table, from: self.session.server, keepWaiting, progress: self.progress) else { return }
        }
        try self.session.run("ROLLBACK TO SAVEPOINT busy", keepWaiting)
        self.spool = spool
    }
}
