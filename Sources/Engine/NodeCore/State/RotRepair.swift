import Catalog
import Formats
import Replication

/// The repair of damage that the scrubber finds while the node runs. Everything on the disk is also in memory or at the
/// peers, so the damage loses nothing now, but would at the next start.
///
/// - A snapshot is rebuilt (`snapshotRotten`).
/// - A small file is written anew.
/// - A segment of the journal is never overwritten. Instead, its contents are made superfluous:
///   1. A new segment is begun. Its table repeats every group's term and vote, newest snapshot and end.
///   2. Entries above the snapshots that the bad batches held are written again, as repairs, a stretch at a time.
///   3. The groups' leaders are asked for a checkpoint. When that is done here, the journal reuses the segment's file.
///
///   The segment counts as repaired when all that it held is durable elsewhere: by steps 1 and 2, or by 1 and 3.
///
/// If both copies of a batch's headers are bad, its contents are unknown. Nothing is written again then, and only step
/// 3 helps. Writing the entries again could go wrong like this:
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
        /// The entries that are still to be written again, or to be covered by a snapshot.
        var pending: [JournalRot.Range]
        /// The entries that a batch with unreadable headers may have held. Only a snapshot may cover them.
        var hidden: [JournalRot.Range]
        /// Whether this turn's batch of the journal has part of the repair. `ticket` then names that batch until it is
        /// durable.
        var isInBatch = false
        var ticket: UInt64?
        /// A later segment is durable that begins with a table.
        var isBegun = false
        var bytes = 0
        var entries = 0
        /// When the leaders were last asked for checkpoints, and how long to wait before asking again.
        var asked: Instant
        var pause = Nanoseconds.seconds(5)
    }

    /// The blocks that are known to be bad, so that a later pass of the scrubber does not report them again. They stay
    /// bad until the journal reuses their file.
    var known: [(file: UInt32, generation: UInt64, block: Int)] = []
    var segments: [Segment] = []
    /// The small files that are being written anew.
    var files: [NodeFile] = []
    var peerRunsVersion: UInt64?
    /// The files whose rewrite the disk has refused, each with the time of its next attempt.
    var refused: [(file: NodeFile, again: Instant)] = []
    static let maxKnown = 1024
}
