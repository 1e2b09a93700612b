import Files
import Replication
import Testing

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

func claiming(_ node: UInt32, run: UInt64) -> FilesCommand {
    .claim(MemberID(node: NodeID(node), incarnation: Incarnation(high: 0, low: 7)), run: run, address: "h:1")
}

extension FilesMachine {
    static func fresh() -> FilesMachine { FilesMachine(hashKey: HashKey(ClusterID(high: 3, low: 4))) }

    @discardableResult
    func send(_ command: FilesCommand, at seconds: UInt64 = 1, version: UInt16 = 3) -> FilesReply {
        var call = Call(index: 1, time: WallTime(nanoseconds: .seconds(seconds)), random: 0)
        call.version = version
        _ = command.encoded.withUnsafeBytes { self.apply($0, &call) }
        return try! FilesReply(call.reply)
    }

    /// As an entry of its own.
    @discardableResult
    func enter(_ command: FilesCommand) -> FilesReply {
        let reply = self.send(command)
        var call = Call(index: 1, time: WallTime(nanoseconds: .seconds(1)), random: 0)
        self.advance(&call)
        return reply
    }

    func ask(_ query: FilesQuery) -> FilesReply {
        var call = Call(index: 1, time: WallTime(nanoseconds: 0), random: 0)
        _ = query.encoded.withUnsafeBytes { self.read($0, &call) }
        return try! FilesReply(call.reply)
    }

    @discardableResult
    func put(_ key: [UInt8], _ contents: [UInt8], _ condition: Condition = .none, tag: UInt64 = 1) -> FilesReply {
        self.send(
            .write(
                .bytes(contents), to: .object(key: key, condition), EntityTag(md5: Hash128(low: tag, high: 0)),
                metadata: []))
    }

    /// - Parameter chunks: what lies beside the log.
    func contents(
        _ key: [UInt8], in snapshot: UInt64 = 0, _ range: FileRange = .all, _ chunks: [ChunkName: [UInt8]] = [:]
    ) -> [UInt8]? {
        guard case .object(_, _, _, let pieces) = self.ask(.object(key: key, snapshot: snapshot, range, limit: .max))
        else { return nil }
        return pieces.flatMap { piece in
            switch piece {
            case .bytes(let bytes): bytes
            case .packed(let piece): Array(chunks[piece.chunk.name]![piece.range])
            case .chunk(let chunk, let start, let length): Array(chunks[chunk.name]![Int(start)..<Int(start + length)])
            }
        }
    }

    /// The number that the run writes chunks under.
    @discardableResult
    func claim(_ node: UInt32, run: UInt64) -> UInt32? {
        guard case .claimed(let writer) = self.send(claiming(node, run: run)) else { return nil }
        return writer
    }

    var named: [ChunkName] {
        guard case .chunks(let page) = self.ask(.chunks(after: 0, limit: 4096)) else { return [] }
        return page.named.map(\.name)
    }

    func wholeCheckpoint(maxBytes: Int = 1000) -> [[UInt8]] {
        self.beginCheckpoint()
        var blocks: [[UInt8]] = []
        while true {
            let block = self.nextBlock(maxBytes: maxBytes)
            if !block.bytes.isEmpty || block.isLast { blocks.append(block.bytes) }
            if block.isLast { return blocks }
        }
    }

    static func restored(_ blocks: [[UInt8]]) throws -> FilesMachine {
        let machine = FilesMachine.fresh()
        for (at, block) in blocks.enumerated() {
            try block.withUnsafeBytes { try machine.restore($0, isLast: at == blocks.count - 1) }
        }
        return machine
    }

    func keys(_ listing: FilesQuery.Listing = .init()) -> [String] {
        guard case .page(let page) = self.ask(.list(listing)) else { return [] }
        return page.items.map {
            switch $0 {
            case .object(let key, _): String(decoding: key, as: UTF8.self)
            case .commonPrefix(let prefix): String(decoding: prefix, as: UTF8.self) + "..."
            }
        }
    }
}

