import Cache
import Fuzzing
import Replication
import Testing

extension CacheMachine {
    /// The reply to a command in an entry of that version.
    fileprivate func reply(version: UInt16 = 7, _ words: [[UInt8]]) -> String {
        let id = words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.id }
        var call = Call(index: 1, time: self.time)
        call.version = version
        CommandCoding.encode(id, Array(words.dropFirst())).withUnsafeBytes { command in
            repeat { call.budget = 1 << 40 } while self.apply(command, &call) == .paused
        }
        return String(decoding: call.reply, as: UTF8.self)
    }

    fileprivate func eval(version: UInt16 = 7, _ script: String, _ arguments: [UInt8]...) -> String {
        self.reply(version: version, ["eval", script, "0"].map(bytes) + arguments)
    }
}

/// Every replica comes to the same bits, on any processor.
@Suite struct PortableResultTests {
    @Test func aScriptCostsItsTurnTheSameWhetherOrNotThisProcessHasCompiledIt() {
        let left = (0..<2).map { _ in
            var call = Call(index: 1, time: WallTime(nanoseconds: 1))
            call.budget = 1 << 30
            let command = CommandCoding.encode(.eval, ["return 'no other test has this text'", "0"].map(bytes))
            _ = command.withUnsafeBytes { CacheMachine.small().apply($0, &call) }
            return call.budget
        }
        #expect(left[0] == left[1] && left[0] < 1 << 30)
    }

    /// The correctly rounded results, by 60-digit arithmetic. glibc on x86-64 is one bit off for each of the first ones.
    @Test(
        arguments: [
            ("math.exp(2.467)", 11.78703265894112),
            ("math.log(0.691)", -0.36961545521446726),
            ("3.754^0.3", 1.4871277595633763),
            ("tonumber(0.71)^1.7", 0.5586492149739913),
            ("math.pow(0.523, 2.5)", 0.19781272339979297),
            ("math.sinh(0.004)", 0.0040000106666752),
            ("2^53 + 3^2", 9_007_199_254_741_000), ("3^34", 16_677_181_699_666_568), ("math.log10(1000)", 3),
            ("math.atan2(1, 0)", Double.pi / 2), ("10^400", Double.infinity),
        ] as [(String, Double)])
    func mathematicsIsCorrectlyRounded(expression: String, value: Double) {
        let reply = CacheMachine.small().eval("return string.format('%.17g', \(expression))")
        #expect(Double(reply.split(separator: "\r\n").last ?? "") == value)
    }

    @Test func incrementsHaveSixtyFourSignificantBits() {
        let machine = CacheMachine.small()
        // With the 113 bits of arm64 these would end in 0.1 and in 7.
        #expect(
            machine.reply(["incrbyfloat", "a", "1000000.1"].map(bytes)).hasSuffix("\r\n1000000.10000000000002274\r\n"))
        #expect(machine.reply(["hincrbyfloat", "h", "f", "18446744073709551617"].map(bytes)).hasSuffix("616\r\n"))
    }

    #if arch(x86_64)
        @Test func incrementsAreThoseOfTheProcessor() {
            let edges = [
                "0", "-0", "inf", "-inf", "nan", "", " 1", "1 ", "1e4932", "1.2e4932", "1e5000", "3.7e-4951", "1e-4951",
                "1e-5000",
                "0x1.0000000000000001p0", "0x1.00000000000000010000000000000000001p0", "0x1p-64",
                "0x1.0000000000000002p-64",
                "0x1.fffffffffffffffep16383", "0x1p-16446", "18446744073709551617", "1", "-1",
                "-0x1.0000000000000002p-65",
            ]
            let machine = CacheMachine.small()
            func check(_ old: String, _ delta: String) {
                let replies = [6, 7].map { (version: UInt16) in
                    _ = machine.reply(["set", "k", old].map(bytes))
                    return machine.reply(version: version, ["incrbyfloat", "k", delta].map(bytes))
                }
                #expect(replies[0] == replies[1], "\(old) + \(delta)")
            }
            for old in edges { for delta in edges { check(old, delta) } }
            for var fuzzer in FuzzInputs("increments", quick: 5000) {
                let terms = (0..<2).map { _ in
                    "\(fuzzer.pick(["", "-"]))\(fuzzer.below(1000)).\(fuzzer.random.next() >> fuzzer.below(64))e\(fuzzer.below(60) - 25)"
                }
                check(terms[0], terms[1])
            }
        }
    #endif
}

