import Catalog
import Formats
import Replication

/// Rot that the scrubber finds while the node runs, and what is done about it. All that is at rest is in memory too, or at
/// the peers: so nothing is lost by it now, and something would be with the next start.
///
/// - A snapshot is rebuilt (`snapshotRotten`).
/// - A small file is written anew.
/// - Of a segment of the journal nothing is written over: what it holds is made superfluous.
///   1. A new segment is begun. Its table repeats every group's term and vote, newest snapshot and end.
///   2. Entries above the snapshots that the bad batches held are written again, as repairs, a stretch at a time.
///   3. The groups' leaders are asked for a checkpoint: when it is done here the journal uses the segment's file again.
///   It counts as repaired when all that it held is durable elsewhere: by 1 and 2, or by 1 and 3, whichever is sooner.
///
/// Where both copies of a batch's headers are bad it is not known what the batch held. Then there is nothing to write again,
/// and 3 alone helps. Were the entries written again:
///
///   a. Entries 51 to 60 are of term 1. A leader of term 2 replaces 51 and 52: one batch has the truncation and both.
///   b. That batch rots. 51 and 52, as they are in memory, are written again as repairs.
///   c. A start reads 51 of term 1, and does not know that it went: the repair of 51 does not fit, 52 does not continue it,
///      and the disk counts as lost.
struct RotRepair {
    /// A segment with bad places, from when it was found until all it held is durable elsewhere.
    struct Segment {
        let file: UInt32
        let generation: UInt64
        /// Still to be written, or to be covered by a snapshot.
        var pending: [JournalRot.Range]
        /// What a bad batch may have held that does not say what: to be covered by a snapshot, and by nothing else.
        var hidden: [JournalRot.Range]
        /// Has something in this turn's batch of the journal; then the ticket of that.
        var isInBatch = false
        var ticket: UInt64?
        /// A later segment is durable that begins with a table.
        var isBegun = false
        var bytes = 0
        var entries = 0
        /// When the leaders were asked for checkpoints last, and how long they have from then.
        var asked: Instant
        var pause = Nanoseconds.seconds(5)
    }

    /// Known to be bad: what is found there again is no news. The journal will use the files again.
    var known: [(file: UInt32, generation: UInt64, block: Int)] = []
    var segments: [Segment] = []
    /// Being written anew.
    var files: [NodeFile] = []
    var peerRunsVersion: UInt64?
    /// Refused by the disk: tried again at this instant.
    var refused: [(file: NodeFile, again: Instant)] = []
    static let maxKnown = 1024
}
