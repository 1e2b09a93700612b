/// Dates as people write them: `Jan 8, 1999`, `1/8/1999`, `19990108 04:05 PM`. Where neither is a name the month comes before the
/// day, as with PostgreSQL's `DateStyle` MDY.
enum LooseMoment {
    private static let months = [
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ]
    private static let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]

    private static func month(_ word: some StringProtocol) -> Int? {
        let word = word.lowercased()
        guard word.count >= 3, word.allSatisfy(\.isLetter) else { return nil }
        let names = [
            "january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
            "november", "december",
        ]
        let place = self.months.firstIndex(of: String(word.prefix(3)))
        return place.flatMap { names[$0].hasPrefix(word) || word == "sept" ? $0 + 1 : nil }
    }

    /// The same moment in the form of ISO 8601; nil for what is none.
    static func iso(_ text: some StringProtocol) -> String? {
        guard text.utf8.count < 80 else { return nil }
        var (fields, time, zone) = ([Substring](), "", "")
        var isLate: Bool?
        for word in text.split(whereSeparator: { $0 == " " || $0 == "," }) {
            let word = Substring(word)
            let small = word.lowercased()
            if word.contains(":") {
                guard time.isEmpty else { return nil }
                time = String(word)
                // 04:05PM
                if small.hasSuffix("am") || small.hasSuffix("pm") {
                    isLate = small.hasSuffix("pm")
                    time.removeLast(2)
                }
            } else if small == "am" || small == "pm" {
                isLate = small == "pm"
            } else if ["utc", "gmt", "z"].contains(small) || "+-".contains(word.first!) && !time.isEmpty {
                zone = String(word)
            } else if small == "ad"
                || self.days.contains(String(small.prefix(3))) && fields.isEmpty && self.month(word) == nil
            {
                continue
            } else if word.allSatisfy(\.isNumber), word.count == 8 || word.count == 6 {
                let year = word.prefix(word.count - 4)
                fields += [year.count == 2 ? Substring(self.year(year)) : year]
                fields += [word.dropFirst(word.count - 4).prefix(2), word.suffix(2)]
            } else {
                fields += word.split(omittingEmptySubsequences: false) { "-/.".contains($0) }
            }
        }
        guard fields.count == 3, let date = self.date(fields) else { return nil }
        if let isLate {
            guard let place = time.firstIndex(of: ":"), let hour = Int(time[..<place]), (1...12).contains(hour) else {
                return nil
            }
            time = "\(hour % 12 + (isLate ? 12 : 0))\(time[place...])"
        }
        return date + (time.isEmpty ? "" : " " + time) + (zone.isEmpty ? "" : " " + zone)
    }

    /// What PostgreSQL reads in a text that is no moment here, if that can be told.
    static func unsupportedForm(of text: String) -> String? {
        guard text.utf8.count < 80 else { return nil }
        let words = text.split(separator: " ")
        if words.last?.uppercased() == "BC" { return "a date before the year 1" }
        let year = text.prefix { $0.isNumber }
        if (5...7).contains(year.count), Moment("2000" + text.dropFirst(year.count), in: nil) != nil {
            return "a date after the year 9999"
        }
        if words.count > 1, words[0].count == 8, words[1].count == 6, words.prefix(2).joined().allSatisfy(\.isNumber) {
            return "a time without colons"
        }
        let others = words.filter { !self.isZoneAbbreviation($0) }
        guard others.count == words.count - 1, Moment(others.joined(separator: " "), in: nil) != nil else { return nil }
        return "the abbreviation of a time zone in a date or time"
    }

    /// `PST`, or `GMT+8`.
    private static func isZoneAbbreviation(_ word: Substring) -> Bool {
        let letters = word.prefix { $0.isUppercase }
        let offset = word.dropFirst(letters.count)
        return (3...4).contains(letters.count) && self.month(letters) == nil && "+-".contains(offset.first ?? "+")
    }

    /// Two digits mean a year from 1970 to 2069.
    private static func year(_ text: some StringProtocol) -> String {
        guard text.count == 2, let year = Int(text) else { return String(text) }
        return "\(year + (year < 70 ? 2000 : 1900))"
    }

    private static func date(_ fields: [Substring]) -> String? {
        let named = fields.firstIndex { self.month($0) != nil }
        var numbers = fields
        var month = named.flatMap { self.month(numbers.remove(at: $0)) }
        guard numbers.allSatisfy({ !$0.isEmpty && $0.allSatisfy(\.isNumber) }) else { return nil }
        let year: Substring
        if numbers[0].count > 2 {
            year = numbers.removeFirst()
        } else {
            year = numbers.removeLast()
        }
        if month == nil { month = Int(numbers.removeFirst()) }
        guard let month, let day = Int(numbers[0]) else { return nil }
        let digits = self.year(year)
        return String(repeating: "0", count: max(0, 4 - digits.count)) + digits + "-\(month)-\(day)"
    }
}
