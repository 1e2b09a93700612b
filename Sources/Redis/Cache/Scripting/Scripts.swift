internal import CScripts
internal import Digests
import Replication

extension CommandTable {
    static let scripts: [CommandSpec] = [
        CommandSpec(.eval, "eval", -3, .write, keyCount: 2),
        CommandSpec(.evalsha, "evalsha", -3, .write, keyCount: 2),
        CommandSpec(.evalRO, "eval_ro", -3, .read, keyCount: 2),
        CommandSpec(.evalshaRO, "evalsha_ro", -3, .read, keyCount: 2),
        CommandSpec(.script, "script", -2, .write),
        CommandSpec(.trial, "trial", 2, .internal),
    ]
}

extension CommandID {
    /// A script that may write.
    package var runsScript: Bool { self == .eval || self == .evalsha || self == .fcall }

    /// Its command may end with the caller's `CommandRules`.
    package var isScript: Bool { self.runsScript || self == .evalRO || self == .evalshaRO || self == .fcallRO }
}

/// A script under way: see `kintsugi_scripts.h`.
final class ScriptRun {
    let pointer: OpaquePointer
    fileprivate let mayWrite: Bool
    fileprivate let callerRules: CommandRules?
    fileprivate let slot: Int?
    fileprivate(set) var hasWritten = false
    /// It has called a command that a full cache would refuse from a client.
    fileprivate var hasAdded = false
    /// One of its calls has taken, moved or claimed an element, as a worker does with its job.
    fileprivate var hasTaken = false
    /// Its first write did not fit, and was run all the same.
    fileprivate var beganWithoutRoom = false
    /// The cache's `countedBytes` when it began, with its own text.
    fileprivate let countedBefore: Int
    /// The same after its last write.
    private var countedLast: Int
    /// Where the whole command's reply begins.
    fileprivate let start: Int
    /// That its next command is on.
    fileprivate var database: Int
    /// The one that it has called and that is not done, in canonical form; and its reply so far.
    fileprivate var command: [UInt8]?
    /// What that one does is in the script's work.
    fileprivate var isCounted = false
    fileprivate var reply = ReplyBuffer()
    /// The part of the current slice's work that it is not charged.
    var waivedWork = 0
    /// It ends where it would go on.
    var isKilled = false
    let kind: Kind

    enum Kind {
        case script
        /// `arguments`: keys and others, each as u32 length and bytes.
        case function(name: [UInt8], keys: Int64, arguments: [UInt8])
        case library
    }

    init(_ pointer: OpaquePointer, _ kind: Kind, mayWrite: Bool, in machine: CacheMachine) {
        self.pointer = pointer
        self.kind = kind
        self.mayWrite = mayWrite
        self.callerRules = if case .library = kind { nil } else { machine.callerRules }
        self.slot = machine.declaredSlot
        self.start = machine.long.start
        self.countedBefore = machine.countedBytes
        self.countedLast = machine.countedBytes
        self.database = machine.database
        kintsugi_script_follow(pointer, Self.rules(of: machine, kind))
    }

    private static func rules(of machine: CacheMachine, _ kind: Kind) -> kintsugi_script_rules {
        if machine.isBeforeVersion5 { return KINTSUGI_SCRIPT_OPEN }
        if machine.isBeforeVersion7 { return KINTSUGI_SCRIPT_SEALED }
        if machine.isBeforeVersion8 { return KINTSUGI_SCRIPT_PORTABLE }
        // Loading a library keeps the lower limit, as FUNCTION RESTORE cannot pause.
        if case .library = kind { return KINTSUGI_SCRIPT_REDIS_7_4 }
        if machine.isBeforeVersion9 { return KINTSUGI_SCRIPT_REDIS_7_4 }
        return machine.isBeforeVersion10 ? KINTSUGI_SCRIPT_METERED : KINTSUGI_SCRIPT_UNDOABLE
    }

    deinit { kintsugi_script_free(self.pointer) }

    /// - Parameter countedBytes: the cache's, after the call.
    fileprivate func noteWrite(by spec: CommandSpec, countedBytes: Int) {
        self.hasWritten = true
        if spec.mayGrow { self.hasAdded = true }
        switch spec.id {
        case .lmove, .rpoplpush, .smove, .xreadgroup, .xclaim, .xautoclaim: self.hasTaken = true
        case .lpop, .rpop, .lmpop, .lrem, .spop, .srem, .zpopmin, .zpopmax, .zmpop, .zrem, .xack:
            if countedBytes < self.countedLast { self.hasTaken = true }
        // Trimming takes no job. Producers do that too, as in a sliding window.
        default: break
        }
        self.countedLast = countedBytes
    }

