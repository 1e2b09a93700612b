import AdminAPI
import Archiving
import BackupFormat
import Platform
import Replication
import Synchronization

/// What the uploader of batches has achieved, for the threads that report it and that take bases.
final class ArchiveProgress: Sendable {
    struct State {
        /// As the target has it.
        var index: ArchiveIndex?
        var batch: UInt64?
        /// Nil until they are listed.
        var bases: [Base]?
        /// By pruning's record, no earlier moment can be restored.
        var horizon = WallTime(nanoseconds: 0)
        /// Until the next batch is stored.
        var failure: (reason: String, since: UInt64)?
        var baseFailure: String?
        /// Chains that have broken, until the ledger has them.
        var gaps: [Chain] = []
        var holes: [ArchiveAudit.Hole] = []
        var isFenced = false
    }

    let state = Mutex(State())

    var value: State { self.state.withLock { $0 } }
}

/// Carries out an `Uploader`'s decisions: a round each second, or at once while the nodes have more.
struct BatchUploader {
    private static let interval = Nanoseconds.seconds(1)
    /// For so long a round waits for the chunks that its entries name.
    private static let patienceForChunks = Nanoseconds.milliseconds(300)

    private let context: ArchiveContext
    private let progress: ArchiveProgress
    private let chunks: ChunkUploader
    private let links: NodeLinks
    private let repository: Repository
    private let key: HashKey
    private var uploader: Uploader
    /// Of spaces that were dropped or replaced while the archive was behind.
    private var cutShort: [Chain] = []

    /// Continues where the target's archive ends.
    init(_ context: ArchiveContext, _ progress: ArchiveProgress, _ chunks: ChunkUploader) throws {
        self.context = context
        self.progress = progress
        self.chunks = chunks
        self.links = try context.connect()
        self.key = HashKey(try self.links.ask(.founding, at: context.node, for: Founding.self).cluster)

        // 1. A recovered node leads before it has applied its log, so its catalog still names the old history.
        // 2. The uploader starts with that name. 3. The node serves, and the old cluster's archive gets a batch.
        guard try self.links.cluster.history() == context.name else { throw BackupScheduler.cancellation }
        // A site whose history was pruned, or that may no longer write, stores no batch after which it would look.
        if context.findsFence() { progress.state.withLock { $0.isFenced = true } }
        self.repository = try context.openTarget()
        let expected = progress.value.batch ?? context.status.archive?.batch
        let end = try self.repository.end(of: context.name, from: expected ?? 0)
        // An older copy of the target has its identity too.
        if let expected, end == nil { throw Repository.loss(of: "batch \(expected)") }
        self.uploader = Uploader(continuing: end?.index ?? ArchiveIndex(), nextNumber: end.map { $0.batch + 1 } ?? 1)
    }

    private var now: WallTime { WallTime(nanoseconds: realTime()) }

    /// Returns when it is cancelled.
    mutating func run() throws {
        while !self.context.isCancelled {
            let began = monotonicNow()
            self.links.refresh(expecting: self.context.nodes.up)
            try self.followSpaces()
            self.findMoment(mayHold: true)
            try self.fetchAll()
            self.uploader.recordMoment()
            // If the clients have paused meanwhile, this batch can end at one moment and lack nothing.
            if !self.uploader.endsAtOneMoment { self.findMoment(mayHold: false) }
            self.uploader.recordMoment()
            let isFull = self.uploader.isFull
            let isAwaited = self.isAwaited
            try self.store(isAwaited: isAwaited)
            let interval = isFull ? 0 : isAwaited ? Self.interval / 4 : Self.interval
            self.context.pause(interval - min(interval, monotonicNow() - began))
        }
    }

    private var isAwaited: Bool {
        guard let awaited = self.context.status.awaited_ms else { return false }
        var stored = ArchiveStatus(node: self.context.node)
        stored.describe(self.uploader.archived, bases: self.progress.value.bases ?? [])
        return stored.keepsWaiting(since: awaited, at: self.now.milliseconds)
    }

    private mutating func followSpaces() throws {
        let request = ArchiveRequest.sources(followed: self.uploader.followed)
        let list = try self.links.ask(request, at: self.context.node, for: SourceList.self)
        let selection = self.context.selection
        self.cutShort += self.uploader.archived.chains.filter {
            $0.state == .open && list.dropped.contains($0.source.stream)
                && $0.until.milliseconds + ArchiveStatus.awaitedMilliseconds < self.now.milliseconds
        }
        self.uploader.follow(list) { $0.stream == .system || selection.contains($0.space) }
        self.uploader.forgetChains(endedBefore: self.progress.value.horizon)
    }

