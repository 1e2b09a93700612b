import ByteText
package import Replication

/// Something that looks like a mistake.
package struct ArchiveEvent: Equatable, Sendable {
    package enum Kind: String, Sendable {
        case flush
        case deletion
        case update
        case droppedTable = "dropped table"
        case truncatedTable = "truncated table"
        case droppedSpace = "dropped space"
        /// The old site took writes after another had recovered from its archive.
        case lost
    }

    package var kind: Kind
    package var space = ""
    /// Of its first change.
    package var time: WallTime
    /// A command, or a sentence.
    package var text: String
    /// Keys, objects, rows or bytes.
    package var count: Int?
    /// With the verb, as in "keys deleted".
    var unit = ""

    init(_ kind: Kind, at time: WallTime, _ text: String, count: Int? = nil, _ unit: String = "") {
        self.kind = kind
        self.time = time
        self.text = text
        self.count = count
        self.unit = unit
    }

    package var id: EventID { EventID(self.time) }

    /// Whether both can be parts of one command or one run of deletions.
    func isAlike(_ other: ArchiveEvent) -> Bool {
        (self.space, self.kind, self.text) == (other.space, other.kind, other.text)
    }

    package var description: String {
        let amount = self.count.map { "\(Self.grouped($0)) \(self.unit)" }
        return [self.text.isEmpty ? nil : self.text, amount].compactMap { $0 }.joined(separator: ", ")
    }

    private static func grouped(_ number: Int) -> String {
        number < 1000 ? "\(number)" : Self.grouped(number / 1000) + "," + String(1000 + number % 1000).dropFirst()
    }
}

/// Such as `e-hqo2m1k9z4f`: an event's time in microseconds, and a check digit. So it needs no register, and never changes.
package struct EventID: Equatable, Sendable, CustomStringConvertible {
    private static let radix = 36

    private let microseconds: UInt64

    init(_ time: WallTime) { self.microseconds = time.nanoseconds / 1000 }

    package init?(_ text: String) {
        guard let digits = text.removing(prefix: "e-"), let number = UInt64(digits.dropLast(), radix: Self.radix),
            (1..<UInt64(Int64.max) / 1000).contains(number)
        else { return nil }
        self.microseconds = number
        guard self.description == text else { return nil }
    }

    package var description: String {
        let digits = String(self.microseconds, radix: Self.radix)
        // With a prime modulus, nearly every mistyped digit shows.
        return "e-" + digits + String(self.microseconds % 37 % UInt64(Self.radix), radix: Self.radix)
    }

    /// The last moment without the event.
    package var momentBefore: WallTime { WallTime(nanoseconds: self.microseconds * 1000 - 1) }
}
