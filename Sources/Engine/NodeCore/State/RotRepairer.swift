import Catalog
package import Formats
package import Replication

/// Repairs what the scrubber finds, as `RotRepair` describes.
package final class RotRepairer: CorePart {
    /// Bytes of log that are written again in one turn.
    private static let stretch = 1 << 20
    private static let patience = Nanoseconds.seconds(5)
    /// The longest pause between two requests for checkpoints, while none repairs the segment.
    private static let longestPause = Nanoseconds.seconds(60)

    private let book: IncidentBook
    private let proof: DiskProof
    private let tails: TailKeeper
    private let healer: SnapshotHealer
    private(set) var rot = RotRepair()

    init(_ table: GroupTable, book: IncidentBook, proof: DiskProof, tails: TailKeeper, healer: SnapshotHealer) {
        self.book = book
        self.proof = proof
        self.tails = tails
        self.healer = healer
        super.init(table)
    }

    /// Begins to repair what the scrubber has found.
    ///
    /// - Parameter window: for how long the damage may have existed, or 0 if that is unknown.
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
        // Each pass of the scrubber finds the damage again, and it must be counted once.
        guard !self.rot.files.contains(file) else { return }
        self.book.noteRot(window)
        self.rot.files.append(file)
        self.effects.events.append(.fileDamaged(file, reason))
        switch file {
        case .identityA, .identityB, .seedA, .seedB: self.effects.rewrites.append(file)
        case .peerRunsA, .peerRunsB:
            // Both files are replaced with what is known now.
            self.rot.peerRunsVersion = self.proof.rewriteRuns()
        case .incidentsA, .incidentsB: break  // `saveIncidents` sees to it.
        }
    }

    /// Takes the outcome of a write in `effects.rewrites`. `bytes` is nil if the disk refused it.
    package func fileRewritten(_ file: NodeFile, bytes: Int?) {
        guard let at = self.rot.files.firstIndex(of: file) else { return }
        guard let bytes else {
            return self.rot.refused.append((file, self.now + Self.patience))
        }
        self.rot.files.remove(at: at)
        self.book.repairedRot(bytes: bytes, "\(file.rawValue) written anew")
    }

    private func settlePeerRuns() {
        // The file counts as repaired only when a version from after the damage is durable.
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

    /// Asks for the snapshots that will cover a damaged segment. A group without a state cannot take one.
    private func askForCheckpoints(of groups: [Group]) {
        for group in groups where group.hasState { self.table.requestCheckpoint(of: group) }
    }

    /// Advances the repair of damaged segments. It must run once a turn, after the groups have added their records to
    /// the journal's batch. The log in memory then equals the journal's, so an entry that is written again follows its
    /// predecessor in the journal too.
    func rewriteRot() {
        self.settlePeerRuns()
        guard !self.rot.segments.isEmpty else { return }
        // A segment whose last batch is still in flight waits, so that the repair adds one stretch at a time.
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

    /// Removes the entries that need no repair: those under a snapshot that the journal durably names, and those that
    /// were truncated since. A truncation is known from its record in a later batch, or from the log ends that later
    /// batches name.
    private func dropCovered(_ segment: inout RotRepair.Segment) {
        func drop(_ ranges: inout [JournalRot.Range]) {
            for at in ranges.indices {
                guard let group = self.table.wake(ranges[at].group) else {
                    // A dropped group needs none of its entries. Any other group is yet to be opened, and keeps its
                    // range.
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

    /// Writes about `stretch` bytes of the pending entries again. Entries that are not in memory wait for a snapshot
    /// that covers them.
    private func rewriteStretch(of segment: inout RotRepair.Segment) {
        var bytes = 0
        for at in segment.pending.indices {
            // A log with holes may lack the very entries that would be written.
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
