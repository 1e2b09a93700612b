import CPgQuery
import SQLText

/// PostgreSQL's SQL as SQLite understands it.
package enum PostgresLanguage {
    /// Bytes of a text. Its parser and the tree take a multiple of it, also of the thread's stack.
    package static let maxBytes = 1 << 20
    /// The least stack of a thread that translates. A level of nesting takes up to some 30 KiB, from two bytes of text.
    package static let stackBytes = 64 << 20

    /// Left to itself the parser takes a new key for each thread, to free its memory at that thread's end, and never gives one back.
    /// A process has 1,024, and each client has a thread.
    private static func prepareThread() {
        if pg_begin_thread() { pthread_setspecific(self.threadKey, UnsafeRawPointer(bitPattern: 1)) }
    }

    private static let threadKey: pthread_key_t = {
        var key = pthread_key_t()
        let result = pthread_key_create(&key) { _ in pg_query_exit() }
        precondition(result == 0, "pthread_key_create: \(result)")
        return key
    }()

    /// Splits a text into its statements: one may make a table that the next one uses, so each is translated when those
    /// before it have run.
    ///
    /// This and `translate` are to be called on a thread whose stack fits: `stackBytes` up to 8 KiB of text, and
    /// some 600 bytes more for each further byte.
    package static func split(_ text: String) throws -> [String] {
        guard text.utf8.count <= self.maxBytes else {
            throw LanguageError("54000", "a statement's text is at most \(self.maxBytes) bytes")
        }
        self.prepareThread()
        let result = pg_query_split_with_scanner(text)
        defer { pg_query_free_split_result(result) }
        // What the scanner cannot read the parser explains.
        guard result.error == nil, let start = result.stmts else { return [text] }
        let bytes = Array(text.utf8)
        var (statements, end) = ([String](), 0)
        // The scanner leaves out what has no keyword of PostgreSQL's, be it a typing error or a PRAGMA.
        func addLeftOut(_ range: Range<Int>) {
            let part = bytes[range].drop { [UInt8(ascii: ";"), 9, 10, 13, 32].contains($0) }
            if !part.isEmpty { statements.append(String(decoding: part, as: UTF8.self)) }
        }
        for index in 0..<Int(result.n_stmts) {
            guard let part = start[index]?.pointee else { continue }
            let first = min(bytes.count, max(end, Int(part.stmt_location)))
            let last = part.stmt_len == 0 ? bytes.count : min(bytes.count, max(first, first + Int(part.stmt_len)))
            addLeftOut(end..<first)
            if first < last { statements.append(String(decoding: bytes[first..<last], as: UTF8.self)) }
            end = last
        }
        addLeftOut(end..<bytes.count)
        return self.withTriggers(statements)
    }

    /// The steps of a trigger in SQLite's language, up to its END, are one statement.
    private static func withTriggers(_ parts: [String]) -> [String] {
        guard parts.count > 1 else { return parts }
        func tokens(_ text: String) -> [PgQuery__Token] { Keywords.tokens(in: text).map(\.token) }
        var statements: [String] = []
        var isOpen = false
        for part in parts {
            if isOpen {
                statements[statements.count - 1] += "; " + part
                isOpen = tokens(part) != [PG_QUERY__TOKEN__END_P]
                continue
            }
            statements.append(part)
            // Most statements are not scanned at all.
            guard String(decoding: part.utf8.prefix(1000), as: UTF8.self).uppercased().containsExactly("TRIGGER") else {
                continue
            }
            let all = tokens(part)
            isOpen =
                all.first == PG_QUERY__TOKEN__CREATE && all.prefix(3).contains(PG_QUERY__TOKEN__TRIGGER)
                && all.contains(PG_QUERY__TOKEN__BEGIN_P)
        }
        return statements
    }

    /// Whether the name of an encoding means UTF-8. Only its letters and digits count, as in PostgreSQL.
    package static func isUTF8(_ encoding: String) -> Bool {
        ["utf8", "unicode"].contains(encoding.lowercased().filter { $0.isLetter || $0.isNumber })
    }

    /// Whether an isolation level means one state for a whole transaction.
    package static func isPinned(_ level: String) -> Bool {
        ["serializable", "repeatable read"].contains(level.lowercased())
    }

    /// Translates one statement. Nil where there is none, only blanks or comments.
    /// - Parameters:
    ///   - types: of parameters, as far as the client tells them. For EXECUTE, those of the statement that it names.
    ///   - zone: the session's: constants are read by it, and what it asks of moments is asked of functions that know it.
    ///   - isCancelled: asked now and then; true ends the translation with 57014.
    package static func translate(
        _ text: String, _ schema: Schema, types: [Int: PostgresType] = [:], in zone: Zone = .utc,
        isCancelled: @escaping () -> Bool = { false }
    ) throws -> Statement? {
        func translate(converting texts: [Int: PostgresType]) throws -> Statement? {
            try self.parse(text) { root in
                let translator = Translator(schema, in: zone)
                translator.parameters = types.filter { texts[$0.key] == nil }
                translator.gate.textParameters = texts
                translator.isCancelled = isCancelled
                return try translator.translate(root, text)
            }
        }
        do { return try translate(converting: [:]) } catch let error as GrammarError {
            return Statement(action: .native(error.reason), sql: [text], tag: "")
        } catch let error as LanguageError where error.isMismatch {
            let texts = types.filter { Dialect.isConvertible(parameterOf: DialectType($0.value)) }
            guard !texts.isEmpty, let converted = try? translate(converting: texts) else { throw error }
            return converted
        }
    }

    private struct GrammarError: Error {
        var reason: LanguageError
    }

    /// - Parameter body: gets the statement's tree, which is freed afterwards. It is not called for an empty text.
    static func parse<Result>(_ text: String, _ body: (Node) throws -> Result?) throws -> Result? {
        guard !Chains.isTooDeep(text) else {
            throw LanguageError("54001", "the statement is nested too deeply")
        }
        self.prepareThread()
        let parsed = pg_query_parse_protobuf(text)
        defer { pg_query_free_protobuf_parse_result(parsed) }
        if let error = parsed.error?.pointee {
            let message = error.message.map { String(cString: $0) } ?? "syntax error"
            let position = error.cursorpos > 0 ? Int(error.cursorpos) : nil
            throw GrammarError(reason: LanguageError("42601", message, position: position))
        }
        let tree = parsed.parse_tree.data.withMemoryRebound(to: UInt8.self, capacity: parsed.parse_tree.len) {
            pg_query__parse_result__unpack(nil, parsed.parse_tree.len, $0)
        }
        guard let tree else { throw LanguageError("54000", "no memory for this statement") }
        defer { pg_query__parse_result__free_unpacked(tree, nil) }
        guard tree.pointee.n_stmts > 0, let first = tree.pointee.stmts[0] else { return nil }
        guard tree.pointee.n_stmts == 1 else {
            throw LanguageError("42601", "cannot insert multiple commands into a prepared statement")
        }
        return try body(first.pointee.stmt)
    }
}

