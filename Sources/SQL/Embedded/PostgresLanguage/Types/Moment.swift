/// Dates and times, as they are kept in SQLite: text of one fixed form, in UTC, so that they sort and compare.
package struct Moment: Equatable, Sendable {
    /// Microseconds since 2000-01-01 00:00:00 UTC, as PostgreSQL counts.
    package var microseconds: Int64

    package static let day: Int64 = 86_400_000_000
    /// From 1970 to 2000.
    package static let epoch: Int64 = 946_684_800_000_000

    package init(microseconds: Int64) { self.microseconds = microseconds }

    // MARK: Text

    /// Reads "2024-02-29", "2024-02-29 12:30", "2024-02-29T12:30:00.5+02:00", "now" excepted.
    /// - Parameter zone: nil: what the clocks show, wherever they are. Else the moment: where the text names no time zone, the
    ///   clocks are those of `zone`.
    package init?(_ text: some StringProtocol, in zone: Zone? = nil) {
        guard let moment = Moment(iso: text, in: zone) ?? LooseMoment.iso(text).flatMap({ Moment(iso: $0, in: zone) })
        else { return nil }
        self = moment
    }

    private init?(iso text: some StringProtocol, in zone: Zone?) {
        var scanner = Scanner(text)
        // Of two digits it might be a day.
        guard let year = scanner.number(), scanner.place > 2, scanner.take("-"), let month = scanner.number(),
            scanner.take("-"),
            let day = scanner.number(), (1...12).contains(month),
            (1...Self.days(in: month, of: year)).contains(day), (1...9999).contains(year)
        else { return nil }
        self.microseconds = Self.days(year, month, day) * Self.day
        var offset: Int64?
        if !scanner.isAtEnd {
            // A zone may follow the date at once: "2024-02-29 +01", as JDBC sends one.
            if (scanner.take(" ") || scanner.take("T") || scanner.take("t")) && scanner.isAtNumber {
                guard let time = Self.time(&scanner) else { return nil }
                self.microseconds += time
            }
            guard Self.offset(&scanner, &offset), scanner.isAtEnd else { return nil }
        }
        guard let zone else { return }
        if let offset { self.microseconds -= offset } else { self = zone.moment(ofLocal: self) }
    }

    /// Microseconds of a time of day.
    package static func time(_ text: some StringProtocol) -> Int64? {
        self.zonedTime(text)?.time
    }

    /// A time of day, and the microseconds east of Greenwich that its text tells.
    package static func zonedTime(_ text: some StringProtocol) -> (time: Int64, offset: Int64?)? {
        var scanner = Scanner(text)
        var offset: Int64?
        guard let time = self.time(&scanner), self.offset(&scanner, &offset), scanner.isAtEnd else { return nil }
        return (time, offset)
    }

    /// Microseconds of hours, minutes and seconds that are no time of day: there may be more than 24 hours.
    static func duration(_ text: some StringProtocol) -> Int64? {
        var scanner = Scanner(text)
        guard let time = self.time(&scanner, maxHours: 999_999_999), scanner.isAtEnd else { return nil }
        return time
    }

    private static func time(_ scanner: inout Scanner, maxHours: Int = 24) -> Int64? {
        guard let hour = scanner.number(), scanner.take(":"), let minute = scanner.number(), hour <= maxHours,
            minute < 60
        else { return nil }
        var time = Int64(hour * 3600 + minute * 60) * 1_000_000
        if scanner.take(":") {
            guard let second = scanner.number(), second <= 60 else { return nil }
            time += Int64(second) * 1_000_000
            if scanner.take(".") {
                guard let fraction = scanner.fraction() else { return nil }
                time += fraction
            }
        }
        return time
    }

    /// Microseconds east of Greenwich; none where the text ends before.
    /// - Returns: false where it does not parse.
    private static func offset(_ scanner: inout Scanner, _ offset: inout Int64?) -> Bool {
        while scanner.take(" ") {}
        guard !scanner.isAtEnd else { return true }
        if scanner.take("Z") || scanner.take("z") || scanner.take("UTC") || scanner.take("GMT") {
            offset = 0
            return true
        }
        let sign: Int64
        if scanner.take("+") { sign = 1 } else if scanner.take("-") { sign = -1 } else { return false }
        guard var hours = scanner.number() else { return false }
        var (minutes, seconds) = (0, 0)
        if hours > 99 {
            (hours, minutes) = (hours / 100, hours % 100)
        } else if scanner.take(":") {
            guard let more = scanner.number() else { return false }
            minutes = more
            if scanner.take(":") { seconds = scanner.number() ?? 0 }
        }
        guard hours < 24, minutes < 60, seconds < 60 else { return false }
        offset = sign * Int64(hours * 3600 + minutes * 60 + seconds) * 1_000_000
        return true
    }

    package var date: String {
        let (year, month, day) = Self.civil(Self.floor(self.microseconds, Self.day))
        return "\(Self.padded(year, 4))-\(Self.padded(month, 2))-\(Self.padded(day, 2))"
    }

    package var timestamp: String {
        self.date + " " + Self.time(self.microseconds - Self.floor(self.microseconds, Self.day) * Self.day)
    }

    package static func time(_ microseconds: Int64) -> String {
        let seconds = Int(microseconds / 1_000_000)
        var out =
            "\(self.padded(seconds / 3600, 2)):\(self.padded(seconds / 60 % 60, 2)):\(self.padded(seconds % 60, 2))"
        var fraction = Int(microseconds % 1_000_000)
        guard fraction > 0 else { return out }
        var digits = 6
        while fraction % 10 == 0 { (fraction, digits) = (fraction / 10, digits - 1) }
        out += "." + self.padded(fraction, digits)
        return out
    }

    private static func padded(_ number: Int, _ digits: Int) -> String {
        let text = String(number)
        return String(repeating: "0", count: max(0, digits - text.count)) + text
    }

    /// To so many digits of a second.
    func rounded(to digits: Int) -> Moment {
        let unit = (0..<max(0, 6 - digits)).reduce(Int64(1)) { unit, _ in unit * 10 }
        return Moment(microseconds: Self.floor(self.microseconds + unit / 2, unit) * unit)
    }

    /// `infinity`, which sorts behind all dates and moments, and `-infinity` before them; nil for another text.
    static func endless(_ text: some StringProtocol) -> String? {
        guard text.utf8.count < 20 else { return nil }
        return switch text.lowercased().filter({ $0 != " " }) {
        case "infinity", "+infinity", "inf", "+inf": "infinity"
        case "-infinity", "-inf": "-infinity"
        default: nil
        }
    }

    // MARK: Calendar

    package static func floor(_ value: Int64, _ unit: Int64) -> Int64 {
        value >= 0 ? value / unit : -((-value + unit - 1) / unit)
    }

    static func days(in month: Int, of year: Int) -> Int {
        switch month {
        case 2: year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28
        case 4, 6, 9, 11: 30
        default: 31
        }
    }

    /// Days since 2000-01-01 of a date in the Gregorian calendar. Years are counted from March, so the leap day is the last.
    static func days(_ year: Int, _ month: Int, _ day: Int) -> Int64 {
        let shifted = month <= 2 ? year - 1 : year
        let era = Int(self.floor(Int64(shifted), 400))
        let yearOfEra = shifted - era * 400
        let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
        let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
        return Int64(era) * 146_097 + Int64(dayOfEra) - 730_425
    }

    static func civil(_ days: Int64) -> (year: Int, month: Int, day: Int) {
        let shifted = days + 730_425
        let era = self.floor(shifted, 146_097)
        let dayOfEra = Int(shifted - era * 146_097)
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let place = (5 * dayOfYear + 2) / 153
        let month = place < 10 ? place + 3 : place - 9
        return (yearOfEra + Int(era) * 400 + (month <= 2 ? 1 : 0), month, dayOfYear - (153 * place + 2) / 5 + 1)
    }

    /// The beginning of the unit that the moment lies in; nil for a unit that PostgreSQL does not know.
    package func truncated(to unit: String) -> Moment? {
        let days = Self.floor(self.microseconds, Self.day)
        let (year, month, _) = Self.civil(days)
        func at(_ days: Int64) -> Moment { Moment(microseconds: days * Self.day) }
        func steps(_ length: Int64) -> Moment {
            Moment(microseconds: Self.floor(self.microseconds, length) * length)
        }
        return switch unit.lowercased() {
        case "microseconds": self
        case "milliseconds": steps(1000)
        case "second": steps(1_000_000)
        case "minute": steps(60_000_000)
        case "hour": steps(3_600_000_000)
        case "day": at(days)
        // 2000-01-01 was a Saturday.
        case "week": at(days - (days + 5 - Self.floor(days + 5, 7) * 7))
        case "month": at(Self.days(year, month, 1))
        case "quarter": at(Self.days(year, (month - 1) / 3 * 3 + 1, 1))
        case "year": at(Self.days(year, 1, 1))
        case "decade": at(Self.days(year / 10 * 10, 1, 1))
        case "century": at(Self.days((year - 1) / 100 * 100 + 1, 1, 1))
        case "millennium": at(Self.days((year - 1) / 1000 * 1000 + 1, 1, 1))
        default: nil
        }
    }

    /// A field, as `extract` gives it.
    package func field(_ name: String) -> Double? {
        let days = Self.floor(self.microseconds, Self.day)
        let time = self.microseconds - days * Self.day
        let (year, month, day) = Self.civil(days)
        return switch name.lowercased() {
        case "epoch": Double(self.microseconds + Self.epoch) / 1e6
        case "year": Double(year)
        case "month": Double(month)
        case "day": Double(day)
        case "hour": Double(time / 3_600_000_000)
        case "minute": Double(time / 60_000_000 % 60)
        case "second": Double(time % 60_000_000) / 1e6
        case "milliseconds", "msec": Double(time % 60_000_000) / 1e3
        case "microseconds": Double(time % 60_000_000)
        case "quarter": Double((month - 1) / 3 + 1)
        case "dow": Double(days + 6 - Self.floor(days + 6, 7) * 7)
        case "isodow": Double(days + 5 - Self.floor(days + 5, 7) * 7 + 1)
        case "doy": Double(days - Self.days(year, 1, 1) + 1)
        case "week", "isoyear":
            // The week that has the year's first Thursday is the first: the Thursday of this one tells.
            switch Self.civil(days + 3 - (days + 5 - Self.floor(days + 5, 7) * 7)) {
            case let thursday where name.lowercased() == "week":
                Double((days + 3 - (days + 5 - Self.floor(days + 5, 7) * 7) - Self.days(thursday.year, 1, 1)) / 7 + 1)
            case let thursday: Double(thursday.year)
            }
        case "julian": Double(days + 2_451_545) + Double(time) / Double(Self.day)
        case "millennium": Double((year - 1) / 1000 + 1)
        case "decade": Double(year / 10)
        case "century": Double((year - 1) / 100 + 1)
        case "timezone", "timezone_hour", "timezone_minute": 0
        default: nil
        }
    }

    /// Nil where it lies beyond the year 9999, or before the first.
    package func adding(_ interval: Interval, times factor: Int64 = 1) -> Moment? {
        guard abs(factor) == 1, interval.isWithinMoments else { return nil }
        var days = Self.floor(self.microseconds, Self.day)
        let time = self.microseconds - days * Self.day
        if interval.months != 0 {
            let (year, month, day) = Self.civil(days)
            let months = Int64(year * 12 + month - 1) + interval.months * factor
            let newYear = Int(Self.floor(months, 12))
            let newMonth = Int(months - Int64(newYear) * 12) + 1
            days = Self.days(newYear, newMonth, min(day, Self.days(in: newMonth, of: newYear)))
        }
        let moment = Moment(
            microseconds: (days + interval.days * factor) * Self.day + time + interval.microseconds * factor)
        let limits = Self.days(1, 1, 1) * Self.day..<Self.days(10_000, 1, 1) * Self.day
        return limits.contains(moment.microseconds) ? moment : nil
    }
}

