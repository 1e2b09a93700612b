import Glibc
import Journal
import Platform

/// How far a long command is, on one line of a terminal; nothing elsewhere.
struct Progress {
    private let verb: String
    private let isTerminal = isatty(2) == 1
    private var last = monotonicNow()

    /// - Parameter verb: what has happened to so many bytes.
    init(_ verb: String) { self.verb = verb }

    mutating func show(_ bytes: Int) {
        guard self.isTerminal, monotonicNow() - self.last > 200_000_000 else { return }
        self.last = monotonicNow()
        self.write("\r\u{1b}[K\(size(bytes)) \(self.verb)")
    }

    func end() {
        if self.isTerminal { self.write("\r\u{1b}[K") }
    }

    private func write(_ text: String) {
        let bytes = Array(text.utf8)
        _ = Glibc.write(2, bytes, bytes.count)
    }
}

/// As people say it: 20.1 GB.
func size(_ bytes: Int) -> String {
    var (amount, unit) = (Double(bytes), 0)
    let units = ["B", "KB", "MB", "GB", "TB", "PB"]
    while amount >= 1000, unit < units.count - 1 {
        amount /= 1000
        unit += 1
    }
    let tenths = Int((amount * 10).rounded())
    return unit == 0 ? "\(bytes) B" : "\(tenths / 10).\(tenths % 10) \(units[unit])"
}

/// Seconds since 1970, in this machine's time zone.
func localDate(_ seconds: Int) -> String {
    var time = time_t(seconds)
    var parts = tm()
    localtime_r(&time, &parts)
    var text = [CChar](repeating: 0, count: 32)
    let count = strftime(&text, text.count, "%Y-%m-%d %H:%M:%S", &parts)
    return String(decoding: text[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
}
