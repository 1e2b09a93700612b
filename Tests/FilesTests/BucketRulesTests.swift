import Files
import Replication
import Testing

@Suite struct BucketRulesTests {
    let machine = FilesMachine.fresh()

    private static let commands: [FilesCommand] = [
        .configure(.versioning, Versioning.enabled.encoded), .configure(.policy, nil),
        .configure(.lifecycle, Lifecycle(rules: [Lifecycle.Rule()]).encoded),
        .removeVersions([ObjectName(bytes("a"), version: .null)], .none), .close,
        .amend(key: bytes("a"), number: 2, from: [], to: [1]),
    ]

    @Test func entriesOfEarlierVersionsKnowNoneOfTheCommands() {
        self.machine.upload("a")
        let before = self.machine.wholeCheckpoint()
        for command in Self.commands { #expect(self.machine.send(command, version: 6) == .refused(.malformed)) }
        #expect(self.machine.wholeCheckpoint() == before)
    }

    @Test func damagedCommandsAndQueriesGetAReply() throws {
        var random = Random(seed: 1)
        let queries: [FilesQuery] = [
            .withAccess(.version(key: [97], .null, .last(1), limit: 1)),
            .versions(.init(after: [97], limit: 2), after: .null),
        ]
        let samples = Self.commands.map(\.encoded) + queries.map(\.encoded)
        for round in 0..<4000 {
            if round % 200 == 0 { self.machine.upload("a") }
            var sample = samples[round % samples.count]
            sample[Int(random.below(UInt64(sample.count)))] = UInt8(random.below(round % 3 == 0 ? 256 : 3))
            for handle in [self.machine.apply, self.machine.read] {
                var call = Call(index: 1, time: WallTime(nanoseconds: 0), random: 0)
                _ = sample.withUnsafeBytes { handle($0, &call) }
                _ = try FilesReply(call.reply)
            }
        }
        #expect(self.machine.ask(.withAccess(.withAccess(.usage))) == .refused(.malformed))
    }

    @Test func aSweepHeedsWritesAndRulesThatComeBetweenItsSteps() throws {
        for number in 1000..<1600 { self.machine.upload("\(number)") }
        self.machine.setRule { $0.days = 1 }
        self.machine.idle(from: 2 * day - 100)
        #expect(self.machine.keys().count == 600)
        self.machine.idle(from: 2 * day, entries: 1)
        self.machine.upload("1599", at: 2 * day)
        let left = self.machine.keys()
        #expect((300..<600).contains(left.count))

        let restarted = try FilesMachine.restored(self.machine.wholeCheckpoint())
        restarted.idle(from: 2 * day + 1)
        #expect(restarted.keys() == ["1599"])
        self.machine.setRule(at: 2 * day) { $0.days = 30 }
        self.machine.idle(from: 2 * day + 1)
        #expect(self.machine.keys() == left)
    }

    @Test func everyTermOfAFilterMustHold() {
        let tags = "x-amz-tagging:a=1&b=2\n"
        for (key, text) in [("t/gone", "xx"), ("other", "xx"), ("t/small", "x"), ("t/large", "xxx")] {
            self.machine.upload(key, text, metadata: tags)
        }
        self.machine.upload("t/tag", "xx", metadata: "x-amz-tagging:b=22\n")
        self.machine.setRule {
            ($0.prefix, $0.tags, $0.largerThan, $0.smallerThan, $0.date) = (bytes("t/"), [bytes("b=2")], 1, 3, 0)
        }
        self.machine.idle(from: 1)
        #expect(self.machine.keys() == ["other", "t/large", "t/small", "t/tag"])
    }

    @Test func oldUploadsAreAbortedUnlessTheyBelongToAMount() {
        let ofMount = MountRequest.uploadPrefix + bytes("host")
        for (key, time) in [(bytes("old"), 1), (ofMount, 1), (bytes("new"), day)] {
            self.machine.run(.beginUpload(key: key, metadata: []), at: time)
        }
        self.machine.setRule { $0.uploadDays = 1 }
        self.machine.idle(from: 2 * day)
        let reply = self.machine.ask(.uploads(prefix: [], afterKey: [], afterUpload: 0, limit: 9))
        let keys: [[UInt8]] = if case .uploads(let uploads, _) = reply { uploads.map(\.key) } else { [] }
        #expect(keys == [ofMount, bytes("new")])
    }

    @Test func restoredRulesAreDisabled() {
        var rule = Lifecycle.Rule()
        rule.days = 1
        self.machine.upload("a")
        #expect(
            self.machine.run(.restoring(setting: BucketSetting.lifecycle.name, Lifecycle(rules: [rule]).encoded))
                == .done)
        self.machine.idle(from: 9 * day)
        #expect(self.machine.keys() == ["a"])
    }

