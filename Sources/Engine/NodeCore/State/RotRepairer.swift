import Catalog
package import Formats
package import Replication

/// Repairs what the scrubber finds, as `RotRepair` describes.
package final class RotRepairer: CorePart {
    /// Bytes of log that are written again in one turn.
    private static let stretch = 1 << 20
    private static let patience = Nanoseconds.seconds(5)
    /// Between two questions for checkpoints, where none comes that helps.
    private static let longestPause = Nanoseconds.seconds(60)

    private let book: IncidentBook
    private let proof: DiskProof
    private let tails: TailKeeper
    private let healer: SnapshotHealer
    private(set) var rot = RotRepair()

    init(_ table: GroupTable, book: IncidentBook, proof: DiskProof, tails: TailKeeper, healer: SnapshotHealer) {
        (self.book, self.proof, self.tails, self.healer) = (book, proof, tails, healer)
        super.init(table)
    }

    /// The scrubber found something bad. `window`: since when it may have been so; 0 where that is not known.
    package func rotten(_ rot: Rot, window: Nanoseconds) {
        switch rot {
        case .snapshot(let id, let index, let reason):
            return self.healer.snapshotScrubbed(id, index: index, reason: reason)
        case .file(let file, let reason): self.fileRotten(file, reason, window)
        case .journal(let segment): self.segmentRotten(segment, window)
        case .tail(let name, let reason): self.tails.tailRotten(name, reason, window: window)
        }
        self.effects.wantsTurn = true
    }

    // MARK: Small files

    private func fileRotten(_ file: NodeFile, _ reason: String, _ window: Nanoseconds) {
        guard !self.rot.files.contains(file) else { return }
        self.book.noteRot(window)
        self.rot.files.append(file)
        self.effects.events.append(.fileDamaged(file, reason))
        switch file {
        case .identityA, .identityB, .seedA, .seedB: self.effects.rewrites.append(file)
        case .peerRunsA, .peerRunsB:
            // Both are replaced, by what is known now.
            self.rot.peerRunsVersion = self.proof.rewriteRuns()
        case .incidentsA, .incidentsB: break  // `saveIncidents` sees to it.
        }
    }

    /// A file of `effects.rewrites` is durable again; `bytes` nil: the disk refused.
    package func fileRewritten(_ file: NodeFile, bytes: Int?) {
        guard let at = self.rot.files.firstIndex(of: file) else { return }
        guard let bytes else {
            return self.rot.refused.append((file, self.now + Self.patience))
        }
        self.rot.files.remove(at: at)
        self.book.repairedRot(bytes: bytes, "\(file.rawValue) written anew")
    }

    private func settlePeerRuns() {
        guard let version = self.rot.peerRunsVersion, self.proof.runMemory.durableVersion >= version else { return }
        self.rot.peerRunsVersion = nil
        let bytes = self.proof.runMemory.durable.file.count
        for file in [NodeFile.peerRunsA, .peerRunsB] where self.rot.files.contains(file) {
            self.fileRewritten(file, bytes: bytes)
        }
    }

    // MARK: Segments

    private func segmentRotten(_ segment: RottenSegment, _ window: Nanoseconds) {
        let news = segment.places.filter { place in
            !self.rot.known.contains {
                $0.file == segment.file && $0.generation == segment.generation && $0.block == place.block
            }
        }
        guard !news.isEmpty else { return }
        for place in news.prefix(RotRepair.maxKnown) {
            if self.rot.known.count == RotRepair.maxKnown { self.rot.known.removeFirst() }
            self.rot.known.append((segment.file, segment.generation, place.block))
        }
        self.book.noteRot(window)
        for place in news.prefix(8) {
            self.effects.events.append(.journalDamaged(file: segment.file, block: place.block, place.text))
        }
        self.rot.segments.append(
            RotRepair.Segment(
                file: segment.file, generation: segment.generation, pending: news.flatMap { $0.ranges ?? [] },
                hidden: news.contains { $0.ranges == nil } ? segment.extent : [], asked: self.now))
        self.askForCheckpoints(of: self.table.groups)
    }

    /// The damaged segment goes when snapshots cover it. Who has no state takes none.
    private func askForCheckpoints(of groups: [Group]) {
        for group in groups where group.hasState { self.table.requestCheckpoint(of: group) }
    }

    /// Once a turn, behind what the groups write to the journal in it: what stands in memory is then what the journal says
    /// up to here, and an entry that is written again continues the one before it there too.
    func rewriteRot() {
        self.settlePeerRuns()
        guard !self.rot.segments.isEmpty else { return }
        for at in self.rot.segments.indices where self.rot.segments[at].ticket == nil {
            self.dropCovered(&self.rot.segments[at])
            if self.rot.segments[at].isBegun {
                self.rewriteStretch(of: &self.rot.segments[at])
            } else {
                self.rot.segments[at].isInBatch = true
                self.effects.beginsSegment = true
            }
        }
        func isDone(_ segment: RotRepair.Segment) -> Bool {
            segment.isBegun && segment.ticket == nil && !segment.isInBatch && segment.pending.isEmpty
                && segment.hidden.isEmpty
        }
        let done = self.rot.segments.filter(isDone)
        self.rot.segments.removeAll(where: isDone)
        for segment in done {
            self.book.repairedRot(
                bytes: segment.bytes,
                segment.entries > 0
                    ? "journal segment \(segment.file): \(segment.entries) entries written again"
                    : "journal segment \(segment.file): what it held is in newer segments and snapshots")
            self.effects.events.append(.journalRepaired(file: segment.file, bytes: segment.bytes))
        }
    }

    /// What a snapshot covers that the journal durably names is not needed any more, and of what was cut off since there is
    /// nothing to be kept: the record of the cut is in a later batch, or the ends that later batches name tell it.
    private func dropCovered(_ segment: inout RotRepair.Segment) {
        func drop(_ ranges: inout [JournalRot.Range]) {
            for at in ranges.indices {
                guard let group = self.table.wake(ranges[at].group) else {
                    // Of a dropped group nothing is needed. Another is yet to be opened.
                    if self.table.recovered[ranges[at].group]?.isDropped ?? false { ranges[at].last = 0 }
                    continue
                }
                ranges[at].first = max(ranges[at].first, group.checkpoint.namedIndex + 1)
                ranges[at].last = min(ranges[at].last, group.replica.log.lastIndex)
            }
            ranges.removeAll { $0.first > $0.last }
        }
        drop(&segment.pending)
        drop(&segment.hidden)
    }

    /// As much as one batch takes. What is not in memory waits for a snapshot that covers it.
    private func rewriteStretch(of segment: inout RotRepair.Segment) {
        var bytes = 0
        for at in segment.pending.indices {
            guard let group = self.table.wake(segment.pending[at].group), group.replica.log.isWhole else { continue }
            guard segment.pending[at].first >= group.replica.log.firstIndex else { continue }
            while segment.pending[at].first <= segment.pending[at].last, bytes < Self.stretch {
                let entry = group.replica.log.entry(at: segment.pending[at].first)
                self.effects.records.append(.repair(entry))
                bytes += entry.payload.count + 2 * JournalFormat.recordHeaderBytes
                segment.bytes += entry.payload.count
                segment.entries += 1
                segment.pending[at].first += 1
            }
        }
        segment.pending.removeAll { $0.first > $0.last }
        segment.isInBatch = bytes > 0
    }

    /// Called when this turn's batch has its ticket.
    func rotGathered(ticket: UInt64) {
        for at in self.rot.segments.indices where self.rot.segments[at].isInBatch {
            self.rot.segments[at].isInBatch = false
            self.rot.segments[at].ticket = ticket
        }
    }

    func rotJournalled(_ ticket: UInt64) {
        for at in self.rot.segments.indices {
            guard let own = self.rot.segments[at].ticket, own <= ticket else { continue }
            self.rot.segments[at].ticket = nil
            self.rot.segments[at].isBegun = true
            self.effects.wantsTurn = true
        }
    }

    func superviseRot() {
        for at in self.rot.segments.indices {
            let segment = self.rot.segments[at]
            let groups = self.table.groups.filter { group in
                group.hasState && (segment.pending + segment.hidden).contains { $0.group == group.id }
            }
            guard !groups.isEmpty, self.now - segment.asked >= segment.pause else { continue }
            self.rot.segments[at].asked = self.now
            self.rot.segments[at].pause = min(2 * segment.pause, Self.longestPause)
            self.askForCheckpoints(of: groups)
        }
        while let first = self.rot.refused.first, first.again <= self.now {
            self.rot.refused.removeFirst()
            self.effects.rewrites.append(first.file)
        }
    }

    var hasRot: Bool { !self.rot.segments.isEmpty || !self.rot.files.isEmpty || self.rot.peerRunsVersion != nil }

    func checkInvariants() throws(BrokenInvariant) {
        try require(
            self.rot.files.count + self.rot.segments.count <= self.book.rotCounts.open, "damage is not counted as open")
        try require(!self.rot.segments.contains(where: \.isInBatch), "a repair waits for no batch")
    }
}