@Suite struct FilesMachineTests {
    @Test func aFileAndADirectoryMayHaveOneName() {
        let machine = FilesMachine.fresh()
        for key in ["foo/bar", "foo", "foo/", "a0", "a/b", "a-b", "//", "/", "..", "a/../b"] {
            machine.put(bytes(key), bytes(key))
        }
        #expect(machine.keys() == ["..", "/", "//", "a-b", "a/../b", "a/b", "a0", "foo", "foo/", "foo/bar"])
        #expect(machine.contents(bytes("foo/")) == bytes("foo/"))
        #expect(machine.keys(.init(delimiter: bytes("/"))) == ["..", "/...", "a-b", "a/...", "a0", "foo", "foo/..."])
        #expect(
            machine.send(.remove([bytes("foo"), bytes("foo/"), bytes("none")], .none)) == .removed([nil, nil, nil]))
        #expect(machine.contents(bytes("foo/bar")) == bytes("foo/bar"))
        #expect(machine.contents(bytes("foo")) == nil)
        #expect(machine.contents(bytes("foo/")) == nil)
    }

    /// Whatever is done to objects, they are there as a dictionary would have them, in order, and nothing else is.
    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func doesWhatADictionaryDoes(seed: UInt64) throws {
        var random = Random(seed: seed)
        var machine = FilesMachine.fresh()
        var model: [[UInt8]: [UInt8]] = [:]
        let writer = machine.claim(1, run: 5)!
        var numbers = ChunkNumbers()
        var chunks: [ChunkName: [UInt8]] = [:]
        let letters = bytes("ab/-0\u{0}")
        func key() -> [UInt8] { (0...random.below(6)).map { _ in letters[Int(random.below(UInt64(letters.count)))] } }
        for step in 0..<3000 {
            let name = key()
            switch random.below(8) {
            case 0...2:
                let contents = (0..<random.below(100)).map { _ in UInt8(random.below(256)) }
                machine.put(name, contents)
                model[name] = contents
            case 3:
                var contents: [UInt8] = []
                let new = (0...random.below(5)).map { _ in
                    let piece = (0...random.below(9)).map { _ in UInt8(random.below(256)) }
                    contents += piece
                    let name = ChunkName(writer: writer, number: numbers.next()!)
                    chunks[name] = piece
                    return Chunk(name: name, length: UInt32(piece.count), check: .zero)
                }
                _ = machine.send(.write(.chunks(new, placement: 0), to: .object(key: name, .none), .none, metadata: []))
                model[name] = contents
            case 4:
                let source = key()
                guard case .object(let file, _, _, _) = machine.ask(.object(key: source, .all, limit: 0)), file.size > 0
                else { continue }
                let offset = random.below(file.size)
                let length = random.below(file.size - offset + 1)
                let part = ContentSource.file(key: source, number: file.number, offset: offset, length: length)
                _ = machine.send(.write(part, to: .object(key: name, .none), .none, metadata: []))
                model[name] = Array(model[source]![Int(offset)..<Int(offset + length)])
            default:
                #expect(machine.send(.remove([name], .none)) == .removed([nil]))
                model[name] = nil
            }
            if step % 500 == 0 {
                let blocks = machine.wholeCheckpoint()
                machine = try FilesMachine.restored(blocks)
                #expect(machine.wholeCheckpoint() == blocks, "seed \(seed)")
            }
            if step % 50 == 0 { Self.compareListings(machine, model, &random, seed: seed) }
        }
        for (name, contents) in model {
            #expect(machine.contents(name, .all, chunks) == contents, "seed \(seed)")
            guard !contents.isEmpty else { continue }
            let first = random.below(UInt64(contents.count))
            #expect(
                machine.contents(name, .from(first, last: first + 7), chunks)
                    == Array(contents[Int(first)...].prefix(8)))
            #expect(machine.contents(name, .last(first + 1), chunks) == Array(contents.suffix(Int(first) + 1)))
        }
        #expect(
            machine.ask(.usage)
                == .usage(
                    files: UInt64(model.count), bytes: UInt64(model.reduce(0) { $0 + $1.value.count }),
                    created: WallTime(nanoseconds: 0)))
        _ = machine.send(.remove(Array(model.keys), .none))
        // What is left is the header, the run that claimed, and the end of the map.
        #expect(machine.wholeCheckpoint(maxBytes: 1 << 20)[0].count == 60 + 6 + 5 + 35 + 6, "seed \(seed)")
    }

    private static func compareListings(
        _ machine: FilesMachine, _ model: [[UInt8]: [UInt8]], _ random: inout Random, seed: UInt64
    ) {
        let letters = bytes("ab/")
        func word(_ most: UInt64) -> [UInt8] { (0..<random.below(most + 1)).map { _ in letters[Int(random.below(3))] } }
        var listing = FilesQuery.Listing(
            prefix: word(2), delimiter: word(1), after: word(3), limit: 1 + UInt32(random.below(9)))
        var expected: [String] = []
        for key in model.keys.sorted(by: { $0.lexicographicallyPrecedes($1) })
        where key.starts(with: listing.prefix) && listing.after.lexicographicallyPrecedes(key) {
            var shown = String(decoding: key, as: UTF8.self)
            if let delimiter = listing.delimiter.first, let end = key[listing.prefix.count...].firstIndex(of: delimiter)
            {
                let common = Array(key[...end])
                if common == listing.after { continue }
                shown = String(decoding: common, as: UTF8.self) + "..."
            }
            if expected.last != shown { expected.append(shown) }
        }
        var found: [String] = []
        while case .page(let page) = machine.ask(.list(listing)) {
            found += machine.keys(listing)
            guard let next = page.next else { break }
            listing.after = next
        }
        #expect(found == expected, "seed \(seed), \(listing)")
    }

    @Test func conditionsAreDecidedWhenTheWriteTakesEffect() {
        let machine = FilesMachine.fresh()
        let key = bytes("a/b")
        let tag = EntityTag(md5: Hash128(low: 7, high: 0))
        #expect(machine.put(key, [1], .present) == .refused(.noSuchKey))
        #expect(machine.put(key, [1], .tag(tag)) == .refused(.noSuchKey))
        #expect(machine.keys().isEmpty)
        _ = machine.put(key, [1], .absent, tag: 7)
        #expect(machine.put(key, [2], .absent) == .refused(.conditionFailed))
        #expect(machine.put(key, [2], .tag(.none)) == .refused(.conditionFailed))
        #expect(machine.contents(key) == [1])
        _ = machine.put(key, [3], .tag(tag), tag: 8)
        #expect(machine.contents(key) == [3])
        #expect(machine.send(.remove([key], .tag(tag))) == .removed([.conditionFailed]))
        #expect(machine.send(.remove([key], .present)) == .removed([nil]))
    }

    /// A server that died leaves nothing behind once it is back; one that is over writes nothing more.
    @Test func whatAnEarlierRunHeldIsGivenUp() {
        let machine = FilesMachine.fresh()
        let empty = machine.wholeCheckpoint()
        machine.put([1], [5])
        guard case .object(let file, _, _, _) = machine.ask(.object(key: [1], .all, limit: 0)) else {
            Issue.record("no object")
            return
        }
        let source = ContentSource.file(key: [1], number: file.number, offset: 0, length: 1)
        func hold(_ number: UInt64, run: UInt64) -> FilesReply {
            let handle = Handle(node: 2, run: run, number: number)
            return machine.send(.write(source, to: .handle(handle), .none, metadata: []))
        }
        #expect(hold(1, run: 1) == .refused(.notHeld))
        let writer = machine.claim(2, run: 1)!
        #expect(machine.claim(2, run: 1) == writer)
        let chunk = Chunk(name: ChunkName(writer: writer, number: 3), length: 1, check: .zero)
        func name(_ chunk: Chunk) -> FilesReply {
            machine.send(.write(.chunks([chunk], placement: 0), to: .object(key: [1], .none), .none, metadata: []))
        }
        guard case .written = hold(1, run: 1) else {
            Issue.record("not held")
            return
        }
        #expect(machine.claim(2, run: 2) == writer + 1)
        #expect(hold(2, run: 1) == .refused(.notHeld))
        #expect(name(chunk) == .refused(.notHeld))
        #expect(machine.claim(2, run: 1) == nil)
        machine.send(.remove([[1]], .none))
        #expect(machine.keys().isEmpty)
        #expect(machine.wholeCheckpoint().joined().count == empty.joined().count + 6 + 5 + 35)
    }

    /// A chunk is named once; and not at all once its writer has given it up, as its holders may have let go of it.
    @Test func aChunkIsNamedOnce() {
        let machine = FilesMachine.fresh()
        let writer = machine.claim(1, run: 1)!
        func name(_ numbers: UInt32..., writer: UInt32 = writer, length: UInt32 = 1, at key: [UInt8] = [1])
            -> FilesReply
        {
            let chunks = numbers.map {
                Chunk(name: ChunkName(writer: writer, number: $0), length: length, check: .zero)
            }
            return machine.send(
                .write(.chunks(chunks, placement: 0), to: .object(key: key, .none), .none, metadata: []))
        }
        guard case .written = name(5, 3) else {
            Issue.record("not written")
            return
        }
        #expect(name(3) == .refused(.notHeld))
        #expect(name(7, 7) == .refused(.malformed))
        #expect(name(7, length: 0) == .refused(.malformed))
        #expect(name(7, length: .max) == .refused(.malformed))
        #expect(name(7, writer: 9) == .refused(.notHeld))
        _ = machine.send(.settle(node: 1, writer: writer, below: 7))
        #expect(name(6) == .refused(.notHeld))
        #expect(machine.named.map(\.number) == [3, 5])
        machine.put([1], [])
        #expect(machine.named.isEmpty)
        #expect(name(5) == .refused(.notHeld))
    }

    /// Piece by piece, however many pieces an object has.
    @Test func objectsAreFoundByTheirContents() {
        let machine = FilesMachine.fresh()
        let writer = machine.claim(1, run: 1)!
        let chunks = (0..<60).map {
            Chunk(name: ChunkName(writer: writer, number: UInt32($0)), length: 7, check: .zero)
        }
        for (key, part) in [("a/long", 0..<40), ("b", 40..<41), ("c", 41..<60)] {
            _ = machine.send(
                .write(
                    .chunks(Array(chunks[part]), placement: 0), to: .object(key: bytes(key), .none), .none, metadata: []
                ))
        }
        for key in 0..<20 { machine.put(bytes("small \(key)"), [1]) }
        func owners(_ numbers: Int...) -> [String] {
            var (keys, next, steps) = ([String](), ContentPosition?.some(ContentPosition()), 0)
            while let position = next, steps < 100 {
                let names = numbers.map { chunks[$0].name }
                guard case .owners(let found, let after) = machine.ask(.owners(of: names, from: position, limit: 0))
                else { break }
                keys += found.map { "\(String(decoding: $0.key, as: UTF8.self)) \($0.offset)" }
                #expect(found.allSatisfy { $0.length == 7 })
                (next, steps) = (after, steps + 1)
            }
            #expect(next == nil && steps > 3)
            return keys
        }
        #expect(owners(39) == ["a/long 273"])
        #expect(owners(0, 1, 38, 40) == ["a/long 0", "a/long 7", "a/long 266", "b 0"])
        #expect(owners(59, 41) == ["c 0", "c 126"])
        #expect(owners() == [])
    }

    /// A reader that holds a file reads on after others have replaced it.
    @Test func aHandleKeepsContents() {
        let machine = FilesMachine.fresh()
        let key = bytes("film")
        machine.claim(1, run: 1)
        machine.put(key, [1, 2, 3])
        guard case .object(let file, _, _, _) = machine.ask(.object(key: key, .all, limit: 0)) else {
            Issue.record("no object")
            return
        }
        let handle = Handle(node: 1, run: 1, number: 1)
        let source = ContentSource.file(key: key, number: file.number, offset: 1, length: 2)
        _ = machine.send(.write(source, to: .handle(handle), file.tag, metadata: []))
        machine.put(key, [4])
        #expect(machine.ask(.handle(handle, offset: 0, limit: 10)) == .pieces([.bytes([2, 3])]))
        #expect(
            machine.send(.write(source, to: .object(key: [1], .none), file.tag, metadata: [])) == .refused(.changed))
        _ = machine.send(.discard(handle))
        #expect(machine.ask(.handle(handle, offset: 0, limit: 10)) == .refused(.notHeld))
    }

    @Test func uploadsInParts() {
        let machine = FilesMachine.fresh()
        let key = bytes("big\u{0}one")
        let size = Int(FilesMachine.minPartSize)
        func tag(_ number: UInt64) -> EntityTag { EntityTag(md5: Hash128(low: number, high: 0)) }
        guard case .begun(let upload) = machine.send(.beginUpload(key: key, metadata: [9])) else {
            Issue.record("not begun")
            return
        }
        func part(_ number: UInt16, _ contents: [UInt8], tagged: UInt64) -> FilesReply {
            machine.send(
                .write(.bytes(contents), to: .part(upload: upload, key: key, number: number), tag(tagged), metadata: [])
            )
        }
        func complete(_ parts: [(UInt16, UInt64)], upload: UInt64 = upload) -> FilesReply {
            machine.send(
                .completeUpload(
                    upload, key: key, parts: parts.map { .init(number: $0.0, tag: tag($0.1)) },
                    EntityTag(md5: .zero, parts: UInt32(parts.count)), metadata: [9], .none))
        }
        _ = part(3, [3, 3], tagged: 3)
        _ = part(1, [UInt8](repeating: 0, count: 10), tagged: 1)
        #expect(part(10_001, [3], tagged: 3) == .refused(.invalidPart))
        #expect(complete([(1, 1), (3, 3)]) == .refused(.partTooSmall))
        _ = part(1, [UInt8](repeating: 1, count: size), tagged: 11)
        _ = part(7, [7], tagged: 7)
        #expect(complete([(1, 1), (3, 3)]) == .refused(.invalidPart))
        #expect(complete([(3, 3), (1, 11)]) == .refused(.invalidPart))
        #expect(complete([(1, 11), (2, 3)]) == .refused(.invalidPart))
        #expect(complete([]) == .refused(.invalidPart))
        guard
            case .uploads(let uploads, false) = machine.ask(
                .uploads(prefix: bytes("big"), afterKey: [], afterUpload: 0, limit: 5)),
            case .parts(let parts, [9], false) = machine.ask(.parts(upload: upload, key: key, after: 0, limit: 5))
        else {
            Issue.record("not listed")
            return
        }
        #expect(uploads.map(\.key) == [key])
        #expect(parts.map(\.number) == [1, 3, 7])
        guard case .written(let file) = complete([(1, 11), (3, 3)]) else {
            Issue.record("not completed")
            return
        }
        #expect(file.size == UInt64(size) + 2)
        #expect(machine.contents(key) == [UInt8](repeating: 1, count: size) + [3, 3])
        #expect(machine.contents(key, .from(UInt64(size) - 1, last: UInt64(size))) == [1, 3])
        // The second time it says the same; another upload of the key does not.
        #expect(complete([(1, 11), (3, 3)]) == .written(file))
        #expect(complete([(1, 11), (3, 3)], upload: 99) == .refused(.noSuchUpload))
        #expect(part(1, [1], tagged: 1) == .refused(.noSuchUpload))
        _ = machine.send(.remove([key], .none))
        #expect(machine.wholeCheckpoint(maxBytes: 1 << 20).joined().count == 60 + 6)
    }

    /// Bytes of a log or a peer that mean nothing are answered, and change nothing.
    @Test(arguments: 1...2 as ClosedRange<UInt64>)
    func anyBytesGiveAReply(seed: UInt64) {
        var random = Random(seed: seed)
        let machine = FilesMachine.fresh()
        machine.claim(1, run: 1)
        let handle = Handle(node: 1, run: 1, number: 1)
        let commands: [FilesCommand] = [
            claiming(1, run: 1), .settle(node: 1, writer: 1, below: 2), .discard(handle),
            .write(.bytes([1]), to: .object(key: [1, 47, 2], .absent), .none, metadata: [1]),
            .write(
                .chunks([Chunk(name: ChunkName(writer: 1, number: 5), length: 5, check: .zero)], placement: 0),
                to: .part(upload: 2, key: [1], number: 1), .none, metadata: [1]),
            .write(.file(key: [1, 47, 2], number: 3, offset: 0, length: 1), to: .handle(handle), .none, metadata: []),
            .remove([[1], [1, 47, 2]], .none), .beginUpload(key: [1], metadata: []),
            .completeUpload(2, key: [1], parts: [.init(number: 1, tag: .none)], .none, metadata: [], .none),
            .abortUpload(2, key: [1]), .setting(name: [1], value: [2]),
            .describe(key: [1, 47, 2], number: 3, metadata: []),
            .place([MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 2))], version: 3),
            .whole(MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 2)), version: 3),
            .snapshot(label: "a"), .dropSnapshot(label: "a"), .release,
            .write(
                .file(key: [1, 47, 2], snapshot: 9, number: 3, offset: 0, length: 1), to: .object(key: [5], .none),
                .none,
                metadata: []),
        ]
        for command in commands {
            #expect(command.encoded.withUnsafeBytes { try? FilesCommand($0) } == command)
        }
        for _ in 0..<20_000 {
            var bytes = commands[Int(random.below(UInt64(commands.count)))].encoded
            for _ in 0..<random.below(3) { bytes[Int(random.below(UInt64(bytes.count)))] = UInt8(random.below(256)) }
            if random.below(10) == 0 { bytes.removeLast(Int(random.below(UInt64(bytes.count)))) }
            var call = Call(index: 1, time: WallTime(nanoseconds: 0), random: 0)
            _ = bytes.withUnsafeBytes { machine.apply($0, &call) }
            #expect(throws: Never.self) { try FilesReply(call.reply) }
            call.reply = []
            _ = bytes.withUnsafeBytes { machine.read($0, &call) }
            #expect(throws: Never.self) { try FilesReply(call.reply) }
        }
    }
}
