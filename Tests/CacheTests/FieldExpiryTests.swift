import Replication
import Testing

@testable import Cache

extension CacheMachine {
    fileprivate static let start: UInt64 = 1_800_000_000_000

    fileprivate static func started() -> CacheMachine {
        let machine = CacheMachine.small()
        machine.move(to: 0)
        return machine
    }

    fileprivate func move(to milliseconds: UInt64) {
        self.time = WallTime(nanoseconds: (Self.start + milliseconds) * 1_000_000)
    }

    /// As an entry of that version, with spaces for the ends of the reply's lines.
    @discardableResult
    fileprivate func run(_ words: [[UInt8]], version: UInt16 = 8, budget: Int = .max) -> String {
        let spec = words[0].withUnsafeBytes { CommandTable.spec(named: $0)! }
        let command = CommandCoding.encode(spec.id, Array(words.dropFirst()))
        var call = Call(index: self.appliedIndex + 1, time: self.time)
        call.version = version
        repeat { call.budget = budget } while command.withUnsafeBytes({ self.apply($0, &call) }) == .paused
        return String(decoding: call.reply, as: UTF8.self).split(separator: "\r\n").joined(separator: " ")
    }

    @discardableResult
    fileprivate func run(_ line: String, version: UInt16 = 8, budget: Int = .max) -> String {
        self.run(line.split(separator: " ").map { Array($0.utf8) }, version: version, budget: budget)
    }

    fileprivate func export() throws -> [UInt8] {
        var writer = RedisFileWriter()
        return try self.wholeCheckpoint().withUnsafeBytes { try writer.take($0) } + writer.end()
    }
}

@Suite struct FieldExpiryTests {
    private let machine = CacheMachine.started()

