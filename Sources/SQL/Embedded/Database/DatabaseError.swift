/// Why a transaction, or a read, came to no good end.
package enum DatabaseError: Error, Equatable {
    /// Nothing of the transaction took effect: another node writes now, or what it built on never was.
    case undone
    /// Nothing took effect, and no majority answers.
    case unreachable
    /// Nothing took effect: the disks of a majority are full, or refuse; or the database has reached its `max-disk`.
    case diskFull
    /// Nothing took effect: this node's memory is past its limit.
    case memoryFull
    /// Nothing took effect: there are fewer copies than the space asks for.
    case tooFewCopies
    /// It may have taken effect.
    case unknown
    case tooLarge
    /// The time to wait for the right to write is over.
    case lockTimeout
    case cancelled
    /// Two sessions wait for each other: for the right to write, and for an advisory lock.
    case deadlock
    case stopped
    /// The space is gone.
    case dropped
    /// Nothing took effect: this node has given up its copy.
    case moved
    /// This node's copy differs from what was written.
    case damaged
    /// A page is bad on this node's disk, and was not repaired in time.
    case unreadable
    /// Nothing is ever written to this database.
    case readOnly
    /// The database is being converted to another kind, or has been.
    case frozen
    /// The session's user may only read.
    case denied
}