    var output: UnsafeRawBufferPointer {
        var size = 0
        let base = kintsugi_script_output(self.pointer, &size)
        return UnsafeRawBufferPointer(start: base, count: size)
    }

    fileprivate func answer(_ bytes: [UInt8]) { kintsugi_script_answer(self.pointer, bytes, bytes.count) }
}

/// Lua scripts. Every replica runs every script, in the order of the log, and comes to the same state and the same reply.
extension CacheMachine {
    /// EVAL and EVALSHA; false where it has paused. `isReadOnly`: EVAL_RO, which within a transaction is no read.
    func eval(isName: Bool, isReadOnly: Bool = false, _ reply: inout ReplyBuffer) -> Bool {
        self.runScript(&reply) { self.beginScript(isName: isName, isReadOnly: isReadOnly, &$0) }
    }

    /// Begins a script, or goes on with the one that has paused; false where it pauses.
    func runScript(_ reply: inout ReplyBuffer, begin: (inout ReplyBuffer) -> ScriptRun?) -> Bool {
        if self.long.script == nil {
            guard let begun = begin(&reply) else { return true }
            self.long.script = begun
        }
        let run = self.long.script!
        // Those of its calls are freed with each call, and the slow log reads these afterwards.
        let arguments = self.arguments
        let isDone = self.goOn(run, &reply)
        self.arguments = arguments
        self.long.start = run.start
        guard isDone else { return false }
        self.long.script = nil
        self.digestDrafts()
        self.long.beginNext()
        return true
    }

    /// For `math.random`. Before version 9, the scripts of a transaction share one.
    func nextScriptSeed() -> UInt64 { self.isBeforeVersion9 ? self.randomBits : UInt64(self.random(below: .max)) }

    private func beginScript(isName: Bool, isReadOnly: Bool, _ reply: inout ReplyBuffer) -> ScriptRun? {
        guard let keys = integer(self.arguments[1]) else {
            reply.error(Text.notInteger)
            return nil
        }
        guard keys <= Int64(self.arguments.count - 2) else {
            reply.error("ERR Number of keys can't be greater than number of args")
            return nil
        }
        guard keys >= 0 else {
            reply.error("ERR Number of keys can't be negative")
            return nil
        }
        var arguments: [UInt8] = []
        for argument in self.arguments[2...] { CommandCoding.append(argument, into: &arguments) }
        let given = self.arguments[0]
        let name = isName ? given.map { $0 >= 0x41 && $0 <= 0x5a ? $0 | 0x20 : $0 } : SHA1.digits(of: given)
        let known = name.withUnsafeBytes(self.scripts.text)
        guard !isName || known != nil else {
            reply.error("NOSCRIPT No matching script. Please use EVAL.")
            return nil
        }
        let text = known ?? given
        guard let header = ScriptHeader(text, &reply) else { return nil }
        guard !isReadOnly || header.length == 0 || header.isReadOnly else {
            reply.error(Text.writesInRead)
            return nil
        }
        let code = UnsafeRawBufferPointer(rebasing: text[header.length...])
        let pointer = kintsugi_script_new(
            String(decoding: name, as: UTF8.self), code.baseAddress, code.count, arguments, arguments.count,
            UInt32(self.arguments.count - 2), UInt32(keys), self.nextScriptSeed())
        if !self.isReading {
            name.withUnsafeBytes { known == nil ? self.scripts.add(evaluated: given, named: $0) : self.scripts.use($0) }
        }
        return ScriptRun(pointer!, .script, mayWrite: !isReadOnly && !header.isReadOnly, in: self)
    }

