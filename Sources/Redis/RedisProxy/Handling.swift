import Cache

/// How the proxy carries one request to a node. The manual has the same table (docs/proxy.md).
struct Handling: Equatable {
    /// Which earlier requests may be unanswered when it is sent.
    enum Order {
        /// It may follow reads and writes.
        case read
        /// It may follow only writes, because a resent read must not see its client's later writes.
        case write
        /// It is part of a transaction, and does nothing yet.
        case queued
        /// It may follow only queued requests, and nothing may follow it.
        case alone
    }

    /// What happens if its node fails before the reply has arrived.
    enum Retry {
        /// It is sent again, which is harmless.
        case free
        /// It is sent again with its ticket.
        case ticketed
        /// The client's connection is closed.
        case never
    }

    var order: Order
    var retry: Retry
    /// It may wait for a key for any length of time.
    var blocks = false
    var change: ConnectionState.Change?

    private static let read = Handling(order: .read, retry: .free)
    private static let write = Handling(order: .write, retry: .ticketed)
    /// The node may carry it out as a read.
    private static let loneWrite = Handling(order: .alone, retry: .ticketed)
    private static let once = Handling(order: .alone, retry: .never)

    private static func changing(_ change: ConnectionState.Change) -> Handling {
        Handling(order: .alone, retry: .free, change: change)
    }

    /// A change that does not affect how the requests behind it are handled, so they need not wait for its reply.
    private static func reading(_ change: ConnectionState.Change) -> Handling {
        Handling(order: .read, retry: .free, change: change)
    }

    /// Whether the request subscribes to the invalidations of other connections, which know this one by its ID at one node.
    static func takesRedirects(_ words: RequestWords) -> Bool {
        words[0].spells("subscribe") && words.contains { $0.elementsEqual("__redis__:invalidate".utf8) }
    }

    /// An `XREAD` with the arguments of its node's `command`. Nil if that cannot stand for it.
    static func settling(_ words: RequestWords, as command: [UInt8]) -> RequestWords? {
        // The reply to `+` may be the very entry whose ID the node has put in its place.
        guard words[0].spells("xread"), !words.contains(where: { $0.spells("+") }) else { return nil }
        return command.withUnsafeBytes { bytes -> RequestWords? in
            guard var reader = CommandReader(bytes), reader.id == .xread else { return nil }
            var settled = [words[0]]
            while let word = reader.next() { settled.append(Array(word)) }
            return settled.count == words.count ? settled : nil
        }
    }

    /// Nil for a request that gives its connection a state which cannot move to another node.
    static func of(_ words: RequestWords, in state: ConnectionState) -> Handling? {
        let spec = words[0].withUnsafeBytes { CommandTable.spec(named: $0) }
        if state.isInTransaction { return Self.ofTransaction(spec) }
        guard let spec else { return .once }
        switch spec.kind {
        case .read: return Self.ofRead(spec.id, words)
        case .write: return Self.ofWrite(spec.id)
        case .local: return Self.ofLocal(spec.id, words, in: state)
        case .internal: return .once
        }
    }

    private static func ofTransaction(_ spec: CommandSpec?) -> Handling? {
        guard let spec else { return nil }
        switch spec.id {
        // It may follow commands that are not in the state yet, so the state cannot tell whether it writes.
        case .exec: return Handling(order: .alone, retry: .ticketed, change: .execute)
        case .discard: return .changing(.discard)
        default:
            guard spec.kind != .local || [.ping, .echo, .info, .time, .unwatch].contains(spec.id) else { return nil }
            return Handling(order: .queued, retry: .free, change: .queue)
        }
    }

    private static func ofRead(_ id: CommandID, _ words: RequestWords) -> Handling {
        switch id {
        case .watch: return .changing(.watch)
        case .xread where words.contains(where: { $0.spells("block") }):
            // Another node would take these for the stream's end at a later time, and skip the entries in between.
            let startsAtEnd = words.contains { $0.spells("$") || $0.spells("+") }
            return Handling(order: .alone, retry: startsAtEnd ? .never : .free, blocks: true)
        default: return .read
        }
    }

    private static func ofWrite(_ id: CommandID) -> Handling {
        switch id {
        case _ where id.blocks: Handling(order: .alone, retry: .ticketed, blocks: true)
        case .sort, .georadius, .georadiusbymember, .script, .function: .loneWrite
        // Outside a transaction, it only gets an error.
        case .exec: .read
        default: .write
        }
    }

    private static func ofLocal(_ id: CommandID, _ words: RequestWords, in state: ConnectionState) -> Handling? {
        switch id {
        case .ping, .echo, .info, .role, .time, .lastsave, .command, .cluster, .auth, .discard: .read
        case .multi: .changing(.begin)
        case .unwatch: .changing(.unwatch)
        // Each watched key would have to be restored in its own database, and each subscription in its own cache.
        case .select: state.isWatching || !state.subscriptions.isEmpty ? nil : .changing(.set(.database))
        case .hello: Self.ofHello(words)
        case .client: Self.ofClient(words)
        case .config: words.count > 1 && words[1].spells("get") ? .read : .once
        // An attachment is a write behind all earlier ones, so at another node these wait for those too.
        case .wait, .waitaof: Handling(order: .alone, retry: .ticketed, blocks: true)
        case .subscribe: Self.takesRedirects(words) ? nil : .reading(.subscribe(.channel))
        case .psubscribe: .reading(.subscribe(.pattern))
        case .ssubscribe: .reading(.subscribe(.shard))
        case .unsubscribe: .reading(.unsubscribe(.channel))
        case .punsubscribe: .reading(.unsubscribe(.pattern))
        case .sunsubscribe: .reading(.unsubscribe(.shard))
        case .monitor, .sync, .psync, .replconf: nil
        default: .once
        }
    }

    /// `HELLO` alone only describes the connection. Its first argument sets the protocol's version, and more may set a name.
    private static func ofHello(_ words: RequestWords) -> Handling {
        switch words.count {
        case 1: .read
        case 2: .changing(.set(.version))
        default: .changing(.set(.versionAndName))
        }
    }

    private static func ofClient(_ words: RequestWords) -> Handling? {
        if words.count == 2, words[1].spells("id") { return .reading(.learnID) }
        guard words.count > 2 else { return .read }
        switch String(decoding: words[1].prefix(16), as: UTF8.self).lowercased() {
        case "setname": return .changing(.set(.name))
        case "setinfo": return .changing(.set(words[2].spells("lib-name") ? .libraryName : .libraryVersion))
        case "no-evict": return .changing(.set(.noEvict))
        case "no-touch": return .changing(.set(.noTouch))
        case "kill", "unblock": return .once
        case "tracking" where words.contains(where: { $0.spells("redirect") }): return nil
        case "tracking": return .changing(words[2].spells("off") ? .endTracking : .track)
        case "caching": return .reading(.exceptFromTracking)
        case "reply": return nil
        default: return .read
        }
    }
}
