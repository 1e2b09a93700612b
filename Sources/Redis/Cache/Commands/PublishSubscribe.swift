import Replication

extension CommandTable {
    static let publishSubscribe: [CommandSpec] = [
        CommandSpec(.publish, "publish", 3, .write),
        CommandSpec(.spublish, "spublish", 3, .write, keys: (1, 1, 1)),
        CommandSpec(.subscribe, "subscribe", -2, .local),
        CommandSpec(.unsubscribe, "unsubscribe", -1, .local),
        CommandSpec(.psubscribe, "psubscribe", -2, .local),
        CommandSpec(.punsubscribe, "punsubscribe", -1, .local),
        CommandSpec(.ssubscribe, "ssubscribe", -2, .local, keys: (1, -1, 1)),
        CommandSpec(.sunsubscribe, "sunsubscribe", -1, .local, keys: (1, -1, 1)),
        CommandSpec(.pubsub, "pubsub", -2, .read),
        CommandSpec(.subscriptions, "subscriptions", -2, .internal),
        CommandSpec(.setting, "setting", -3, .internal),
    ]
}

/// What a client listens to.
package enum ChannelKind: UInt8, Sendable, CaseIterable {
    case channel = 0
    case pattern = 1
    /// Of SSUBSCRIBE: names of their own.
    case shard = 2
}

/// A run of a node, whose clients listen.
package struct Listener: Equatable, Sendable {
    package var node: UInt32
    package var run: UInt64

    package init(node: UInt32, run: UInt64) {
        self.node = node
        self.run = run
    }

    /// - Precondition: there are 12 bytes.
    init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        self.node = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
        self.run = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 4, as: UInt64.self))
    }
}

/// For this node's clients alone, in the order of the log.
package enum Notice: Sendable {
    /// `channel` is the pattern's text where a pattern is listened to, too: who listens is the node's to know.
    case message(ChannelKind, channel: [UInt8], message: [UInt8])
    /// Takes the place of `message` once a proxy has subscribed. The numbers begin with 1, and have no gaps.
    case numberedMessage(UInt64, ChannelKind, channel: [UInt8], message: [UInt8])
    /// So many messages have a number. It comes when a proxy subscribes.
    case messageCount(UInt64)
    /// Of a key in one of the space's databases, with Redis's word for what became of it. For who listens to the key, or to the
    /// word: only the node knows by what number its clients select the database, which is in the channel's name.
    case changed(isByKey: Bool, key: DatabaseKey, event: [UInt8])
    /// A client's command took long; its words as SLOWLOG shows them.
    case slow(microseconds: UInt64, [[UInt8]])
    /// The others took this run's clients for gone: what they listen to has to be said anew.
    case forgotten(Listener)
    /// A key for whose elements clients wait has some.
    case ready(DatabaseKey)
    /// A stream that clients wait for went.
    case vanished(DatabaseKey)
    /// Of a line in which clients wait for a key's elements.
    case line(LineNotice)
    /// The command had too many of `changed`, `ready`, `vanished` and `line`, and the rest are left out.
    case overflowed
    /// The command of a client that waits, as it is to be asked again.
    case settled([UInt8])
    /// What a command, an expiry or an eviction has changed. Only while clients track keys.
    case invalidated(Invalidation)
    /// The keys that a client's script has read. Likewise, and before its `invalidated`.
    case scriptRead([[UInt8]])
}

/// Publish and subscribe. PUBLISH is a command of the log: each node hands the message to its own clients when it applies
/// the entry, so all see one order, and whoever listens at a node that survives misses none and gets none twice.
///
/// How many clients listen to what, at each node, is part of the state: PUBLISH and PUBSUB answer for all nodes. It lies in an
/// area of its own, as records: the key is the kind, one byte, and the channel's name; the value, for each run that has
/// listeners, u32 node, u64 run, u32 clients, by node. The area's other records are waiting lines.
extension CacheMachine {
    /// Databases 0 to 15 share the channels.
    func inSubscriptions<Result>(_ body: () -> Result) -> Result {
        self.enter(area: Databases.subscriptions)
        defer { self.enter(area: Int(self.databases.area[self.database])) }
        return body()
    }