/// Nothing that a script builds grows without a limit.
@Suite(.serialized) struct ScriptLimitTests {
    private static let megabytes =
        "local s = string.rep(string.rep('x', 1024), 4096); local t = {} for i = 1, 4000 do t[i] = s end "

    @Test(arguments: [6, 7] as [UInt16]) func aReplyWithCyclesEnds(version: UInt16) {
        for script in [
            "local a, b = {}, {}; a[1], a[2], b[1], b[2] = b, b, a, a; return a", Self.megabytes + "return {map = t}",
        ] {
            #expect(CacheMachine.small().eval(version: version, script) == "-ERR done; its reply is left out\r\n")
        }
    }

    @Test(arguments: [
        ("cjson.encode(t)", "not enough memory"), ("cjson.new().encode(t)", "not enough memory"),
        ("cmsgpack.pack(t)", "not enough memory"),
        ("struct.pack(string.rep('s', 4000), unpack(t))", "not enough memory"),
        ("redis.call('exists', unpack(t))", "64 MiB in all"),
    ])
    func oneStringManyTimesIsRefused(call: String, words: String) {
        #expect(CacheMachine.small().eval(Self.megabytes + "return " + call).contains(words))
    }

    @Test func aLibrarysDescriptionsAreLimited() {
        let code =
            "#!lua name=big\nlocal s = 'x' for i = 1, 22 do s = s .. s end for i = 1, 4000 do "
            + "redis.register_function{function_name = 'f' .. i, callback = function() end, description = s} end"
        #expect(CacheMachine.small().reply(["function", "load", code].map(bytes)).contains("16 MiB in all"))
    }
}

/// Entries of version 6 run lua-cjson itself, which is the reference.
@Suite struct ScriptJSONFuzzTests {
    private static let documents = [
        #"{"a":[1,2.5e3,-0,true,false,null,{}],"b":{"c":"d\"\\\/\b\f\n\r\t"}}"#,
        #" ["\u00e9\u20ac\ud83d\ude00\u0000", []] "#,
        "[0x10,+1,-inf,NaN,012,1e999,-]", #"[[[[1]]],{"1":2}]"#,
    ].map(bytes)
    private static let options = [
        "", "", "json = cjson.new()", "json.encode_invalid_numbers(true)", "json.encode_invalid_numbers('null')",
        "json.decode_invalid_numbers(false)", "json.decode_max_depth(2)", "json.encode_max_depth(2)",
        "json.encode_number_precision(3)", "json.encode_sparse_array(true)", "json.encode_sparse_array(false, 0)",
        "json.encode_max_depth(0)", "json.decode_invalid_numbers('what')", "json.encode_sparse_array(1, 2, 3, 4)",
    ]
    private static let values = [
        "value", "value", "{[20] = value}", "{1, nil, value}", "{[1.5] = value}", "{[true] = 1}", "{type}", "ARGV[1]",
        "{json.encode_sparse_array()}", "{json.encode_invalid_numbers(), json._VERSION}",
    ]

    @Test func resultsAndErrorsAreThoseOfTheLibrary() {
        let machine = CacheMachine.small()
        for var fuzzer in FuzzInputs("JSON in scripts", quick: 1500) {
            let document = fuzzer.pick(Self.documents)
            let text =
                fuzzer.below(3) == 0 ? document : fuzzer.damage(document, marks: bytes("{}[]:,\"\\u0-.e\0\u{7f}"))
            let script =
                "local json = cjson; \(fuzzer.pick(Self.options)) local value = json.decode(ARGV[1]) "
                + "return json.encode(\(fuzzer.pick(Self.values)))"
            #expect(machine.eval(script, text) == machine.eval(version: 6, script, text), "seed \(fuzzer.seed)")
        }
    }
}