extension Translator {
    fileprivate func translate(_ root: Node, _ source: String) throws -> Statement {
        self.root = root
        self.topLevelWith = Self.topLevelWith(of: root)
        var statement: Statement
        do { statement = try self.statement(root, source) } catch let error as LanguageError where error.isMistake {
            // A clause that is not supported may be why a name was not found.
            try FieldCheck.check(root, in: self.schema)
            throw error
        }
        // Afterwards, as the translator has better words for what it refuses itself.
        try FieldCheck.check(root, in: self.schema)
        if self.namesHidden { throw LanguageError.unsupported("a table that a temporary one hides") }
        if let conflict = self.nameConflict { throw LanguageError.unsupported(conflict) }
        statement.parameters = self.parameters.merging(self.gate.textParameters) { _, declared in declared }
        statement.parameterCount = max(self.parameterCount, statement.parameters.keys.max() ?? 0)
        statement.hasResolvedNames = !self.gate.leavesNames
        statement.warnings = self.gate.warnings
        statement.isImpatient = self.isImpatient
        statement.claimsWork = self.claimsWork
        statement.redefinitions += self.repairs.redefinitions()
        statement.formerTables = self.formerTables
        statement.held = self.held
        if !self.held.isEmpty, case .run = statement.action { statement.action = .run(writes: true) }
        return self.hasVolatileCalls ? try Self.withoutMarks(statement) : statement
    }

