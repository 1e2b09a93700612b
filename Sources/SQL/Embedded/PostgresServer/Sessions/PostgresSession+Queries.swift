import Accounts
import Authentication
import Database
import Pages
import Platform
import PostgresLanguage
import Replication
import SQLText

typealias ColumnOrigin = (table: Int32, column: Int16)

/// A statement that was translated, and the schema that it was translated with.
final class Prepared {
    let text: String
    /// As the client gave them.
    let types: [Int: PostgresType]
    let statement: Statement
    let version: SchemaVersion
    /// Of its result, with their types.
    let columns: [(name: String, type: PostgresType)]
    let parameterCount: Int
    /// For each column that shows a stored one: its table and its number there.
    var origins: [ColumnOrigin?] = []

    init(
        text: String, types: [Int: PostgresType], statement: Statement, version: SchemaVersion,
        columns: [(name: String, type: PostgresType)], parameterCount: Int
    ) {
        self.text = text
        self.types = types
        self.statement = statement
        self.version = version
        self.columns = columns
        self.parameterCount = parameterCount
    }

    func parameter(_ number: Int) -> PostgresType { self.statement.parameters[number] ?? .text }
}

extension PostgresSession {
    // MARK: Simple query

    /// One message with one statement or many. Those outside BEGIN and COMMIT are one transaction.
    func simpleQuery(_ text: String) throws {
        self.cancellation.clear()
        self.portals[exactly: ""] = nil
        let (wasIdle, outset) = (self.block == .idle, self.outset)
        let giveUp = Deadline.after(milliseconds: 20_000)
        while true {
            do {
                try self.watchStatement("query", Self.identity(of: text.utf8)) { try self.runText(text) }
                if self.block == .implicit {
                    do { try self.endImplicit() } catch {
                        // Nobody is told that it was done.
                        self.out.truncate(to: min(self.lastTag, self.out.count))
                        throw error
                    }
                }
                break
            } catch let error as ClientStream.Closed {
                throw error
            } catch {
                let error = self.fail(error)
                if wasIdle, !self.isPastReturn, error as? DatabaseError == .undone, .now < giveUp {
                    self.goBack(to: outset)
                    continue
                }
                try self.tell(error)
                break
            }
        }
        if self.block == .idle { self.portals = [:] }
        try self.ready()
    }

    /// What recognizes a statement or its parameters when they are sent again: their ends, and their length.
    static func identity(of bytes: some BidirectionalCollection<UInt8>) -> [UInt8] {
        guard bytes.count > 4096 else { return Array(bytes) }
        return Array(bytes.prefix(2048)) + Array(bytes.suffix(2048)) + Array("\(bytes.count)".utf8)
    }

    /// Runs a statement, and counts it towards what recognizes its transaction.
    func watchStatement(_ name: StaticString, _ identity: [UInt8], _ body: () throws -> Void) throws {
        self.transactionHash = Fingerprint(of: identity, in: self.block == .idle ? 0 : self.transactionHash).hash
        try self.watch.run(name, identity, body)
    }

    private func runText(_ text: String) throws {
        var isEmpty = true
        for part in try self.onLargeStack(text, { try PostgresLanguage.split(text) }) {
            guard let prepared = try self.prepare(part) else { continue }
            isEmpty = false
            try self.execute(prepared, [], describes: true)
        }
        if isEmpty { self.out.message("I") }
    }

    /// The parser's stack grows with the text: a long one gets a thread of its own.
    func onLargeStack<Result>(_ text: String, _ body: @escaping () throws -> Result) throws -> Result {
        guard text.utf8.count > 8 << 10 else { return try body() }
        return try runOnLargeStack(bytes: 1 << 30, RequestWatch.handOver(body))
    }

    // MARK: Statements

    private static var aborted: PostgresError {
        PostgresError("25P02", "current transaction is aborted, commands ignored until end of transaction block")
    }

    func prepare(_ text: String, types: [Int: PostgresType] = [:]) throws -> Prepared? {
        if types.isEmpty, let known = self.translations[exactly: text], known.version == (try? self.schemaVersion()) {
            return known
        }
        do {
            return try self.translate(text, types)
        } catch {
            // What it names may be gone with the transaction.
            if self.block == .failed, PostgresError(error).code != "42601" { throw Self.aborted }
            // What is missing here may have been made at another node just now.
            guard !self.sql.isWriting, self.block != .failed else { throw error }
            let version = self.schema?.version
            try self.sql.beginReading()
            guard try self.schemaVersion() != version else { throw error }
            return try self.translate(text, types)
        }
    }

