import Cache
import Replication

/// Requests drawn from what each command takes, with the numbers and words between them that are hardest to get right.
///
/// In `text` a line is a command. Words in lower case stand for themselves, those in upper case for something of a kind
/// (`CommandGrammar.word`); `( a | b )` is one of several, `[ a | b ]` one or none, `{ a | b }` up to four, one after the other.
struct CommandGrammar {
    static let text = """
        get S
        set S V { nx | xx | get | keepttl | ex N | px N | exat N | pxat N }
        setnx S V
        setex S N V
        psetex S N V
        getset S V
        getdel S
        getex S [ persist | ex N | px N | exat N | pxat N ]
        mget K { K }
        mset K V { K V }
        msetnx K V { K V }
        incr S
        decr S
        incrby S N
        decrby S N
        incrbyfloat S F
        append S V
        strlen S
        getrange S N N
        substr S N N
        setrange S N V
        lcs S S { len | idx | minmatchlen N | withmatchlen }
        setbit S N ( 0 | 1 | N )
        getbit S N
        bitcount S [ N N [ bit | byte ] ]
        bitpos S ( 0 | 1 ) [ N [ N [ bit | byte ] ] ]
        bitop ( and | or | xor | not ) S S { S }
        bitfield S { get A N | set A N N | incrby A N N | overflow ( wrap | sat | fail ) | get A #N }
        bitfield_ro S { get A N }
        pfadd S { M }
        pfcount S { S }
        pfmerge S { S }
        sort K { by ( P | nosort | w_* ) | limit N N | get ( # | P | w_* ) | asc | desc | alpha | store L }
        sort_ro K { by ( P | nosort | w_* ) | limit N N | get ( # | P ) | asc | desc | alpha }
        dump K
        restore K N V { replace | absttl | idletime N | freq N }
        del K { K }
        unlink K { K }
        exists K { K }
        expire K N [ nx | xx | gt | lt ]
        pexpire K N [ nx | xx | gt | lt ]
        expireat K N [ nx | xx | gt | lt ]
        pexpireat K N [ nx | xx | gt | lt ]
        ttl K
        pttl K
        expiretime K
        pexpiretime K
        persist K
        type K
        keys P
        scan N { match P | count N | type ( string | list | zset ) }
        rename K K
        renamenx K K
        copy K K { db D | replace }
        touch K { K }
        randomkey
        object ( encoding | freq | idletime | refcount ) K
        memory usage K [ samples N ]
        memory ( doctor | stats | purge | malloc-stats | help )
        dbsize
        move K D
        swapdb D D
        hset H M V { M V }
        hmset H M V { M V }
        hsetnx H M V
        hget H M
        hmget H M { M }
        hincrby H M N
        hincrbyfloat H M F
        hdel H M { M }
        hlen H
        hstrlen H M
        hkeys H
        hvals H
        hgetall H
        hexists H M
        hrandfield H [ N [ withvalues ] ]
        hscan H N { match P | count N | novalues }
        hexpire H N [ nx | xx | gt | lt ] fields ( 1 M | 3 M M M )
        hpexpire H N [ nx | xx | gt | lt ] fields ( 1 M | 3 M M M )
        hexpireat H N fields ( 1 M | 3 M M M )
        hpexpireat H N fields ( 1 M | 3 M M M )
        httl H fields ( 1 M | 3 M M M )
        hpttl H fields ( 1 M | 3 M M M )
        hexpiretime H fields 1 M
        hpexpiretime H fields 1 M
        hpersist H fields ( 1 M | 3 M M M )
        hgetex H [ persist | ex N | px N | pxat N ] fields ( 1 M | 3 M M M )
        hsetex H [ fnx | fxx | nx | xx ] [ keepttl | ex N | px N | pxat N ] fields ( 1 M V | 3 M V M V M V )
        hgetdel H fields ( 1 M | 3 M M M )
        rpush L M { M }
        lpush L M { M }
        rpushx L M { M }
        lpushx L M { M }
        linsert L ( before | after ) M M
        rpop L [ N ]
        lpop L [ N ]
        lmpop ( 1 L | 2 L L | N L ) ( left | right ) [ count N ]
        llen L
        lindex L N
        lset L N M
        lrange L N N
        ltrim L N N
        lpos L M { rank N | count N | maxlen N }
        lrem L N M
        rpoplpush L L
        lmove L L ( left | right ) ( left | right )
        blpop L { L } ( 0 | F )
        brpop L { L } ( 0 | F )
        blmove L L ( left | right ) ( left | right ) ( 0 | F )
        brpoplpush L L ( 0 | F )
        blmpop ( 0 | F ) ( 1 L | N L ) ( left | right ) [ count N ]
        sadd T M { M }
        srem T M { M }
        smove T T M
        sismember T M
        smismember T M { M }
        scard T
        spop T [ N ]
        srandmember T [ N ]
        sinter T { T }
        sintercard ( 1 T | 2 T T | N T ) [ limit N ]
        sinterstore T T { T }
        sunion T { T }
        sunionstore T T { T }
        sdiff T { T }
        sdiffstore T T { T }
        smembers T
        sscan T N { match P | count N }
        zadd Z { nx | xx | gt | lt | ch | incr } F M { F M }
        zincrby Z F M
        zrem Z M { M }
        zremrangebyscore Z B B
        zremrangebyrank Z N N
        zremrangebylex Z Y Y
        zunionstore Z ( 1 Z | 2 Z Z | 2 Z T | N Z ) { weights F F | weights F | aggregate ( sum | min | max ) }
        zinterstore Z ( 1 Z | 2 Z Z | 2 Z T | N Z ) { weights F F | weights F | aggregate ( sum | min | max ) }
        zdiffstore Z ( 1 Z | 2 Z Z | 2 Z T | N Z )
        zunion ( 1 Z | 2 Z Z | 2 Z T | N Z ) { weights F F | aggregate ( sum | min | max ) | withscores }
        zinter ( 1 Z | 2 Z Z | 2 Z T | N Z ) { weights F F | aggregate ( sum | min | max ) | withscores }
        zintercard ( 1 Z | 2 Z Z | N Z ) [ limit N ]
        zdiff ( 1 Z | 2 Z Z | N Z ) [ withscores ]
        zrange Z ( N N | B B byscore | Y Y bylex | N N rev | B B byscore rev ) { limit N N | withscores }
        zrangestore Z Z ( N N | B B byscore | Y Y bylex | N N rev | B B byscore rev ) { limit N N }
        zrangebyscore Z B B { limit N N | withscores }
        zrevrangebyscore Z B B { limit N N | withscores }
        zrangebylex Z Y Y [ limit N N ]
        zrevrangebylex Z Y Y [ limit N N ]
        zcount Z B B
        zlexcount Z Y Y
        zrevrange Z N N [ withscores ]
        zcard Z
        zscore Z M
        zmscore Z M { M }
        zrank Z M [ withscore ]
        zrevrank Z M
        zscan Z N { match P | count N }
        zpopmin Z [ N ]
        zpopmax Z [ N ]
        zmpop ( 1 Z | 2 Z Z | N Z ) ( min | max ) [ count N ]
        zrandmember Z [ N [ withscores ] ]
        bzpopmin Z { Z } ( 0 | F )
        bzpopmax Z { Z } ( 0 | F )
        bzmpop ( 0 | F ) ( 1 Z | N Z ) ( min | max ) [ count N ]
        geoadd Z { nx | xx | ch } F F M { F F M }
        geoadd Z Q Q M { Q Q M }
        geodist Z M M [ m | km | ft | mi ]
        geohash Z M { M }
        geopos Z M { M }
        georadius Z Q Q F km { withdist | withcoord | withhash | count N | any | asc | desc | store Z | storedist Z }
        georadius_ro Z Q Q F km { withdist | withcoord | withhash | count N | any | asc | desc }
        georadiusbymember Z M F km { withdist | withcoord | withhash | count N | any | asc | desc | store Z | storedist Z }
        georadiusbymember_ro Z M F km { withdist | withcoord | withhash | count N | any | asc | desc }
        geosearch Z ( frommember M | fromlonlat Q Q ) ( byradius F km | bybox F F mi ) { withdist | count N | asc }
        geosearchstore Z Z ( frommember M | fromlonlat Q Q ) ( byradius F km | bybox F F mi ) { storedist | count N | asc }
        xadd X { nomkstream | maxlen ( ~ | = ) N | maxlen N | minid I | minid ~ I | limit N } ( * | I | N-* ) M V { M V }
        xadd X * M V
        xrange X ( - | I | (I ) ( + | I | (I ) [ count N ]
        xrevrange X ( + | I | (I ) ( - | I | (I ) [ count N ]
        xlen X
        xread { count N | block N } streams ( X ( I | $ | + ) | X X I I )
        xreadgroup group G C { count N | block N | noack } streams ( X ( > | I ) | X X > > )
        xgroup create X G ( I | $ ) { mkstream | entriesread N }
        xgroup setid X G ( I | $ | - | + ) [ entriesread N ]
        xgroup createconsumer X G C
        xgroup delconsumer X G C
        xgroup destroy X G
        xsetid X I { entriesadded N | maxdeletedid I }
        xack X G I { I }
        xpending X G [ ( I | - ) ( I | + ) N [ C ] | idle N - + N ]
        xclaim X G C N I { I } { idle N | time N | retrycount N | force | justid | lastid I }
        xautoclaim X G C N I { count N | justid }
        xinfo ( stream X [ full [ count N ] ] | groups X | consumers X G )
        xdel X I { I }
        xtrim X ( maxlen | minid ) [ ~ | = ] ( N | I ) [ limit N ]
        eval E ( 0 | 1 K | 2 K K | N K ) { V }
        eval_ro E ( 0 | 1 K | N K ) { V }
        evalsha ( e0 | 0123456789012345678901234567890123456789 ) 0
        evalsha_ro e0 0
        script ( exists M | load E | flush | kill | help )
        fcall M ( 0 | 1 K | N K ) { V }
        fcall_ro M ( 0 | 1 K | N K )
        function ( list [ withcode ] | stats | dump | load E | load replace E | delete M | restore V | flush | kill | help )
        publish K V
        spublish K V
        pubsub ( channels [ P ] | numsub { K } | numpat | shardchannels | shardnumsub { K } )
        """

