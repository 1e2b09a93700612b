import Cache
import Client

/// Writes the parts of a file to a cache, many commands at a time.
struct CacheWriter {
    private let connection: CacheConnection
    private var batch: [[[UInt8]]] = []
    private var batchBytes = 0
    /// The keys and values of the next MSET.
    private var pairs: [[UInt8]] = []
    private var database = 0
    /// Each batch is a transaction, so that it takes effect whole or not at all. Otherwise:
    ///
    /// 1. During a failover, entries 1 to 500 of a stream are refused, and 501 to 1000 are added.
    /// 2. The batch is sent again, and the stream takes no entry below its last.
    private var isOrdered = false
    private(set) var sentBytes = 0

    init(_ connection: CacheConnection) { self.connection = connection }

    /// May hold the part back until `flush`.
    ///
    /// - Parameter replaces: the key may exist.
    mutating func write(_ part: RedisFile.Part, replaces: Bool) throws {
        switch part {
        case .time, .space, .missingShard: break
        case .function(let code):
            try self.continueBatch(in: self.database, isOrdered: false)
            try self.add(CacheConnection.commands("FUNCTION LOAD REPLACE")[0] + [code])
        case .value(let value):
            if replaces, value.isLarge {
                // In a batch of its own, which is not repeated once the first elements are written.
                try self.continueBatch(in: value.database, isOrdered: false)
                try self.add([Array("DEL".utf8), value.key])
                try self.flush()
            }
            // A transaction stays within one shard.
            if self.isOrdered { try self.flush() }
            try self.continueBatch(in: value.database, isOrdered: value.needsOrder)
            guard let string = value.plainString else { return try value.forEachCommand { try self.add($0) } }
            self.pairs += [value.key, string]
            if self.pairs.count == 2 * CacheConnection.keysPerCommand { try self.addPairs() }
        }
    }

    private mutating func addPairs() throws(ClientError) {
        guard !self.pairs.isEmpty else { return }
        let words = [Array("MSET".utf8)] + self.pairs
        self.pairs.removeAll(keepingCapacity: true)
        try self.add(words)
    }

    mutating func flush() throws(ClientError) {
        try self.addPairs()
        guard !self.batch.isEmpty else { return }
        let commands =
            self.isOrdered
            ? CacheConnection.commands("MULTI") + self.batch + CacheConnection.commands("EXEC") : self.batch
        let replies = try self.connection.run(commands, in: self.database)
        // A repeated transaction has other errors too. If they mean a gap, the comparison finds it.
        if self.isOrdered, case .array(let results)? = replies.last {
            for case .error(let text) in results where ClientError(reply: text).code == ClientError.outOfMemory {
                throw ClientError(reply: text)
            }
        }
        self.batch = []
        self.batchBytes = 0
    }

    private mutating func continueBatch(in database: Int, isOrdered: Bool) throws(ClientError) {
        if database != self.database || isOrdered != self.isOrdered { try self.flush() }
        self.database = database
        self.isOrdered = isOrdered
    }

    private mutating func add(_ words: [[UInt8]]) throws(ClientError) {
        let bytes = words.reduce(0) { $0 + $1.count }
        if !CacheConnection.fitInOneBatch(commands: self.batch.count + 1, bytes: self.batchBytes + bytes) {
            try self.flush()
        }
        self.batch.append(words)
        self.batchBytes += bytes
        self.sentBytes += bytes
    }
}