    @Test func aMountLeavesOneVersionOfEachSeriesOfCommits() {
        self.machine.setVersioning(.enabled)
        guard case .session(let id) = self.machine.run(.openSession(nonce: 1)) else {
            Issue.record("no session")
            return
        }
        var session = MountSession(id)
        for opening in UInt64(1)...2 {
            var tag = EntityTag(md5: Hash128(low: 9, high: opening << 40), parts: EntityTag.mountParts)
            for sync in 1...3 {
                tag = tag.nextInSeries
                let write = FilesCommand.write(
                    .bytes(bytes("\(opening).\(sync)")), to: .object(key: [1], .none), tag, metadata: [])
                self.machine.run(.numbered(session.begin(), write))
            }
        }
        #expect(self.machine.allVersions().map(self.machine.text(of:)) == ["2.3", "1.3"])
    }

    @Test func aLostChunkIsTracedToItsNoncurrentVersion() throws {
        let name = ChunkName(writer: try #require(self.machine.claim(1, run: 1)), number: 1)
        let source = ContentSource.chunks([Chunk(name: name, length: 5, check: .zero)], placement: 0)
        self.machine.run(.write(source, to: .object(key: bytes("a"), .none), .none, metadata: []))
        self.machine.setVersioning(.enabled)
        self.machine.upload("a")
        let reply = self.machine.ask(.owners(of: [name], from: ContentPosition(), limit: 100))
        let keys: [[UInt8]] = if case .owners(let parts, _) = reply { parts.map(\.key) } else { [] }
        #expect(keys == [bytes("a?versionId=null")])
        self.machine.run(.removeVersions([ObjectName(bytes("a"), version: .null)], .none))
        #expect(self.machine.named == [])
    }

    @Test func deleteMarkersCountAgainstTheQuota() throws {
        func grows(_ command: FilesCommand) throws -> Bool {
            try command.encoded.withUnsafeBytes { try self.machine.growth(by: $0) > 0 }
        }
        #expect(try !grows(.remove([[1]], .none)))
        self.machine.setVersioning(.enabled)
        #expect(try grows(.remove([[1]], .none)))
        #expect(try !grows(.removeVersions([ObjectName([1], version: .null)], .none)))
    }

    @Test func aChangeOfStaleMetadataIsRefused() {
        self.machine.upload("a", metadata: "public")
        let number = self.machine.allVersions()[0].file.number
        self.machine.run(.amend(key: bytes("a"), number: number, from: bytes("public"), to: []))
        let late = FilesCommand.amend(
            key: bytes("a"), number: number, from: bytes("public"), to: bytes("public, tagged"))
        #expect(self.machine.run(late) == .refused(.conditionFailed))
    }

    @Test func aWriteEitherKeepsABucketOpenOrIsRefused() {
        self.machine.upload("a")
        #expect(self.machine.run(.close) == .refused(.notEmpty))
        self.machine.run(.remove([bytes("a")], .none))
        #expect(self.machine.run(.close) == .done)
        #expect(self.machine.upload("a") == .refused(.closed))
    }
}
