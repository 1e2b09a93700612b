import Files
import Replication
import Testing

/// A bucket whose commands all have one version. Its chunks have no bytes: their names stand for them.
private final class Bucket {
    static let chunkBytes: UInt32 = 1 << 20

    var machine = FilesMachine.fresh()
    var version: UInt16
    private var chunks: UInt32 = 0

    init(version: UInt16) {
        self.version = version
        self.machine.claim(1, run: 1)
    }

    /// As an entry of its own.
    @discardableResult
    func enter(_ command: FilesCommand) -> FilesReply {
        defer { self.advance() }
        return self.machine.send(command, version: self.version)
    }

    func advance() {
        var call = Call(index: 1, time: WallTime(nanoseconds: .seconds(1)), random: 0)
        self.machine.advance(&call)
    }

    func drain() { while self.machine.nextChange != nil { self.advance() } }

    func newChunks(_ count: Int) -> [Chunk] {
        (0..<count).map { _ in
            self.chunks += 1
            return Chunk(name: ChunkName(writer: 1, number: self.chunks), length: Self.chunkBytes, check: .zero)
        }
    }

    func put(_ key: String, chunks count: Int) {
        self.write(.chunks(self.newChunks(count), placement: 0), to: .object(key: bytes(key), .none))
    }

    func write(_ source: ContentSource, to destination: ContentDestination) {
        self.enter(.write(source, to: destination, .none, metadata: []))
    }

    func file(_ key: String) -> FileDescription? {
        guard case .entries(let entries, _) = self.machine.ask(.inode(.find(directory: [], name: bytes(key)))) else {
            return nil
        }
        return entries.first?.file
    }

    /// All from `offset` on.
    func source(_ key: String, from offset: UInt64 = 0) -> ContentSource? {
        guard let file = self.file(key), offset < file.size else { return nil }
        return .file(key: bytes(key), number: file.number, offset: offset, length: file.size - offset)
    }

    func patch(_ key: String, _ change: (inout FilePatch) -> Void) {
        guard let file = self.file(key) else { return }
        var patch = FilePatch(InodeAddress(file.status!.inode, key: bytes(key)))
        change(&patch)
        self.enter(.leased(MountLease.unfenced, .patch(patch)))
    }

    /// The command that completes an upload with these parts.
    func upload(_ key: String, parts sources: [ContentSource]) -> FilesCommand {
        guard case .begun(let upload) = self.enter(.beginUpload(key: bytes(key), metadata: [])) else {
            fatalError("no upload begins")
        }
        let numbers = 1...UInt16(sources.count)
        for (number, source) in zip(numbers, sources) {
            self.write(source, to: .part(upload: upload, key: bytes(key), number: number))
        }
        let parts = numbers.map { FilesCommand.UploadPart(number: $0, tag: .none) }
        return .completeUpload(upload, key: bytes(key), parts: parts, .none, metadata: [], .none)
    }

    static func handle(_ number: UInt64) -> Handle { Handle(node: 1, run: 1, number: number) }

    func read(_ key: String, in snapshot: UInt64 = 0) -> [ContentPiece] {
        self.read { .object(key: bytes(key), snapshot: snapshot, .from($0, last: .max), limit: .max) }
    }

    func read(handle number: UInt64) -> [ContentPiece] {
        self.read { .handle(Self.handle(number), offset: $0, limit: .max) }
    }

    private func read(_ query: (UInt64) -> FilesQuery) -> [ContentPiece] {
        var all: [ContentPiece] = []
        while true {
            switch self.machine.ask(query(all.reduce(0) { $0 + UInt64($1.length) })).withoutNotes {
            case .object(_, _, _, let pieces) where !pieces.isEmpty, .pieces(let pieces) where !pieces.isEmpty:
                all += pieces
            default: return all
            }
        }
    }

    var snapshots: [SnapshotDescription] {
        guard case .snapshots(let all) = self.machine.ask(.snapshots(label: "")) else { return [] }
        return all
    }
}

@Suite struct ExtentListTests {
    private static let counting = Feature.countedExtents.version
    private let bucket = Bucket(version: Self.counting)

