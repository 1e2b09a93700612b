/// A breach of one rule of decision 0047. `SharingWorld` must catch each.
package enum SharingBug: CaseIterable, Sendable {
    /// A write under a lock does not carry the lease.
    case writesUnfenced
    /// Cached pages outlive the taking of a lock.
    case keepsPages
    /// A lock is released before the data is committed.
    case unlocksBeforeCommit
    /// Time without a quorum counts against leases.
    case agesLeasesInOutage
    /// The state is not told that a file is open.
    case opensWithoutHold
}

package enum SharingViolation: Error, Sendable {
    case lostUpdate, liveLeaseEnded, openFileGone, statesDiffer, leak, noProgress
}
