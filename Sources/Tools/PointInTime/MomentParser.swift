import ByteText
import Glibc
package import Replication

/// Reads a time as people type it.
package struct MomentParser {
    package static let examples = "'10m ago', '14:03:07', '2026-03-01 14:03:07' or 2026-03-01T14:03:07.412Z"

    private static let units: [(names: [String], seconds: UInt64)] = [
        (["s", "sec", "secs", "second", "seconds"], 1), (["m", "min", "mins", "minute", "minutes"], 60),
        (["h", "hr", "hrs", "hour", "hours"], 3600), (["d", "day", "days"], 86_400), (["w", "week", "weeks"], 604_800),
    ]

    private let now: WallTime
    private var rest: ArraySlice<UInt8>

    /// Without a zone, a time is in this machine's. Without a date, it is the last such time. Nil if the text is no time.
    package static func moment(_ text: String, now: WallTime) -> WallTime? {
        let lowered = text.trimmed.lowercased()
        if let length = lowered.removing(suffix: "ago") { return Self.moment(ago: length, now: now) }
        var parser = MomentParser(now: now, rest: Array(lowered.utf8)[...])
        return lowered == "now" ? now : parser.timestamp()
    }

    /// Such as `2h` or `1 hour 30 minutes`.
    package static func moment(ago text: String, now: WallTime) -> WallTime? {
        var parser = MomentParser(now: now, rest: Array(text.trimmed.lowercased().utf8)[...])
        var seconds: UInt64 = 0
        repeat {
            guard let count = parser.number(digits: 1...7), let unit = parser.unit(), seconds < 1 << 40 else {
                return nil
            }
            seconds += UInt64(count) * unit
        } while !parser.rest.isEmpty
        return WallTime(nanoseconds: now.nanoseconds - min(now.nanoseconds / 1_000_000_000, seconds) * 1_000_000_000)
    }

    private mutating func unit() -> UInt64? {
        _ = self.skip(" ")
        let name = self.rest.prefix(while: \.isLetter)
        self.rest = self.rest.dropFirst(name.count)
        _ = self.skip(" ")
        return Self.units.first { $0.names.contains(String(decoding: name, as: UTF8.self)) }?.seconds
    }

    private mutating func timestamp() -> WallTime? {
        let hasDate = self.rest.dropFirst(4).first == UInt8(ascii: "-")
        var date: (year: Int, month: Int, day: Int)?
        if hasDate {
            guard let year = self.number(digits: 4...4), self.skip("-"), let month = self.number(digits: 2...2),
                self.skip("-"),
                let day = self.number(digits: 2...2), self.skip("t") || self.skip(" "), (1970..<2262).contains(year)
            else { return nil }
            date = (year, month, day)
        }
        guard let hour = self.number(digits: 1...2), self.skip(":"), let minute = self.number(digits: 2...2),
            let second = self.skip(":") ? self.number(digits: 2...2) : 0, let fraction = self.fraction(),
            let offset = self.zone(), self.rest.isEmpty, hour < 24, minute < 60, second < 60
        else { return nil }

        var parts = tm()
        var today = Int(self.now.nanoseconds / 1_000_000_000) + (offset ?? 0)
        if offset == nil { localtime_r(&today, &parts) } else { gmtime_r(&today, &parts) }
        if let date {
            parts.tm_year = Int32(date.year - 1900)
            parts.tm_mon = Int32(date.month - 1)
            parts.tm_mday = Int32(date.day)
        }
        parts.tm_hour = Int32(hour)
        parts.tm_min = Int32(minute)
        parts.tm_sec = Int32(second)
        guard let moment = Self.moment(of: parts, offset: offset, fraction: fraction, isExact: true) else { return nil }
        guard date == nil, moment > self.now else { return moment }
        parts.tm_mday -= 1
        return Self.moment(of: parts, offset: offset, fraction: fraction, isExact: false)
    }

    /// - Parameter isExact: refuse a day that its month does not have.
    private static func moment(of parts: tm, offset: Int?, fraction: UInt64, isExact: Bool) -> WallTime? {
        var normal = parts
        normal.tm_isdst = -1
        let seconds = offset.map { timegm(&normal) - $0 } ?? mktime(&normal)
        guard seconds >= 0, !isExact || (normal.tm_mon, normal.tm_mday) == (parts.tm_mon, parts.tm_mday) else {
            return nil
        }
        return WallTime(nanoseconds: UInt64(seconds) * 1_000_000_000 + fraction)
    }

    /// In nanoseconds.
    private mutating func fraction() -> UInt64? {
        guard self.skip(".") else { return 0 }
        let count = self.rest.prefix(while: \.isDigit).count
        return self.number(digits: 1...9).map { (count..<9).reduce(UInt64($0)) { value, _ in value * 10 } }
    }

    /// Seconds east of UTC, or an inner nil for the local zone.
    private mutating func zone() -> Int?? {
        _ = self.skip(" ")
        if self.rest.isEmpty { return .some(nil) }
        if self.skip("z") || self.skip("utc") { return 0 }
        let sign = self.skip("+") ? 1 : self.skip("-") ? -1 : 0
        guard sign != 0, let hours = self.number(digits: 2...2), hours < 24 else { return nil }
        guard let minutes = self.skip(":") || !self.rest.isEmpty ? self.number(digits: 2...2) : 0, minutes < 60 else {
            return nil
        }
        return sign * (hours * 3600 + minutes * 60)
    }

    private mutating func number(digits: ClosedRange<Int>) -> Int? {
        let found = self.rest.prefix(while: \.isDigit).prefix(digits.upperBound)
        self.rest = self.rest.dropFirst(found.count)
        return digits.contains(found.count) ? Int(String(decoding: found, as: UTF8.self)) : nil
    }

    private mutating func skip(_ text: String) -> Bool {
        guard self.rest.starts(with: text.utf8) else { return false }
        self.rest = self.rest.dropFirst(text.utf8.count)
        return true
    }
}
