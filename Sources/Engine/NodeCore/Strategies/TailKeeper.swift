package import Catalog
package import Formats
import PageStore
package import Replication

/// What this node has to tell the catalog about writes that a change of primary cut off. Each report is repeated until
/// this node's own catalog has it.
struct TailReports {
    var kept: [KeptTail] {
        didSet { self.keptVersion += 1 }
    }
    var keptVersion: UInt64 = 0
    /// Counts of writes that this node answered and that were lost, each with the term whose leader lacked them.
    var lost: [(group: GroupID, term: Term, writes: UInt64)] = []
    var ends: [TailLedger.StreamEnd] = []
    /// A database's commands wait for one of `ends`, so it is reported at once, and not at the next tick.
    var isUrgent = false
    /// When the files were last compared with what the catalog says of them.
    var comparedAt = Instant(nanoseconds: 0)
    /// Files that were found missing or corrupt, and have not been fetched again or given up.
    var damaged: [String] = []
    var fetch: TailFetch?

    /// Whether there is nothing to report. Even a cluster with only consensus can have reports: a stream ends if a
    /// repair installs a snapshot from before its beginning.
    var isEmpty: Bool { self.kept.isEmpty && self.lost.isEmpty && self.ends.isEmpty }
}

/// A file of the quarantine on its way to this node.
struct TailFetch {
    var name: String
    var source: NodeID
    var bytes: [UInt8] = []
    /// The time of the last request, or of the failure after which the next attempt waits.
    var askedAt: Instant
    /// All of it has arrived, and the disk is writing it.
    var arrived: KeptTail?
}

