import Catalog
import Formats
import PageStore
import Replication

/// A replica's state is not what the others' is at a checkpoint, or may not be. It serves nothing meanwhile.
struct Divergence {
    enum Stage: Equatable {
        /// They differ, and no majority is known yet. The state is as it was, and nothing is done with it.
        case waiting
        /// The state was dropped. The last snapshot that was confirmed is read back, and the log applied on from there
        /// as far as the checkpoint.
        case replaying
        /// That is done, and what came of it waits for a verdict.
        case reproduced
        /// A snapshot of the leader's takes the state's place.
        case fetching
    }

    var index: LogIndex
    var stage: Stage
    /// Of the state that the others hold for wrong, or that is in doubt.
    var doubted: Hash128
    /// What a majority has there, once that is known.
    var expected: Hash128?
    var began: Instant
    /// The state was discarded, to be rebuilt.
    var isStateDiscarded = false
    var isBooked = false
    /// The state is to be dropped when the reading that is under way is over.
    var isDropDue = false
    /// It was said that a person is needed.
    var isStuck = false
}
