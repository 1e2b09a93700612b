import Formats
import Replication
import Testing

/// A journal with more groups than each batch can name, and batches of which nothing is left.
@Suite struct ManyGroupsTests {
    private struct Logs {
        var journal = MemoryJournal(segmentBlocks: 256)
        var entries: [GroupID: [Entry]] = [:]
        var plans: [JournalWriter.Plan] = []

        static func id(_ number: Int) -> GroupID { GroupID(space: UInt32(number), shard: 0) }

        init() {
            self.write(
                (1...100).flatMap { [.hardState(Self.id($0), HardState(term: 1, votedFor: nil)), self.entry($0)] })
            self.plans = []
        }

        mutating func entry(_ number: Int) -> JournalRecord {
            let before = self.entries[Self.id(number), default: []]
            let entry = Entry(
                group: Self.id(number), index: UInt64(before.count) + 1, term: 1, time: WallTime(nanoseconds: 1),
                kind: .commands, payload: [7], previousHash: before.last?.hash ?? .zero,
                key: MemoryJournal.identity.hashKey)
            self.entries[entry.group] = before + [entry]
            return .entry(entry)
        }

        mutating func write(_ records: [JournalRecord]) {
            self.journal.write(records)
            self.plans.append(self.journal.lastPlan!)
        }

        /// A batch for each.
        mutating func append(to numbers: some Sequence<Int>) {
            for number in numbers { self.write([self.entry(number)]) }
        }

        /// - Parameter keepsFrames: it is still known that a batch of this number stood there.
        func recover(without batches: Range<Int>, keepsFrames: Bool = false) -> RecoveredJournal {
            var journal = self.journal
            let margin = keepsFrames ? JournalFormat.frameBytes : 0
            let noise = [UInt8](repeating: 0x5a, count: JournalFormat.blockBytes - 2 * margin)
            for plan in self.plans[batches] {
                for block in stride(from: 0, to: plan.bytes.count, by: JournalFormat.blockBytes) {
                    journal.overwrite(plan.file, at: plan.offset + block + margin, with: noise[...])
                }
            }
            return journal.recover()
        }

        /// Each entry is there, or known to be missing.
        func isAccountedFor(_ found: RecoveredJournal) -> Bool {
            self.entries.allSatisfy { id, entries in
                found[id].map { $0.entries.count + $0.holes.count == entries.count } ?? false
            }
        }
    }

    @Test(arguments: [false, true])
    func oneBatchThatIsLostMakesHolesAndNoLostDisk(keepsFrames: Bool) {
        var logs = Logs()
        logs.append(to: 1...12)
        #expect(
            logs.plans.dropFirst().allSatisfy { $0.bytes.count == 2 * JournalFormat.blockBytes }, "not all are named")
        for at in 0..<11 {
            let found = logs.recover(without: at..<at + 1, keepsFrames: keepsFrames)
            #expect(found.lost == nil && logs.isAccountedFor(found))
            #expect(found.groups.filter { !$0.holes.isEmpty }.map(\.group) == [Logs.id(at + 1)])
        }
    }

    @Test(arguments: [false, true])
    func severalInARowAreSettledWhenAllGroupsAreNamedAgain(keepsFrames: Bool) {
        var logs = Logs()
        logs.append(to: 1...6)
        #expect(logs.recover(without: 2..<4, keepsFrames: keepsFrames).isLost, "nothing tells whose the first was")
        logs.append(to: 7...24)
        let found = logs.recover(without: 2..<4, keepsFrames: keepsFrames)
        #expect(found.lost == nil && logs.isAccountedFor(found))
    }

    @Test func aVoteThatIsLostIsMissed() {
        var logs = Logs()
        logs.append(to: 1...2)
        logs.write([.hardState(Logs.id(50), HardState(term: 2, votedFor: nil))])
        logs.append(to: 3...4)
        #expect(logs.recover(without: 2..<3).groups.filter(\.isVoteUncertain).map(\.group) == [Logs.id(50)])
    }

    @Test func groupsThatCameAndWentInItAreKnown() {
        var logs = Logs()
        logs.append(to: 1...2)
        logs.write([.drop(Logs.id(50))])
        logs.entries[Logs.id(50)] = nil
        logs.append(to: 3...4)
        logs.write([logs.entry(101)])
        logs.append(to: 5...6)
        #expect(logs.recover(without: 2..<3)[Logs.id(50)]?.isDropped == true)
        #expect(logs.recover(without: 5..<6)[Logs.id(101)]?.holes.count == 1)
    }

    /// The schedule of `JournalReplay.closeGap`.
    @Test func aBatchThatWasWrittenAgainIsNotTheOneThatWasRead() {
        var logs = Logs()
        logs.append(to: 1...2)
        let unproved = logs.journal.reopen(rewrites: false).unproved
        logs.write(unproved + [.hardState(Logs.id(50), HardState(term: 2, votedFor: nil))])
        logs.append(to: 3...5)
        #expect(logs.recover(without: 2..<4).isLost)
    }
}