    /// For tables as they are now. Its parameters keep the types that its client was told: the four bytes of an integer would
    /// pass for a `real` too.
    func renew(_ prepared: Prepared) throws -> Prepared? {
        guard let renewed = try self.prepare(prepared.text, types: prepared.types) else { return nil }
        let changed = prepared.statement.parameters.filter { renewed.parameter($0.key).oid != $0.value.oid }
        guard !changed.isEmpty else { return renewed }
        let told = changed.compactMapValues { PostgresType(oid: $0.oid) }
        return try self.prepare(prepared.text, types: prepared.types.merging(told) { given, _ in given })
    }

    private func translate(_ text: String, _ types: [Int: PostgresType]) throws -> Prepared? {
        let (version, schema) = try self.currentSchema()
        let (outer, cancellation) = (self.statementEnd, self.cancellation)
        let end = min(outer, self.settings.statementDeadline)
        self.statementEnd = end
        defer {
            self.isTimedOut = .now >= end && !cancellation.isCancelled
            self.statementEnd = outer
        }
        let translated = try self.onLargeStack(text) {
            try PostgresLanguage.translate(text, schema, types: types, in: self.settings.zone.zone) {
                cancellation.isCancelled || .now >= end
            }
        }
        guard var statement = translated else { return nil }
        if case .native(let error) = statement.action {
            // PostgreSQL's grammar refuses it. Where SQLite's takes it, it is SQLite's.
            guard let own = try? self.sql.statement(text), own.isAll(of: text) else { throw error }
            let words = leadingWords(of: text)
            // The session would not know what became of its transaction.
            guard !words.isEmpty, !["COMMIT", "END", "ROLLBACK", "SAVEPOINT", "RELEASE"].contains(words[0]) else {
                throw error
            }
            statement.action = .run(writes: !own.isReadOnly)
            statement.countsRows = own.columnCount > 0 || ["INSERT", "REPLACE", "UPDATE", "DELETE"].contains(words[0])
            // Clients read a word and a number where rows are counted.
            statement.tag =
                switch words[0] {
                case "INSERT", "REPLACE": "INSERT 0"
                case "UPDATE", "DELETE": words[0]
                default: own.columnCount > 0 ? "SELECT" : words.joined(separator: " ")
                }
            statement.columns = nil
        }
        var columns = (statement.columns ?? []).map { (name: $0.name, type: $0.type ?? .text) }
        var parameterCount = statement.parameterCount
        var origins: [ColumnOrigin?] = []
        if case .run(let writes) = statement.action, let last = statement.sql.last {
            let known = statement.columns
            let changesRows =
                statement.table != nil && statement.countsRows && statement.sql.count == 1
                && statement.redefinitions.isEmpty
            if known == nil || known!.contains(where: { $0.type == nil }) || !writes || changesRows {
                // Compiled before it runs, so that a mistake is told at once; and so that `prepare` learns of a table that this
                // node does not know yet, without which parameters have no types.
                guard let own = try self.compile(last, of: statement) else { return nil }
                let names = known?.count == own.columnCount ? known : nil
                columns = (0..<own.columnCount).map { index in
                    let type = names?[index].type ?? own.declaredType(index).map { PostgresType(declaration: $0) }
                    return (names?[index].name ?? own.columnName(index), type ?? .text)
                }
                origins = (0..<own.columnCount).map { index in
                    guard let (table, column) = own.origin(index),
                        let place = schema.tables[table]?.columns.firstIndex(where: { $0.name == column })
                    else { return nil }
                    return (Int32(Functions.oid(table)), Int16(place + 1))
                }
                parameterCount = max(parameterCount, own.parameterCount)
                guard parameterCount <= UInt16.max else {
                    throw PostgresError("54000", "a statement has 65,535 parameters at most")
                }
                if !own.isReadOnly { statement.action = .run(writes: true) }
            }
        }
        let prepared = Prepared(
            text: text, types: types, statement: statement, version: version, columns: columns,
            parameterCount: parameterCount)
        prepared.origins = origins
        if types.isEmpty {
            if self.translations.count >= 512 { self.translations = [:] }
            self.translations[exactly: text] = prepared
        }
        return prepared
    }

