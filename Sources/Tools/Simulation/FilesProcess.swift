import Files
import NodeCore
import Replication

/// The files service of one process: what `ChunkStore` does with tasks and sockets is done here by events, around the same reconciler,
/// writer and tally.
final class FilesProcess {
    unowned let world: World
    unowned let node: SimulatedNode
    let disk: SimulatedChunks
    let group: GroupID
    private let life: Int
    private var writer = ChunkWriter()
    private(set) var header: ChunkPage?
    var packingTurn = PackingTurn()
    var surveyTurn = SurveyTurn()
    var rooms = NodeRooms()
    /// The version of the first placement that this process read.
    private(set) var firstPlacement: UInt64?
    private var reconciler: ChunkReconciler
    /// The number of the reconciler's current rest; nil while it works.
    private var rest: Int? = 0
    private var rests = 0
    private var (isWoken, isDamaged) = (false, false)
    private var questions: [ClientID: (FilesReply?) throws -> Void] = [:]

    private static let peerTimeout = Nanoseconds.milliseconds(400)
    /// Shorter than a real node's, as simulated runs are short.
    private static var timing: ChunkReconciler.Timing {
        var timing = ChunkReconciler.Timing()
        (timing.busy, timing.idle, timing.absence) = (.milliseconds(250), .seconds(2), .milliseconds(1500))
        timing.full = .seconds(20)
        return timing
    }

    init(_ world: World, on node: SimulatedNode, _ group: GroupID) {
        self.world = world
        self.node = node
        self.disk = world.files!.chunks(of: node)
        self.group = group
        self.life = node.life
        self.reconciler = ChunkReconciler(group, me: node.member, run: node.run.run, timing: Self.timing)
        self.keepPacking()
        self.watchRooms()
    }

    var core: NodeCore { self.node.core! }
    var files: FilesLoad { self.world.files! }
    var now: Instant { self.node.instant(at: self.world.now) }
    var bug: PlantedBug? { self.world.options.bug }

    /// Runs `body` in this process: late if it is frozen, and never if it has ended.
    func after(_ delay: Nanoseconds, _ body: @escaping () throws -> Void) {
        self.world.after(delay) { _ in try self.run(body) }
    }

    private func run(_ body: @escaping () throws -> Void) throws {
        guard self.node.life == self.life, self.node.isRunning else { return }
        guard self.node.isPaused else { return try body() }
        self.node.deferred.append(.call { _ in try self.run(body) })
    }

    func end() { self.questions = [:] }

    // MARK: The space

    /// `done` gets nil where the outcome is unknown, or the node did not take the request.
    func submit(_ kind: RequestKind, _ bytes: [UInt8], _ done: @escaping (FilesReply?) throws -> Void) {
        self.world.begin(self.node)
        self.world.scheduleTurn(self.node)
        let client = self.files.nextClient()
        if (try? bytes.withUnsafeBytes {
            _ = try self.core.submit(kind, command: $0, from: client, to: self.group, mayWait: true)
        }) != nil {
            self.questions[client] = done
        } else {
            self.after(.milliseconds(1)) { try done(nil) }
        }
    }

    func answered(_ client: ClientID, _ answer: SpaceAnswer) {
        guard let done = self.questions.removeValue(forKey: client) else { return }
        var reply: FilesReply?
        if case .reply(let bytes) = answer { reply = try? FilesReply(bytes).withoutNotes }
        self.after(20_000) { [reply] in try done(reply) }
    }

    // MARK: Disks and peers

    private func store(
        _ chunk: Chunk, for purpose: ChunkPurpose, _ done: @escaping (ChunkReconciler.TransferOutcome) -> Void
    ) {
        self.after(self.world.syncLatency(self.node, isNewFile: false)) {
            if case .full = self.node.disk.condition { return done(.diskFull) }
            guard self.node.disk.condition == .well else { return done(.failed) }
            guard purpose.fits(Int(chunk.length) * BucketCleanup.scale, in: self.disk.room) else {
                return done(.diskFull)
            }
            self.disk.write(chunk)
            self.files.stored[chunk, default: []].insert(self.node.member)
            done(.durable)
        }
    }

    private func checkFiles() {
        guard self.bug != .trustsDeletedChunks, self.disk.checkFiles() else { return }
        self.isDamaged = true
        self.wake()
    }

    /// Has the run that the state names for a member do `work`. `done` gets nil if no answer comes in time.
    func call<Answer>(
        _ member: MemberID, _ work: @escaping (FilesProcess, @escaping (Answer) -> Void) -> Void,
        done: @escaping (Answer?) -> Void
    ) {
        var isDone = false
        func finish(_ answer: Answer?) {
            guard !isDone else { return }
            isDone = true
            done(answer)
        }
        let run = self.header?.holders.first { $0.member == member }?.run
        let target = self.world.nodes.first { $0.member == member && $0.run.run == run }
        let peer = target.flatMap { self.files.processes[$0.index] }
        self.after(peer == nil ? .milliseconds(1) : Self.peerTimeout) { finish(nil) }
        guard let peer else { return }
        self.transmit(to: peer) { work(peer) { answer in peer.transmit(to: self) { finish(answer) } } }
    }