    private static let numbers: [String] = [
        "-9223372036854775808", "-9223372036854775807", "9223372036854775807", "9223372036854775806",
        "9223372036854775808", "18446744073709551615", "18446744073709551616", "4611686018427387904",
        "-4611686018427387904", "1152921504606846976", "-1152921504606846976", "4294967296", "-4294967296",
        "4294967295",
        "2147483648", "2147483647", "-2147483648", "-2147483649", "1073741824", "268435456", "33554432", "65536",
        "1000000",
        "9223372036854775", "-9223372036854775", "9223372036854", "1700000000000", "", "-", "+", "x", "007", "1.5",
        "-0",
    ]
    private static let floats = [
        "inf", "-inf", "nan", "1e308", "-1e308", "1e-320", "0.1", "1e4932", "-0", "1e17", "9007199254740993", "(1",
        "1e999",
        "9223372036854775807", "4e18", "3.0000000000000001",
    ]
    private static let identifiers = [
        "0", "0-0", "0-1", "1", "1-1", "1-18446744073709551615", "18446744073709551615-18446744073709551615",
        "18446744073709551615-0", "18446744073709551615", "18446744073709551614-18446744073709551615",
        "9223372036854775807-9223372036854775807", "9223372036854775808-0", "-", "+", "$", ">", "*", "5-", "-5", "x-1",
    ]
    private static let scripts = [
        "return 1", "return redis.call('get', KEYS[1])", "return redis.pcall('incrby', KEYS[1] or 'a', ARGV[1] or '1')",
        "return {1, {2, 'x'}, false, 1.5}", "return redis.call(unpack(ARGV))", "return redis.pcall(unpack(ARGV))",
        "local r = {} for i = 1, 20000 do r[i] = i end return #r", "return string.rep('x', ARGV[1] or 10)",
        "return redis.error_reply('ERR x')", "return redis.status_reply('x')", "return cjson.encode({KEYS, ARGV})",
        "return cjson.decode(ARGV[1] or '[1]')", "return cmsgpack.unpack(ARGV[1] or '')", "return {", "error('x')",
        "return struct.pack('>I' .. (ARGV[1] or 2), 5)", "return struct.unpack('<i8', ARGV[1] or '12345678')",
        "return bit.lshift(1, tonumber(ARGV[1] or 3) or 0)", "return string.format('%' .. (ARGV[1] or '5') .. 'd', 3)",
        "return string.sub('abc', tonumber(ARGV[1] or 1) or 0, -1)",
        "redis.setresp(3) return redis.call('zscore', 'z:1', '1')",
        "#!lua flags=no-writes\nreturn redis.call('set', 'a', 'b')",
        "#!lua name=m1\nredis.register_function('m1', function(k, a) return redis.call('incr', k[1] or 'a') end)",
        "#!lua name=m2\nredis.register_function{function_name='m2', callback=function(k, a) return #a end, flags={'no-writes'}}",
        "return tostring(ARGV[1] + 1)", "return math.random(tonumber(ARGV[1] or 9) or 9)",
        "return redis.sha1hex(ARGV[1] or '')",
    ]

