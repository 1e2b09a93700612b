import Testing

@testable import RedisServer

/// Scripts beside redis-server, reply by reply.
@Suite struct ScriptTests {
    /// Each with keys `a`, `b` and arguments `1`, `two`.
    private static let scripts = [
        "return 1", "return", "return {1,2.9,'a',true,false,{1,nil,3},{ok='fine'}}", "return {KEYS,ARGV}",
        "return 3.99",
        "return -3.99", "return {err='My error'}", "return {err='ERR x\\r\\ny'}", "return {double=3.5}",
        "return redis.call('set',KEYS[1],ARGV[1])", "return redis.call('get',KEYS[1])", "return redis.call('get','no')",
        "return redis.call('incr',KEYS[1])", "redis.call('set',KEYS[2],'x') return redis.call('incr',KEYS[2])",
        "return redis.pcall('incr',KEYS[2])", "return redis.call('foo')", "return redis.call('set','a')",
        "return redis.call()", "return redis.call({})", "return redis.pcall()", "return redis.call('multi')",
        "return redis.call('subscribe','x')", "return redis.call('eval','return 1',0)", "return redis.call('ping')",
        "return redis.call('echo','x')", "return redis.call('set','n',10/3) and redis.call('get','n')",
        "return redis.call('set','n',0.1) and redis.call('get','n')",
        "return redis.call('set','n',1e20) and redis.call('get','n')",
        "return redis.call('mget',KEYS[1],'no',KEYS[2])", "return redis.call('del',KEYS[1],KEYS[2],'n')",
        "return redis.call('set','a','1','px',100000)", "return redis.call('exists','a','b')",
        "return #redis.call('keys','*')",
        "x=1", "return x", "error('x')", "error('x',0)", "error({err='x y'})", "local x = nil; return x.y",
        "\n\nlocal x = nil; return x.y", "x y", "return redis.error_reply('x')", "return redis.error_reply('X y')",
        "return redis.error_reply('-X y')", "return redis.status_reply('X y')", "return redis.status_reply()",
        "return {pcall(function() error('a') end)}", "return redis.pcall('foo').err", "return redis.sha1hex('')",
        "return redis.sha1hex()", "return redis.log()", "return redis.setresp(5)", "return loadstring('return 7')()",
        "redis.setresp(3) return redis.call('get','no')", "redis.setresp(3) return {true,false}",
        "return cjson.encode({1,2,{a=1}})",
        "return cjson.decode('[1,2,{\"a\":[]}]')", "return cjson.decode('{')", "return {1,2,cjson.null}",
        "return {bit.band(7,3),bit.tohex(255),bit.bnot(0),bit.rol(0x12345678,12),bit.bswap(1)}",
        "return {struct.unpack('>I2h',struct.pack('>I2h',513,-2))}", "return struct.pack('<i4!4bI8s',1,2,3,'x')",
        "return cmsgpack.pack({1,-1,200,-200,70000,1.5,0.1,'x',true,{a=1}})",
        "return {cmsgpack.unpack(cmsgpack.pack({1,'x'},3))}",
        "return {cmsgpack.unpack_one(cmsgpack.pack(1,2))}",
        "math.randomseed(5) return {math.random(100),math.random(5,9)}",
        "redis.call('select',3) redis.call('set','there',1) return redis.call('dbsize')",
        "return redis.call('get','there')",
        "return redis.call('publish','nobody','x')", "#!lua flags=no-writes\nreturn redis.call('set','a',1)",
        "#!lua foo\nreturn 1",
        "#!py\nreturn 1", "#!lua flags=foo\nreturn 1", "return type(redis.call('time')[1])",
        "return redis.call('strlen',KEYS[1])",
        "redis.call('zadd','z',1,'a',2.5,'b') return redis.call('zrange','z',0,-1,'withscores')",
        "redis.setresp(3) return redis.call('zrange','z',0,-1,'withscores')", "return redis.call('zpopmin','z',2)",
        "return redis.call('zrangebyscore','z',0,1,'withscores')",
        "redis.call('hset','h','a',1) return redis.call('hgetall','h')",
        "return redis.call('hrandfield','h',1,'withvalues')", "redis.setresp(3) return redis.call('hgetall','h')",
        "redis.call('xadd','s','1-1','a','b') return redis.call('xread','streams','s',0)",
        "redis.setresp(3) return redis.call('xread','streams','s',0).map.s[1]",
        "return redis.call('xread','streams','s',5)",
        "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end",
        "return {string.find('key:12:x','(%a+):(%d+)'),string.match('a.b','()%.()'),(string.gsub('a b','%w','<%0>'))}",
        "return string.gsub('$name','%$(%w+)',{name='x'})", "return string.find('a','[a')",
        "return {('a,b'):find(',',1,true)}",
        "local t={} for k,v in string.gmatch('a=1,b=2','(%w+)=(%w+)') do t[#t+1]=k..v end return t",
        "return {unpack({1,2,3},2)}", "return unpack({},0,2147483647)", "return table.concat({1,2,3},'-',2)",
        "local t={3,1,2} table.sort(t) table.insert(t,1,0) table.remove(t,2) return t",
        "local t={} for i=1,100 do t[i]=i*i end return t", "return string.rep('x',5000)", "return {[1]='a',[3]='c'}",
    ]

