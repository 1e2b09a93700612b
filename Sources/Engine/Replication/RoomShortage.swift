/// Remembers that room ran out, so that one shortage does not end and begin again with every write:
///
/// 1. An upload takes the last of the room, and is refused.
/// 2. Its chunks are deleted. There is a little room again, and all looks well.
/// 3. The client's next upload is refused in the same way.
package struct RoomShortage: Sendable {
    private static let duration = Nanoseconds.seconds(30)
    private static let ampleBytes = 32 << 20

    private var noticedAt: Instant?

    package init() {}

    /// With so many bytes left of a limit, a shortage is over at once.
    package static func ampleBytes(of limit: Int) -> Int { min(Self.ampleBytes, limit / 2) }

    package mutating func notice(now: Instant) { self.noticedAt = now }

    /// Whether it was noticed lately, and there has not been ample room since.
    package mutating func lasts(now: Instant, isAmple: @autoclosure () -> Bool) -> Bool {
        guard let noticedAt else { return false }
        if now >= noticedAt + Self.duration || isAmple() { self.noticedAt = nil }
        return self.noticedAt != nil
    }

    /// `lasts` has yet to find that it is over.
    package var isOpen: Bool { self.noticedAt != nil }
}