    private static func name(_ kind: ChannelKind, _ channel: UnsafeRawBufferPointer) -> [UInt8] {
        [kind.rawValue] + channel
    }

    private func listenerCount(_ kind: ChannelKind, _ channel: UnsafeRawBufferPointer) -> Int64 {
        guard self.databases.keys[Databases.subscriptions] > 0 else { return 0 }
        return Self.name(kind, channel).withUnsafeBytes { name in
            self.inSubscriptions { self.lookup(name).map { ListenerCounts($0.value).sum } ?? 0 }
        }
    }

    func publish(_ kind: ChannelKind, _ reply: inout ReplyBuffer) {
        self.noteMessage(bytes: self.arguments[0].count + self.arguments[1].count)
        reply.integer(self.publish(kind, self.arguments[0], self.arguments[1]))
    }

    /// How many clients get it.
    @discardableResult
    func publish(
        _ kind: ChannelKind, _ channel: UnsafeRawBufferPointer, _ message: UnsafeRawBufferPointer
    ) -> Int64 {
        // Messages stay in memory until the script ends. At this price they cannot pass 300 MB.
        self.chargeScript(16 * (channel.count + message.count))
        let number = self.takeMessageNumber()
        if self.notifies, let number {
            self.notices.append(.numberedMessage(number, kind, channel: Array(channel), message: Array(message)))
        } else if self.notifies {
            self.notices.append(.message(kind, channel: Array(channel), message: Array(message)))
        }
        var count = self.listenerCount(kind, channel)
        if kind == .channel {
            for pattern in self.patterns {
                pattern.withUnsafeBytes {
                    if globMatches($0, channel) { count += self.listenerCount(.pattern, $0) }
                }
            }
        }
        return count
    }

    /// A node says how many of its clients listen to some channels: u32 node, u64 run; then for each u32 clients, u8 kind, name.
    /// The run alone: none of its clients listen any more. One more byte after the run says that some of them are a proxy's.
    func noteListeners(_ reply: inout ReplyBuffer) {
        let isForProxy = self.arguments[0].count == 13 && !self.isBeforeVersion10
        guard self.arguments[0].count == 12 || isForProxy else { return reply.error("ERR malformed command") }
        if isForProxy { self.beginNumberingMessages() }
        let listener = Listener(self.arguments[0], at: 0)
        if self.arguments.count == 1 { self.forgetListeners { $0 == listener } }
        for change in self.arguments.dropFirst() {
            guard change.count >= 5, let kind = ChannelKind(rawValue: change[4]) else {
                return reply.error("ERR malformed command")
            }
            self.setListeners(
                of: listener, to: UInt32(littleEndian: change.loadUnaligned(as: UInt32.self)), kind,
                UnsafeRawBufferPointer(rebasing: change[4...]))
        }
        reply.ok()
    }

    private func setListeners(
        of listener: Listener, to count: UInt32, _ kind: ChannelKind, _ name: UnsafeRawBufferPointer
    ) {
        self.inSubscriptions {
            let old = self.lookup(name)
            var counts = old.map { ListenerCounts($0.value) } ?? ListenerCounts()
            counts.set(listener, to: count)
            if counts.isEmpty {
                self.remove(name)
            } else {
                counts.bytes.withUnsafeBytes { self.set(name, $0, expiry: nil) }
            }
            guard kind == .pattern, (old == nil) != counts.isEmpty else { return }
            let pattern = Array(name.dropFirst())
            if counts.isEmpty { self.patterns.remove(pattern) } else { self.patterns.insert(pattern) }
        }
    }

