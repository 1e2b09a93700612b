import Cache
import Formats
import NodeCore
import Replication

/// Groups whose leader may acknowledge what others lack. What it acknowledged is in the log in the end, or in a file that
/// somebody keeps of what was cut off; and no crash cuts off more than `maxLag`.
struct Tails {
    struct Place: Hashable {
        var index: LogIndex
        var term: Term
    }

    /// Committed by some leader of the default group.
    var pledged: [Place: Hash128] = [:]
    /// All that any journal of the default group was given.
    var written: [Place: [UInt8]] = [:]
    /// What was ever cut off and durable in a file then.
    var kept: [GroupID: [Place: Quarantine.Record]] = [:]
    /// As far as a node's leadership was looked at.
    var checked: (life: Int, node: Int, index: LogIndex) = (-1, -1, 0)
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

extension World {
    /// Small enough to be reached.
    static let maxLag = MaxLag(writes: 40, bytes: 1 << 20, time: .milliseconds(250))

    var mayLoseTails: Bool { self.options.strategy.fateOfTail == .quarantined }

    func notePledges(of core: NodeCore, _ node: SimulatedNode) {
        guard self.mayLoseTails, let view = core.inspect(.default), view.role == .leader else { return }
        if self.tails.checked.life != node.life || self.tails.checked.node != node.index {
            self.tails.checked = (node.life, node.index, view.base)
        }
        guard view.commit > self.tails.checked.index else { return }
        for index in max(self.tails.checked.index, view.base) + 1...view.commit {
            guard let hash = core.entryHash(.default, at: index), let term = core.entryTerm(.default, at: index) else {
                continue
            }
            self.tails.pledged[Tails.Place(index: index, term: term)] = hash
        }
        self.tails.checked.index = view.commit
    }

    func noteWritten(_ records: [JournalRecord]) {
        guard self.mayLoseTails else { return }
        for record in records {
            guard case .entry(let entry) = record, entry.group == .default, entry.kind == .commands else { continue }
            self.tails.written[Tails.Place(index: entry.index, term: entry.term)] = entry.payload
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
                    self.tails.kept[group, default: [:]][Tails.Place(index: record.index, term: record.term)] = record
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
        let kept = self.tails.kept[group]?.values.filter { !history.has($0.index, of: $0.term) } ?? []
        return kept.sorted { ($0.term, $0.index) < ($1.term, $1.index) }
    }

    /// In the end: all that was acknowledged is in the log or was kept, and of one leader's no more than may be.
    func checkTails() throws -> LostWrites {
        var lost = LostWrites()
        guard self.mayLoseTails, let history = self.present[0].core?.termHistory(of: .default) else { return lost }
        let kept = self.cutOff(.default)
        var writes: [Term: UInt64] = [:]
        // In their order: a run that fails names the same entry when it is run again.
        let pledged = self.tails.pledged.sorted { ($0.key.term, $0.key.index) < ($1.key.term, $1.key.index) }
        for (place, hash) in pledged where !history.has(place.index, of: place.term) {
            self.counts.entriesLost += 1
            guard let record = kept.first(where: { $0.index == place.index && $0.term == place.term }) else {
                // Its disk may be gone, and what it alone had.
                if self.counts.disksLost > 0 || self.counts.holesFound > 0 {
                    for command in CommandList.commands(of: self.tails.written[place] ?? [], .commands) {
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
        for (term, count) in writes.sorted(by: { $0.key < $1.key }) where count > Self.maxLag.writes {
            throw Violation(
                .noAcknowledgedWriteLost,
                "\(count) writes of term \(term) were cut off, of at most \(Self.maxLag.writes)")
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

    /// As the node finds them at its start.
    func keptTails(of node: SimulatedNode) -> [KeptTail] {
        node.disk.list("quarantine/").filter { $0.hasSuffix(".tail") }.compactMap { name in
            guard let file = node.disk.file(name), let item = try? Quarantine.decode(node.disk.readAround(file)) else {
                return nil
            }
            return KeptTail(name: String(name.dropFirst("quarantine/".count)), item)
        }
    }

    // MARK: The fault

    /// Whose log is held.
    var loadedGroup: GroupID { self.database?.group ?? .default }

    /// A primary's log does not reach the others, while its confirmations do; then its power goes. So more is cut off than what
    /// rests with a primary anyway.
    func injectHeldLog(_ draw: inout Random) {
        guard
            let node = self.nodes.first(where: { $0.isRunning && $0.core?.inspect(self.loadedGroup)?.role == .leader }),
            !node.isPaused, node.heldLog == nil
        else { return }
        let length = 2_000_000 + draw.below(60_000_000)
        let dies = draw.chance(4, in: 5)
        let seed = draw.next()
        self.note(.heldLog, node, length)
        node.heldLog = []
        let life = node.life
        self.after(length) { world in
            guard node.life == life, node.isRunning, let held = node.heldLog else { return }
            node.heldLog = nil
            if dies, world.phase == .faults {
                var draw = Random(seed: seed)
                world.losePower(node, &draw)
                world.restart(node, &draw)
            } else {
                for (to, message) in held { world.post(message, from: node, to: to) }
                world.flush(node)
            }
        }
    }
}
