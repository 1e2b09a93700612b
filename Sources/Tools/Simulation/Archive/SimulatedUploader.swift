import Archiving
import Files
import NodeCore
import Replication

/// One run of the uploader, from a listing of the target to the first failure: what the real one does with threads and
/// sockets is done here by events, around the same `Uploader`.
final class SimulatedUploader {
    private static let nodeTimeout = Nanoseconds.milliseconds(400)
    /// Shorter than a real uploader's, but longer than most faults.
    private static let chunkPatience = Nanoseconds.seconds(4)

    unowned let world: World
    unowned let archive: SimulatedArchive
    let node: SimulatedNode
    private let life: Int
    /// Of `system`. In a later term, another uploader may have gone on meanwhile.
    private let term: Term?
    private(set) var hasEnded = false
    private(set) var uploader = Uploader(continuing: ArchiveIndex(), nextNumber: 0)
    /// Nothing may enter the uploader between `batch` and `stored`.
    private var isStoring = false
    /// Those whose chunks are being stored.
    private var copying: Set<StreamID> = []
    /// Those of which a base is being taken.
    var basing: Set<StreamID> = []

    init(_ world: World, _ archive: SimulatedArchive, on node: SimulatedNode) {
        self.world = world
        self.archive = archive
        self.node = node
        self.life = node.life
        self.term = node.core!.inspect(.system)?.term
        self.request { [target = archive.target] in
            Uploader(continuing: target.indexToContinue, nextNumber: target.latestNumber + 1)
        } done: { uploader in
            self.uploader = uploader
            self.beginRound()
        }
    }

    var isAlive: Bool { !self.hasEnded && self.node.life == self.life && !self.archive.isOver }
    private var now: WallTime { self.node.wall(at: self.world.now) }
    private var bug: PlantedBug? { self.world.options.bug }

    // MARK: Rounds

    private func beginRound() {
        guard let view = self.node.core!.inspect(.system), view.role == .leader, view.term == self.term else {
            return self.hasEnded = true
        }
        guard let list = ArchiveFeed(self.node.core!).sources(followed: self.uploader.followed) else {
            return self.rest()
        }
        self.archive.history.follow(list.sources)
        self.uploader.follow(list)
        self.findMoment(mayHold: true, then: self.fetch)
    }

    private func findMoment(mayHold: Bool, then next: @escaping () -> Void) {
        SimulatedMomentSearch(by: self, mayHold: mayHold).run { ends in
            if let ends { self.uploader.note(moment: ends) }
            next()
        }
    }

    private func fetch() {
        let questions = self.uploader.questions
        self.askAll { node in
            self.overreaching(ArchiveFeed(node.core!).answers(to: questions, ofLeader: true), at: node)
        } done: { replies in
            let answers = replies.flatMap(\.answer)
            for stretch in answers.compactMap(\.stretch) { self.uploader.take(stretch, at: self.now) }
            let lacking = questions.filter { question in
                let own = answers.filter { $0.stream == question.stream }
                return !own.isEmpty && own.allSatisfy { $0.stretch == nil }
            }
            if lacking.isEmpty { self.recordMoment() } else { self.search(lacking) }
        }
    }

    /// The leaders of these streams cannot continue their chains. Another replica may.
    private func search(_ questions: [StreamQuestion]) {
        let asked = self.bug == .joinsHistories ? questions.map { StreamQuestion($0.stream, after: nil) } : questions
        self.askAll { node in
            ArchiveFeed(node.core!).answers(to: asked, ofLeader: false)
        } done: { replies in
            let stretches = replies.flatMap(\.answer).compactMap(\.stretch)
            let isCertain = replies.count == self.world.present.count
            for question in questions {
                if var stretch = stretches.filter({ $0.stream == question.stream }).max(by: {
                    $0.to.index < $1.to.index
                }) {
                    if self.bug == .joinsHistories, let tip = question.after { stretch.from = tip }
                    self.uploader.take(stretch, at: self.now)
                } else {
                    self.uploader.noteLacking(question.stream, isCertain: isCertain, at: self.now)
                }
            }
            for chain in self.uploader.takeGaps() { self.archive.noteGap(in: chain, askedOf: replies.map(\.node)) }
            self.recordMoment()
        }
    }

    private func recordMoment() {
        self.uploader.recordMoment()
        guard !self.uploader.endsAtOneMoment else { return self.store() }
        self.findMoment(mayHold: false) {
            self.uploader.recordMoment()
            self.store()
        }
    }

    private func store() {
        self.copyContents()
        let isAwaited = self.world.phase != .faults || self.archive.random.chance(1, in: 4)
        guard let batch = self.uploader.batch(at: self.now, isAwaited: isAwaited) else { return self.rest() }
        self.isStoring = true
        guard self.uploader.givesUpChains else { return self.put(batch) }
        self.request { [target = self.archive.target] in
            target.indexToContinue
        } done: { index in
            if self.uploader.isOvertaken(by: index) { self.hasEnded = true } else { self.put(batch) }
        }
    }

    private func put(_ batch: Batch) {
        let bytes = batch.encoded
        let nonce = self.archive.random.next()
        self.request { [archive] in
            try archive.receive(bytes, nonce: nonce)
        } done: { _ in
            self.request { [target = self.archive.target] in
                target.hasMarker
            } done: { hasMarker in
                self.uploader.stored(batch, at: self.now)
                self.isStoring = false
                self.archive.noteArchived(
                    nonce: nonce, until: self.uploader.archived.reportedUntil, isFenced: hasMarker, by: self)
                self.takeBases()
                self.rest()
            }
        }
    }

