import Database
import PostgresLanguage

/// Dates, times and lengths of time. The translator knows which is which, and calls these by their own names.
extension Functions {
    private static func moment(_ value: SQLValue) throws -> Moment {
        guard let moment = Moment(Self.text(value)) else {
            throw FunctionError("22007", "invalid input syntax for type timestamp: \"\(Self.text(value))\"")
        }
        return moment
    }

    private static func interval(_ value: SQLValue) throws -> Interval {
        guard let interval = Interval(Self.text(value)) else {
            throw FunctionError("22007", "invalid input syntax for type interval: \"\(Self.text(value))\"")
        }
        return interval
    }

    private static func unknown(_ unit: SQLValue) -> FunctionError {
        FunctionError("22023", "unit \"\(self.text(unit))\" not recognized")
    }

    private static func outOfRange(_ type: String = "timestamp") -> FunctionError {
        FunctionError("22008", "\(type) out of range")
    }

    /// Sorts a `timetz`: by its time in UTC, then by its offset.
    static func key(ofZonedTime text: String) -> Int64? {
        guard let (time, offset) = Moment.zonedTime(text) else { return nil }
        let east = (offset ?? 0) / 1_000_000
        return (time - east * 1_000_000) * 200_000 - east
    }

    /// `infinity`, `-infinity`.
    private static func isEndless(_ value: SQLValue) -> Bool {
        if case .text(let text) = value { text == "infinity" || text == "-infinity" } else { false }
    }

    /// Parts that grow without an end are infinite, the others are none.
    private static func endlessField(_ name: String, _ value: SQLValue) -> SQLValue {
        let endless = ["epoch", "year", "isoyear", "decade", "century", "millennium", "julian"]
        guard endless.contains(name.lowercased()) else { return .null }
        return .real(self.text(value).hasPrefix("-") ? -.infinity : .infinity)
    }

    private func addDays(_ connection: SQLiteConnection) throws {
        try self.strict(connection, "pg_add_days", 2) { arguments in
            if Self.isEndless(arguments[0]) { return arguments[0] }
            let days = Interval(days: Int64(Self.integer(arguments[1])))
            guard let sum = try Self.moment(arguments[0]).adding(days) else { throw Self.outOfRange("date") }
            return .text(sum.date)
        }
        try self.strict(connection, "pg_days_between", 2) { arguments in
            guard !arguments.contains(where: Self.isEndless) else {
                throw FunctionError("22008", "cannot subtract infinite dates")
            }
            let length = try Self.moment(arguments[0]).microseconds - Self.moment(arguments[1]).microseconds
            return .integer(length / Moment.day)
        }
        // A number by a pattern. Of a floating-point one there are 15 digits.
        try self.strict(connection, "pg_number_text", 3) { arguments in
            let pattern = try NumberPattern(Self.text(arguments[1]))
            guard let number = LongDecimal(Self.text(arguments[0])) else {
                throw FunctionError("0A000", "to_char of what is not finite is not supported")
            }
            let size = number.magnitude.text.prefix { $0 != "." }.count
            return .text(
                pattern.text(of: Self.integer(arguments[2]) == 0 ? number : number.rounded(to: max(0, 15 - size))))
        }
    }

