package import Catalog
package import Formats
import PageStore
package import Replication

/// What this node has to tell the catalog of writes that a change of primary cut off. Told until its own copy of the catalog has
/// it.
struct TailReports {
    var kept: [KeptTail] {
        didSet { self.keptVersion += 1 }
    }
    var keptVersion: UInt64 = 0
    /// Answered here, and lost: before which term.
    var lost: [(group: GroupID, term: Term, writes: UInt64)] = []
    var ends: [TailLedger.StreamEnd] = []
    /// A database's commands wait for one of `ends`: it is told at once, not at the next tick.
    var isUrgent = false
    /// When the files were last compared with what the catalog says of them.
    var comparedAt = Instant(nanoseconds: 0)
    /// Files that were found missing or corrupt, and have not been fetched again or given up.
    var damaged: [String] = []
    var fetch: TailFetch?

    /// A stream can end under consensus too: a repair may install a snapshot from before its beginning.
    var isEmpty: Bool { self.kept.isEmpty && self.lost.isEmpty && self.ends.isEmpty }
}

extension NodeCore {
    /// With nothing under way this node's copy of the catalog has all that its present and former runs have told.
    func reportTails() {
        let system = self.system
        self.forgetToldEnds()
        guard !self.tails.isEmpty || !self.catalog.records.all.isEmpty,
            system.hasState, system.origin.state == .open, system.origin.isEmpty
        else { return }
        let ledger = self.catalog.tails
        let me = self.configuration.me
        let isRecent = self.hasAgreed(on: .recovery)
        var words: [TailLedger.Word] = isRecent ? self.tails.ends.map { .streamEnded($0) } + self.changesOfFiles() : []
        for tail in self.tails.kept {
            guard !tail.isEmpty else {
                self.forgetTail(tail.name)
                continue
            }
            if let item = ledger.item(with: tail.name, of: isRecent ? nil : me.node) {
                if item.isDropped { self.forgetTail(tail.name) }
            } else if let record = self.catalog.records[tail.group] {
                guard record.history.successor(lacking: tail.first.index, of: tail.first.term) != nil else { continue }
                words.append(
                    .kept(
                        tail.file(of: me.node, by: ledger, self.hasEnded), tail.group, first: tail.first.index,
                        term: tail.first.term))
            } else if self.catalog.spaces.hasDropped(tail.group) {
                self.forgetTail(tail.name)
            }
        }
        self.tails.lost.removeAll { lost in
            guard let beginnings = self.catalog.records[lost.group]?.history.beginnings else { return true }
            if beginnings.contains(where: { $0.term == lost.term }) {
                return ledger.item(of: lost.group, lost.term)?.told.contains { $0.node == me.node } ?? false
            }
            // That term came to nothing, and with it what its log lacked.
            return (beginnings.last?.term ?? 0) > lost.term
        }
        for lost in self.tails.lost
        where self.catalog.records[lost.group]!.history.beginnings.contains(where: { $0.term == lost.term }) {
            words.append(.lost(lost.group, lost.term, me.node, writes: lost.writes))
        }
        if words.isEmpty {
            for (id, record) in self.catalog.records.all where record.silent.contains(where: { $0.member == me }) {
                guard let group = self.wake(id), !group.replica.isParting, group.replica.leader != nil,
                    group.replica.isOfLeader(through: group.replica.lastIndex)
                else { continue }
                words.append(.settled(id, me))
            }
        }
        for word in words {
            CatalogCommand.tail(word).encoded().withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
            system.isDue = true
            self.effects.wantsTurn = true
        }
    }

    /// Whether the catalog can still be told where this run's answers ended. A stop waits for that, because otherwise a write
    /// that went through the next primary during the stop would be listed as lost.
    var owesStreamEnds: Bool {
        !self.tails.ends.isEmpty && self.hasAgreed(on: .recovery) && self.system.replica.leader != nil
    }

