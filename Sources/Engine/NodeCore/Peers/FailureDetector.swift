package import Replication

/// Judges silence, per link, from the arrivals that were measured on it.
///
/// The timeout follows the mean interval and its mean deviation (the estimator of TCP's retransmission timer, RFC 6298,
/// section 2, with a wider margin), between a floor and a ceiling. A beat that reports a core or a disk that has been stuck
/// for too long counts as missing.
package struct FailureDetector: Sendable {
    package struct Options: Sendable {
        package var floor: Nanoseconds = .milliseconds(150)
        /// The floor if heartbeats arrive only over TCP, whose retransmissions after 200 and 400 ms must not count as
        /// silence.
        package var streamFloor: Nanoseconds = .milliseconds(700)
        package var ceiling: Nanoseconds = .seconds(3)
        /// What a link's timeout is before anything was measured.
        package var initial: Nanoseconds = .milliseconds(500)
        /// Age of a peer's core turn or sync beyond which its beats do not count.
        package var sickAfter: Nanoseconds = .seconds(4)

        package init() {}
    }

    private struct Link {
        var node: NodeID
        var lastBeat: Instant
        /// Silence is measured from here: the last heartbeat, moved on by any time in which this process did not run.
        var silentSince: Instant
        var mean: Nanoseconds = 0
        var deviation: Nanoseconds = 0
        var isSuspected = false
        var lastDatagram: Instant
    }

    private let options: Options
    private var links: [Link] = []
    private var lastCheck: Instant?

    package init(_ options: Options) { self.options = options }

    var sickAfter: Nanoseconds { self.options.sickAfter }

    /// A beat of the node arrived at `instant`.
    package mutating func heard(
        _ node: NodeID, at instant: Instant, coreAge: Nanoseconds, syncAge: Nanoseconds, isDatagram: Bool = true
    ) {
        // The heartbeat thread goes on while the core or the disk hangs. If its beats counted, such a leader would
        // never be replaced.
        guard coreAge < self.options.sickAfter, syncAge < self.options.sickAfter else { return }
        guard let at = self.links.firstIndex(where: { $0.node == node }) else {
            self.links.append(
                Link(
                    node: node, lastBeat: instant, silentSince: instant,
                    lastDatagram: isDatagram ? instant : Instant(nanoseconds: 0)))
            return
        }
        if isDatagram { self.links[at].lastDatagram = max(self.links[at].lastDatagram, instant) }
        // The same beat may be passed in again. An interval of 0 would shorten the timeout.
        guard instant > self.links[at].lastBeat else { return }
        // An outage of either node is one long interval that says little about the link, so intervals are capped at the
        // timeout. A link that has become slow is still learned, in a few steps.
        let interval = min(instant - self.links[at].lastBeat, self.timeout(of: node))
        self.links[at].lastBeat = instant
        self.links[at].silentSince = max(self.links[at].silentSince, instant)
        if self.links[at].mean == 0 {
            self.links[at].mean = interval
            self.links[at].deviation = interval / 2
        } else {
            let mean = self.links[at].mean
            let distance = interval > mean ? interval - mean : mean - interval
            // Deviations are taken up quickly and forgotten slowly: a machine that stalls once stalls again.
            let weight: UInt64 = distance > self.links[at].deviation ? 4 : 32
            self.links[at].deviation = (self.links[at].deviation * (weight - 1) + distance) / weight
            self.links[at].mean = (mean * 15 + interval) / 16
        }
    }

    /// Starts measuring the silence of a new process under the node's number, even if none of its heartbeats ever
    /// counts. Otherwise:
    ///
    /// 1. Node 2's disk hangs. Node 1 restarts, connects to it, and counts none of its heartbeats.
    /// 2. Node 2 loses power. Node 1 has no link to judge, so node 2 is never silent.
    /// 3. Node 2 comes back, and is refused for ever: its number is taken.
    mutating func begin(_ node: NodeID, at instant: Instant) {
        guard let at = self.links.firstIndex(where: { $0.node == node }) else {
            self.links.append(
                Link(node: node, lastBeat: instant, silentSince: instant, lastDatagram: Instant(nanoseconds: 0)))
            return
        }
        self.links[at].silentSince = max(self.links[at].silentSince, instant)
        self.links[at].isSuspected = false
    }

    /// How long the node may be silent now.
    package func timeout(of node: NodeID) -> Nanoseconds {
        guard let link = self.links.first(where: { $0.node == node }), link.mean > 0 else {
            return self.options.initial
        }
        let isStream = link.lastBeat > link.lastDatagram + .seconds(1)
        return min(
            max(link.mean * 2 + link.deviation * 6, isStream ? self.options.streamFloor : self.options.floor),
            self.options.ceiling)
    }

    /// Returns the nodes that have become suspected or trusted. Call it regularly, after passing in all heartbeats that
    /// have arrived.
    ///
    /// Silence is not judged over a time in which this process itself did not run:
    /// 1. We are stopped, or starved of the processor, for 400 ms.
    /// 2. We run again, and this check comes before the beats that wait in the sockets are read by their thread.
    /// 3. Every peer seems to have been silent for 400 ms. So the time that we were late is taken off.
    package mutating func check(now: Instant, patience: Nanoseconds = 0) -> [(NodeID, isSuspected: Bool)] {
        // An idle node looks every 40 ms.
        let expected = Nanoseconds.milliseconds(50)
        if let lastCheck, now - lastCheck > expected {
            let late = now - lastCheck - expected
            for at in self.links.indices { self.links[at].silentSince = min(self.links[at].silentSince + late, now) }
        }
        self.lastCheck = now
        var changed: [(NodeID, isSuspected: Bool)] = []
        for at in self.links.indices {
            let isSilent = now - self.links[at].silentSince > max(patience, self.timeout(of: self.links[at].node))
            if isSilent != self.links[at].isSuspected {
                self.links[at].isSuspected = isSilent
                changed.append((self.links[at].node, isSilent))
            }
        }
        return changed
    }
}
