/// Where a command runs.
package enum CommandKind: UInt8, Sendable {
    /// Changes nothing; answered from applied state.
    case read
    /// Enters the log.
    case write
    /// Concerns the connection alone.
    case local
    /// A node's own: no client sends it.
    case `internal`
}

/// A command as the table has it. Names and arity as Redis 7.4 has them: an arity counts the name; a negative one is a
/// minimum.
package struct CommandSpec: Sendable {
    package let id: CommandID
    package let name: StaticString
    package let arity: Int
    package let kind: CommandKind
    /// May grow the state.
    package let mayGrow: Bool
    /// First and last key among the arguments, name included, and the step between keys; 0: none.
    package let keys: (first: Int, last: Int, step: Int)
    /// Of a command that says how many keys it has: the place of that number, name included; 0: none.
    package let keyCount: Int

    init(
        _ id: CommandID, _ name: StaticString, _ arity: Int, _ kind: CommandKind, grows: Bool = false,
        keys: (Int, Int, Int) = (0, 0, 0), keyCount: Int = 0
    ) {
        self.id = id
        self.name = name
        self.arity = arity
        self.kind = kind
        self.mayGrow = grows
        self.keys = keys
        self.keyCount = keyCount
    }

    package func accepts(argumentCount: Int) -> Bool {
        self.arity >= 0 ? argumentCount + 1 == self.arity : argumentCount + 1 >= -self.arity
    }
}

package enum CommandTable {
    /// Each kind's are in its own file.
    package static let specs: [CommandSpec] =
        [
            Self.strings, Self.keys, Self.transactions, Self.connections, Self.hashes, Self.lists, Self.sets,
            Self.sortedSets, Self.streams, Self.blockingPops, Self.publishSubscribe, Self.scripts,
            Self.functions, Self.bitmaps, Self.hyperLogLogs, Self.sorting, Self.dumps, Self.geography,
            Self.fieldExpiry, Self.definitions, Self.installing, Self.lanes,
        ].flatMap { $0 }

    private static let connections: [CommandSpec] = [
        CommandSpec(.ping, "ping", -1, .local),
        CommandSpec(.echo, "echo", 2, .local),
        CommandSpec(.hello, "hello", -1, .local),
        CommandSpec(.auth, "auth", -2, .local),
        CommandSpec(.select, "select", 2, .local),
        CommandSpec(.reset, "reset", 1, .local),
        CommandSpec(.quit, "quit", -1, .local),
        CommandSpec(.info, "info", -1, .local),
        CommandSpec(.role, "role", 1, .local),
        CommandSpec(.wait, "wait", 3, .local),
        CommandSpec(.waitaof, "waitaof", 4, .local),
        CommandSpec(.client, "client", -2, .local),
        CommandSpec(.command, "command", -1, .local),
        CommandSpec(.config, "config", -2, .local),
        CommandSpec(.kintsugi, "kintsugi", -2, .local),
        CommandSpec(.time, "time", 1, .local),
        CommandSpec(.slowlog, "slowlog", -2, .local),
        CommandSpec(.latency, "latency", -2, .local),
        CommandSpec(.monitor, "monitor", 1, .local),
        CommandSpec(.lastsave, "lastsave", 1, .local),
        CommandSpec(.acl, "acl", -2, .local),
        CommandSpec(.save, "save", 1, .local),
        CommandSpec(.bgsave, "bgsave", -1, .local),
        CommandSpec(.sync, "sync", 1, .local),
        CommandSpec(.psync, "psync", -3, .local),
        CommandSpec(.replconf, "replconf", -1, .local),
        CommandSpec(.cluster, "cluster", -2, .local),
        CommandSpec(.shutdown, "shutdown", -1, .local),
    ]

    private static let byID: [CommandSpec?] = {
        var table = [CommandSpec?](repeating: nil, count: Int(CommandID.allCases.map(\.rawValue).max()!) + 1)
        for spec in specs { table[Int(spec.id.rawValue)] = spec }
        return table
    }()

    package static func spec(_ id: CommandID) -> CommandSpec { self.byID[Int(id.rawValue)]! }

    /// Names of up to 16 bytes as two words, lower case: compared and hashed without a String.
    private struct Name: Equatable {
        static let bucketBits: UInt64 = 10

        var low: UInt64 = 0
        var high: UInt64 = 0

        /// The table is fixed, so its hash needs no secret key.
        var bucket: Int { Int(((self.low ^ self.high) &* 0x9e37_79b9_7f4a_7c15) >> (64 - Self.bucketBits)) }

        init?(_ bytes: UnsafeRawBufferPointer) {
            guard bytes.count > 0, bytes.count <= 16 else { return nil }
            for (at, byte) in bytes.enumerated() {
                guard byte != 0 else { return nil }
                let lower = UInt64(byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte)
                if at < 8 { self.low |= lower << UInt64(8 * at) } else { self.high |= lower << UInt64(8 * (at - 8)) }
            }
        }
    }

    private static let byName: [[(name: Name, spec: CommandSpec)]] = {
        var table: [[(name: Name, spec: CommandSpec)]] = Array(repeating: [], count: 1 << Name.bucketBits)
        for spec in specs where spec.kind != .internal {
            spec.name.withUTF8Buffer {
                if let name = Name(UnsafeRawBufferPointer($0)) { table[name.bucket].append((name, spec)) }
            }
        }
        return table
    }()

    /// Those of more than 16 bytes.
    private static let longNamed = specs.filter { $0.kind != .internal && $0.name.utf8CodeUnitCount > 16 }

    /// The command with this name, in whatever case. O(1).
    package static func spec(named bytes: UnsafeRawBufferPointer) -> CommandSpec? {
        guard let name = Name(bytes) else {
            return self.longNamed.first { $0.name.utf8CodeUnitCount == bytes.count && spells(bytes, $0.name) }
        }
        return self.byName[name.bucket].last { $0.name == name }?.spec
    }
}