    private mutating func findMoment(mayHold: Bool) {
        var nodes = MomentLinks(to: self.reachableNodes, over: self.links)
        if let ends = nodes.findMoment(of: self.uploader.streamsOfMoment, mayHold: mayHold) {
            self.uploader.note(moment: ends)
        }
    }

    // MARK: Fetching

    private mutating func fetchAll() throws {
        let deadline = monotonicNow() + Self.interval
        var hasMore = true
        while hasMore, !self.uploader.isFull, monotonicNow() < deadline {
            // A bucket whose chunks were stored since the last round may have more by now.
            try self.settleContents()
            hasMore = false
            for isWAL in [false, true] { hasMore = self.fetch { $0.isWAL == isWAL } || hasMore }
        }
        let patience = monotonicNow() + Self.patienceForChunks
        try self.settleContents()
        while !self.uploader.awaitingContents.isEmpty, monotonicNow() < patience {
            self.chunks.progressed.wait(atMost: Self.patienceForChunks / 10)
            try self.settleContents()
        }
    }

    /// Asks each node for the streams that it leads. Returns whether one of them may have more.
    private mutating func fetch(where isWanted: (StreamID) -> Bool) -> Bool {
        var unanswered = self.uploader.questions.filter { isWanted($0.stream) }
        var lacking: [StreamQuestion] = []
        var hasMore = false
        for node in self.reachableNodes where !unanswered.isEmpty {
            let request = ArchiveRequest.stretches(unanswered, ofLeader: true)
            let answers = (try? self.links.ask(request, at: node, for: [StreamAnswer].self)) ?? []
            let answered = Dictionary(answers.map { ($0.stream, $0) }) { first, _ in first }
            let stretches = answers.compactMap(\.stretch)
            for stretch in stretches { self.uploader.take(stretch, at: self.now) }
            lacking += unanswered.filter { answered[$0.stream] == .lacking($0.stream) }
            unanswered.removeAll { answered[$0.stream] != nil }
            hasMore = hasMore || stretches.reduce(0) { $0 + $1.body.count } >= ArchiveRequest.replyBytes / 2
        }
        for question in lacking { hasMore = self.fetchFromAnyReplica(question) || hasMore }
        return hasMore
    }

    /// A leader that has just started, or has received a snapshot, lacks entries that a follower may still have.
    private mutating func fetchFromAnyReplica(_ question: StreamQuestion) -> Bool {
        var silent = self.context.nodes.all
        for node in self.reachableNodes {
            let request = ArchiveRequest.stretches([question], ofLeader: false)
            guard let answers = try? self.links.ask(request, at: node, for: [StreamAnswer].self) else { continue }
            silent.remove(node)
            guard let stretch = answers.first?.stretch, !stretch.body.isEmpty else { continue }
            self.uploader.take(stretch, at: self.now)
            return true
        }
        // Only a primary gives WAL.
        self.uploader.noteLacking(question.stream, isCertain: silent.isEmpty || question.stream.isWAL, at: self.now)
        return false
    }

    private var reachableNodes: [Int] {
        self.links.nodes(preferring: self.context.node).filter(self.context.nodes.up.contains)
    }

    private mutating func settleContents() throws {
        let finished = try self.chunks.follow(
            self.uploader.awaitingContents, key: self.key, batch: self.uploader.nextNumber)
        for (stream, outcome) in finished {
            switch outcome {
            case .stored: self.uploader.contentsStored(of: stream)
            case .lost: self.uploader.contentsLost(of: stream)
            }
        }
    }

    // MARK: Storing

    private func compacted(_ batch: Batch) -> Batch {
        guard let compact = batch.withoutPadding, self.links.allHave(.histories) else { return batch }
        return compact
    }

    private func checkNotOvertaken() throws {
        guard let end = try self.repository.end(of: self.context.name, from: self.uploader.nextNumber - 1) else {
            return
        }
        if self.uploader.isOvertaken(by: end.index) { throw BackupScheduler.cancellation }
    }

    /// It looks for the marker after the batch is stored, and before that counts: see `Promotion`.
    private mutating func store(isAwaited: Bool) throws {
        guard !self.context.isCancelled, let batch = self.uploader.batch(at: self.now, isAwaited: isAwaited) else {
            return
        }
        if self.uploader.givesUpChains { try self.checkNotOvertaken() }
        try self.repository.store(self.compacted(batch), in: self.context.name, nonce: .random(in: 0 ... .max))
        let isFenced = try self.repository.isPromoted(self.context.name)
        self.uploader.stored(batch, at: self.now)
        let index = self.uploader.archived
        let gaps = self.uploader.takeGaps() + self.cutShort
        self.cutShort = []
        self.progress.state.withLock { state in
            state.index = index
            state.batch = batch.number
            state.failure = nil
            state.gaps += gaps
            state.isFenced = isFenced
        }
    }
}