    private func rest() {
        self.after(self.uploader.isFull ? 0 : self.archive.interval, self.beginRound)
    }

    // MARK: Chunks

    /// Beside the rounds, so that a bucket delays no other space.
    private func copyContents() {
        for stretch in self.uploader.awaitingContents where self.copying.insert(stretch.stream).inserted {
            var chunks: [Chunk] = []
            for entry in (try? stretch.entries(key: HashKey(self.world.cluster))) ?? [] {
                entry.forEachCommand { chunks += (try? FilesCommand($0))?.newChunks ?? [] }
            }
            guard self.bug != .completesWithoutChunks else {
                self.copy(chunks) { _ in }
                self.finishContents(of: stretch.stream, lacking: [])
                continue
            }
            self.copy(chunks) { self.finishContents(of: stretch.stream, lacking: $0) }
        }
    }

    private func finishContents(of stream: StreamID, lacking: [Chunk]) {
        guard !self.isStoring else {
            return self.after(.milliseconds(5)) { self.finishContents(of: stream, lacking: lacking) }
        }
        self.copying.remove(stream)
        guard !lacking.isEmpty else { return self.uploader.contentsStored(of: stream) }
        self.uploader.contentsLost(of: stream)
        for chain in self.uploader.takeGaps() { self.archive.noteGap(in: chain, lacking: lacking) }
    }

    /// Stores the chunks that the target lacks. `done` gets those that no node gave in time.
    func copy(_ chunks: [Chunk], since: Nanoseconds? = nil, done: @escaping ([Chunk]) -> Void) {
        let since = since ?? self.world.now
        let wanted = chunks.filter { !self.archive.target.chunks.contains($0) }
        guard !wanted.isEmpty, self.world.now - since < Self.chunkPatience else { return done(wanted) }
        self.askAll { node in
            wanted.filter(self.world.files!.chunks(of: node).holds)
        } done: { replies in
            let found = replies.flatMap(\.answer)
            guard !found.isEmpty else {
                return self.after(.milliseconds(100)) { self.copy(wanted, since: since, done: done) }
            }
            self.request { [target = self.archive.target] in
                target.chunks.formUnion(found)
            } done: { _ in
                self.copy(wanted, done: done)
            }
        }
    }

    // MARK: The process

    /// Runs `body` in this process: late if it is frozen, and never once this run has ended.
    func after(_ delay: Nanoseconds, _ body: @escaping () -> Void) {
        self.world.after(delay) { _ in self.run(body) }
    }

    private func run(_ body: @escaping () -> Void) {
        guard self.isAlive else { return }
        guard self.node.isPaused else { return body() }
        self.node.deferred.append(.call { _ in self.run(body) })
    }

    /// Any failure of the target ends this run.
    func request<Answer>(_ effect: @escaping () throws -> Answer, done: @escaping (Answer) -> Void) {
        self.archive.target.request(effect) { answer in
            self.run { if let answer { done(answer) } else { self.hasEnded = true } }
        }
    }

    /// `done` gets nil if no answer comes in time.
    func ask<Answer>(
        _ peer: SimulatedNode, _ work: @escaping (SimulatedNode) -> Answer?, done: @escaping (Answer?) -> Void
    ) {
        var isDone = false
        func finish(_ answer: Answer?) {
            guard !isDone else { return }
            isDone = true
            done(answer)
        }
        let life = peer.life
        func serve(_ world: World) {
            guard peer.life == life, peer.isRunning, self.isAlive else { return }
            guard !peer.isPaused else { return peer.deferred.append(.call(serve)) }
            world.begin(peer)
            world.scheduleTurn(peer)
            let answer = work(peer)
            if let delay = self.delay(from: peer, to: self.node) { self.after(delay) { finish(answer) } }
        }
        self.after(peer.power == .down ? .milliseconds(1) : Self.nodeTimeout) { finish(nil) }
        if let delay = self.delay(from: self.node, to: peer) { self.world.after(delay, call: serve) }
    }

    /// `done` gets the answers that came in time.
    func askAll<Answer>(
        _ work: @escaping (SimulatedNode) -> Answer?, done: @escaping ([(node: SimulatedNode, answer: Answer)]) -> Void
    ) {
        let nodes = self.world.present
        var replies: [(node: SimulatedNode, answer: Answer)] = []
        var open = nodes.count
        for node in nodes {
            self.ask(node, work) { answer in
                if let answer { replies.append((node, answer)) }
                open -= 1
                if open == 0 { done(replies) }
            }
        }
    }

    /// Nil where the link is cut.
    private func delay(from: SimulatedNode, to: SimulatedNode) -> Nanoseconds? {
        guard from !== to else { return 20_000 }
        guard !self.world.network.isCut(from.index, to.index) else { return nil }
        return self.world.network.delay(from.index, to.index)
    }

    // MARK: A planted bug

    /// A leader's stretches go on to its commit index.
    private func overreaching(_ answers: [StreamAnswer], at node: SimulatedNode) -> [StreamAnswer] {
        guard self.bug == .archivesUnagreed, let core = node.core else { return answers }
        return answers.map { answer in
            guard var stretch = answer.stretch else { return answer }
            while stretch.to.index < core.inspect(stretch.stream.group)?.commit ?? 0,
                let hash = core.entryHash(stretch.stream.group, at: stretch.to.index + 1),
                let entry = self.archive.history.written[hash]
            {
                stretch.append(entry)
            }
            return .stretch(stretch)
        }
    }
}