    private func transmit(to peer: FilesProcess, _ body: @escaping () -> Void) {
        let (world, from, to) = (self.world, self.node.index, peer.node.index)
        if !world.network.isCut(from, to) { peer.after(world.network.delay(from, to), body) }
    }

    // MARK: Writing

    /// Makes new chunks durable, and then sends the entry that `name` makes of them.
    func write(
        chunks count: Int, orBytes bytes: Int? = nil, name: @escaping ([Chunk], ContentSource) -> FilesCommand,
        done: @escaping (FilesReply?) throws -> Void
    ) throws {
        let length = self.files.cleanup.hasSmallDisks ? BucketCleanup.chunkBytes : 1
        let lengths = bytes.map { stride(from: $0, to: 0, by: -Chunk.maxBytes).map { min($0, Chunk.maxBytes) } }
        try self.write(
            lengths: lengths ?? Array(repeating: length, count: count), for: .upload,
            name: { name($0, .chunks($0, placement: $1)) }, done: done)
    }

    /// - Parameter awaitsCopies: false is a planted bug: the chunks reach the disks some time after their entry.
    func write(
        lengths: [Int], for purpose: ChunkPurpose, awaitsCopies: Bool = true,
        name: @escaping ([Chunk], _ placement: UInt64) -> FilesCommand,
        done: @escaping (FilesReply?) throws -> Void
    ) throws {
        let chunks = lengths.compactMap { length in
            self.writer.nextName(
                in: self.header?.placement ?? Placement(), reachable: self.core.contents.contentsView.reachable,
                full: self.rooms.full(for: purpose)
            )
            .map {
                Chunk(name: $0, length: UInt32(length), check: Hash128(low: self.files.random.next(), high: 0))
            }
        }
        let finish = { (reply: FilesReply?) in
            for chunk in chunks { self.writer.settle(chunk.name) }
            if case .written? = reply {} else if reply != .done { self.wake() }
            try done(reply)
        }
        guard let placement = self.header?.placement, !chunks.isEmpty else { return try finish(nil) }
        guard awaitsCopies else {
            self.after(.milliseconds(5)) { for chunk in chunks { self.bring(chunk, placement, for: purpose) { _ in } } }
            return self.submit(.write, name(chunks, placement.version).encoded, finish)
        }
        var outcomes: [Bool] = []
        for chunk in chunks {
            self.bring(chunk, placement, for: purpose) { isEnough in
                outcomes.append(isEnough)
                guard outcomes.count == chunks.count else { return }
                // The rest of an upload can take long.
                let pause = self.files.random.below(self.files.random.chance(1, in: 8) ? .milliseconds(400) : 100_000)
                self.after(pause) {
                    guard !outcomes.contains(false) else { return try finish(nil) }
                    self.submit(.write, name(chunks, placement.version).encoded, finish)
                }
            }
        }
    }

    private func bring(
        _ chunk: Chunk, _ placement: Placement, for purpose: ChunkPurpose, _ done: @escaping (Bool) -> Void
    ) {
        let me = self.node.member
        let own = placement.keeps(chunk.name, at: me.node) ? [me] : []
        let others = placement.members(for: chunk.name).filter { $0.node != me.node }
        var tally = CopyTally(of: chunk.name, placement, asked: others + own)
        func answered(_ member: MemberID, _ outcome: ChunkReconciler.TransferOutcome?) {
            if outcome == .diskFull, self.files.cleanup.hasSmallDisks {
                self.rooms.refused(purpose, by: member.node, now: self.now)
                self.files.cleanup.refusals += 1
            }
            guard tally.isEnough == nil else { return }
            tally.answered(by: member, isDurable: outcome == .durable)
            if self.bug == .namesOneCopy, outcome == .durable {
                for other in placement.members { tally.answered(by: other, isDurable: true) }
            }
            if let isEnough = tally.isEnough { done(isEnough) }
        }
        if let isEnough = tally.isEnough { return done(isEnough) }
        if !own.isEmpty { self.store(chunk, for: purpose) { answered(me, $0) } }
        for member in others {
            self.call(
                member, { peer, answer in peer.store(chunk, for: purpose, answer) }, done: { answered(member, $0) })
        }
    }

    // MARK: Reconciling

    func wake() {
        self.isWoken = true
        guard let rest = self.rest else { return }
        self.after(10_000) { if self.rest == rest { self.reconcile() } }
    }

