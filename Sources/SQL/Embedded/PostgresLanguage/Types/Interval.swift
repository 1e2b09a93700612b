/// A length of time: months and days are kept apart, as they differ in length.
package struct Interval: Equatable, Sendable {
    package var months: Int64 = 0
    package var days: Int64 = 0
    package var microseconds: Int64 = 0

    package init(months: Int64 = 0, days: Int64 = 0, microseconds: Int64 = 0) {
        self.months = months
        self.days = days
        self.microseconds = microseconds
    }

    /// Reads "1 year 2 days 03:04:05.6", "-5 minutes", "1.5 hours", "P1DT2H".
    package init?(_ text: String) {
        if text.first == "P" {
            guard self.take(iso: text) else { return nil }
            return
        }
        var isAgo = false
        var words = text.split { $0 == " " || $0 == "@" }.map(String.init)
        if words.last?.lowercased() == "ago" { (isAgo, words) = (true, words.dropLast()) }
        var index = 0
        // Each unit stands once.
        var units: Set<String> = []
        while index < words.count {
            var word = words[index]
            index += 1
            if word.contains(":") {
                let isNegative = word.hasPrefix("-")
                if isNegative || word.hasPrefix("+") { word.removeFirst() }
                guard let time = Moment.duration(word), units.isDisjoint(with: ["h", "m", "s"]) else { return nil }
                units.formUnion(["h", "m", "s"])
                self.microseconds += isNegative ? -time : time
                continue
            }
            var unit = String(word.drop { $0.isNumber || $0 == "-" || $0 == "+" || $0 == "." })
            let number = word.dropLast(unit.count)
            if unit.isEmpty, let place = number.dropFirst().firstIndex(of: "-") {
                // Years and months.
                guard let years = Int64(number[..<place]), let months = Int64(number[number.index(after: place)...]),
                    years.magnitude < 1 << 40, months < 12
                else { return nil }
                self.months += years * 12 + (number.first == "-" ? -months : months)
                continue
            }
            guard let value = Double(number) else { return nil }
            if unit.isEmpty {
                // A number alone is seconds, one before a time days.
                let next = index < words.count ? words[index] : "s"
                unit = next.contains(":") ? "d" : next
                if unit == next { index += 1 }
            }
            guard let name = Self.names[unit.lowercased()], units.insert(name).inserted, self.add(value, name) else {
                return nil
            }
        }
        guard !words.isEmpty else { return nil }
        if isAgo { self = Interval(months: -self.months, days: -self.days, microseconds: -self.microseconds) }
    }

    /// Short enough to be added to a moment: 10,000 years.
    var isWithinMoments: Bool {
        let days = 3_660_000
        return self.months.magnitude < 120_000 && self.days.magnitude < days
            && self.microseconds.magnitude < UInt64(days) * UInt64(Moment.day)
    }

    /// Sums that no whole number holds stay at the greatest.
    package func adding(_ other: Interval, times sign: Int64 = 1) -> Interval {
        func sum(_ one: Int64, _ other: Int64) -> Int64 {
            let total = Double(one) + Double(sign) * Double(other)
            return abs(total) < 9e18 ? one &+ sign &* other : total < 0 ? -.max : .max
        }
        return Interval(
            months: sum(self.months, other.months), days: sum(self.days, other.days),
            microseconds: sum(self.microseconds, other.microseconds))
    }

    /// Units by all their names.
    private static let names: [String: String] = {
        var names: [String: String] = [:]
        for (unit, words) in [
            "mil": "millennium millennia millenniums mil mils", "c": "century centuries c cent",
            "dec": "decade decades dec decs", "y": "year years y yr yrs", "mon": "month months mon mons",
            "w": "week weeks w", "d": "day days d", "h": "hour hours h hr hrs", "m": "minute minutes m min mins",
            "s": "second seconds s sec secs", "ms": "millisecond milliseconds ms msec msecs msecond mseconds",
            "us": "microsecond microseconds us usec usecs usecond useconds",
        ] {
            for word in words.split(separator: " ") { names[String(word)] = unit }
        }
        return names
    }()

    private mutating func add(_ value: Double, _ unit: String) -> Bool {
        // A million words of this size are less than a whole number holds.
        guard abs(value) < 1e9, self.microseconds.magnitude < 1 << 62 else { return false }
        func whole(_ parts: Double) { self.microseconds += Int64((value * parts * 1e6).rounded()) }
        /// What is left of a unit goes to the next smaller one.
        func part(_ value: Double) -> Double { ((value - value.rounded(.towardZero)) * 1e9).rounded() / 1e9 }
        func days(_ value: Double) {
            self.days += Int64(value)
            self.microseconds += Int64((part(value) * 86_400e6).rounded())
        }
        switch unit {
        case "mil", "c", "dec", "y":
            let months = value * ["mil": 12_000, "c": 1200, "dec": 120, "y": 12][unit]!
            self.months += Int64(months.rounded())
        case "mon":
            self.months += Int64(value)
            days(part(value) * 30)
        case "w": days(value * 7)
        case "d": days(value)
        case "h": whole(3600)
        case "m": whole(60)
        case "s": whole(1)
        case "ms": whole(0.001)
        default: whole(0.000001)
        }
        return true
    }

    /// `P1Y2M3DT4H5M6.5S`.
    private mutating func take(iso text: String) -> Bool {
        var (rest, isTime) = (text.dropFirst(), false)
        while let first = rest.first {
            if first == "T", !isTime {
                rest = rest.dropFirst()
                isTime = true
                continue
            }
            let number = rest.prefix { $0.isNumber || "+-.".contains($0) }
            rest = rest.dropFirst(number.count)
            let units: [Character: String] =
                isTime ? ["H": "h", "M": "m", "S": "s"] : ["Y": "y", "M": "mon", "W": "w", "D": "d"]
            guard let value = Double(number), let letter = rest.popFirst(), let unit = units[letter],
                self.add(value, unit)
            else { return false }
        }
        return text.count > 2
    }

    /// Parts of a month go to its days, as 30 of them, and parts of a day to its time.
    package func multiplied(by factor: Double) -> Interval { self.mapped { $0 * factor } }
    package func divided(by divisor: Double) -> Interval { self.mapped { $0 / divisor } }

    private func mapped(_ scaled: (Double) -> Double) -> Interval {
        func whole(_ value: Double) -> Int64 { Int64(max(-9e18, min(9e18, value))) }
        func part(_ value: Double) -> Double { value - value.rounded(.towardZero) }
        let months = scaled(Double(self.months))
        // To a millionth of a day, as in PostgreSQL: a third of a month is ten days, whatever binary numbers make of it.
        var days = scaled(Double(self.days)) + (part(months) * 30e6).rounded() / 1e6
        if abs(days - days.rounded()) < 1e-12 { days.round() }
        return Interval(
            months: whole(months), days: whole(days),
            microseconds: whole((scaled(Double(self.microseconds)) + part(days) * Double(Moment.day)).rounded()))
    }

    /// How long it is where a month has 30 days, in microseconds: by this lengths of time are compared. At most what a whole
    /// number holds.
    package var span: Int64 {
        let total =
            (Double(self.months) * 30 + Double(self.days)) * Double(Moment.day) + Double(self.microseconds)
        guard abs(total) < 9e18 else { return total < 0 ? -.max : .max }
        return (self.months &* 30 &+ self.days) &* Moment.day &+ self.microseconds
    }

    /// A field, as `extract` gives it.
    package func field(_ name: String) -> Double? {
        let time = self.microseconds
        return switch name.lowercased() {
        case "epoch":
            Double(self.months / 12) * 31_557_600 + Double(self.months % 12) * 2_592_000 + Double(self.days) * 86_400
                + Double(time) / 1e6
        case "year": Double(self.months / 12)
        case "month": Double(self.months % 12)
        case "quarter": Double(self.months % 12 / 3 + 1)
        case "day": Double(self.days)
        case "hour": Double(time / 3_600_000_000)
        case "minute": Double(time / 60_000_000 % 60)
        case "second": Double(time % 60_000_000) / 1e6
        case "milliseconds": Double(time % 60_000_000) / 1e3
        case "microseconds": Double(time % 60_000_000)
        case "decade": Double(self.months / 120)
        case "century": Double(self.months / 1200)
        case "millennium": Double(self.months / 12_000)
        default: nil
        }
    }

    /// The whole units of it; nil for a unit that PostgreSQL does not know.
    package func truncated(to unit: String) -> Interval? {
        func months(_ count: Int64) -> Interval { Interval(months: self.months / count * count) }
        func time(_ length: Int64) -> Interval {
            Interval(months: self.months, days: self.days, microseconds: self.microseconds / length * length)
        }
        return switch unit.lowercased() {
        case "microseconds": self
        case "milliseconds": time(1000)
        case "second": time(1_000_000)
        case "minute": time(60_000_000)
        case "hour": time(3_600_000_000)
        case "day": Interval(months: self.months, days: self.days)
        case "month": months(1)
        case "quarter": months(3)
        case "year": months(12)
        case "decade": months(120)
        case "century": months(1200)
        case "millennium": months(12_000)
        default: nil
        }
    }

    /// Whole days out of the hours, and whole months out of the days.
    package func justified(hours: Bool, days: Bool) -> Interval {
        var result = self
        if hours {
            result.days &+= result.microseconds / Moment.day
            result.microseconds %= Moment.day
        }
        if days {
            result.months &+= result.days / 30
            result.days %= 30
        }
        // All parts get one sign.
        if days, result.months > 0, result.days < 0 || result.days == 0 && result.microseconds < 0 {
            (result.months, result.days) = (result.months - 1, result.days + 30)
        } else if days, result.months < 0, result.days > 0 || result.days == 0 && result.microseconds > 0 {
            (result.months, result.days) = (result.months + 1, result.days - 30)
        }
        if hours, result.days > 0, result.microseconds < 0 {
            (result.days, result.microseconds) = (result.days - 1, result.microseconds + Moment.day)
        } else if hours, result.days < 0, result.microseconds > 0 {
            (result.days, result.microseconds) = (result.days + 1, result.microseconds - Moment.day)
        }
        return result
    }

    /// From one moment to another in years, months, days and time, as one counts on a calendar.
    package init(from start: Moment, to end: Moment) {
        guard start.microseconds <= end.microseconds else {
            let length = Interval(from: end, to: start)
            self.init(months: -length.months, days: -length.days, microseconds: -length.microseconds)
            return
        }
        let (first, last) = (Moment.floor(start.microseconds, Moment.day), Moment.floor(end.microseconds, Moment.day))
        let (one, two) = (Moment.civil(first), Moment.civil(last))
        self.init()
        self.months = Int64((two.year - one.year) * 12 + two.month - one.month)
        self.days = Int64(two.day - one.day)
        self.microseconds = end.microseconds - last * Moment.day - (start.microseconds - first * Moment.day)
        if self.microseconds < 0 { (self.microseconds, self.days) = (self.microseconds + Moment.day, self.days - 1) }
        while self.days < 0 {
            self.days += Int64(Moment.days(in: one.month, of: one.year))
            self.months -= 1
        }
    }

    package var description: String {
        var parts: [String] = []
        var isBefore = false
        func add(_ value: Int64, _ unit: String) {
            guard value != 0 else { return }
            // After what is negative the sign is said, also where it is not.
            parts.append("\(isBefore && value > 0 ? "+" : "")\(value) \(unit)\(value == 1 ? "" : "s")")
            isBefore = value < 0
        }
        add(self.months / 12, "year")
        add(self.months % 12, "mon")
        add(self.days, "day")
        if self.microseconds != 0 || parts.isEmpty {
            let sign = self.microseconds < 0 ? "-" : isBefore ? "+" : ""
            parts.append(sign + Moment.time(abs(self.microseconds)))
        }
        return parts.joined(separator: " ")
    }

    /// As `IntervalStyle = iso_8601` shows it: `P1Y2DT-3M-4.5S`.
    package var iso8601: String {
        func part(_ value: Int64, _ unit: String) -> String { value == 0 ? "" : "\(value)\(unit)" }
        let date = part(self.months / 12, "Y") + part(self.months % 12, "M") + part(self.days, "D")
        guard self.microseconds != 0 else { return date.isEmpty ? "PT0S" : "P" + date }
        let (minutes, rest) = self.microseconds.quotientAndRemainder(dividingBy: 60_000_000)
        let fraction = Moment.time(abs(rest)).drop { $0 != "." }
        let seconds = rest == 0 ? "" : "\(rest < 0 ? "-" : "")\(abs(rest) / 1_000_000)\(fraction)S"
        return "P\(date)T" + part(minutes / 60, "H") + part(minutes % 60, "M") + seconds
    }
}
