import Cache
import Formats
import NodeCore
import Replication

/// Groups whose leader may acknowledge what others lack. What it acknowledged is in the log in the end, or in a file that
/// somebody keeps of what was cut off; and no crash cuts off more than `maxLag`.
final class TailCheck: WorldPart {
    struct Place: Hashable {
        var index: LogIndex
        var term: Term
    }

    /// Committed by some leader of the default group.
    private var pledged: [Place: Hash128] = [:]
    /// All that any journal of the default group was given.
    private var written: [Place: [UInt8]] = [:]
    /// What was ever cut off and durable in a file then.
    private var kept: [GroupID: [Place: Quarantine.Record]] = [:]
    /// As far as a node's leadership was looked at.
    private var checked: (life: Int, node: Int, index: LogIndex) = (-1, -1, 0)

    func notePledges(of core: NodeCore, _ node: SimulatedNode) {
        guard self.mayLoseTails, let view = core.inspect(.default), view.role == .leader else { return }
        if self.checked.life != node.life || self.checked.node != node.index {
            self.checked = (node.life, node.index, view.base)
        }
        guard view.commit > self.checked.index else { return }
        for index in max(self.checked.index, view.base) + 1...view.commit {
            guard let hash = core.entryHash(.default, at: index), let term = core.entryTerm(.default, at: index) else {
                continue
            }
            self.pledged[Place(index: index, term: term)] = hash
        }
        self.checked.index = view.commit
    }

    func noteWritten(_ records: [JournalRecord]) {
        guard self.mayLoseTails else { return }
        for record in records {
            guard case .entry(let entry) = record, entry.group == .default, entry.kind == .commands else { continue }
            self.written[Place(index: entry.index, term: entry.term)] = entry.payload
        }
    }

    /// What a state was made of is gone: it is compared anew.
    func noteGoingBack(_ node: SimulatedNode, _ group: GroupID) {
        if group <= .default { node.checkedApplied[group == .system ? 0 : 1] = 0 }
    }

    /// The core is told that a tail is kept: what a power cut would leave of the file counts.
    func noteKept(_ group: GroupID, _ node: SimulatedNode) throws {
        for name in node.disk.list("quarantine/\(group.rawValue)-") where name.hasSuffix(".tail") {
            guard let bytes = node.disk.durableBytes(name) else { continue }
            do {
                for record in try Quarantine.decode(bytes).entries {
                    self.kept[group, default: [:]][Place(index: record.index, term: record.term)] = record
                }
            } catch {
                // An older file that a fault has corrupted is the scrubber's to find, and `isClean` requires its repair.
                if node.rottenTails.contains(String(name.dropFirst("quarantine/".count))) { continue }
                throw Violation(.noAcknowledgedWriteLost, "node \(node.number): \(name): \(error)")
            }
        }
    }

    /// Entries of a group that were kept and are in no log.
    func cutOff(_ group: GroupID) -> [Quarantine.Record] {
        guard let history = self.present[0].core?.termHistory(of: group) else { return [] }
        let kept = self.kept[group]?.values.filter { !history.has($0.index, of: $0.term) } ?? []
        return kept.sorted { ($0.term, $0.index) < ($1.term, $1.index) }
    }

    /// In the end: all that was acknowledged is in the log or was kept, and of one leader's no more than may be.
    func check() throws -> LostWrites {
        var lost = LostWrites()
        guard self.mayLoseTails, let history = self.present[0].core?.termHistory(of: .default) else { return lost }
        let kept = self.cutOff(.default)
        var writes: [Term: UInt64] = [:]
        // In their order: a run that fails names the same entry when it is run again.
        let pledged = self.pledged.sorted { ($0.key.term, $0.key.index) < ($1.key.term, $1.key.index) }
        for (place, hash) in pledged where !history.has(place.index, of: place.term) {
            self.world.counts.entriesLost += 1
            guard let record = kept.first(where: { $0.index == place.index && $0.term == place.term }) else {
                // Its disk may be gone, and what it alone had.
                if self.world.counts.disksLost > 0 || self.world.counts.holesFound > 0 {
                    for command in CommandList.commands(of: self.written[place] ?? [], .commands) {
                        Self.note(command.bytes, &lost)
                    }
                    continue
                }
                throw Violation(
                    .noAcknowledgedWriteLost,
                    "entry \(place.index) of term \(place.term) was acknowledged, is in no log, and nobody keeps it")
            }
            guard record.hash == hash else {
                throw Violation(.logMatching, "entry \(place.index) of term \(place.term) is kept as another one")
            }
            writes[place.term, default: 0] += UInt64(CommandList.commands(of: record.payload, record.kind).count)
        }
        for (term, count) in writes.sorted(by: { $0.key < $1.key }) where count > World.maxLag.writes {
            throw Violation(
                .noAcknowledgedWriteLost,
                "\(count) writes of term \(term) were cut off, of at most \(World.maxLag.writes)")
        }
        for record in kept {
            for command in CommandList.commands(of: record.payload, record.kind) { Self.note(command.bytes, &lost) }
        }
        return lost
    }

    static func note(_ command: [UInt8], _ lost: inout LostWrites) {
        command.withUnsafeBytes { bytes in
            guard var reader = CommandReader(bytes), let name = reader.next(),
                let key = Clients.keys.firstIndex(where: { $0.name.elementsEqual(name) })
            else { return }
            lost.keys.insert(key)
            if Clients.keys[key].kind == .counter { lost.increments += 1 }
            guard let value = reader.next() else { return }
            let digits = Array(value.prefix { $0 != UInt8(ascii: ";") })
            if let number = Clients.number(digits[...]) { lost.operations.insert(Int(number)) }
        }
    }
}

/// Commands that were cut off, as the clients of the default group know them.
package struct LostWrites {
    /// Places in `Clients.keys`.
    package var keys: Set<Int> = []
    /// Operations, once each.
    package var operations: Set<Int> = []
    package var increments = 0

    package init() {}
}
