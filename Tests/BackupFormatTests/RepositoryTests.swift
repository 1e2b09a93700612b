import AdminAPI
import BackupFormat
import Testing

@Suite struct RepositoryTests {
    private let store = MemoryStore()
    private var plain: Repository { Repository(self.store, seal: Seal(key: nil)) }

    @Test(arguments: [nil, "key"])
    func everyFlippedByteAndTruncationIsNoticed(key: String?) throws {
        let repository = Repository(self.store, seal: Seal(key: key))
        try repository.save { try $0.write(noise(60)[...], inPiecesOf: 25) }
        for (folder, objects) in self.store.objects {
            for (name, bytes) in objects {
                for at in bytes.indices {
                    var flipped = bytes
                    flipped[at] ^= 1
                    for damaged in [flipped, Array(bytes[..<at])] {
                        self.store.put(damaged, as: name, in: folder)
                        #expect(throws: BackupError.self, "\(name) at \(at)") { try repository.contents() }
                    }
                }
                self.store.put(bytes, as: name, in: folder)
            }
        }
        #expect(try repository.contents() == noise(60))
    }

    @Test func aKeyAcceptsNoPlainBackup() throws {
        try self.plain.save { try $0.write([1]) }
        #expect(throws: BackupError.self) { try Repository(self.store, seal: Seal(key: "key")).contents() }
    }

    @Test func anInsertionStoresOnlyItsNeighborhood() throws {
        var bytes = noise(1 << 20)
        try self.plain.save { try $0.write(bytes[...]) }
        bytes.insert(7, at: 100_000)
        let second = try self.plain.save { writer in
            for start in stride(from: 0, to: bytes.count, by: 999) { try writer.write(bytes[start...].prefix(999)) }
        }
        #expect(second.newBytes < 128 << 10)
        #expect(try self.plain.contents() == bytes)
    }

    @Test func packsTravelInWavesOfBoundedSize() throws {
        let pieces = (0..<96).map { [UInt8](repeating: $0, count: 1 << 20) }
        let manifest = try self.plain.save { for piece in pieces { try $0.write(piece[...], inPiecesOf: piece.count) } }
        #expect(self.store.waves == [1, 4, 4, 4])
        let reader = try SpaceReader(manifest.spaces[0], in: self.plain) { _ in }
        for piece in pieces { #expect(try reader.next()?.last == piece.last) }
        #expect(self.store.waves.suffix(5) == [1, 2, 4, 4, 1])
    }

    @Test func aCorruptManifestKeepsOnlyThePacksThatItMayUse() throws {
        for (at, series) in ["b", "a", "a"].enumerated() {
            try self.plain.save(series: series) { try $0.write([UInt8(at)]) }
        }
        let name = try self.plain.backups()[0]
        let manifest = self.store.objects[.backups]?.updateValue([1], forKey: "\(name)")
        try self.plain.prune("a", by: RetentionPolicy(latest: 1), at: 0)
        #expect(self.store.list(.packs).count == 2)
        self.store.objects[.backups]?["\(name)"] = manifest
        #expect(try self.plain.contents("\(name.id)") == [0])
    }

    @Test func aScheduleGoesOnAfterItsHistoryWasRemoved() throws {
        let id = try self.plain.save { try $0.write([1]) }.id
        try self.plain.remove(HistoryName(series: "a", recoveries: 0), withManual: false, at: 0)
        #expect(try self.plain.backups().isEmpty)
        var status = BackupStatus()
        status.last_written = id
        try self.plain.confirm(isTargetOf: status, HistoryName(series: "a", recoveries: 0))
    }

    @Test func aSiteThatGoesOnAfterARecoveryDoesNotOutrankItsSuccessor() throws {
        let histories = (0...2).map { HistoryName(series: "a", recoveries: $0) }
        try self.plain.claim(histories[1])
        for owner in [histories[1], histories[0]] {
            _ = try BackupWriter.write(
                to: self.plain, series: BackupName.manualSeries, owner: owner, started: 0, nonce: 0
            ) { _ in }
        }
        let names = try self.plain.backups()
        #expect(try histories.map(self.plain.latestBackup) == [names[1], names[0], names[0]])
        #expect(try self.plain.latestBackup() == names[0])
    }

    @Test func aLostPackIsStoredAgain() throws {
        try self.plain.save { try $0.write(noise(30_000)[...], inPiecesOf: 10) }
        self.store.objects[.packs] = [:]
        try self.plain.save { try $0.write(noise(30_000)[...], inPiecesOf: 10) }
        #expect(try self.plain.contents() == noise(30_000))
    }

    @Test func retentionSparesOtherSeriesAndForeignFiles() throws {
        self.store.put([1], as: "notes.txt", in: .packs)
        for (at, series) in ["b", "a", "a", "a"].enumerated() {
            try self.plain.save(series: series) { try $0.write([UInt8(at)]) }
        }
        try self.plain.prune("a", by: RetentionPolicy(latest: 2), at: 0)
        #expect(try self.plain.backups().map { try self.plain.contents("\($0.id)") } == [[0], [2], [3]])
        #expect(self.store.list(.packs).count == 4)
    }

    /// A sweeper chose the parent before the writer's marker appeared, and deletes it afterwards.
    @Test func aWriterKeepsThePiecesOfAParentThatIsDeletedUnderIt() throws {
        try self.plain.save(series: "b") { try $0.write([1]) }
        try self.plain.save { try $0.write(noise(500)[...]) }
        let parent = try self.plain.find(nil)
        try self.plain.save { writer in
            self.store.delete("\(parent)", in: .backups)
            try self.plain.prune("b", by: RetentionPolicy(latest: 1), at: 0)
            try writer.write(noise(500)[...])
        }
        #expect(try self.plain.contents() == noise(500))
    }

    @Test func aKeyFileIsOneLine() throws {
        let key = String(repeating: "0f", count: 16)
        for text in [key, "\u{feff}\(key)\r\n", "\n \(key)\t\n\n"] {
            #expect(try Seal.key(inFile: Array(text.utf8)) == key)
        }
        for bytes in [[], Array("short".utf8), Array("\(key)\n\(key)".utf8), noise(64)] {
            #expect(throws: BackupError.self) { try Seal.key(inFile: bytes) }
        }
    }
}
