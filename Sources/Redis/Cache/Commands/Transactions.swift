package import Replication

extension CommandTable {
    static let transactions: [CommandSpec] = [
        CommandSpec(.exec, "exec", 1, .write, grows: true),
        CommandSpec(.multi, "multi", 1, .local),
        CommandSpec(.watch, "watch", -2, .read, keys: (1, -1, 1)),
        CommandSpec(.discard, "discard", 1, .local),
        CommandSpec(.unwatch, "unwatch", 1, .local),
    ]

    /// None if it is no transaction.
    static func commands(inTransaction command: UnsafeRawBufferPointer) -> [UnsafeRawBufferPointer] {
        guard var reader = CommandReader(command), reader.id == .exec, let head = reader.next(), head.count == 4 else {
            return []
        }
        let watched = Int(UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)))
        return Array(reader.remainingArguments.dropFirst(watched))
    }

    /// Such a transaction needs no log entry. Checking its watched keys is a read too.
    package static func onlyReads(transaction: UnsafeRawBufferPointer) -> Bool {
        Self.commands(inTransaction: transaction).allSatisfy { CommandReader($0)?.id.map(Self.spec)?.kind == .read }
    }
}

/// What a watched key is checked against, in one number: its database in the upper byte, below it the index from which it
/// counts as unchanged. From version 7 on, the bit between them says that the key was absent at that index.
package struct WatchMark: RawRepresentable, Sendable {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(database: Int, index: LogIndex, wasAbsent: Bool = false) {
        self.rawValue = UInt64(database) << 56 | (wasAbsent ? 1 << 55 : 0) | index
    }

    package var database: Int { Int(self.rawValue >> 56) }
    package var index: LogIndex { self.rawValue & (1 << 55 - 1) }
    package var wasAbsent: Bool { self.rawValue & 1 << 55 != 0 }
}

/// The state's answer to WATCH, which no client sees: `:`, the index, and a letter for each key. Earlier versions send no letters,
/// and ignore them.
package struct WatchReply {
    fileprivate static let (absent, present) = (UInt8(ascii: "a"), UInt8(ascii: "p"))

    package let index: LogIndex
    private let letters: [UInt8]

    /// Nil for an error.
    package init?(_ reply: some Collection<UInt8>) {
        guard reply.first == UInt8(ascii: ":") else { return nil }
        let digits = reply.dropFirst().prefix { (0x30...0x39).contains($0) }
        self.index = digits.reduce(0) { $0 &* 10 &+ UInt64($1 - 0x30) }
        self.letters = Array(reply[digits.endIndex...])
    }

    package func wasAbsent(_ key: Int) -> Bool { key < self.letters.count && self.letters[key] == Self.absent }
}

/// EXEC: one command that holds a transaction. Its arguments are, first, the watched keys as `WatchMark`, key bytes each,
/// preceded by an argument of u32 their number; then each queued command in canonical form.
extension CacheMachine {
    func watch(_ reply: inout ReplyBuffer) {
        reply.integer(Int64(self.appliedIndex))
        guard self.isReading else { return }
        let letters = self.arguments.map { key in
            let hash = self.hash(key)
            return self.shards[self.shardIndex(hash)].find(key, hash: hash) == nil
                ? WatchReply.absent : WatchReply.present
        }
        reply.bytes.insert(contentsOf: letters, at: reply.bytes.count - 2)
    }

