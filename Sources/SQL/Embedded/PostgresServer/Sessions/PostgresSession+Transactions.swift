import Database
import Pages
import Platform
import PostgresLanguage
import SQLText

/// A commit failed after SQLite had made it in the session's own tables.
struct TemporaryTablesLost: Error {
    var reason: DatabaseError
}

/// Where transactions begin and end, and what holds for one.
extension PostgresSession {
    /// What the session had at a savepoint, beside what SQLite keeps.
    struct Savepoint {
        let name: String
        let settings: Settings
        let settingsAfter: SettingsAfter?
        let unsaid: [Notices.Notice]
        let cursors: Set<ExactText>
        let channels: Set<ExactText>
        let constraintModes: ConstraintModes
    }

    /// What no rollback takes back, as it was before a request that may run again. Else the second run would find the statement
    /// that the first has prepared, fetch the rows after those, and have each lock twice.
    struct Outset {
        var statements: [ExactText: Prepared] = [:]
        var portals: [ExactText: Portal] = [:]
        var cursors: [ExactText: Cursor] = [:]
        var locks: [AdvisoryLocks.Hold: HeldLock] = [:]
    }

    var outset: Outset {
        Outset(statements: self.statements, portals: self.portals, cursors: self.cursors, locks: self.locks)
    }

    /// Nothing took effect, and nobody has heard anything: the request may run again as if for the first time.
    func goBack(to outset: Outset) {
        self.block = .idle
        self.out.truncate(to: 0)
        self.statements = outset.statements
        self.portals = outset.portals
        self.cursors = outset.cursors
        for hold in Array(self.locks.keys) { self.locks[hold]!.session = outset.locks[hold]?.session ?? 0 }
        self.endLocks()
    }

    func beginUnit() {
        guard self.block == .idle else { return }
        self.block = .implicit
        self.facts.beganAt = Functions.clock()
        self.sql.isPinned = self.settings.isPinned
    }

    func endImplicit() throws {
        try self.endTemporaryTables()
        try self.commit()
        self.block = .idle
        self.endTransaction(isCommit: true)
    }

    /// A crash is blamed on the whole transaction, since every COMMIT has the same text.
    private func commit() throws {
        guard self.sql.isWriting else { return try self.checkAndCommit() }
        let identity = withUnsafeBytes(of: self.transactionHash.littleEndian) { Array($0) }
        try Sender.acting(for: self.watch.sender(of: identity)) {
            try self.watch.run("commit", identity, self.checkAndCommit)
        }
    }

    private func checkAndCommit() throws {
        try self.checkUniqueness(isEnd: true)
        do { try self.sql.commit() } catch let reason as DatabaseError where !self.temporary.isEmpty {
            throw TemporaryTablesLost(reason: reason)
        }
    }

    /// `ON COMMIT` of those that the transaction may have changed.
    private func endTemporaryTables() throws {
        guard self.sql.isWriting, !self.temporary.isEmpty else { return }
        for (name, end) in try self.currentSchema().1.temporary where end != .keep {
            try self.end(name, end)
            if end == .drop { self.temporary.remove(name) }
        }
    }

    func discard(_ what: Statement.Discarded) throws {
        if what != .temporary { self.facts.drawn = DrawnNumbers() }
        if what != .sequences, !self.temporary.isEmpty {
            for name in try self.currentSchema().1.temporary.keys { try self.end(name, .drop) }
            // Else a rollback may bring them back.
            if !self.sql.isWriting { self.temporary = [] }
        }
        guard what == .all else { return }
        self.statements = [:]
        self.cursors = [:]
        self.listenOnly(to: [])
        self.unlockAll()
        self.resetSettings()
    }

    private func end(_ table: String, _ end: Schema.TemporaryEnd) throws {
        let name = "temp.\(SQLText.quoted(table))"
        let kind = try self.currentSchema().1.tables[table]?.isView ?? false ? "VIEW" : "TABLE"
        let statement = try self.sql.statement(end == .drop ? "DROP \(kind) IF EXISTS \(name)" : "DELETE FROM \(name)")
        while try statement?.step() ?? false {}
        statement?.reset()
    }

