import Cache
import Replication
import Testing

@Suite struct LaneTests {
    private final class Cache {
        var machine = CacheMachine.small()
        var version = Feature.proxyLanes.version
        var replyLimit = 16 << 20
        /// Of each turn, so that long commands pause.
        var budget = Int.max
        private var index: LogIndex = 0

        @discardableResult
        func apply(_ command: [UInt8]) -> String {
            self.index += 1
            while true {
                var call = Call(index: self.index, budget: self.budget, replyLimit: self.replyLimit)
                call.version = self.version
                let completion = command.withUnsafeBytes { self.machine.apply($0, &call) }
                if completion == .done { return String(decoding: call.reply, as: UTF8.self) }
            }
        }

        @discardableResult
        func attach(owner: UInt64 = 1, lane: UInt64 = 7, epoch: UInt64, resuming: UInt64 = 0) -> String {
            let use = LaneUse(owner: owner, lane: lane, epoch: epoch)
            return self.apply(LaneAttachment(use: use, resumedEpoch: resuming).command)
        }

        @discardableResult
        func write(
            _ id: CommandID, _ words: String..., owner: UInt64 = 1, lane: UInt64 = 7, epoch: UInt64 = 1, number: UInt64,
            awaiting first: UInt64 = 1
        ) -> String {
            var command = CommandCoding.encode(id, words.map(bytes))
            let use = LaneUse(owner: owner, lane: lane, epoch: epoch)
            LaneTicket(use: use, number: number, firstAwaited: first).stamp(&command)
            return self.apply(command)
        }
    }

    private let cache = Cache()

    @Test func aResentWriteGetsItsFirstReplyAlsoAfterACheckpoint() throws {
        #expect(self.cache.attach(epoch: 1) == ":0\r\n")
        #expect(self.cache.write(.incr, "n", number: 1) == ":1\r\n")
        #expect(self.cache.write(.incr, "n", number: 2) == ":2\r\n")
        self.cache.machine = try CacheMachine.restored(self.cache.machine.wholeCheckpoint())

        #expect(self.cache.attach(epoch: 2, resuming: 1) == ":2\r\n")
        #expect(self.cache.write(.incr, "n", epoch: 2, number: 1) == ":1\r\n")
        #expect(self.cache.write(.incr, "n", epoch: 2, number: 2) == ":2\r\n")
        #expect(self.cache.write(.incr, "n", epoch: 2, number: 3) == ":3\r\n")
        #expect(self.cache.machine.count == 1, "lanes are no keys")
    }

    @Test func anAttachmentFencesTheEarlierOnes() {
        self.cache.attach(epoch: 1)
        self.cache.attach(epoch: 3, resuming: 1)
        #expect(self.cache.write(.incr, "n", epoch: 1, number: 1) == "?\r\n")
        #expect(self.cache.attach(epoch: 2) == "?\r\n")
        #expect(self.cache.machine.ask("get", "n") == "_\r\n")
    }

    @Test func aWriteNeverRunsAfterALaterOne() {
        self.cache.attach(epoch: 1)
        self.cache.write(.set, "k", "second", number: 2)
        #expect(self.cache.write(.set, "k", "first", number: 1).hasPrefix("-ERR nothing was written"))
        #expect(self.cache.machine.ask("get", "k") == "$6\r\nsecond\r\n")
    }