    private static let lines: [String: [String]] = .init(
        grouping: Self.text.split(separator: "\n").map(String.init), by: { String($0.prefix { $0 != " " }) })
    /// Of every command that is applied or read, whether or not `text` has a line for it.
    static let names: [String] = CommandTable.specs.filter { $0.kind != .local && $0.kind != .internal }
        .map { "\($0.name)" }.filter { !["exec", "watch", "flushall", "flushdb"].contains($0) }

    var random: Random
    private let memberCount: Int

    init(seed: UInt64, memberCount: Int = 30) {
        self.random = Random(seed: seed)
        self.memberCount = memberCount
    }

    mutating func below(_ bound: Int) -> Int { Int(self.random.below(UInt64(bound))) }
    mutating func chance(_ percent: Int) -> Bool { self.below(100) < percent }
    mutating func pick<T>(_ choices: [T]) -> T { choices[self.below(choices.count)] }

    /// A request: its name, and as many words as its arity allows.
    mutating func request(named name: String? = nil) -> [[UInt8]] {
        while true {
            let name = name ?? self.pick(Self.names)
            var words: [[UInt8]] = [bytes(name)]
            if let line = Self.lines[name].map({ self.pick($0) }), self.chance(93) {
                let tokens = line.split(separator: " ").map(String.init)
                var at = 1
                words += self.sequence(tokens, &at)
                if self.chance(8), words.count > 1 { words[1 + self.below(words.count - 1)] = self.nonsense() }
                if self.chance(4) { words.append(self.nonsense()) }
                if self.chance(4), words.count > 1 { words.removeLast() }
            } else {
                for _ in 0..<self.below(7) { words.append(self.nonsense()) }
            }
            let spec = words[0].withUnsafeBytes { CommandTable.spec(named: $0)! }
            if spec.accepts(argumentCount: words.count - 1) { return words }
        }
    }

