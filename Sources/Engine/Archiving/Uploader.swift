package import Replication

/// Decides what goes into the continuous archive (docs/decisions/0058-continuous-archive.md). It is the place to begin reading
/// this module, which does no I/O.
///
/// ## Model
///
/// A *stream* is a group's log, or PostgreSQL's WAL. The nodes hand it out in *stretches*. A `Chain` is a run of one stream
/// that the archive holds without a gap, and its *tip* is where it ends. A restore starts from a `Base`, which is a copy of the
/// state, and replays that base's chain. The target stores numbered batches, each with the stretches of one round. Some of
/// them also have the `ArchiveIndex`, which lists the chains, and is the uploader's only lasting state.
///
/// In each round the caller passes the cluster's streams to `follow`, puts the `questions` to the nodes, gives their answers to
/// `take`, and stores the `batch`. If storing fails, it makes a new uploader from the last index that the target has.
///
/// ## Invariants
///
/// - The archive has only changes that no failover can take back. So two uploaders that run at once store equal entries, which
///   is harmless.
/// - A stretch joins a chain only if it begins at the tip, by index and by hash. Where no node can continue a chain, it is
///   closed as broken, and a new one begins that needs a base of its own. So a gap is never hidden.
/// - A stream has at most one open chain.
/// - A bucket's entries enter a batch only after the chunks that they name are stored.
/// - `archived` never claims more than the target has, because the nodes drop their entries by it.
/// - All common positions of one index belong to one moment (docs/decisions/0080-one-moment.md).
package struct Uploader: Sendable {
    /// An idle cluster still stores a batch this often, which shows that it is alive and its archive complete.
    package static let heartbeat = Nanoseconds.seconds(5)
    /// An archive that gets no batch for 12 s, which is more than two heartbeats, has no uploader. So a restore waits
    /// this long for a moment up to 60 s (`ArchiveStatus.maxLagMilliseconds`) past the archive's end, and is refused if
    /// the archive has not reached the moment by then.
    package static let longestSilence = 2 * heartbeat + .seconds(2)
    /// At least one of so many consecutive batches has an index.
    package static let indexDistance: UInt64 = 16
    /// No more is fetched for a batch of this size, nor for buckets while so much waits for its chunks.
    package static let batchBytes = 8 << 20
    /// By so many batches, an uploader may be ahead of another that runs at the same time.
    package static let overlap: UInt64 = 16
    /// For a node that does not answer, and may be the only one that can continue a chain.
    private static let patience = Nanoseconds.seconds(10)
    /// With more chains, only some batches have the index.
    private static let smallIndex = 64
    /// The archive remembers this many ended periods of shards and databases. Older ones cannot be restored.
    private static let maxClosedChains = 10_000

    /// The latest index that the target has.
    package private(set) var archived: ArchiveIndex
    package private(set) var nextNumber: UInt64
    /// The index as it will be once `stretches` are stored.
    private var index: ArchiveIndex
    /// Where each stream's open chain is in `index`.
    private var places: [StreamID: Int] = [:]
    private var sources: [StreamID: Source] = [:]
    /// The contents of the next batch, and their size.
    private var stretches: [Stretch] = []
    private var bytes = 0
    /// The stretches of buckets, until the chunks that they name are stored.
    private var waiting: [StreamID: Stretch] = [:]
    /// Since when no node that answers has been able to continue a stream's chain.
    private var lackingSince: [StreamID: WallTime] = [:]
    /// The last batch with an index that this uploader has stored.
    private var indexed: (number: UInt64, time: WallTime)?
    private var hasChainsChanged = false
    private var gaps: [Chain] = []
    /// The chains that the next batch closes because no node could continue them.
    private var givenUp: [Chain] = []
    private var round = 0
    private var moments = PendingMoments()

    /// - Parameter nextNumber: greater than that of any batch in the target.
    package init(continuing index: ArchiveIndex, nextNumber: UInt64) {
        self.archived = index
        self.index = index
        self.nextNumber = nextNumber
        self.findOpenChains()
    }

    /// The batch has no room for more, so the nodes may have more.
    package var isFull: Bool { self.bytes >= Self.batchBytes }

    /// A restore from a base that begins now reads the batches from this one on. `nextNumber` would not do:
    ///
    /// 1. A is being replaced by B. A stores batch 2, and takes a base at entry 33.
    /// 2. B is slower. Its own batch 2 has the entries up to 35, and its later batches continue that one.
    package var firstBatchOfBase: UInt64 { Self.firstBatch(ofBaseBefore: self.nextNumber) }

    package static func firstBatch(ofBaseBefore next: UInt64) -> UInt64 { max(next, Self.overlap + 1) - Self.overlap }

    // MARK: Streams

    /// Takes the cluster's list of streams, and closes the chains of those that were dropped or are no longer wanted.
    /// - Parameter isWanted: false for a space that the schedule leaves out.
    package mutating func follow(_ list: SourceList, where isWanted: (Source) -> Bool = { _ in true }) {
        let sources = list.sources
        self.round += 1
        self.sources = Dictionary(sources.filter(isWanted).map { ($0.stream, $0) }) { first, _ in first }
        for source in sources where !source.skips.isEmpty { self.addSkips(of: source) }
        for source in sources where self.isRenamed(source) { self.close(source.stream, as: .dropped) }
        let existing = Set(sources.map(\.stream))
        for stream in self.followed where self.sources[stream] == nil {
            // A stream that the list merely lacks keeps its chain, because that node's catalog may be behind.
            if list.dropped.contains(stream) {
                self.close(stream, as: .dropped)
            } else if existing.contains(stream) {
                self.close(stream, as: .broken)
            }
        }
    }

    /// A conversion gives the old database another name. It is replaced under its former one, and begins anew under this.
    /// A catalog that is behind still has the former name, which changes nothing.
    private func isRenamed(_ source: Source) -> Bool {
        guard let at = self.places[source.stream], self.index.chains[at].source.space != source.space else {
            return false
        }
        return !self.index.chains.contains { $0.source.stream == source.stream && $0.source.space == source.space }
    }

    /// Records the commands that the replicas have skipped, so that a replay skips them too. No skip is ever removed, because
    /// the catalog that lacks it may be behind, or may have forgotten an old one.
    private mutating func addSkips(of source: Source) {
        guard let at = self.places[source.stream] else { return }
        for key in source.skips where !self.index.chains[at].source.skips.contains(key) {
            self.index.chains[at].source.skips.append(key)
            self.hasChainsChanged = true
        }
    }

    /// The streams that have an open chain.
    package var followed: [StreamID] { self.places.keys.sorted() }

    /// Each round begins with another stream, so that a busy one cannot fill every batch.
    package var questions: [StreamQuestion] {
        guard !self.isFull else { return [] }
        let holdsTooMuch = self.waiting.values.reduce(0) { $0 + $1.body.count } >= Self.batchBytes
        let askable = self.sources.values.filter { source in
            // The tip is still before a stretch that waits for its chunks, so the answer would repeat that stretch.
            guard self.waiting[source.stream] == nil else { return false }
            return !(holdsTooMuch && source.kind == .files)
        }
        let streams = askable.map(\.stream).sorted()
        let first = streams.isEmpty ? 0 : self.round % streams.count
        return (streams[first...] + streams[..<first]).map { StreamQuestion($0, after: self.tip(of: $0)) }
    }

    private func tip(of stream: StreamID) -> StreamPosition? { self.places[stream].map { self.index.chains[$0].tip } }

    // MARK: Answers

    /// Takes a node's answer. The first one for a stream only opens its chain, which begins at the answer's end.
    package mutating func take(_ stretch: Stretch, at now: WallTime) {
        // The stream may be gone. Or its last stretch still waits for chunks, and this one would overtake it.
        guard let source = self.sources[stretch.stream], self.waiting[stretch.stream] == nil else { return }
        guard let tip = self.tip(of: stretch.stream) else { return self.open(source, with: stretch, now) }
        // A stretch that begins elsewhere may belong to another history, or would leave a gap or an overlap.
        guard stretch.from == tip else { return }
        self.lackingSince[stretch.stream] = nil
        if source.kind == .files, !stretch.body.isEmpty {
            self.waiting[stretch.stream] = stretch
        } else {
            self.add(stretch)
        }
    }

    /// The stream's leader cannot continue its chain, and no other node has continued it.
    ///
    /// - Parameter isCertain: every node has answered. Otherwise the chain breaks only after `patience`, because the node
    ///   that is silent may have the entries.
    package mutating func noteLacking(_ stream: StreamID, isCertain: Bool, at now: WallTime) {
        if isCertain || self.hasWaited(for: stream, now, Self.patience) { self.breakChain(of: stream) }
    }

    /// The stretches of buckets. Each enters a batch only after `contentsStored`.
    package var awaitingContents: [Stretch] { self.waiting.values.sorted { $0.stream < $1.stream } }

    package mutating func contentsStored(of stream: StreamID) {
        if let stretch = self.waiting.removeValue(forKey: stream) { self.add(stretch) }
    }

    /// No node has one of the chunks any more.
    package mutating func contentsLost(of stream: StreamID) { self.breakChain(of: stream) }

    private mutating func add(_ stretch: Stretch) {
        guard let at = self.places[stretch.stream] else { return }
        self.index.chains[at].tip = stretch.to
        self.index.chains[at].until = max(self.index.chains[at].until, stretch.until)
        // While the chain still ends at its common position, the moment covers all that the chain does.
        if stretch.to.index == self.index.chains[at].common?.index {
            let until = self.index.chains[at].until
            self.index.chains[at].common?.until = until
        }
        self.moments.follow(stretch)
        // An empty stretch only advances the chain's time, which the index carries.
        guard stretch.from != stretch.to else { return }
        self.stretches.append(stretch)
        self.bytes += stretch.body.count
    }

    // MARK: Common moments

    private var chainsWithClientData: [Chain] {
        self.index.chains.filter { $0.state == .open && $0.source.hasClientData }
    }

    /// The streams that are to end at one moment.
    package var streamsOfMoment: [StreamID] { self.chainsWithClientData.map(\.source.stream) }

    /// Whether each of those streams ends at its common position.
    package var endsAtOneMoment: Bool { self.chainsWithClientData.allSatisfy { $0.common?.index == $0.tip.index } }

    /// - Parameter ends: where streams ended at one instant, which is later than all answers so far.
    package mutating func note(moment ends: [StreamEnd]) {
        self.moments.add(ends) { [places, index] stream in places[stream].map { index.chains[$0] } }
    }

    /// Puts the newest moment that the chains have reached into the index.
    package mutating func recordMoment() {
        guard let positions = self.moments.takeReached(by: self.chainsWithClientData) else { return }
        for (stream, at) in self.places { self.index.chains[at].common = positions[stream] }
    }

    // MARK: Chains

    private mutating func open(_ source: Source, with stretch: Stretch, _ now: WallTime) {
        // A clock that has gone back must not give two chains the same name.
        let latest = self.index.chains.last { $0.source.stream == source.stream }?.since.nanoseconds ?? 0
        let since = max(now, WallTime(nanoseconds: latest + 1))
        self.places[source.stream] = self.index.chains.count
        self.index.chains.append(Chain(of: source, startingWith: stretch, since: since))
        self.hasChainsChanged = true
    }

    /// Ends a chain that no node can continue. The reason may be that the disks have gone back in time, which only a log's
    /// hashes show. So the chains that could not notice that by themselves end too.
    private mutating func breakChain(of stream: StreamID) {
        guard let at = self.places[stream] else { return }
        self.gaps.append(self.index.chains[at])
        self.givenUp.append(self.index.chains[at])
        // PostgreSQL would use its timelines again for other WAL, which would seem to continue the chain.
        let wal = StreamID(stream.group, isWAL: true)
        // A catalog that has gone back never reports the drop of a space that it has forgotten.
        let forgotten = stream == .system ? self.followed.filter { self.sources[$0] == nil } : []
        for ended in [stream, wal] + forgotten { self.close(ended, as: .broken) }
    }

    private mutating func close(_ stream: StreamID, as state: Chain.State) {
        guard let at = self.places.removeValue(forKey: stream) else { return }
        self.index.chains[at].state = state
        self.index.chains[at].common = nil
        self.moments.forget(stream)
        self.waiting[stream] = nil
        self.lackingSince[stream] = nil
        self.hasChainsChanged = true
    }

    private mutating func hasWaited(for stream: StreamID, _ now: WallTime, _ length: Nanoseconds) -> Bool {
        // If the clock has gone back, the wait begins again.
        let since = min(now, self.lackingSince[stream] ?? now)
        self.lackingSince[stream] = since
        return now.nanoseconds - since.nanoseconds >= length
    }

    /// The chains that have broken since the last call.
    package mutating func takeGaps() -> [Chain] {
        defer { self.gaps = [] }
        return self.gaps
    }

    /// Forgets the closed chains that pruning has given up, and the oldest of too many. That a chain has no base proves nothing:
    /// the base may be on its way, or unreadable for now.
    ///
    /// - Parameter horizon: by pruning's record, no earlier moment can be restored.
    package mutating func forgetChains(endedBefore horizon: WallTime) {
        var surplus = self.index.chains.count - self.places.count - Self.maxClosedChains
        self.index.chains.removeAll { chain in
            // An open chain is never forgotten, because its stream's next stretch continues it.
            guard chain.state != .open, surplus > 0 || chain.until < horizon else { return false }
            surplus -= 1
            return true
        }
        self.findOpenChains()
    }

    private mutating func findOpenChains() {
        self.places = [:]
        for (at, chain) in self.index.chains.enumerated() where chain.state == .open {
            self.places[chain.source.stream] = at
        }
    }

    // MARK: Batches

    /// Nil if there is nothing to store. Otherwise call `stored` once the target has it, before anything else.
    ///
    /// - Parameter isAwaited: somebody waits for the archive to be complete.
    package func batch(at now: WallTime, isAwaited: Bool = false) -> Batch? {
        let needsIndex = self.isIndexDue(at: now) || isAwaited || self.hasChainsChanged
        guard needsIndex || !self.stretches.isEmpty else { return nil }
        let hasIndex = needsIndex || self.index.chains.count <= Self.smallIndex
        return Batch(number: self.nextNumber, index: hasIndex ? self.index : nil, stretches: self.stretches)
    }

    private func isIndexDue(at now: WallTime) -> Bool {
        guard let last = self.indexed else { return true }
        let hasClockGoneBack = now < last.time
        if hasClockGoneBack { return true }
        if now.nanoseconds - last.time.nanoseconds >= Self.heartbeat { return true }
        return !self.stretches.isEmpty && self.nextNumber - last.number >= Self.indexDistance
    }

    package mutating func stored(_ batch: Batch, at now: WallTime) {
        self.nextNumber = batch.number + 1
        self.stretches = []
        self.bytes = 0
        // Only a stored index tells a successor where the chains end, so `archived` waits for a batch that has one.
        guard let index = batch.index else { return }
        self.archived = index
        self.indexed = (batch.number, now)
        self.hasChainsChanged = false
        self.givenUp = []
    }
}

