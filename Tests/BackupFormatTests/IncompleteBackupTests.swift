import AdminAPI
import BackupFormat
import Testing

/// Each backup is described by its spaces: `a` is saved whole, `a?` lacks an object, `a!` is missing, and `a0` is empty.
private struct Target {
    let store = MemoryStore()
    var repository: Repository { Repository(self.store, seal: Seal(key: nil)) }

    func add(_ spaces: String, cluster: String? = "x", started: UInt32 = 0) throws {
        let number = try self.repository.backups().count
        _ = try BackupWriter.write(
            to: self.repository, series: BackupName.manualSeries, cluster: cluster, started: started, nonce: 0
        ) { backup in
            for word in spaces.split(separator: " ") {
                let name = String(word.prefix(1))
                if word.last == "!" {
                    backup.addMissing(name, reason: "down")
                    continue
                }
                let definition = SpaceDefinition(name: name, kind: .cache, settings: SpaceSettings())
                try backup.add(definition, progress: { _ in }) { space in
                    if word.last != "0" { try space.write(Array("\(name)\(number)".utf8)[...]) }
                    if word.last == "?" { try space.omit("object") }
                }
            }
        }
    }

    /// Counts from 1, as IDs do.
    func numbers(_ names: [BackupName]) -> [Int] { names.compactMap { Int("\($0.id)".prefix(6)) } }

    func kept(by policy: RetentionPolicy, at now: UInt32 = 0) throws -> [Int] {
        try self.repository.prune(BackupName.manualSeries, by: policy, at: now)
        var verifier = Verifier(self.repository)
        for name in try self.repository.backups() { try verifier.check(self.repository.manifest(of: name)) { _ in } }
        return self.numbers(try self.repository.backups())
    }

    func choice(id: String? = nil, only names: [String] = []) throws -> RestoreChoice {
        try RestoreChoice(from: self.repository, id: id, only: names) { $0.bytes > 0 }
    }
}

@Suite struct RetentionPolicyTests {
    private let target = Target()

    @Test func theLastWholeCopyStaysWhileItsSpaceExists() throws {
        for spaces in ["a b c d", "a b c d", "a b! c", "a b! c?", "a b! c?"] { try self.target.add(spaces) }
        #expect(try self.target.kept(by: RetentionPolicy(latest: 1)) == [2, 3, 5])
        try self.target.add("a c")
        #expect(try self.target.kept(by: RetentionPolicy(latest: 1)) == [6])
    }

    @Test(arguments: [
        (RetentionPolicy(latest: 1, daily: 3), [60, 62, 64]),
        (RetentionPolicy(latest: 1, weekly: 3), [38, 52, 64]),
        (RetentionPolicy(latest: 2, monthly: 12), [2, 60, 63, 64]),
    ])
    func eachPeriodKeepsItsLastBackup(policy: RetentionPolicy, kept: [Int]) throws {
        // Two a day, from Wednesday, 31 January 2024, to Saturday, 2 March.
        for half in UInt32(0)..<64 { try self.target.add("a", started: 1_706_659_200 + half * 43_200) }
        #expect(try self.target.kept(by: policy) == kept)
    }

    @Test func aPeriodPrefersABackupThatLacksNothing() throws {
        for (spaces, day) in [("a b", 1), ("a b!", 1), ("a b", 2)] {
            try self.target.add(spaces, started: UInt32(day) * 86_400)
        }
        #expect(try self.target.kept(by: RetentionPolicy(latest: 1, daily: 2)) == [1, 3])
    }

    @Test func oneClusterDoesNotPushOutAnother() throws {
        for cluster in ["x", "x", "y", "y"] { try self.target.add("a", cluster: cluster) }
        #expect(try self.target.kept(by: RetentionPolicy(latest: 1)) == [2, 4])
    }

    @Test func aMarkKeepsThePacksOfABackupThatIsDeletedUnderIt() throws {
        for _ in 1...2 { try self.target.add("a") }
        let repository = self.target.repository
        let read = try repository.backups()[0]
        let space = try repository.manifest(of: read).spaces[0]
        try repository.place(ReadMark(on: read, at: 0, reader: 1))
        #expect(try self.target.kept(by: RetentionPolicy(latest: 1)) == [1, 2])
        self.target.store.delete("\(read)", in: .backups)
        #expect(try self.target.kept(by: RetentionPolicy(latest: 1)) == [2])
        try repository.verify(space) { _ in }
        _ = try self.target.kept(by: RetentionPolicy(latest: 1), at: ReadMark.lifetimeSeconds)
        #expect([Folder.backups, .packs].map { self.target.store.list($0).count } == [1, 1])
    }

    /// Earlier releases take every name that ends with `manifest` for a whole backup.
    @Test func anIncompleteBackupLooksUnfinishedToEarlierReleases() throws {
        for spaces in ["a b", "a b!"] { try self.target.add(spaces) }
        let names = ["000001-00000000.manual.manifest", "000002-00000000.manual-partial.unfinished.000001-00000000"]
        #expect(self.target.store.list(.backups).keys.sorted() == names)
    }
}

@Suite struct RestoreChoiceTests {
    private let target = Target()

    @Test func eachSpaceComesFromItsLatestWholeCopy() throws {
        try self.target.add("e", cluster: "other")
        for spaces in ["a b c f", "a b c? d?", "a b! c? d? e!"] { try self.target.add(spaces) }
        let choice = try self.target.choice()
        #expect(choice.sources.map(\.space.definition.name) == ["a", "c", "d", "b"])
        #expect(self.target.numbers(choice.sources.map(\.backup)) == [4, 2, 4, 3])
        #expect(choice.gaps.map { $0.prefix(3) } == ["'d'", "'e'"])
        #expect(try self.target.numbers(self.target.choice(only: ["f"]).sources.map(\.backup)) == [2])
    }

    @Test func anIDTakesNothingFromOtherBackups() throws {
        for spaces in ["a b c", "a? b!"] { try self.target.add(spaces) }
        let choice = try self.target.choice(id: "000002-00000000")
        #expect(self.target.numbers(choice.backups) == [2])
        #expect(choice.gaps.count == 2)
        #expect(throws: BackupError.self) { try self.target.choice(id: "000002-00000000", only: ["c"]) }
    }

    @Test(
        arguments: [("x", "x", false), ("x", "y", true), (nil, "y", true), (nil, nil, true)]
            as [(String?, String?, Bool)])
    func anEmptyBackupIsInDoubtIfAnotherClusterMayHaveData(earlier: String?, latest: String?, isInDoubt: Bool) throws {
        try self.target.add("a", cluster: earlier)
        try self.target.add("a0", cluster: latest)
        #expect(((try? self.target.choice()) == nil) == isInDoubt)
        #expect(try self.target.choice(id: "000002-00000000").sources.count == 1)
    }
}
