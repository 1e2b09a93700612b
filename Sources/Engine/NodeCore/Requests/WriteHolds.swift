package import Archiving
import Catalog
import Formats
package import Replication

/// Keeps clients' writes out of the logs that this node leads, for an instant (docs/decisions/0080-one-moment.md).
///
/// They wait in the leader's queue, as they do for a busy disk. Reads go on.
package final class WriteHolds: CorePart {
    /// The entry at which a cache's checkpoint has the state of a hold.
    package struct Pin {
        package let group: GroupID
        package let position: LogPosition
    }

    package enum PinState {
        case underWay, ready, lost
    }

    private struct Hold {
        let token: UInt64
        let until: Instant
        /// The groups whose writes are held, including those that this node comes to lead during the hold.
        let groups: Set<GroupID>
        /// The groups that this node led when the hold began, and has pinned if it was asked to.
        var led: [(group: GroupID, term: Term)] = []
    }

    /// This many holds of writes can exist at once. The spaces that cannot join a hold are saved as of another moment.
    private static let maxHolds = 8
    private static let reservation = Nanoseconds.seconds(1)

    private var holds: [Hold] = []

    func bars(_ group: Group) -> Bool { !self.holds.isEmpty && self.holds.contains { $0.groups.contains(group.id) } }

    /// Reserves the caches' next checkpoints. A replica skips a checkpoint while it writes another, so each must finish
    /// its running one before a cache is pinned.
    ///
    /// - Returns: the streams that are not ready.
    package func prepare(_ streams: [StreamID]) -> [StreamID] {
        streams.filter { stream in
            guard self.isCache(stream.group), let group = self.table.wake(stream.group) else { return false }
            group.checkpoint.reservedUntil = self.now + Self.reservation
            if group.checkpoint.running != nil { group.checkpoint.isAwaited = true }
            return group.checkpoint.running != nil || group.checkpoint.isProposed
        }
    }

    package func begin(_ request: WriteHold) -> [Pin] {
        guard self.holds.count < Self.maxHolds else { return [] }
        let ids = request.streams.filter { !$0.isWAL && $0 != .system }.map(\.group)
        var hold = Hold(token: request.token, until: self.now + request.length, groups: Set(ids))
        var pins: [Pin] = []
        for id in ids {
            // A leader that has not committed in its term does not know the end of the acknowledged writes.
            guard let group = self.table.groups[id], group.isLeader, group.replica.hasCommittedInTerm else { continue }
            if let label = request.label, let state = group.machine as? any SnapshottingState {
                guard self.snapshot(state, of: group, as: label) else { continue }
            } else if request.label != nil, self.isCache(id) {
                guard let position = self.checkpoint(group) else { continue }
                pins.append(Pin(group: id, position: position))
            }
            hold.led.append((id, group.replica.term))
        }
        self.holds.append(hold)
        return pins
    }

    /// Returns the streams that this node has led and held throughout. There are none if the hold has ended by itself.
    package func release(_ token: UInt64) -> [StreamID] {
        let led = self.holds.first { $0.token == token }?.led ?? []
        self.end { $0.token == token }
        // Another leader may have taken writes in between, so only a group that is still in the same term was held.
        return led.filter { id, term in
            guard let group = self.table.groups[id] else { return false }
            return group.isLeader && group.replica.term == term
        }.map { StreamID($0.group) }
    }

    func endOverdue() { self.end { $0.until <= self.now } }

    package func state(of pin: Pin) -> PinState {
        guard let group = self.table.groups[pin.group], group.bound.failures == 0, group.divergence == nil else {
            return .lost
        }
        let index = pin.position.index
        if let mark = group.checkpoint.durable, mark.index >= index {
            // A later snapshot has writes from after the hold, and one of another term is of another entry.
            return mark.index == index && mark.term == pin.position.term ? .ready : .lost
        }
        let isTaken =
            group.checkpoint.running?.index == index || group.checkpoint.pending.contains { $0.mark.index == index }
        let isAhead = group.appliedIndex < index && index <= group.replica.lastIndex
        return isTaken || isAhead ? .underWay : .lost
    }

    private func end(where isMeant: (Hold) -> Bool) {
        guard self.holds.contains(where: isMeant) else { return }
        self.holds.removeAll(where: isMeant)
        // The held writes wait in the queue, and nothing else would give their groups a turn.
        for group in self.table.groups where !group.queue.isEmpty { group.isDue = true }
        self.effects.wantsTurn = true
    }

    private func isCache(_ id: GroupID) -> Bool { self.catalog.spaces[id]?.rules.holdsKeys == true }

    private func snapshot(_ state: any SnapshottingState, of group: Group, as label: String) -> Bool {
        var payload: [UInt8] = []
        payload.append(littleEndian: self.table.entryVersion)
        return self.propose(.decision, payload + state.commandToSnapshot(as: label), in: group) != nil
    }

    private func checkpoint(_ group: Group) -> LogPosition? {
        let decider = group.replica.strategy.isAppointed ? self.system : group
        // Nothing was written since the last snapshot, so it serves as the pin. A leader that is cut off cannot know
        // that.
        if let mark = group.checkpoint.durable, mark.index == group.replica.lastIndex, self.table.canDecide(decider) {
            return LogPosition(term: mark.term, index: mark.index)
        }
        guard group.hasState, group.incoming == nil, group.checkpoint.running == nil, !group.checkpoint.isProposed,
            let position = self.propose(.checkpoint, Checkpointer.awaitedPayload, in: group)
        else { return nil }
        group.checkpoint.isProposed = true
        return position
    }

    private func propose(_ kind: EntryKind, _ payload: [UInt8], in group: Group) -> LogPosition? {
        group.isDue = true
        let time = self.table.timeOfNextEntry(in: group)
        let outcome = group.replica.propose(kind, payload: payload, wall: time, now: self.now, into: &group.effects)
        guard case .accepted(let index) = outcome else { return nil }
        return LogPosition(term: group.replica.term, index: index)
    }
}