/// Where two uploaders have run at once, the latest batch may not be the one that got furthest:
///
/// 1. B replaces A, stores batch 9 with the entries up to 53, and reports that. The nodes drop those entries.
/// 2. A's own batch 9 arrives, which ends at 43. A successor that continues it finds a gap.
extension Uploader {
    /// The first number that two recent batches share, if any. A successor then continues the `furthest` of the indexes
    /// from that number on, and otherwise the latest index.
    ///
    /// - Parameter numbers: of the listed batches, in order.
    package static func firstContested(among numbers: [UInt64]) -> UInt64? {
        guard let latest = numbers.last else { return nil }
        for (number, next) in zip(numbers, numbers.dropFirst()) where number == next {
            // Two uploaders are never further apart than `overlap`, so an older duplicate has been overtaken by both.
            if latest - number <= Self.overlap { return number }
        }
        return nil
    }

    /// Whether the next batch gives up a chain. The caller must then read the target again, and ask `isOvertaken`.
    package var givesUpChains: Bool { !self.givenUp.isEmpty }

    /// Whether another uploader has continued a chain that this one is about to give up. This one must then end:
    ///
    /// 1. B replaces A, stores the entries up to 86, and reports that. The nodes drop those entries.
    /// 2. A is still in its last round, and no node has what follows its entry 59. Its batch would close a whole chain.
    ///
    /// - Parameter index: what a successor would continue, as read after the nodes' answers.
    package func isOvertaken(by index: ArchiveIndex) -> Bool {
        self.givenUp.contains { own in
            index.chains.contains {
                $0.source.stream == own.source.stream && $0.since == own.since && $0.tip.index > own.tip.index
            }
        }
    }

    /// The index that is complete up to the latest time.
    /// - Parameter indexes: in the order of their batches. Of equals, the later one counts.
    package static func furthest(of indexes: some BidirectionalCollection<ArchiveIndex>) -> ArchiveIndex? {
        indexes.reversed().max { $0.until?.nanoseconds ?? 0 < $1.until?.nanoseconds ?? 0 }
    }
}