    private static func withoutMarks(_ marked: Statement) throws -> Statement {
        var statement = marked
        statement.sql = try marked.sql.map(Volatile.finished)
        statement.held = try marked.held.map(self.withoutMarks)
        for index in marked.redefinitions.indices {
            statement.redefinitions[index].definition = try Volatile.finished(marked.redefinitions[index].definition)
        }
        switch marked.action {
        case .execute(let name, let arguments):
            statement.action = .execute(name: name, arguments: try arguments.map(Volatile.finished))
        case .copy(var copy):
            copy.sql = try Volatile.finished(copy.sql)
            statement.action = .copy(copy)
        default: break
        }
        return statement
    }

    func statement(_ node: Node, _ source: String) throws -> Statement {
        let value = node.pointee
        switch node.kind {
        case PG_QUERY__NODE__NODE_SELECT_STMT:
            var select = value.select_stmt.pointee
            if let into = select.into_clause {
                select.into_clause = nil
                return try self.createTable(into.pointee, as: select)
            }
            let query = try self.select(select)
            return Statement(
                action: .run(writes: self.locksRows), sql: [query.sql], tag: "SELECT", countsRows: true,
                columns: query.columns)
        case PG_QUERY__NODE__NODE_INSERT_STMT: return try self.insert(value.insert_stmt.pointee)
        case PG_QUERY__NODE__NODE_UPDATE_STMT: return try self.update(value.update_stmt.pointee)
        case PG_QUERY__NODE__NODE_DELETE_STMT: return try self.delete(value.delete_stmt.pointee)
        case PG_QUERY__NODE__NODE_MERGE_STMT: return try self.merge(value.merge_stmt.pointee)
        case PG_QUERY__NODE__NODE_CREATE_STMT:
            self.definesSchema = true
            return try self.createTable(value.create_stmt.pointee)
        case PG_QUERY__NODE__NODE_ALTER_TABLE_STMT:
            self.definesSchema = true
            return try self.alterTable(value.alter_table_stmt.pointee)
        case PG_QUERY__NODE__NODE_INDEX_STMT:
            self.definesSchema = true
            return try self.createIndex(value.index_stmt.pointee)
        case PG_QUERY__NODE__NODE_DROP_STMT: return try self.drop(value.drop_stmt.pointee)
        case PG_QUERY__NODE__NODE_RENAME_STMT: return try self.rename(value.rename_stmt.pointee)
        case PG_QUERY__NODE__NODE_VIEW_STMT:
            let view = value.view_stmt.pointee
            self.definesSchema = true
            // A view answers as its query would, in the zone of the session that reads it.
            if self.schema.isCurrent { self.zoneOverride = true }
            let name = quoted(try self.newName(view.view.pointee))
            let query = try self.select(view.query.asSelect)
            let source = self.source(of: view.query).map { ViewSource.note($0, of: query.sql) } ?? ""
            let columns = strings(view.aliases, view.n_aliases)
            let list = columns.isEmpty ? "" : " (\(columns.map(quoted).joined(separator: ", ")))"
            let isTemporary = text(view.view.pointee.relpersistence) == "t" || self.namesTemporary
            var result = Statement(
                action: .run(writes: true),
                sql: (view.replace != 0 ? ["DROP VIEW IF EXISTS \(isTemporary ? "temp" : "main").\(name)"] : []) + [
                    "CREATE \(isTemporary ? "TEMP " : "")VIEW \(name)\(list)\(self.note(of: query.columns))\(source) AS \(query.sql)",
                    // SQLite looks at it only now, and a broken one would be in the way of each ALTER TABLE.
                    "SELECT 1 FROM \(name) LIMIT 0",
                ],
                tag: "CREATE VIEW", columns: [])
            if isTemporary { result.temporary = try self.newName(view.view.pointee) }
            return result
        case PG_QUERY__NODE__NODE_CREATE_TABLE_AS_STMT:
            let create = value.create_table_as_stmt.pointee
            return try self.createTable(
                create.into.pointee, as: create.query, ifNotExists: create.if_not_exists != 0,
                isMaterialized: create.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_MATVIEW)
        case PG_QUERY__NODE__NODE_REFRESH_MAT_VIEW_STMT: return try self.refresh(value.refresh_mat_view_stmt.pointee)
        case PG_QUERY__NODE__NODE_TRUNCATE_STMT: return try self.truncate(value.truncate_stmt.pointee)
        case PG_QUERY__NODE__NODE_EXPLAIN_STMT:
            let explain = value.explain_stmt.pointee
            var format = Statement.PlanFormat.text
            for node in list(explain.options, explain.n_options) {
                let option = node.option
                if text(option.defname) == "analyze", Self.isOn(option),
                    explain.query.kind != PG_QUERY__NODE__NODE_SELECT_STMT
                {
                    throw LanguageError.unsupported("EXPLAIN ANALYZE of a statement that writes")
                }
                guard text(option.defname) == "format", let name = option.arg?.string ?? option.arg?.constant else {
                    continue
                }
                guard let known = Statement.PlanFormat(rawValue: name.lowercased()) else {
                    throw LanguageError("22023", "unrecognized value for EXPLAIN option \"format\": \"\(name)\"")
                }
                format = known
            }
            let type = format == .json ? PostgresType(.json) : .text
            return Statement(
                action: .explain(format), sql: try self.statement(explain.query, source).sql, tag: "EXPLAIN",
                columns: [OutputColumn(name: "QUERY PLAN", type: type)])
        case PG_QUERY__NODE__NODE_COPY_STMT: return try self.copy(value.copy_stmt.pointee)
        default: return try self.session(node, source)
        }
    }

