/// Texts of `to_char`, `to_date` and `to_timestamp`: `YYYY-MM-DD HH24:MI:SS`.
enum TimePattern {
    private static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
        "December",
    ]
    private static let weekdays = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"]
    private static let romans = ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"]
    /// Longer ones first, so that none is taken for the beginning of another.
    private static let fields = [
        "MONTH", "SSSSS", "Y,YYY", "HH24", "HH12", "YYYY", "IYYY", "SSSS", "A.M.", "P.M.", "A.D.", "B.C.", "IDDD",
        "DDD", "DAY", "MON", "TZH", "TZM", "YYY", "IYY", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6", "YY", "IY", "MM",
        "MI", "MS", "US", "DD", "DY", "HH", "SS", "AM", "PM", "AD", "BC", "RM", "TZ", "OF", "IW", "WW", "CC", "ID",
        "Q", "D", "W", "J", "Y", "I",
    ]
    private static let fieldsByLetter = Dictionary(grouping: Self.fields) { $0.first! }

    /// `1st`, `12th`, `23rd`.
    static func ordinal(_ number: String) -> String {
        let tail = number.suffix(2)
        guard tail.count < 2 || tail.first != "1" else { return "th" }
        return ["1": "st", "2": "nd", "3": "rd"][tail.last ?? "0"] ?? "th"
    }

    private enum Part {
        case text(Character)
        /// `written`: its letters tell how a name's are to be.
        /// `ordinal`: TH or th, which follows a number.
        case field(String, written: Substring, isPadded: Bool, ordinal: Substring)
    }

    private static func parts(_ pattern: String) -> [Part] {
        var (parts, rest, isPadded) = ([Part](), pattern.unicodeScalars.map { Character($0) }[...], true)
        while let first = rest.first {
            if rest.starts(with: "FM") || rest.starts(with: "fm") {
                isPadded = false
                rest = rest.dropFirst(2)
            } else if first == "\"" {
                rest = rest.dropFirst()
                while let character = rest.popFirst(), character != "\"" {
                    parts.append(.text(character == "\\" ? rest.popFirst() ?? character : character))
                }
            } else if first == "\\", rest.dropFirst().first == "\"" {
                parts.append(.text("\""))
                rest = rest.dropFirst(2)
            } else if let field = self.field(at: rest) {
                let written = Substring(rest.prefix(field.count))
                rest = rest.dropFirst(field.count)
                let suffix = Substring(rest.prefix(2))
                let isOrdinal = suffix.uppercased() == "TH"
                if isOrdinal { rest = rest.dropFirst(2) }
                parts.append(.field(field, written: written, isPadded: isPadded, ordinal: isOrdinal ? suffix : ""))
                isPadded = true
            } else {
                parts.append(.text(first))
                rest = rest.dropFirst()
            }
        }
        return parts
    }

    private static func field(at text: ArraySlice<Character>) -> String? {
        guard let letter = text.first, letter.isASCII, letter.isLetter else { return nil }
        return self.fieldsByLetter[Character(letter.uppercased())]?.first {
            String(text.prefix($0.count)).uppercased() == $0
        }
    }

    /// - Parameters:
    ///   - zone: its name, and how far it is from UTC.
    ///   - value: of a field, as `extract` calls it.
    static func text(
        _ pattern: String, zone: (name: String, offset: String) = ("", "+00"), _ value: (String) -> Double?
    ) -> String {
        self.parts(pattern).reduce(into: "") { out, part in
            switch part {
            case .text(let character): out.append(character)
            case .field("TZ", let written, _, _):
                out += written.first!.isLowercase ? zone.name.lowercased() : zone.name
            case .field("OF", _, _, _): out += zone.offset
            case .field("TZH", _, _, _): out += zone.offset.prefix(3)
            case .field("TZM", _, _, _): out += zone.offset.count > 3 ? zone.offset.dropFirst(4).prefix(2) : "00"
            case .field(let field, let written, let isPadded, let suffix):
                let text = self.text(of: field, written, isPadded) { Int(value($0) ?? 0) }
                let ordinal = suffix.isEmpty ? "" : self.ordinal(text)
                out += text + (suffix.first?.isUppercase ?? false ? ordinal.uppercased() : ordinal)
            }
        }
    }

    private static func text(
        of field: String, _ written: Substring, _ isPadded: Bool, _ value: (String) -> Int
    ) -> String {
        func number(_ value: Int, _ digits: Int) -> String {
            let size = String(value.magnitude)
            let zeros = isPadded ? String(repeating: "0", count: max(0, digits - size.count)) : ""
            return (value < 0 ? "-" : "") + zeros + size
        }
        func cased(_ text: String) -> String {
            written.allSatisfy { !$0.isLowercase }
                ? text.uppercased() : written.first!.isLowercase ? text.lowercased() : text
        }
        func name(_ names: [String], _ index: Int) -> String {
            guard names.indices.contains(index) else { return "" }
            let isShort = field == "MON" || field == "DY"
            let text = isShort ? String(names[index].prefix(3)) : names[index]
            return cased(text) + (isPadded && !isShort ? String(repeating: " ", count: max(0, 9 - text.count)) : "")
        }
        func month(_ number: Int) -> String {
            let place = number == 0 ? 11 : number > 0 ? number - 1 : 12 + number
            guard value("month") != 0 || value("year") != 0, self.romans.indices.contains(place) else { return "" }
            let text = cased(self.romans[place])
            return text + (isPadded ? String(repeating: " ", count: 4 - text.count) : "")
        }
        let hour = value("hour")
        return switch field {
        case "YYYY": number(value("year"), 4)
        case "IYYY": number(value("isoyear"), 4)
        case "Y,YYY": "\(value("year") / 1000),\(String("000\(value("year") % 1000)".suffix(3)))"
        case "YYY": number(value("year") % 1000, 3)
        case "YY": number(value("year") % 100, 2)
        case "Y": number(value("year") % 10, 1)
        case "IYY": number(value("isoyear") % 1000, 3)
        case "IY": number(value("isoyear") % 100, 2)
        case "I": number(value("isoyear") % 10, 1)
        case "IDDD": number((value("week") - 1) * 7 + value("isodow"), 3)
        case "RM":
            // Of an interval the months that are left of its years.
            month(value("month"))
        case "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
            String(String("000000\(value("microseconds") % 1_000_000)".suffix(6)).prefix(Int(field.suffix(1)) ?? 6))
        case "AD", "BC": cased("AD")
        case "A.D.", "B.C.": cased("A.D.")
        case "CC": number(value("century"), 2)
        case "MM": number(value("month"), 2)
        case "DD": number(value("day"), 2)
        case "DDD": number(value("doy"), 3)
        case "D": "\(value("dow") + 1)"
        case "ID": "\(value("isodow"))"
        case "IW": number(value("week"), 2)
        case "WW": number((value("doy") - 1) / 7 + 1, 2)
        case "W": "\((value("day") - 1) / 7 + 1)"
        case "J": "\(value("julian"))"
        case "Q": "\(value("quarter"))"
        case "HH24": number(hour, 2)
        case "HH", "HH12": number((hour + 11) % 12 + 1, 2)
        case "MI": number(value("minute"), 2)
        case "SS": number(value("second"), 2)
        case "SSSS", "SSSSS": "\(hour * 3600 + value("minute") * 60 + value("second"))"
        case "MS": number(value("microseconds") % 1_000_000 / 1000, 3)
        case "US": number(value("microseconds") % 1_000_000, 6)
        case "AM", "PM": cased(hour % 24 < 12 ? "AM" : "PM")
        case "A.M.", "P.M.": cased(hour % 24 < 12 ? "A.M." : "P.M.")
        case "MONTH", "MON": name(self.months, value("month") - 1)
        default: name(self.weekdays, value("dow"))
        }
    }

    /// Reads a text that a pattern describes.
    static func moment(_ text: String, _ pattern: String) throws(LanguageError) -> Moment {
        var rest = text[...]
        var (year, month, day, time, isLate): (Int, Int, Int, Int64, Bool?) = (1, 1, 1, 0, nil)
        func wrong(_ field: String) -> LanguageError {
            LanguageError("22007", "invalid value \"\(rest.prefix(10))\" for \"\(field)\"")
        }
        for part in self.parts(pattern) {
            guard case .field(let field, _, _, _) = part else {
                // Whatever stands there, if it is not a part of the next field.
                if let first = rest.first, !first.isNumber, !first.isLetter { rest = rest.dropFirst() }
                continue
            }
            rest = rest.drop { $0 == " " }
            if field == "MONTH" || field == "MON" {
                let word = rest.prefix { $0.isLetter }.lowercased()
                let place = self.months.firstIndex { $0.lowercased() == word || $0.prefix(3).lowercased() == word }
                guard let place else { throw wrong(field) }
                month = place + 1
                rest = rest.dropFirst(word.count)
                continue
            }
            if ["AM", "PM", "A.M.", "P.M."].contains(field) {
                guard let letter = rest.first?.lowercased(), "ap".contains(letter) else { throw wrong(field) }
                isLate = letter == "p"
                rest = rest.dropFirst(field.count)
                continue
            }
            if field == "DAY" || field == "DY" {
                rest = rest.drop { $0.isLetter }
                continue
            }
            let most = ["YYYY": 4, "MS": 3, "US": 6, "DDD": 3, "SSSS": 5, "SSSSS": 5][field] ?? 2
            let digits = rest.prefix(most).prefix { $0.isNumber }
            guard let number = Int(digits) else { throw wrong(field) }
            rest = rest.dropFirst(digits.count)
            switch field {
            case "YYYY": year = number
            case "YY": year = number + (number < 70 ? 2000 : 1900)
            case "MM": month = number
            case "DD": day = number
            case "HH24", "HH", "HH12": time += Int64(number) * 3_600_000_000
            case "MI": time += Int64(number) * 60_000_000
            case "SS", "SSSS", "SSSSS": time += Int64(number) * 1_000_000
            case "MS", "US":
                time += Int64((0..<(6 - digits.count)).reduce(number) { value, _ in value * 10 })
            default: throw LanguageError.unsupported("\(field) in a pattern to read by")
            }
        }
        let noon: Int64 = 43_200_000_000
        if let isLate { time = time % noon + (isLate ? noon : 0) }
        guard (1...9999).contains(year), (1...12).contains(month), (1...Moment.days(in: month, of: year)).contains(day),
            time <= Moment.day
        else { throw LanguageError("22008", "date/time field value out of range: \"\(text)\"") }
        return Moment(microseconds: Moment.days(year, month, day) * Moment.day + time)
    }
}

extension Moment {
    /// As `to_char` has it.
    package func formatted(_ pattern: String) -> String { TimePattern.text(pattern, self.field) }

    /// As `to_timestamp` reads it.
    package init(_ text: String, in pattern: String) throws(LanguageError) {
        self = try TimePattern.moment(text, pattern)
    }
}

extension Interval {
    package func formatted(_ pattern: String) -> String { TimePattern.text(pattern, self.field) }
}