    private func compile(_ text: String, of statement: Statement) throws -> SQLiteStatement? {
        do { return try self.sql.statement(text) } catch  where statement.hasResolvedNames {
            // The column exists, but SQLite cannot see it from there.
            guard PostgresError(error).code == "42703" else { throw error }
            throw LanguageError.unsupported("a reference to a column of another relation in this place")
        }
    }

    /// - Parameter describes: sends RowDescription first, as the simple protocol does.
    func execute(_ prepared: Prepared, _ values: [SQLValue], formats: [Int16] = [], describes: Bool) throws {
        let isFirst = self.block == .idle
        do {
            try self.executeOnce(prepared, values, formats: formats, describes: describes)
        } catch let error
            where isFirst && prepared.statement.tag == "DROP TABLE" && PostgresError(error).code == "58030"
        {
            // A page is lost. The table is emptied first, and the statement runs again as after a conflict.
            self.sql.abandon()
            throw try self.sql.emptyDamagedTables(droppedBy: prepared.statement.sql) ? DatabaseError.undone : error
        }
    }

    private func executeOnce(_ prepared: Prepared, _ values: [SQLValue], formats: [Int16], describes: Bool) throws {
        let statement = prepared.statement
        if self.block == .failed {
            switch statement.action {
            case .commit, .rollback, .rollbackTo: break
            default: throw Self.aborted
            }
        }
        self.activity.runs(prepared.text)
        self.statementEnd = self.settings.statementDeadline
        defer {
            self.isTimedOut = .now >= self.statementEnd && !self.cancellation.isCancelled
            self.statementEnd = .never
        }
        self.warn(of: statement)
        switch statement.action {
        case .run: try self.runStatement(prepared, values, formats, describes)
        case .begin, .commit, .rollback, .savepoint, .release, .rollbackTo: try self.transaction(statement)
        case .copy(let copy): try self.copy(prepared, isFrom: copy.isFrom)
        case .copyPages(let isFrom): try isFrom ? self.copyPagesIn() : self.copyPagesOut()
        case .createDatabase(let name), .dropDatabase(let name, _):
            guard self.block == .idle else {
                throw PostgresError("25001", "\(statement.tag) cannot run inside a transaction block")
            }
            let action = "\(statement.tag) \(name)"
            try self.requireAdministrator(action)
            let isCreated = statement.tag == "CREATE DATABASE"
            let databases = self.server.databases
            if case .dropDatabase(_, ifExists: true) = statement.action, try databases.database(named: name) == nil {
                return self.complete(statement.tag)
            }
            let reason = isCreated ? databases.create(name) : databases.drop(name)
            self.server.options.authenticator.note(
                action, reason == nil ? .done : .failed, by: self.login.value, from: self.stream.remoteHost)
            if let reason { throw PostgresError(isCreated ? "42P04" : "3D000", reason) }
            self.complete(statement.tag)
        case .explain(let format): try self.explain(prepared, values, format, formats, describes: describes)
        case .vacuum:
            guard self.block == .idle else {
                throw PostgresError("25001", "VACUUM cannot run inside a transaction block")
            }
            self.beginUnit()
            if try !self.sql.vacuum() {
                self.notice(
                    "01000",
                    "the database is not rewritten, as it holds more than \(SQLiteConnection.maxVacuumedBytes >> 20) MiB: its free pages are used again all the same"
                )
            }
            self.block = .idle
            self.complete("VACUUM")
        case .listen(let channel):
            try self.listen(channel)
            self.complete("LISTEN")
        case .unlisten(let channel):
            self.unlisten(channel)
            self.complete("UNLISTEN")
        case .notify(let channel, let payload):
            self.beginUnit()
            try self.notify(channel, payload)
            self.complete("NOTIFY")
        case .prepare(let name, let text, let types):
            guard self.statements[exactly: name] == nil else {
                throw PostgresError("42P05", "prepared statement \"\(name)\" already exists")
            }
            try self.checkRoom(forStatement: text)
            let numbered = Dictionary(uniqueKeysWithValues: types.enumerated().map { ($0 + 1, $1) })
            self.statements[exactly: name] = try self.prepare(text, types: numbered)
            self.complete(statement.tag)
        case .execute(let name, let arguments):
            guard let target = self.statements[exactly: name] else {
                throw PostgresError("26000", "prepared statement \"\(name)\" does not exist")
            }
            // Parse takes any text, also one that names itself: that would overflow the stack, and end the node.
            if case .execute = target.statement.action {
                throw PostgresError("0A000", "EXECUTE of a prepared EXECUTE is not supported")
            }
            guard arguments.count == target.parameterCount || target.parameterCount == 0 else {
                throw PostgresError("42601", "wrong number of parameters for prepared statement \"\(name)\"")
            }
            let values = try self.arguments(of: prepared, for: target)
            try self.execute(target, values, formats: formats, describes: describes)
        case .deallocate(let name):
            if let name, self.statements.removeValue(forKey: ExactText(name)) == nil {
                throw PostgresError("26000", "prepared statement \"\(name)\" does not exist")
            }
            if name == nil { self.statements = [:] }
            self.complete(statement.tag)
        case .set(let name, let value, let isLocal):
            if isLocal, self.block == .idle { self.notice("25P01", "SET LOCAL can only be used in transaction blocks") }
            self.beginUnit()
            try self.change(name, to: value, isLocal: isLocal || name.hasPrefix("transaction_"))
            self.sql.isPinned = self.settings.isPinned
            self.complete(statement.tag)
        case .characterize(let characteristics, let ofSession):
            if !ofSession { self.beginUnit() }
            try self.characterize(characteristics, ofSession: ofSession)
            self.complete(statement.tag)
        case .setConstraints(let names, let isDeferred):
            try self.setConstraints(names, isDeferred: isDeferred)
            self.complete(statement.tag)
        case .show(let name): try self.show(name, describes)
        case .resetAll:
            self.resetSettings()
            self.complete(statement.tag)
        case .discard(let what):
            try self.discard(what)
            self.complete(statement.tag)
        case .declare(let name, let text, let isHeld):
            try self.declare(name, text, isHeld: isHeld, types: statement.parameters, values)
        case .fetch(let name, let count, let isMove):
            try self.fetch(name, count, isMove: isMove, formats, describes: describes)
        case .close(let name): try self.close(name)
        case .nothing:
            if statement.tag == "GRANT" {
                self.notice("01007", "GRANT has no effect: rights are per database, and set with `kintsugi user`")
            }
            self.complete(statement.tag)
        case .native(let error): throw error
        }
    }

