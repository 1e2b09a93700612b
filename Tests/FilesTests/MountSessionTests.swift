import Files
import Replication
import Testing

struct MountSessionTests {
    let machine = FilesMachine.fresh()

    private func open(at seconds: UInt64 = 1) throws -> MountSession {
        var session: MountSession?
        if case .session(let id) = self.machine.send(.openSession(nonce: 9), at: seconds, version: 7) {
            session = MountSession(id)
        }
        return try #require(session)
    }

    private func write(_ text: String, _ condition: Condition = .none) -> FilesCommand {
        .write(.bytes(bytes(text)), to: .object(key: bytes("f"), condition), .none, metadata: [])
    }

    @discardableResult
    private func send(_ ticket: MountTicket, _ command: FilesCommand, at seconds: UInt64 = 1) -> FilesReply {
        self.machine.send(.numbered(ticket, command), at: seconds, version: 7)
    }

    @Test func aRetryGetsTheFirstReplyAlsoFromACheckpoint() throws {
        var session = try self.open()
        let ticket = session.begin()
        let first = self.send(ticket, self.write("mine"))
        self.machine.put(bytes("f"), bytes("theirs"))
        let restored = try FilesMachine.restored(self.machine.wholeCheckpoint())
        for machine in [self.machine, restored] {
            #expect(machine.send(.numbered(ticket, self.write("mine")), version: 7) == first)
            #expect(machine.contents(bytes("f")) == bytes("theirs"))
        }
    }

    @Test func aRefusalIsFinal() throws {
        var session = try self.open()
        let ticket = session.begin()
        #expect(self.send(ticket, self.write("mine", .present)) == .refused(.noSuchKey))
        self.machine.put(bytes("f"), bytes("theirs"))
        #expect(self.send(ticket, self.write("mine", .present)) == .refused(.noSuchKey))
    }

    @Test func anAbandonedRequestIsRefusedWhileAnEarlierOneIsStillAwaited() throws {
        var session = try self.open()
        let (slow, abandoned) = (session.begin(), session.begin())
        session.end(abandoned)
        self.send(session.begin(), self.write("new"))
        #expect(self.send(abandoned, self.write("old")) == .outdated)
        #expect(self.machine.contents(bytes("f")) == bytes("new"))
        self.send(slow, self.write("slow"))
        #expect(self.machine.contents(bytes("f")) == bytes("slow"))
    }

    @Test func chunksForAnOldPlacementCanBeSentAgain() throws {
        var session = try self.open()
        let writer = try #require(self.machine.claim(1, run: 1))
        let chunk = Chunk(name: ChunkName(writer: writer, number: 0), length: 1, check: .zero)
        let ticket = session.begin()
        func send(placement: UInt64) -> FilesReply {
            let source = ContentSource.chunks([chunk], placement: placement)
            return self.send(ticket, .write(source, to: .object(key: bytes("f"), .none), .none, metadata: []))
        }
        #expect(send(placement: 5) == .refused(.moved))
        _ = send(placement: 0)
        #expect(self.machine.named == [chunk.name])
    }

    @Test func repliesDoNotAccumulateAndGoWithTheSession() throws {
        let empty = self.machine.wholeCheckpoint().joined().count
        var session = try self.open()
        var sizes: Set<Int> = []
        for _ in 0..<20 {
            let ticket = session.begin()
            self.send(ticket, .abortUpload(1, key: [1]))
            session.end(ticket)
            sizes.insert(self.machine.wholeCheckpoint().joined().count)
        }
        #expect(sizes.count == 1)
        self.machine.send(.closeSession(session.id), version: 7)
        #expect(self.machine.wholeCheckpoint().joined().count == empty)
        #expect(self.send(session.begin(), self.write("late")) == .noSession)
    }

    @Test func theSessionThatWasIdleLongestMakesRoom() throws {
        var (busy, idle) = (try self.open(at: 1), try self.open(at: 2))
        self.send(busy.begin(), self.write("a"), at: 3)
        for _ in 0..<FilesMachine.maxSessions - 1 { _ = try self.open(at: 4) }
        #expect(self.send(idle.begin(), self.write("b")) == .noSession)
        #expect(self.send(busy.begin(), self.write("c")) != .noSession)
    }

    @Test func entriesOfEarlierVersionsKnowNoSessions() {
        #expect(self.machine.send(.openSession(nonce: 1), version: 6) == .refused(.malformed))
    }

    @Test func aNumberedDeletionIsTakenWhenMemoryAndDisksAreFull() throws {
        var session = try self.open()
        let unlink = FilesCommand.numbered(session.begin(), .unlink(key: bytes("f"), number: 2)).encoded
        let write = FilesCommand.numbered(session.begin(), self.write("a")).encoded
        #expect(try unlink.withUnsafeBytes { try self.machine.growth(by: $0) == 0 && self.machine.freesDisk($0) })
        #expect(try write.withUnsafeBytes { try self.machine.growth(by: $0) > 0 && !self.machine.freesDisk($0) })
    }

    @Test func malformedRequestsAreRefused() throws {
        var session = try self.open()
        let ticket = session.begin()
        func decoded(_ request: MountRequest) -> MountRequest? {
            try? MountRequest(kind: request.encoded[0], Array(request.encoded.dropFirst(MountRequest.prefixBytes)))
        }
        let good = MountRequest.numbered(ticket, .send(self.write("a")))
        #expect(decoded(good) == good)
        #expect(decoded(.numbered(ticket, good)) == nil)
        #expect(decoded(.numbered(ticket, .send(.release)))?.isAllowed == false)
        #expect(self.send(ticket, .numbered(ticket, self.write("a"))) == .refused(.malformed))
        var disordered = ticket
        disordered.awaited = [ticket.number]
        #expect(self.send(disordered, self.write("a")) == .refused(.malformed))
    }
}
