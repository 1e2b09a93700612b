import Replication

/// Which changes of keys are published, and how: the letters of Redis's `notify-keyspace-events`.
package struct KeyspaceEvents: OptionSet, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }
    private init(_ letter: Unicode.Scalar) {
        self.init(rawValue: 1 << UInt16(Self.letters.firstIndex(of: UInt8(ascii: letter))!))
    }

    /// In the order in which Redis gives them back.
    private static let letters = Array("g$lshzxetdnKEm".utf8)
    static let generic = KeyspaceEvents("g")
    static let string = KeyspaceEvents("$")
    static let list = KeyspaceEvents("l")
    static let set = KeyspaceEvents("s")
    static let hash = KeyspaceEvents("h")
    static let sortedSet = KeyspaceEvents("z")
    static let expired = KeyspaceEvents("x")
    static let evicted = KeyspaceEvents("e")
    static let stream = KeyspaceEvents("t")
    static let new = KeyspaceEvents("n")
    /// On channels of the keys' names.
    static let keyspace = KeyspaceEvents("K")
    /// On channels of the events' names.
    static let keyevent = KeyspaceEvents("E")
    /// `A`.
    private static let all = KeyspaceEvents(rawValue: 1 << 10 - 1)

    /// Nil where a letter is none of Redis's.
    package init?(_ text: some Sequence<UInt8>) {
        self.init(rawValue: 0)
        for letter in text {
            if letter == UInt8(ascii: "A") {
                self.formUnion(.all)
            } else if let bit = Self.letters.firstIndex(of: letter) {
                self.formUnion(KeyspaceEvents(rawValue: 1 << UInt16(bit)))
            } else {
                return nil
            }
        }
    }

    /// As CONFIG GET gives it: `n` does not show where all others are on.
    package var text: [UInt8] {
        let isAll = self.isSuperset(of: .all)
        return (isAll ? [UInt8(ascii: "A")] : [])
            + Self.letters.indices.filter {
                self.contains(KeyspaceEvents(rawValue: 1 << UInt16($0))) && !(isAll && $0 < 11)
            }.map { Self.letters[$0] }
    }
}

/// What the command under way did to a key.
struct KeyChange {
    enum Kind {
        case stored(isNew: Bool)
        case removed
        case expired
        /// What the command alone does not tell.
        case named(KeyspaceEvents, StaticString)
    }

    var database: Int
    var key: [UInt8]
    var kind: Kind
}

/// Keyspace notifications: each node publishes to its own clients what it applies, as the state's setting says.
///
/// The keyspace notes which keys a command stores and removes. When the command is done, its name tells what that is called:
/// so one place knows Redis's events, and nothing is done where none are asked for.
extension CacheMachine {
    /// `old` gives way to `new`; nil: there is none.
    func note(_ old: Record?, with new: Record?, in shard: Int) {
        guard self.notifies, let database = self.database(ofShard: shard) else { return }
        let key = Array((new ?? old)!.key)
        if let old, !self.isAlive(old) {
            if old.expiry.map(self.isOver) ?? false {
                self.changes.append(KeyChange(database: database, key: key, kind: .expired))
            } else {
                self.noteExpiredFields(of: (new ?? old).key, in: shard, areAll: true)
            }
            if new == nil { return }
        }
        guard new != nil else {
            // The command has paused, and stored what was left then.
            if self.long.modifiedBefore != nil, case .stored? = self.changes.last?.kind { self.changes.removeLast() }
            return self.changes.append(KeyChange(database: database, key: key, kind: .removed))
        }
        let isNew = old.map { !self.isAlive($0) } ?? true
        // A command that pauses stores what it has so far.
        if case .stored? = self.changes.last?.kind, self.changes.last!.key == key { return }
        self.changes.append(KeyChange(database: database, key: key, kind: .stored(isNew: isNew)))
    }

    func note(_ type: KeyspaceEvents, _ event: StaticString, _ key: UnsafeRawBufferPointer) {
        guard !self.events.isEmpty, self.notifies else { return }
        self.changes.append(KeyChange(database: self.database, key: Array(key), kind: .named(type, event)))
    }

    /// Of the hash that the command under way is on. Once, however many fields it concerns.
    func noteFields(_ event: StaticString) {
        guard !self.events.isEmpty else { return }
        let isTold = self.changes.contains { change in
            if case .named(_, let told) = change.kind { "\(told)" == "\(event)" } else { false }
        }
        if !isTold { self.note(.hash, event, self.arguments[0]) }
    }

