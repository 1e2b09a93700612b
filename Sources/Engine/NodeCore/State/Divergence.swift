import Catalog
import Formats
import PageStore
import Replication

/// A replica's state is not what the others' is at a checkpoint, or may not be. It serves nothing meanwhile.
struct Divergence {
    enum Stage: Equatable {
        /// The replicas differ, and no majority is known yet. The state is kept, but not used.
        case waiting
        /// The state was dropped. The last snapshot that was confirmed is read back, and the log applied on from there
        /// as far as the checkpoint.
        case replaying
        /// The replay has reached the checkpoint, and its digest waits for a verdict.
        case reproduced
        /// A snapshot of the leader's takes the state's place.
        case fetching
    }

    var index: LogIndex
    var stage: Stage
    /// The digest of the state that the others hold to be wrong, or that is in doubt.
    var doubted: Hash128
    /// The majority's digest at the checkpoint, once it is known.
    var expected: Hash128?
    var began: Instant
    /// The state was discarded, to be rebuilt.
    var isStateDiscarded = false
    var isBooked = false
    /// The state is to be dropped as soon as the snapshot that is being loaded has been read.
    var isDropDue = false
    /// It has been reported that an operator must step in.
    var isStuck = false
}
