import SQLText

/// Constants and casts: values are brought into the form that they are kept in.
extension Translator {
    /// A constant text as a value of a type.
    func value(_ text: String, as type: PostgresType) throws -> Expression {
        if let enumeration = type.enumeration {
            guard enumeration.place(of: text) != nil else { throw enumeration.wrong(text) }
            return Expression(literal(text), type)
        }
        if type.isMoment {
            let days = ["now": 0, "today": 0, "tomorrow": 1, "yesterday": -1]
            if let day = days[text.lowercased()] {
                let now = Expression("pg_now()", .timestamptz)
                if text.lowercased() == "now", type.kind != .date { return self.cast(now, to: type) }
                let local = self.local(now).sql
                let date = day == 0 ? "substr(\(local), 1, 10)" : "date(\(local), '\(day) days')"
                return self.cast(Expression(date, PostgresType(.date)), to: type)
            }
            if text.lowercased() == "epoch" { return try self.value("1970-01-01 00:00:00+00", as: type) }
            if type.kind == .timestamptz, let place = text.lastIndex(of: " "), text[place...].contains("/") {
                // The name of a zone: `2024-07-01 12:00 Europe/Berlin`.
                let moment = try Constant(String(text[..<place]), as: PostgresType(.timestamp)).sql
                return Expression("pg_zone(\(literal(String(text[place...].dropFirst()))), \(moment), -1)", type)
            }
        }
        if let value = self.object(Expression(literal(text), nil), type) { return value }
        return Expression(try Constant(text, as: type, in: self.zone).sql, type)
    }

    /// What a relation of the catalog says of a value. The value stands for itself, as its names would mean the relation's
    /// columns beside them.
    static func look(_ column: String, in sql: String, where key: String, is value: String) -> String {
        "(WITH a(argument_) AS (SELECT \(value)) SELECT q.\(quoted(column)) FROM a, (\(sql)) q WHERE \(key) = a.argument_)"
    }

    /// `'account'::regclass` is a number, `16384::regclass` a name.
    private func object(_ value: Expression, _ type: PostgresType) -> Expression? {
        let isNumber = value.type?.isInteger ?? false
        // The result is a name or a number, and stands for both.
        if [.regclass, .regnamespace, .regtype, .regproc].contains(type.kind) { self.gate.hasLooseValues = true }
        func look(_ relation: String, _ column: String, _ key: String) -> String {
            Self.look(column, in: self.catalog(relation), where: "q.\(quoted(key))", is: value.sql)
        }
        switch type.kind {
        case .regclass where isNumber: return Expression("pg_shown_name(\(look("pg_class", "name_", "oid")))", .text)
        case .regclass:
            let constant = content(ofLiteral: value.sql)
            if let constant, let oid = Catalog.oids[QualifiedName.read(constant).name] {
                return Expression("\(oid)", PostgresType(.oid))
            }
            if !self.definesSchema, let (schema, plain) = constant.map(QualifiedName.read),
                case let name = self.name(schema, plain), self.schema.tables[name] != nil
            {
                return Expression("pg_name_oid(\(literal(name)))", PostgresType(.oid))
            }
            let wanted = constant.map(self.named) ?? value.sql
            let found = Self.look(
                "oid", in: self.catalog("pg_class"), where: "q.name_", is: "pg_relation(\(wanted))")
            return Expression("pg_object(\(value.sql), \(found))", PostgresType(.oid))
        case .regnamespace where isNumber: return Expression(look("pg_namespace", "nspname", "oid"), .text)
        case .regnamespace: return Expression(look("pg_namespace", "oid", "nspname"), PostgresType(.oid))
        case .regtype where isNumber: return Expression("format_type(\(value.sql), NULL)", .text)
        case .regtype where content(ofLiteral: value.sql) != nil:
            let (schema, name) = QualifiedName.read(content(ofLiteral: value.sql)!)
            let full = self.name(schema, name)
            let isOwn = self.schema.enumeration(full) != nil
            return Expression(
                isOwn ? "pg_name_oid(\(literal("type " + full)))" : "pg_type_oid(lower(\(value.sql)))",
                PostgresType(.oid))
        case .regtype: return Expression("pg_type_oid(lower(\(value.sql)))", PostgresType(.oid))
        case .regproc:
            // A function is known by its bare name here.
            let name = content(ofLiteral: value.sql).map { QualifiedName.read($0.splitExactly(at: "(")[0]).name }
            return Expression(name.map(literal) ?? value.sql, .text)
        default: return nil
        }
    }

