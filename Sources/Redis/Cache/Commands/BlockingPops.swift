internal import CKintsugi
import Glibc
import Replication

extension CommandTable {
    static let blockingPops: [CommandSpec] = [
        CommandSpec(.blpop, "blpop", -3, .write, keys: (1, -2, 1)),
        CommandSpec(.brpop, "brpop", -3, .write, keys: (1, -2, 1)),
        CommandSpec(.blmove, "blmove", 6, .write, grows: true, keys: (1, 2, 1)),
        CommandSpec(.brpoplpush, "brpoplpush", 4, .write, grows: true, keys: (1, 2, 1)),
        CommandSpec(.blmpop, "blmpop", -5, .write, keyCount: 2),
        CommandSpec(.bzpopmin, "bzpopmin", -3, .write, keys: (1, -2, 1)),
        CommandSpec(.bzpopmax, "bzpopmax", -3, .write, keys: (1, -2, 1)),
        CommandSpec(.bzmpop, "bzmpop", -5, .write, keyCount: 2),
        CommandSpec(.stand, "stand", -4, .internal, keys: (3, -1, 1)),
    ]
}

/// A key in one of the databases.
package struct DatabaseKey: Hashable, Sendable {
    package var database: Int
    package var key: [UInt8]
}

/// BLPOP and its kin. In the log none of them waits: it pops, or finds nothing. To wait is the business of the node that holds
/// the client, which asks again when an entry that it applied gave the key elements. So no client is handed a job after it has
/// gone. A `WaitingLine` only decides whose request may take it.
extension CacheMachine {
    /// In seconds, with a fraction; 0 is for ever.
    private func checkTimeout(at position: Int) throws(CommandError) {
        guard let seconds = Self.seconds(self.arguments[position]) else {
            throw CommandError("ERR timeout is not a float or out of range")
        }
        guard seconds >= 0 else { throw CommandError("ERR timeout is negative") }
    }

    static func seconds(_ word: UnsafeRawBufferPointer) -> Double? {
        guard let value = Double(String(decoding: word, as: UTF8.self)), value.isFinite, abs(value) < 1e15 else {
            return nil
        }
        return value
    }

    func blpop(isLeft: Bool, _ reply: inout ReplyBuffer) throws(CommandError) {
        let last = self.arguments.count - 1
        try self.checkTimeout(at: last)
        for at in 0..<last {
            guard var list = try self.aggregate(self.arguments[at], .list) else { continue }
            reply.array(2)
            reply.bulk(self.arguments[at])
            let position = isLeft ? 0 : list.count - 1
            reply.bulk(list.first[position].value)
            try self.mustKeep(reply)
            list.first.remove(at: position, self.nodes)
            return self.store(list, at: self.arguments[at])
        }
        reply.nullArray()
    }

    func bzpop(isLargest: Bool, _ reply: inout ReplyBuffer) throws(CommandError) {
        let last = self.arguments.count - 1
        try self.checkTimeout(at: last)
        for at in 0..<last {
            guard var set = try self.aggregate(self.arguments[at], .sortedSet) else { continue }
            reply.array(3)
            reply.bulk(self.arguments[at])
            try self.pop(1, from: &set, isLargest: isLargest, &reply) { _ in }
            return self.store(set, at: self.arguments[at])
        }
        reply.nullArray()
    }

    /// As the command of the same name without its B: the timeout is looked at and left out.
    func popNow(
        timeout position: Int, _ reply: inout ReplyBuffer, _ body: (inout ReplyBuffer) throws(CommandError) -> Void
    ) throws(CommandError) {
        try self.checkTimeout(at: position)
        self.arguments.remove(at: position)
        try body(&reply)
    }

    /// In place. Changing `awaited` from another module copies it, because it has an observer.
    package func setAwaited(_ key: DatabaseKey, _ isAwaited: Bool) {
        if isAwaited { self.awaited.insert(key) } else { self.awaited.remove(key) }
    }

    private var isAnyAwaited: Bool { !self.awaited.isEmpty || !self.awaitedElsewhere.isEmpty }
    private func isAwaited(_ key: DatabaseKey) -> Bool {
        self.awaited.contains(key) || self.awaitedElsewhere[key] != nil
    }

    private var allAwaited: [DatabaseKey] {
        self.awaited.union(self.awaitedElsewhere.keys).sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    /// A key has elements: who waits for it at this node is to ask again.
    func noteReady(_ key: UnsafeRawBufferPointer) {
        guard self.isAnyAwaited else { return }
        let key = DatabaseKey(database: self.database, key: Array(key))
        if self.isAwaited(key) { self.give(.ready(key), about: key) }
    }

    /// A stream went, or another kind of value took its place: who reads it with a group waits for nothing.
    func noteVanished(_ key: UnsafeRawBufferPointer, in shard: Int) {
        guard self.isAnyAwaited, let database = self.database(ofShard: shard) else { return }
        let key = DatabaseKey(database: database, key: Array(key))
        if self.isAwaited(key) { self.give(.vanished(key), about: key) }
    }

    /// A database, or all of them, is empty.
    func noteFlush(ofAll all: Bool) {
        for key in self.allAwaited where all || key.database == self.database { self.give(.vanished(key), about: key) }
    }

    /// All keys of these databases are others.
    func noteExchange(of databases: [Int]) {
        for key in self.allAwaited where databases.contains(key.database) { self.give(.ready(key), about: key) }
    }
}

extension CacheMachine {
    /// After a read. XREAD with BLOCK is asked again and again, and `$` has to stay what a stream had last the first time.
    package func noteSettled(_ query: UnsafeRawBufferPointer) {
        if let settled = self.withLastIDs(query) { self.notices.append(.settled(settled)) }
    }

    private func withLastIDs(_ command: UnsafeRawBufferPointer) -> [UInt8]? {
        guard var reader = CommandReader(command), reader.id == .xread, CommandTable.patience(of: command) != nil
        else { return nil }
        var words: [[UInt8]] = []
        while let word = reader.next() { words.append(Array(word)) }
        guard let streams = words.firstIndex(where: { $0.withUnsafeBytes { spells($0, "streams") } }) else {
            return nil
        }
        let count = (words.count - streams - 1) / 2
        let ids = words.count - count..<words.count
        // `+` waits only while the stream is empty, and then for whatever comes first.
        let open = ids.filter { words[$0] == Array("$".utf8) || words[$0] == Array("+".utf8) }
        guard !open.isEmpty else { return nil }
        self.select(reader.database)
        for at in open {
            let stream = words[at - count].withUnsafeBytes { try? self.aggregate($0, .stream) }
            let last = stream.map { $0.head.last } ?? .zero
            words[at] = Array("\(last.milliseconds)-\(last.sequence)".utf8)
        }
        return CommandCoding.encode(.xread, database: reader.database, words)
    }
}
