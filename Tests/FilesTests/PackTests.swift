import Files
import Replication
import Testing

@Suite final class PackTests {
    let machine = FilesMachine.fresh()
    var chunks: [ChunkName: [UInt8]] = [:]

    init() {
        self.machine.claim(1, run: 1)
        for object in 0..<21 { self.machine.put(bytes("\(object)"), Self.contents(object)) }
    }

    static func contents(_ object: Int) -> [UInt8] { (0..<10_000).map { UInt8(truncatingIfNeeded: $0 + object) } }

    /// Two packs of ten objects.
    func looseDraft(_ change: (inout [UInt8]) -> Void = { _ in }) -> PackDraft {
        var draft = PackDraft(packBytes: 100_000)
        for (number, var bytes) in self.machine.looseContents(packBytes: 100_000) {
            change(&bytes)
            draft.add(bytes, as: number)
        }
        return draft
    }

    @discardableResult
    func send(_ draft: PackDraft, version: UInt16 = 7) -> FilesReply {
        let written = draft.packs.map { pack in
            let name = ChunkName(writer: 1, number: UInt32(self.chunks.count))
            self.chunks[name] = pack.bytes
            return Chunk(name: name, length: UInt32(pack.bytes.count), check: .zero)
        }
        return self.machine.send(draft.command(naming: written, placement: 0), version: version)
    }

    func remove(_ objects: some Sequence<Int>) { self.machine.send(.remove(objects.map { bytes("\($0)") }, .none)) }

    func reads(_ objects: some Sequence<Int>, from machine: FilesMachine) -> Bool {
        let named = self.chunks.filter { machine.named.contains($0.key) }
        return objects.allSatisfy { machine.contents(bytes("\($0)"), .all, named) == Self.contents($0) }
    }

    @Test func packedContentsLeaveMemoryAndCheckpoints() throws {
        #expect(self.send(self.looseDraft()) == .done)
        let checkpoint = self.machine.wholeCheckpoint()
        #expect(self.machine.usedMemory < 20_000 && checkpoint.joined().count < 20_000)
        #expect(self.reads(0..<21, from: try FilesMachine.restored(checkpoint)))
        #expect(self.machine.contents(bytes("3"), .from(5, last: 6), self.chunks) == [8, 9])
        #expect(self.machine.nextToPack(packBytes: 100_000) == nil)
    }

    @Test func olderEntriesDoNotPack() {
        #expect(self.send(self.looseDraft(), version: 6) == .refused(.malformed))
    }

    @Test func corruptAndRepeatedPacksMoveNothing() {
        #expect(self.send(self.looseDraft { $0[7] ^= 1 }) == .refused(.changed))
        let draft = self.looseDraft()
        self.send(draft)
        #expect(self.send(draft) == .refused(.changed))
        #expect(self.machine.named.count == 2 && self.reads(0..<21, from: self.machine))
    }

    @Test func objectsDeletedMeanwhileKeepNoPack() {
        let draft = self.looseDraft()
        self.remove(0..<11)
        self.send(draft)
        #expect(self.machine.named.count == 1 && self.reads(11..<21, from: self.machine))
        self.remove(11..<21)
        #expect(self.machine.named.isEmpty)
    }

    @Test func sparsePacksAreMerged() {
        self.send(self.looseDraft())
        self.remove(2..<17)
        var draft = PackDraft()
        for piece in self.machine.sparseContents(after: nil).joined() {
            draft.add(self.chunks[piece.chunk.name]![piece.range], as: piece.number, from: piece.chunk.name)
        }
        #expect(self.send(draft) == .done)
        #expect(self.machine.named.map { self.chunks[$0]!.count } == [50_000])
        #expect(self.reads([0, 1, 17, 18, 19], from: self.machine))
    }

    @Test func aPackNamesItsObjects() {
        self.send(self.looseDraft())
        let reply = self.machine.ask(.owners(of: [self.machine.named[0]], from: ContentPosition(), limit: 1000))
        var keys: [[UInt8]] = []
        if case .owners(let parts, _) = reply { keys = parts.map(\.key) }
        #expect(keys == (0..<10).map { bytes("\($0)") })
    }
}