    /// - Parameter areAll: the key has gone with them.
    func noteExpiredFields(of key: UnsafeRawBufferPointer, in shard: Int, areAll: Bool) {
        guard !self.events.isEmpty, self.notifies, let database = self.database(ofShard: shard) else { return }
        self.changes.append(KeyChange(database: database, key: Array(key), kind: .named(.hash, "hexpired")))
        if areAll { self.changes.append(KeyChange(database: database, key: Array(key), kind: .named(.generic, "del"))) }
    }

    /// Of a shard's keys; nil where they are none of clients.
    func database(ofShard shard: Int) -> Int? {
        let area = self.area(of: shard)
        return (0..<Databases.count).first { Int(self.databases.area[$0]) == area }
    }

    private func publish(_ type: KeyspaceEvents, _ event: StaticString, _ change: KeyChange) {
        guard self.events.contains(type) else { return }
        let event = event.withUTF8Buffer { Array($0) }
        let key = DatabaseKey(database: change.database, key: change.key)
        if self.events.contains(.keyspace) { self.give(.changed(isByKey: true, key: key, event: event), about: key) }
        if self.events.contains(.keyevent) { self.give(.changed(isByKey: false, key: key, event: event), about: key) }
    }

    /// Keys that were over, and are freed.
    func publishExpired() {
        for change in self.changes {
            if case .named(let type, let event) = change.kind {
                self.publish(type, event, change)
            } else {
                self.publish(.expired, "expired", change)
            }
        }
        self.changes.removeAll(keepingCapacity: true)
    }

    func publishEvicted() {
        for change in self.changes {
            switch change.kind {
            case .expired: self.publish(.expired, "expired", change)
            case .named(let type, let event): self.publish(type, event, change)
            case .stored, .removed: self.publish(.evicted, "evicted", change)
            }
        }
        self.changes.removeAll(keepingCapacity: true)
    }

    /// The command is done; its arguments are still there.
    func publishChanges(by id: CommandID) {
        var changes = self.changes
        self.changes.removeAll(keepingCapacity: true)
        let isMove = [.rename, .renamenx, .move].contains(id)
        if isMove || [.lmove, .rpoplpush, .blmove, .brpoplpush].contains(id) {
            // Which of two keys is stored first is ours; which is told first is Redis's.
            if changes.count > 1, changes[1].key.elementsEqual(self.arguments[isMove ? 0 : 1]) { changes.swapAt(0, 1) }
        }
        // A new hash is told before its fields.
        if id == .hsetex,
            let at = changes.firstIndex(where: { if case .stored(true) = $0.kind { true } else { false } })
        {
            changes.insert(changes.remove(at: at), at: 0)
        }
        if isMove, let target = changes.last { self.publish(.new, "new", target) }
        for change in changes {
            switch change.kind {
            case .expired: self.publish(.expired, "expired", change)
            case .named(let type, let event): self.publish(type, event, change)
            case .stored(let isNew):
                if isNew, !isMove { self.publish(.new, "new", change) }
                for (type, event) in self.events(of: change, by: id) { self.publish(type, event, change) }
            case .removed:
                for (type, event) in self.events(of: change, by: id) { self.publish(type, event, change) }
                if !isMove { self.publish(.generic, "del", change) }
            }
        }
    }

    private typealias Event = (KeyspaceEvents, StaticString)

    /// What Redis calls the change. A key that went has `del` after it.
    private func events(of change: KeyChange, by id: CommandID) -> [Event] {
        let isGone = if case .removed = change.kind { true } else { false }
        /// Whether the command's word at this place is the changed key.
        func isKey(_ at: Int) -> Bool { at < self.arguments.count && self.arguments[at].elementsEqual(change.key) }
        switch id {
        case .rename, .renamenx: return [(.generic, isGone ? "rename_from" : "rename_to")]
        case .move: return [(.generic, isGone ? "move_from" : "move_to")]
        case .lmove, .blmove, .rpoplpush, .brpoplpush:
            let isNamed = id == .lmove || id == .blmove
            var events: [Event] = []
            if isKey(1), !isGone {
                events.append((.list, !isNamed || self.isWord(at: 3, "left") ? "lpush" : "rpush"))
            }
            if isKey(0) { events.append((.list, isNamed && self.isWord(at: 2, "left") ? "lpop" : "rpop")) }
            return events
        case .smove: return [(.set, isKey(0) ? "srem" : "sadd")]
        case .lmpop, .blmpop:
            let end = 1 + Int(clamping: integer(self.arguments[0]) ?? 0)
            return [(.list, self.isWord(at: end, "left") ? "lpop" : "rpop")]
        case .zmpop, .bzmpop:
            let end = 1 + Int(clamping: integer(self.arguments[0]) ?? 0)
            return [(.sortedSet, self.isWord(at: end, "min") ? "zpopmin" : "zpopmax")]
        case .zadd:
            let options = self.arguments.dropFirst().prefix { Score.parse($0) == nil }
            let increments = options.contains { spells($0, "incr") }
            return [(.sortedSet, increments ? "zincr" : "zadd")]
        case .xgroup: return [(.stream, self.groupEvent)]
        case .set where !isGone:
            let options = self.arguments.dropFirst(2)
            let expires = options.contains { word in
                spells(word, "ex") || spells(word, "px") || spells(word, "exat") || spells(word, "pxat")
            }
            return expires ? [(.string, "set"), (.generic, "expire")] : [(.string, "set")]
        case .setex, .psetex: return [(.string, "set"), (.generic, "expire")]
        case .getex where !isGone: return [(.generic, self.isWord(at: 1, "persist") ? "persist" : "expire")]
        default:
            guard let event = Self.event(of: id), !isGone || Self.removesElements(id) else { return [] }
            return [event]
        }
    }

