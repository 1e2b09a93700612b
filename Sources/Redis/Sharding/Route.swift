import Cache

/// Where a command for a sharded cache goes.
enum Route {
    struct Part {
        let shard: Int
        /// Nil for the command as it is.
        var command: [UInt8]?
    }

    /// The command and its reply pass unchanged.
    case one(shard: Int)
    case divided([Part], ReplyMerge)

    /// - Parameter listed: the shards that SCAN, KEYS, DBSIZE and RANDOMKEY cover, in ascending order.
    init(_ command: UnsafeRawBufferPointer, by map: ShardMap, listed: () -> [Int]) {
        let use = SlotUse(of: command)
        guard use.isCrossing, let reader = CommandReader(command), let id = reader.id else {
            self = .one(shard: map.position(of: use.slots?.lowerBound ?? 0))
            return
        }
        let arguments = reader.remainingArguments
        func each(_ shards: some Sequence<Int>, _ merge: ReplyMerge) -> Route {
            .divided(shards.map { Part(shard: $0) }, merge)
        }
        func has(_ subcommands: StaticString...) -> Bool {
            subcommands.contains { word in arguments.first.map { spells($0, word) } ?? false }
        }
        switch id {
        case .mget, .mset, .del, .unlink, .exists, .touch:
            self = Self.byKey(id, arguments, map, isNoTouch: reader.isNoTouch, ticket: LaneTicket(carriedBy: command))
        case .scan: self = Self.scan(arguments, map, listed: listed())
        case .keys: self = each(listed(), .concatenation)
        case .dbsize: self = each(listed(), .sum)
        case .randomkey: self = each(listed(), .anyKey)
        case .script where has("exists"): self = each(map.shards.indices, .conjunction)
        case .script: self = has("load", "flush") ? each(map.shards.indices, .first) : .one(shard: 0)
        // Changes of functions and settings come as `define`, for the first shard, once all nodes know that command.
        case .function where has("load", "flush", "delete", "restore"):
            // Cluster clients send it to every master, and a shard refuses a library that it has.
            self = each(listed().isEmpty ? Array(map.shards.indices) : listed(), .first)
        case .function: self = .one(shard: 0)
        // Any shard may publish: a script, or a keyspace event. So each knows all subscriptions.
        case .flushdb, .flushall, .setting, .subscriptions: self = each(map.shards.indices, .first)
        case .attach: self = each(map.shards.indices, .greatest)
        case .exec where use.slots?.lowerBound == use.slots?.upperBound:
            self = .error("CROSSSLOT a transaction is of one slot, and this one has a command for all shards")
        default: self = .error("CROSSSLOT Keys in request don't hash to the same slot")
        }
    }

    private static func error(_ text: String) -> Route { .divided([], .error(text)) }

    /// - Parameter ticket: each part carries it, because each shard keeps its own replies.
    private static func byKey(
        _ id: CommandID, _ arguments: [UnsafeRawBufferPointer], _ map: ShardMap, isNoTouch: Bool, ticket: LaneTicket?
    ) -> Route {
        let step = CommandTable.spec(id).keys.step
        guard arguments.count % step == 0 else { return .error("ERR wrong number of arguments for 'mset' command") }
        var words = [[UnsafeRawBufferPointer]](repeating: [], count: map.shards.count)
        let owners = stride(from: 0, to: arguments.count, by: step).map { at in
            let shard = map.position(of: HashSlot.of(arguments[at]))
            words[shard] += arguments[at..<at + step]
            return shard
        }
        let parts = words.indices.filter { !words[$0].isEmpty }.map { shard in
            var command: [UInt8] = []
            CommandCoding.begin(id, argumentCount: words[shard].count, into: &command)
            for word in words[shard] { CommandCoding.append(word, into: &command) }
            if isNoTouch { CommandCoding.markAsNoTouch(&command) }
            ticket?.stamp(&command)
            return Part(shard: shard, command: command)
        }
        return .divided(parts, id == .mget ? .values(owners: owners) : id == .mset ? .first : .sum)
    }

    /// A cursor is a shard's first slot, followed by 16 bits of that shard's own cursor.
    private static func scan(_ arguments: [UnsafeRawBufferPointer], _ map: ShardMap, listed: [Int]) -> Route {
        guard let cursor = arguments.first.flatMap({ UInt64(String(decoding: $0, as: UTF8.self)) }) else {
            return .error("ERR invalid cursor")
        }
        func start(of shard: Int) -> Int { map.shards[shard].slots.lowerBound << 16 }
        let rest = listed.drop { start(of: $0) + 0xffff < cursor }
        guard let shard = rest.first else { return .divided([], .scan(start: 0, next: 0)) }
        let own = max(0, Int(cursor) - start(of: shard))
        let command = CommandCoding.encode(.scan, [Array("\(own)".utf8)] + arguments.dropFirst().map { Array($0) })
        return .divided(
            [Part(shard: shard, command: command)],
            .scan(start: start(of: shard), next: rest.dropFirst().first.map(start) ?? 0))
    }
}