    /// Until it is done, or the turn's work is.
    private func goOn(_ run: ScriptRun, _ reply: inout ReplyBuffer) -> Bool {
        self.select(run.database)
        defer { run.database = self.database }
        while true {
            if let command = run.command {
                if !run.isCounted {
                    run.isCounted = true
                    command.withUnsafeBytes { self.charge(run, forCalling: $0) }
                }
                let isDone = self.charge(run) { command.withUnsafeBytes { self.runCalled($0, of: run) } }
                guard isDone else { return false }
                // The script gets no answer, so it cannot catch the error.
                if let refusal = self.attempt.refusal { return self.refuse(refusal, &reply) }
                kintsugi_script_did_work(run.pointer, Int64(run.reply.bytes.count))
                run.command = nil
                run.isCounted = false
                run.answer(run.reply.bytes)
            }
            guard !run.isKilled else {
                reply.error("ERR Script killed by user with SCRIPT KILL...")
                return true
            }
            guard self.mayGoOn else { return false }
            let event = kintsugi_script_run(run.pointer, Int64(min(self.budget, 1 << 40)))
            self.budget -= Int(kintsugi_script_work(run.pointer))
            switch event {
            case KINTSUGI_SCRIPT_CALL:
                run.reply.removeAll()
                run.command = self.called(by: run)
                if run.command == nil { run.answer(run.reply.bytes) }
                if self.isTrying, let command = run.command, command.withUnsafeBytes(Self.writes) {
                    return Self.pass(&reply)
                }
            case KINTSUGI_SCRIPT_SHA1: run.answer(SHA1.digits(of: run.output))
            case KINTSUGI_SCRIPT_PAUSED: self.budget = min(self.budget, 0)
            case KINTSUGI_SCRIPT_DONE where self.isTrying: return Self.pass(&reply)
            case KINTSUGI_SCRIPT_DONE: return self.finish(run, &reply)
            case KINTSUGI_SCRIPT_NO_MEMORY: return self.refuse(.scriptMemory, &reply)
            case KINTSUGI_SCRIPT_ENDED:
                if case .library = run.kind, !self.isBeforeVersion5 {
                    reply.error("ERR FUNCTION LOAD timeout")
                } else if self.isBeforeVersion10 {
                    reply.error("ERR the script was ended: it did more than one may; what it wrote stays")
                } else {
                    return self.refuse(.scriptWork, &reply)
                }
                return true
            default:
                reply.error("ERR scripts cannot be run: their place in this process's memory is taken")
                return true
            }
        }
    }

    /// The script has returned, or has failed as it would in Redis. Always true.
    private func finish(_ run: ScriptRun, _ reply: inout ReplyBuffer) -> Bool {
        let output = run.output
        if self.attempt.isUnderWay {
            self.checkReply(bytes: output.count)
            if run.beganWithoutRoom, !run.hasTaken, self.countedBytes > run.countedBefore { self.exceed(.outOfMemory) }
            if run.hasAdded { self.checkScriptGrowth(since: run.countedBefore, hasTaken: run.hasTaken) }
            if let refusal = self.attempt.refusal { return self.refuse(refusal, &reply) }
        } else if output.count > KINTSUGI_SCRIPT_MOST_REPLY_BYTES {
            reply.error("ERR done; its reply is left out")
            return true
        }
        reply.bytes.append(contentsOf: output)
        return true
    }

    /// Ends the script at one of the cache's own limits. Always true.
    private func refuse(_ limit: CommandError, _ reply: inout ReplyBuffer) -> Bool {
        reply.error(self.exceed(limit).text)
        return true
    }

    // MARK: Trials

    /// Runs EVAL, EVALSHA or FCALL as a read, up to its first write: the reply is 1 where it comes that far or to its end, and else the
    /// error that is the script's own reply. So what never ends holds up one node, can be killed there, and stays out of the log.
    func trial(of command: UnsafeRawBufferPointer, _ reply: inout ReplyBuffer) -> Bool {
        guard var reader = CommandReader(command), let id = reader.id, id.runsScript else {
            reply.error("ERR malformed command")
            return true
        }
        // What it does counts when it is done for good.
        let statistics = self.statistics
        self.statistics = nil
        self.isTrying = true
        defer { (self.statistics, self.isTrying) = (statistics, false) }
        self.select(reader.database)
        return !self.load(&reader, CommandTable.spec(id), reply: &reply) || self.dispatch(id, reply: &reply)
    }

    private static func writes(_ command: UnsafeRawBufferPointer) -> Bool {
        CommandTable.spec(CommandReader(command)!.id!).kind == .write
    }

    private static func pass(_ reply: inout ReplyBuffer) -> Bool {
        reply.integer(1)
        return true
    }

    // MARK: What a script calls

