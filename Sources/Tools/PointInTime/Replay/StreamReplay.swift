import Archiving
import BackupFormat
import Catalog
import Replication

/// Brings one stream from its base towards a limit.
protocol StreamReplay: AnyObject {
    var position: StreamPosition { get }
    /// Of the last change that was applied, or of the base.
    var time: WallTime { get }

    /// Applies the changes that continue `position`. Returns false at the first one after the part's limit.
    func take(_ stretch: Stretch) throws -> Bool
}

/// Reads an archive's batches once, in order, and feeds them to the replays of several streams.
struct BatchWalk {
    /// A leader that was just replaced may have vouched for a time at which its successor has written. So the walk goes on for a
    /// while after an idle stream has reached its limit.
    private static let margin = Nanoseconds.seconds(10)
    /// By so much a commit can be later than the catalog in the same batch, with right clocks.
    private static let lead = Nanoseconds.seconds(5)

    struct Run {
        let part: ReplayPlan.Part
        let replay: any StreamReplay
        /// The replay has every change up to this time.
        fileprivate(set) var reached: WallTime
        /// Whether the walk has come to its chain. Nil until an index tells.
        fileprivate var hasBegun: Bool?
        fileprivate var isOver = false
        fileprivate var hasStopped = false
        fileprivate var hasEnded = false
        /// The catalog's time when the change that stopped it was archived.
        fileprivate var stoppedAt: WallTime?

        /// False if the archive is damaged on the way.
        var isComplete: Bool {
            if let stop = self.part.stop { return self.hasStopped || self.replay.position.index + 1 >= stop }
            return self.part.limit.map { self.reached >= $0 }
                ?? (self.replay.position.index >= self.part.chain.tip.index)
        }

        /// The moment that its state is of.
        var moment: WallTime { min(self.reached, self.part.limit ?? self.reached) }

        /// Says so if a clock that was ahead has stopped it early.
        func caveat(in history: HistoryName) -> String? {
            guard self.part.stop == nil, let limit = self.part.limit, let wal = self.replay as? WALReplay,
                let time = wal.firstLeftOut
            else { return nil }
            let cause = "PostgreSQL's clock was wrong, so '\(self.part.chain.source.space)'"
            if let end = wal.lastMissed {
                let place = EventID.Place(
                    chain: EventID.tag(of: self.part.chain, in: history), index: end + 1, isGuess: false)
                return
                    "\(cause) lacks transactions from before that moment: --before \(EventID(limit, place)) includes them"
            }
            guard let stoppedAt, stoppedAt < limit, stoppedAt.nanoseconds + BatchWalk.lead < time.nanoseconds else {
                return nil
            }
            return
                "\(cause) may lack transactions since \(timestamp(stoppedAt)): the next one has the time \(timestamp(time))"
        }
    }

    private(set) var runs: [Run] = []
    /// The first batch that could not be read.
    private(set) var damage: BackupError?
    private var places: [StreamID: Int] = [:]
    private var catalogTime = WallTime(nanoseconds: 0)

    /// At most one part of each stream.
    mutating func add(_ part: ReplayPlan.Part, _ replay: any StreamReplay) {
        self.places[part.chain.source.stream] = self.runs.count
        self.runs.append(Run(part: part, replay: replay, reached: part.base.base.time))
    }

    mutating func walk(_ archive: StoredArchive, in repository: Repository, progress: (Int) throws -> Void) throws {
        guard let first = self.runs.map(\.part.backup.bases.firstBatch).min(), first <= archive.lastBatch else {
            return
        }
        if first > 0, self.places.keys.contains(where: \.isWAL) {
            let earliest: UInt64 = first - min(first, Uploader.indexDistance)
            try repository.forEachBatch(of: archive.name, in: earliest...(first - 1)) { _, read in
                if case .success(let batch) = read { self.noteBeginnings(in: batch) }
                return true
            }
        }
        var expected = first
        try repository.forEachBatch(of: archive.name, in: first...archive.lastBatch) { name, read in
            if name.number > expected, self.damage == nil { self.damage = BackupError("batch \(expected) is missing") }
            expected = name.number + 1
            switch read {
            case .failure(let damage): self.damage = self.damage ?? damage
            case .success(let batch):
                self.noteBeginnings(in: batch)
                for stretch in batch.stretches { try self.take(stretch) }
                for chain in batch.index?.chains ?? [] { self.follow(chain) }
                try progress(batch.stretches.reduce(0) { $0 + $1.body.count })
            }
            return !self.runs.allSatisfy(self.isDone)
        }
    }

    /// If the disks have gone back, an earlier chain has other WAL at the same positions. A chain's first batch has an index.
    private mutating func noteBeginnings(in batch: Batch) {
        for chain in batch.index?.chains ?? [] where chain.source.stream.isWAL {
            guard let at = self.places[chain.source.stream], self.runs[at].hasBegun != true else { continue }
            let isOwn = chain.since == self.runs[at].part.chain.since
            self.runs[at].hasBegun = isOwn
        }
    }

    /// WAL has the times of one machine's clock. The catalog's clock ignores brief errors, so it tells how far to read.
    private func isDone(_ run: Run) -> Bool {
        guard run.part.chain.source.stream.isWAL, run.part.stop == nil, !run.hasEnded, let limit = run.part.limit else {
            return run.isOver
        }
        return run.isOver && self.catalogTime.nanoseconds >= limit.nanoseconds + Self.margin
    }

    private mutating func take(_ stretch: Stretch) throws {
        guard let at = self.places[stretch.stream], !self.isDone(self.runs[at]) else { return }
        let run = self.runs[at]
        guard run.hasBegun != false else { return }
        let isWithinLimit: Bool
        do { isWithinLimit = try run.replay.take(stretch) } catch {
            throw BackupError("replaying '\(run.part.chain.source.space)': \(error)")
        }
        if !isWithinLimit, let limit = run.part.limit {
            self.runs[at].reached = limit
            self.runs[at].isOver = true
            self.runs[at].hasStopped = true
        } else {
            if !isWithinLimit { self.runs[at].hasStopped = true }
            self.advance(at, to: run.replay.position == stretch.to ? stretch.until : run.replay.time)
        }
    }

    private mutating func follow(_ chain: Chain) {
        if chain.source.stream == .system, chain.state == .open {
            self.catalogTime = chain.until
            for at in self.runs.indices where self.runs[at].hasStopped && self.runs[at].stoppedAt == nil {
                self.runs[at].stoppedAt = chain.until
            }
        }
        guard let at = self.places[chain.source.stream], !self.runs[at].isOver,
            self.runs[at].replay.position == chain.tip,
            self.runs[at].part.chain.since == chain.since
        else { return }
        self.advance(at, to: chain.until)
    }

    private mutating func advance(_ at: Int, to time: WallTime) {
        let run = self.runs[at]
        let chain = run.part.chain
        // What follows a closed chain belongs to another history.
        let hasEnded = chain.state != .open && run.replay.position == chain.tip
        let reached = max(run.reached, time, hasEnded ? chain.until : time)
        self.runs[at].reached = reached
        self.runs[at].hasEnded = hasEnded
        self.runs[at].isOver =
            hasEnded
            || run.part.stop == nil
                && run.part.limit.map { reached.nanoseconds >= $0.nanoseconds + Self.margin } == true
    }
}