    private func forgetToldEnds() {
        guard !self.tails.ends.isEmpty, self.system.hasState else { return }
        let ledger = self.catalog.tails
        self.tails.ends.removeAll { ledger.end(of: $0.stream, from: $0.node, into: $0.group) != nil }
        guard self.tails.isUrgent, self.tails.ends.isEmpty else { return }
        self.tails.isUrgent = false
        for entrance in self.groups as [Entrance] + self.guests where entrance.awaitsStreamEnd {
            entrance.awaitsStreamEnd = false
            entrance.isDue = true
            self.effects.wantsTurn = true
        }
    }

    /// Where this node's files differ from what the catalog says of them. O(items × files), a few times a second.
    private func changesOfFiles() -> [TailLedger.Word] {
        guard self.now - self.tails.comparedAt >= .milliseconds(100) else { return [] }
        self.tails.comparedAt = self.now
        return self.differencesFromLedger
    }

    private var differencesFromLedger: [TailLedger.Word] {
        let (ledger, me) = (self.catalog.tails, self.configuration.me.node)
        var words: [TailLedger.Word] = []
        for item in ledger.items where !item.isDropped {
            for name in Set(item.files.map(\.name)).sorted() {
                let listed = item.files.first { $0.name == name && $0.node == me }
                guard let tail = self.tails.kept.first(where: { $0.name == name }) else {
                    if listed != nil { words.append(.lacks(name: name, me)) }
                    continue
                }
                let file = tail.file(of: me, by: ledger, self.hasEnded)
                if listed.map({ file.writes > $0.writes || file.bytes > $0.bytes }) ?? true {
                    words.append(.holds(file, item: item.number))
                }
            }
        }
        return words
    }

    func forgetTail(_ name: String) {
        self.tails.kept.removeAll { $0.name == name }
        self.effects.snapshots.append(.dropTail(name: name))
    }

    private func hasEnded(_ node: NodeID, _ run: Run) -> Bool {
        if node == self.configuration.me.node { return run != self.configuration.run }
        return self.peers.first { $0.member.node == node }.map { $0.run > run } ?? true
    }

    /// What the catalog still has to hear of this node, as far as this node's copy of it tells.
    package var untoldTails: Int {
        let kept = self.tails.kept.filter { tail in
            self.catalog.records[tail.group]?.history.successor(lacking: tail.first.index, of: tail.first.term) != nil
                && self.catalog.tails.item(with: tail.name, of: self.configuration.me.node) == nil
        }
        let silent = self.catalog.records.all.filter {
            $0.record.silent.contains { $0.member == self.configuration.me }
        }
        let recent =
            self.hasAgreed(on: .recovery)
            ? self.tails.ends.count + self.differencesFromLedger.count : 0
        return kept.count + self.tails.lost.count + silent.count + recent
    }

    /// See `SpaceDirectory.mayLoseWrites`.
    package func mayLoseWrites(_ group: GroupID) -> Bool {
        [self.catalog.spaces[group]?.strategy, self.catalog.records[group]?.strategy].contains {
            $0?.fateOfTail == .quarantined
        }
    }

    /// Items of the quarantine, as the command line has them.
    package func tailsJSON() -> [UInt8] {
        Array(self.catalog.tailsJSON(walLosses: self.supervised.mapValues(\.losses)).utf8)
    }

    package var listedTails: [TailLedger.Item] { self.catalog.tails.listed }

    package func tail(_ number: UInt64) -> TailLedger.Item? { self.catalog.tails[number: number] }

    /// The writes among a file's entries that were acknowledged, or may have been, and are lost.
    package func lostWrites(
        of item: TailLedger.Item, in entries: [Quarantine.Record]
    ) -> [(entry: Quarantine.Record, command: CommandList.Command)] {
        let ledger = self.catalog.tails
        guard !item.isSkippedCommand else { return CommandList.commands(of: entries) }
        return CommandList.commands(of: entries).filter { _, command in
            ledger.end(of: command.run, from: command.origin, into: item.group).map { command.sequence <= $0.answered }
                ?? item.concerns(command.origin)
        }
    }
}
