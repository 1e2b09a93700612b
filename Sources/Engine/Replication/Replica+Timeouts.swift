/// The configured timeouts are lower bounds. On slow links they follow the measured round trip, so that an exchange is never
/// restarted before it could have finished.
extension Replica {
    /// An election takes two round trips, and a transfer, which is given two timeouts, up to four.
    var electionTimeout: Nanoseconds { max(self.configuration.electionTimeout, 3 * self.roundTrip) }

    /// A primary's confirmation may wait for an earlier one, and each takes up to three round trips.
    var resendAfter: Nanoseconds { max(self.configuration.resendAfter, 8 * self.roundTrip) }

    /// A vote takes a sync on each side, and each may wait behind another.
    var timeForSyncs: Nanoseconds { 4 * self.syncTime }

    var heldVote: Nanoseconds { max(self.configuration.heldVote, self.roundTrip) }
}