    // MARK: Words

    mutating func number() -> String {
        self.chance(60) ? "\(self.below(20) - 6)" : self.chance(30) ? "\(self.below(5000))" : self.pick(Self.numbers)
    }

    private mutating func key(_ kind: String) -> [UInt8] {
        let kind = kind == "K" || self.chance(4) ? self.pick(["S", "H", "L", "T", "Z", "X"]) : kind
        return bytes("\(kind.lowercased()):\(self.below(4))")
    }

    private mutating func nonsense() -> [UInt8] {
        switch self.below(6) {
        case 0, 1: bytes(self.number())
        case 2: self.key("K")
        case 3: bytes(self.pick(Self.identifiers))
        case 4: bytes(self.pick(Self.text.split { " \n()[]{}|".contains($0) }.map(String.init)))
        default: self.value()
        }
    }

    private mutating func value() -> [UInt8] {
        switch self.below(10) {
        case 0...3: bytes(self.number())
        case 4: bytes(self.pick(Self.floats))
        case 5: []
        case 6: (0..<self.below(2000)).map { _ in UInt8(truncatingIfNeeded: self.random.next()) }
        case 7: bytes(self.pick(Self.names))
        default: bytes(String(repeating: "ab", count: self.below(20)))
        }
    }

    private mutating func word(_ token: String) -> [UInt8] {
        switch token {
        case "K", "S", "H", "L", "T", "Z", "X": self.key(token)
        case "N": bytes(self.number())
        case "F": bytes(self.chance(50) ? self.number() : self.pick(Self.floats))
        case "V": self.value()
        case "Q": bytes("\(self.below(170) - 85).\(self.below(1000))")
        case "M": self.chance(80) ? bytes("m\(self.below(self.memberCount))") : self.value()
        case "I": bytes(self.chance(60) ? "\(self.below(12))-\(self.below(3))" : self.pick(Self.identifiers))
        case "(I": bytes("(" + self.pick(Self.identifiers))
        case "N-*": bytes(self.number() + "-*")
        case "#N": bytes("#" + self.number())
        case "G": bytes("group\(self.below(2))")
        case "C": bytes("consumer\(self.below(3))")
        case "P": bytes(self.pick(["*", "*1*", "s:?", "[a-z]*", "[", "\\", "*:*->x", "m*->*", ""]))
        case "B": bytes((self.chance(30) ? "(" : "") + (self.chance(60) ? self.number() : self.pick(Self.floats)))
        case "Y": bytes(self.pick(["-", "+", "[m1", "(m2", "[", "(", "[m9", "x", ""]))
        case "A": bytes(self.pick(["u", "i"]) + (self.chance(80) ? "\(self.below(66))" : self.number()))
        case "D": bytes(self.chance(90) ? "\(self.below(2))" : self.number())
        case "E": bytes(self.pick(Self.scripts))
        default: bytes(token)
        }
    }

    // MARK: The grammar

    /// Up to what ends it.
    private mutating func sequence(_ tokens: [String], _ at: inout Int) -> [[UInt8]] {
        var words: [[UInt8]] = []
        while at < tokens.count, !["|", ")", "]", "}"].contains(tokens[at]) {
            let token = tokens[at]
            at += 1
            guard ["(", "[", "{"].contains(token) else {
                words.append(self.word(token))
                continue
            }
            let start = at
            let rounds = token == "(" ? 1 : token == "[" ? self.below(2) : self.chance(50) ? 0 : self.below(5)
            for _ in 0..<max(1, rounds) {
                at = start
                let choice = self.choice(tokens, &at)
                if rounds > 0 { words += choice }
            }
        }
        return words
    }

    private mutating func choice(_ tokens: [String], _ at: inout Int) -> [[UInt8]] {
        var choices: [[[UInt8]]] = []
        while true {
            choices.append(self.sequence(tokens, &at))
            at += 1
            if tokens[at - 1] != "|" { return self.pick(choices) }
        }
    }
}