    /// What these runs' clients listened to: they are gone. O(subscriptions).
    private func forgetListeners(where isGone: (Listener) -> Bool) {
        guard self.databases.keys[Databases.subscriptions] > 0 else { return }
        for (name, counts) in self.allListeners() {
            for entry in counts.entries where isGone(entry.listener) {
                name.withUnsafeBytes {
                    self.setListeners(of: entry.listener, to: 0, ChannelKind(rawValue: name[0])!, $0)
                }
                if self.notifies, !self.notices.contains(where: { $0.isForgotten(entry.listener) }) {
                    self.notices.append(.forgotten(entry.listener))
                }
            }
        }
    }

    /// A later run of the node has begun: its clients of before are gone.
    package func forgetListeners(of node: UInt32, before run: UInt64) {
        self.forgetListeners { $0.node == node && $0.run < run }
    }

    /// Runs of nodes whose clients listen. O(subscriptions).
    package var listeners: [Listener] {
        guard self.databases.keys[Databases.subscriptions] > 0 else { return [] }
        var found: [Listener] = []
        for (_, counts) in self.allListeners() {
            for entry in counts.entries where !found.contains(entry.listener) { found.append(entry.listener) }
        }
        return found
    }

    /// In canonical order.
    private func allListeners() -> [(name: [UInt8], counts: ListenerCounts)] {
        self.inSubscriptions {
            (self.firstShard..<self.firstShard + self.shardCount).flatMap { shard in
                self.shards[shard].sortedRecords()
                    .filter { $0.key.first.flatMap(ChannelKind.init) != nil }
                    .map { (Array($0.key), ListenerCounts($0.value)) }
            }
        }
    }

    /// After a restore: patterns are looked through with every message.
    func gatherPatterns() {
        guard self.databases.keys[Databases.subscriptions] > 0 else { return }
        let patterns = self.allListeners().filter { $0.name[0] == ChannelKind.pattern.rawValue }
        self.patterns = Set(patterns.map { Array($0.name.dropFirst()) })
    }

    // MARK: PUBSUB

    func pubsub(_ reply: inout ReplyBuffer) {
        let subcommand = self.arguments[0]
        if spells(subcommand, "channels") {
            self.channels(.channel, &reply)
        } else if spells(subcommand, "shardchannels") {
            self.channels(.shard, &reply)
        } else if spells(subcommand, "numsub") {
            self.listenerCounts(.channel, &reply)
        } else if spells(subcommand, "shardnumsub") {
            self.listenerCounts(.shard, &reply)
        } else if spells(subcommand, "numpat"), self.arguments.count == 1 {
            reply.integer(Int64(self.patterns.count))
        } else if spells(subcommand, "help"), self.arguments.count == 1 {
            reply.array(Self.pubsubHelp.count)
            for line in Self.pubsubHelp { reply.simple(line) }
        } else {
            reply.error("ERR unknown subcommand '", subcommand, limit: 128, "'. Try PUBSUB HELP.")
        }
    }

    private func channels(_ kind: ChannelKind, _ reply: inout ReplyBuffer) {
        guard self.arguments.count <= 2 else {
            return reply.error(
                "ERR unknown subcommand or wrong number of arguments for '", self.arguments[0], "'. Try PUBSUB HELP.")
        }
        let pattern = self.arguments.count == 2 ? self.arguments[1] : nil
        let found =
            self.databases.keys[Databases.subscriptions] == 0
            ? []
            : self.allListeners().filter { listened in
                listened.name[0] == kind.rawValue
                    && (pattern.map { pattern in
                        listened.name.withUnsafeBytes {
                            globMatches(pattern, UnsafeRawBufferPointer(rebasing: $0[1...]))
                        }
                    } ?? true)
            }
        reply.array(found.count)
        for listened in found { reply.bulk(Array(listened.name.dropFirst())) }
    }

    private func listenerCounts(_ kind: ChannelKind, _ reply: inout ReplyBuffer) {
        reply.array(2 * (self.arguments.count - 1))
        for channel in self.arguments.dropFirst() {
            reply.bulk(channel)
            reply.integer(self.listenerCount(kind, channel))
        }
    }

