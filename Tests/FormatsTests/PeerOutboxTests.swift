import Formats
import Replication
import Testing

@Suite struct PeerOutboxTests {
    private static let key = HashKey(ClusterID(high: 1, low: 2))

    private func message(of group: UInt64, bytes count: Int, number: UInt64 = 0) -> PeerMessage {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
        return .snapshotBlocks(group: GroupID(rawValue: group), index: number, offset: 0, bytes: bytes)
    }

    private func receive(_ bytes: [UInt8], by assembler: inout FrameAssembler) throws -> [PeerMessage] {
        try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var messages: [PeerMessage] = []
            while reader.remaining > 0 {
                let frame = try reader.take(Int(try reader.read(UInt32.self)))
                if let message = try assembler.take(frame) { messages.append(message) }
            }
            return messages
        }
    }

    private func drain(_ outbox: inout PeerOutbox, by assembler: inout FrameAssembler) throws -> [PeerMessage] {
        var messages: [PeerMessage] = []
        while !outbox.isEmpty { messages += try self.receive(outbox.next(), by: &assembler) }
        return messages
    }

    @Test func othersPassALargeMessageButItsOwnGroupAndQuestionsDoNot() throws {
        var (outbox, assembler) = (PeerOutbox(pieceBytes: 1000), FrameAssembler(key: Self.key))
        let (large, own) = (self.message(of: 1, bytes: 50_000), self.message(of: 1, bytes: 1))
        let (small, medium) = (self.message(of: 2, bytes: 1), self.message(of: 3, bytes: 5000))
        outbox.add(large)
        #expect(try self.receive(outbox.next(), by: &assembler).isEmpty && assembler.isMidFrame)
        for message in [own, .question(7), small, medium] { outbox.add(message) }
        #expect(try self.drain(&outbox, by: &assembler) == [small, medium, large, own, .question(7)])
        #expect(!assembler.isMidFrame)
    }

    @Test func anOlderPeerGetsWholeFramesInOrder() {
        var (outbox, frames) = (PeerOutbox(pieceBytes: nil), [UInt8]())
        for message in [self.message(of: 1, bytes: 100_000), self.message(of: 2, bytes: 1)] {
            outbox.add(message)
            WireCodec.encode(message, into: &frames)
        }
        #expect(outbox.next() == frames && outbox.isEmpty)
    }

    @Test(arguments: UInt64(0)..<5) func everyMessageArrivesOnceAndInItsOrder(seed: UInt64) throws {
        var (outbox, assembler) = (PeerOutbox(pieceBytes: 100), FrameAssembler(key: Self.key))
        var draw = Random(seed: seed)
        var (sent, received): ([(group: UInt64?, message: PeerMessage)], [PeerMessage]) = ([], [])
        for number in UInt64(0)..<200 {
            let group = draw.chance(1, in: 8) ? nil : draw.below(4)
            let count = Int(draw.below(draw.chance(1, in: 4) ? 900 : 90))
            sent.append((group, group.map { self.message(of: $0, bytes: count, number: number) } ?? .question(number)))
            outbox.add(sent.last!.message)
            while draw.chance(2, in: 3) { received += try self.receive(outbox.next(), by: &assembler) }
        }
        received += try self.drain(&outbox, by: &assembler)
        let places = try sent.map { try #require(received.firstIndex(of: $0.message)) }
        #expect(received.count == sent.count && places != places.sorted())
        for later in sent.indices {
            let group = sent[later].group
            #expect((0..<later).allSatisfy { places[$0] < places[later] || group != nil && sent[$0].group != group })
        }
    }

    @Test func aLostOrRepeatedPieceIsRefused() throws {
        var outbox = PeerOutbox(pieceBytes: 1000)
        for _ in 0..<2 { outbox.add(self.message(of: 1, bytes: 2500)) }
        let pieces = (0..<6).map { _ in outbox.next() }
        for order in [[1, 2, 3], [0, 2, 3], [0, 1, 1], [0, 0, 2]] {
            var assembler = FrameAssembler(key: Self.key)
            #expect(throws: MalformedBytes.self) { try self.receive(order.flatMap { pieces[$0] }, by: &assembler) }
        }
    }
}