    /// SQLite keeps no types of a view's expressions, but the comment.
    func note(of columns: [OutputColumn]?) -> String {
        guard let columns, columns.contains(where: { $0.type != nil }) else { return "" }
        let types = columns.map { column in
            guard self.schema.isCurrent else { return column.type?.declaration ?? "" }
            return column.isLoose ? "" : column.type?.viewDeclaration ?? ""
        }.joined(separator: "|")
        return " \(Schema.typesMark)\(CommentText.escaped(types)) */"
    }

    /// What concerns the client's session, not the tables.
    private func session(_ node: Node, _ source: String) throws -> Statement {
        let value = node.pointee
        func nothing(_ tag: String) -> Statement { Statement(action: .nothing, tag: tag, columns: []) }
        switch node.kind {
        case PG_QUERY__NODE__NODE_TRANSACTION_STMT: return try self.transaction(value.transaction_stmt.pointee)
        case PG_QUERY__NODE__NODE_VARIABLE_SET_STMT:
            let set = value.variable_set_stmt.pointee
            if set.kind == PG_QUERY__VARIABLE_SET_KIND__VAR_RESET_ALL {
                return Statement(action: .resetAll, tag: "RESET", columns: [])
            }
            guard set.kind != PG_QUERY__VARIABLE_SET_KIND__VAR_SET_CURRENT else {
                throw LanguageError.unsupported("SET … FROM CURRENT")
            }
            guard text(set.name) != "TRANSACTION SNAPSHOT" else {
                throw LanguageError.unsupported("SET TRANSACTION SNAPSHOT")
            }
            if set.kind == PG_QUERY__VARIABLE_SET_KIND__VAR_SET_MULTI {
                // SET TRANSACTION, SET SESSION CHARACTERISTICS.
                return Statement(
                    action: .characterize(
                        Self.characteristics(list(set.args, set.n_args)), ofSession: text(set.name) != "TRANSACTION"),
                    tag: "SET", columns: [])
            }
            let arguments = list(set.args, set.n_args).map { node in
                if let constant = node.constant { return constant }
                // SET TIME ZONE INTERVAL '+02:00' HOUR TO MINUTE.
                guard node.kind == PG_QUERY__NODE__NODE_TYPE_CAST,
                    let text = node.cast.arg.constant
                else { return "" }
                return "INTERVAL \(literal(text))"
            }
            let isReset =
                set.kind == PG_QUERY__VARIABLE_SET_KIND__VAR_RESET
                || set.kind == PG_QUERY__VARIABLE_SET_KIND__VAR_SET_DEFAULT
            return Statement(
                action: .set(
                    name: text(set.name).lowercased(), value: isReset ? nil : arguments.joined(separator: ", "),
                    isLocal: set.is_local != 0),
                tag: set.kind == PG_QUERY__VARIABLE_SET_KIND__VAR_RESET ? "RESET" : "SET",
                columns: [])
        case PG_QUERY__NODE__NODE_VARIABLE_SHOW_STMT:
            let name = text(value.variable_show_stmt.pointee.name).lowercased()
            return Statement(action: .show(name), tag: "SHOW", columns: [OutputColumn(name: name, type: .text)])
        case PG_QUERY__NODE__NODE_PREPARE_STMT:
            let prepare = value.prepare_stmt.pointee
            // The text after AS, as it is: it is translated when it is used.
            guard let query = Keywords.text(after: PG_QUERY__TOKEN__AS, in: source) else {
                throw LanguageError("42601", "PREPARE without AS")
            }
            let types = try list(prepare.argtypes, prepare.n_argtypes).map {
                try self.type($0.typeName)
            }
            return Statement(
                action: .prepare(name: text(prepare.name), text: query, types: types),
                tag: "PREPARE",
                columns: [])
        case PG_QUERY__NODE__NODE_EXECUTE_STMT:
            let execute = value.execute_stmt.pointee
            let arguments = try list(execute.params, execute.n_params).enumerated().map { index, node -> String in
                let type = self.parameters[index + 1]
                let value = try self.expression(node, expecting: type)
                return try type.map { try self.assigned(value, to: $0) } ?? value.sql
            }
            return Statement(action: .execute(name: text(execute.name), arguments: arguments), tag: "EXECUTE")
        case PG_QUERY__NODE__NODE_DEALLOCATE_STMT:
            let name = text(value.deallocate_stmt.pointee.name)
            return Statement(
                action: .deallocate(name.isEmpty ? nil : name), tag: name.isEmpty ? "DEALLOCATE ALL" : "DEALLOCATE",
                columns: [])
        case PG_QUERY__NODE__NODE_DISCARD_STMT:
            let (action, word): (Statement.Action, String) =
                switch value.discard_stmt.pointee.target {
                case PG_QUERY__DISCARD_MODE__DISCARD_ALL: (.discard(.all), "ALL")
                case PG_QUERY__DISCARD_MODE__DISCARD_SEQUENCES: (.discard(.sequences), "SEQUENCES")
                case PG_QUERY__DISCARD_MODE__DISCARD_TEMP: (.discard(.temporary), "TEMP")
                default: (.nothing, "PLANS")
                }
            return Statement(action: action, tag: "DISCARD \(word)", columns: [])
        case PG_QUERY__NODE__NODE_VACUUM_STMT:
            let isVacuum = value.vacuum_stmt.pointee.is_vacuumcmd != 0
            return isVacuum ? Statement(action: .vacuum, tag: "VACUUM", columns: []) : nothing("ANALYZE")
        case PG_QUERY__NODE__NODE_CREATEDB_STMT: return try Self.createDatabase(value.createdb_stmt.pointee)
        case PG_QUERY__NODE__NODE_DROPDB_STMT:
            let drop = value.dropdb_stmt.pointee
            return Statement(
                action: .dropDatabase(text(drop.dbname), ifExists: drop.missing_ok != 0), tag: "DROP DATABASE",
                columns: [])
        case PG_QUERY__NODE__NODE_CHECK_POINT_STMT: return nothing("CHECKPOINT")
        case PG_QUERY__NODE__NODE_LISTEN_STMT:
            let name = text(value.listen_stmt.pointee.conditionname)
            return Statement(action: .listen(name), tag: "LISTEN", columns: [])
        case PG_QUERY__NODE__NODE_UNLISTEN_STMT:
            let name = text(value.unlisten_stmt.pointee.conditionname)
            return Statement(action: .unlisten(name.isEmpty ? nil : name), tag: "UNLISTEN", columns: [])
        case PG_QUERY__NODE__NODE_NOTIFY_STMT:
            let notify = value.notify_stmt.pointee
            return Statement(
                action: .notify(channel: text(notify.conditionname), payload: text(notify.payload)), tag: "NOTIFY",
                columns: [])
        case PG_QUERY__NODE__NODE_DECLARE_CURSOR_STMT:
            let cursor = value.declare_cursor_stmt.pointee
            guard let query = Keywords.text(after: PG_QUERY__TOKEN__FOR, in: source),
                cursor.query.kind == PG_QUERY__NODE__NODE_SELECT_STMT
            else {
                throw LanguageError("42601", "DECLARE without FOR and a query")
            }
            // For the types of its parameters; it is translated again when it runs.
            _ = try self.select(cursor.query.asSelect)
            // The bits are those of PostgreSQL's `CURSOR_OPT_…`.
            guard cursor.options & 0x1 == 0 else { throw LanguageError.unsupported("a BINARY cursor") }
            let isHeld = cursor.options & 0x20 != 0
            return Statement(
                action: .declare(cursor: text(cursor.portalname), text: query, isHeld: isHeld),
                tag: "DECLARE CURSOR", columns: [])
        case PG_QUERY__NODE__NODE_FETCH_STMT:
            let fetch = value.fetch_stmt.pointee
            guard fetch.direction == PG_QUERY__FETCH_DIRECTION__FETCH_FORWARD, fetch.how_many >= 0 else {
                throw LanguageError.unsupported("FETCH in another direction than forward")
            }
            return Statement(
                action: .fetch(
                    cursor: text(fetch.portalname), count: fetch.how_many == .max ? nil : Int(fetch.how_many),
                    isMove: fetch.ismove != 0), tag: fetch.ismove != 0 ? "MOVE" : "FETCH", columns: [])
        case PG_QUERY__NODE__NODE_CLOSE_PORTAL_STMT:
            let name = text(value.close_portal_stmt.pointee.portalname)
            return Statement(action: .close(cursor: name.isEmpty ? nil : name), tag: "CLOSE CURSOR", columns: [])
        case PG_QUERY__NODE__NODE_CREATE_SEQ_STMT: return try self.createSequence(value.create_seq_stmt.pointee)
        case PG_QUERY__NODE__NODE_ALTER_SEQ_STMT: return try self.alterSequence(value.alter_seq_stmt.pointee)
        // There is one user, who may do everything.
        case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT: return nothing("ALTER")
        case PG_QUERY__NODE__NODE_GRANT_STMT where value.grant_stmt.pointee.is_grant != 0: return nothing("GRANT")
        case PG_QUERY__NODE__NODE_COMMENT_STMT: return try self.comment(value.comment_stmt.pointee)
        case PG_QUERY__NODE__NODE_CREATE_EXTENSION_STMT:
            let name = text(value.create_extension_stmt.pointee.extname)
            // What they are mostly wanted for, random UUIDs, is there.
            guard ["plpgsql", "pgcrypto", "uuid-ossp", "citext"].contains(name) else {
                throw LanguageError.unsupported("the extension \"\(name)\"")
            }
            return nothing("CREATE EXTENSION")
        case PG_QUERY__NODE__NODE_CREATE_ENUM_STMT: return try self.createEnumeration(value.create_enum_stmt.pointee)
        case PG_QUERY__NODE__NODE_ALTER_ENUM_STMT: return try self.alterEnumeration(value.alter_enum_stmt.pointee)
        case PG_QUERY__NODE__NODE_CREATE_SCHEMA_STMT: return try self.createSchema(value.create_schema_stmt.pointee)
        case PG_QUERY__NODE__NODE_CONSTRAINTS_SET_STMT:
            let set = value.constraints_set_stmt.pointee
            let names = list(set.constraints, set.n_constraints).map(\.rangeVariable).map {
                ConstraintModes.Name(schema: text($0.schemaname), name: text($0.relname))
            }
            return Statement(
                action: .setConstraints(names, isDeferred: set.deferred != 0), tag: "SET CONSTRAINTS", columns: [])
        // One state is read, whoever writes: ACCESS SHARE, as dumps ask for, is always there.
        case PG_QUERY__NODE__NODE_LOCK_STMT where value.lock_stmt.pointee.mode == 1: return nothing("LOCK TABLE")
        // The lane is the lock of all tables.
        case PG_QUERY__NODE__NODE_LOCK_STMT:
            self.isImpatient = value.lock_stmt.pointee.nowait != 0
            return Statement(action: .run(writes: true), sql: [], tag: "LOCK TABLE", columns: [])
        default: throw LanguageError.unsupported(Keywords.command(in: source))
        }
    }

