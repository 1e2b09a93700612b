/// A byte offset in PostgreSQL's write-ahead log.
package typealias LSN = UInt64

/// The end of a WAL record. Each term has the timeline of the same number, so positions compare as Raft's do.
package struct WALPosition: Codable, Comparable, Sendable {
    package var timeline: Int
    package var lsn: LSN

    package init(timeline: Int, lsn: LSN) {
        self.timeline = timeline
        self.lsn = lsn
    }

    // The timeline decides first. An old primary may have a longer WAL that was never acknowledged, and it must not
    // beat the commits of a later term.
    package static func < (a: Self, b: Self) -> Bool { (a.timeline, a.lsn) < (b.timeline, b.lsn) }
}

extension LSN {
    /// From PostgreSQL's notation, such as `1/A0B8`.
    package init?(postgres text: some StringProtocol) {
        let halves = text.split(separator: "/").map { UInt32($0, radix: 16) }
        // The text comes from outside. Anything but two hexadecimal halves of 32 bits is refused.
        guard halves.count == 2, let high = halves[0], let low = halves[1] else { return nil }
        self = LSN(high) << 32 | LSN(low)
    }

    package var postgresText: String {
        [self >> 32, self & 0xffff_ffff].map { String($0, radix: 16, uppercase: true) }.joined(separator: "/")
    }
}