    func addTime(_ connection: SQLiteConnection) throws {
        let facts = self.facts
        try self.addDays(connection)
        try connection.define("pg_now", arguments: 0, isConstant: false) { _ in
            .text(Moment(microseconds: facts.beganAt).timestamp)
        }
        try connection.define("pg_clock", arguments: 0, isConstant: false) { _ in
            .text(Moment(microseconds: Self.clock()).timestamp)
        }
        try self.addLocalTime(connection)
        try self.strict(connection, "pg_extract", 2) { arguments in
            let (field, text) = (Self.text(arguments[0]), Self.text(arguments[1]))
            if Self.isEndless(arguments[1]) { return Self.endlessField(field, arguments[1]) }
            let value = try Moment(text).map { $0.field(field) } ?? Self.interval(arguments[1]).field(field)
            guard let value else { throw Self.unknown(arguments[0]) }
            return Int64(exactly: value).map { .integer($0) } ?? .real(value)
        }
        try self.strict(connection, "pg_date_trunc", 2) { arguments in
            if Self.isEndless(arguments[1]) { return arguments[1] }
            guard let result = try Self.moment(arguments[1]).truncated(to: Self.text(arguments[0])) else {
                throw Self.unknown(arguments[0])
            }
            return .text(result.timestamp)
        }
        try self.strict(connection, "pg_add_interval", 3) { arguments in
            if Self.isEndless(arguments[2]) { return arguments[2] }
            let sign: Int64 = Self.integer(arguments[1]) < 0 ? -1 : 1
            guard let sum = try Self.moment(arguments[2]).adding(try Self.interval(arguments[0]), times: sign) else {
                throw Self.outOfRange()
            }
            return .text(sum.timestamp)
        }
        try self.strict(connection, "pg_difference", 2) { arguments in
            guard !arguments.contains(where: Self.isEndless) else {
                throw FunctionError("22008", "cannot subtract infinite timestamps")
            }
            let length = try Self.moment(arguments[0]).microseconds - Self.moment(arguments[1]).microseconds
            return .text(Interval(days: length / Moment.day, microseconds: length % Moment.day).description)
        }
        try self.strict(connection, "age", 2) { arguments in
            .text(Interval(from: try Self.moment(arguments[1]), to: try Self.moment(arguments[0])).description)
        }
        try self.strict(connection, "pg_from_epoch", 1) { arguments in
            guard case .real(let seconds) = try arguments[0].constant.cast(to: .float8), abs(seconds) < 1e11 else {
                throw Self.outOfRange()
            }
            return .text(Moment(microseconds: Int64((seconds * 1e6).rounded()) - Moment.epoch).timestamp)
        }
        // What the clocks of a zone show at a moment; or, backwards, the moment at which they show it.
        try self.strict(connection, "pg_zone", 3) { arguments in
            if Self.isEndless(arguments[1]) { return arguments[1] }
            let isBack = Self.integer(arguments[2]) < 0
            let name = Self.text(arguments[0])
            let zone: Zone
            if let length = Interval(name), name.contains(":") || name.contains(" "), length.months == 0,
                length.days == 0
            {
                guard length.microseconds.magnitude < Moment.day * 8 else { throw Self.outOfRange() }
                zone = .fixed(length.microseconds / 1_000_000)
            } else {
                zone = try TimeZones.zone(name)
            }
            let moment = try Self.moment(arguments[1])
            return .text((isBack ? zone.moment(ofLocal: moment) : zone.local(moment)).timestamp)
        }
        try self.strict(connection, "pg_make_timestamp", 6) { arguments in
            let date = try Self.date(arguments)
            let (hours, minutes) = (Self.integer(arguments[3]), Self.integer(arguments[4]))
            guard case .real(let seconds) = try arguments[5].constant.cast(to: .float8), (0...24).contains(hours),
                (0..<60).contains(minutes), (0...60).contains(seconds)
            else { throw Self.outOfRange("time field value") }
            let time = Double(hours * 3600 + minutes * 60)
            return .text(
                Moment(microseconds: date.microseconds + Int64(((time + seconds) * 1e6).rounded())).timestamp)
        }
        try self.strict(connection, "make_date", 3) { .text(try Self.date($0).date) }
        try self.strict(connection, "pg_date_bin", 3) { arguments in
            let (length, origin) = (try Self.interval(arguments[0]), try Self.moment(arguments[2]).microseconds)
            guard length.months == 0, length.span > 0 else {
                throw FunctionError("0A000", "timestamps cannot be binned into intervals containing months or years")
            }
            let bins = Moment.floor(try Self.moment(arguments[1]).microseconds - origin, length.span)
            return .text(Moment(microseconds: origin + bins * length.span).timestamp)
        }
    }