    private static func createDatabase(_ statement: PgQuery__CreatedbStmt) throws -> Statement {
        for option in list(statement.options, statement.n_options).map(\.option) {
            // Without a value it says DEFAULT.
            guard let value = option.arg.map({ $0.string ?? self.plain($0) ?? "" }) else { continue }
            switch text(option.defname) {
            case "owner", "tablespace", "strategy", "connection_limit", "lc_ctype": continue
            case "template" where ["template0", "template1"].contains(value): continue
            case "encoding" where PostgresLanguage.isUTF8(value): continue
            case "locale_provider" where value == "libc": continue
            case "locale", "lc_collate": try FieldCheck.checkCollation(value)
            case let name: throw LanguageError.unsupported("CREATE DATABASE with \(name.uppercased()) \(value)")
            }
        }
        return Statement(action: .createDatabase(text(statement.dbname)), tag: "CREATE DATABASE", columns: [])
    }

    private static func isOn(_ option: PgQuery__DefElem) -> Bool {
        option.arg.flatMap { $0.string ?? self.plain($0) }.flatMap(Constant.bool) ?? true
    }

    private func transaction(_ statement: PgQuery__TransactionStmt) throws -> Statement {
        let name = text(statement.savepoint_name)
        guard statement.chain == 0 else { throw LanguageError.unsupported("AND CHAIN") }
        func result(_ action: Statement.Action, _ tag: String) -> Statement {
            Statement(action: action, tag: tag, columns: [])
        }
        switch statement.kind {
        case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_BEGIN, PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_START:
            let options = Self.characteristics(list(statement.options, statement.n_options))
            let tag =
                statement.kind == PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_BEGIN ? "BEGIN" : "START TRANSACTION"
            return result(.begin(options), tag)
        case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_COMMIT: return result(.commit, "COMMIT")
        case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_ROLLBACK: return result(.rollback, "ROLLBACK")
        case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_SAVEPOINT: return result(.savepoint(name), "SAVEPOINT")
        case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_RELEASE: return result(.release(name), "RELEASE")
        case PG_QUERY__TRANSACTION_STMT_KIND__TRANS_STMT_ROLLBACK_TO: return result(.rollbackTo(name), "ROLLBACK")
        default: throw LanguageError.unsupported("a prepared transaction")
        }
    }

