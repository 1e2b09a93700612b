import Formats
import Replication
import Testing

@Suite struct JournalRecoveryTests {
    @Test(arguments: 0..<40) func givesBackWhatWasWritten(seed: UInt64) {
        var source = RecordSource(seed: seed, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        var generations: UInt64 = 0
        for step in 0..<80 {
            let records = source.batch()
            if source.random.chance(1, in: 15) {
                journal.writeAfterFailure(records, reaching: Int(source.random.below(20_000)))
            } else {
                journal.write(records)
            }
            model.apply(records)
            if source.random.chance(1, in: 8) {
                let recovered = journal.reopen(rewrites: source.random.chance(5, in: 6))
                let problem = model.difference(from: recovered) ?? recovered.damage.first?.description
                #expect(problem == nil, "seed \(seed), step \(step)")
                #expect(recovered.isWhole && !recovered.hasTornTail, "seed \(seed), step \(step)")
                generations = recovered.nextGeneration
                // A start that died early is followed by one that does not: the writer may be used only after that.
                journal.reopen()
            }
        }
        let recovered = journal.recover()
        #expect(model.difference(from: recovered) == nil, "seed \(seed)")
        #expect(recovered.damage.isEmpty, "seed \(seed)")
        #expect(generations > 4, "several segments: seed \(seed)")
    }

    /// Starts that die while they write the last batch again leave torn copies of it in other files. Found by the simulator
    /// (5733): such a file was kept while the one with the whole copy was deleted as superfluous, and looked like damage.
    @Test(arguments: 0..<60) func tornStartsAreNoDamage(seed: UInt64) {
        var source = RecordSource(seed: 1000 + seed, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        for round in 0..<40 {
            for _ in 0..<source.random.below(6) {
                var records = source.batch() + source.entries(1, bytes: 2500)
                if source.random.chance(1, in: 2), let mark = source.mark(0, last: true) { records.append(mark) }
                if source.random.chance(1, in: 2), let mark = source.mark(1, last: true) { records.append(mark) }
                journal.write(records)
                model.apply(records)
                let recovered = journal.recover()
                #expect(
                    recovered.damage.isEmpty && model.difference(from: recovered) == nil, "seed \(seed), round \(round)"
                )
            }
            while source.random.chance(1, in: 2) { journal.reopenTorn(&source.random) }
            let recovered = journal.reopen()
            let problem = model.difference(from: recovered) ?? recovered.damage.first?.description
            #expect(problem == nil, "seed \(seed), round \(round)")
        }
        #expect(journal.files.count < 12)
    }

    @Test func segmentsAreUsedAgainOnceSnapshotsCoverThem() {
        var source = RecordSource(seed: 5, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        for _ in 0..<60 {
            var records = source.entries(4, bytes: 2000) + source.entries(2, group: 1, bytes: 300)
            records.append(source.mark(0, last: true)!)
            records.append(source.mark(1, last: true)!)
            journal.write(records)
            model.apply(records)
        }
        #expect(journal.files.count <= 3)
        let recovered = journal.reopen()
        #expect(recovered.nextGeneration > 12)
        #expect(model.difference(from: recovered) == nil)
        #expect(recovered.damage.isEmpty)
        #expect(journal.files.count <= 3)
    }

    /// Group 0 loses 50 entries, takes a snapshot of the rest, and stays idle. Group 1 goes on.
    @Test(arguments: [false, true]) func truncatedEntriesHoldNoSegment(restarts: Bool) {
        var source = RecordSource(seed: 7, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        func write(_ records: [JournalRecord]) {
            journal.write(records)
            model.apply(records)
        }
        for _ in 0..<6 { write(source.entries(10, bytes: 1000) + source.entries(1, group: 1, bytes: 10)) }
        write(source.truncate(0, keeping: 10))
        write([source.mark(0, last: true)!])
        if restarts { journal.reopen() }
        for _ in 0..<60 { write(source.entries(4, group: 1, bytes: 2000) + [source.mark(1, last: true)!]) }
        #expect(journal.files.count <= 4)
        let recovered = journal.recover()
        #expect(model.difference(from: recovered) == nil)
        #expect(recovered.damage.isEmpty)
    }

    /// Such a segment is free, so the newest batch may have been written over its first blocks.
    @Test func unreadableBlocksBeforeTruncatedEntriesMayHideTheNewestBatch() {
        var source = RecordSource(seed: 8, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        for _ in 0..<3 { journal.write(source.entries(1, bytes: 10)) }
        let first = journal.lastPlan!.file
        journal.beginSegment()
        journal.write(source.truncate(0, keeping: 1))
        journal.write([source.mark(0, last: true)!])
        #expect(journal.writer.freeFiles == 1)
        journal.overwrite(first, at: 0, with: ArraySlice(repeating: 0, count: 2 * JournalFormat.blockBytes))
        #expect(journal.recover().lost == "the newest batch may be unreadable")
    }

    /// A loop of starts with nothing written between them neither fills the disk nor lengthens the batch.
    @Test func restartsWithoutWritesTakeNoSpace() {
        var source = RecordSource(seed: 6, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        let records = source.entries(5) + [source.hardState(0), source.hardState(1)]
        journal.write(records)
        var model = JournalModel()
        model.apply(records)
        var lengths: Set<Int> = []
        for start in 0..<30 {
            let recovered = journal.reopen()
            #expect(model.difference(from: recovered) == nil, "start \(start)")
            #expect(recovered.damage.isEmpty, "start \(start)")
            if start > 2 { lengths.insert(journal.lastPlan!.bytes.count) }
        }
        #expect(journal.files.count <= 4)
        #expect(lengths.count == 1)
    }

    // MARK: Torn tails

    /// A journal over several segments and a last batch of some blocks, on top of never used blocks or of old ones.
    static func prepared(
        recycled: Bool, firstOfSegment: Bool
    ) -> (MemoryJournal, before: JournalModel, after: JournalModel, RecordSource) {
        var source = RecordSource(seed: recycled ? 11 : 12, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var before = JournalModel()
        func add(_ records: [JournalRecord]) {
            journal.write(records)
            before.apply(records)
        }
        for round in 0..<(recycled ? 9 : 3) {
            add(
                source.entries(3, bytes: 1500) + source.entries(1, group: 1, bytes: 100) + [source.hardState(round % 2)]
            )
            if recycled { add([source.mark(0)!, source.mark(1)!]) }
        }
        while true {
            // Of changing size, so that each kind of batch comes to stand first some time.
            if source.random.chance(1, in: 2) { add(source.entries(1, bytes: 4500)) }
            let records =
                source.entries(2, bytes: 1900) + source.entries(1, group: 1, bytes: 700) + [source.hardState(0)]
            let previous = before
            add(records)
            if (journal.lastPlan!.offset == 0) == firstOfSegment { return (journal, previous, before, source) }
            if recycled { add([source.mark(0)!, source.mark(1)!]) }
        }
    }

    @Test(arguments: [(false, false), (true, false), (false, true), (true, true)])
    func tornAtEverySector(recycled: Bool, firstOfSegment: Bool) throws {
        let (journal, before, after, made) = Self.prepared(recycled: recycled, firstOfSegment: firstOfSegment)
        var source = made
        let plan = try #require(journal.lastPlan)
        #expect(plan.isNew == (!recycled && firstOfSegment))
        #expect((plan.offset == 0) == firstOfSegment)
        let sectors = plan.bytes.count / 512
        #expect(model(after, journal.recover()) == nil)
        func check(_ written: (Int) -> Bool, _ name: String) {
            var torn = journal
            var all = true
            for sector in 0..<sectors where !written(sector) {
                all = false
                let range = sector * 512..<(sector + 1) * 512
                torn.overwrite(plan.file, at: plan.offset + range.lowerBound, with: journal.under[range])
            }
            let recovered = torn.reopen()
            #expect(model(all ? after : before, recovered) == nil, "\(name)")
            #expect(recovered.damage.isEmpty && recovered.isWhole, "\(name): \(recovered.damage)")
            #expect(recovered.nextSequence < journal.writer.nextSequence, "\(name)")
            // The cut holds: at the next starts too, with and without something written in between.
            var again = torn
            let second = again.reopen()
            #expect(model(all ? after : before, second) == nil && second.damage.isEmpty, "\(name): \(second.damage)")
            let hardState = source.hardState(1)
            torn.write([hardState])
            var expected = all ? after : before
            expected.apply([hardState])
            let third = torn.recover()
            #expect(
                model(expected, third) == nil && third.damage.isEmpty && !third.hasTornTail, "\(name): \(third.damage)")
        }
        // Up to a sector; from a sector on (a block without its first sector shows it); every set of blocks.
        for count in 0...sectors {
            check({ $0 < count }, "the first \(count) sectors")
            if count > 0 { check({ $0 >= count }, "from sector \(count) on") }
        }
        let blocks = sectors / 8
        for set in 0..<1 << blocks { check({ set >> ($0 / 8) & 1 == 1 }, "blocks \(String(set, radix: 2))") }
    }

    @Test(arguments: [false, true]) func tornAtEveryByte(recycled: Bool) throws {
        let (journal, before, after, _) = Self.prepared(recycled: recycled, firstOfSegment: false)
        let plan = try #require(journal.lastPlan)
        var torn = journal
        torn.overwrite(plan.file, at: plan.offset, with: journal.under[...])
        var others = torn.scans().filter { $0.file != plan.file }
        others.append((plan.file, torn.scan(plan.file).scan))
        for count in 0..<plan.bytes.count {
            if count > 0 { torn.files[plan.file]![plan.offset + count - 1] = plan.bytes[count - 1] }
            // Away from a block's ends one in sixteen is enough: nothing changes there.
            let within = count % 4096
            guard within < 40 || within > 4056 || count % 16 == 0 else { continue }
            others[others.count - 1] = torn.scan(plan.file)
            let recovered = RecoveredJournal(others)
            let isAllButTheLastFrame = count > plan.bytes.count - JournalFormat.frameBytes
            if isAllButTheLastFrame, model(after, recovered) == nil {
                // Everything is there but the frame's end.
                #expect(!recovered.damage.contains { $0.isHole }, "\(count) bytes")
            } else {
                #expect(model(before, recovered) == nil, "\(count) bytes")
                #expect(!recovered.damage.contains { $0.isHole }, "\(count) bytes: \(recovered.damage)")
            }
            #expect(recovered.isWhole, "\(count) bytes")
        }
    }

    @Test func tornTwiceInARow() {
        let (journal, before, after, _) = Self.prepared(recycled: false, firstOfSegment: false)
        // Torn, cut, and the rewritten batch torn as well: what was there before stands.
        var first = journal
        let plan = first.lastPlan!
        first.overwrite(plan.file, at: plan.offset + 4096, with: first.under[4096...])
        first.reopen()
        first.put(first.lastPlan!, prefix: 4096)
        let recovered = first.recover()
        #expect(model(before, recovered) == nil && recovered.damage.isEmpty)

        // A good last batch, acknowledged; the start that writes it again dies in between: it must not be lost.
        var second = journal
        let found = second.recover()
        #expect(!found.unproved.isEmpty)
        second.reopen()
        let rewrite = second.lastPlan!
        for blocks in 0...rewrite.bytes.count / 4096 {
            var cut = journal
            cut.files[rewrite.file] = second.files[rewrite.file]!
            let size = rewrite.bytes.count
            let blank = JournalFormat.blank(blocks: 0..<size / 4096, identity: cut.identity)
            cut.overwrite(rewrite.file, at: blocks * 4096, with: blank[(blocks * 4096)...])
            let recovered = cut.reopen()
            #expect(model(after, recovered) == nil, "\(blocks) blocks")
            #expect(recovered.damage.isEmpty && recovered.isWhole, "\(blocks) blocks")
            let again = cut.recover()
            #expect(model(after, again) == nil && again.damage.isEmpty, "\(blocks) blocks")
        }
    }

    // MARK: A failed sync

    @Test(arguments: 0..<8) func aFailedSyncLeavesNoGapAndNoSecondCopy(blocks: Int) {
        var source = RecordSource(seed: 21, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        func add(_ records: [JournalRecord], failing: Bool = false) {
            if failing { journal.writeAfterFailure(records, reaching: blocks * 4096) } else { journal.write(records) }
            model.apply(records)
        }
        add(source.entries(3))
        add(source.entries(2, bytes: 3000) + [source.hardState(0)], failing: true)
        #expect(self.model(model, journal.recover()) == nil)
        add(source.truncate(0) + source.entries(2))
        add(source.entries(1), failing: true)
        add([source.hardState(1)])
        let recovered = journal.recover()
        #expect(self.model(model, recovered) == nil)
        #expect(recovered.damage.isEmpty && recovered.isWhole && !recovered.hasTornTail)
    }

    /// 1. A batch with a snapshot's mark would make the oldest segment free.
    /// 2. Its sync fails; the node dies while it writes the batch again.
    /// 3. The oldest segment has to be there: the mark is not durable.
    @Test func aFailedSyncFreesNothing() {
        var source = RecordSource(seed: 22, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        for _ in 0..<8 {
            let records = source.entries(3, bytes: 1800)
            journal.write(records)
            model.apply(records)
        }
        let mark = source.mark(0, last: true)!
        var writer = journal.writer
        _ = writer.plan([mark])
        writer.abandonSegment()
        let plan = writer.plan([mark])
        #expect(plan.isNew, "a file that is in use until the mark is durable must not be taken")
        journal.put(plan, prefix: 4096)
        let recovered = journal.recover()
        #expect(self.model(model, recovered) == nil && recovered.damage.isEmpty)
    }

    /// What a failed sync left behind is no damage, also when the segments that came after it are free again.
    ///
    /// - Parameter isLost: the power goes, and takes what the failed sync did not write: the file is what it was.
    @Test(arguments: [false, true]) func aSegmentInWhichASyncFailedIsNoDamage(isLost: Bool) {
        var source = RecordSource(seed: 23, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        var model = JournalModel()
        var failures = 0
        for round in 0..<200 {
            var records = source.entries(3, bytes: 1800)
            if round % 5 == 4, let mark = source.mark(0, last: true) { records.append(mark) }
            var trial = journal.writer
            let plan = trial.plan(records)
            // Now and then the first batch of a segment fails.
            if plan.offset == 0, round > 40, failures == 0 || round % 3 == 0 {
                let before = journal.files
                journal.writeAfterFailure(records, reaching: .max)
                if isLost { journal.files[plan.file] = before[plan.file] }
                failures += 1
            } else {
                journal.write(records)
            }
            model.apply(records)
            let recovered = journal.recover()
            #expect(self.model(model, recovered) == nil, "round \(round)")
            #expect(recovered.damage.isEmpty, "round \(round): \(recovered.damage)")
        }
        #expect(failures > 5)
        #expect(journal.files.count < 12, "the files are used again")
    }

    // MARK: Groups that are gone

    /// 1. The first record of a segment drops a group, of which the segment before it has entries.
    /// 2. Both are free, and the later one is written over.
    /// 3. The earlier one was deleted, and the power brings its name back.
    @Test func aDroppedGroupDoesNotComeBackWithAnOldSegment() throws {
        var source = RecordSource(seed: 24, identity: MemoryJournal.identity)
        var journal = MemoryJournal(segmentBlocks: 16)
        let other = GroupID(rawValue: 99)
        func entry(_ index: LogIndex) -> JournalRecord {
            .entry(
                Entry(
                    group: other, index: index, term: 1, time: WallTime(nanoseconds: 1), kind: .commands,
                    payload: [7], previousHash: .zero, key: MemoryJournal.identity.hashKey))
        }
        journal.write([.hardState(other, HardState(term: 1, votedFor: nil)), entry(1)])
        let old = journal.lastPlan!.file
        let bytes = journal.files[old]
        journal.beginSegment()
        journal.write([.drop(other)])
        let dropping = journal.lastPlan!.file
        for round in 0..<40 {
            journal.write(source.entries(3, bytes: 1800) + [source.mark(0, last: true)].compactMap { $0 })
            guard round > 0, journal.lastPlan!.file == dropping, journal.lastPlan!.offset == 0 else { continue }
            journal.files[old] = bytes
            let recovered = journal.recover()
            #expect(recovered.lost == nil && recovered.isWhole && recovered.damage.isEmpty)
            #expect(recovered[other]?.isDropped == true)
            return
        }
        Issue.record("the segment was never written over")
    }

    private func model(_ model: JournalModel, _ recovered: RecoveredJournal) -> String? {
        model.difference(from: recovered)
    }
}
