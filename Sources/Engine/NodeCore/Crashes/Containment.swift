package import Catalog
import Formats
import PageStore
package import Replication

/// Keeps a request that crashes its node from stopping the cluster (docs/decisions/0065-contained-crashes.md).
///
/// | A halted replica finds | and then |
/// |---|---|
/// | a replica that has got past the command | takes its snapshot |
/// | the catalog's permission to skip | proposes the skip entry, if it leads |
/// | that entry agreed | leaves the command out, and goes on |
/// | that its program is another one | withdraws its testimony, and tries the command again |
/// | an operator's request, or the end of its pause for lack of memory | does the same |
package final class Containment: CorePart {
    private static let pauseBeforeAsking = Nanoseconds.milliseconds(500)
    /// How long a snapshot for halted replicas waits for confirmation. The wait is short because those replicas cannot
    /// confirm it.
    private static let patienceForConfirmation = Nanoseconds.seconds(2)

    private let book: IncidentBook
    private let proof: DiskProof
    private let confirmer: Confirmer
    private let tails: TailKeeper
    private let state: StateKeeper
    private var history: CrashHistory
    /// Commands that this run has left out, until the catalog has that.
    private var skipped: [CrashLedger.Command] = []
    /// The files of skipped commands that are being written to the quarantine.
    private var unsaved: [KeptTail] = []
    /// A group's tick has found a halted replica, and its incident is not over yet.
    private var hasHalted = false
    private var bans: [Ban] = [] {
        didSet { if self.bans != oldValue { self.effects.events.append(.bansChanged(self.bans)) } }
    }

    /// The catalog's applied index when `bans` were last made from it.
    private var bansRenewedAt: LogIndex = 0

    private var ledger: CrashLedger { self.catalog.crashes }
    private var knowsLackOfMemory: Bool { self.table.hasAgreed(on: .memoryCrashes) }
    private var me: NodeID { self.configuration.me.node }

    init(
        _ table: GroupTable, history: CrashHistory, book: IncidentBook, proof: DiskProof, confirmer: Confirmer,
        tails: TailKeeper, state: StateKeeper
    ) {
        self.history = history
        self.book = book
        self.proof = proof
        self.confirmer = confirmer
        self.tails = tails
        self.state = state
        super.init(table)
    }

    var delaysService: Bool { self.history.delaysService && self.table.hasAgreed(on: .crashContainment) }

    /// The commands that replicas wait before, in the order of their logs.
    package var openCases: [CrashLedger.Case] {
        let open = self.ledger.cases.filter { subject in
            !subject.isSkipped && !self.table.hasDropped(subject.command.group)
                && self.holders(of: subject.command.group).contains { subject.testimony(of: $0) != nil }
        }
        return open.sorted { $0.command.point < $1.command.point }
    }

    /// Whether only an operator can end this case: it is the first command that holds up its space, and no running
    /// replica is left that could get past it.
    package func needsOperator(_ subject: CrashLedger.Case) -> Bool {
        let cases = self.cases(holdingUp: subject.command.group)
        let running = self.holders(of: subject.command.group).filter(self.roster.isUp)
        return cases.first == subject && !subject.maySkip
            && running.allSatisfy { node in cases.contains { $0.testimony(of: node) != nil } }
    }

    private func cases(holdingUp group: GroupID) -> [CrashLedger.Case] {
        self.openCases.filter { $0.command.group == group && $0.halted.contains { self.roster.isUp($0.node) } }
    }

    private func holders(of group: GroupID) -> [NodeID] { self.catalog.holders(of: group).nodes }

    package func maySkip(_ command: CrashLedger.Command) -> Bool { self.ledger[command]?.maySkip == true }

    /// The crashes in the whole cluster that have led to a ban.
    package func banningCrashes(at now: WallTime) -> [(crash: CrashLedger.Crash, incident: UInt64)] {
        self.catalog.banningCrashes(at: now)
    }

    /// The nodes that can be asked to try the command again.
    package func runningNodes(haltedIn subject: CrashLedger.Case) -> [NodeID] {
        subject.halted.map(\.node).filter(self.roster.isUp)
    }

    // MARK: Following the catalog

    func opened(_ group: Group) {
        // A supervised group's record, like the catalog, runs no client's command.
        guard group.id != .system, !group.isSupervised else { return }
        group.crashGuard = self.history.makeGuard(for: group.id)
        self.inform(group)
    }

    func followCatalog() {
        self.bans = self.catalog.bans(on: self.me, at: self.wall)
        self.bansRenewedAt = self.table.system.appliedIndex
        for group in self.table.groups { self.inform(group) }
    }

    /// A ban names its crash's incident, and a later fact in the ledger can join that incident to an earlier one.
    private var areBansOutdated: Bool {
        guard !self.bans.isEmpty else { return false }
        return self.bansRenewedAt != self.table.system.appliedIndex || self.bans.contains { $0.until <= self.wall }
    }

    private func inform(_ group: Group) {
        // An older catalog may lack this node's testimony, and the replica would run a command that it has sworn not
        // to.
        guard let guarded = group.crashGuard, self.table.isCatalogCurrent else { return }
        let before = guarded.suspects
        guarded.bans = self.bans
        guarded.follow(
            suspects: self.history.suspects(in: group.id, by: self.ledger),
            rosterVersion: self.catalog.holders(of: group.id).version)
        if let name = self.table.space(of: group.id)?.name { guarded.follow(nameOfSpace: name) }
        guard guarded.suspects != before || guarded.needsReadIndex else { return }
        group.isDue = true
        self.effects.wantsTurn = true
    }

    func askForReadIndex(of group: Group) {
        let ticket = self.turn.lastReadTicket + 1
        let now = self.now
        guard group.servedBy != nil, self.proof.identity.isProven,
            group.crashGuard?.asks(
                group.replica.leader, ticket: ticket, now: now, patience: self.roster.patienceForAnswer)
                == true
        else { return }
        group.replica.read(ticket: self.turn.nextTicket(), now: now, into: &group.effects)
    }

    // MARK: Applying

    /// The replica has reached a suspect command. Returns true if it leaves the command out, and false if it halts.
    func leavesOut(_ command: CrashLedger.Command, _ bytes: UnsafeRawBufferPointer, in group: Group) -> Bool {
        // The catalog's permission is not enough. Only an agreed entry of the group's own log makes all replicas skip
        // alike.
        guard group.hasAgreedToSkip(command.key) else {
            self.halt(group, .before(command))
            return false
        }
        group.crashGuard?.leaveOut(command.key)
        self.effects.events.append(.commandSkipped(group.id, command.index, command.key))
        self.skipped.append(command)
        // A replay meets the command again, and its file is kept only once.
        if !self.tails.keptTails.contains(command.fileName) { self.quarantine(command, bytes, at: group.appliedTime) }
        return true
    }

    func halt(_ group: Group, _ reason: Halt.Reason) {
        group.halt = Halt(reason: reason)
        group.isMidEntry = true
        self.effects.events.append(.halted(group.id, group.appliedIndex + 1, hasMissedSkip: reason == .missedSkip))
    }

    /// Saves a skipped command in the quarantine, as an entry with no other command.
    private func quarantine(_ command: CrashLedger.Command, _ bytes: UnsafeRawBufferPointer, at time: WallTime) {
        var commands: [UInt8] = []
        var payload: [UInt8] = []
        commands.append(littleEndian: UInt32(bytes.count))
        commands += bytes
        let block = OriginBlock(
            origin: command.key.origin, run: command.key.run, firstSequence: command.key.sequence, lowestUnanswered: 0,
            count: 1, commands: commands)
        CommandsPayload.append(block, to: &payload)
        let entry = Entry(
            group: command.group, index: command.index, term: command.point.entry.term, time: time, kind: .commands,
            payload: payload, previousHash: .zero, key: HashKey(self.configuration.cluster))
        let item = Quarantine.Item(group: command.group, entries: [Quarantine.Record(entry)])
        self.unsaved.append(KeptTail(name: command.fileName, item))
        self.effects.snapshots.append(.copyTail(name: command.fileName, Quarantine.encode(command.group, [entry])))
    }

    /// Takes the file of a skipped command, now that the disk has answered for it. Nil if the name is no such file's.
    func takeFile(named name: String) -> KeptTail? {
        self.unsaved.firstIndex { $0.name == name }.map { self.unsaved.remove(at: $0) }
    }

    // MARK: Ways out

    /// At the group's tick, looks for a way past its halt, or helps other replicas past theirs.
    func supervise(_ group: Group) {
        guard let halt = group.halt else { return self.offerState(of: group) }
        self.hasHalted = true
        self.bookIncident(halt, of: group)
        // A snapshot that is on its way may already get the replica past the halt.
        guard group.incoming == nil else { return }
        if let command = halt.command {
            if group.crashGuard?.isSuspect(command.key) == false || group.hasAgreedToSkip(command.key) {
                return group.halt = nil
            }
            if group.isLeader { self.lead(group, haltedBefore: command) }
        }
        if let askedAt = halt.askedForStateAt, self.now - askedAt < Self.pauseBeforeAsking { return }
        guard let index = group.indexPastHalt, let source = self.source(for: group) else { return }
        group.halt?.askedForStateAt = self.now
        self.effects.messages.append((source, .snapshotWanted(group: group.id, atLeast: index)))
    }

    /// The node to ask for a snapshot past the halt. That is the leader, unless it has halted at the same command. Then
    /// it is any replica that has not, such as one without a vote.
    private func source(for group: Group) -> NodeID? {
        guard let leader = group.replica.leader?.node else { return nil }
        guard let subject = group.halt?.command.flatMap({ self.ledger[$0] }), subject.testimony(of: leader) != nil
        else {
            return leader == self.me ? nil : leader
        }
        let others = self.holders(of: group.id).filter {
            $0 != self.me && self.roster.isUp($0) && subject.testimony(of: $0) == nil
        }
        return others.isEmpty ? nil : others[Int(self.turn.random.below(UInt64(others.count)))]
    }

    /// Only a replica that has not run a command may have it skipped, because the others will need its state.
    private func lead(_ group: Group, haltedBefore command: CrashLedger.Command) {
        if self.maySkip(command) { return self.proposeSkip(of: command.key, in: group) }
        guard let first = self.cases(holdingUp: group.id).first, first.maySkip, !group.replica.isTransferring,
            let node = first.halted.map(\.node).first(where: { $0 != self.me && self.roster.isUp($0) })
        else { return }
        _ = group.replica.transfer(to: node, now: self.now, into: &group.effects)
    }

    /// Proposes the entry that skips the command. The log must have no holes, or it could hide an earlier such entry.
    private func proposeSkip(of key: CommandKey, in group: Group) {
        guard group.replica.hasCommittedInTerm, group.replica.isWhole, group.skipEntry(of: key) == nil
        else { return }
        _ = group.replica.propose(
            .checkpoint, payload: SkipPayload.encode(key), wall: self.table.timeOfNextEntry(in: group), now: self.now,
            into: &group.effects)
    }

    /// Makes a snapshot for halted replicas, if this one has got past their command. A voter comes to lead and is then
    /// asked for a checkpoint. A replica without a vote cannot lead, so it takes a snapshot by itself.
    private func offerState(of group: Group) {
        // A snapshot helps only if it is of a whole state past the command, and none is needed if the durable one is
        // past it.
        guard !self.ledger.cases.isEmpty, group.hasState, !group.isMidEntry,
            let subject = self.cases(holdingUp: group.id).last(where: { $0.command.index <= group.appliedIndex }),
            subject.command.index > group.checkpoint.durable?.index ?? 0
        else { return }
        if let pending = group.checkpoint.pending.last, pending.mark.index >= subject.command.index {
            guard self.now - group.checkpoint.waitsSince >= Self.patienceForConfirmation else { return }
            self.state.judge.adoptUnconfirmed(pending, of: group)
        } else if group.replica.role == .learner, let leader = group.replica.leader,
            self.cases(holdingUp: group.id).contains(where: { $0.testimony(of: leader.node) != nil })
        {
            self.state.checkpoints.snapshotApplied(of: group)
        }
    }

    /// Lets a halted replica try its command again if that is due. Call it only while no report is under way.
    /// Otherwise:
    ///
    /// 1. This node's testimony is on its way to the catalog, and so does not bind the replica yet.
    /// 2. The replica runs the command, and answers its client.
    /// 3. The testimony arrives, and completes the proof that nobody got past the command.
    private func considerRetry(in group: Group) {
        guard let command = group.halt?.command, let reason = self.history.reasonToHalt(before: command) else { return }
        let subject = self.ledger[command]
        // Nodes take turns across all commands and spaces, since two that die together can cost the cluster its majority.
        let halted = self.ledger.cases.flatMap(\.halted).map(\.node)
        let running = self.table.nodes.map(\.node).filter(self.roster.isUp)
        group.halt?.retryPause.follow(halted: halted, running: running, now: self.now)
        // A skip or another replica's state gets this one past the command without the risk of a retry.
        guard subject?.maySkip != true, group.incoming == nil else { return }

        // A node that is first in line and has no testimony has just tried.
        var isDue = subject?.retrying.first == self.me && subject?.testimony(of: self.me) != nil
        if !isDue, case .lackOfMemory(let deaths) = reason {
            isDue = group.halt?.retryPause.isOver(for: self.me, afterDeaths: deaths, now: self.now) == true
        }
        guard isDue else { return }
        self.history.allowRetry(of: command)
        self.inform(group)
    }

    /// Ends the recording once all groups have replayed what earlier runs applied. From then on, a kill is not blamed
    /// on a command of the replay.
    private func considerFinishingReplay() {
        guard let replay = self.history.replay, !replay.isFinished, self.table.followed.isCurrent else { return }
        guard self.table.groups.allSatisfy({ $0.crashGuard?.isReplayed(by: $0.appliedIndex) ?? true }) else { return }
        replay.finish()
        for group in self.table.groups { group.crashGuard?.trace = nil }
    }

    // MARK: Reports

    private func bookIncident(_ halt: Halt, of group: Group) {
        guard !halt.isBooked, self.table.hasAgreed(on: .crashContainment),
            halt.command.flatMap({ self.ledger[$0] })?.isSkipped != true
        else { return }
        group.halt?.isBooked = true
        let name = self.table.space(of: group.id)?.name ?? "\(group.id)"
        let index = group.appliedIndex + 1
        let cause = halt.command.map(self.lacksMemory) == true ? ", for lack of memory" : ""
        let action =
            halt.command == nil
            ? "\(name) is rebuilt, as it had run the command that entry \(index) skips"
            : "\(name) halted before a command of entry \(index)\(cause)"
        self.book.damaged(.halted)
        self.book.repaired(.halted, bytes: 0, action: action)
    }

    /// After the groups' ticks.
    func tick() {
        if !self.table.isCatalogCurrent, self.table.catalogQuestion == .none {
            self.confirmer.askWhetherCatalogIsCurrent()
        }
        self.considerFinishingReplay()
        if self.areBansOutdated { self.followCatalog() }
        guard self.hasHalted || self.history.hasUnreported || !self.skipped.isEmpty || !self.ledger.cases.isEmpty
        else { return }
        self.report()
        guard self.hasHalted, self.skipped.isEmpty, !self.table.groups.contains(where: { $0.isMidEntry }) else {
            return
        }
        self.hasHalted = false
        self.book.repairedAll(.halted)
    }

    /// Tells the catalog what it still lacks. This waits until the node's stream is empty, because only then does the
    /// local catalog have all earlier reports.
    private func report() {
        let system = self.system
        guard self.table.hasAgreed(on: .crashContainment), self.table.isCatalogCurrent, system.origin.state == .open,
            system.origin.isEmpty
        else { return }
        for command in self.skipped where self.ledger[command]?.isSkipped == true {
            self.skipped.removeAll { $0 == command }
            guard let item = self.catalog.tails.item(with: command.fileName, of: nil) else { continue }
            let action = "the command of entry \(command.index) is skipped, and kept as q-\(item.number)"
            self.book.repaired(.halted, bytes: 0, action: action)
        }
        if self.hasHalted {
            for group in self.table.groups { self.considerRetry(in: group) }
        }
        let halted = self.hasHalted ? self.table.groups.compactMap { $0.halt?.command } : []
        let commands = self.ledger.cases.filter { !$0.isSkipped }.map(\.command)
        var reports = self.history.takeReports(lacking: self.ledger, knowsLackOfMemory: self.knowsLackOfMemory)
        for command in commands + (halted + self.skipped).filter({ self.ledger[$0] == nil }) {
            if let change = self.change(to: command) { reports.append(.halt(command, change)) }
        }
        for report in reports { self.table.tellCatalog(report) }
    }

    /// What the catalog lacks about a command that it does not have as skipped.
    private func change(to command: CrashLedger.Command) -> CrashLedger.Change? {
        if self.skipped.contains(command) || self.tails.keptTails.contains(command.fileName) { return .skipped }
        let known = self.ledger[command]
        let told = known?.testimony(of: self.me)
        guard let group = self.table.groups[command.group], group.halt?.command == command else {
            // The replica does not wait before this command. A testimony is taken back only if it has got past it, and
            // not while it is still on its way there, as after a restart.
            let isPast = self.table.groups[command.group].map { group in
                if let next = group.halt?.command { return next.point > command.point }
                return group.hasState && group.appliedPosition >= command.point.entry
            }
            let hasNoCopy = isPast == nil
            return told != nil && (hasNoCopy || isPast == true) ? .resumed(self.me) : nil
        }
        // Without a reason of its own, the node withdraws, so that it may try again. Once a skip is permitted, it must
        // not.
        guard self.history.reasonToHalt(before: command) != nil || known?.maySkip == true else {
            return told == nil ? nil : .withdrawn(self.me)
        }
        // A failover may still truncate an entry that is not agreed.
        guard command.index <= group.replica.agreedIndex, self.holders(of: group.id).contains(self.me) else {
            return nil
        }
        let testimony = CrashLedger.Testimony(
            of: self.me, proof: group.crashGuard?.proof(before: command.point),
            lacksMemory: self.knowsLackOfMemory && self.lacksMemory(for: command))
        return testimony == told ? nil : .halted(testimony)
    }

    private func lacksMemory(for command: CrashLedger.Command) -> Bool {
        if case .lackOfMemory = self.history.reasonToHalt(before: command) { true } else { false }
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.halt == nil || group.isMidEntry && group.crashGuard != nil, "a halted state could be read")
        }
    }
}
