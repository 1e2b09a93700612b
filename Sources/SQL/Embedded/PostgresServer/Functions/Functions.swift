import Database
import Glibc
import PostgresLanguage
import SQLText

/// PostgreSQL's functions that SQLite lacks, and those that the translator writes.
struct Functions {
    let facts: PostgresSession.Facts
    let databases: () -> [String]

    static func clock() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_nsec) / 1000 - Moment.epoch
    }

    func add(to connection: SQLiteConnection) throws {
        try self.addValues(connection)
        try self.addDecimals(connection)
        try self.addDigits(connection)
        try self.addReals(connection)
        try self.addText(connection)
        try self.addPatterns(connection)
        try self.addTime(connection)
        try self.addIntervals(connection)
        try self.addStatistics(connection)
        try self.addBytes(connection)
        try self.addArrays(connection)
        try self.addCollections(connection)
        try self.addJSON(connection)
        try self.addCatalog(connection)
        try self.addSequences(connection)
        try self.addLocks(connection)
        try self.addHeldRows(connection)
        let facts = self.facts
        try connection.define("pg_notify", arguments: 2, isConstant: false) { arguments in
            do {
                try facts.notify?(Self.text(arguments[0]), arguments[1] == .null ? "" : Self.text(arguments[1]))
            } catch let error as PostgresError { throw FunctionError(error.code, error.message) }
            return .text("")
        }
    }

    /// What the catalog's relations are made with.
    private func addCatalog(_ connection: SQLiteConnection) throws {
        let (facts, databases) = (self.facts, self.databases)
        try connection.define("pg_database_name", arguments: 0) { _ in .text(facts.database) }
        try connection.define("pg_user_name", arguments: 0) { _ in .text(facts.user) }
        try connection.define("pg_database_names", arguments: 0, isConstant: false) { _ in
            .text("[" + databases().map(Self.jsonString).joined(separator: ",") + "]")
        }
        try connection.define("pg_backend_pid", arguments: 0) { _ in .integer(Int64(facts.id)) }
        try connection.define("pg_sessions", arguments: 0, isConstant: false) { _ in .text(facts.sessions()) }
        for (name, reason) in [("pg_cancel_backend", Cancellation.Reason.asked), ("pg_terminate_backend", .gone)] {
            try self.strict(connection, name, 1, isConstant: false) { arguments in
                // A number that is none of a session ends none.
                .integer(Int32(exactly: Self.integer(arguments[0])).map { facts.end($0, reason) } ?? false ? 1 : 0)
            }
        }
        try self.strict(connection, "pg_name_oid", 1) { arguments in
            .integer(Self.oid(Self.text(arguments[0])))
        }
        /// A point in a name is one, unless a schema stands before it.
        func parts(_ name: SQLValue) -> (schema: String, name: String) {
            let name = Self.text(name)
            if facts.temporary.contains(name) { return (QualifiedName.temporarySchema, name) }
            let found = QualifiedName.parts(name)
            return facts.schemas.contains(found.schema) ? found : ("public", name)
        }
        try self.strict(connection, "pg_schema", 1, isConstant: false) { .text(parts($0[0]).schema) }
        try self.strict(connection, "pg_plain", 1, isConstant: false) { .text(ShortName.of(parts($0[0]).name)) }
        try self.strict(connection, "pg_spread", 1) { .text(QualifiedName.spread(Self.text($0[0]))) }
        try self.strict(connection, "pg_index_part", 2) { arguments in
            TableDefinition.part(Self.integer(arguments[1]), ofIndex: Self.text(arguments[0])).map { .text($0) }
                ?? .null
        }
        func path() -> [String] { QualifiedName.path(facts.setting?("search_path") ?? "", user: facts.user) }
        try self.strict(connection, "pg_drawn", 1, isConstant: false) {
            .text(NumberSequence.shown(Self.text($0[0]), path: path()))
        }
        try self.strict(connection, "pg_shown_name", 1, isConstant: false) {
            .text(QualifiedName.shown(ShortName.ofRelation(Self.text($0[0])), path: path()))
        }
        try self.strict(connection, "pg_key_name", 2) {
            .text(KeyName.of(Self.text($0[0]), definedAs: Self.text($0[1])))
        }
        try self.strict(connection, "pg_schema_oid", 1, isConstant: false) { arguments in
            let schema = parts(arguments[0]).schema
            return .integer(schema == "public" ? 2200 : Self.oid("schema " + schema))
        }
        try self.strict(connection, "pg_view_query", 1, isConstant: false) {
            .text(facts.sources.query(ofView: Self.text($0[0])))
        }
        try self.strict(connection, "pg_index_method", 2, isConstant: false) {
            .text(facts.sources.method(ofIndex: Self.text($0[1]), on: Self.text($0[0])))
        }
        // Ends a statement that has found what must not be: ALTER TABLE with rows that do not fit.
        try connection.define("pg_refuse", arguments: 2, isConstant: false) { arguments in
            throw FunctionError(Self.text(arguments[0]), Self.text(arguments[1]))
        }
        // Whether ON CONFLICT may change a row.
        try connection.define("pg_unchanged", arguments: 1, isConstant: false) { [unowned connection] arguments in
            guard connection.hasChanged(Int64(Self.integer(arguments[0]))) else { return .integer(1) }
            throw FunctionError("21000", "ON CONFLICT DO UPDATE command cannot affect row a second time")
        }
        try self.strict(connection, "pg_constraints", 2, isConstant: false) { arguments in
            let table = Self.text(arguments[0])
            let items = TableDefinition(Self.text(arguments[1]))?.listed(of: table) ?? []
            func list(_ names: [String]) -> String { "[" + names.map(Self.jsonString).joined(separator: ",") + "]" }
            let rows = items.map { item in
                let columns = item.columns.map(identifier).joined(separator: ", ")
                let key = item.target.map {
                    "FOREIGN KEY (\(columns)) REFERENCES \(QualifiedName.shown($0, path: path()))"
                }
                let check = item.condition.map { "CHECK (\(facts.sources.shown($0)))" }
                return """
                    {"name":\(Self.jsonString(item.name)),"kind":"\(item.kind.rawValue)","columns":\(list(item.columns)),\
                    "target":\(item.target.map(Self.jsonString) ?? "null"),"targets":\(list(item.targetColumns)),\
                    "definition":\(Self.jsonString(key ?? check ?? item.definition)),"rest":\(Self.jsonString(item.rest))}
                    """
            }
            return .text("[" + rows.joined(separator: ",") + "]")
        }
        try self.strict(connection, "pg_is_always_numbered", 2) { arguments in
            .integer(Schema.isAlwaysNumbered(Self.text(arguments[1]), in: Self.text(arguments[0])) ? 1 : 0)
        }
        try self.addSources(connection)
        try self.strict(connection, "pg_view_type", 3) { arguments in
            Schema.type(of: Self.integer(arguments[1]), in: Self.text(arguments[0])).map { .text($0) } ?? arguments[2]
        }
        try self.strict(connection, "to_regtype", 1) { arguments in
            PostgresType(name: QualifiedName.read(Self.text(arguments[0])).name).map { .integer(Int64($0.oid)) }
                ?? .null
        }
        try self.strict(connection, "set_config", 3, isConstant: false) { arguments in
            try facts.set?(Self.text(arguments[0]), Self.text(arguments[1]), Self.integer(arguments[2]) != 0)
            return facts.setting?(Self.text(arguments[0])).map { .text($0) } ?? arguments[1]
        }
        try connection.define("current_setting", isConstant: false) { arguments in
            let name = arguments.first.map(Self.text) ?? ""
            if let value = facts.setting?(name) { return .text(value) }
            if arguments.count > 1, Self.integer(arguments[1]) != 0 { return .null }
            throw FunctionError("42704", "unrecognized configuration parameter \"\(name)\"")
        }
        try self.strict(connection, "pg_size_pretty", 1) { arguments in
            var (size, unit) = (Self.integer(arguments[0]), 0)
            while abs(size) >= 10_240, unit < 4 { (size, unit) = (size >> 10, unit + 1) }
            return .text("\(size) \(["bytes", "kB", "MB", "GB", "TB"][unit])")
        }
        try connection.define("pg_object", arguments: 2) { arguments in
            if arguments[1] != .null || arguments[0] == .null { return arguments[1] }
            if let number = Int64(Self.text(arguments[0])) { return .integer(number) }
            throw FunctionError("42P01", "relation \"\(Self.text(arguments[0]))\" does not exist")
        }
        try self.strict(connection, "pg_type_oid", 1) { arguments in
            .integer(Self.oid(ofDeclaration: Self.text(arguments[0])))
        }
        try self.strict(connection, "pg_column_type_oid", 1) { arguments in
            let declaration = Self.text(arguments[0])
            return .integer(TextualType.oid(ofDeclaration: declaration) ?? Self.oid(ofDeclaration: declaration))
        }
        try self.strict(connection, "pg_udt_name", 1) { arguments in
            let type = PostgresType(declaration: Self.text(arguments[0]))
            return .text(
                type.enumeration.map { QualifiedName.plain($0.name) } ?? (type.isArray ? "_" : "") + type.kind.rawValue)
        }
        try self.strict(connection, "pg_labels", 1) { arguments in
            let labels = Enumeration("", definition: Self.text(arguments[0]))?.labels ?? []
            return .text("[" + labels.map(Self.jsonString).joined(separator: ",") + "]")
        }
        try self.strict(connection, "pg_type_modifier", 1) { arguments in
            .integer(Int64(PostgresType(viewDeclaration: Self.text(arguments[0])).modifier))
        }
        try connection.define("format_type", arguments: 2) { [unowned connection] arguments in
            guard case .integer(let oid) = arguments[0] else { return .null }
            if let name = TextualType.name(of: oid, path: path()) { return .text(name) }
            guard var type = PostgresType(oid: UInt32(clamping: oid)) else {
                let own = try connection.prepare(
                    "SELECT name FROM main.sqlite_schema WHERE pg_name_oid('type ' || name) = \(oid)")
                guard try own?.step() ?? false else { return .text("???") }
                return .text(QualifiedName.shown(Self.text(own![column: 0]), path: path()))
            }
            let hasSeconds = [.timestamp, .timestamptz, .time, .timetz, .interval].contains(type.kind)
            if hasSeconds, case .integer(let modifier) = arguments[1], modifier >= 0 {
                type.length = Int(modifier & 0xffff)
            } else if case .integer(let modifier) = arguments[1], modifier > 4 {
                let size = Int(modifier) - 4
                (type.length, type.scale) = type.kind == .numeric ? (size >> 16, size & 0xffff) : (size, nil)
            }
            return .text(type.description)
        }
    }

    /// Stored expressions as PostgreSQL has them. Each function takes the name of their table first.
    private func addSources(_ connection: SQLiteConnection) throws {
        let facts = self.facts
        try self.strict(connection, "pg_generation", 3, isConstant: false) { arguments in
            let (table, column) = (Self.text(arguments[0]), Self.text(arguments[1]))
            guard let sql = TableDefinition(Self.text(arguments[2]))?.generation(of: column) else { return .null }
            let role = StoredExpression.Role.generated(facts.sources.type(of: column, in: table))
            return .text(facts.sources.shown(StoredExpression(sql, as: role, of: table)))
        }
        try self.strict(connection, "pg_default_source", 3, isConstant: false) { arguments in
            let (table, column) = (Self.text(arguments[0]), Self.text(arguments[1]))
            let role = StoredExpression.Role.defaultValue(facts.sources.type(of: column, in: table))
            return .text(facts.sources.shown(StoredExpression(Self.text(arguments[2]), as: role, of: table)))
        }
        try self.strict(connection, "pg_index_source", 2, isConstant: false) { arguments in
            let definition = IndexDefinition(Self.text(arguments[1]), of: Self.text(arguments[0]))
            return definition.map { .text($0.text(showing: facts.sources.shown)) } ?? .null
        }
    }

    private static func oid(ofDeclaration declaration: String) -> Int64 {
        let type = PostgresType(declaration: declaration)
        return type.enumeration.map { Self.oid("type " + $0.name) } ?? Int64(type.oid)
    }

    static func oid(_ name: String) -> Int64 { QualifiedName.oid(name) }

    static func text(_ value: SQLValue) -> String {
        if case .text(let text) = value { text } else { WireValue.text(value, as: .text) ?? "" }
    }

    /// Never the least whole number: its negation is none.
    static func integer(_ value: SQLValue) -> Int {
        switch value {
        case .integer(let value): max(-.max, Int(value))
        case .real(let value): max(-.max, Int(exactly: value.rounded()) ?? 0)
        default: 0
        }
    }

    /// One whose result is NULL where an argument is.
    func strict(
        _ connection: SQLiteConnection, _ name: String, _ count: Int?, atLeast minimum: Int = 0,
        isConstant: Bool = true,
        _ body: @escaping ([SQLValue]) throws -> SQLValue
    ) throws {
        try connection.define(name, arguments: count, atLeast: minimum, isConstant: isConstant) { arguments in
            if arguments.contains(.null) { return .null }
            do {
                return try body(arguments)
            } catch {
                let error = PostgresError(error)
                throw FunctionError(error.code, error.message)
            }
        }
    }

    /// Values of an enum, and where they stand in it.
    private func addLabels(_ connection: SQLiteConnection) throws {
        try self.strict(connection, "pg_label", nil, atLeast: 1) { arguments in
            guard arguments.dropFirst().contains(arguments[0]) else {
                throw FunctionError("22P02", "invalid input value for enum: \"\(Self.text(arguments[0]))\"")
            }
            return arguments[0]
        }
        try self.strict(connection, "pg_label_place", nil, atLeast: 1) { arguments in
            arguments.dropFirst().firstIndex(of: arguments[0]).map { .integer(Int64($0)) } ?? .null
        }
        try self.strict(connection, "pg_label_at", nil, atLeast: 1) { arguments in
            let place = Self.integer(arguments[0])
            return arguments.indices.contains(place) ? arguments[place] : .null
        }
    }

    private func addValues(_ connection: SQLiteConnection) throws {
        try self.addLabels(connection)
        try self.strict(connection, "pg_cast", nil, atLeast: 2) { arguments in
            var type = PostgresType(declaration: Self.text(arguments[1]))
            if arguments.count > 3 {
                type.length = Self.integer(arguments[2])
                if type.kind == .numeric { type.scale = Self.integer(arguments[3]) }
            }
            return SQLValue(try arguments[0].constant.cast(to: type))
        }
        let ranges: [(PostgresType.Kind, ClosedRange<Int64>)] = [
            (.int2, Int64(Int16.min)...Int64(Int16.max)), (.int4, Int64(Int32.min)...Int64(Int32.max)),
            (.int8, Int64.min...Int64.max),
        ]
        for (kind, range) in ranges {
            let error = FunctionError("22003", "\(PostgresType(kind).description) out of range")
            try connection.defineRangeCheck("pg_\(kind.rawValue)", range, error)
        }
        try self.strict(connection, "pg_address_key", 2) { arguments in
            .text(NetworkAddress.key(of: Self.text(arguments[0]), isHardware: arguments[1] == .integer(1)))
        }
        try self.strict(connection, "pg_divisor", 1) { arguments in
            if arguments[0] == .integer(0) || arguments[0] == .real(0) {
                throw FunctionError("22012", "division by zero")
            }
            return arguments[0]
        }
        for (name, isGreatest) in [("pg_greatest", true), ("pg_least", false)] {
            try connection.define(name) { arguments in
                let values = arguments.filter { $0 != .null }
                return values.dropFirst().reduce(values.first ?? .null) { best, value in
                    Self.precedes(best, value) == isGreatest ? value : best
                }
            }
        }
        try connection.define("pg_random", arguments: 0, isConstant: false) { _ in .real(Double.random(in: 0..<1)) }
        try connection.define("gen_random_uuid", arguments: 0, isConstant: false) { _ in
            var bytes = (0..<16).map { _ in UInt8.random(in: 0...255) }
            bytes[6] = bytes[6] & 0x0f | 0x40
            bytes[8] = bytes[8] & 0x3f | 0x80
            return SQLValue(try Constant(Constant.hexadecimal(bytes), as: PostgresType(.uuid)))
        }
        // The connection has these functions: they must not have it.
        try self.strict(connection, "pg_sleep", 1, isConstant: false) { [unowned connection] arguments in
            guard case .real(let seconds) = try arguments[0].constant.cast(to: .float8) else { return .null }
            // In short steps, so that it can be cancelled.
            let end = Deadline.after(milliseconds: Int(max(0, min(seconds, 3600)) * 1000))
            while Deadline.now < end {
                if connection.limit?() ?? false {
                    throw FunctionError("57014", "canceling statement due to user request")
                }
                usleep(5000)
            }
            return .text("")
        }
    }

    static func precedes(_ one: SQLValue, _ other: SQLValue) -> Bool {
        switch (one, other) {
        case (.integer(let one), .integer(let other)): one < other
        case (.integer(let one), .real(let other)): Double(one) < other
        case (.real(let one), .integer(let other)): one < Double(other)
        case (.real(let one), .real(let other)): one < other
        default: Self.text(one).utf8.lexicographicallyPrecedes(Self.text(other).utf8)
        }
    }

    static func jsonString(_ text: String) -> String { JSONDocument.quoted(text) }
}
