internal import CKintsugi
import Glibc

/// What commands took where they ran, for INFO and SLOWLOG. It belongs to a node and not to the state: nothing of it
/// reaches another replica or a checkpoint, and a machine without one reads no clock.
///
/// A write counts at each node, as each carries it out. Only a command's own work is timed: neither the way to the other nodes
/// nor what it waited behind.
package final class CommandStatistics {
    package struct Command {
        package fileprivate(set) var calls: UInt64 = 0
        package fileprivate(set) var nanoseconds: UInt64 = 0
        package fileprivate(set) var failed: UInt64 = 0
        package fileprivate(set) var rejected: UInt64 = 0
        /// How many took less than 1,024 ns, less than twice that, and so on.
        package fileprivate(set) var buckets: InlineArray<32, UInt32> = .init(repeating: 0)
    }

    private var commands = [Command](repeating: Command(), count: Int(CommandID.allCases.map(\.rawValue).max()!) + 1)
    /// By their full names, as `xgroup|create`: a command that has subcommands is never run by itself.
    private var subcommands: [String: Command] = [:]
    /// By their first word.
    package private(set) var errors: [[UInt8]: UInt64] = [:]
    /// Keys that reads of this node's clients found, and did not find.
    package private(set) var hits: UInt64 = 0
    package private(set) var misses: UInt64 = 0
    /// Keys whose time was over.
    package private(set) var expired: UInt64 = 0
    package private(set) var evicted: UInt64 = 0
    /// Nanoseconds from which on a command is slow; nil: none is.
    package var slowFrom: UInt64? = 10_000_000
    /// Commands under way, one within the other: a script's are in the script.
    private var depth = 0
    /// Of the outermost, which has paused.
    private var spent: UInt64 = 0

    package init() {}

    /// Of all that somebody has asked for, by name.
    package var used: [(name: String, Command)] {
        let whole = CommandID.allCases.map { id in ("\(CommandTable.spec(id).name)", self.commands[Int(id.rawValue)]) }
        return (whole + self.subcommands.map { ($0.key, $0.value) })
            .filter { $0.1.calls + $0.1.rejected > 0 }.sorted { $0.0 < $1.0 }
    }

    package func reset() {
        for at in self.commands.indices { self.commands[at] = Command() }
        self.subcommands = [:]
        self.errors = [:]
        self.hits = 0
        self.misses = 0
        self.expired = 0
        self.evicted = 0
    }

    @inline(__always)
    func looked(isFound: Bool) { if isFound { self.hits &+= 1 } else { self.misses &+= 1 } }

    func expired(_ count: Int) { self.expired &+= UInt64(count) }
    func evicted(_ count: UInt64) { self.evicted &+= count }

    package func rejected(_ id: CommandID) { self.commands[Int(id.rawValue)].rejected += 1 }

    /// A reply that a client gets; errors count.
    @inline(__always)
    package func replied(_ reply: UnsafeRawBufferPointer) { if reply.first == 0x2d { self.noteError(reply) } }

    private func noteError(_ reply: UnsafeRawBufferPointer) {
        let words = reply.dropFirst().prefix(32)
        let word = words.contains(0x20) ? Array(words.prefix { $0 != 0x20 }) : Array("ERR".utf8)
        // As in Redis: scripts may make up as many as they like.
        guard self.errors[word] != nil || self.errors.count < 128 else { return }
        self.errors[word, default: 0] += 1
    }

    package static var now: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) &* 1_000_000_000 &+ UInt64(time.tv_nsec)
    }

    func begin() -> UInt64 {
        self.depth += 1
        return Self.now
    }

    /// - Returns: how long it took, where that is slow.
    func end(
        _ id: CommandID, _ arguments: [UnsafeRawBufferPointer], begun: UInt64, isDone: Bool, hasFailed: Bool
    ) -> UInt64? {
        self.depth -= 1
        var time = Self.now &- begun
        let isOutermost = self.depth == 0
        if isOutermost {
            time &+= self.spent
            self.spent = isDone ? 0 : time
        }
        guard isDone else { return nil }
        self.note(id, arguments.first, time, hasFailed: hasFailed)
        guard isOutermost, let slowFrom, time >= slowFrom else { return nil }
        return time
    }

    /// - Parameter first: the word after the command's name.
    package func note(_ id: CommandID, _ first: UnsafeRawBufferPointer?, _ nanoseconds: UInt64, hasFailed: Bool) {
        if CommandTable.hasSubcommands(id), let first, let subcommand = CommandTable.subcommand(of: id, named: first) {
            self.subcommands["\(subcommand.fullName)", default: Command()].note(nanoseconds, hasFailed: hasFailed)
        } else {
            self.commands[Int(id.rawValue)].note(nanoseconds, hasFailed: hasFailed)
        }
    }

    package static var maxShownWords: Int { 32 }
    package static var maxShownBytes: Int { 128 }

    package static func omitted(_ count: Int, _ unit: String) -> [UInt8] { Array("... (\(count) more \(unit))".utf8) }

    /// A command's words as SLOWLOG shows them: neither many nor long.
    package static func shown(_ words: [UnsafeRawBufferPointer]) -> [[UInt8]] {
        let (most, longest) = (Self.maxShownWords, Self.maxShownBytes)
        var shown = words.prefix(words.count > most ? most - 1 : most).map { word in
            word.count <= longest
                ? Array(word) : Array(word.prefix(longest)) + Self.omitted(word.count - longest, "bytes")
        }
        if words.count > most { shown.append(Self.omitted(words.count - most + 1, "arguments")) }
        return shown
    }
}

extension CommandStatistics.Command {
    fileprivate mutating func note(_ nanoseconds: UInt64, hasFailed: Bool) {
        self.calls &+= 1
        self.nanoseconds &+= nanoseconds
        if hasFailed { self.failed &+= 1 }
        self.buckets[min(31, 64 - (nanoseconds >> 10).leadingZeroBitCount)] &+= 1
    }
}

extension CacheMachine {
    /// A command was slow: who sent it is the engine's to know.
    func noteSlow(_ id: CommandID, _ nanoseconds: UInt64) {
        let words = CommandTable.spec(id).name.withUTF8Buffer { name in
            CommandStatistics.shown([UnsafeRawBufferPointer(name)] + self.arguments)
        }
        self.notices.append(.slow(microseconds: nanoseconds / 1000, words))
    }
}
