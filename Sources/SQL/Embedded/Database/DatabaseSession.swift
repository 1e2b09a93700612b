import Pages
import Replication
import SQLText

/// One client's transactions. Used by one thread at a time.
///
/// A transaction reads this node's copy, at a committed state, until it first writes. Then it waits for its turn and goes on
/// on top of all that was executed before it.
package final class DatabaseSession {
    package let database: Database
    let configure: (SQLiteConnection) throws -> Void
    private(set) var connection: SQLiteConnection?
    /// Of `connection`, where commits say which rows they change.
    private(set) var watcher: RowWatcher?
    /// Also where they do not.
    var watchesRows = false
    /// The one before, until the next has its temporary tables.
    private var former: SQLiteConnection?
    /// Connections opened so far: what was learned on one says nothing of the next.
    package private(set) var connections = 0
    /// Statements of `connection`, by their text.
    private var statements: [ExactText: SQLiteStatement] = [:]
    /// When `connection` last saw what was not committed.
    private var wroteIn: UInt64?
    /// When it last saw anything.
    private var lineage: UInt64 = 0
    var turn: Turn?
    /// The last schema that no conversion has frozen.
    var unfrozenSchema: SchemaIdentity?
    var draws = SequenceDraws()
    /// By the number of savepoints that were open.
    var drawsSinceSavepoint: [Int: SequenceDraws] = [:]
    /// The transaction has given a sequence a new value.
    package var hasSetSequence = false
    /// The connection's `definitions` when the turn began.
    private var definitionsBefore = 0
    /// Open savepoints, also those that SQLite knows nothing of, as the transaction has only read so far.
    private(set) var savepoints: [String] = []
    /// What the transaction reads, from its first statement on, where one state holds for all of it.
    private var pinned: Database.View?

    /// One state for the whole transaction (REPEATABLE READ and SERIALIZABLE), not the newest for each statement.
    package var isPinned = false
    /// Reads may see an older state, and need no other node.
    package var readsStale = false
    /// If false the session never gets a turn, without which no page is writable.
    package var mayWrite = true
    /// When to give up waiting for a turn.
    package var lockDeadline: () -> Deadline = { .never }
    package var isCancelled: () -> Bool = { false }
    package var isGone: @Sendable () -> Bool = { false }

    private static let maxStatements = 256

    /// - Parameter configure: adds functions to each connection that is opened.
    package init(_ database: Database, configure: @escaping (SQLiteConnection) throws -> Void = { _ in }) {
        self.database = database
        self.configure = configure
    }

    deinit {
        // No page can be read any more.
        if !self.draws.isEmpty { self.database.forfeitReservation() }
        self.draws = SequenceDraws()
        self.abandon()
    }

    package var isWriting: Bool { self.turn != nil }
    package var changes: Int { self.connection?.changes ?? 0 }
    /// Of the row that was inserted last. Set to 0 beforehand, it tells whether a statement inserted any.
    package var lastKey: Int64 {
        get { self.connection?.lastKey ?? 0 }
        set { self.connection?.lastKey = newValue }
    }

    /// While `body` runs, `SQLiteConnection.hasChanged` tells which of a table's rows it inserted or changed.
    package func noteChanges(of table: String, _ body: () throws -> Void) rethrows {
        guard let connection = self.connection else { return try body() }
        try connection.noteChanges(of: table, body)
    }

    /// From now on until the transaction's end it is known which rows of these tables change.
    package func watch(_ tables: [String]) {
        for table in tables where self.connection?.watched[table] == nil { self.connection?.watched[table] = [] }
    }

    package var isWatching: Bool { !(self.connection?.watched.isEmpty ?? true) }
    package func changedRows(of table: String) -> Set<Int64> { self.connection?.watched[table] ?? [] }

    // MARK: Statements

    /// Compiles a statement, for its columns and to run it. Cached. Nil where the text is empty.
    package func statement(_ text: String) throws -> SQLiteStatement? {
        if self.connection == nil { try self.show(self.database.latest) }
        if let statement = self.statements[exactly: text] { return statement }
        guard let statement = try self.connection!.prepare(text) else { return nil }
        if self.statements.count >= Self.maxStatements { self.statements = [:] }
        self.statements[exactly: text] = statement
        return statement
    }

    /// What each transaction runs while others wait for their turn is compiled once.
    private func run(_ text: String) throws {
        let statement = try self.statement(text)!
        defer { statement.reset() }
        _ = try statement.step()
    }

    /// Where tables have changed: SQLite compiles a statement anew only when it runs, and until then it tells the old columns.
    package func forgetStatements() { self.statements = [:] }

    /// Makes the newest committed state the one that is read, unless the transaction has one.
    ///
    /// No statement may be under way. Statements that were compiled before may be void after this: ask for them anew.
    package func beginReading() throws {
        if let turn = self.turn {
            guard self.database.stands(turn) else { throw DatabaseError.undone }
            return
        }
        if let pinned = self.pinned { return try self.show(pinned) }
        let view = try self.readsStale ? self.database.stale() : self.database.current()
        if self.isPinned { self.pinned = view }
        try self.show(view)
    }

    /// Makes statements compile for the tables as they are now, where no transaction has a state of its own. Other nodes are asked
    /// only where this one has not done so lately, as after a restart or a pause.
    package func lookAtSchema() throws {
        guard self.turn == nil, self.pinned == nil else { return }
        let isRecent = self.readsStale || self.database.staleness ?? .max < 100
        try self.show(isRecent ? self.database.latest : self.database.current())
    }

    /// For a session whose client is silent between two transactions: the state that it has seen last would keep its pages, in memory
    /// and on the disk, however old it is. The same holds as for `beginReading`.
    package func letGo() throws {
        guard let connection, connection.isAtRest, self.turn == nil, self.pinned == nil else { return }
        try self.show(self.database.latest)
    }

    /// Waits for this transaction's turn to write, if it does not have it. The same holds as for `beginReading`.
    /// - Parameter deadline: an earlier one than `lockDeadline`.
    package func beginWriting(until deadline: Deadline = .never) throws {
        guard self.mayWrite else { throw DatabaseError.denied }
        if let turn = self.turn {
            guard self.database.stands(turn) else { throw DatabaseError.undone }
            return
        }
        let turn = try self.database.enter(
            until: min(deadline, self.lockDeadline()), isCancelled: self.isCancelled, isGone: self.isGone)
        self.turn = turn
        if let pinned = self.pinned, !turn.isBased(on: pinned.state) { throw DatabaseError.undone }
        try self.open(for: turn.sight)
        self.wroteIn = turn.sight.generation
        if (turn.keepsRows || self.watchesRows) != (self.watcher != nil) {
            self.statements = [:]
            self.watcher = self.watcher == nil ? RowWatcher(self.connection!) : nil
        }
        try self.refuseIfFrozen(in: turn)
        if try self.skipForfeitedNumbers(in: turn) { return try self.beginWriting(until: deadline) }
        self.connection!.file.show(turn.pages, isWritable: true)
        self.watcher?.begin(savepoints: self.savepoints.count)
        try self.run("BEGIN IMMEDIATE")
        for depth in self.savepoints.indices { try self.connection!.run("SAVEPOINT s\(depth)") }
        self.definitionsBefore = self.connection!.definitions
    }

    /// Exchanges the text of a table's definition. The transaction has to be writing.
    package func redefine(_ table: String, as definition: String) throws {
        self.statements = [:]
        try self.connection!.redefine(table, as: definition)
    }

    /// See `SQLiteConnection.pretend`. The transaction has to be writing.
    package func pretend(_ definitions: [(table: String, definition: String)]) throws {
        self.statements = [:]
        try self.connection!.pretend(definitions)
    }

    package func stopPretending() {
        self.statements = [:]
        try? self.connection?.pretend([])
    }

    /// Whether the transaction could not commit now, because of a deferred foreign key.
    package var hasDeferredViolations: Bool { self.isWriting && self.connection?.hasDeferredViolations ?? false }

    /// See `SQLiteConnection.enforce`.
    package func enforce(triggers: Bool, foreignKeys: Bool) {
        self.connection?.enforce(triggers: triggers, foreignKeys: foreignKeys)
    }

    /// See `SQLiteConnection.reads`.
    package func reads(of view: String) -> [SQLiteConnection.Read] { self.connection?.reads(of: view) ?? [] }

    /// Runs VACUUM, which takes a turn of its own.
    /// - Returns: false, and nothing is done, where the database holds too much for that.
    package func vacuum() throws -> Bool {
        try self.beginWriting()
        guard self.connection!.file.usedBytes <= SQLiteConnection.maxVacuumedBytes else {
            try self.rollback()
            return false
        }
        try self.connection!.run("COMMIT")
        try self.connection!.vacuum()
        try self.connection!.run("BEGIN IMMEDIATE")
        try self.commit()
        return true
    }

    private func show(_ view: Database.View) throws {
        try self.open(for: view.sight)
        self.connection!.file.show(view.state.pages, isWritable: false)
    }

    /// SQLite trusts its cache where a counter in the first page is what it was. Of what was dropped the counters come
    /// again, with other pages: so a connection that saw any of it is closed.
    private func open(for sight: Database.Sight) throws {
        let isStale = self.wroteIn ?? sight.generation != sight.generation || self.lineage != sight.lineage
        if isStale, self.connection != nil { self.close() }
        self.lineage = sight.lineage
        guard self.connection == nil else { return }
        let file = PageFile { [unowned self] number, pages in
            try self.database.page(number, of: pages, isCancelled: self.isCancelled)
        }
        let connection = try SQLiteConnection(file)
        try self.configure(connection)
        if let former { try connection.takeTemporary(of: former) }
        self.former = nil
        connection.limit = { [unowned self] in self.isCancelled() }
        self.connection = connection
        self.connections += 1
    }

    /// A mistake that a simulation makes on purpose: the connection is taken to have seen nothing that may be dropped.
    package func trustConnection() { self.wroteIn = nil }

    private func close() {
        self.statements = [:]
        if let connection, !connection.isIdle { try? connection.run("ROLLBACK") }
        self.former = self.connection.take()
        self.wroteIn = nil
        self.watcher = nil
    }

    /// SQLite's number for the schema, which grows with each change. Nil within a transaction that may have changed it:
    /// `PRAGMA schema_version` tells there, and costs more.
    package var committedSchema: SQLValue? {
        self.ownSchema == nil ? self.connection?.file.schema.map { .integer(Int64($0)) } : nil
    }

    /// Another number after each change that the transaction may have made to the schema; nil: it has made none. SQLite's own
    /// number comes again after a rollback:
    ///
    /// 1. A transaction adds a column, under number 5, and runs an UPDATE. It is rolled back.
    /// 2. The next one adds the column with another type: under number 5. The UPDATE would run as it was translated before.
    package var ownSchema: Int? {
        guard self.turn != nil, let count = self.connection?.definitions else { return nil }
        return count == self.definitionsBefore ? nil : count
    }

    // MARK: Ends

    /// Returns once all that the transaction did, and all that it built on, is committed.
    package func commit() throws { try self.commit(saying: nil) }

    /// - Parameter rows: in the place of those that the watcher has.
    func commit(saying rows: KeptTransaction?) throws {
        guard let turn = self.turn else { return self.forget() }
        do {
            try self.run("COMMIT")
        } catch {
            // A deferred constraint: the transaction would stay open.
            try self.rollback()
            throw error
        }
        let mayHaveReset = self.hasSetSequence || self.ownSchema != nil
        let written = self.connection!.file.written
        self.forget()
        try self.database.end(turn, written: written, rows: rows ?? self.watcher?.end())
        if mayHaveReset { self.endReservation() }
    }

    /// As `commit`, of pages that SQLite did not write: its connection has others in its cache.
    func commit(_ written: [UInt32: Page]) throws {
        let turn = self.turn!
        self.close()
        self.forget()
        try self.database.end(turn, written: written)
    }

    /// Empties, in a transaction of its own, those tables that the statements drop and that have unreadable pages. Then they can
    /// be dropped.
    ///
    /// - Returns: false if there is none.
    package func emptyDamagedTables(droppedBy statements: [String]) throws -> Bool {
        try self.beginWriting()
        var roots: [UInt32] = []
        for text in statements where text.hasPrefix("DROP TABLE ") {
            guard let program = try self.connection!.prepare("EXPLAIN " + text) else { continue }
            while try program.step() {
                // The columns are address, opcode, and the operands: here the root page, a register, and the database.
                guard program[column: 1] == .text("Destroy"), program[column: 4] == .integer(0),
                    case .integer(let root) = program[column: 2]
                else { continue }
                roots.append(UInt32(root))
            }
        }
        guard let written = DamagedTrees.emptying(roots, in: self.pages) else {
            try self.rollback()
            return false
        }
        try self.commit(written)
        return true
    }

    /// What the connection reads.
    var pages: PageTable { self.connection!.file.pages }

    /// Nothing of the transaction takes effect. Returns once what it has read is committed: else its client would have seen
    /// what never was.
    package func rollback() throws {
        guard let turn = self.turn else { return self.forget() }
        let written = self.rollBackKeepingDraws(in: turn)
        self.forget()
        do {
            try self.database.end(turn, written: written, rows: written.isEmpty ? nil : self.watcher?.end())
        } catch {
            throw error == .unknown && !written.isEmpty ? DatabaseError.undone : error
        }
    }

    /// Ends the transaction without waiting for anything: nobody hears of it.
    package func abandon() {
        guard let turn = self.turn else { return self.forget() }
        let written = self.rollBackKeepingDraws(in: turn)
        self.forget()
        let rows = turn.keepsRows && !written.isEmpty ? self.watcher?.end().bytes : nil
        _ = try? self.database.leave(turn, written: written, rows: rows ?? [])
    }

    private func forget() {
        self.connection?.watched = [:]
        self.turn = nil
        self.draws = SequenceDraws()
        self.drawsSinceSavepoint = [:]
        self.hasSetSequence = false
        self.savepoints = []
        self.pinned = nil
    }

    // MARK: Savepoints

    /// SQLite knows it by its depth, as it ignores the case of names.
    package func savepoint(_ name: String) throws {
        if self.turn != nil {
            try self.connection!.run("SAVEPOINT s\(self.savepoints.count)")
            self.watcher?.savepoint()
        }
        self.savepoints.append(name)
    }

    /// - Returns: false where there is no such savepoint.
    package func release(_ name: String) throws -> Bool {
        guard let index = self.savepoints.lastIndex(where: { $0.isExactly(name) }) else { return false }
        if self.turn != nil {
            try self.connection!.run("RELEASE s\(index)")
            self.watcher?.release(index)
            self.mergeDraws(after: index)
        }
        self.savepoints.removeSubrange(index...)
        return true
    }

    /// - Returns: false where there is no such savepoint.
    package func rollback(to name: String) throws -> Bool {
        guard let index = self.savepoints.lastIndex(where: { $0.isExactly(name) }) else { return false }
        if let turn = self.turn {
            guard self.database.stands(turn) else { throw DatabaseError.undone }
            try self.connection!.run("ROLLBACK TO s\(index)")
            self.watcher?.rollback(to: index)
            // The savepoint stays, and another rollback to it has to keep them again.
            let draws = self.mergeDraws(after: index)
            self.drawsSinceSavepoint[index + 1] = draws
            try self.connection!.skip(draws.furthest)
        }
        self.savepoints.removeSubrange((index + 1)...)
        return true
    }

    package var hasSavepoints: Bool { !self.savepoints.isEmpty }
}