extension CommandTable {
    /// A subcommand: both names count as arguments in its arity.
    package struct Subcommand: Sendable {
        package let container: CommandID
        package let name: StaticString
        package let fullName: StaticString
        package let arity: Int

        package func accepts(argumentCount: Int) -> Bool {
            self.arity >= 0 ? argumentCount + 1 == self.arity : argumentCount + 1 >= -self.arity
        }
    }

    private static func sub(
        _ container: CommandID, _ name: StaticString, _ fullName: StaticString, _ arity: Int
    ) -> Subcommand {
        Subcommand(container: container, name: name, fullName: fullName, arity: arity)
    }

    package static let subcommands: [Subcommand] = [
        sub(.object, "encoding", "object|encoding", 3),
        sub(.object, "freq", "object|freq", 3),
        sub(.object, "idletime", "object|idletime", 3),
        sub(.object, "refcount", "object|refcount", 3),
        sub(.object, "help", "object|help", 2),
        sub(.xgroup, "create", "xgroup|create", -5),
        sub(.xgroup, "createconsumer", "xgroup|createconsumer", 5),
        sub(.xgroup, "delconsumer", "xgroup|delconsumer", 5),
        sub(.xgroup, "destroy", "xgroup|destroy", 4),
        sub(.xgroup, "setid", "xgroup|setid", -5),
        sub(.xgroup, "help", "xgroup|help", 2),
        sub(.xinfo, "consumers", "xinfo|consumers", 4),
        sub(.xinfo, "groups", "xinfo|groups", 3),
        sub(.xinfo, "stream", "xinfo|stream", -3),
        sub(.xinfo, "help", "xinfo|help", 2),
        sub(.script, "exists", "script|exists", -3),
        sub(.script, "flush", "script|flush", -2),
        sub(.script, "help", "script|help", 2),
        sub(.script, "kill", "script|kill", 2),
        sub(.script, "load", "script|load", 3),
        sub(.function, "delete", "function|delete", 3),
        sub(.function, "dump", "function|dump", 2),
        sub(.function, "flush", "function|flush", -2),
        sub(.function, "help", "function|help", 2),
        sub(.function, "kill", "function|kill", 2),
        sub(.function, "list", "function|list", -2),
        sub(.function, "load", "function|load", -3),
        sub(.function, "restore", "function|restore", -3),
        sub(.function, "stats", "function|stats", 2),
        sub(.pubsub, "channels", "pubsub|channels", -2),
        sub(.pubsub, "help", "pubsub|help", 2),
        sub(.pubsub, "numpat", "pubsub|numpat", 2),
        sub(.pubsub, "numsub", "pubsub|numsub", -2),
        sub(.pubsub, "shardchannels", "pubsub|shardchannels", -2),
        sub(.pubsub, "shardnumsub", "pubsub|shardnumsub", -2),
        sub(.client, "id", "client|id", 2),
        sub(.client, "info", "client|info", 2),
        sub(.client, "list", "client|list", -2),
        sub(.client, "kill", "client|kill", -3),
        sub(.client, "getname", "client|getname", 2),
        sub(.client, "setname", "client|setname", 3),
        sub(.client, "setinfo", "client|setinfo", 4),
        sub(.client, "capa", "client|capa", -3),
        sub(.client, "reply", "client|reply", 3),
        sub(.client, "no-evict", "client|no-evict", 3),
        sub(.client, "no-touch", "client|no-touch", 3),
        sub(.client, "tracking", "client|tracking", -3),
        sub(.client, "trackinginfo", "client|trackinginfo", 2),
        sub(.client, "caching", "client|caching", 3),
        sub(.client, "getredir", "client|getredir", 2),
        sub(.client, "unblock", "client|unblock", -3),
        sub(.client, "help", "client|help", 2),
        sub(.command, "count", "command|count", 2),
        sub(.command, "info", "command|info", -2),
        sub(.command, "list", "command|list", -2),
        sub(.command, "docs", "command|docs", -2),
        sub(.command, "getkeys", "command|getkeys", -4),
        sub(.command, "getkeysandflags", "command|getkeysandflags", -4),
        sub(.command, "help", "command|help", 2),
        sub(.config, "get", "config|get", -3),
        sub(.config, "set", "config|set", -4),
        sub(.config, "resetstat", "config|resetstat", 2),
        sub(.config, "rewrite", "config|rewrite", 2),
        sub(.config, "help", "config|help", 2),
        sub(.memory, "doctor", "memory|doctor", 2),
        sub(.memory, "help", "memory|help", 2),
        sub(.memory, "malloc-stats", "memory|malloc-stats", 2),
        sub(.memory, "purge", "memory|purge", 2),
        sub(.memory, "stats", "memory|stats", 2),
        sub(.memory, "usage", "memory|usage", -3),
        sub(.slowlog, "get", "slowlog|get", -2),
        sub(.slowlog, "help", "slowlog|help", 2),
        sub(.slowlog, "len", "slowlog|len", 2),
        sub(.slowlog, "reset", "slowlog|reset", 2),
        sub(.latency, "doctor", "latency|doctor", 2),
        sub(.latency, "help", "latency|help", 2),
        sub(.latency, "histogram", "latency|histogram", -2),
        sub(.latency, "history", "latency|history", 3),
        sub(.latency, "latest", "latency|latest", 2),
        sub(.latency, "reset", "latency|reset", -2),
        sub(.acl, "cat", "acl|cat", -2),
        sub(.acl, "deluser", "acl|deluser", -3),
        sub(.acl, "getuser", "acl|getuser", 3),
        sub(.acl, "help", "acl|help", 2),
        sub(.acl, "list", "acl|list", 2),
        sub(.acl, "log", "acl|log", -2),
        sub(.acl, "setuser", "acl|setuser", -3),
        sub(.acl, "users", "acl|users", 2),
        sub(.acl, "whoami", "acl|whoami", 2),
    ]

