package import Replication

/// Counts what can leave unused bytes in chunks. It is no part of the state, and only tells whether a survey may find
/// something new.
package struct ChunkWear: Equatable, Sendable {
    /// Tells states from different checkpoints apart, whose counts both begin at 0.
    var origin: UInt64 = 0
    /// Extents that were made of a part of a chunk.
    var cuts: UInt64 = 0
    /// References that went without their chunk, and small contents that moved.
    var releases: UInt64 = 0
}

/// Decides when this node surveys a bucket. As with packing, that only avoids double work.
package struct SurveyTurn: Sendable {
    package enum Decision: Equatable, Sendable {
        /// Nothing has happened that could make a chunk sparse.
        case idle
        case later
        case now
    }

    /// From a change to the survey: at the node that packs, and at the others.
    private static let delay = Nanoseconds.seconds(2)
    private static let standbyDelay = Nanoseconds.seconds(20)
    /// After a survey a node pauses for so many times as long as it took.
    private static let pauseFactor: Nanoseconds = 10

    /// Of the last survey, if it left nothing to do.
    private var clean: (wear: ChunkWear, isShortOfRoom: Bool, hasCutExtents: Bool)?
    private var owedSince: Instant?
    private var pause: Nanoseconds = 0

    package init() {}

    package mutating func decide(_ wear: ChunkWear, isShortOfRoom: Bool, isPacker: Bool, now: Instant) -> Decision {
        guard self.isOwed(wear, isShortOfRoom: isShortOfRoom) else { return .idle }
        let since = self.owedSince ?? now
        self.owedSince = since
        return now >= since + max(self.pause, isPacker ? Self.delay : Self.standbyDelay) ? .now : .later
    }

    private func isOwed(_ wear: ChunkWear, isShortOfRoom: Bool) -> Bool {
        guard let clean = self.clean, clean.wear.origin == wear.origin, clean.wear.cuts == wear.cuts else {
            return true
        }
        if isShortOfRoom, !clean.isShortOfRoom { return true }
        return clean.wear.releases != wear.releases && (clean.hasCutExtents || isShortOfRoom)
    }

    /// A survey that found something is repeated: the work may fail, and files may change meanwhile.
    package mutating func surveyed(
        _ wear: ChunkWear, isShortOfRoom: Bool, _ findings: ChunkSurvey.Findings, took duration: Nanoseconds
    ) {
        self.clean = findings.sparse.isEmpty ? (wear, isShortOfRoom, findings.hasCutExtents) : nil
        self.owedSince = nil
        self.pause = Self.pauseFactor * duration
    }
}
