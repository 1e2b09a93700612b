import Cache
import Replication
import Testing

/// Short requests that name one long value many times.
@Suite struct AmplificationTests {
    private let cache = ServedCache()

    private func run(_ script: String) -> String {
        self.cache.stateLimit = .max
        let start = """
            local R, long = redis.call, ('x'):rep(1e6)
            local function times(word) local t = {} for i = 1, 70 do t[i] = word end return unpack(t) end

            """
        return String(self.cache.meter(ServedCache.command("eval", start + script, "0")).reply.prefix(200))
    }

    @Test(arguments: [
        "'sort', 'l', 'get', 's*'", "'sort', 'l', 'get', 's*', 'store', 'l'", "'sort', 'l', 'by', 's*', 'alpha'",
        "'xclaim', 'x', 'g', 'c', 0, times('1-0')", "'xpending', 'x', 'g', '-', '+', 99",
        "'xinfo', 'stream', 'x', 'full', 'count', 0",
    ])
    func tooMuchIsRefused(call: String) {
        let fill = """
            R('set', 's1', long) R('rpush', 'l', times(1))
            for i = 1, 70 do R('xadd', 'x', i, 'f', i == 1 and long or 'v') end
            R('xgroup', 'create', 'x', 'g', 0) R('xreadgroup', 'group', 'g', long, 'streams', 'x', '>')
            """
        #expect(self.run(fill) == "_\r\n")
        #expect(self.run("return R(\(call))").contains("more than 64 MiB"))
        #expect(self.run("return #R('lindex', 'l', 0) + #R('xpending', 'x', 'g', '-', '+', 1, 'c')") == ":1\r\n")
    }

    @Test func aScriptPaysForTheMemoryOfItsMessages() throws {
        #expect(self.run("R('publish', 'c', long)") == "_\r\n")
        #expect(try #require(self.cache.work) * 300 > PausedScript.mostMilliseconds * 1_000_000)
    }

    @Test(arguments: [("'or'", 1), ("'and'", 1), ("'xor'", 0)])
    func bitopReadsAValueTwiceAtMost(operation: String, bit: Int) throws {
        _ = self.run("R('setbit', 's', 4e6, 1)")
        #expect(self.run("R('bitop', \(operation), 'd', times('s')) return R('getbit', 'd', 4e6)") == ":\(bit)\r\n")
        let many = try #require(self.cache.work)
        _ = self.run("R('bitop', \(operation), 'e', 's', 's')")
        let two = try #require(self.cache.work)
        #expect(many - two < 500_000)
    }
}