    /// A constant number or text, cast to a type of numbers or texts with its length: what remains is a constant, which may
    /// stand in a table's definition.
    static func folded(_ node: Node, as type: PostgresType) throws -> Expression? {
        guard type.isNumber || type.isText && type.length != nil, !type.isArray else { return nil }
        if let text = node.constantText, type.isLong, type.length == nil, Double(text)?.isFinite ?? false {
            return self.constant(text)
        }
        let constant: Constant
        if let text = node.constantText {
            constant = .text(text)
        } else if let text = node.constant, type.kind == .numeric, type.length == nil {
            // With as many digits as there are.
            return Double(text) == nil ? nil : self.constant(text)
        } else if let text = node.constant, type.kind == .numeric, Double(text) != nil {
            constant = .text(text)
        } else if let text = node.constant, type.isText, let plain = DecimalText.plain(text) {
            constant = .text(plain)
        } else if let text = node.constant, let number = Double(text) {
            let exact = type.isInteger ? DecimalNumber(number)?.rounded(to: 0).constant : nil
            constant = Int64(text).map { .integer($0) } ?? exact ?? .real(number)
        } else {
            return nil
        }
        return Expression(try constant.cast(to: type).sql, type)
    }

    /// `x::type`.
    func cast(_ value: Expression, to type: PostgresType) -> Expression {
        if value.sql == "NULL" { return Expression("NULL", type) }
        if let enumeration = type.enumeration, value.type != type {
            return Expression(enumeration.call("pg_label", self.cast(value, to: .text).sql), type)
        }
        if let from = value.type, from.isNumber, type.isNumber, type.kind == .numeric {
            return self.decimal(value, from, to: type)
        }
        if let from = value.type,
            from == type || from.kind == type.kind && type.length == nil && !type.isArray && from.order == type.order
        {
            return Expression(value.sql, type)
        }
        if type.isArray { return self.array(value, type) }
        if let digits = type.length, type.withoutPrecision != type {
            let whole = self.cast(value, to: type.withoutPrecision)
            return Expression("pg_cast(\(whole.sql), '\(type.kind.rawValue)', \(digits), 0)", whole.type)
        }
        if type.kind == .json || type.kind == .jsonb {
            return value.type?.kind == .jsonb
                ? Expression(value.sql, type) : Expression("pg_cast(\(value.sql), '\(type.kind.rawValue)')", type)
        }
        if let object = self.object(value, type) { return object }
        // What is cut off, or filled up, is the text.
        if type.isText, type.length != nil, let from = value.type, !from.isText {
            return self.cast(self.cast(value, to: .text), to: type)
        }
        if type.kind == .timetz, value.type?.kind == .timestamptz {
            return Expression("pg_cast(substr(\(self.cast(value, to: .text).sql), 12), 'timetz')", type)
        }
        if self.takesSessionOffset(value.type, as: type) {
            let offset = "ltrim(substr(pg_shown(pg_now()), 20), '.0123456789')"
            return Expression("pg_cast(\(value.sql) || \(offset), 'timetz')", type)
        }
        if self.isZoned {
            if type.kind == .timestamptz { return self.moment(value) }
            if value.type?.kind == .timestamptz {
                return self.cast(
                    type.isText ? Expression("pg_shown(\(value.sql))", .text) : self.local(value), to: type)
            }
        }
        if type.isText, type.length == nil {
            switch value.type {
            case .some(let from) where from.isText && (from.order == nil || from.order == type.order):
                return Expression(value.sql, type)
            // As a text it has another order.
            case .some(let from) where from.order != nil: return Expression("(\(value.sql) || '')", type)
            case .some(.bool):
                return Expression("(CASE \(value.sql) WHEN 1 THEN 'true' WHEN 0 THEN 'false' END)", type)
            case .some(.timestamptz): return Expression("(\(value.sql) || '+00')", type)
            case .some(PostgresType(.bytea)): return Expression("('\\x' || pg_encode(\(value.sql), 'hex'))", type)
            case .some(let from)
            where !from.isArray && [.float8, .float4, .numeric].contains(from.kind):
                let size = from.scale.map { ", \(from.length ?? 0), \($0)" } ?? ""
                return Expression("pg_text(\(value.sql), '\(from.kind.rawValue)'\(size))", type)
            default: return Expression("CAST(\(value.sql) AS TEXT)", type)
            }
        }
        if let from = value.type, !from.isArray {
            switch (from.kind, type.kind) {
            case (.timestamp, .timestamptz), (.timestamptz, .timestamp), (.time, .interval):
                return Expression(value.sql, type)
            case (.date, .timestamp), (.date, .timestamptz):
                // Infinity is one for both.
                return Expression(
                    "(\(value.sql) || substr(' 00:00:00', 1, 9 * (\(Volatile.probe(value.sql)) GLOB '[0-9]*')))", type)
            case (.timestamp, .time), (.timestamptz, .time): return Expression("substr(\(value.sql), 12)", type)
            case (.timetz, .time): return Expression("pg_cast(\(value.sql), 'time')", type)
            case (.interval, .time): return Expression("pg_time(\(value.sql))", type)
            default: break
            }
        }
        if type.kind == .float8, value.type?.kind == .float4 { return Expression(value.sql, type) }
        if type.kind == .float8, value.type?.isInteger ?? false {
            return Expression("CAST(\(value.sql) AS REAL)", type)
        }
        if type.kind == .int8, value.type?.isInteger ?? false { return Expression(value.sql, type) }
        // Halves of a numeric go away from zero, those of a double to the even number.
        let isHalved = type.isInteger && value.type?.kind == .numeric
        var arguments =
            "\(isHalved ? "pg_decimal_of('round', \(value.sql), 0, 0)" : value.sql), '\(type.castName)'"
        if let length = type.length { arguments += ", \(length), \(type.scale ?? 0)" }
        return Expression("pg_cast(\(arguments))", type)
    }

