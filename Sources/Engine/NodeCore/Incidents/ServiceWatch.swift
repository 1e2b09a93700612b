import Catalog
import DequeModule
package import Replication

/// Tells the `ServiceMeter` which spaces are out of service, and how long their oldest requests have waited. While all is
/// well it looks only at ticks, so no request needs a timer.
package final class ServiceWatch: CorePart {
    /// Clients from this number on are the node's own upkeep. Their requests are not measured.
    package static let upkeep: ClientID = 3 << 62
    /// A new space has so long to find its first leader.
    private static let patienceForFirstLeader = Nanoseconds.seconds(5)
    private static let maxAdmitted = 16

    private let book: IncidentBook
    private let outages: OutageWatch
    private(set) var meter: ServiceMeter
    var hardships = Hardships()

    init(_ table: GroupTable, book: IncidentBook, outages: OutageWatch) {
        self.book = book
        self.outages = outages
        self.meter = ServiceMeter(me: table.configuration.me.node, run: table.configuration.run)
        super.init(table)
    }

    /// Whether each turn is to look at the space, which makes the figures exact.
    func isWatching(_ entrance: Entrance) -> Bool {
        entrance.isWatched || self.now < self.book.alertUntil || self.roster.presence.isPaused(now: self.now)
    }

    /// Measures the space's service. Call it before requests are answered or given up, so that their wait is seen.
    ///
    /// - Parameter queued: the arrival of the oldest request that waits for admission.
    func look(at entrance: Entrance, queued: Instant? = nil) {
        let id = entrance.id
        defer { entrance.isWatched = self.meter.isMeasuring(id) }
        // No client can have been kept waiting by the catalog, by a node that has yet to serve, or by a copy that a
        // guest stands in for.
        guard id != .system, self.book.hasServed, entrance.copy?.hasClients != false else { return }
        guard entrance.copy?.isSupervised != true else { return self.followSupervised(at: entrance) }
        self.followService(at: entrance)
        let isWorking = entrance.isReadPaused || entrance.copy.map { $0.isMidEntry && $0.halt == nil } == true
        if !isWorking {
            entrance.worksSince = nil
        } else if entrance.worksSince == nil {
            entrance.worksSince = self.now
        }
        // Requests that wait behind a long command wait for clients' own work, which is no interruption.
        if let start = entrance.worksSince, self.now - start >= ServiceMeter.slightWait / 2 {
            entrance.workedAt = self.now
        }
        guard !entrance.origin.isEmpty || entrance.reads.count > 0 || queued != nil else { return }
        let read = entrance.reads.batches.first { $0.items[$0.next...].contains { Self.isMeasured($0.client) } }?
            .created
        guard var since = [entrance.origin.waitingSince(Self.isMeasured), read, queued].compactMap(\.self).min() else {
            return
        }
        // An admitted write gets its date in the next turn.
        if let admitted = entrance.admitted.first(where: { since - $0.at < ServiceMeter.slightWait }) {
            since = min(since, admitted.arrival)
        }
        since = self.roster.presence.earliestArrival(ofRequestDated: since, now: self.now)
        let allowance = Nanoseconds(entrance.origin.largeBytes) * OriginStream.allowancePerByte
        self.waited(in: id, since: max(since, entrance.workedAt), allowance: allowance)
    }

    /// A request leaves the queue for admission, and its wait goes on.
    func admitted(at entrance: Entrance, arrival: Instant) {
        guard self.now - arrival >= ServiceMeter.slightWait, entrance.admitted.last?.at != self.now else { return }
        self.effects.marks.reach(.waitForAdmission)
        entrance.admitted = entrance.admitted.suffix(Self.maxAdmitted - 1) + [(arrival, self.now)]
    }

    /// A request has been waiting, and not for work of its own.
    package func waited(in group: GroupID, since: Instant, allowance: Nanoseconds = 0) {
        let isAlert = since < self.book.alertUntil || self.roster.presence.isPaused(now: self.now)
        let threshold = allowance + (isAlert ? ServiceMeter.slightWait : ServiceInterruption.threshold)
        if self.now - since >= allowance + ServiceInterruption.threshold {
            self.hardships.note(.noService(group), since: since + allowance, now: self.now)
        }
        self.meter.waited(
            in: group, since: since, threshold: threshold, for: self.suspects(of: group), now: self.book.reading)
    }

    /// Requests have failed for lack of service, and not for a fault of their own or a quota.
    package func refused(in group: GroupID, count: UInt64 = 1) {
        // Requests for a dropped space fail as they should.
        guard group != .system, self.book.hasServed, !self.table.hasDropped(group) else { return }
        self.hardships.note(.noService(group), now: self.now)
        self.meter.refused(in: group, count: count, for: self.suspects(of: group), now: self.book.reading)
    }

    /// The clients' own load has met a limit. That is no interruption of service.
    func limited(_ client: ClientID, in group: GroupID) {
        if Self.isMeasured(client) { self.hardships.note(.limit(group), now: self.now) }
    }

    package func refusedConnection(over name: String) { self.hardships.note(.connections(name), now: self.now) }

    func failed(_ client: ClientID, in group: GroupID) {
        if Self.isMeasured(client), self.table.groups[group]?.isSupervised != true { self.refused(in: group) }
    }

    /// A request to a supervised space has taken long, or has failed.
    package func relayed(in group: GroupID, since: Instant, until: Instant, hasFailed: Bool) {
        if let stall = self.roster.presence.lastStall(now: self.now), since <= stall.upperBound + Presence.waking,
            self.now - stall.upperBound < ConditionSet.calm, until > stall.lowerBound + Presence.waking
        {
            self.waited(in: group, since: stall.lowerBound)
            if hasFailed { return self.refused(in: group) }
        }
        self.meter.relayed(in: group, since: since, until: until, hasFailed: hasFailed, now: self.book.reading)
    }

    func tick() {
        self.hardships.forgetCalmed(now: self.now)
        for id in self.meter.groups {
            if let entrance = self.entrance(id) { self.look(at: entrance) } else { self.meter.end(id) }
        }
        for fact in self.meter.takeNews(now: self.now) { self.book.outbox.interruptions.take(fact) }
    }

    private func followService(at entrance: Entrance) {
        entrance.bound.followRefusal(now: self.now)
        let last = entrance.lastServed
        if let lacking = self.outages.nodesLacking(at: entrance) {
            // A space that has never had a leader, and lacks no node, is only new.
            guard
                last != nil || !lacking.isEmpty
                    || self.roster.hasLasted(entrance.unservedSince, Self.patienceForFirstLeader)
            else {
                return
            }
            return self.meter.out(
                entrance.id, for: lacking, after: last,
                isPlanned: self.outages.outage.isFenced, now: self.book.reading)
        }
        guard let served = entrance.servedBy else { return }
        // A handover can fall between two looks.
        if let last, last.term != served.term, !self.meter.isOut(entrance.id) {
            self.meter.out(entrance.id, for: [], after: last, now: self.book.reading)
        }
        entrance.lastServed = served
        self.meter.served(entrance.id, term: served.term, now: self.now)
    }

    private func followSupervised(at entrance: Entrance) {
        let id = entrance.id
        guard var space = self.book.supervised[id] else { return }
        // The space's record cannot show an outage while too few nodes are there to change it. A missing leader alone
        // is no outage.
        if space.isServing, let lacking = self.outages.nodesLacking(at: entrance), lacking.count > 1 {
            space.isServing = false
            space.awaited = lacking
        }
        let absent = self.roster.peers.filter(\.isUnreachable)
        let silence = absent.first { $0.member.node == space.primary && $0.run != 0 }.map { self.now - $0.lastGood }
        self.meter.follow(
            space, of: id, absent: absent.map(\.member.node), silence: silence ?? 0, now: self.book.reading)
    }

    private func suspects(of group: GroupID) -> [NodeID] {
        let leader = self.book.supervised[group]?.primary ?? self.entrance(group)?.lastServed?.leader
        return [leader, self.configuration.me.node].compactMap(\.self)
    }

    private func entrance(_ id: GroupID) -> Entrance? { self.table.guests[id] ?? self.table.groups[id] as Entrance? }

    private static func isMeasured(_ client: ClientID) -> Bool { client != 0 && client < Self.upkeep }
}