    private static let pubsubHelp: [StaticString] = [
        "PUBSUB <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "CHANNELS [<pattern>]",
        "    Return the currently active channels matching a <pattern> (default: '*').", "NUMPAT",
        "    Return number of subscriptions to patterns.", "NUMSUB [<channel> ...]",
        "    Return the number of subscribers for the specified channels, excluding",
        "    pattern subscriptions(default: no channels).", "SHARDCHANNELS [<pattern>]",
        "    Return the currently active shard level channels matching a <pattern> (default: '*').",
        "SHARDNUMSUB [<shardchannel> ...]",
        "    Return the number of subscribers for the specified shard level channel(s)",
        "HELP", "    Prints this help.",
    ]
}

extension Notice {
    /// As it passes through the engine: u8 what it is; then u8 kind, u32 length of the channel, channel, message; or u32 node,
    /// u64 run; or u8 database, key; or u8 whether it is by key, u8 database, u32 length of the key, key, event; or
    /// u64 microseconds, and for each word u32 length and its bytes; or a command; or keys, as such words; or a `LineNotice`; or
    /// a u64 number or count, which a message's notice may follow.
    var encoded: [UInt8] {
        var out: [UInt8] = []
        switch self {
        case .message(let kind, let channel, let message):
            out = [0, kind.rawValue]
            CommandCoding.put(UInt32(channel.count), into: &out)
            out += channel
            out += message
        case .forgotten(let listener):
            out = [1]
            CommandCoding.put(listener.node, into: &out)
            CommandCoding.put(listener.run, into: &out)
        case .ready(let key):
            out = [2, UInt8(key.database)] + key.key
        case .vanished(let key):
            out = [3, UInt8(key.database)] + key.key
        case .settled(let command):
            out = [6] + command
        case .changed(let isByKey, let key, let event):
            out = [4, isByKey ? 1 : 0, UInt8(key.database)]
            CommandCoding.put(UInt32(key.key.count), into: &out)
            out += key.key
            out += event
        case .slow(let microseconds, let words):
            out = [5]
            CommandCoding.put(microseconds, into: &out)
            out += Self.encode(words)
        case .invalidated(.keys(let keys)): out = [7] + Self.encode(keys)
        case .invalidated(.everything): out = [8]
        case .scriptRead(let keys): out = [9] + Self.encode(keys)
        case .overflowed: out = [10]
        case .line(let notice): out = [11] + notice.encoded
        case .numberedMessage(let number, let kind, let channel, let message):
            out = [12]
            CommandCoding.put(number, into: &out)
            out += Notice.message(kind, channel: channel, message: message).encoded
        case .messageCount(let count):
            out = [13]
            CommandCoding.put(count, into: &out)
        }
        return out
    }

    private static func encode(_ words: [[UInt8]]) -> [UInt8] {
        var out: [UInt8] = []
        for word in words { word.withUnsafeBytes { CommandCoding.append($0, into: &out) } }
        return out
    }