    /// A transaction's keys then count as changed if they were ever written.
    package func forgetIndexes(in command: UnsafeMutableRawBufferPointer) {
        guard var reader = CommandReader(UnsafeRawBufferPointer(command)), reader.id == .exec,
            let head = reader.next(), head.count == 4
        else { return }
        for _ in 0..<UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)) {
            guard let watch = reader.next(), watch.count >= 8 else { return }
            let old = WatchMark(rawValue: UInt64(littleEndian: watch.loadUnaligned(as: UInt64.self)))
            let new = WatchMark(database: old.database, index: 0)
            UnsafeMutableRawBufferPointer(mutating: watch).storeBytes(of: new.rawValue.littleEndian, as: UInt64.self)
        }
    }

    /// One that resumes has been checked.
    func mayRead(transaction: UnsafeRawBufferPointer) -> Bool {
        self.long.transaction != nil || CommandTable.onlyReads(transaction: transaction)
    }

    /// False where it has paused.
    func execute(_ reader: CommandReader, reply: inout ReplyBuffer) -> Bool {
        var walker = reader
        if let position = self.long.transaction {
            walker.position = position
        } else {
            guard let count = self.beginTransaction(&walker, reply: &reply) else { return true }
            reply.array(count)
            self.long.isBegun = false
        }
        while true {
            self.long.transaction = walker.position
            guard let command = walker.next() else { return true }
            if !self.long.isBegun { self.long.start = reply.bytes.count }
            if var inner = CommandReader(command), let id = inner.id {
                self.select(inner.database)
                let spec = CommandTable.spec(id)
                // Its growth was not all known before: a COPY of what the transaction itself has made.
                // A FUNCTION LOAD that resumes has been admitted.
                if self.isBeforeVersion10, self.long.script == nil, self.exceedsLimit(inner, id, size: command.count) {
                    reply.error(CommandError.outOfMemory.text)
                } else if self.load(&inner, spec, reply: &reply) {
                    guard self.dispatch(id, reply: &reply) else { return false }
                    if spec.kind == .write, !id.runsScript { self.noteWrite() }
                }
            }
            if self.attempt.isUnderWay {
                self.checkReply(bytes: reply.bytes.count - self.attempt.replyStart)
                if self.attempt.refusal != nil { return true }
            } else if reply.bytes.count > Self.earlierWriteReplyBytes {
                reply.bytes.removeSubrange(self.long.start...)
                reply.error("ERR done; its reply is left out")
            }
            self.long.beginNext()
            self.long.start = reply.bytes.count
            self.long.transaction = walker.position
            guard self.mayGoOn else { return false }
        }
    }

    /// Whether a transaction is to be run, and how many commands it has. `walker` goes to the first.
    private func beginTransaction(_ walker: inout CommandReader, reply: inout ReplyBuffer) -> Int? {
        guard let head = walker.next(), head.count == 4 else {
            reply.error("ERR malformed command")
            return nil
        }
        let watched = Int(UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)))
        for _ in 0..<watched {
            guard let watch = walker.next(), watch.count >= 8 else {
                reply.error("ERR malformed command")
                return nil
            }
            let mark = WatchMark(rawValue: UInt64(littleEndian: watch.loadUnaligned(as: UInt64.self)))
            if mark.database == Databases.lanes, !self.isBeforeVersion10 {
                guard self.mayHaveResent(use: UnsafeRawBufferPointer(rebasing: watch[8...])) else { continue }
                reply.nullArray()
                return nil
            }
            guard mark.database < Databases.count else {
                reply.error("ERR malformed command")
                return nil
            }
            self.select(mark.database)
            if self.isChanged(UnsafeRawBufferPointer(rebasing: watch[8...]), since: mark) {
                reply.nullArray()
                return nil
            }
        }
        // Once to see that all of it parses, once to run it: a transaction takes effect as a whole or not at all.
        var check = walker
        var count = 0
        while let command = check.next() {
            guard let id = CommandReader(command)?.id, CommandTable.spec(id).kind != .local, id != .exec, id != .watch,
                self.knows(id)
            else {
                reply.error("ERR malformed command")
                return nil
            }
            count += 1
        }
        guard check.isComplete else {
            reply.error("ERR malformed command")
            return nil
        }
        return count
    }

    /// Whether a key was changed after the mark. For an absent key a false yes is allowed, a missed one never.
    private func isChanged(_ key: UnsafeRawBufferPointer, since mark: WatchMark) -> Bool {
        if self.databases.swapped[self.database] > mark.index { return true }
        let hash = self.hash(key)
        let shard = self.shardIndex(hash)
        guard let slot = self.shards[shard].find(key, hash: hash) else { return self.mayHaveRemoved(hash, since: mark) }
        // What is over and not yet freed was there when it was looked at, or went just before.
        let record = self.shards[shard].record(at: slot)!
        return (record.firstDeadline(self.timescale).map(self.isOver) ?? false) || record.modified > mark.index
    }
}