    /// Whether a command's second word names a subcommand.
    package static func hasSubcommands(_ id: CommandID) -> Bool { self.areContainers[Int(id.rawValue)] }

    private static let areContainers: [Bool] = {
        var table = [Bool](repeating: false, count: byID.count)
        for subcommand in subcommands { table[Int(subcommand.container.rawValue)] = true }
        return table
    }()

    /// The subcommand with this name, in whatever case. O(subcommands).
    package static func subcommand(of id: CommandID, named bytes: UnsafeRawBufferPointer) -> Subcommand? {
        self.subcommands.first {
            $0.container == id && bytes.count == $0.name.utf8CodeUnitCount && spells(bytes, $0.name)
        }
    }
}

/// A command in canonical form: u16 id, u16 database, u32 count of arguments without the name, then each as u32 length,
/// bytes. Little-endian. A proxy's write has its `LaneTicket` between the count and the arguments.
package enum CommandCoding {
    fileprivate static let headBytes = 8
    /// Added to the database of a command with a ticket.
    fileprivate static let ticketBit: UInt16 = 1 << 14
    /// Added to the database of a read that does not count as a use of its keys. Never in the log.
    fileprivate static let noTouchBit: UInt16 = 1 << 15

    /// For CLIENT NO-TOUCH.
    package static func markAsNoTouch(_ read: inout [UInt8]) { read[3] |= UInt8(Self.noTouchBit >> 8) }

    static func insert(ticket: [UInt8], _ command: inout [UInt8]) {
        command[3] |= UInt8(Self.ticketBit >> 8)
        command.insert(contentsOf: ticket, at: Self.headBytes)
    }

    package static func begin(_ id: CommandID, database: Int = 0, argumentCount: Int, into out: inout [UInt8]) {
        Self.put(
            UInt64(id.rawValue as UInt16) | UInt64(UInt16(database)) << 16 | UInt64(UInt32(argumentCount)) << 32,
            into: &out)
    }

    package static func append(_ argument: UnsafeRawBufferPointer, into out: inout [UInt8]) {
        Self.put(UInt32(argument.count), into: &out)
        out.append(contentsOf: argument)
    }

    /// For tests and tools.
    package static func encode(_ id: CommandID, database: Int = 0, _ arguments: [[UInt8]]) -> [UInt8] {
        var out: [UInt8] = []
        Self.begin(id, database: database, argumentCount: arguments.count, into: &out)
        for argument in arguments { argument.withUnsafeBytes { Self.append($0, into: &out) } }
        return out
    }

    static func put<T: FixedWidthInteger>(_ value: T, into out: inout [UInt8]) {
        withUnsafeBytes(of: value.littleEndian) { out.append(contentsOf: $0) }
    }
}