    @Test func aFieldIsAbsentFromItsTimeOnThoughNotFreed() {
        self.machine.run("hset h a 1 b 2")
        #expect(self.machine.run("hpexpire h 100 fields 2 a z") == "*2 :1 :-2")
        self.machine.move(to: 100)
        #expect(self.machine.run("hget h a") == "$1 1")
        self.machine.move(to: 101)
        let replies = [
            "hget h a", "hlen h", "hgetall h", "hscan h 0 novalues", "hrandfield h -2", "hpttl h fields 2 a b",
        ]
        #expect(
            replies.map { self.machine.run($0) } == [
                "_", ":1", "%1 $1 b $1 2", "*2 $1 0 *1 $1 b", "*2 $1 b $1 b", "*2 :-2 :-1",
            ])
        #expect(self.machine.run("hincrby h a 5") == ":5" && self.machine.run("httl h fields 1 a") == "*1 :-1")
    }

    @Test func aKeyGoesWithItsLastField() {
        self.machine.notifies = true
        CommandCoding.encode(.setting, ["notify-keyspace-events", "EA"].map(bytes)).withUnsafeBytes { command in
            var reply = ReplyBuffer()
            self.machine.apply(command, index: 1, reply: &reply)
        }
        self.machine.run("hsetex h px 100 fields 1 a 1")
        self.machine.move(to: 101)
        #expect(self.machine.run("exists h") == ":0" && self.machine.run("keys *") == "*0")
        self.machine.move(to: 1200)
        self.machine.expire()
        let events = self.machine.notices.compactMap { if case .changed(_, _, let event) = $0 { event } else { nil } }
        #expect(events == ["hexpired", "del"].map(bytes) && self.machine.count == 0 && self.machine.nextExpiry == nil)
    }

    @Test func onlyReadsOfWhatIsOverByTheClockWaitForTheTime() {
        self.machine.run("hset h a 1 b 2")
        self.machine.run("hpexpire h 100 fields 1 a")
        let clock = WallTime(nanoseconds: self.machine.time.nanoseconds + 101_000_000)
        let waits = [["hget", "h", "a"], ["hlen", "h"], ["hgetall", "h"], ["hget", "h", "b"], ["exists", "h"]].map {
            self.machine.ask($0.map(bytes), clock: clock) == nil
        }
        #expect(waits == [true, true, true, false, false])
    }

    @Test func replicasFreeTheSameFieldsInSlices() throws {
        for key in 0..<3 {
            self.machine.run("hset h\(key) stays 1")
            self.machine.run("hsetex h\(key) px 10 fields 5000 " + (0..<5000).map { "f\($0) v" }.joined(separator: " "))
            self.machine.run("hpexpire h\(key) 20 fields 1 f0")
        }
        let restored = try CacheMachine.restored(self.machine.wholeCheckpoint())
        var entries = 0
        for replica in [self.machine, restored] { replica.move(to: 2000) }
        while self.machine.hasExpiringFields {
            for replica in [self.machine, restored] { replica.expire() }
            try #require(self.machine.wholeCheckpoint() == restored.wholeCheckpoint() && entries < 10)
            entries += 1
        }
        #expect(entries > 2 && self.machine.run("hgetall h1") == "%1 $5 stays $1 1")
    }

    @Test(arguments: ["hsetex h pxat 1 fields 2 b 1 a 1", "hgetdel h fields 3 b a b", "hgetex h px 5 fields 2 b a"])
    func wherePausesFallChangesNothing(command: String) {
        let outcomes = [1, .max].map { (budget: Int) in
            let machine = CacheMachine.started()
            machine.run("hset h a 1 b 2")
            machine.run("hpexpire h 10 fields 1 a")
            machine.move(to: 11)
            let reply = machine.run(command, budget: budget == 1 ? 2 * Work.key + 1 : budget)
            return "\(reply) \(machine.digest) \(machine.count)"
        }
        #expect(outcomes[0] == outcomes[1])
    }

    // MARK: Files and dumps

    /// The fields `a`, which expires at 4,000,000,000,001, and `b`: from Redis 7.4, Redis 8.8 and Valkey 9.1.
    @Test(arguments: [
        "1901409452a30300001d1d00000006008161020101f401409452a30300000981620202010001ff0c004404613ccc8b7955",
        "1901409452a30300001d1d00000006008161020101f401409452a30300000981620202010001ff0e00fd298d836592f36d",
        "16020161c00101409452a30300000162c002ffffffffffffffff5000aa26adbf9eec709b",
    ])
    func dumpsOfOthersAreRestoredFromVersion8On(payload: String) {
        let command = ["restore", "h", "0"].map(bytes) + [hexadecimal(payload)]
        #expect(self.machine.run(command, version: 7) == "-ERR DUMP payload version or checksum are wrong")
        #expect(self.machine.run(command) == "+OK")
        #expect(self.machine.run("hpexpiretime h fields 2 a b") == "*2 :4000000000001 :-1")
    }

    @Test func filesAndDumpsAreOfVersion10UnlessAFieldExpires() throws {
        func versions() throws -> [String] {
            let dump = try #require(self.machine.ask(["dump", "h"].map(bytes)))
            return [String(decoding: try self.machine.export().prefix(9), as: UTF8.self), "\(dump[dump.count - 12])"]
        }
        self.machine.run("hset h a 1")
        #expect(try versions() == ["REDIS0010", "10"])
        self.machine.run("hexpire h 100 fields 1 a")
        #expect(try versions() == ["REDIS0012", "12"])
        self.machine.run("hpersist h fields 1 a")
        #expect(try versions() == ["REDIS0010", "10"])
    }

    @Test(arguments: [3, 300]) func anExportIsImportedAndVerified(fields: Int) throws {
        for field in 0..<fields {
            let time = field % 3 == 0 ? "" : "px \(1000 + field % 7)"
            self.machine.run("hsetex h \(time) fields 1 f\(field) \(String(repeating: "v", count: 1000))")
        }
        let copy = CacheMachine.started()
        func areProbesAccepted(_ value: RedisFile.Value) throws -> Bool {
            var isAccepted = true
            try value.forEachProbe { probe in
                let lines = copy.run(probe.command).split(separator: " ").filter { !"*$".contains($0.first!) }
                isAccepted = isAccepted && probe.accepts(lines.map { Array($0.trimmingPrefix(":").utf8) })
            }
            return isAccepted
        }
        var verdicts: [Bool] = []
        try self.machine.export().withUnsafeBytes { file in
            try RedisFile(file).check()
            try RedisFile(file).forEach { part in
                guard case .value(let value) = part else { return }
                #expect(value.isLarge == (fields > 3))
                try value.forEachCommand { copy.run($0) }
                verdicts.append(try areProbesAccepted(value))
                #expect(copy.ask(["dump", "h"].map(bytes)) == self.machine.ask(["dump", "h"].map(bytes)))
                copy.run("hpersist h fields 1 f1")
                verdicts.append(try areProbesAccepted(value))
            }
        }
        #expect(verdicts == [true, false])
    }

    // MARK: Versions

    @Test(arguments: [
        ("hexpire h 10 fields 1 a", "-ERR malformed command", "*1 :1"),
        ("hscan h 0 novalues", "-ERR syntax error", "*2 $1 0 *1 $1 a"),
        ("zrank z m withscore", "-ERR wrong number of arguments for 'zrank' command", "*2 :0 ,2"),
        ("xread streams x +", "-ERR Invalid stream ID", "M1 m $1 x *1 *2 $3 1-0"),
        ("xtrim x maxlen ~ 0", ":0", ":1"),
        ("eval return(redis.call('httl','h','fields',1,'a')) 0", "-ERR Unknown Redis command", "*1 :-1"),
        ("eval return(redis.call('blpop','l',0)) 0", "-ERR This Redis command is not allowed", "_"),
        ("eval return(redis.call('wait',1,0)) 0", "-ERR This Redis command is not allowed", ":0"),
        ("eval return(server.call('hlen','h')) 0", "-ERR user_script:1: Script attempted to access", ":1"),
        ("eval return(redis.REDIS_VERSION) 0", "$6 7.0.15", "$5 7.4.0"),
    ])
    func entriesOfVersion7DoWhatTheyDid(command: String, before: String, now: String) {
        for line in ["hset h a 1", "zadd z 2 m", "xadd x 1 f v"] { self.machine.run(line) }
        #expect(self.machine.run(command, version: 7).hasPrefix(before))
        #expect(self.machine.run(command).hasPrefix(now))
    }
}