    @Test(arguments: ["2", "3"])
    func repliesAreRedisBytes(version: String) throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: version == "3")
        defer { try? server.stop() }
        let (theirs, ours) = (try reference.connect(), try server.connect())
        for socket in [theirs, ours] { _ = try socket.ask("HELLO", version) }
        func compare(_ words: [String]) throws {
            let request = encode(words.map { Array($0.utf8) })
            let expected = try theirs.replies(to: request, count: 1)[0]
            let given = try ours.replies(to: request, count: 1)[0]
            #expect(
                given == expected,
                "\(words): \(String(decoding: given, as: UTF8.self)) where Redis says \(String(decoding: expected, as: UTF8.self))"
            )
        }
        for script in Self.scripts { try compare(["EVAL", script, "2", "a", "b", "1", "two"]) }
        for words in [
            ["EVAL", "return 1", "3", "a"], ["EVAL", "return 1", "-1"], ["EVAL", "return 1", "x"],
            ["EVAL_RO", "return redis.call('set','a',1)", "0"], ["EVAL_RO", "return redis.call('get','a')", "0"],
            ["EVALSHA", "abc", "0"], ["SCRIPT", "LOAD", "return 5"], ["SCRIPT", "LOAD", "x y"],
            ["SCRIPT", "EXISTS", "4ca238f611c9d0ae4e9a75a5dbac22aedc379801", "x"],
            ["EVALSHA", "4CA238F611C9D0AE4E9A75A5DBAC22AEDC379801", "0"],
            ["EVALSHA", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "0"], ["SCRIPT", "KILL"], ["SCRIPT", "FLUSH", "x"],
            ["SCRIPT", "FLUSH"], ["EVALSHA", "4ca238f611c9d0ae4e9a75a5dbac22aedc379801", "0"], ["MULTI"],
            ["EVAL", "return redis.call('incr','m')", "0"], ["GET", "m"], ["EXEC"], ["DBSIZE"],
            ["SCRIPT", "HELP"].dropLast() + ["FOO"],
        ] { try compare(Array(words)) }
    }

    /// One that never ends gives its turn to others, and ends by work done: in Lua, in the allocator, within a function of the
    /// library, and in the commands that it calls. A process runs one script at a time, so the cases take turns.
    @Test(
        .serialized,
        arguments: [
            ("while true do end", "the script was ended"),
            ("local t={} while true do t[#t+1]=string.rep('x',1000)..#t end", "not enough memory"),
            ("return string.find(string.rep('a',3000), string.rep('a-',10)..'b')", "the script was ended"),
            (
                "return string.find(string.rep('a',100000), string.rep('a?',100000))",
                "user_script:1: pattern too complex"
            ),
            ("local t={} for i=1,1000000 do table.insert(t,1,i) end", "the script was ended"),
            // Few calls, each with much work. `SINTERCARD` with `LIMIT 1` does little, however large its sets are.
            (
                """
                redis.call('setrange','s',1000000,'x')
                while true do redis.call('copy','s','t','replace') end
                """, "the script was ended"
            ),
        ])
    func nothingGoesOnForEver(script: String, error: String) throws {
        let server = try TestServer()
        defer { try? server.stop() }
        let socket = try server.connect()
        // The limit is an amount of work. How long that takes depends on the build and on the machine's load.
        socket.patienceSeconds = 300
        #expect(try socket.ask("EVAL", script, "0").hasPrefix("-ERR " + error))
        #expect(try socket.ask("PING") == "+PONG\r\n")
    }
}
