import Files
import Replication
import Testing

@Suite final class RelocationTests {
    private static let chunkBytes = 1000
    private var machine = FilesMachine.fresh()
    private var chunks: [ChunkName: [UInt8]] = [:]
    private var files: [String: [UInt8]] = [:]
    private var random = Random(seed: 1)

    init() { self.machine.claim(1, run: 1) }

    private func noise(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(self.random.next() & 0xff) } }

    private func store(_ bytes: [UInt8]) -> Chunk {
        let name = ChunkName(writer: 1, number: UInt32(self.chunks.count))
        self.chunks[name] = bytes
        return Chunk(name: name, length: UInt32(bytes.count), check: .zero)
    }

    private func put(_ key: String, isSmall: Bool = false) {
        let contents = self.noise(Self.chunkBytes)
        self.files[key] = contents
        let source: ContentSource = isSmall ? .bytes(contents) : .chunks([self.store(contents)], placement: 0)
        self.machine.send(.write(source, to: .object(key: bytes(key), .none), .none, metadata: []), version: 8)
    }

    private func file(_ key: String) -> FileDescription {
        let query = FilesQuery.inode(.find(directory: [], name: bytes(key)))
        guard case .entries(let entries, _) = self.machine.ask(query) else { fatalError("no file \(key)") }
        return entries[0].file!
    }

    private func patch(_ key: String, _ change: (inout FilePatch) -> Void) {
        var patch = FilePatch(InodeAddress(self.file(key).status!.inode, key: bytes(key)))
        change(&patch)
        self.machine.send(.leased(MountLease.unfenced, .patch(patch)), version: 8)
    }

    private func truncate(_ key: String, to size: Int) {
        self.patch(key) { $0.truncation = UInt64(size) }
        self.files[key] = Array(self.files[key]!.prefix(size))
    }

    private func overwrite(_ key: String, _ range: Range<Int>) {
        let contents = self.noise(range.count)
        self.patch(key) {
            $0.data = .chunks([self.store(contents)], placement: 0)
            $0.writes = [FilePatch.Write(at: UInt64(range.lowerBound), from: 0, length: UInt64(range.count))]
        }
        self.files[key]!.replaceSubrange(range, with: contents)
    }

    private func findings(isShortOfRoom: Bool = false) -> ChunkSurvey.Findings {
        self.machine.survey.sparseChunks(isShortOfRoom: isShortOfRoom, blockBytes: 4)
    }

    private func plan(isShortOfRoom: Bool = false) -> [FilesCommand] {
        var draft = RelocationDraft()
        for sparse in self.findings(isShortOfRoom: isShortOfRoom).sparse {
            draft.add(sparse, contents: self.chunks[sparse.chunk.name]!)
        }
        return draft.bytes.isEmpty ? [] : draft.commands(naming: self.store(draft.bytes), placement: 0)
    }

    @discardableResult
    private func send(_ commands: [FilesCommand], version: UInt16 = Feature.relocations.version) -> [FilesReply] {
        commands.map { self.machine.send($0, version: version) }
    }

    private func read(_ key: String, in snapshot: UInt64 = 0) -> [UInt8]? {
        let named = Set(self.machine.named)
        return self.machine.contents(bytes(key), in: snapshot, .all, self.chunks.filter { named.contains($0.key) })
    }

    private var areFilesIntact: Bool { self.files.allSatisfy { self.read($0.key) == $0.value } }

    private func putShortenedFiles(_ count: Int = 30) {
        for key in (0..<count).map(String.init) {
            self.put(key)
            self.truncate(key, to: 7)
        }
    }

    @Test func shortenedFilesLetGoOfTheirChunks() throws {
        self.putShortenedFiles()
        let before = self.file("3")
        self.machine = try FilesMachine.restored(self.machine.wholeCheckpoint())
        #expect(self.machine.chunkBytes == 30 * Self.chunkBytes)
        #expect(self.send(self.plan()) == [.done])
        #expect(self.machine.chunkBytes == 30 * 7 && self.areFilesIntact && self.file("3") == before)
        #expect(self.plan().isEmpty)
        self.machine.send(.remove(self.files.keys.map(bytes), .none))
        #expect(self.machine.named.isEmpty && self.machine.chunkBytes == 0)
    }

    @Test func shortenedSmallFilesLetGoOfTheirPacks() {
        for key in (0..<21).map(String.init) { self.put(key, isSmall: true) }
        var draft = PackDraft(packBytes: 10_000)
        for (number, bytes) in self.machine.looseContents(packBytes: 10_000) { draft.add(bytes, as: number) }
        self.send([draft.command(naming: draft.packs.map { self.store($0.bytes) }, placement: 0)])
        #expect(!self.findings().hasCutExtents)
        for key in (1..<20).map(String.init) { self.truncate(key, to: 7) }
        self.send(self.plan())
        #expect(self.machine.chunkBytes == Self.chunkBytes + 19 * 7 && self.areFilesIntact)
    }

    @Test func olderEntriesDoNotRelocate() {
        self.putShortenedFiles()
        #expect(self.send(self.plan(), version: 7) == [.refused(.malformed)])
    }

    @Test func whatChangedSinceTheSurveyStays() {
        self.putShortenedFiles()
        let commands = self.plan()
        self.overwrite("0", 2..<4)
        self.put("1")
        #expect(self.send(commands + commands) == [.done, .refused(.changed)])
        #expect(self.areFilesIntact)
    }

    @Test func aSnapshotKeepsItsBytesAndSharesTheRest() throws {
        self.put("whole")
        self.putShortenedFiles()
        guard case .snapshots(let taken) = self.machine.send(.snapshot(label: "s")) else { fatalError("no snapshot") }
        let old = self.files
        for key in old.keys { self.truncate(key, to: 3) }
        self.send(self.plan())
        #expect(self.machine.chunkBytes == Self.chunkBytes + 30 * 7 && self.areFilesIntact)
        #expect(old.allSatisfy { self.read($0.key, in: taken[0].number) == $0.value })
    }

    @Test func aReaderKeepsItsChunk() {
        self.putShortenedFiles()
        let handle = Handle(node: 1, run: 1, number: 1)
        let source = ContentSource.file(key: bytes("0"), number: self.file("0").number, offset: 0, length: 7)
        self.machine.send(.write(source, to: .handle(handle), .none, metadata: []))
        self.send(self.plan())
        #expect(self.machine.chunkBytes == Self.chunkBytes + 30 * 7)
        self.machine.send(.discard(handle))
        #expect(self.machine.chunkBytes == 30 * 7)
    }

    @Test func manyExtentsTakeSeveralEntries() {
        self.put("source")
        let source = ContentSource.file(key: bytes("source"), number: self.file("source").number, offset: 5, length: 9)
        for key in (0..<1100).map(String.init) {
            self.machine.send(.write(source, to: .object(key: bytes(key), .none), .none, metadata: []))
            self.files[key] = Array(self.files["source"]![5..<14])
        }
        self.truncate("source", to: 7)
        #expect(self.send(self.plan()) == [.done, .done])
        #expect(self.machine.chunkBytes == 14 && self.areFilesIntact)
    }

    @Test func aFullBucketCompactsWhatIsMostlyInUse() {
        for key in (0..<10).map(String.init) {
            self.put(key)
            self.truncate(key, to: 700)
        }
        #expect(self.plan().isEmpty)
        self.send(self.plan(isShortOfRoom: true))
        #expect(self.machine.chunkBytes == 7000 && self.areFilesIntact)
    }

    /// Plans are often stale when they are sent.
    @Test(arguments: UInt64(1)...4) func overwrittenFilesTakeAtMostTwiceTheirSize(seed: UInt64) {
        self.random = Random(seed: seed)
        let keys = ["a", "b", "c"]
        for key in keys { self.put(key) }
        var commands: [FilesCommand] = []
        for round in 0..<300 {
            let start = Int(self.random.next() % 600)
            self.overwrite(keys[round % 3], start..<start + 1 + Int(self.random.next() % 400))
            if round % 20 == 0 { commands = self.plan() }
            if round % 20 == 2 { self.send(commands) }
        }
        self.send(self.plan())
        #expect(self.areFilesIntact && self.machine.chunkBytes <= 2 * 3 * Self.chunkBytes + 64 * 4)
    }

    @Test func onlyWhatCanLeaveWasteCallsForASurvey() {
        var turn = SurveyTurn()
        func decide(at seconds: UInt64, isPacker: Bool = true) -> SurveyTurn.Decision {
            let now = Instant(nanoseconds: .seconds(seconds))
            return turn.decide(self.machine.wear, isShortOfRoom: false, isPacker: isPacker, now: now)
        }
        turn.surveyed(self.machine.wear, isShortOfRoom: false, self.findings(), took: 0)
        for isSmall in [true, false, true] { self.put("a", isSmall: isSmall) }
        #expect(decide(at: 1) == .idle)
        self.truncate("a", to: 7)
        #expect([decide(at: 2), decide(at: 5, isPacker: false), decide(at: 5)] == [.later, .later, .now])
    }
}
