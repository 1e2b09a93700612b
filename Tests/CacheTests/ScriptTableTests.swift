import Cache
import Replication
import Testing

extension CacheMachine {
    @discardableResult
    fileprivate func load(_ number: Int, version: UInt16 = 9) -> String {
        self.enter(.script, ["load", "return \(number)"].map(bytes), version: version)
    }

    fileprivate func evaluate(_ numbers: Range<Int>) {
        for number in numbers {
            #expect(self.enter(.eval, ["return \(number)", "0"].map(bytes), version: 9) == ":\(number)\r\n")
        }
    }

    fileprivate static func name(_ number: Int) -> [UInt8] { bulks(bytes(CacheMachine.small().load(number)))[0] }

    fileprivate func known(_ numbers: Int...) -> [Int] {
        numbers.filter { self.enter(.script, [bytes("exists"), Self.name($0)], version: 9) == "*1\r\n:1\r\n" }
    }
}

@Suite struct ScriptTableTests {
    private let cache = CacheMachine.small()

    @Test func theLeastRecentlyUsedScriptOfEvalGivesWay() throws {
        self.cache.load(-1)
        self.cache.evaluate(-1..<500)
        self.cache.load(0)
        self.cache.evaluate(1..<2)
        #expect(self.cache.enter(.evalsha, [CacheMachine.name(2), bytes("0")], version: 9) == ":2\r\n")
        let restored = try CacheMachine.restored(self.cache.wholeCheckpoint())
        for replica in [self.cache, restored] {
            replica.evaluate(500..<503)
            #expect(replica.known(-1, 0, 1, 2, 3, 4, 5, 502) == [-1, 0, 1, 2, 5, 502])
            replica.evaluate(503..<1003)
            #expect(replica.known(-1, 0, 1, 2, 502, 503) == [-1, 0, 503] && replica.scriptCount == 502)
        }
        #expect(restored.wholeCheckpoint().hashValue == self.cache.wholeCheckpoint().hashValue)
    }

    @Test func loadingFailsAtALimitThatEarlierScriptsDoNotCountAgainst() {
        for number in 0...10_000 { self.cache.load(number, version: 8) }
        #expect(self.cache.known(9999, 10_000) == [9999])
        #expect((9990..<20_000).allSatisfy { self.cache.load($0).hasPrefix("$40") })
        self.cache.evaluate(20_000..<20_501)
        for number in [20_000, 20_500] { #expect(self.cache.load(number).hasPrefix("-ERR 10000 scripts are loaded")) }
        for number in [0, 10_000] { #expect(self.cache.load(number).hasPrefix("$40")) }
        #expect(self.cache.known(0, 10_000, 20_000, 20_500) == [0, 10_000, 20_500] && self.cache.scriptCount == 20_500)
        self.cache.enter(.script, "flush")
        #expect(self.cache.load(20_000).hasPrefix("$40") && self.cache.scriptCount == 1)
    }

    @Test func theListsOfNamesAreNeitherScriptsNorExported() throws {
        self.cache.load(0)
        self.cache.evaluate(1..<2)
        #expect(self.cache.enter(.script, "exists", "loaded", "evaluated") == "*2\r\n:0\r\n:0\r\n")
        #expect(self.cache.ask("evalsha_ro", "loaded", "0").hasPrefix("-NOSCRIPT"))
        let files = try [self.cache, .small()].map { cache in
            cache.write("set", "k", "v", index: 9)
            var writer = RedisFileWriter()
            return try cache.wholeCheckpoint().withUnsafeBytes { try writer.take($0) } + writer.end()
        }
        #expect(files[0] == files[1])
    }
}
