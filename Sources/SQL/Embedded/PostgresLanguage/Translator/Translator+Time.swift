import CPgQuery
import SQLText

/// Dates, times and lengths of time: texts to SQLite, which knows nothing of them.
extension Translator {
    private static let interval = PostgresType(.interval)
    private static let time = PostgresType(.time)

    // MARK: Time zones

    /// Moments are kept in UTC: functions tell what the session's clocks show.
    var isZoned: Bool { self.zoneOverride ?? (!self.zone.isUTC && !self.definesSchema) }

    /// Translates for the zone of whichever session evaluates the result, or else for UTC.
    func zoned<Result>(_ isZoned: Bool, _ body: () throws -> Result) rethrows -> Result {
        let before = self.zoneOverride
        self.zoneOverride = isZoned
        defer { self.zoneOverride = before }
        return try body()
    }

    static func readsClock(_ sql: String) -> Bool {
        ["pg_now()", "pg_clock()"].contains { SQLPiece.code(of: sql, contains: $0) }
    }

    /// Whether a stored default is just the current time, as a value of its column's type.
    func isNow(_ sql: String, as type: PostgresType) -> Bool {
        guard type.isMoment else { return false }
        let now = self.zoned(false) { self.cast(Expression("pg_now()", .timestamptz), to: type) }
        return sql == now.sql || sql == Catalog.defaults["now()"]
    }

    /// What the session's clocks show at a moment.
    func local(_ moment: Expression) -> Expression {
        Expression(self.isZoned ? "pg_local(\(moment.sql))" : moment.sql, PostgresType(.timestamp))
    }

    /// When the session's clocks show a date or a time; or the moment that a text tells.
    func moment(_ value: Expression) -> Expression {
        Expression(self.isZoned ? "pg_moment(\(value.sql))" : value.sql, .timestamptz)
    }

    /// Calls a function that counts by what clocks show: for a moment with a time zone, those of the session.
    private func clocked(_ name: String, _ moment: Expression, _ arguments: String...) -> String {
        let isLocal = self.isZoned && moment.type?.kind == .timestamptz
        return "\(name)\(isLocal ? "_local" : "")(\((arguments + [moment.sql]).joined(separator: ", ")))"
    }

    // MARK: Operators

    /// Nil: neither side is a date, a time or a length of time.
    func timeOperation(_ name: String, _ left: Expression, _ right: Expression) throws -> Expression? {
        let interval = Self.interval
        func isTime(_ type: PostgresType?) -> Bool { type == Self.time }
        func isNumber(_ type: PostgresType?) -> Bool { type?.isNumber ?? true }
        switch (name, left.type, right.type) {
        case ("-", .some(let one), .some(let other)) where one.isMoment && other.isMoment:
            return one.kind == .date && other.kind == .date
                ? Expression("pg_days_between(\(left.sql), \(right.sql))", .int4)
                : Expression("pg_difference(\(self.comparable([left, right]).joined(separator: ", ")))", interval)
        case ("+", .some(let one), .some(let date)) where one.isInteger && date == PostgresType(.date):
            return Expression("pg_add_days(\(right.sql), \(left.sql))", date)
        case ("+", .some(let date), .some(let other)), ("-", .some(let date), .some(let other)):
            if date == PostgresType(.date), other.isInteger {
                return Expression("pg_add_days(\(left.sql), \(name)(\(right.sql)))", date)
            }
            if date == PostgresType(.date), isTime(other), name == "+" {
                return Expression("(\(left.sql) || ' ' || \(right.sql))", PostgresType(.timestamp))
            }
            if date.isMoment, other == interval { return self.moved(left, right, isBack: name == "-") }
            if other.isMoment, date == interval, name == "+" { return self.moved(right, left, isBack: false) }
            if isTime(date) || isTime(other), [date, other].allSatisfy({ isTime($0) || $0 == interval }) {
                // Times that lie apart have a length between them; one that is moved stays within its day.
                guard name == "-" || isTime(date) != isTime(other), name == "+" || isTime(date) else { break }
                let sum = "pg_sum(\(left.sql), \(right.sql), \(name)1)"
                return isTime(date) && isTime(other)
                    ? Expression(sum, interval) : Expression("pg_time(\(sum))", Self.time)
            }
            if date == interval, other == interval {
                return Expression("pg_sum(\(left.sql), \(right.sql), \(name)1)", interval)
            }
        case ("*", .some(interval), let factor) where isNumber(factor):
            return Expression("pg_times(\(left.sql), \(right.sql))", interval)
        case ("*", let factor, .some(interval)) where isNumber(factor):
            return Expression("pg_times(\(right.sql), \(left.sql))", interval)
        case ("/", .some(interval), let divisor) where isNumber(divisor):
            return Expression("pg_over(\(left.sql), \(right.sql))", interval)
        default: break
        }
        let isOurs = [left.type, right.type].contains {
            $0.map { $0.isMoment || $0 == interval || isTime($0) } ?? false
        }
        guard isOurs else { return nil }
        throw LanguageError.noOperator(
            "\(left.type?.description ?? "unknown") \(name) \(right.type?.description ?? "unknown")")
    }

