/// A breach of one rule of decision 0063. `FollowingWorld` must catch each.
package enum FollowingBug: CaseIterable, Sendable {
    /// What an answer found is stored, although a later answer has overtaken it.
    case storesOvertakenAnswers
    /// A feed that has wrapped is taken for one in which nothing happened.
    case ignoresWrapping
    /// Positions are compared without their origin, across restarts and nodes.
    case ignoresOrigins
    /// A node that is cut off answers from what it has applied.
    case answersWithoutReadIndex
    /// Only the commands of mounts reach the feed.
    case missesChangesByS3
    /// The kernel gets a whole second for what comes from memory.
    case givesKernelWholeSecond
    /// The cache is still trusted after a change whose reply had no feed.
    case forgetsOwnChange
    /// An exclusive creation fails because the cache has the name.
    case trustsPresentName
    /// An open fails because a cached listing lacks the name.
    case trustsMissingName
    /// An open is answered from memory.
    case opensFromMemory
    /// Files are opened under a lease that the state does not wait for.
    case opensBeforeLease
    /// An open does not ask whether its lease has ended.
    case opensUnderEndedLease
    /// A full disk refuses the reports that would free it.
    case fullDiskRefusesReports
    /// A name is removed by its path, without the number of its directory.
    case removesByPath
    /// An open file is addressed without its route.
    case readsByPath
}

package enum FollowingViolation: Error, Sendable {
    case staleAttributes, staleLookup, staleOpen, openFileGone, wrongDirectory, orphanStays, statesDiffer, noProgress
}