/// Keeps the writes that a change of primary cut off, and tells the catalog about them.
package final class TailKeeper: CorePart {
    private let book: IncidentBook
    private let disks: DiskWatch
    private let desk: ClientDesk
    private(set) var reports: TailReports

    init(_ table: GroupTable, book: IncidentBook, disks: DiskWatch, desk: ClientDesk) {
        self.book = book
        self.disks = disks
        self.desk = desk
        self.reports = TailReports(kept: table.configuration.keptTails)
        super.init(table)
    }

    /// Tells the catalog what it still lacks. This waits until the node's stream is open and empty, because only then
    /// does the local catalog have everything that this run and earlier ones have reported.
    func reportTails() {
        let system = self.system
        self.forgetToldEnds()
        // Only groups with a record can have a former primary that has yet to settle.
        guard !self.reports.isEmpty || !self.catalog.records.all.isEmpty else { return }
        guard system.hasState, system.origin.state == .open, system.origin.isEmpty else { return }
        self.effects.marks.reach(
            .streamEndsUnderConsensus, if: self.catalog.records.all.isEmpty && !self.reports.ends.isEmpty)

        // Older programs know neither copies of files nor ends of streams.
        let knowsRecovery = self.table.hasAgreed(on: .recovery)
        var words = knowsRecovery ? self.changesOfFiles() : []
        for tail in self.reports.kept {
            if let word = self.review(tail, knowsRecovery: knowsRecovery) { words.append(word) }
        }

        self.forgetToldLosses()
        var uncounted: Set<GroupID> = []
        for lost in self.reports.lost {
            // A loss is booked on the term that lacked the writes, so it waits until the catalog has that term's
            // beginning.
            if self.catalog.records[lost.group]!.history.beginnings.contains(where: { $0.term == lost.term }) {
                words.append(.lost(lost.group, lost.term, self.configuration.me.node, writes: lost.writes))
            } else {
                uncounted.insert(lost.group)
            }
        }
        // A stream's end lets the former primary settle, so it is not reported before the count of its lost writes.
        if knowsRecovery {
            words += self.reports.ends.filter { !uncounted.contains($0.group) }.map { .streamEnded($0) }
        }
        // Settling makes the ledger call the loss exact, so it waits until this node has nothing else to report.
        if words.isEmpty { words = self.settlements() }
        for word in words {
            self.table.tellCatalog(.tail(word))
            self.effects.wantsTurn = true
        }
    }

    /// The report of a file that the catalog does not list yet. A file that nobody needs any more is deleted instead.
    private func review(_ tail: KeptTail, knowsRecovery: Bool) -> TailLedger.Word? {
        // Without a client's command, the file holds nothing that could be replayed.
        guard !tail.isEmpty else {
            self.forgetTail(tail.name)
            return nil
        }
        let ledger = self.catalog.tails
        let me = self.configuration.me.node
        if let item = ledger.item(with: tail.name, of: knowsRecovery ? nil : me) {
            if item.isDropped { self.forgetTail(tail.name) }
            return nil
        }
        guard let record = self.catalog.records[tail.group] else {
            // A catalog that merely lacks the group may be behind, and the file may be the only copy of acknowledged
            // writes.
            if self.catalog.spaces.hasDropped(tail.group) { self.forgetTail(tail.name) }
            return nil
        }
        // The catalog files a tail under the term that lacked its entries, and may not know that term yet.
        guard record.history.successor(lacking: tail.first.index, of: tail.first.term) != nil else { return nil }
        let file = tail.file(of: me, by: ledger, self.hasEnded)
        return .kept(file, tail.group, first: tail.first.index, term: tail.first.term)
    }

    /// Forgets the counts of lost writes that the catalog has, or has no place for. Each count that stays has a record.
    private func forgetToldLosses() {
        let ledger = self.catalog.tails
        let me = self.configuration.me.node
        self.reports.lost.removeAll { lost in
            guard let beginnings = self.catalog.records[lost.group]?.history.beginnings else { return true }
            if beginnings.contains(where: { $0.term == lost.term }) {
                return ledger.item(of: lost.group, lost.term)?.told.contains { $0.node == me } ?? false
            }
            // The catalog has moved past that term without recording its beginning, so what its log lacked was not lost
            // with it.
            return (beginnings.last?.term ?? 0) > lost.term
        }
    }

    /// For each group in which this node is a former primary that has reported all it had, the word that says so.
    private func settlements() -> [TailLedger.Word] {
        let me = self.configuration.me
        var words: [TailLedger.Word] = []
        for (id, record) in self.catalog.records.all where record.silent.contains(where: { $0.member == me }) {
            guard let group = self.table.wake(id), !group.replica.isParting else { continue }
            // Until its whole log is known to be the present leader's, this replica may still have entries to cut off.
            guard group.replica.leader != nil, group.replica.isOfLeader(through: group.replica.lastIndex) else {
                continue
            }
            if self.hasCounted(id, by: record) { words.append(.settled(id, me)) }
        }
        return words
    }

    /// The ledger calls a loss exact once its former primary has settled, so every node whose clients had a part in it must
    /// have been heard before. Silence proves nothing: a node learns of its lost writes only when it has caught up.
    private func hasCounted(_ group: GroupID, by record: GroupRecord) -> Bool {
        guard self.catalog.takesFacts else { return true }
        let earliest = record.silent.map(\.term).min() ?? 0
        let unsettled = self.reports.kept.filter { tail in
            guard tail.group == group else { return false }
            // A tail whose successor the catalog does not know yet may belong to this loss too.
            guard let successor = record.history.successor(lacking: tail.first.index, of: tail.first.term) else {
                return true
            }
            return successor.term >= earliest
        }
        return self.differencesFromLedger.isEmpty
            && unsettled.allSatisfy { $0.isCounted(by: self.catalog.tails, self.hasEnded) }
    }

    /// Whether the catalog can still be told where this run's answers ended. A stop waits for that, because otherwise a write
    /// that went through the next primary during the stop would be listed as lost.
    var owesStreamEnds: Bool {
        !self.reports.ends.isEmpty && self.table.hasAgreed(on: .recovery) && self.system.replica.leader != nil
    }

    private func forgetToldEnds() {
        guard !self.reports.ends.isEmpty, self.system.hasState else { return }
        let ledger = self.catalog.tails
        self.reports.ends.removeAll { ledger.end(of: $0.stream, from: $0.node, into: $0.group) != nil }
        guard self.reports.isUrgent, self.reports.ends.isEmpty else { return }
        self.reports.isUrgent = false
        for entrance in self.table.groups as [Entrance] + self.table.guests where entrance.awaitsStreamEnd {
            entrance.awaitsStreamEnd = false
            entrance.isDue = true
            self.effects.wantsTurn = true
        }
    }

    /// The reports that would bring the catalog's list in line with this node's files. O(items × files), a few times a
    /// second.
    private func changesOfFiles() -> [TailLedger.Word] {
        guard self.now - self.reports.comparedAt >= .milliseconds(100) else { return [] }
        self.reports.comparedAt = self.now
        return self.differencesFromLedger
    }

    private var differencesFromLedger: [TailLedger.Word] {
        let ledger = self.catalog.tails
        let me = self.configuration.me.node
        var words: [TailLedger.Word] = []
        for item in ledger.items where !item.isDropped {
            for name in Set(item.files.map(\.name)).sorted() {
                let listed = item.files.first { $0.name == name && $0.node == me }
                guard let tail = self.reports.kept.first(where: { $0.name == name }) else {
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

    private func forgetTail(_ name: String) {
        self.reports.kept.removeAll { $0.name == name }
        self.effects.snapshots.append(.dropTail(name: name))
    }

    private func hasEnded(_ node: NodeID, _ run: Run) -> Bool {
        if node == self.configuration.me.node { return run != self.configuration.run }
        // A node that has left the cluster will never report.
        guard let peer = self.roster.peers.first(where: { $0.member.node == node }) else { return true }
        return peer.run > run
    }

    /// How many reports this node still owes the catalog, judged by its own copy of the catalog.
    package var untoldTails: Int {
        let kept = self.reports.kept.filter { tail in
            self.catalog.records[tail.group]?.history.successor(lacking: tail.first.index, of: tail.first.term) != nil
                && self.catalog.tails.item(with: tail.name, of: self.configuration.me.node) == nil
        }
        let silent = self.catalog.records.all.filter {
            $0.record.silent.contains { $0.member == self.configuration.me }
        }
        let recent =
            self.table.hasAgreed(on: .recovery)
            ? self.reports.ends.count + self.differencesFromLedger.count : 0
        return kept.count + self.reports.lost.count + silent.count + recent
    }

    /// See `SpaceDirectory.mayLoseWrites`.
    package func mayLoseWrites(_ group: GroupID) -> Bool {
        [self.catalog.spaces[group]?.strategy, self.catalog.records[group]?.strategy].contains {
            $0?.fateOfTail == .quarantined
        }
    }

    /// The items of the quarantine, as JSON for the command line.
    package func tailsJSON() -> [UInt8] {
        Array(self.catalog.tailsJSON(walLosses: self.book.supervised.mapValues(\.losses)).utf8)
    }

    package var listedTails: [TailLedger.Item] { self.catalog.tails.listed }

    package func tail(_ number: UInt64) -> TailLedger.Item? { self.catalog.tails[number: number] }

    /// All that was written since the item's entries has a higher index than this.
    package func lastIndex(before item: TailLedger.Item, of entries: [Quarantine.Record]) -> LogIndex {
        let term = max(item.term, entries.first?.term ?? 0)
        return min(item.after, self.catalog.records[item.group]?.history.shortestLog(after: term) ?? .max)
    }

    /// The writes among a file's entries that were acknowledged, or may have been, and are lost.
    package func lostWrites(
        of item: TailLedger.Item, in entries: [Quarantine.Record]
    ) -> [(entry: Quarantine.Record, command: CommandList.Command)] {
        let ledger = self.catalog.tails
        guard !item.isSkippedCommand else { return CommandList.commands(of: entries) }
        return CommandList.commands(of: entries).filter { _, command in
            // Commands after the last answered one were sent again by their origin, and a replay would repeat them.
            guard let end = ledger.end(of: command.run, from: command.origin, into: item.group) else {
                return item.concerns(command.origin)
            }
            return command.sequence <= end.answered
        }
    }

    /// Answers this node's commands from the replies in its session, after a snapshot has replaced entries that this
    /// node never applied.
    func answerFromSession(of group: Group) {
        let me = self.configuration.me.node
        self.takeUpStream(of: group, sessionRun: group.sessions.run(of: me))
        guard let at = group.sessions.index(of: me, run: group.origin.run) else {
            group.origin.state = .closed
            return
        }
        group.origin.state = .open
        group.sessions[at].replies(from: group.origin.firstUnapplied) { sequence, reply in
            self.desk.refuseReads(before: sequence, in: group)
            let client = group.origin.applied(sequence, now: self.now)
            self.desk.deliver(reply, to: client, of: .write, index: group.appliedIndex)
        }
        group.origin.resend(toNewLeader: false, now: self.now)
    }

    /// Ends all streams at the first entry of a leader's term. A rebuilt state applies that entry again, and this
    /// node's own stream must not be ended a second time then.
    func endStreams(of group: Group, at index: LogIndex) {
        defer { group.sessions.endStreams() }
        let position = group.position(of: index)
        group.host?.backlog.noteEnding(of: group.sessions, at: position)
        guard index > group.streamsEndedAt else { return }
        group.streamsEndedAt = index
        let session = group.sessions.index(of: self.configuration.me.node, run: group.origin.run)
        self.endStream(of: group, applied: session.map { group.sessions[$0].lastSequence }, before: position.term)
    }

    func noteRollback(of group: Group) { if group.hasClients { self.desk.noteRollback(at: group) } }

    /// Ends this node's stream, reports its lost writes, and moves its unanswered commands into a new stream.
    ///
    /// - Parameter applied: the stream's last command that the next leader has, or nil if it lacks even the session.
    func endStream(of group: Entrance, applied: UInt64?, before term: Term) {
        // A stream whose session was never opened has sent no command, so there is nothing to end.
        guard applied != nil || group.origin.state == .open else { return }
        let answered = group.origin.firstUnapplied - 1
        let lost = answered - min(answered, applied ?? 0)
        if lost > 0 {
            self.desk.clients.doubtWrites(in: group.id)
            self.effects.events.append(.writesLost(group.id, count: Int(lost)))
            self.reports.lost.append((group.id, term, lost))
        }
        if lost > 0 || group.origin.hasSent {
            self.noteEnd(of: group, isCounted: true)
        } else if answered > 0 {
            // A tail may hold second copies of commands that the log has. The former primary waits to hear that none is lost.
            self.queueEnd(of: group, answered: 0, isCounted: true)
        }
        group.origin.beginAnew(as: group.origin.run + 1, now: self.now)
        if applied == nil { group.origin.state = .closed }
        self.effects.wantsTurn = true
    }

    /// Queues the report of a stream's end. For a database, it also holds back the unanswered commands until the
    /// catalog has that report. A cache's replay leaves alone keys that were written since, but a database's replay
    /// cannot tell a transaction that ran again from a new one:
    ///
    /// 1. An insert is in the old primary's log, unanswered. It runs again at the new primary, with another id, and is acknowledged.
    /// 2. Its node dies before it has told the catalog.
    /// 3. The old primary returns. The insert looks lost, and a replay makes the row a second time.
    private func noteEnd(of group: Entrance, isCounted: Bool) {
        self.queueEnd(of: group, answered: group.origin.firstUnapplied - 1, isCounted: isCounted)
        guard self.table.hasAgreed(on: .recovery), self.catalog.spaces[group.id]?.rules.hasLocalSessions == true else {
            return
        }
        group.awaitsStreamEnd = true
        self.reports.isUrgent = true
    }

    private func queueEnd(of group: Entrance, answered: UInt64, isCounted: Bool) {
        self.reports.ends.append(
            TailLedger.StreamEnd(
                group: group.id, node: self.configuration.me.node, stream: group.origin.run, answered: answered,
                isCounted: isCounted))
        if self.reports.ends.count > TailLedger.maxStreamEnds { self.reports.ends.removeFirst() }
    }

    /// Moves to the stream that the session names, after a snapshot has replaced entries among which this node's stream
    /// ended. The outcome of the commands that were under way can no longer be learned.
    func takeUpStream(of group: Entrance, sessionRun: Run) {
        var run = sessionRun
        guard run != group.origin.run else { return }
        if run < group.origin.run {
            guard group.origin.state == .open else { return }
            run = group.origin.run + 1
        }
        // A session of another run of this node is not this run's to continue.
        guard OriginStream.nodeRun(run) == OriginStream.nodeRun(group.origin.run) else { return }
        // Only the quarantine's files can tell which of the answered commands were lost.
        if group.origin.firstUnapplied > 1 || group.origin.hasSent { self.noteEnd(of: group, isCounted: false) }
        self.desk.clients.doubtWrites(in: group.id)
        var given: [(ClientID, Int)] = []
        group.origin.giveUpSent { given.append(($0, $1)) }
        group.origin.beginAnew(as: run, now: self.now)
        for (client, reads) in given {
            for _ in 0..<reads { self.desk.deliver(.notRead, to: client, of: nil) }
            self.desk.deliver(.unknown, to: client, of: .write)
        }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.reports.ends.count <= TailLedger.maxStreamEnds, "too many ends of streams are kept")
        for group in self.table.groups {
            try require(!group.awaitsStreamEnd || self.reports.isUrgent, "commands wait for a report that is not due")
        }
    }
}

/// Every node keeps a copy of every file of the quarantine that holds a lost write, so the writes outlive the disk, and the
/// membership, of the node that lost them. A node fetches one file at a time, and tells the catalog when its copy is durable.
extension TailKeeper {
    /// The largest file that is fetched. A log holds no more than this that is not agreed, and a larger file stays on
    /// its own node only.
    private static let maxTailBytes: UInt64 = 1 << 30

    /// The files that must be on the disk.
    package var keptTails: [String] { self.reports.kept.map(\.name) }
    /// Changes whenever `keptTails` may have changed.
    package var keptTailsVersion: UInt64 { self.reports.keptVersion }

    func copyTails() {
        guard !self.catalog.tails.items.isEmpty || !self.reports.damaged.isEmpty, self.turn.ticks % 4 == 0,
            self.table.isCatalogCurrent
        else { return }
        self.settleDamagedTails()
        if let fetch = self.reports.fetch {
            guard fetch.arrived == nil,
                self.roster.silence(of: fetch.source, since: fetch.askedAt) >= .seconds(1) + 4 * self.roster.roundTrip
            else { return }
            self.reports.fetch = nil
        }
        guard self.table.hasAgreed(on: .recovery), self.disks.disk.isWell, !self.turn.isStopping else { return }
        let sources = self.lackingTails.filter { file in
            self.roster.peers.contains { $0.member.node == file.node && $0.isConnected && !$0.isUnreachable }
        }
        guard !sources.isEmpty else { return }
        // The source is chosen at random, so that one unreadable copy holds up no other.
        let file = sources[Int(self.turn.random.below(UInt64(sources.count)))]
        self.reports.fetch = TailFetch(name: file.name, source: file.node, askedAt: self.now)
        self.effects.messages.append((file.node, .quarantine(TailTransfer(file.name, offset: 0, .wanted))))
    }

    /// Other nodes' copies of the files that this node should have and does not.
    package var lackingTails: [TailLedger.File] {
        let kept = Set(self.keptTails)
        return self.catalog.tails.listed.flatMap(\.files).filter {
            !kept.contains($0.name) && self.roster.isKnown($0.node) && Quarantine.isName($0.name)
        }
    }

    /// Whether this node has lost writes that no node that stays in the cluster has yet.
    var holdsOnlyCopyOfTail: Bool {
        guard self.table.hasAgreed(on: .recovery) else { return false }
        let ledger = self.catalog.tails
        return self.reports.kept.contains { tail in
            guard let item = ledger.item(with: tail.name, of: nil) else { return self.untoldTails > 0 }
            return !item.isDropped && item.writes > 0
                && !item.files.contains {
                    $0.name == tail.name && self.roster.isKnown($0.node) && !self.roster.register.isLeaving($0.node)
                }
        }
    }

    func receiveTail(_ transfer: TailTransfer, from node: NodeID) {
        guard case .piece(let size, let bytes) = transfer.body else {
            return self.effects.snapshots.append(.lendTail(name: transfer.name, offset: transfer.offset, to: node))
        }
        // Only the next piece of the file that was asked for is taken, and only within the limit, since the whole file
        // is held in memory.
        guard let fetch = self.reports.fetch, fetch.name == transfer.name, fetch.source == node, fetch.arrived == nil,
            transfer.offset == fetch.bytes.count, !bytes.isEmpty, size <= Self.maxTailBytes
        else { return }
        let received = transfer.offset + UInt64(bytes.count)
        self.reports.fetch!.bytes += bytes
        self.reports.fetch!.askedAt = self.now
        guard received >= size else {
            return self.effects.messages.append(
                (node, .quarantine(TailTransfer(fetch.name, offset: received, .wanted))))
        }
        let file = self.reports.fetch!.bytes
        // A corrupt copy is not taken. Another attempt follows after a pause.
        guard let item = try? Quarantine.decode(file) else { return }
        self.reports.fetch!.arrived = KeptTail(name: fetch.name, item)
        self.effects.snapshots.append(.copyTail(name: fetch.name, file))
    }

    /// - Parameter size: the size of the whole file, or 0 if it cannot be read.
    package func tailLent(_ name: String, offset: UInt64, size: UInt64, bytes: [UInt8], to node: NodeID) {
        self.effects.messages.append(
            (node, .quarantine(TailTransfer(name, offset: offset, .piece(size: size, bytes: bytes)))))
    }

    /// Adds a tail whose file is durable.
    func keep(_ tail: KeptTail) {
        self.reports.kept.removeAll { $0.name == tail.name }
        self.reports.kept.append(tail)
    }

    /// - Parameter skipped: the file, if it is that of a skipped command.
    func tailCopied(_ name: String, skipped: KeptTail?, isDurable: Bool) {
        if let file = skipped {
            if isDurable, !self.keptTails.contains(name) { self.reports.kept.append(file) }
            return
        }
        guard let tail = self.reports.fetch?.arrived, tail.name == name else { return }
        // The catalog is told of a copy only when it is durable, because the file's first node may then leave.
        guard isDurable else {
            self.reports.fetch!.arrived = nil
            self.reports.fetch!.askedAt = self.now
            return
        }
        self.reports.fetch = nil
        if !self.keptTails.contains(name) { self.reports.kept.append(tail) }
    }

    // MARK: Damage

    /// A file is missing or corrupt. This node stops vouching for it (`TailLedger.Word.lacks`), and fetches another copy.
    func tailRotten(_ name: String, _ reason: String, window: Nanoseconds) {
        guard !self.reports.damaged.contains(name) else { return }
        self.reports.kept.removeAll { $0.name == name }
        self.reports.damaged.append(name)
        self.book.noteRot(window)
        self.effects.events.append(.tailDamaged(file: name, reason: reason))
    }

    private func settleDamagedTails() {
        for name in self.reports.damaged where !self.lackingTails.contains(where: { $0.name == name }) {
            self.reports.damaged.removeAll { $0 == name }
            let isFetched = self.keptTails.contains(name)
            if !isFetched { self.effects.snapshots.append(.dropTail(name: name)) }
            self.book.repairedRot(
                bytes: 0, "quarantine/\(name) " + (isFetched ? "fetched again" : "is lost: no other node has it"))
        }
    }
}