    /// A `time` that becomes a `timetz` gets the offset that the session's zone has now.
    func takesSessionOffset(_ from: PostgresType?, as type: PostgresType?) -> Bool {
        self.isZoned && from == PostgresType(.time) && type == PostgresType(.timetz)
    }

    /// A number as a `numeric`.
    private func decimal(_ value: Expression, _ from: PostgresType, to type: PostgresType) -> Expression {
        if from == type { return value }
        var value = value
        if from.isReal, !type.isShort || type.length == nil {
            // With the digits that are sure.
            value = self.number("pg_decimal_of('digits', \(value.sql), 0, \(from.kind == .float4 ? 6 : 15))")
        }
        if type.isShort, type.length ?? .max > DecimalNumber.maxDigits, value.type!.isLong {
            // A column from before `numeric` could be a text. Of what is computed, such as a quotient, it keeps the first 15 digits;
            // what is given, or comes from another column, is refused where it has more.
            let isGiven = value.sql.utf8.first.map { "?'\"".utf8.contains($0) } ?? false
            value = Expression("pg_kept(\(value.sql), \(isGiven ? 0 : 1))", PostgresType.shortNumeric())
        }
        guard let length = type.length else {
            // What it shows after the point stays.
            return value.type!.isInteger ? Expression(value.sql, PostgresType.shortNumeric(scale: 0)) : value
        }
        return Expression("pg_cast(\(value.sql), '\(type.castName)', \(length), \(type.scale ?? 0))", type)
    }

    /// An array's elements come into the form of its type.
    private func array(_ value: Expression, _ type: PostgresType) -> Expression {
        if let from = value.type {
            let isVector = from.kind == .int2vector || from.kind == .oidvector
            let isAlike = from.isArray && (from.kind == type.kind || from.isTextual && type.isTextual)
            if isVector || isAlike && type.length == nil { return Expression(value.sql, type) }
        }
        if self.isZoned, type.kind == .timestamptz, value.type?.kind != .timestamptz {
            return Expression("pg_moments(\(value.sql))", PostgresType(.timestamptz, isArray: true))
        }
        let size = type.length.map { "(\($0)\(type.scale.map { ",\($0)" } ?? ""))" } ?? ""
        return Expression("pg_cast(\(value.sql), '\(type.kind.rawValue)\(size)[]')", type)
    }

    /// A value as an element of an array, or as text in `concat` and `format`: a truth value is one letter there.
    func element(_ value: Expression) -> String {
        guard let type = value.type, !type.isArray, value.sql != "NULL" else { return value.sql }
        switch type.kind {
        case .bool: return "(CASE \(value.sql) WHEN 1 THEN 't' WHEN 0 THEN 'f' END)"
        case .float4, .float8, .numeric: return self.cast(value, to: .text).sql
        default: return value.sql
        }
    }