    @Test func readersRenamesAndCopiesTakeNoMemoryForExtents() throws {
        self.bucket.put("film", chunks: 3000)
        let (before, pieces) = (self.bucket.machine.usedMemory, self.bucket.read("film"))
        let tail = try #require(self.bucket.source("film", from: 1000 << 20))
        self.bucket.write(tail, to: .handle(Bucket.handle(1)))
        self.bucket.write(try #require(self.bucket.source("film")), to: .object(key: bytes("copy"), .none))
        #expect(self.bucket.machine.usedMemory - before < 1000)
        self.bucket.enter(.rename(key: bytes("film"), number: self.bucket.file("film")!.number, to: bytes("moved")))
        #expect(self.bucket.read("moved") == pieces && self.bucket.read("copy") == pieces)
        self.bucket.enter(.remove([bytes("moved"), bytes("copy")], .none))
        self.bucket.drain()
        #expect(self.bucket.read(handle: 1) == Array(pieces[1000...]))
        self.bucket.enter(.discard(Bucket.handle(1)))
        self.bucket.drain()
        #expect(self.bucket.machine.named.isEmpty)
    }

    @Test func aDeletedFileGoesInSlicesAlsoAfterARestart() throws {
        self.bucket.put("film", chunks: 4000)
        self.bucket.enter(.remove([bytes("film")], .none))
        #expect((2500..<4000).contains(self.bucket.machine.named.count))
        self.bucket.machine = try FilesMachine.restored(self.bucket.machine.wholeCheckpoint())
        self.bucket.drain()
        #expect(self.bucket.machine.named.isEmpty && self.bucket.machine.chunkBytes == 0)
    }

    @Test func completingAnUploadPausesAndComesToTheSameState() {
        let states = [1, Int.max].map { budget in
            let bucket = Bucket(version: Self.counting)
            let command = bucket.upload("film", parts: (0..<9).map { _ in .chunks(bucket.newChunks(5), placement: 0) })
            var turns = 0
            var completion = Completion.paused
            while completion == .paused {
                var call = Call(index: 1, time: WallTime(nanoseconds: .seconds(1)), random: 0, budget: budget)
                call.version = Self.counting
                completion = command.encoded.withUnsafeBytes { bucket.machine.apply($0, &call) }
                turns += 1
            }
            #expect(turns == (budget == 1 ? 9 : 1) && bucket.read("film").count == 45)
            return bucket.machine.wholeCheckpoint()
        }
        #expect(states[0] == states[1])
    }

    /// The reader may have been told of the old chunk already.
    @Test func aRelocationLeavesTheExtentsOfAReader() throws {
        self.bucket.put("film", chunks: 2)
        self.bucket.patch("film") { $0.truncation = UInt64(Bucket.chunkBytes) + 10 }
        var draft = RelocationDraft()
        for sparse in self.bucket.machine.survey.sparseChunks(isShortOfRoom: false, blockBytes: 4).sparse {
            draft.add(sparse, contents: [UInt8](repeating: 0, count: Int(sparse.chunk.length)))
        }
        let target = Chunk(name: ChunkName(writer: 1, number: 99), length: 10, check: .zero)
        let command = try #require(draft.commands(naming: target, placement: 0).first)
        self.bucket.write(try #require(self.bucket.source("film")), to: .handle(Bucket.handle(1)))
        #expect(self.bucket.enter(command) == .refused(.changed))
        self.bucket.enter(.discard(Bucket.handle(1)))
        #expect(self.bucket.enter(command) == .done)
    }

    private static let keys = ["a", "b", "c"]

    private static func step(in bucket: Bucket, _ draw: inout Random) {
        let (key, other) = (Self.keys[Int(draw.below(3))], Self.keys[Int(draw.below(3))])
        let (count, offset) = ([1, 5, 20, 70][Int(draw.below(4))], draw.below(3) * draw.below(6 << 20))
        let (handle, label) = (Bucket.handle(draw.below(3)), "s\(draw.below(2))")
        switch draw.below(12) {
        case 0, 1: bucket.put(key, chunks: count)
        case 2: bucket.enter(.remove([bytes(key)], .none))
        case 3: bucket.source(key, from: offset).map { bucket.write($0, to: .object(key: bytes(other), .none)) }
        case 4: bucket.source(key, from: offset).map { bucket.write($0, to: .handle(handle)) }
        case 5: bucket.enter(.discard(handle))
        case 6: _ = bucket.file(key).map { bucket.enter(.rename(key: bytes(key), number: $0.number, to: bytes(other))) }
        case 7: bucket.patch(key) { $0.truncation = offset }
        case 8:
            bucket.patch(key) {
                $0.data = .chunks(bucket.newChunks(1), placement: 0)
                $0.writes = [FilePatch.Write(at: offset, from: 0, length: UInt64(Bucket.chunkBytes))]
            }
        case 9: bucket.enter(draw.chance(1, in: 2) ? .snapshot(label: label) : .dropSnapshot(label: label))
        case 10: bucket.patch(key) { $0.changed = offset }
        default:
            let parts = [.chunks(bucket.newChunks(5), placement: 0), bucket.source(key) ?? .bytes([1])]
            bucket.enter(bucket.upload(other, parts: parts))
        }
    }

    /// The version before copies every extent, and frees it at once.
    @Test(arguments: UInt64(0)..<4) func countedListsShowWhatCopiesShow(seed: UInt64) throws {
        let (copying, counting) = (Bucket(version: Self.counting - 1), Bucket(version: Self.counting - 1))
        var draw = Random(seed: seed)
        for step in 0..<200 {
            if step == 20 { counting.version = Self.counting }
            if step % 50 == 49 { counting.machine = try FilesMachine.restored(counting.machine.wholeCheckpoint()) }
            var same = draw
            Self.step(in: copying, &same)
            Self.step(in: counting, &draw)
            let seen = [copying, counting].map { bucket in
                bucket.drain()
                let trees = [0] + bucket.snapshots.map(\.number)
                return trees.flatMap { tree in Self.keys.map { bucket.read($0, in: tree) } }
                    + (0..<3).map { bucket.read(handle: $0) }
            }
            try #require(seen[0] == seen[1], "step \(step)")
            try #require(Set(counting.machine.named).isSuperset(of: copying.machine.named), "step \(step)")
        }
        for snapshot in counting.snapshots { counting.enter(.dropSnapshot(label: snapshot.label)) }
        counting.enter(.remove(Self.keys.map(bytes), .none))
        counting.machine.claim(1, run: 2)
        counting.drain()
        #expect(counting.machine.chunkBytes == 0)
    }
}