    /// The command in canonical form; nil where it is answered at once.
    private func called(by run: ScriptRun) -> [UInt8]? {
        let words = run.output
        let count = Int(kintsugi_script_output_count(run.pointer))
        let nameLength = Int(words.loadUnaligned(as: UInt32.self))
        let name = UnsafeRawBufferPointer(rebasing: words[4..<4 + nameLength])
        let rest = UnsafeRawBufferPointer(rebasing: words[(4 + nameLength)...])
        guard let spec = CommandTable.spec(named: name), self.knows(spec.id),
            !(self.isBeforeVersion5 && [.cluster, .shutdown].contains(spec.id))
        else {
            run.reply.error("ERR Unknown Redis command called from script")
            return nil
        }
        guard self.accepts(spec, argumentCount: count - 1) else {
            run.reply.error("ERR Wrong number of args calling Redis command from script")
            return nil
        }
        guard spec.kind != .write || run.mayWrite else {
            run.reply.error("ERR Write commands are not allowed from read-only scripts.")
            return nil
        }
        var command: [UInt8] = []
        command.reserveCapacity(rest.count + 8)
        CommandCoding.begin(spec.id, database: self.database, argumentCount: count - 1, into: &command)
        command.append(contentsOf: rest)
        if let rules = run.callerRules, let refusal = command.withUnsafeBytes({ Self.refusal(of: $0, by: rules) }) {
            run.reply.error(refusal)
            return nil
        }
        guard command.withUnsafeBytes({ self.allows($0, inScriptOf: run.slot) }) else {
            run.reply.error(Self.outsideSlot)
            return nil
        }
        if spec.kind == .read { self.tracking.noteRead(command) }
        return command
    }

    private static func refusal(of command: UnsafeRawBufferPointer, by rules: CommandRules) -> String? {
        let reader = CommandReader(command)!
        let arguments = reader.remainingArguments
        let denied: String
        switch rules.denial(of: reader.id!, count: arguments.count, { arguments[$0] }) {
        case nil: return nil
        case .command: denied = "run this command or subcommand"
        case .key: denied = "access at least one of the keys mentioned in the command arguments"
        case .channel: denied = "publish to the channel mentioned in the command"
        }
        return "ERR The user executing the script can't " + denied
    }

    /// False where it has paused.
    private func runCalled(_ command: UnsafeRawBufferPointer, of run: ScriptRun) -> Bool {
        var reader = CommandReader(command)!
        let id = reader.id!
        if !self.long.isBegun { self.long.beginNext() }
        self.long.start = 0
        guard self.load(&reader, CommandTable.spec(id), reply: &run.reply) else { return true }
        let isRead = id == .xread || id == .xreadgroup
        switch id {
        case _ where self.isBeforeVersion8 && isRead && CommandTable.patience(of: command) != nil:
            run.reply.error("ERR \(CommandTable.spec(id).name) command is not allowed with BLOCK option from scripts")
        case _ where self.isBeforeVersion8 && id.blocks && !isRead,
            .eval, .evalsha, .evalRO, .evalshaRO, .script, .fcall, .fcallRO, .function, .exec, .watch:
            run.reply.error("ERR This Redis command is not allowed from script")
        // A script waits for nothing, and how many nodes have a write is not the same on all of them.
        case .wait where !self.isBeforeVersion8: run.reply.integer(0)
        case .waitaof:
            run.reply.array(2)
            for _ in 0..<2 { run.reply.integer(0) }
        case .ping: if let text = self.arguments.first { run.reply.bulk(text) } else { run.reply.simple("PONG") }
        case .echo: run.reply.bulk(self.arguments[0])
        case .time:
            // The entry's: the same on every replica.
            let time = self.clock.correction.time(at: max(self.time, self.readClock)).nanoseconds
            run.reply.array(2)
            run.reply.bulk(Int64(time / 1_000_000_000))
            run.reply.bulk(Int64(time / 1000 % 1_000_000))
        case .select:
            if let database = self.database(self.arguments[0], &run.reply) {
                self.select(database)
                run.reply.ok()
            }
        default:
            let spec = CommandTable.spec(id)
            guard spec.kind != .local else {
                run.reply.error("ERR This Redis command is not allowed from script")
                return true
            }
            // Once an attempt has written, its growth is measured after each call instead.
            if !self.attempt.hasWritten, self.exceedsLimit(CommandReader(command)!, id, size: command.count) {
                guard self.mayJudgeAtEnd(run) else {
                    run.reply.error(self.refuseFirstWrite().text)
                    return true
                }
                run.beganWithoutRoom = true
            }
            guard self.dispatch(id, reply: &run.reply) else {
                self.long.isBegun = true
                return false
            }
            if spec.kind == .write {
                run.noteWrite(by: spec, countedBytes: self.countedBytes)
                self.noteWrite()
            }
        }
        // Now, not when the next one begins: the script may pause in between, and all that has paused counts as begun.
        self.long.beginNext()
        return true
    }

    /// A worker's script may begin by moving its job, or by noting a heartbeat. If a full cache refused that, its queue
    /// would never shrink. So the script runs, and is undone if it has added something without taking a job. A script
    /// that asks for its errors gets Redis's `OOM` at once.
    private func mayJudgeAtEnd(_ run: ScriptRun) -> Bool {
        self.attempt.kind == .script && kintsugi_script_catches_errors(run.pointer) == 0
    }