    private var groupEvent: StaticString {
        if self.isWord(at: 0, "create") { return "xgroup-create" }
        if self.isWord(at: 0, "setid") { return "xgroup-setid" }
        if self.isWord(at: 0, "destroy") { return "xgroup-destroy" }
        return self.isWord(at: 0, "createconsumer") ? "xgroup-createconsumer" : "xgroup-delconsumer"
    }

    /// Whether a key goes with its last element, which has an event as well.
    private static func removesElements(_ id: CommandID) -> Bool {
        switch id {
        case .hdel, .lpop, .rpop, .blpop, .brpop, .ltrim, .lrem, .srem, .spop, .zrem, .zremrangebyscore,
            .zremrangebyrank,
            .zremrangebylex, .zpopmin, .zpopmax, .bzpopmin, .bzpopmax:
            true
        default: false
        }
    }

    private static func event(of id: CommandID) -> Event? {
        switch id {
        case .setnx, .getset, .mset, .msetnx, .bitop: (.string, "set")
        case .setbit, .bitfield: (.string, "setbit")
        case .pfadd, .pfmerge: (.string, "pfadd")
        case .sort: (.list, "sortstore")
        case .append: (.string, "append")
        case .setrange: (.string, "setrange")
        case .incr, .decr, .incrby, .decrby: (.string, "incrby")
        case .incrbyfloat: (.string, "incrbyfloat")
        case .expire, .pexpire, .expireat, .pexpireat: (.generic, "expire")
        case .persist: (.generic, "persist")
        case .copy: (.generic, "copy_to")
        case .restore: (.generic, "restore")
        case .hset, .hsetnx, .hmset: (.hash, "hset")
        case .hincrby: (.hash, "hincrby")
        case .hincrbyfloat: (.hash, "hincrbyfloat")
        case .hdel: (.hash, "hdel")
        case .lpush, .lpushx: (.list, "lpush")
        case .rpush, .rpushx: (.list, "rpush")
        case .linsert: (.list, "linsert")
        case .lset: (.list, "lset")
        case .ltrim: (.list, "ltrim")
        case .lrem: (.list, "lrem")
        case .lpop, .blpop: (.list, "lpop")
        case .rpop, .brpop: (.list, "rpop")
        case .sadd: (.set, "sadd")
        case .srem: (.set, "srem")
        case .spop: (.set, "spop")
        case .sinterstore: (.set, "sinterstore")
        case .sunionstore: (.set, "sunionstore")
        case .sdiffstore: (.set, "sdiffstore")
        case .geoadd: (.sortedSet, "zadd")
        case .georadius, .georadiusbymember: (.sortedSet, "georadiusstore")
        case .geosearchstore: (.sortedSet, "geosearchstore")
        case .zincrby: (.sortedSet, "zincr")
        case .zrem: (.sortedSet, "zrem")
        case .zremrangebyscore: (.sortedSet, "zremrangebyscore")
        case .zremrangebyrank: (.sortedSet, "zremrangebyrank")
        case .zremrangebylex: (.sortedSet, "zremrangebylex")
        case .zpopmin, .bzpopmin: (.sortedSet, "zpopmin")
        case .zpopmax, .bzpopmax: (.sortedSet, "zpopmax")
        case .zunionstore: (.sortedSet, "zunionstore")
        case .zinterstore: (.sortedSet, "zinterstore")
        case .zdiffstore: (.sortedSet, "zdiffstore")
        case .zrangestore: (.sortedSet, "zrangestore")
        case .xadd: (.stream, "xadd")
        case .xdel: (.stream, "xdel")
        case .xtrim: (.stream, "xtrim")
        case .xsetid: (.stream, "xsetid")
        default: nil
        }
    }
}
