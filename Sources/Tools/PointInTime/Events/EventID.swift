import Archiving
package import BackupFormat
import ByteText
import Formats
package import Replication

/// Such as `e-hqo2m1k9z4f-1z141z3-2bi-k3f9`: an event's time and its place, each with a check. So it needs no register.
///
/// Those of 0.8.0 end after the time.
package struct EventID: Equatable, Sendable, CustomStringConvertible {
    struct Place: Equatable {
        var chain: UInt32
        /// 0 if the event is the chain's end.
        var index: UInt64
        var isGuess: Bool
    }

    private static let radix = 36

    private let microseconds: UInt64
    private let place: Place?

    init(_ time: WallTime, _ place: Place? = nil) {
        self.microseconds = time.nanoseconds / 1000
        self.place = place
    }

    package init?(_ text: String) {
        guard let fields = text.removing(prefix: "e-")?.fields("-"), let digits = fields.first,
            let number = UInt64(digits.dropLast(), radix: Self.radix), (1..<UInt64(Int64.max) / 1000).contains(number)
        else { return nil }
        let rest = fields.dropFirst().compactMap { UInt64($0, radix: Self.radix) }
        self.microseconds = number
        self.place =
            rest.count < 2
            ? nil : Place(chain: UInt32(clamping: rest[0]), index: rest[1] >> 1, isGuess: rest[1] & 1 == 1)
        guard self.description == text else { return nil }
    }

    package var description: String {
        func digits(_ number: UInt64) -> String { String(number, radix: Self.radix) }
        // With a prime modulus, nearly every mistyped digit shows.
        let time = "e-" + digits(self.microseconds) + digits(self.microseconds % 37 % UInt64(Self.radix))
        guard let place else { return time }
        let text = "\(time)-\(digits(UInt64(place.chain)))-\(digits(place.index << 1 | (place.isGuess ? 1 : 0)))"
        return text + "-" + digits(UInt64(CRC32C.of(Array(text.utf8)[...]) >> 12))
    }

    /// Tells a chain from all others in a target, where the same position means something else.
    static func tag(of chain: Chain, in history: HistoryName) -> UInt32 {
        CRC32C.of((chain.source.stream.encoded + Array("\(history).\(chain.since.nanoseconds)".utf8))[...])
    }

    /// The last moment without the event.
    package var momentBefore: WallTime { WallTime(nanoseconds: self.microseconds * 1000 - 1) }

    package func isIn(_ archive: StoredArchive) -> Bool {
        archive.spaces.flatMap(\.chains).contains { Self.tag(of: $0, in: archive.name) == self.place?.chain }
    }

    /// Ends the event's own stream at its position, since clocks can stand still or go back.
    ///
    /// - Parameter plan: for `momentBefore`.
    package func refine(_ plan: inout ReplayPlan) throws {
        plan.isBeforeEvent = true
        guard let place,
            let at = plan.parts.firstIndex(where: { Self.tag(of: $0.chain, in: plan.archive.name) == place.chain })
        else {
            return plan.caveats.append(
                "this goes by the event's time and may not be exact, because its ID names no position in these spaces")
        }
        if place.index > 0 { try plan.stop(at, before: place.index) }
        guard place.isGuess else { return }
        plan.caveats.append(
            "the event's beginning is a guess, because it is one of several deletions: check the result, and use --at for another moment"
        )
    }
}