    // MARK: SCRIPT

    package var scriptCount: Int { self.scripts.count }

    func script(_ reply: inout ReplyBuffer) -> Bool {
        let subcommand = self.arguments[0]
        if spells(subcommand, "load"), self.arguments.count == 2 {
            self.loadScript(&reply)
        } else if spells(subcommand, "exists"), self.arguments.count > 1 {
            reply.array(self.arguments.count - 1)
            for name in self.arguments.dropFirst() {
                reply.integer(self.scripts.text(named: name) == nil ? 0 : 1)
            }
        } else if spells(subcommand, "flush") {
            guard
                self.arguments.count == 1
                    || self.arguments.count == 2
                        && (spells(self.arguments[1], "async") || spells(self.arguments[1], "sync"))
            else {
                reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
                return true
            }
            self.scripts.removeAll()
            reply.ok()
        } else if spells(subcommand, "kill"), self.arguments.count == 1 {
            // Commands take their turns: when this one has its own, no script runs.
            reply.error("NOTBUSY No scripts in execution right now.")
        } else if spells(subcommand, "help"), self.arguments.count == 1 {
            reply.array(Self.scriptHelp.count)
            for line in Self.scriptHelp { reply.simple(line) }
        } else {
            reply.error("ERR unknown subcommand '", subcommand, limit: 128, "'. Try SCRIPT HELP.")
        }
        return true
    }

    private func loadScript(_ reply: inout ReplyBuffer) {
        let text = self.arguments[1]
        let name = SHA1.digits(of: text)
        guard let header = ScriptHeader(text, &reply) else { return }
        let code = UnsafeRawBufferPointer(rebasing: text[header.length...])
        let pointer = kintsugi_script_new(
            String(decoding: name, as: UTF8.self), code.baseAddress, code.count, nil, 0, 0, 0, 0)!
        let run = ScriptRun(pointer, .script, mayWrite: false, in: self)
        kintsugi_script_only_compile(pointer)
        while kintsugi_script_run(pointer, .max / 2) == KINTSUGI_SCRIPT_PAUSED {}
        guard run.output.isEmpty else { return reply.bytes.append(contentsOf: run.output) }
        guard name.withUnsafeBytes({ self.scripts.load(text, named: $0) }) else {
            let error = CommandError(
                "ERR \(ScriptTable.maxLoaded) scripts are loaded already: use EVAL, or SCRIPT FLUSH")
            return reply.error(self.exceed(error).text)
        }
        reply.bulk(name)
    }

    private static let scriptHelp: [StaticString] = [
        "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "EXISTS <sha1> [<sha1> ...]",
        "    Return information about the existence of the scripts in the script cache.", "FLUSH [ASYNC|SYNC]",
        "    Flush the Lua scripts cache. Very dangerous on replicas.",
        "    When called without the optional mode argument, the behavior is determined by the",
        "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
        "    * ASYNC: Asynchronously flush the scripts cache.", "    * SYNC: Synchronously flush the scripts cache.",
        "KILL", "    Kill the currently executing Lua script.", "LOAD <script>",
        "    Load a script into the scripts cache without executing it.", "HELP", "    Prints this help.",
    ]
}

/// The first line of a script may say what it does: `#!lua flags=no-writes,allow-oom`.
private struct ScriptHeader {
    /// Bytes that are no Lua: the line's end stays, so that lines keep their numbers.
    var length = 0
    var isReadOnly = false

    init?(_ text: UnsafeRawBufferPointer, _ reply: inout ReplyBuffer) {
        guard text.starts(with: "#!".utf8) else { return }
        guard let end = text.firstIndex(of: 0x0a) else {
            reply.error("ERR Invalid script shebang")
            return nil
        }
        self.length = end
        let words = String(decoding: text[2..<end], as: UTF8.self).split(
            separator: " ", omittingEmptySubsequences: false)
        guard words.first == "lua" else {
            reply.error("ERR Unexpected engine in script shebang: #!\(words.first ?? "")")
            return nil
        }
        for word in words.dropFirst() {
            guard word.hasPrefix("flags=") else {
                reply.error("ERR Unknown lua shebang option: \(word)")
                return nil
            }
            for flag in word.dropFirst(6).split(separator: ",") {
                switch flag {
                case "no-writes": self.isReadOnly = true
                case "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": break
                default:
                    reply.error("ERR Unexpected flag in script shebang: \(flag)")
                    return nil
                }
            }
        }
    }
}