    private static func characteristics(_ options: [Node]) -> Statement.Characteristics {
        var result = Statement.Characteristics()
        for option in options.map(\.option) {
            switch text(option.defname) {
            case "transaction_isolation": result.isolation = option.arg?.constant
            case "transaction_read_only": result.isReadOnly = option.arg?.constantInteger.map { $0 != 0 }
            default: break
            }
        }
        return result
    }

    private func copy(_ statement: PgQuery__CopyStmt) throws -> Statement {
        guard statement.is_program == 0, text(statement.filename).isEmpty else {
            throw LanguageError.unsupported("COPY with a file of the server")
        }
        var copy = Statement.Copy(isFrom: statement.is_from != 0)
        for node in list(statement.options, statement.n_options) {
            let option = node.option
            guard copy.options[text(option.defname)] == nil else {
                throw LanguageError("42601", "conflicting or redundant options")
            }
            copy.options[text(option.defname)] =
                option.arg.flatMap { $0.constant ?? $0.string ?? Self.plain($0) } ?? "true"
        }
        if let query = statement.query {
            let select = try self.select(query.asSelect)
            copy.sql = select.sql
            copy.columns = select.columns ?? []
        } else if text(statement.relation.pointee.schemaname) == "kintsugi",
            text(statement.relation.pointee.relname) == "pages"
        {
            return Statement(action: .copyPages(isFrom: copy.isFrom), tag: "COPY", countsRows: true, columns: [])
        } else {
            let name = self.name(statement.relation.pointee)
            guard let table = self.schema.tables[name] else {
                throw LanguageError("42P01", "relation \"\(name)\" does not exist")
            }
            let wanted = strings(statement.attlist, statement.n_attlist)
            let columns =
                try wanted.isEmpty
                ? table.columns.filter { !$0.isGenerated }
                : wanted.map { name in
                    guard let column = table.column(name) else {
                        throw LanguageError("42703", "column \"\(name)\" does not exist")
                    }
                    return column
                }
            try Self.requireDistinct(wanted)
            copy.columns = columns.map { OutputColumn(name: $0.name, type: $0.type) }
            if copy.isFrom {
                copy.table = name
                copy.drawsKey = table.isAutoIncrement && !columns.contains { $0.keyPlace == 1 }
                let added = self.addedValues(of: table, without: columns)
                let key = table.integerKey
                let values = try columns.enumerated().map { index, column -> String in
                    let given = Expression("?\(index + 1)", column.type.enumeration == nil ? column.type : .text)
                    let value = try self.fitted(self.cast(given, to: column.type), to: column.type).sql
                    return column.name == key?.name ? Self.given(value, column) : value
                }
                let names = (columns + added.map(\.column)).map { quoted($0.name) }
                copy.sql = """
                    INSERT INTO \(quoted(name)) (\(names.joined(separator: ", "))) \
                    VALUES (\((values + added.map(\.sql)).joined(separator: ", ")))
                    """
            } else {
                copy.sql = "SELECT \(columns.map { quoted($0.name) }.joined(separator: ", ")) FROM \(quoted(name))"
            }
        }
        return Statement(action: .copy(copy), tag: "COPY", countsRows: true, columns: [])
    }

    private static func plain(_ node: Node) -> String? {
        switch node.kind {
        case PG_QUERY__NODE__NODE_BOOLEAN: node.pointee.boolean.pointee.boolval != 0 ? "true" : "false"
        case PG_QUERY__NODE__NODE_INTEGER: "\(node.pointee.integer.pointee.ival)"
        default: nil
        }
    }
}