/// Numbers and separators of a short text.
private struct Scanner {
    private var bytes: [UInt8]
    private(set) var place = 0

    init(_ text: some StringProtocol) {
        self.bytes = Array(text.utf8)
        while self.bytes.last == 32 { self.bytes.removeLast() }
        while self.place < self.bytes.count, self.bytes[self.place] == 32 { self.place += 1 }
    }

    var isAtEnd: Bool { self.place >= self.bytes.count }
    var isAtNumber: Bool { !self.isAtEnd && (48...57).contains(self.bytes[self.place]) }

    mutating func take(_ text: StaticString) -> Bool {
        text.withUTF8Buffer { wanted in
            guard self.bytes.count - self.place >= wanted.count,
                self.bytes[self.place..<self.place + wanted.count].elementsEqual(wanted)
            else { return false }
            self.place += wanted.count
            return true
        }
    }

    mutating func number() -> Int? {
        var value = 0
        let start = self.place
        while self.place < self.bytes.count, (48...57).contains(self.bytes[self.place]), self.place - start < 9 {
            value = value * 10 + Int(self.bytes[self.place] - 48)
            self.place += 1
        }
        return self.place > start ? value : nil
    }

    /// Digits after a point, as microseconds.
    mutating func fraction() -> Int64? {
        var value: Int64 = 0
        var digits = 0
        while self.place < self.bytes.count, (48...57).contains(self.bytes[self.place]) {
            if digits < 6 { value = value * 10 + Int64(self.bytes[self.place] - 48) }
            digits += 1
            self.place += 1
        }
        guard digits > 0 else { return nil }
        for _ in min(digits, 6)..<6 { value *= 10 }
        // The seventh digit rounds.
        return digits > 6 && self.bytes[self.place - digits + 6] >= 53 ? value + 1 : value
    }
}
