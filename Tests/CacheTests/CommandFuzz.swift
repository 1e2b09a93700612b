import Cache
import Glibc
import Replication

/// Applies random requests to a machine, one after the other, and looks at what no request may break: the process lives, each
/// reply is one whole reply, and a replica made of a checkpoint has the same state. A crash says what was asked for last.
final class CommandFuzz {
    private static let pauseOdds = 4

    let seed: UInt64
    private var grammar: CommandGrammar
    private var machine = CacheMachine.small()
    private var index: LogIndex = 0
    /// What went wrong, with the request.
    private(set) var failures: [String] = []
    /// The slowest turns, in nanoseconds.
    private(set) var slowest: [(time: UInt64, request: String)] = []

    init(seed: UInt64) {
        self.seed = seed
        self.grammar = CommandGrammar(seed: seed)
        self.machine.time = WallTime(nanoseconds: 1_700_000_000_000_000_000)
        self.machine.notifies = true
    }

    func run(requests: Int) throws {
        for round in 0..<requests {
            self.step()
            if round % 4000 == 3999 { try self.compareReplica() }
        }
    }

    private func step() {
        let words = self.grammar.request()
        let id = words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.id }
        let mode = self.grammar.below(100)
        if mode < 12 {
            var commands = [words]
            while self.grammar.chance(50) { commands.append(self.grammar.request()) }
            self.apply(.exec, Self.transaction(commands), Array(commands.joined(separator: [bytes(";")])))
        } else if mode < 22 {
            let script = bytes("return redis.\(mode % 2 == 0 ? "p" : "")call(unpack(ARGV))")
            self.apply(.eval, [script, bytes("0")] + words, words)
        } else {
            self.apply(id, Array(words.dropFirst()), words, isRead: CommandTable.spec(id).kind == .read && mode < 60)
        }
        if self.grammar.chance(10) {
            self.machine.time = WallTime(
                nanoseconds: self.machine.time.nanoseconds + UInt64(self.grammar.below(3_000_000_000)))
        }
    }

    private static func transaction(_ commands: [[[UInt8]]]) -> [[UInt8]] {
        [[0, 0, 0, 0]]
            + commands.map { words in
                let id = words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.id }
                return CommandCoding.encode(id, Array(words.dropFirst()))
            }
    }

    private func apply(_ id: CommandID, _ arguments: [[UInt8]], _ words: [[UInt8]], isRead: Bool = false) {
        let command = CommandCoding.encode(id, arguments)
        let text = "\(id) \(Self.text(words))"
        LastRequest.note("seed \(self.seed), request \(self.index): \(text)")
        command.withUnsafeBytes(self.ask)
        self.index += 1
        self.machine.contentLimit = 256 << 20
        var random = self.grammar.random
        let pauses = random.below(100) < Self.pauseOdds
        let chance = random.next()
        var reply = ReplyBuffer()
        var isDone = false
        while !isDone {
            reply.removeAll()
            self.machine.budget = pauses ? 1000 : 2_000_000
            let start = Self.now
            isDone = command.withUnsafeBytes {
                isRead
                    ? self.machine.read($0, random: chance, clock: self.machine.time, reply: &reply) != .paused
                    : self.machine.apply($0, index: self.index, random: chance, reply: &reply)
            }
            self.note(Self.now - start, text)
        }
        self.machine.notices = []
        var at = 0
        if !Self.skip(reply.bytes, &at) || at != reply.bytes.count {
            self.failures.append("\(text): not one reply: \(Self.text([Array(reply.bytes.prefix(200))]))")
        }
    }

    /// What a node asks of a command before it is applied.
    private func ask(of command: UnsafeRawBufferPointer) {
        let bytes = self.machine.expectedReplyBytes(command)
        let growth = self.machine.growth(by: command)
        if bytes < 0 || growth < 0 { self.failures.append("\(bytes) bytes are expected, and \(growth) of growth") }
        _ = self.machine.announce(command)
        _ = self.machine.isQuick(command)
        self.machine.noteSettled(command)
        if let (keys, seconds) = CommandTable.patience(of: command) {
            self.machine.awaited = Set(keys)
            if seconds < 0 { self.failures.append("\(seconds) s of patience") }
        }
    }

    private func note(_ time: UInt64, _ request: String) {
        guard time > self.slowest.last?.time ?? 0 || self.slowest.count < 5 else { return }
        self.slowest.append((time, request))
        self.slowest.sort { $0.time > $1.time }
        self.slowest = Array(self.slowest.prefix(5))
    }

    /// A checkpoint brings the same state to another replica.
    private func compareReplica() throws {
        let replica = try CacheMachine.restored(self.machine.wholeCheckpoint())
        if replica.digest != self.machine.digest || replica.wholeCheckpoint() != self.machine.wholeCheckpoint() {
            self.failures.append("a replica differs after \(self.index) requests")
        }
        // It goes on with the replica: what was lost on the way shows.
        replica.notifies = true
        self.machine = replica
    }

    private static var now: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    // MARK: Replies

    /// Goes past one reply, in the form that a machine gives; false where there is none.
    private static func skip(_ reply: [UInt8], _ at: inout Int) -> Bool {
        guard at < reply.count, let end = reply[at...].firstIndex(of: 0x0d), end + 1 < reply.count,
            reply[end + 1] == 0x0a
        else { return false }
        let mark = reply[at]
        let count = Int(String(decoding: reply[(at + 1)..<end], as: UTF8.self)) ?? 0
        at = end + 2
        switch mark {
        case UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: ":"), UInt8(ascii: "_"), UInt8(ascii: ","),
            UInt8(ascii: "#"), UInt8(ascii: "("):
            return true
        case UInt8(ascii: "$"), UInt8(ascii: "="):
            at += count + 2
            return at <= reply.count && reply[at - 2] == 0x0d
        case UInt8(ascii: "*"), UInt8(ascii: "~"), UInt8(ascii: ">"):
            return self.skip(max(0, count), reply, &at)
        case UInt8(ascii: "%"), UInt8(ascii: "P"), UInt8(ascii: "M"):
            return self.skip(2 * count, reply, &at)
        // What follows is a pair's first element.
        case UInt8(ascii: "p"), UInt8(ascii: "m"): return self.skip(reply, &at)
        default: return false
        }
    }

    private static func skip(_ count: Int, _ reply: [UInt8], _ at: inout Int) -> Bool {
        for _ in 0..<count where !self.skip(reply, &at) { return false }
        return true
    }

    private static func text(_ words: [[UInt8]]) -> String {
        words.map { word in
            let text = word.prefix(100).map { byte in
                (0x21..<0x7f).contains(byte) ? String(UnicodeScalar(byte)) : "\\x" + String(byte, radix: 16)
            }
            return word.isEmpty ? "''" : text.joined() + (word.count > 100 ? "…" : "")
        }.joined(separator: " ")
    }
}

/// What a crash is to tell of.
enum LastRequest {
    nonisolated(unsafe) private static let text = UnsafeMutablePointer<CChar>.allocate(capacity: 4096)

    static func note(_ request: String) {
        request.withCString { _ = strncpy(self.text, $0, 4095) }
    }

    /// From now on, a signal that ends the process writes the last request first; `then`: what to do after that.
    static func report(then: @escaping @convention(c) (Int32) -> Void = { raise($0) }) {
        self.text[0] = 0
        self.text[4095] = 0
        self.then = then
        for number in [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT] {
            signal(number) { number in
                signal(number, SIG_DFL)
                var line = "\ncrashed at " + String(cString: LastRequest.text) + "\n"
                _ = line.withUTF8 { write(2, $0.baseAddress, $0.count) }
                LastRequest.then(number)
            }
        }
    }

    nonisolated(unsafe) private static var then: @convention(c) (Int32) -> Void = { _ in }
}
