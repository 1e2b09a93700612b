package import Replication

/// Decides what a node does so that its disk holds exactly its share of the chunks that one space names. The caller asks for the `next` step,
/// carries it out, and reports the outcome before it asks again.
///
/// A cycle reads the placement, sends the commands that are due, compares the disk with the state, and fetches what is missing. A
/// *recovery* lasts until everything that was missing at its first comparison is fetched, deleted or lost. One starts when the core
/// begins a round, the placement changes, or a copy is damaged. At other times a chunk is fetched only when it has been missed twice,
/// as its writer may still be sending it.
package struct ChunkReconciler: Sendable {
    package enum Step: Equatable, Sendable {
        /// Ask the space, then call `received` or `failed`.
        case ask(FilesQuery)
        /// Send it to the space, then call `sent` or `failed`.
        case send(FilesCommand)
        /// Claim a writer's number for this run, then call `sent` or `failed`.
        case claim
        /// Delete them from the disk.
        case remove([ChunkName])
        /// Ask these nodes which of the chunks they have, then call `surveyed`.
        case survey([ChunkName], at: [MemberID])
        /// Copy them to the disk, then call `fetched`.
        case fetch([Transfer])
        /// Nothing is to be done for so long, unless `wake` is called.
        case rest(Nanoseconds)
    }

    package struct Transfer: Equatable, Sendable {
        package var chunk: Chunk
        /// In the order in which to try them.
        package var sources: [MemberID]
    }

    package enum TransferOutcome: Sendable {
        case durable, failed, diskFull
    }

    package struct Timing: Sendable {
        /// After a failure; it doubles up to `busy`, or up to half of `idle` if only fetching fails.
        package var retry = Nanoseconds.milliseconds(50)
        /// Between cycles while something changes; it doubles up to `idle` while nothing does.
        package var busy = Nanoseconds.seconds(1)
        package var idle = Nanoseconds.seconds(8)
        /// A writer that is away for so long is settled by the others. Longer than a client waits for a node that is cut off.
        package var absence = Nanoseconds.seconds(10)
        /// Between full comparisons, while anything changes. The others look only at the changes.
        package var full = Nanoseconds.seconds(3600)

        package init() {}
    }

    struct Recovery {
        var round: UInt64 = 0
        var placement: UInt64 = 0
        /// Nil before its first comparison.
        var owed: Set<ChunkName>?
        var total = 0
    }

    private static let surveyedAtOnce = 256
    private static let fetchedAtOnce = 16

    let group: GroupID
    let me: MemberID
    let run: Run
    let timing: Timing

    /// The last step that was returned.
    private var step = Step.rest(0)
    /// The holders and the placement, as last read.
    private(set) var header: ChunkPage?
    private var headerDue = Instant(nanoseconds: 0)
    private var restsUntil: Instant?
    private var (retryPause, idlePause): (Nanoseconds, Nanoseconds) = (0, 0)
    private var (isBusy, hasFailed) = (false, false)

    /// Nil: they are yet to be derived from the header.
    private var chores: [Step]? = []
    /// By writer.
    var awaySince: [UInt32: Instant] = [:]

    private var mayCompare = false
    private(set) var comparer: ChunkComparer
    /// The counts of changes at the beginning of the comparison under way, and of the last finished one.
    private var comparing: (state: UInt64, disk: UInt64)?
    private var compared: (state: UInt64, disk: UInt64)?
    /// When the last full comparison began, and with which placement.
    private var lastFull: (at: Instant, placement: Placement)?
    private var garbage: [ChunkName] = []
    private var unnamed = GarbageHold()
    /// Named at the last comparison, and not here since.
    private var missed: Set<ChunkName> = []
    private var unsurveyed: ArraySlice<Chunk> = []
    private var transfers: [Transfer] = []
    /// Named and here, but in other nodes' slots by the placement of `plannedFor`.
    private var surplus: ArraySlice<ChunkName> = []
    private var hadSurplus = false
    private var plannedFor: UInt64 = 0
    /// For this node's `ChunkSite`, by the last comparison.
    private(set) var maxSlots: Int?
    /// What the disk seemed to have room for when a move found it full. It takes no slots until it has clearly more.
    private var refusedSlots: Int?
    /// Missing when the move under way was first compared, and in its way. Nil before that comparison.
    private var blockingMove: Set<ChunkName>?
    /// No node had them. They are lost if a later comparison finds them still named; otherwise they were deleted meanwhile.
    private var unfound: Set<ChunkName> = []
    private var lost: Set<ChunkName> = []

    private(set) var recovery: Recovery?
    private(set) var recovered = Recovery()
    private var isRecoveryDue = false
    private var isDiskFull = false
    /// The last transfer found the disk full, so the next step tries only one.
    private var isProbingDisk = false

    package init(_ group: GroupID, me: MemberID, run: Run, timing: Timing = Timing()) {
        self.group = group
        self.me = me
        self.run = run
        self.timing = timing
        self.comparer = ChunkComparer(group, me: me.node)
    }

    package var progress: ContentsProgress {
        var progress = ContentsProgress()
        progress.round = self.recovered.round
        progress.missing = self.recovery?.owed?.count ?? 0
        progress.total = self.recovery?.total ?? 0
        progress.lost = self.lost.count
        progress.isDiskFull = self.isDiskFull
        return progress
    }

    /// Whether this node has done its part of the placement's move. A full disk does not hold that up for chunks that
    /// enough others have.
    func isWhole(for placement: Placement) -> Bool {
        if self.recovery == nil { return self.recovered.placement == placement.version }
        return self.isDiskFull && self.plannedFor == placement.version && self.blockingMove?.isEmpty == true
    }

    // MARK: Events

    /// The view has changed.
    package mutating func wake() {
        self.restsUntil = nil
        self.headerDue = Instant(nanoseconds: 0)
        self.retryPause = 0
    }

    /// A copy here is damaged or has vanished, so earlier comparisons prove nothing.
    package mutating func damaged() {
        self.comparer.forget()
        self.recovery?.owed = nil
        self.blockingMove = nil
        self.isRecoveryDue = true
        self.wake()
    }

    // MARK: Steps

    package mutating func next(
        _ view: ContentsView, writer: ChunkWriter, disk: some ChunkInventory, now: Instant
    ) -> Step {
        if let until = self.restsUntil, now < until { return .rest(until - now) }
        self.restsUntil = nil
        self.step = self.work(view, writer, disk, now) ?? self.rest(now)
        return self.step
    }

    private mutating func work(
        _ view: ContentsView, _ writer: ChunkWriter, _ disk: some ChunkInventory, _ now: Instant
    ) -> Step? {
        self.garbage += self.unnamed.release(view, now: now)
        if !self.garbage.isEmpty {
            defer { self.garbage = [] }
            return .remove(self.garbage)
        }
        if now >= self.headerDue {
            self.headerDue = .init(nanoseconds: .max)
            self.header = nil
            return .ask(.chunks(after: .max, limit: 0))
        }
        guard let header = self.header else { return nil }
        if self.chores == nil {
            self.chores = self.chores(header, view, writer, disk, now).reversed()
            // A long recovery must not hold up the placement, or the settling of numbers.
            self.headerDue = now + self.timing.busy
        }
        if let chore = self.chores?.popLast() {
            self.isBusy = true
            return chore
        }
        if !self.transfers.isEmpty {
            let batch = self.transfers.prefix(self.isProbingDisk ? 1 : Self.fetchedAtOnce)
            self.transfers.removeFirst(batch.count)
            return .fetch(Array(batch))
        }
        if !self.unsurveyed.isEmpty || !self.surplus.isEmpty {
            let others = header.holders.map(\.member).filter { $0.node != self.me.node && view.reachable.contains($0) }
            let missing = self.unsurveyed.prefix(Self.surveyedAtOnce).map(\.name)
            return .survey(missing.isEmpty ? Array(self.surplus.prefix(Self.surveyedAtOnce)) : missing, at: others)
        }
        if self.comparer.query == nil, self.mayCompare { self.considerComparison(header, view, disk, now) }
        return self.comparer.query.map { .ask($0) }
    }

    private mutating func considerComparison(
        _ header: ChunkPage, _ view: ContentsView, _ disk: some ChunkInventory, _ now: Instant
    ) {
        self.mayCompare = false
        let version = header.placement.version
        if self.recovery == nil,
            self.isRecoveryDue || view.round > self.recovered.round || version != self.recovered.placement
        {
            self.recovery = Recovery(round: view.round, placement: version)
        }
        self.isRecoveryDue = false
        let changes = (state: header.changes, disk: disk.changes(in: self.group))
        // Other files may have gone from a disk that lacked room.
        let lacksRoom = header.placement.isSpread && self.maxSlots != SlotTable.count
        let isUnchanged = self.compared.map { $0 == changes && !lacksRoom } ?? false
        guard !isUnchanged || self.recovery != nil || self.missed.count > self.lost.count || self.hadSurplus else {
            return
        }
        self.isBusy = true
        self.comparing = changes
        let isFull = self.needsFullComparison(header.placement, lacksRoom: lacksRoom, now: now)
        guard self.comparer.begin(isFull: isFull, header, disk: disk) else { return }
        self.lastFull = (now, header.placement)
    }

    /// A recovery and a move rest on a look at all chunks. So does the estimate of a disk's room, which is renewed the more rarely
    /// the more it costs.
    private func needsFullComparison(_ placement: Placement, lacksRoom: Bool, now: Instant) -> Bool {
        guard let lastFull, lastFull.placement == placement else { return true }
        if let recovery, recovery.owed == nil { return true }
        let pause = 2 * self.timing.busy * Nanoseconds(max(0, self.comparer.pages - 1))
        let isEstimateDue = lacksRoom || !placement.next.isEmpty
        return now - lastFull.at >= (isEstimateDue ? pause : max(pause, self.timing.full))
    }

    private mutating func rest(_ now: Instant) -> Step {
        let pause: Nanoseconds
        if self.hasFailed || self.recovery != nil {
            let longest = self.hasFailed ? self.timing.busy : self.timing.idle / 2
            self.retryPause = min(max(self.timing.retry, 2 * self.retryPause), longest)
            pause = self.retryPause
        } else {
            self.retryPause = 0
            self.idlePause = self.isBusy ? self.timing.busy : min(2 * self.idlePause, self.timing.idle)
            pause = max(self.timing.busy, self.idlePause)
        }
        self.isBusy = false
        self.hasFailed = false
        self.restsUntil = now + pause
        self.headerDue = now + pause
        return .rest(pause)
    }

    // MARK: Outcomes

    package mutating func received(_ page: ChunkPage, disk: some ChunkInventory) {
        self.follow(page.placement)
        guard self.header != nil else {
            self.header = page
            self.chores = nil
            self.mayCompare = true
            return
        }
        guard let findings = self.comparer.take(page, disk: disk, garbage: &self.unnamed) else { return }
        self.judge(findings, page.placement, disk)
    }

    package mutating func received(_ changes: ChunkChanges, disk: some ChunkInventory) {
        self.follow(changes.page.placement)
        guard let findings = self.comparer.take(changes, disk: disk, garbage: &self.unnamed) else { return }
        self.judge(findings, changes.page.placement, disk)
    }

    private mutating func follow(_ placement: Placement) {
        guard placement.isSpread, placement.version != self.plannedFor else { return }
        // Other slots are this node's now.
        self.plannedFor = placement.version
        self.comparer.forget()
        self.surplus = []
        self.blockingMove = nil
        self.recovery?.owed = nil
        if self.header != nil { self.wake() }
    }

    private mutating func judge(_ findings: ChunkComparer.Findings, _ placement: Placement, _ disk: some ChunkInventory)
    {
        let maxSlots = self.offeredSlots(for: findings.bytes, free: disk.freeBytes, placement)
        defer { self.maxSlots = maxSlots }
        if let site = placement.spread?.sites[self.me.node], !placement.next.isEmpty, maxSlots != self.maxSlots,
            !site.isClose(toMaxSlots: maxSlots)
        {
            // The move is planned anew before anything is fetched for it.
            return self.wake()
        }
        self.finish(findings)
    }

    /// A quarter of the free space is left for new chunks.
    private static func maxSlots(for bytes: (named: Int, elsewhere: Int), free: Int?) -> Int {
        guard let room = free.map({ max(0, $0) / 4 * 3 }), room < bytes.elsewhere else { return SlotTable.count }
        return (bytes.named - bytes.elsewhere + room) * SlotTable.count / bytes.named
    }

    /// The estimate takes slots for equal. Where they are not, it must not be believed again:
    ///
    /// 1. The node is given slots, and its disk fills before it has them. The move is planned without it.
    /// 2. It deletes what it had fetched, has room again, and is given the same slots.
    private mutating func offeredSlots(for bytes: (named: Int, elsewhere: Int), free: Int?, _ placement: Placement)
        -> Int
    {
        let estimate = Self.maxSlots(for: bytes, free: free)
        if self.isProbingDisk, free ?? .max < ChunkPurpose.headroom, placement.isSpread, !placement.next.isEmpty {
            self.refusedSlots = self.refusedSlots ?? estimate
        }
        if let refused = self.refusedSlots, estimate > refused + refused / 8 || estimate == SlotTable.count {
            self.refusedSlots = nil
        }
        return self.refusedSlots == nil ? estimate : 0
    }

    private mutating func finish(_ findings: ChunkComparer.Findings) {
        let missing = Set(findings.missing.map(\.name))
        self.unfound.formIntersection(missing)
        self.lost = self.unfound
        self.blockingMove = (self.blockingMove ?? missing).intersection(missing).subtracting(self.lost)
        if var recovery = self.recovery {
            let owed = (recovery.owed ?? missing).intersection(missing).subtracting(self.lost)
            (recovery.owed, recovery.total) = (owed, max(recovery.total, owed.count))
            self.recovery = recovery
        }
        let (owed, missedBefore) = (self.recovery?.owed ?? [], self.missed)
        self.unsurveyed = findings.missing.filter { owed.contains($0.name) || missedBefore.contains($0.name) }[...]
        self.missed = missing
        self.surplus = findings.surplus[...]
        self.hadSurplus = !findings.surplus.isEmpty
        self.compared = findings.isPartial ? nil : self.comparing
        if findings.isPartial { self.mayCompare = true }
        self.considerRecovered()
    }

    private mutating func considerRecovered() {
        guard let recovery = self.recovery, recovery.owed?.isEmpty ?? false else { return }
        self.recovered = Recovery(round: recovery.round, placement: recovery.placement)
        self.recovery = nil
        self.isDiskFull = false
        self.isProbingDisk = false
        self.wake()
    }

    package mutating func sent() {
        // Numbers are settled all the time while clients write, and nothing here waits for that.
        if case .send(.settle) = self.step { return }
        self.headerDue = Instant(nanoseconds: 0)
    }

    /// A command that fails holds nothing else up: where disks are full, garbage still has to be removed.
    package mutating func failed() {
        self.hasFailed = true
        if case .ask = self.step { self.comparer.cancel() }
    }

    /// - Parameter answers: of each node that answered, whether it has each of the chunks.
    package mutating func surveyed(_ answers: [(member: MemberID, has: [Bool])], _ view: ContentsView) {
        guard let placement = self.header?.placement else { return }
        guard !self.unsurveyed.isEmpty else { return self.dropSurplus(confirmedBy: answers, placement) }
        let chunks = self.unsurveyed.prefix(Self.surveyedAtOnce)
        self.unsurveyed.removeFirst(chunks.count)
        let answers = answers.filter { $0.has.count == chunks.count }
        let isComplete = placement.members.allSatisfy { member in
            member == self.me || answers.contains { $0.member == member } || Self.isGone(member, placement, view)
        }
        for (at, chunk) in chunks.enumerated() {
            let sources = answers.filter { $0.has[at] }.map(\.member)
            if placement.mayEnd(without: self.me, having: chunk.name, copies: Set(sources)) {
                self.blockingMove?.remove(chunk.name)
            }
            guard !sources.isEmpty else {
                if isComplete { self.unfound.insert(chunk.name) }
                continue
            }
            self.unfound.remove(chunk.name)
            self.lost.remove(chunk.name)
            let first = Int(chunk.name.number) % sources.count
            self.transfers.append(Transfer(chunk: chunk, sources: Array(sources[first...] + sources[..<first])))
        }
    }

    /// A copy goes only when every holder of its slot says that it has one now. That the move is done is not enough:
    ///
    /// 1. The new holder fetches the slot, and says so.
    /// 2. Its disk is wiped, and the move ends.
    /// 3. The old holder deletes the copy that a repair needs.
    private mutating func dropSurplus(confirmedBy answers: [(member: MemberID, has: [Bool])], _ placement: Placement) {
        let names = self.surplus.prefix(Self.surveyedAtOnce)
        self.surplus.removeFirst(names.count)
        let answers = answers.filter { $0.has.count == names.count }
        for (at, name) in names.enumerated() {
            let holders = placement.members(for: name)
            let confirmed = holders.count { holder in answers.contains { $0.member == holder && $0.has[at] } }
            if confirmed > 0, confirmed == holders.count { self.garbage.append(name) }
        }
    }

    /// Whether a disk will never answer again. One that is merely away may have the only copy of a chunk.
    private static func isGone(_ member: MemberID, _ placement: Placement, _ view: ContentsView) -> Bool {
        view.reachable.contains { $0.node == member.node && $0 != member }
            || view.votersVersion >= placement.votersVersion && !view.expected.contains(member.node)
    }

    private var isAwaitedByMove: Bool {
        guard let placement = self.header?.placement, placement.isSpread else { return false }
        return placement.next.contains(self.me) && !placement.whole.contains(self.me)
    }

    package mutating func fetched(_ outcomes: [(name: ChunkName, outcome: TransferOutcome)]) {
        for (name, outcome) in outcomes where outcome == .durable {
            self.missed.remove(name)
            self.recovery?.owed?.remove(name)
        }
        self.isProbingDisk = outcomes.contains { $0.outcome == .diskFull }
        if self.isProbingDisk {
            self.isDiskFull = true
            self.transfers = []
            // A move still has to learn who has the others.
            if !self.isAwaitedByMove { self.unsurveyed = [] }
            if self.recovery == nil {
                self.recovery = self.recovered
                self.recovery!.owed = self.missed.subtracting(self.lost)
                self.recovery!.total = self.missed.count - self.lost.count
            }
        }
        self.considerRecovered()
    }
}
