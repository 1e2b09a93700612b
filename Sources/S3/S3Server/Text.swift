import ByteText
import Glibc
import Replication

/// RFC 3986 as AWS has it: all but letters, digits and "-._~" as %XX.
enum PercentEncoding {
    private static let digits = Array("0123456789ABCDEF".utf8)

    static func encode(_ bytes: some Sequence<UInt8>, keepingSlashes: Bool = false) -> String {
        var out: [UInt8] = []
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                out.append(byte)
            case UInt8(ascii: "/") where keepingSlashes: out.append(byte)
            default: out += [UInt8(ascii: "%"), Self.digits[Int(byte >> 4)], Self.digits[Int(byte & 15)]]
            }
        }
        return String(decoding: out, as: UTF8.self)
    }

    /// What is no %XX stays as it is.
    static func decode(_ text: some Sequence<UInt8>, plusIsSpace: Bool = false) -> [UInt8] {
        let text = Array(text)
        var out: [UInt8] = []
        out.reserveCapacity(text.count)
        var at = 0
        while at < text.count {
            if text[at] == UInt8(ascii: "%"), at + 2 < text.count, let high = Self.value(text[at + 1]),
                let low = Self.value(text[at + 2])
            {
                out.append(high << 4 | low)
                at += 3
            } else {
                out.append(plusIsSpace && text[at] == UInt8(ascii: "+") ? UInt8(ascii: " ") : text[at])
                at += 1
            }
        }
        return out
    }

    private static func value(_ digit: UInt8) -> UInt8? {
        Character(UnicodeScalar(digit)).hexDigitValue.map { UInt8($0) }
    }
}

/// Points in time as HTTP, XML and signatures write them; all in UTC.
struct Timestamp: Comparable {
    /// Since 1970.
    var seconds: Int64
    var milliseconds: Int64 = 0

    static var now: Timestamp {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Timestamp(seconds: Int64(time.tv_sec))
    }

    init(seconds: Int64) { self.seconds = seconds }

    init(_ time: WallTime) {
        self.seconds = Int64(time.nanoseconds / 1_000_000_000)
        self.milliseconds = Int64(time.nanoseconds / 1_000_000 % 1000)
    }

    static func < (one: Timestamp, other: Timestamp) -> Bool {
        (one.seconds, one.milliseconds) < (other.seconds, other.milliseconds)
    }

    private var parts: tm {
        var seconds = time_t(self.seconds)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        return parts
    }

    private static func padded(_ value: Int32) -> String { value < 10 ? "0\(value)" : "\(value)" }

    private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

    /// `2026-12-17T19:20:40.000Z`
    var iso: String {
        let parts = self.parts
        var text = Array("0000-00-00T00:00:00.000Z".utf8)
        func write(_ number: Int32, endingAt last: Int) {
            var (rest, at) = (number, last)
            while rest > 0, at >= 0 { (text[at], rest, at) = (UInt8(ascii: "0") + UInt8(rest % 10), rest / 10, at - 1) }
        }
        write(parts.tm_year + 1900, endingAt: 3)
        write(parts.tm_mon + 1, endingAt: 6)
        write(parts.tm_mday, endingAt: 9)
        write(parts.tm_hour, endingAt: 12)
        write(parts.tm_min, endingAt: 15)
        write(parts.tm_sec, endingAt: 18)
        write(Int32(self.milliseconds), endingAt: 22)
        return String(decoding: text, as: UTF8.self)
    }

    /// `Thu, 17 Dec 2026 19:20:40 GMT`
    var http: String {
        let parts = self.parts
        let time = "\(Self.padded(parts.tm_hour)):\(Self.padded(parts.tm_min)):\(Self.padded(parts.tm_sec))"
        let month = Self.months[Int(parts.tm_mon)]
        return
            "\(Self.days[Int(parts.tm_wday)]), \(Self.padded(parts.tm_mday)) \(month) \(parts.tm_year + 1900) \(time) GMT"
    }

    /// `20261217T192040Z`
    var compact: String { String(self.iso.prefix(19).filter { $0 != "-" && $0 != ":" }) + "Z" }

    private init?(year: Int?, month: Int?, day: Int?, time: [Int?]) {
        guard let year, let month, let day, time.count == 3, let hour = time[0], let minute = time[1],
            let second = time[2], (1...9999).contains(year), (1...12).contains(month), (1...31).contains(day),
            (0..<24).contains(hour), (0..<60).contains(minute), (0...60).contains(second)
        else { return nil }
        var parts = tm()
        parts.tm_year = Int32(year - 1900)
        parts.tm_mon = Int32(month - 1)
        parts.tm_mday = Int32(day)
        parts.tm_hour = Int32(hour)
        parts.tm_min = Int32(minute)
        parts.tm_sec = Int32(second)
        self.seconds = Int64(timegm(&parts))
    }

    /// As `compact` writes it.
    init?(compact text: String) {
        let text = Array(text.utf8)
        guard text.count == 16, text[8] == UInt8(ascii: "T"), text[15] == UInt8(ascii: "Z") else { return nil }
        func number(_ range: Range<Int>) -> Int? { Int(String(decoding: text[range], as: UTF8.self)) }
        self.init(
            year: number(0..<4), month: number(4..<6), day: number(6..<8),
            time: [number(9..<11), number(11..<13), number(13..<15)])
    }

    /// As `iso` writes it. The fraction of a second is optional, and is dropped.
    init?(iso text: String) {
        guard let time = text.removing(suffix: "Z") ?? text.removing(suffix: "+00:00") else { return nil }
        let (whole, fraction) = time.cut(at: ".") ?? (time, "")
        self.init(compact: whole.filter { $0 != "-" && $0 != ":" } + "Z")
        guard fraction.utf8.allSatisfy(\.isDigit), self.iso == whole + ".000Z" else { return nil }
    }

    /// As `http` writes it.
    init?(http text: String) {
        let words = text.fields(" ")
        guard words.count == 6, let month = Self.months.firstIndex(of: words[2]) else { return nil }
        self.init(
            year: Int(words[3]), month: month + 1, day: Int(words[1]),
            time: words[4].fields(":").map { Int($0) })
    }
}
