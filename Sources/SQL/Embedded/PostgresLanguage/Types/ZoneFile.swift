/// A time zone, as the system's database has it (TZif, RFC 8536).
package struct ZoneFile: Sendable {
    /// Seconds since 1970 from which an offset holds, ascending.
    private var times: [Int64] = []
    /// What holds from each of `times` on.
    private var offsets: [Offset] = []
    /// Before the first of `times`.
    private var first = Offset(seconds: 0, name: "")
    private var rule: ZoneRule?

    package struct Offset: Sendable {
        /// East of Greenwich.
        package var seconds: Int64
        /// `CEST`.
        package var name: String
    }

    /// Nil where the bytes are no such file.
    package init?(_ bytes: [UInt8]) {
        var reader = Reader(bytes)
        guard var counts = reader.header() else { return nil }
        var size = 4
        if counts.version >= 2 {
            // The first part is for those who know 32 bits alone.
            guard reader.skip(counts.bytes(4)), let second = reader.header() else { return nil }
            counts = second
            size = 8
        }
        guard counts.types > 0, reader.has(counts.bytes(size)) else { return nil }
        self.times = (0..<counts.times).map { _ in reader.number(size) }
        let places = (0..<counts.times).map { _ in Int(reader.byte()) }
        let types = (0..<counts.types).map { _ in
            let offset = reader.number(4)
            _ = reader.byte()
            return (offset, Int(reader.byte()))
        }
        let letters = reader.bytes[reader.place..<reader.place + counts.letters]
        guard places.allSatisfy(types.indices.contains), zip(self.times, self.times.dropFirst()).allSatisfy(<) else {
            return nil
        }
        let kinds = types.map { seconds, place in
            Offset(seconds: seconds, name: String(decoding: letters.dropFirst(place).prefix { $0 != 0 }, as: UTF8.self))
        }
        self.offsets = places.map { kinds[$0] }
        self.first = kinds[0]
        guard size == 8 else { return }
        _ = reader.skip(counts.letters + counts.leaps * 12 + counts.flags)
        self.rule = ZoneRule(reader.line())
    }

    /// One without a file.
    package init(_ rule: ZoneRule) { self.rule = rule }

    /// In seconds, where it never changes.
    package var constantOffset: Int64? {
        guard self.times.isEmpty else { return nil }
        guard let rule = self.rule else { return self.first.seconds }
        return rule.changes ? nil : rule.offset(at: 0).seconds
    }

    /// - Parameter time: in seconds since 1970.
    package func offset(at time: Int64) -> Offset {
        guard let last = self.times.last else { return self.rule?.offset(at: time) ?? self.first }
        if time >= last, let rule = self.rule { return rule.offset(at: time) }
        // The last one that is not after it.
        var (low, high) = (0, self.times.count)
        while low < high {
            let middle = (low + high) / 2
            if self.times[middle] <= time { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? self.first : self.offsets[low - 1]
    }

    /// Seconds east of Greenwich where the clocks show a time. Where they show it never or twice, the offset without daylight
    /// saving holds, as in PostgreSQL.
    package func offset(ofLocal time: Int64) -> Int64 {
        let (before, after) = (self.offset(at: time - 86_400).seconds, self.offset(at: time + 86_400).seconds)
        let holds = [before, after].filter { self.offset(at: time - $0).seconds == $0 }
        return holds.isEmpty ? min(before, after) : holds.min()!
    }

    private struct Reader {
        var bytes: [UInt8]
        var place = 0
        init(_ bytes: [UInt8]) { self.bytes = bytes }

        struct Counts {
            var version: Int
            var flags: Int
            var leaps: Int
            var times: Int
            var types: Int
            var letters: Int

            /// Of what follows the header.
            func bytes(_ size: Int) -> Int {
                self.times * (size + 1) + self.types * 6 + self.letters + self.leaps * (size + 4) + self.flags
            }
        }

        func has(_ count: Int) -> Bool { count >= 0 && self.place + count <= self.bytes.count }

        mutating func skip(_ count: Int) -> Bool {
            guard self.has(count) else { return false }
            self.place += count
            return true
        }

        mutating func byte() -> UInt8 {
            self.place += 1
            return self.bytes[self.place - 1]
        }

        mutating func number(_ size: Int) -> Int64 {
            let bytes = self.bytes[self.place..<self.place + size]
            self.place += size
            return bytes.dropFirst().reduce(Int64(Int8(bitPattern: bytes.first!))) { $0 << 8 | Int64($1) }
        }

        mutating func header() -> Counts? {
            guard self.has(44), self.bytes[self.place..<self.place + 4].elementsEqual("TZif".utf8) else { return nil }
            let version = Int(self.bytes[self.place + 4]) - 48
            self.place += 20
            // Universal and standard indicators, leap seconds, times, types, letters.
            let counts = (0..<6).map { _ in Int(self.number(4)) }
            guard counts.allSatisfy({ (0..<100_000).contains($0) }) else { return nil }
            return Counts(
                version: version, flags: counts[0] + counts[1], leaps: counts[2], times: counts[3], types: counts[4],
                letters: counts[5])
        }

        /// What stands between two line ends.
        mutating func line() -> String {
            guard self.place < self.bytes.count, self.byte() == 10 else { return "" }
            return String(decoding: self.bytes[self.place...].prefix { $0 != 10 }, as: UTF8.self)
        }
    }
}

/// What holds after the last time of a file, or a zone that a client spells out: `CET-1CEST,M3.5.0,M10.5.0/3`.
package struct ZoneRule: Sendable {
    private var standard: ZoneFile.Offset
    private var summer: (offset: ZoneFile.Offset, start: Change, end: Change)?

    /// The nth weekday of a month, or a day of the year, and the local time in seconds.
    private struct Change {
        var month = 0
        var week = 0
        var day = 0
        /// Days from 0 on, the leap day counted; else from 1 on, without it.
        var countsLeapDay = false
        var time: Int64 = 7200
    }

    package init?(_ text: String) {
        var rest = text[...]
        guard let name = Self.name(&rest), let standard = Self.time(&rest) else { return nil }
        self.standard = ZoneFile.Offset(seconds: -standard, name: String(name))
        guard !rest.isEmpty else { return }
        guard let name = Self.name(&rest) else { return nil }
        var offset = self.standard.seconds + 3600
        if let first = rest.first, first != "," {
            guard let given = Self.time(&rest) else { return nil }
            offset = -given
        }
        let parts = rest.split(separator: ",")
        guard parts.count == 2, let start = Self.change(parts[0]), let end = Self.change(parts[1]) else { return nil }
        self.summer = (ZoneFile.Offset(seconds: offset, name: String(name)), start, end)
    }

    private static func name(_ rest: inout Substring) -> Substring? {
        let name: Substring
        if rest.first == "<" {
            name = rest.dropFirst().prefix { $0 != ">" }
            rest = rest.dropFirst(name.count + 2)
        } else {
            name = rest.prefix { $0.isLetter }
            rest = rest.dropFirst(name.count)
        }
        return name.count >= 3 ? name : nil
    }

    /// Seconds of `[+-]hh[:mm[:ss]]`.
    private static func time(_ rest: inout Substring) -> Int64? {
        let isNegative = rest.first == "-"
        if isNegative || rest.first == "+" { rest = rest.dropFirst() }
        let digits = rest.prefix { $0.isNumber || $0 == ":" }
        rest = rest.dropFirst(digits.count)
        let parts = digits.split(separator: ":", omittingEmptySubsequences: false).map { Int64($0) }
        guard (1...3).contains(parts.count), parts.allSatisfy({ $0.map { $0 < 168 } ?? false }) else { return nil }
        let seconds = zip(parts, [3600, 60, 1] as [Int64]).reduce(0) { $0 + $1.0! * $1.1 }
        return isNegative ? -seconds : seconds
    }

    private static func change(_ text: Substring) -> Change? {
        let parts = text.split(separator: "/")
        guard let day = parts.first else { return nil }
        var change = Change()
        if parts.count > 1 {
            var rest = parts[1]
            guard let time = self.time(&rest) else { return nil }
            change.time = time
        }
        if day.first == "M" {
            let numbers = day.dropFirst().split(separator: ".").compactMap { Int($0) }
            guard numbers.count == 3, (1...12).contains(numbers[0]), (1...5).contains(numbers[1]),
                (0...6).contains(numbers[2])
            else { return nil }
            change.month = numbers[0]
            change.week = numbers[1]
            change.day = numbers[2]
        } else {
            change.countsLeapDay = day.first != "J"
            guard let number = Int(day.drop { $0 == "J" }), (0...365).contains(number) else { return nil }
            change.day = number
        }
        return change
    }

    /// Seconds since 1970 of a change in a year, as the clocks show them.
    private static func time(of change: Change, in year: Int) -> Int64 {
        var days: Int64
        if change.month == 0 {
            days = Moment.days(year, 1, 1) + Int64(change.day)
            if !change.countsLeapDay {
                days -= 1
                if change.day > 59, Moment.days(in: 2, of: year) == 29 { days += 1 }
            }
        } else {
            let first = Moment.days(year, change.month, 1)
            // 2000-01-01 was a Saturday.
            let weekday = Int(first + 6 - Moment.floor(first + 6, 7) * 7)
            var day = (change.day - weekday + 7) % 7 + (change.week - 1) * 7
            while day >= Moment.days(in: change.month, of: year) { day -= 7 }
            days = first + Int64(day)
        }
        return days * 86_400 + Moment.epoch / 1_000_000 + change.time
    }

    /// Has daylight saving.
    var changes: Bool { self.summer != nil }

    package func offset(at time: Int64) -> ZoneFile.Offset {
        guard let summer = self.summer else { return self.standard }
        let local = time + self.standard.seconds - Moment.epoch / 1_000_000
        let year = Moment.civil(Moment.floor(local, 86_400)).year
        let start = Self.time(of: summer.start, in: year) - self.standard.seconds
        let end = Self.time(of: summer.end, in: year) - summer.offset.seconds
        let isSummer = start < end ? (start..<end).contains(time) : !(end..<start).contains(time)
        return isSummer ? summer.offset : self.standard
    }
}