    private func warn(of statement: Statement) {
        guard !statement.warnings.isEmpty, self.settings.value("client_min_messages")?.lowercased() != "error" else {
            return
        }
        for warning in statement.warnings { self.notice("01000", warning) }
    }

    private func show(_ name: String, _ describes: Bool) throws {
        let age = name == "kintsugi.staleness" ? self.sql.database.staleness.map { "\($0)ms" } ?? "unknown" : nil
        guard let value = age ?? self.settings.value(name) else {
            throw PostgresError(LanguageError.noSetting(name))
        }
        if describes { self.describe([(name, .text)], []) }
        self.out.message("D") { buffer in
            buffer.int16(1)
            buffer.counted { $0.raw(value.utf8) }
        }
        self.complete("SHOW")
    }

    private func runStatement(_ prepared: Prepared, _ values: [SQLValue], _ formats: [Int16], _ describes: Bool) throws
    {
        var (rows, hasColumns) = (0, false)
        let statement = try self.run(
            prepared, values, describes: describes,
            begin: { columns in
                hasColumns = !columns.isEmpty
                let isCurrent = prepared.version == self.schema?.version
                if describes, hasColumns { self.describe(columns, formats, origins: isCurrent ? prepared.origins : []) }
            },
            row: { row, columns in
                rows += 1
                try self.row(columns, formats) { row[column: $0] }
                try self.flushIfLong()
            })
        // Here a failure is an ordinary error. In `flush` it ends the session.
        if self.block == .open, rows > 0 { try self.sql.reserveDraws() }
        let changes = (statement.tag == "SELECT" || statement.tag == "DELETE") && hasColumns ? rows : self.sql.changes
        self.complete(statement.countsRows ? "\(statement.tag) \(changes)" : statement.tag)
    }

