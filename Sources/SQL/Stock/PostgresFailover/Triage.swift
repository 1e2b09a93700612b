import AdminAPI
package import Replication

/// What ails a copy whose node is up.
package struct Condition: Codable, Equatable, Sendable {
    package var room: Room
    /// Its server takes no login or flushes no WAL, or its disk does not answer.
    package var isHung: Bool

    package init(room: Room = .ample, isHung: Bool = false) {
        self.room = room
        self.isHung = isHung
    }

    package var isSick: Bool { self.isHung || self.room == .scarce }
}

/// Judges one node's copy, and has a sick primary give way. It needs no disk, so it works while that hangs.
package struct Triage: Sendable {
    /// Without a successful probe for this long, a copy is hung.
    package static let hangTimeout = Nanoseconds.seconds(10)
    /// How long a primary's disk must be scarce before it hands over. Disks of one size fill together, the standbys' a
    /// moment later, so an immediate handover could go to a disk that is about to be full too.
    private static let scarcityDelay = Nanoseconds.seconds(2)

    package private(set) var condition = Condition()
    private let me: Int
    private var probes = Stagnation<Int>()
    private var room = Stagnation<Room>()
    private var hasLastingScarcity = false

    package init(node: Int) { self.me = node }

    /// - Parameters:
    ///   - probes: the number of successful probes so far.
    ///   - workTime: the time on the clock of the `DiskWait`, if there is one.
    package mutating func observe(probes: Int, room: Room, now: Instant, workTime: Instant? = nil) {
        let silence = self.probes.note(probes, now: workTime ?? now)
        self.condition = Condition(room: room, isHung: silence >= Self.hangTimeout)
        self.hasLastingScarcity = self.room.note(room, now: now) >= Self.scarcityDelay && room == .scarce
    }

    /// - Parameter mayDiagnose: the record's version knows the command `diagnose`.
    package func next(_ record: FailoverRecord, in surroundings: Surroundings, mayDiagnose: Bool) -> FailoverCommand? {
        if mayDiagnose, record.condition(of: self.me) != self.condition {
            return .diagnose(node: self.me, condition: self.condition)
        }
        // An upgrade waits for every copy, so an absent one would keep the space stopped for as long as it stays away.
        if let upgrade = record.upgradeUnderWay, record.keeps(self.me),
            let absent = record.holders.first(where: { !surroundings.available.contains($0) })
        {
            return .upgrade(number: upgrade.number, command: .abandon(cause: "node \(absent) was unavailable"))
        }
        guard record.primary == self.me, record.phase != .fencing else { return nil }
        let successors = record.successors(in: surroundings)
        if self.condition.isHung {
            // A hung primary cannot stop cleanly, so it is deposed, if another copy could take over. Before the term
            // serves, no standby is in service yet, so any available holder that is not hung counts.
            let hasOthers = record.holders.contains {
                $0 != self.me && surroundings.available.contains($0) && !record.condition(of: $0).isHung
            }
            let isReplaceable = record.phase == .serving ? !successors.isEmpty : hasOthers
            return isReplaceable ? .depose(term: record.term) : nil
        }
        // Before version 8, the record does not show how much room the standbys have.
        guard self.hasLastingScarcity, mayDiagnose else { return nil }
        guard record.phase == .serving, record.successor == nil else { return nil }
        // A handover ends sessions, and gains nothing if commits would still need a copy whose disk is full.
        guard record.hasRoomForCommits(on: successors) else { return nil }
        // A successor with little room would soon have to hand over in its turn.
        guard let successor = successors.first, record.condition(of: successor).room == .ample else { return nil }
        return .handOver(term: record.term, successor: successor)
    }
}

extension FailoverRecord {
    /// Whether the primary refuses statements that add data: it, or too many of its quorum, are down to their reserve.
    package func refusesGrowth(primaryRoom: Room) -> Bool {
        let hasScarceStandby = self.quorum.members.contains {
            $0 != self.primary && self.condition(of: $0).room == .scarce
        }
        return primaryRoom == .scarce || hasScarceStandby && !self.hasRoomForCommits(on: self.quorum.members)
    }

    fileprivate func hasRoomForCommits(on nodes: [Int]) -> Bool {
        let needed = self.specification?.needed(of: self.holders.count) ?? 1
        return nodes.count { self.condition(of: $0).room != .scarce } >= needed
    }
}
