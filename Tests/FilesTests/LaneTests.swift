import Files
import Replication
import Testing

struct LaneTests {
    private static let version = Feature.proxyTickets.version
    private let machine = FilesMachine.fresh()

    /// The first attempt at the first request of a new lane.
    private func open(owner: UInt64 = 1) throws -> BucketTicket {
        var lane: MountSessionID?
        if case .session(let id) = self.send(.open(owner: owner, nonce: 9)) { lane = id }
        return BucketTicket(owner: owner, lane: try #require(lane), number: 1, attempt: 1, request: .zero)
    }

    private func write(_ text: String, as ticket: BucketTicket, step: UInt16 = 0, metadata: [UInt8] = [])
        -> LaneCommand
    {
        let write = FilesCommand.write(
            .bytes(bytes(text)), to: .object(key: bytes("f"), .none), .none, metadata: metadata)
        return .step(ticket, index: step, source: .null, write)
    }

    @discardableResult
    private func send(_ command: LaneCommand) -> FilesReply {
        self.machine.send(.proxied(command), version: Self.version)
    }

    @Test func aLaterAttemptRecallsTheStepsAlsoFromACheckpoint() throws {
        var ticket = try self.open()
        let steps = (0..<2).map { KeptStep(source: .null, reply: self.send(self.write("mine", as: ticket, step: $0))) }
        self.machine.put(bytes("f"), bytes("theirs"))
        ticket.attempt = 2
        for machine in [try FilesMachine.restored(self.machine.wholeCheckpoint()), self.machine] {
            #expect(machine.send(.proxied(.recall(ticket)), version: Self.version) == .recalled(steps))
            #expect(machine.send(.proxied(self.write("mine", as: ticket)), version: Self.version) == steps[0].reply)
            #expect(machine.contents(bytes("f")) == bytes("theirs"))
        }
    }

    @Test(arguments: [(1, 2), (2, 1)] as [(UInt64, UInt32)])
    func aLaterAttemptOrRequestEndsTheEarlierOne(number: UInt64, attempt: UInt32) throws {
        let first = try self.open()
        var later = first
        later.number = number
        later.attempt = attempt
        #expect(self.send(.recall(later)) == .recalled([]))
        #expect(self.send(self.write("late", as: first)) == .outdated)
        #expect(self.machine.fileCount == 0)
    }

    @Test func anotherUserOrRequestLearnsNothing() throws {
        let ticket = try self.open()
        self.send(self.write("mine", as: ticket))
        var ofOtherUser = ticket
        ofOtherUser.owner = 2
        var ofOtherRequest = ticket
        ofOtherRequest.request.low = 1
        #expect(self.send(.recall(ofOtherUser)) == .noSession)
        #expect(self.send(.recall(ofOtherRequest)) == .outdated)
    }

    @Test func aFloodOfLanesClosesOnlyItsOwnUsersOldest() throws {
        let (own, others) = (try self.open(), try self.open(owner: 2))
        for _ in 1..<FilesMachine.maxLanes { _ = try self.open() }
        let full = self.machine.usedMemory
        #expect(self.send(.recall(own)) == .recalled([]))
        _ = try self.open()
        #expect(self.machine.usedMemory == full)
        #expect(self.send(self.write("late", as: own)) == .noSession)
        #expect(self.send(.recall(others)) == .recalled([]))
    }

    @Test func aUsersRepliesAreBounded() throws {
        let metadata = [UInt8](repeating: 1, count: 1 << 20)
        for _ in 0..<20 { self.send(self.write("", as: try self.open(), metadata: metadata)) }
        #expect(self.machine.usedMemory < Int(FilesMachine.maxKeptBytes) + 2 * metadata.count)
    }

    @Test func anEndedAttemptJoinsNoParts() throws {
        var ticket = try self.open()
        guard case .begun(let upload) = self.machine.send(.beginUpload(key: bytes("f"), metadata: [])) else {
            return #expect(Bool(false))
        }
        for number in UInt16(1)...2 {
            let part = ContentDestination.part(upload: upload, key: bytes("f"), number: number)
            _ = self.machine.send(
                .write(.zeros(FilesMachine.minPartSize), to: part, .none, metadata: []), version: Self.version)
        }
        let parts = (UInt16(1)...2).map { FilesCommand.UploadPart(number: $0, tag: .none) }
        let complete = FilesCommand.completeUpload(upload, key: bytes("f"), parts: parts, .none, metadata: [], .none)
        let late = LaneCommand.step(ticket, index: 0, source: nil, complete)
        ticket.attempt = 2
        self.send(.recall(ticket))
        let before = self.machine.usedMemory
        #expect(self.send(late) == .outdated)
        #expect(self.machine.usedMemory == before)
        self.send(.step(ticket, index: 0, source: nil, complete))
        #expect(self.machine.fileCount == 1)
    }

    @Test func anEarlierVersionKnowsNoLanes() {
        let open = FilesCommand.proxied(.open(owner: 1, nonce: 1))
        #expect(self.machine.send(open, version: Self.version - 1) == .refused(.malformed))
    }
}