    /// Takes the state that a statement is to run on.
    /// - Returns: the statement for the tables as they are there: what a star or a type means may have changed.
    func begin(_ prepared: Prepared, writes: Bool) throws -> Prepared {
        self.beginUnit()
        if writes {
            try self.requireWritable(prepared.statement.tag)
            if prepared.statement.claimsWork { self.claimsWork = true }
            // Any writer is in the way here, whatever its rows: NOWAIT waits as long as a line of short ones may take.
            try self.sql.beginWriting(until: prepared.statement.isImpatient ? .after(milliseconds: 1000) : .never)
        } else {
            try self.sql.beginReading()
        }
        try self.checkLocks()
        let version = try self.schemaVersion()
        if version != self.schema?.version { _ = try self.currentSchema() }
        if writes, let schema = self.schema?.1 {
            self.watchUniqueness(in: schema)
            try self.loadConstraintModes(in: schema)
        }
        return try version == prepared.version ? prepared : self.renew(prepared) ?? prepared
    }

    /// - Parameter describes: false: the client knows the columns already.
    /// - Returns: the statement as it ran: tables may have changed since it was translated.
    @discardableResult
    func run(
        _ prepared: Prepared, _ values: [SQLValue], describes: Bool = true,
        begin: ([(name: String, type: PostgresType)]) -> Void,
        row: (SQLiteStatement, [(name: String, type: PostgresType)]) throws -> Void
    ) throws -> Statement {
        guard case .run(let writes) = prepared.statement.action else { return prepared.statement }
        let current = try self.begin(prepared, writes: writes)
        if !describes, current !== prepared { try Self.checkColumns(of: current, as: prepared) }
        // The rows that were changed are known by their table's name, which is about to mean another one, or none.
        if current.statement.tag == "ALTER TABLE" || current.statement.temporary != nil {
            try self.checkUniqueness(isEnd: true)
        }
        let before = self.schema?.1
        func redefine(before place: Int) throws {
            for change in current.statement.redefinitions where change.place == place {
                guard self.schema?.1.temporary[change.table] == nil else {
                    throw PostgresError("0A000", "this change of a temporary table is not supported")
                }
                try self.sql.redefine(change.table, as: change.definition)
            }
        }
        try redefine(before: 0)
        try self.withHeldRows(of: current.statement, values) {
            for (index, text) in current.statement.sql.enumerated() {
                if index > 0 { try redefine(before: index) }
                let columns = index == current.statement.sql.count - 1 ? current.columns : nil
                try self.step(
                    text, of: current.statement, values, begin: { if let columns { begin(columns) } },
                    row: { if let columns, !columns.isEmpty { try row($0, columns) } })
            }
        }
        try self.checkUniqueness(isEnd: false)
        if !current.statement.sql.isEmpty { try redefine(before: current.statement.sql.count) }
        if let name = current.statement.temporary { self.temporary.insert(name) }
        if let before { try self.updateEqualityIndexes(after: current.statement, since: before) }
        return current.statement
    }

    /// Runs one of the texts of a statement.
    /// - Parameter begin: called when it has been compiled.
    private func step(
        _ text: String, of part: Statement, _ values: [SQLValue], begin: () -> Void = {},
        row: (SQLiteStatement) throws -> Void = { _ in }
    ) throws {
        self.enforceTriggers(of: part.table, without: part.disabledTriggers)
        guard let statement = try self.sql.statement(text) else { return }
        defer { statement.reset() }
        for (place, value) in values.enumerated() where place < statement.parameterCount {
            try statement.bind(value, at: place + 1)
        }
        if part.draws != nil || part.drawsKey { self.sql.lastKey = 0 }
        begin()
        do {
            func steps() throws {
                // An INSERT has made all its rows when it returns the first.
                var hasRow = try statement.step()
                if part.drawsKey, let table = part.table { try self.noteKey(of: table) }
                while hasRow {
                    if self.sql.isWriting { self.hasUncommittedRows = true }
                    try row(statement)
                    hasRow = try statement.step()
                }
            }
            if part.changesOnce, let table = part.table {
                try self.sql.noteChanges(of: table, steps)
            } else {
                try steps()
            }
        } catch let error as SQLiteError {
            // Constraints, of all kinds.
            guard error.code & 0xff == 19, let table = part.table, let schema = self.schema?.1 else { throw error }
            throw PostgresError(error, part.tag, table, schema)
        }
        // ON CONFLICT may have changed a row in place of a new one.
        if let sequence = part.draws, self.sql.lastKey != 0 { self.facts.drawn.draw(self.sql.lastKey, of: sequence) }
    }