    private func reconcile() {
        self.rest = nil
        var view = self.core.contents.contentsView
        if self.bug == .collectsUnarchived { view.unarchivedSince = nil }
        var progress = self.reconciler.progress
        if self.bug == .countsWithoutChunks { (progress.round, progress.missing) = (view.round, 0) }
        self.core.contents.contentsChanged(progress, of: self.group)
        if self.isWoken { self.reconciler.wake() }
        if self.isDamaged { self.reconciler.damaged() }
        (self.isWoken, self.isDamaged) = (false, false)
        self.carryOut(self.reconciler.next(view, writer: self.writer, disk: self.disk, now: self.now), view)
    }

    private func carryOut(_ step: ChunkReconciler.Step, _ view: ContentsView) {
        switch step {
        case .ask(let query):
            if case .chunks(after: .max, _) = query { self.checkFiles() }
            self.submit(.read, query.encoded) { reply in
                defer { self.reconcile() }
                if case .chunkChanges(let changes)? = reply {
                    return self.reconciler.received(changes, disk: self.disk)
                }
                guard case .chunks(var page)? = reply else { return self.reconciler.failed() }
                if self.bug == .countsWithoutPacks, self.reconciler.progress.round < view.round {
                    page.named.removeAll { self.files.small.packs[$0] != nil && !self.disk.has($0.name) }
                }
                if self.bug == .dropsUnconfirmedCopies, !page.placement.next.isEmpty {
                    page.named.removeAll { !self.disk.has($0.name) }
                }
                self.header = page
                self.firstPlacement = self.firstPlacement ?? page.placement.version
                self.reconciler.received(page, disk: self.disk)
            }
        case .send(let command):
            self.submit(.write, command.encoded) { reply in
                if reply == .done || reply == .releasing(false) {
                    self.reconciler.sent()
                } else {
                    self.reconciler.failed()
                }
                self.reconcile()
            }
        case .claim:
            self.submit(.write, FilesCommand.claim(self.node.member, run: self.node.run.run, address: "").encoded) {
                reply in
                defer { self.reconcile() }
                guard case .claimed(let number)? = reply else { return self.reconciler.failed() }
                self.writer.number = number
                self.reconciler.sent()
            }
        case .remove(let names):
            do { try self.files.spread.checkRemoval(of: names, by: self.header?.placement ?? Placement()) } catch {
                self.world.after(0) { _ in throw error }
            }
            self.world.archive?.noteRemoval(of: names, from: self.disk)
            self.disk.remove(names)
            self.reconcile()
        case .survey(let names, let members): self.survey(names, at: members[...], [], view)
        case .fetch(let transfers):
            var outcomes: [(name: ChunkName, outcome: ChunkReconciler.TransferOutcome)] = []
            for transfer in transfers {
                self.fetch(transfer.chunk, from: transfer.sources[...]) { outcome in
                    outcomes.append((transfer.chunk.name, outcome))
                    guard outcomes.count == transfers.count else { return }
                    self.reconciler.fetched(outcomes)
                    self.reconcile()
                }
            }
        case .rest(let pause):
            if self.rests % 4 == 0 { self.disk.segments.updateIndex() }
            self.rests += 1
            let rest = self.rests
            self.rest = rest
            self.after(max(pause, .milliseconds(1))) { if self.rest == rest { self.reconcile() } }
        }
    }

    private func survey(
        _ names: [ChunkName], at members: ArraySlice<MemberID>, _ answers: [(member: MemberID, has: [Bool])],
        _ view: ContentsView
    ) {
        guard let member = members.first else {
            self.reconciler.surveyed(answers, view)
            return self.reconcile()
        }
        self.call(member) { (peer, answer: @escaping ([Bool]) -> Void) in
            peer.checkFiles()
            answer(names.map { peer.disk.has($0) || self.bug == .dropsUnconfirmedCopies && self.disk.has($0) })
        } done: { has in
            self.survey(names, at: members.dropFirst(), answers + (has.map { [(member: member, has: $0)] } ?? []), view)
        }
    }

    private func fetch(
        _ chunk: Chunk, from sources: ArraySlice<MemberID>, _ done: @escaping (ChunkReconciler.TransferOutcome) -> Void
    ) {
        guard let source = sources.first else { return done(.failed) }
        self.call(source) { (peer, answer: @escaping (Bool) -> Void) in
            // In half of the runs contents take longer to copy than the log.
            let copying =
                peer.world.options.variation.copiesChunksAtOnce ? 0 : peer.files.random.below(.milliseconds(100))
            peer.after(copying) { answer(peer.disk.holds(chunk)) }
        } done: { isFound in
            guard isFound == true else { return self.fetch(chunk, from: sources.dropFirst(), done) }
            self.store(chunk, for: self.disk.purpose(ofFetching: chunk.name), done)
        }
    }
}