extension CommandTable {
    /// Whether a command that enters the log answers with values, which may be large. O(arguments).
    package static func repliesWithValues(_ command: UnsafeRawBufferPointer) -> Bool {
        guard var reader = CommandReader(command) else { return false }
        switch reader.id {
        case .eval, .evalsha, .fcall, .function, .sort, .georadius, .georadiusbymember, .blpop, .brpop, .blmove,
            .brpoplpush, .blmpop, .bzpopmin,
            .bzpopmax, .bzmpop, .getset,
            .getdel, .getex, .exec, .lpop, .rpop, .lmpop, .lmove, .rpoplpush, .spop, .zpopmin, .zpopmax, .zmpop,
            .xreadgroup, .xclaim, .xautoclaim, .hgetex, .hgetdel:
            return true
        case .set:
            _ = (reader.next(), reader.next())
            while let option = reader.next() { if spells(option, "get") { return true } }
            return false
        default: return false
        }
    }
}

/// Walks a command in canonical form without allocating. Bytes that are not one end early.
package struct CommandReader {
    /// Nil where there is no such command, or no such database.
    package let id: CommandID?
    package let database: Int
    /// See `CommandCoding.markAsNoTouch`.
    package let isNoTouch: Bool
    private let bytes: UnsafeRawBufferPointer
    private var offset = CommandCoding.headBytes
    private var remaining: UInt32

    /// How far a command was read: good for the same bytes, wherever they lie.
    struct Position {
        fileprivate var offset: Int
        fileprivate var remaining: UInt32
    }

    var position: Position {
        get { Position(offset: self.offset, remaining: self.remaining) }
        set {
            self.offset = newValue.offset
            self.remaining = newValue.remaining
        }
    }

    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= 8 else { return nil }
        self.bytes = bytes
        let word = UInt16(littleEndian: bytes.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
        if word & CommandCoding.ticketBit != 0 {
            self.offset += LaneTicket.encodedBytes
            guard bytes.count >= self.offset else { return nil }
        }
        self.database = Int(word & ~(CommandCoding.noTouchBit | CommandCoding.ticketBit))
        self.isNoTouch = word & CommandCoding.noTouchBit != 0
        self.id =
            self.database < Databases.count
            ? CommandID(rawValue: UInt16(littleEndian: bytes.loadUnaligned(as: UInt16.self))) : nil
        self.remaining = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
    }

    /// The bytes of a command's `LaneTicket`, if it has one.
    @inline(__always)
    static func ticket(in command: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        let end = CommandCoding.headBytes + LaneTicket.encodedBytes
        guard command.count >= end, command[3] & UInt8(CommandCoding.ticketBit >> 8) != 0 else { return nil }
        return UnsafeRawBufferPointer(rebasing: command[CommandCoding.headBytes..<end])
    }

    package mutating func next() -> UnsafeRawBufferPointer? {
        guard self.remaining > 0, self.bytes.count - self.offset >= 4 else { return nil }
        let length = Int(UInt32(littleEndian: self.bytes.loadUnaligned(fromByteOffset: self.offset, as: UInt32.self)))
        guard self.bytes.count - self.offset - 4 >= length else { return nil }
        self.offset += 4
        defer {
            self.offset += length
            self.remaining -= 1
        }
        return UnsafeRawBufferPointer(rebasing: self.bytes[self.offset..<self.offset + length])
    }

    /// What follows the last argument; nil if not all were read.
    var trailer: UnsafeRawBufferPointer? {
        self.remaining == 0 ? UnsafeRawBufferPointer(rebasing: self.bytes[self.offset...]) : nil
    }

    /// Every argument was read, and nothing is left.
    package var isComplete: Bool { self.remaining == 0 && self.offset == self.bytes.count }
}