    private static func words(in bytes: UnsafeRawBufferPointer, from start: Int) -> [[UInt8]]? {
        var words: [[UInt8]] = []
        var at = start
        while at + 4 <= bytes.count {
            let length = Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt32.self)))
            guard length <= bytes.count - at - 4 else { return nil }
            words.append(Array(bytes[at + 4..<at + 4 + length]))
            at += 4 + length
        }
        return words
    }

    package init?(_ bytes: UnsafeRawBufferPointer) {
        switch bytes.first {
        case 0:
            guard bytes.count >= 6, let kind = ChannelKind(rawValue: bytes[1]) else { return nil }
            let length = Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 2, as: UInt32.self)))
            guard length <= bytes.count - 6 else { return nil }
            self = .message(kind, channel: Array(bytes[6..<6 + length]), message: Array(bytes[(6 + length)...]))
        case 1:
            guard bytes.count == 13 else { return nil }
            self = .forgotten(Listener(bytes, at: 1))
        case 2, 3:
            guard bytes.count >= 2 else { return nil }
            let key = DatabaseKey(database: Int(bytes[1]), key: Array(bytes[2...]))
            self = bytes[0] == 2 ? .ready(key) : .vanished(key)
        case 4:
            guard bytes.count >= 7 else { return nil }
            let length = Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 3, as: UInt32.self)))
            guard length <= bytes.count - 7 else { return nil }
            let key = DatabaseKey(database: Int(bytes[2]), key: Array(bytes[7..<7 + length]))
            self = .changed(isByKey: bytes[1] != 0, key: key, event: Array(bytes[(7 + length)...]))
        case 5:
            guard bytes.count >= 9 else { return nil }
            let microseconds = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
            guard let words = Self.words(in: bytes, from: 9) else { return nil }
            self = .slow(microseconds: microseconds, words)
        case 6: self = .settled(Array(bytes[1...]))
        case 7, 9:
            guard let keys = Self.words(in: bytes, from: 1) else { return nil }
            self = bytes[0] == 7 ? .invalidated(.keys(keys)) : .scriptRead(keys)
        case 8: self = .invalidated(.everything)
        case 10: self = .overflowed
        case 11:
            guard let notice = LineNotice(UnsafeRawBufferPointer(rebasing: bytes[1...])) else { return nil }
            self = .line(notice)
        case 12:
            guard bytes.count > 9, bytes[9] == 0,
                case .message(let kind, let channel, let message)? = Notice(
                    UnsafeRawBufferPointer(rebasing: bytes[9...]))
            else { return nil }
            let number = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
            guard number > 0 else { return nil }
            self = .numberedMessage(number, kind, channel: channel, message: message)
        case 13:
            guard bytes.count == 9 else { return nil }
            self = .messageCount(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 1, as: UInt64.self)))
        default: return nil
        }
    }

    fileprivate func isForgotten(_ listener: Listener) -> Bool {
        if case .forgotten(listener) = self { true } else { false }
    }
}

/// The value of a subscriptions' record.
private struct ListenerCounts {
    private(set) var entries: [(listener: Listener, count: UInt32)] = []

    init() {}

    init(_ bytes: UnsafeRawBufferPointer) {
        for at in stride(from: 0, to: bytes.count - 15, by: 16) {
            self.entries.append(
                (Listener(bytes, at: at), bytes.loadUnaligned(fromByteOffset: at + 12, as: UInt32.self).littleEndian))
        }
    }

    var isEmpty: Bool { self.entries.isEmpty }
    var sum: Int64 { self.entries.reduce(0) { $0 + Int64($1.count) } }

    var bytes: [UInt8] {
        var out: [UInt8] = []
        for entry in self.entries {
            CommandCoding.put(entry.listener.node, into: &out)
            CommandCoding.put(entry.listener.run, into: &out)
            CommandCoding.put(entry.count, into: &out)
        }
        return out
    }

    mutating func set(_ listener: Listener, to count: UInt32) {
        self.entries.removeAll { $0.listener == listener }
        guard count > 0 else { return }
        let at = self.entries.firstIndex { ($0.listener.node, $0.listener.run) > (listener.node, listener.run) }
        self.entries.insert((listener, count), at: at ?? self.entries.count)
    }
}

extension CommandCoding {
    /// What a node says of its clients' subscriptions; nothing: that it has none.
    ///
    /// - Parameter isForProxy: some of the clients are a proxy's, so the cache is to number its messages.
    package static func subscriptions(
        of listener: Listener, _ changes: [(kind: ChannelKind, name: [UInt8], count: Int)],
        isForProxy: Bool = false
    ) -> [UInt8] {
        var arguments: [[UInt8]] = [[]]
        self.put(listener.node, into: &arguments[0])
        self.put(listener.run, into: &arguments[0])
        if isForProxy { arguments[0].append(1) }
        for change in changes {
            var argument: [UInt8] = []
            self.put(UInt32(change.count), into: &argument)
            argument.append(change.kind.rawValue)
            arguments.append(argument + change.name)
        }
        return self.encode(.subscriptions, arguments)
    }
}