    /// Of moments, by the clocks of the session's time zone: no index may stand on what they give.
    private func addLocalTime(_ connection: SQLiteConnection) throws {
        let facts = self.facts
        func define(_ name: String, _ count: Int, _ body: @escaping (Zone, Moment, [SQLValue]) throws -> SQLValue)
            throws
        {
            try self.strict(connection, name, count, isConstant: false) { arguments in
                guard Self.isEndless(arguments.last!) else {
                    return try body(facts.zone, try Self.moment(arguments.last!), arguments)
                }
                return name == "pg_extract_local"
                    ? Self.endlessField(Self.text(arguments[0]), arguments[1])
                    : name == "pg_to_char_local" ? .null : arguments.last!
            }
        }
        try define("pg_local", 1) { zone, moment, _ in .text(zone.local(moment).timestamp) }
        try define("pg_shown", 1) { zone, moment, _ in .text(zone.text(of: moment)) }
        // What the clocks show; or a text, which may name another zone.
        try self.strict(connection, "pg_moment", 1, isConstant: false) { arguments in
            SQLValue(try Constant(Self.text(arguments[0]), as: .timestamptz, in: facts.zone))
        }
        try self.strict(connection, "pg_moments", 1, isConstant: false) { arguments in
            SQLValue(
                try Constant(Self.text(arguments[0]), as: PostgresType(.timestamptz, isArray: true), in: facts.zone))
        }
        try define("pg_extract_local", 2) { zone, moment, arguments in
            guard let value = zone.field(Self.text(arguments[0]), of: moment) else { throw Self.unknown(arguments[0]) }
            return Int64(exactly: value).map { .integer($0) } ?? .real(value)
        }
        try define("pg_date_trunc_local", 2) { zone, moment, arguments in
            guard let start = zone.truncated(moment, to: Self.text(arguments[0])) else {
                throw Self.unknown(arguments[0])
            }
            return .text(start.timestamp)
        }
        try define("pg_add_interval_local", 3) { zone, moment, arguments in
            let sign: Int64 = Self.integer(arguments[1]) < 0 ? -1 : 1
            guard let sum = zone.adding(try Self.interval(arguments[0]), to: moment, times: sign) else {
                throw Self.outOfRange()
            }
            return .text(sum.timestamp)
        }
        try define("pg_to_char_local", 3) { zone, moment, arguments in
            guard Self.text(arguments[1]) != "json" else {
                return .text(zone.local(moment).timestamp.replacing(" ", with: "T") + zone.text(of: moment, "TZH:TZM"))
            }
            return Self.text(arguments[0]).isEmpty ? .null : .text(zone.text(of: moment, Self.text(arguments[0])))
        }
    }

    private static func date(_ parts: [SQLValue]) throws -> Moment {
        let numbers = parts.prefix(3).map { String(self.integer($0)) }
        let padded = String(repeating: "0", count: max(0, 4 - numbers[0].count)) + numbers[0]
        guard let moment = Moment("\(padded)-\(numbers[1])-\(numbers[2])") else {
            throw FunctionError("22008", "date field value out of range: \(numbers.joined(separator: "-"))")
        }
        return moment
    }