    /// After an error.
    /// - Returns: what the client is to hear: where what the transaction has read never was, its error means nothing.
    func fail(_ error: any Error) -> any Error {
        guard self.block != .failed else { return error }
        var error = (error as? SQLiteError)?.cause ?? error
        let keepsSavepoints = self.block == .open && self.sql.hasSavepoints && !(error is DatabaseError)
        if !keepsSavepoints {
            do { try self.sql.rollback() } catch let other { error = other }
        }
        self.block = self.block == .open ? .failed : .idle
        if !keepsSavepoints { self.endTransaction(isCommit: false) }
        return error
    }

    func transaction(_ statement: Statement) throws {
        var tag = statement.tag
        switch statement.action {
        case .begin(let characteristics):
            if self.block == .open { self.notice("25001", "there is already a transaction in progress") }
            self.beginUnit()
            self.block = .open
            try self.characterize(characteristics, ofSession: false)
        case .commit:
            switch self.block {
            case .idle, .implicit:
                self.notice("25P01", "there is no transaction in progress")
                if self.block == .implicit { try self.endImplicit() }
            case .open:
                try self.endTemporaryTables()
                self.block = .idle
                try self.commit()
                self.endTransaction(isCommit: true)
            case .failed:
                tag = "ROLLBACK"
                self.block = .idle
                self.endTransaction(isCommit: false)
                try self.sql.rollback()
            }
            self.isPastReturn = true
        case .rollback:
            if self.block == .idle || self.block == .implicit {
                self.notice("25P01", "there is no transaction in progress")
            }
            self.block = .idle
            self.endTransaction(isCommit: false)
            try self.sql.rollback()
            self.isPastReturn = true
        case .savepoint(let name):
            try self.requireBlock("SAVEPOINT")
            guard self.savepoints.count < 50_000 else {
                throw PostgresError(
                    "53400", "a transaction has 50,000 savepoints at most", hint: "RELEASE SAVEPOINT ends one.")
            }
            try self.sql.savepoint(name)
            self.savepoints.append(
                Savepoint(
                    name: name, settings: self.settings, settingsAfter: self.settingsAfter, unsaid: self.unsaid,
                    cursors: Set(self.cursors.keys), channels: self.channels.pending,
                    constraintModes: self.constraintModes))
        case .release(let name):
            try self.requireBlock("RELEASE SAVEPOINT")
            guard let at = self.savepoints.lastIndex(where: { $0.name.isExactly(name) }), try self.sql.release(name)
            else {
                throw Self.noSavepoint(name)
            }
            self.savepoints.removeSubrange(at...)
        case .rollbackTo(let name):
            try self.requireBlock("ROLLBACK TO SAVEPOINT")
            guard let at = self.savepoints.lastIndex(where: { $0.name.isExactly(name) }),
                try self.sql.rollback(to: name)
            else {
                throw Self.noSavepoint(name)
            }
            self.savepoints.removeSubrange((at + 1)...)
            let saved = self.savepoints[at]
            self.settingsAfter = saved.settingsAfter
            self.unsaid = saved.unsaid
            self.channels.pending = saved.channels
            self.constraintModes = saved.constraintModes
            self.loadedModes?.modes = nil
            self.cursors = self.cursors.filter { saved.cursors.contains($0.key) }
            self.take(saved.settings)
            self.block = .open
        default: break
        }
        self.complete(tag)
    }

    /// Until the transaction's end, or by default from now on.
    func characterize(_ characteristics: Statement.Characteristics, ofSession: Bool) throws {
        let prefix = ofSession ? "default_transaction_" : "transaction_"
        if let isolation = characteristics.isolation {
            try self.change(prefix + "isolation", to: isolation, isLocal: !ofSession)
        }
        if let isReadOnly = characteristics.isReadOnly {
            try self.change(prefix + "read_only", to: isReadOnly ? "on" : "off", isLocal: !ofSession)
        }
        if !ofSession { self.sql.isPinned = self.settings.isPinned }
    }

    func requireWritable(_ tag: String) throws {
        guard self.settings.isReadOnly else { return }
        let word = tag.hasPrefix("INSERT") ? "INSERT" : tag
        throw PostgresError("25006", "cannot execute \(word) in a read-only transaction")
    }

    private func requireBlock(_ what: String) throws {
        guard self.block == .open || self.block == .failed else {
            throw PostgresError("25P01", "\(what) can only be used in transaction blocks")
        }
    }

    private static func noSavepoint(_ name: String) -> PostgresError {
        PostgresError("3B001", "savepoint \"\(name)\" does not exist")
    }
}
