import Glibc
package import Replication

/// Draws one input of a fuzz test from its seed.
package struct Fuzzer {
    package let seed: UInt64
    package var random: Random

    package init(seed: UInt64) {
        self.seed = seed
        self.random = Random(seed: seed)
    }

    package mutating func below(_ end: Int) -> Int { Int(self.random.below(UInt64(end))) }
    package mutating func pick<Value>(_ values: [Value]) -> Value { values[self.below(values.count)] }

    /// A few bytes changed, gone, doubled or added.
    /// - Parameter marks: bytes that mean something to the parser.
    package mutating func damage(_ bytes: [UInt8], marks: [UInt8] = Array("\r\n\0<>&;:=%/?-0\u{7f}".utf8)) -> [UInt8] {
        var bytes = bytes
        for _ in 0...self.below(4) where !bytes.isEmpty {
            let at = self.below(bytes.count)
            let span = at..<min(bytes.count, at + self.below(20))
            switch self.below(7) {
            case 0: bytes[at] = UInt8(self.below(256))
            case 1: bytes[at] = self.pick(marks)
            case 2: bytes.remove(at: at)
            case 3: bytes.removeSubrange(span)
            case 4: bytes.insert(contentsOf: bytes[span], at: at)
            case 5: bytes.insert(contentsOf: self.pick(Self.awkward).utf8, at: at)
            default: bytes.insert(self.pick(marks), at: at)
            }
        }
        return bytes
    }

    private static let awkward = [
        "'", "\"", "\\", "`", "$", "$(", " ", "  ", "#", ":", ",", "{", "}", "%", "%2F", "+", "&", "=", "?", "/", "..",
        "*",
        "<", ";", "~", "a", "0", "-1", "null", "\r\n", "\n", "\t", "\u{1b}", "\u{85}", "\u{301}", "\u{e9}", "e\u{301}",
        "\u{212a}", "\u{37e}", "\u{600}", "\u{200d}", "\u{2028}", "\u{202e}", "\u{feff}", "\u{1f1e9}",
        "9223372036854775807", "18446744073709551616",
    ]

    /// Quotation marks, separators, line ends, and the characters that Unicode joins with them or takes for others. Never empty.
    package mutating func text() -> String { (0...self.below(8)).map { _ in self.pick(Self.awkward) }.joined() }
}

/// The inputs of a fuzz test: a fixed few from seed 1 on, or `FUZZ_SECONDS` of them from `FUZZ_SEED` on. Each has the next seed.
package struct FuzzInputs: Sequence, IteratorProtocol {
    private let name: String
    private let first: UInt64
    private let quickCount: UInt64
    private let deadline: Int?
    private var count: UInt64 = 0

    package init(_ name: String, quick count: UInt64) {
        func variable(_ name: String) -> UInt64? { getenv(name).flatMap { UInt64(String(cString: $0)) } }
        self.name = name
        self.first = variable("FUZZ_SEED") ?? 1
        self.quickCount = count
        self.deadline = variable("FUZZ_SECONDS").map { Self.now + Int($0) }
        print("fuzzing \(name) from seed \(self.first)")
        // A trap must not take the seed with it.
        fflush(nil)
    }

    private static var now: Int {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec
    }

    package mutating func next() -> Fuzzer? {
        guard self.deadline.map({ Self.now < $0 }) ?? (self.count < self.quickCount) else {
            print("fuzzed \(self.name) with \(self.count) inputs")
            return nil
        }
        defer { self.count += 1 }
        return Fuzzer(seed: self.first &+ self.count)
    }
}