    func addIntervals(_ connection: SQLiteConnection) throws {
        try self.strict(connection, "pg_sum", 3) { arguments in
            let sign: Int64 = Self.integer(arguments[2]) < 0 ? -1 : 1
            return .text(
                try Self.interval(arguments[0]).adding(try Self.interval(arguments[1]), times: sign).description)
        }
        for (name, isProduct) in [("pg_times", true), ("pg_over", false)] {
            try self.strict(connection, name, 2) { arguments in
                guard case .real(let factor) = try arguments[1].constant.cast(to: .float8), abs(factor) < 1e9 else {
                    throw Self.outOfRange("interval")
                }
                guard isProduct || factor != 0 else { throw FunctionError("22012", "division by zero") }
                let interval = try Self.interval(arguments[0])
                return .text((isProduct ? interval.multiplied(by: factor) : interval.divided(by: factor)).description)
            }
        }
        // By these they are compared, and the second keeps the interval behind what sorts it.
        try self.strict(connection, "pg_span", 1) { .integer(try Self.interval($0[0]).span) }
        try self.strict(connection, "pg_spanned", 1) { arguments in
            let digits = String(UInt64(bitPattern: try Self.interval(arguments[0]).span) ^ 1 << 63)
            return .text(String(repeating: "0", count: 20 - digits.count) + digits + Self.text(arguments[0]))
        }
        // Their parts are added up by SQLite.
        try self.strict(connection, "pg_months", 1) { .integer(try Self.interval($0[0]).months) }
        try self.strict(connection, "pg_days", 1) { .integer(try Self.interval($0[0]).days) }
        try self.strict(connection, "pg_microseconds", 1) { .integer(try Self.interval($0[0]).microseconds) }
        try self.strict(connection, "pg_interval", 3) { arguments in
            // What was too large for a whole number became a double.
            let parts = try arguments.map { value in
                guard case .integer(let number) = value else { throw Self.outOfRange("interval") }
                return number
            }
            guard Int32(exactly: parts[0]) != nil, Int32(exactly: parts[1]) != nil, parts[2].magnitude < Int64.max
            else {
                throw Self.outOfRange("interval")
            }
            return .text(Interval(months: parts[0], days: parts[1], microseconds: parts[2]).description)
        }
        try self.strict(connection, "pg_sum_intervals", 1) { arguments in
            let items = try ArrayText.decode(Self.text(arguments[0])).compactMap { $0 }
            guard !items.isEmpty else { return .null }
            var (months, days, microseconds) = (Int128(0), Int128(0), Int128(0))
            for item in items {
                let interval = try Self.interval(.text(item))
                months += Int128(interval.months)
                days += Int128(interval.days)
                microseconds += Int128(interval.microseconds)
            }
            guard Int32(exactly: months) != nil, Int32(exactly: days) != nil,
                microseconds.magnitude < UInt128(Int64.max)
            else { throw Self.outOfRange("interval") }
            return .text(
                Interval(months: Int64(months), days: Int64(days), microseconds: Int64(microseconds)).description)
        }
        try self.strict(connection, "pg_step", 1) { arguments in
            let span = try Self.interval(arguments[0]).span
            guard span != 0 else { throw FunctionError("22023", "step size cannot equal zero") }
            return .integer(span < 0 ? -1 : 1)
        }
        // By this times with a zone are compared: when they are, and of the same time the one more to the east first.
        try self.strict(connection, "pg_zoned_time", 1) { arguments in
            Self.key(ofZonedTime: Self.text(arguments[0])).map { .integer($0) } ?? .null
        }
        // The time of day: of what an interval has beyond whole days.
        try self.strict(connection, "pg_time", 1) { arguments in
            let time = try Self.interval(arguments[0]).microseconds
            return .text(Moment.time(time - Moment.floor(time, Moment.day) * Moment.day))
        }
        try self.strict(connection, "pg_interval_trunc", 2) { arguments in
            guard let result = try Self.interval(arguments[1]).truncated(to: Self.text(arguments[0])) else {
                throw Self.unknown(arguments[0])
            }
            return .text(result.description)
        }
        for (name, hours, days) in [
            ("justify_hours", true, false), ("justify_days", false, true), ("justify_interval", true, true),
        ] {
            try self.strict(connection, name, 1) { arguments in
                .text(try Self.interval(arguments[0]).justified(hours: hours, days: days).description)
            }
        }
        try self.strict(connection, "pg_to_char", 3) { arguments in
            if Self.isEndless(arguments[2]) { return .null }
            let pattern = Self.text(arguments[0])
            guard !pattern.isEmpty else { return .null }
            switch Self.text(arguments[1]) {
            case "interval": return .text(try Self.interval(arguments[2]).formatted(pattern))
            case "timestamp": return .text(try Self.moment(arguments[2]).formatted(pattern))
            default: return .text(Zone.utc.text(of: try Self.moment(arguments[2]), pattern))
            }
        }
        try self.strict(connection, "pg_to_timestamp", 2) { arguments in
            .text(try Moment(Self.text(arguments[0]), in: Self.text(arguments[1])).timestamp)
        }
    }
}
