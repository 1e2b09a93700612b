import ByteText

/// Sizes and durations as people write them.
enum Quantity {
    /// `1048576`, `64mb`, `4G`, `1.5 GiB`. Every unit is a power of 1024.
    static func bytes(_ text: String) -> Int? {
        guard let terms = Self.terms(text), terms.count == 1 else { return nil }
        let (number, unit) = terms[0]
        if unit.isEmpty || ["b", "byte", "bytes"].contains(unit) { return Int(number) }
        let power = ["k", "m", "g", "t"].firstIndex { prefix in ["", "b", "i", "ib"].contains { prefix + $0 == unit } }
        return power.flatMap { Self.product(number, 1 << (10 * ($0 + 1))) }
    }

    private static let timeUnits: [(names: [String], milliseconds: Int)] = [
        (["ms", "msec", "millis", "millisecond", "milliseconds"], 1),
        (["s", "sec", "secs", "second", "seconds"], 1000),
        (["m", "min", "mins", "minute", "minutes"], 60_000),
        (["h", "hr", "hrs", "hour", "hours"], 3_600_000),
        (["d", "day", "days"], 86_400_000),
        (["w", "week", "weeks"], 604_800_000),
    ]

    /// `250ms`, `1.5s`, `10 min`, `1h30m`. A whole number alone is milliseconds.
    static func milliseconds(_ text: String) -> Int? {
        guard let terms = Self.terms(text) else { return nil }
        if terms.count == 1, terms[0].unit.isEmpty { return Int(terms[0].number) }
        var (sum, previous) = (0, Int.max)
        for (number, name) in terms {
            guard let unit = Self.timeUnits.first(where: { $0.names.contains(name) })?.milliseconds, unit < previous,
                let part = Self.product(number, unit),
                // Less than a millisecond is not 0, which turns some settings off.
                part > 0 || Double(number) == 0
            else { return nil }
            sum = sum + part
            previous = unit
        }
        return sum
    }

    /// Where a duration has no unit, and its writer may have meant another one.
    static func warning(aboutDuration text: String, _ what: String) -> String? {
        guard let number = Int(text), number != 0 else { return nil }
        return "\(what) has no unit, and is taken as \(number) milliseconds: write \(number)ms, \(number)s or the like."
    }

    /// If a size has no unit, and is so small that its writer has probably meant another one.
    static func warning(aboutSize text: String, _ what: String) -> String? {
        guard let number = Int(text.trimmed), (1..<1 << 20).contains(number) else { return nil }
        return
            "Warning: \(what) has no unit, and is taken as \(number) bytes: write \(number)mb, \(number)gb or the like."
    }

    /// Numbers, each with the letters after it in lower case.
    private static func terms(_ text: String) -> [(number: String, unit: String)]? {
        var rest = Array((text.trimmed.removing(prefix: "+") ?? text.trimmed).utf8)[...]
        func take(while belongs: (UInt8) -> Bool) -> String {
            let taken = rest.prefix(while: belongs)
            rest = rest.dropFirst(taken.count).drop(while: \.isBlank)
            return String(decoding: taken, as: UTF8.self)
        }
        var terms: [(number: String, unit: String)] = []
        repeat {
            let number = take { $0.isDigit || $0 == UInt8(ascii: ".") }
            guard !number.isEmpty else { return nil }
            terms.append((number, take(while: \.isLetter).lowercased()))
        } while !rest.isEmpty
        return terms
    }

    /// Rounded to a whole number; nil beyond what a `Double` holds exactly.
    private static func product(_ number: String, _ unit: Int) -> Int? {
        guard let value = Double(number).map({ $0 * Double(unit) }), value < 0x1p53 else { return nil }
        return Int(value.rounded())
    }
}
