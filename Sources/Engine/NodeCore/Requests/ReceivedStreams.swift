import Formats
import Replication

/// How far a leader has each origin's stream, for as long as it leads.
///
/// A live connection loses nothing, but a leader may drop a block, because it is filling holes or its queue is full.
/// The origin cannot tell that from a leader that is merely busy, so it asks (`OriginStream.question`). Sending again
/// whenever an answer is late would make the answer later still:
///
/// 1. Four clients send 13 MB each; the disk needs three seconds for them.
/// 2. After one second their origin sends all of it again, and after two once more.
/// 3. The leader writes 150 MB in place of 50. Nobody is answered in time.
struct ReceivedStreams {
    private var streams: [(origin: NodeID, run: Run, through: UInt64)] = []

    /// The last sequence of the stream that has arrived, or 0 if none has.
    func through(_ origin: NodeID, _ run: Run) -> UInt64 {
        self.streams.first { $0.origin == origin && $0.run == run }?.through ?? 0
    }

    /// Whether to accept a block. A block after a gap is dropped, because it would have no effect when applied.
    ///
    /// A block that has arrived before is accepted again, since the origin repeats only what it must. Sequences that
    /// already have their outcome leave no gap, although they may never have arrived here:
    ///
    /// 1. A leads, and is sent 1 to 17. B leads next, and is sent 10 to 12 anew before the rest of A's entries come to light.
    /// 2. All up to 17 is applied, and 18 goes to B, which has seen 12.
    mutating func admits(_ block: OriginBlock, hasRoom: Bool) -> Bool {
        let at: Int
        if let known = self.streams.firstIndex(where: { $0.origin == block.origin }) {
            at = known
            // A new run, like an origin that is not known yet, may begin anywhere, because an earlier leader may have
            // had the rest.
            if self.streams[at].run != block.run {
                self.streams[at] = (block.origin, block.run, block.firstSequence &- 1)
            }
        } else {
            at = self.streams.count
            self.streams.append((block.origin, block.run, block.firstSequence &- 1))
        }
        let before = max(self.streams[at].through, max(block.lowestUnanswered, 1) - 1)
        // The sequences come from a peer, so the arithmetic wraps instead of trapping.
        guard hasRoom, block.firstSequence &- 1 <= before else { return false }
        self.streams[at].through = max(before, block.firstSequence &- 1 &+ UInt64(block.count))
        return true
    }
}