    private func moved(_ moment: Expression, _ length: Expression, isBack: Bool) -> Expression {
        Expression(
            self.clocked("pg_add_interval", moment, length.sql, "\(isBack ? -1 : 1)"),
            moment.type?.kind == .date ? PostgresType(.timestamp) : moment.type)
    }

    /// What a constant or a parameter beside a moment or a length of time is: a length, or another moment to subtract.
    func typeBeside(_ type: PostgresType, _ name: String, _ node: Node) -> PostgresType? {
        guard type.isMoment || type == Self.interval || type == Self.time else { return nil }
        guard name == "+" || name == "-" else { return .float8 }
        guard name == "-", type.isMoment else { return Self.interval }
        return node.constantText.map { Moment($0) != nil } ?? true ? type : Self.interval
    }

    // MARK: Functions

    /// A date counts as a moment with a time zone where there is a choice.
    private func asMoment(_ value: Expression) -> Expression {
        value.type?.kind == .date || value.type == nil ? self.cast(value, to: .timestamptz) : value
    }

    func timeCall(_ name: String, _ nodes: [Node]) throws -> Expression? {
        func value(_ index: Int, _ type: PostgresType? = nil) throws -> Expression {
            guard index < nodes.count else {
                throw LanguageError("42883", "function \(name) has too few arguments")
            }
            return try self.expression(nodes[index], expecting: type)
        }
        switch name {
        case "timezone" where nodes.count == 2:
            let zone = try value(0)
            let moment = self.asMoment(try value(1, .timestamptz))
            let isBack = moment.type?.kind == .timestamp
            let sql = zone.type == Self.interval ? "('@' || \(zone.sql))" : zone.sql
            return Expression(
                "pg_zone(\(sql), \(moment.sql), \(isBack ? -1 : 1))", isBack ? .timestamptz : PostgresType(.timestamp))
        case "date" where nodes.count == 1 && self.isZoned:
            let moment = try value(0)
            return moment.type?.kind == .timestamptz ? self.cast(moment, to: PostgresType(.date)) : nil
        case "date_trunc":
            let unit = try value(0, .text).sql
            let moment = try value(1, .timestamptz)
            if moment.type == Self.interval || moment.type == Self.time {
                return Expression("pg_interval_trunc(\(unit), \(moment.sql))", Self.interval)
            }
            let whole = self.asMoment(moment)
            guard nodes.count > 2 else { return Expression(self.clocked("pg_date_trunc", whole, unit), whole.type) }
            let zone = try value(2, .text).sql
            return Expression(
                "pg_zone(\(zone), pg_date_trunc(\(unit), pg_zone(\(zone), \(whole.sql), 1)), -1)", whole.type)
        case "extract", "date_part":
            let (moment, field) = (try value(1), try value(0, .text))
            let sql = self.clocked("pg_extract", moment, field.sql)
            guard name == "extract" else { return Expression(sql, .float8) }
            // Parts of seconds are shown with all their digits.
            let unit = nodes[0].constantText?.lowercased() ?? ""
            let isWhole = moment.type?.kind == .date && unit == "epoch"
            let places = isWhole ? 0 : ["epoch": 6, "second": 6, "seconds": 6, "sec": 6, "milliseconds": 3][unit] ?? 0
            return places > 0
                ? self.number("pg_decimal_of('round', \(sql), 0, \(places))")
                : Expression(sql, PostgresType.shortNumeric(scale: 0))
        case "to_timestamp" where nodes.count == 1:
            return Expression("pg_from_epoch(\(try value(0, .float8).sql))", .timestamptz)
        case "to_timestamp", "to_date":
            let sql = "pg_to_timestamp(\(try value(0, .text).sql), \(try value(1, .text).sql))"
            return name == "to_date"
                ? Expression("substr(\(sql), 1, 10)", PostgresType(.date))
                : self.moment(Expression(sql, PostgresType(.timestamp)))
        case "to_char":
            let subject = try value(0)
            let isLength = subject.type == Self.interval || subject.type == Self.time
            if subject.type?.isNumber ?? false {
                let number = subject.type?.kind == .numeric ? Self.exact(subject) : subject.sql
                let isReal = subject.type?.isReal ?? false
                return Expression("pg_number_text(\(number), \(try value(1, .text).sql), \(isReal ? 1 : 0))", .text)
            }
            let kind =
                isLength
                ? "interval" : subject.type?.kind == .timestamp ? "timestamp" : "timestamptz"
            return Expression(self.clocked("pg_to_char", subject, try value(1, .text).sql, "'\(kind)'"), .text)
        case "age":
            let moments = try nodes.indices.map {
                self.cast(try value($0, .timestamptz), to: PostgresType(.timestamp)).sql
            }
            let today = nodes.count > 1 ? [] : ["date(\(self.local(Expression("pg_now()", .timestamptz)).sql))"]
            return Expression("age(\((today + moments).joined(separator: ", ")))", Self.interval)
        case "date_bin":
            let moment = self.asMoment(try value(1, .timestamptz))
            return Expression(
                "pg_date_bin(\(try value(0, Self.interval).sql), \(moment.sql), \(try value(2, moment.type).sql))",
                moment.type)
        case "make_timestamp", "make_timestamptz", "make_time":
            var parts = try nodes.indices.map { try value($0).sql }
            if name == "make_time" { parts = ["2000", "1", "1"] + parts }
            let sql = "pg_make_timestamp(\(parts.prefix(6).joined(separator: ", ")))"
            if name == "make_time" { return Expression("substr(\(sql), 12)", Self.time) }
            guard parts.count > 6 else {
                let local = Expression(sql, PostgresType(.timestamp))
                return name == "make_timestamp" ? local : self.moment(local)
            }
            // Here an offset counts to the east: `+2`.
            if let zone = nodes[6].constantText, let sign = zone.first, "+-".contains(sign) {
                let offset = zone.contains(":") ? zone : zone + ":00"
                return Expression("pg_zone(\(literal("@" + offset)), \(sql), -1)", .timestamptz)
            }
            return Expression("pg_zone(\(parts[6]), \(sql), -1)", .timestamptz)
        case "make_interval": return try self.makeInterval(nodes)
        case "isfinite":
            let moment = try value(0)
            return Expression("(\(moment.sql) GLOB '*[0-9]*')", .bool)
        case "overlaps" where nodes.count == 4:
            func period(_ index: Int) throws -> [Expression] {
                let start = try value(index, .timestamptz)
                let end = try value(index + 1, start.type)
                return [start, end.type == Self.interval ? try self.timeOperation("+", start, end)! : end]
            }
            let ends = self.comparable(try period(0) + period(2), isSorting: true)
            let one = ("min(\(ends[0]), \(ends[1]))", "max(\(ends[0]), \(ends[1]))")
            let other = ("min(\(ends[2]), \(ends[3]))", "max(\(ends[2]), \(ends[3]))")
            return Expression(
                "(\(one.0) = \(other.0) OR (\(one.0) < \(other.1) AND \(other.0) < \(one.1)))", .bool)
        default: return nil
        }
    }