    /// SQLite may have numbered new rows of the table. The last row need not be one of them.
    func noteKey(of table: String) throws {
        guard self.sql.lastKey != 0, self.schema?.1.temporary[table] == nil else { return }
        var key = self.sql.lastKey
        if case .integer(let highest) = try self.value(of: "SELECT max(_rowid_) FROM \(SQLText.quoted(table))") {
            key = max(key, highest)
        }
        self.sql.noteDraw(key, step: 1, of: SequenceCounter(table: table, isKey: true))
    }

    /// Before a statement runs, which changes this table or none.
    func enforceTriggers(of table: String?, without others: [DisabledTriggers] = []) {
        let disabled = others + (table.flatMap { self.schema?.1.tables[$0]?.disabledTriggers } ?? [])
        self.sql.enforce(triggers: !disabled.contains(.user), foreignKeys: !disabled.contains(.foreignKeys))
    }

    /// Runs the parts of a WITH that writes, and keeps their rows and the former rows of tables while `body` runs. After an error
    /// the triggers go with the rollback.
    private func withHeldRows(of statement: Statement, _ values: [SQLValue], _ body: () throws -> Void) throws {
        guard !statement.held.isEmpty || !statement.formerTables.isEmpty else { return try body() }
        let connection = try self.sql.statement("SELECT 1")?.connection
        connection?.track(statement.formerTables.map(\.name))
        defer {
            connection?.track([])
            self.facts.held = HeldRows()
        }
        let plain = Statement(action: statement.action, tag: statement.tag)
        for text in statement.formerTables.flatMap(\.begin) { try self.step(text, of: plain, []) }
        for (place, part) in statement.held.enumerated() {
            try self.step(
                part.sql[0], of: part, values,
                row: { row in
                    try self.facts.held.add((0..<row.columnCount).map { row[column: $0] }, to: .integer(Int64(place)))
                })
        }
        try body()
        for text in statement.formerTables.flatMap(\.end) { try self.step(text, of: plain, []) }
    }

    func row(
        _ columns: [(name: String, type: PostgresType)], _ formats: [Int16], _ value: (Int) -> SQLValue
    ) throws {
        try self.out.message("D") { buffer in
            buffer.int16(Int16(columns.count))
            for (index, column) in columns.enumerated() {
                let isBinary = Self.format(formats, index) == 1
                try WireValue.encode(
                    isBinary ? value(index) : self.settings.styles.apply(to: value(index), column.type),
                    as: column.type, isBinary: isBinary,
                    in: self.settings.zone.zone, to: &buffer)
            }
        }
    }

    /// One format for all columns, or one for each.
    static func format(_ formats: [Int16], _ index: Int) -> Int16 {
        formats.count == 1 ? formats[0] : index < formats.count ? formats[index] : 0
    }

    func describe(_ columns: [(name: String, type: PostgresType)], _ formats: [Int16], origins: [ColumnOrigin?] = []) {
        self.out.message("T") { buffer in
            buffer.int16(Int16(columns.count))
            for (index, column) in columns.enumerated() {
                buffer.string(column.name)
                let origin = origins.count == columns.count ? origins[index] : nil
                buffer.int32(origin?.table ?? 0)
                buffer.int16(origin?.column ?? 0)
                buffer.integer(column.type.oid)
                buffer.int16(column.type.size)
                buffer.int32(column.type.modifier)
                buffer.int16(Self.format(formats, index))
            }
        }
    }

    func complete(_ tag: String) {
        self.lastTag = self.out.count
        self.out.message("C") { $0.string(tag) }
    }

    /// EXECUTE's arguments are expressions. They are translated again, now that the types of the parameters are known.
    private func arguments(of call: Prepared, for target: Prepared) throws -> [SQLValue] {
        guard target.parameterCount > 0 else { return [] }
        if self.block == .idle {
            self.beginUnit()
            try self.sql.beginReading()
        }
        let types = Dictionary(
            uniqueKeysWithValues: (1...target.parameterCount).map { ($0, target.parameter($0).ofArgument) })
        guard case .execute(_, let arguments)? = try self.translate(call.text, types)?.statement.action else {
            return []
        }
        guard let statement = try self.sql.statement("SELECT " + arguments.joined(separator: ", ")) else { return [] }
        defer { statement.reset() }
        guard try statement.step() else { return [] }
        return try arguments.indices.map { index in
            SQLValue(
                try statement[column: index].constant.cast(to: types[index + 1] ?? .text, in: .utc))
        }
    }
}
