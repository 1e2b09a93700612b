package import Catalog
package import Formats
package import Replication

/// A file of `quarantine/`, and whose commands are in it.
package struct KeptTail: Sendable {
    package var name: String
    package var group: GroupID
    var first: (index: LogIndex, term: Term)
    /// By the node and its run that clients had sent them to.
    private var commands: [(node: NodeID, run: Run, count: UInt64, bytes: UInt64)] = []

    package init(name: String, _ item: Quarantine.Item) {
        self.name = name
        self.group = item.group
        self.first = (item.entries.first?.index ?? 0, item.entries.first?.term ?? 0)
        for entry in item.entries {
            for command in CommandList.commands(of: entry.payload, entry.kind) {
                let run = OriginStream.nodeRun(command.run)
                let at = self.commands.firstIndex { $0.node == command.origin && $0.run == run }
                if at == nil { self.commands.append((command.origin, run, 0, 0)) }
                self.commands[at ?? self.commands.count - 1].count += 1
                self.commands[at ?? self.commands.count - 1].bytes += UInt64(command.bytes.count)
            }
        }
    }

    /// Of runs that have ended. Those of others went out anew, where they had no answer, and else their nodes tell.
    /// No client wrote any of it.
    var isEmpty: Bool { self.commands.isEmpty }

    func file(of node: NodeID, _ hasEnded: (NodeID, Run) -> Bool) -> TailLedger.File {
        let ended = self.commands.filter { hasEnded($0.node, $0.run) }
        return TailLedger.File(
            node: node, name: self.name, writes: ended.reduce(0) { $0 + $1.count },
            bytes: ended.reduce(0) { $0 + $1.bytes }, origins: ended.map(\.node))
    }
}

/// What this node has to tell the catalog of writes that a change of primary cut off. Told until its own copy of the catalog has
/// it.
struct TailReports {
    var kept: [KeptTail]
    /// Answered here, and lost: before which term.
    var lost: [(group: GroupID, term: Term, writes: UInt64)] = []
}

extension NodeCore {
    /// With nothing under way this node's copy of the catalog has all that its present and former runs have told.
    func reportTails() {
        let system = self.group(.system)!
        guard !self.tails.kept.isEmpty || !self.tails.lost.isEmpty || !self.catalog.records.all.isEmpty,
            system.hasState, system.origin.state == .open, system.origin.isEmpty
        else { return }
        let ledger = self.catalog.tails
        let me = self.configuration.me
        var words: [TailLedger.Word] = []
        for tail in self.tails.kept {
            guard !tail.isEmpty else {
                self.forgetTail(tail.name)
                continue
            }
            if let item = ledger.item(with: tail.name, of: me.node) {
                if item.isDropped { self.forgetTail(tail.name) }
            } else if let record = self.catalog.records[tail.group] {
                guard record.history.successor(lacking: tail.first.index, of: tail.first.term) != nil else { continue }
                words.append(
                    .kept(
                        tail.file(of: me.node, self.hasEnded), tail.group, first: tail.first.index,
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
                guard let group = self.group(id), !group.replica.isParting, group.replica.leader != nil,
                    group.replica.isOfLeader(through: group.replica.lastIndex)
                else { continue }
                words.append(.settled(id, me))
            }
        }
        for word in words {
            CatalogCommand.tail(word).encoded().withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
            self.effects.wantsTurn = true
        }
    }

    private func forgetTail(_ name: String) {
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
        return kept.count + self.tails.lost.count + silent.count
    }

    /// See `SpaceDirectory.mayLoseWrites`.
    package func mayLoseWrites(_ group: GroupID) -> Bool {
        [self.catalog.spaces[group]?.strategy, self.catalog.records[group]?.strategy].contains {
            $0?.fateOfTail == .quarantined
        }
    }

    /// Items of the quarantine, as the command line has them.
    package func tailsJSON() -> [UInt8] { Array(self.catalog.tailsJSON().utf8) }

    package func tail(_ number: UInt64) -> TailLedger.Item? { self.catalog.tails[number: number] }
}
