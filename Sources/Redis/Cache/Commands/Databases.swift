import Replication

/// Databases 0 to 15 of a space: one log, one memory, keys apart. Each has an *area* of its own among the shards; SWAPDB
/// exchanges areas, not keys.
///
/// An area comes into memory when somebody first looks into it, a reader too; into a checkpoint once something was written
/// there. So what one replica's readers asked for shows nowhere in the state.
struct Databases {
    /// Those that clients may select.
    static let count = 16
    /// Beyond theirs lie the areas of what is no key.
    static let areas = 21
    static let scripts = 16
    static let subscriptions = 17
    static let definitions = 18
    /// From `Feature.installs` on.
    static let installation = 19
    /// From `Feature.proxyLanes` on.
    static let lanes = 20

    /// The area of each.
    var area: InlineArray<16, UInt8> = .init { UInt8($0) }
    /// Index of the last SWAPDB that it was part of: what WATCH is checked against.
    var swapped: InlineArray<16, LogIndex> = .init(repeating: 0)
    /// Keys, dead ones that are still there included, by area.
    var keys: InlineArray<21, Int> = .init(repeating: 0)
    /// Of them, those with an expiry.
    var expiring: InlineArray<21, Int> = .init(repeating: 0)

    /// Whether no SWAPDB was ever done.
    var areUntouched: Bool {
        for database in 0..<Self.count where self.swapped[database] != 0 { return false }
        return true
    }
}

extension CacheMachine {
    /// The commands to come are on this database.
    @inline(__always)
    func select(_ database: Int) {
        if database != self.database { self.change(to: database) }
    }

    private func change(to database: Int) {
        self.database = database
        self.enter(area: Int(self.databases.area[database]))
    }

    func enter(area: Int) {
        self.firstShard = area * self.shardCount
        if self.shards.count <= self.firstShard {
            let missing = self.firstShard + self.shardCount - self.shards.count
            self.shards.append(contentsOf: repeatElement(Shard(), count: missing))
            self.tombstones.append(contentsOf: repeatElement(Tombstones(), count: missing))
        }
    }

    /// Of the database selected; of all that clients may select.
    func shards(ofAll all: Bool) -> Range<Int> {
        all
            ? 0..<min(self.shards.count, Databases.count * self.shardCount)
            : self.firstShard..<self.firstShard + self.shardCount
    }

    /// Whether no record lies elsewhere.
    func holdsOnly(_ shards: Range<Int>) -> Bool {
        self.shards.indices.allSatisfy { shards.contains($0) || self.shards[$0].count == 0 }
    }

    func area(of shard: Int) -> Int { shard >> self.shardCount.trailingZeroBitCount }

    /// Keys of one database, and those with an expiry; dead ones that are still there included.
    func keyCount(ofDatabase database: Int) -> (all: Int, expiring: Int) {
        let area = Int(self.databases.area[database])
        return (self.databases.keys[area], self.databases.expiring[area])
    }

    /// Of all databases, for people.
    package var databaseSizes: [(database: Int, keys: Int, expiring: Int)] {
        (0..<Databases.count).map { database in
            let (all, expiring) = self.keyCount(ofDatabase: database)
            return (database, all, expiring)
        }
    }

    /// The database that a command names; an error, and nil, where there is none.
    func database(
        _ word: UnsafeRawBufferPointer, malformed: StaticString? = nil, _ reply: inout ReplyBuffer
    ) -> Int? {
        guard let number = integer(word), Int32(exactly: number) != nil else {
            if let malformed {
                reply.error(malformed)
            } else {
                reply.error(integer(word) == nil ? Text.notInteger : Text.notInt32)
            }
            return nil
        }
        guard (0..<Int64(Databases.count)).contains(number), self.has(database: Int(number)) else {
            reply.error(Text.noSuchDatabase)
            return nil
        }
        return Int(number)
    }

    /// Before version 9, scripts could store keys in any database of any cache. Those keys stay within their reach.
    private func has(database: Int) -> Bool {
        database == 0 || !self.hasOneDatabase || self.isBeforeVersion9 || self.keyCount(ofDatabase: database).all > 0
    }

    /// MOVE: nothing happens where the key is absent here, or present there.
    func move(_ reply: inout ReplyBuffer) {
        let source = self.database
        guard let target = self.database(self.arguments[1], &reply) else { return }
        guard target != source else { return reply.error(Text.sameObject) }
        let key = self.arguments[0]
        guard let record = self.lookup(key) else { return reply.integer(0) }
        self.select(target)
        guard self.lookup(key) == nil else {
            self.select(source)
            return reply.integer(0)
        }
        self.set(key, record.value, expiry: record.expiry, form: record.form)
        self.select(source)
        self.remove(key, keepsTrees: true)
        reply.integer(1)
    }

    /// SWAPDB. O(1), whatever is in them.
    func swapDatabases(_ reply: inout ReplyBuffer) {
        func isNumber(_ at: Int) -> Bool { integer(self.arguments[at]).flatMap(Int32.init(exactly:)) != nil }
        // Redis reads both numbers before it checks their range.
        if isNumber(0), !isNumber(1), !self.isBeforeVersion9 { return reply.error("ERR invalid second DB index") }
        guard
            let one = self.database(self.arguments[0], malformed: "ERR invalid first DB index", &reply),
            let other = self.database(self.arguments[1], malformed: "ERR invalid second DB index", &reply)
        else { return }
        if one != other {
            if self.undo.isOpen { self.undo.save(self.databases) }
            let area = self.databases.area[one]
            self.databases.area[one] = self.databases.area[other]
            self.databases.area[other] = area
            self.databases.swapped[one] = self.appliedIndex
            self.databases.swapped[other] = self.appliedIndex
            self.change(to: self.database)
            self.noteExchange(of: [one, other])
            self.tracking.noteAllChanged()
        }
        reply.ok()
    }
}