    /// Whether PostgreSQL stores a value of one type in a column of another without a cast. SQLite would store anything.
    private static func isAssignable(_ from: PostgresType, to type: PostgresType) -> Bool {
        if type.isText { return type.storedAsText == nil || from.isText }
        guard from.isArray == type.isArray else { return from.kind == .int2vector || from.kind == .oidvector }
        if from.kind == type.kind || from.isNumeric && type.isNumeric || type.isTextual { return true }
        let moments: [PostgresType.Kind] = [.date, .timestamp, .timestamptz]
        return switch type.kind {
        case .date, .timestamp, .timestamptz: moments.contains(from.kind)
        case .time: [.timestamp, .timestamptz, .timetz, .interval].contains(from.kind)
        case .timetz: [.timestamptz, .time].contains(from.kind)
        case .interval: from.kind == .time
        case .json, .jsonb: from.kind == .json || from.kind == .jsonb
        case .regclass, .regtype, .regproc, .regnamespace, .xid: true
        default: false
        }
    }

    /// An array for a column of `varchar(n)[]` or `char(n)[]`, which refuses longer elements.
    func fitted(_ value: Expression, to type: PostgresType) throws -> Expression {
        guard type.isArray, type.isTextual, let length = type.length, value.sql != "NULL" else { return value }
        if let text = content(ofLiteral: value.sql) {
            return Expression(literal(try ArrayText.fitted(text, to: type, cuts: false)), type)
        }
        // Older nodes lack the function.
        guard !self.definesSchema else { return value }
        return Expression("pg_fitted(\(value.sql), '\(type.kind.rawValue)(\(length))[]')", type)
    }

    /// A value for a column: what has another form than the column's is brought into it.
    func coerce(_ value: Expression, to type: PostgresType) throws -> Expression {
        if type.isArray, type.isTextual, type.length != nil {
            return try self.fitted(self.coerce(value, to: PostgresType(type.kind, isArray: true)), to: type)
        }
        guard let from = value.type, value.sql != "NULL" else { return value }
        self.noteStoring(value, as: type)
        if type.enumeration != nil { return self.cast(value, to: type) }
        if type.isNumber, type.kind == .numeric {
            let digits = content(ofLiteral: value.sql) ?? value.sql
            if Double(digits)?.isFinite ?? false { return Expression(try Constant(digits, as: type).sql, type) }
            if from.isNumber {
                let number = self.cast(value, to: type)
                return type.isLong ? Expression(Self.exact(number), type) : number
            }
        }
        // Text is converted only where the statement asks for it, or a driver has sent a parameter as text.
        let isParameter = value.sql.startsExactly(with: "?")
        if from.isText, !type.isText, isParameter { return self.cast(value, to: type) }
        guard Self.isAssignable(from, to: type) else {
            throw LanguageError(
                "42804", "a column of type \(type.description) takes no expression of type \(from.description)",
                hint: "You will need to rewrite or cast the expression.")
        }
        if type.isMoment, from.kind != type.kind || from.kind == .timestamptz && type.kind == .date {
            return self.cast(value, to: type)
        }
        if type.withoutPrecision != type {
            guard from.kind == type.kind, let text = content(ofLiteral: value.sql) else {
                return self.cast(value, to: type)
            }
            return Expression(try Constant(text, as: type, in: .utc).sql, type)
        }
        if type.isInteger, !from.isInteger, from.isNumber { return self.cast(value, to: type) }
        if type.kind == .float8, from.kind == .numeric { return self.cast(value, to: type) }
        if type.isArray, !type.isTextual, from.kind != type.kind || type.length != nil {
            return self.array(value, type)
        }
        if type == PostgresType(.time), from.kind != .time { return self.cast(value, to: type) }
        if type == PostgresType(.timetz), from.kind == .timestamptz { return self.cast(value, to: type) }
        if self.takesSessionOffset(from, as: type) { return self.cast(value, to: type) }
        // SQLite would write these in its own way.
        if type.isText, !from.isArray, [.bool, .numeric, .float4, .float8, .timestamptz, .bytea].contains(from.kind) {
            return self.cast(value, to: .text)
        }
        if type.isText, type.kind == .bpchar, from.kind != .bpchar { return self.unpadded(value) }
        if !type.isArray, [.json, .jsonb, .float4].contains(type.kind), from.kind != type.kind {
            return self.cast(value, to: PostgresType(type.kind))
        }
        return value
    }

    /// As a column of `char(n)` stores it.
    func unpadded(_ value: Expression) -> Expression {
        Expression("rtrim(\(self.cast(value, to: .text).sql), ' ')", PostgresType(.bpchar))
    }
}