    private func makeInterval(_ nodes: [Node]) throws -> Expression {
        let names = ["years", "months", "weeks", "days", "hours", "mins", "secs"]
        var parts = names.map { _ in "0" }
        for (index, node) in nodes.enumerated() {
            var (place, value) = (index, node)
            if node.kind == PG_QUERY__NODE__NODE_NAMED_ARG_EXPR {
                let argument = node.namedArgument
                place = names.firstIndex(of: text(argument.name)) ?? -1
                value = argument.arg
            }
            guard parts.indices.contains(place) else {
                throw LanguageError("42883", "function make_interval has no such argument")
            }
            parts[place] = try self.expression(value).sql
        }
        return Expression(
            """
            pg_interval(\(parts[0]) * 12 + \(parts[1]), \(parts[2]) * 7 + \(parts[3]), \
            CAST(round((\(parts[4]) * 3600 + \(parts[5]) * 60 + \(parts[6])) * 1000000.0) AS INTEGER))
            """, Self.interval)
    }

    /// `generate_series` of moments, as a relation.
    func momentSeries(_ arguments: [Expression]) throws -> Expression {
        guard arguments.count == 3 else {
            let types = arguments.map { $0.type?.description ?? "unknown" }.joined(separator: ", ")
            throw LanguageError.noFunction("generate_series(\(types))")
        }
        let isPlain = arguments.prefix(2).contains { $0.type?.kind == .timestamp }
        let type = isPlain ? PostgresType(.timestamp) : .timestamptz
        let (first, last) = (self.cast(arguments[0], to: type).sql, self.cast(arguments[1], to: type).sql)
        let next = self.clocked("pg_add_interval", Expression("v", type), "step", "1")
        // The step's sign tells in which direction it ends.
        return Expression(
            """
            (WITH RECURSIVE s(last, step, sign) AS (SELECT \(last), \(arguments[2].sql), pg_step(\(arguments[2].sql))), g(v) AS \
            (SELECT \(first) FROM s WHERE CASE WHEN sign > 0 THEN \(first) <= last WHEN sign < 0 THEN \(first) >= last END UNION ALL \
            SELECT \(next) FROM g, s WHERE CASE WHEN sign > 0 THEN \(next) <= last WHEN sign < 0 THEN \(next) >= last END) \
            SELECT v AS generate_series FROM g)
            """, type)
    }
}