    @Test func aBlockingPopKeepsItsTicketUntilItTakesSomething() {
        self.cache.attach(epoch: 1)
        #expect(BlockingCommand.isNothing(bytes(self.cache.write(.blpop, "q", "0", number: 1))))
        self.cache.apply(CommandCoding.encode(.rpush, ["q", "a", "b"].map(bytes)))
        for _ in 0..<2 { #expect(self.cache.write(.blpop, "q", "0", number: 1).hasSuffix("a\r\n")) }
        #expect(self.cache.machine.ask("llen", "q") == ":1\r\n")
    }

    @Test func aCommandThatPausesIsKeptOnce() {
        self.cache.attach(epoch: 1)
        let keys = (0..<200).map { bytes("k\($0)") }
        self.cache.apply(CommandCoding.encode(.mset, keys.flatMap { [$0, $0] }))
        self.cache.budget = 1000
        var removal = CommandCoding.encode(.del, keys)
        LaneTicket(use: LaneUse(owner: 1, lane: 7, epoch: 1), number: 1, firstAwaited: 1).stamp(&removal)
        for _ in 0..<2 { #expect(self.cache.apply(removal) == ":200\r\n") }
    }

    @Test(arguments: [false, true]) func aReplayLeavesAloneWhatAProxyHasResent(isResent: Bool) throws {
        self.cache.attach(epoch: 1)
        var pop = CommandCoding.encode(.lpop, [bytes("q")])
        LaneTicket(use: LaneUse(owner: 1, lane: 7, epoch: 1), number: 1, firstAwaited: 1).stamp(&pop)
        let lost = [CommandCoding.encode(.rpush, ["q", "a", "b"].map(bytes)), pop]
        if isResent {
            self.cache.attach(epoch: 2, resuming: 1)
            self.cache.write(.lpop, "q", epoch: 2, number: 1)
        }
        // The lane's next client.
        self.cache.attach(epoch: 3)
        let part = try #require(Replay(lost, after: 1, maxBytes: 1 << 20).parts.first)
        #expect(Replay.tookEffect(bytes(self.cache.apply(part.transaction))) == !isResent)
        #expect(self.cache.machine.ask("llen", "q") == (isResent ? ":0\r\n" : ":1\r\n"))
    }

    @Test func flushallLeavesTheLanes() {
        self.cache.attach(epoch: 1)
        self.cache.write(.flushall, number: 1)
        self.cache.apply(CommandCoding.encode(.set, ["k", "v"].map(bytes)))
        #expect(self.cache.write(.flushall, number: 1) == "+OK\r\n")
        #expect(self.cache.machine.count == 1)
    }

    @Test func anotherUserGetsNoReplyOfTheLane() {
        self.cache.attach(epoch: 1)
        self.cache.write(.incr, "n", number: 1)
        #expect(self.cache.write(.incr, "n", owner: 2, number: 1) == "?\r\n")
        #expect(self.cache.attach(owner: 2, epoch: 2, resuming: 1).hasPrefix("-UNKNOWN"))
    }

    @Test func aWriteThatHasRunIsNeverSaidToHaveWrittenNothing() {
        self.cache.attach(epoch: 1)
        self.cache.write(.getset, "k", "v", number: 1)
        self.cache.replyLimit = 0
        #expect(self.cache.write(.getset, "k", "v", number: 1) == "?\r\n")
    }

    @Test func anEntryOfAnEarlierVersionKnowsNoLanes() {
        self.cache.attach(epoch: 1)
        self.cache.version -= 1
        #expect(self.cache.attach(epoch: 2) == "-ERR malformed command\r\n")
        #expect(self.cache.write(.incr, "n", number: 1) == "?\r\n")
    }

    // MARK: Bounds

    @Test func aLaneKeepsOnlyTheRepliesThatMayBeAwaited() {
        self.cache.attach(epoch: 1)
        self.cache.write(.incr, "n", number: 1)
        self.cache.write(.incr, "n", number: 2)
        self.cache.write(.incr, "n", number: 3, awaiting: 2)
        #expect(self.cache.write(.incr, "n", number: 1).hasPrefix("-UNKNOWN"))
        #expect(self.cache.write(.incr, "n", number: 2) == ":2\r\n")

        self.cache.write(.incr, "n", number: 2 + LaneTicket.maxAwaited)
        #expect(self.cache.write(.incr, "n", number: 2).hasPrefix("-UNKNOWN"))
        #expect(self.cache.write(.incr, "n", number: 3) == ":3\r\n")
        #expect(self.cache.write(.incr, "n", number: .max, awaiting: .max) == ":5\r\n")
    }

    @Test func largeRepliesAreShedAndTheirLanesGoOn() {
        let value = String(repeating: "x", count: 8 << 20)
        self.cache.apply(CommandCoding.encode(.set, ["k", value].map(bytes)))
        let lanes = LaneTable.maxKeptBytes / UInt64(value.utf8.count)
        for lane in 1...lanes {
            self.cache.attach(lane: lane, epoch: 1)
            self.cache.write(.getex, "k", lane: lane, number: 1)
        }
        #expect(self.cache.write(.getex, "k", lane: 1, number: 1).hasPrefix("-UNKNOWN"))
        #expect(self.cache.write(.getex, "k", lane: lanes, number: 1).utf8.count > value.utf8.count)
        #expect(self.cache.write(.incr, "n", lane: 1, number: 2) == ":1\r\n")
    }

    @Test func aDroppedLaneRunsNothingTwiceEvenIfALateAttachmentBringsItBack() {
        self.cache.attach(lane: 0, epoch: 2)
        self.cache.attach(owner: 2, lane: 0, epoch: 1)
        self.cache.write(.incr, "n", lane: 0, epoch: 2, number: 1)
        for lane in 1...LaneTable.maxLanes { self.cache.attach(lane: lane, epoch: 1) }
        #expect(self.cache.write(.incr, "m", lane: 1, number: 1) == ":1\r\n")
        #expect(self.cache.write(.incr, "m", owner: 2, lane: 0, number: 1) == ":2\r\n")

        #expect(self.cache.attach(lane: 0, epoch: 1) == ":0\r\n")
        #expect(self.cache.write(.incr, "n", lane: 0, epoch: 2, number: 1) == "?\r\n")
        #expect(self.cache.attach(lane: 0, epoch: 3, resuming: 2).hasPrefix("-UNKNOWN"))
    }
}
