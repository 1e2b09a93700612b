/// What a command is charged before it changes anything: by what it makes of the state, not by its own length.
///
/// 1. `SETRANGE k 33554431 x` has 60 bytes and makes a value of 32 MiB; `COPY` has none of the bytes that it adds.
/// 2. Charged by its length, a pipeline of 107 KB kills every node, and again at each start: the log has it.
///
/// At the door the node looks at the memory it really uses; but there a key may not be there yet that an earlier command of
/// the same pipeline makes. So the last word is at apply: by the contents, which every replica counts alike, and by the limit
/// that stands in the entry. (What slabs and tables take depends on their history, and differs.)
///
/// What cannot be known before is measured afterwards, and undone. See `Attempt`.
extension CacheMachine {
    /// What `contentLimit` is compared with.
    @inline(__always)
    var countedBytes: Int { self.contentBytes - self.heldBytes + (self.isBeforeVersion10 ? 0 : self.elementBytes) }

    /// By how much an evicting cache may pass its limit. The leader may have set that before there were any victims.
    static let excessWithVictims = 4 << 20

    /// Bytes that the state may grow by. O(1), for a transaction O(commands).
    package func growth(by command: UnsafeRawBufferPointer) -> Int {
        guard let reader = CommandReader(command), let id = reader.id, CommandTable.spec(id).mayGrow else { return 0 }
        self.select(reader.database)
        return self.growth(by: reader, id, size: command.count)
    }

    /// Whether a command has to be refused, on every replica. One that goes on after a pause is not asked again.
    @inline(__always)
    func exceedsLimit(_ reader: CommandReader, _ id: CommandID, size: Int) -> Bool {
        // Where it has paused before it changed anything the answer is the same.
        guard CommandTable.spec(id).mayGrow, self.long.step == 0, self.long.phase == 0 else { return false }
        let growth = self.growth(by: reader, id, size: size)
        let excess = self.countedBytes + growth - self.contentLimit
        return growth > 0 && excess > 0 && (self.isBeforeVersion7 || excess > self.toleratedExcess(of: id))
    }

    /// From version 10 on, only a command that follows no write is asked about, so this depends on the victims alone.
    private func toleratedExcess(of id: CommandID) -> Int {
        // A transaction was charged as a whole, and must not fail halfway. Only these commands can grow more than was known then.
        if self.long.transaction != nil, self.long.script == nil, ![.copy, .setrange, .setbit, .bitfield].contains(id) {
            return .max
        }
        if self.hasVictims { return Self.excessWithVictims }
        // A script that has popped a job must be able to store it elsewhere.
        return self.long.script?.hasWritten == true ? 1 << 20 : 0
    }

    /// Bytes that the contents may grow by, as far as the state of now tells.
    private func growth(by reader: CommandReader, _ id: CommandID, size: Int) -> Int {
        var reader = reader
        switch id {
        case .setrange:
            guard let key = reader.next(), let offset = reader.next().flatMap(integer), let part = reader.next(),
                offset >= 0, offset <= Int64(Text.maxStringBytes)
            else { return size }
            return size + max(0, Int(offset) + part.count - self.valueLength(key))
        case .setbit, .bitfield:
            guard let key = reader.next() else { return size }
            // An offset comes first, or after BITFIELD's types; `#` counts in fields, which have 64 bits at most.
            var end: Int64 = 0
            var isOffset = id == .setbit
            while let word = reader.next() {
                let isCounted = word.first == UInt8(ascii: "#")
                let number = integer(isCounted ? UnsafeRawBufferPointer(rebasing: word.dropFirst()) : word) ?? 0
                if isOffset {
                    end = max(end, isCounted ? number.multipliedReportingOverflow(by: 64).partialValue : number)
                }
                isOffset = word.count < 4 && (word.first == UInt8(ascii: "u") || word.first == UInt8(ascii: "i"))
            }
            return size + max(0, Int(min(end / 8, Int64(Text.maxStringBytes))) - self.valueLength(key))
        case .xgroup, .function, .script:
            guard !self.isBeforeVersion7, let word = reader.next() else { return size }
            let adding: [StaticString] = ["create", "createconsumer", "load", "restore"]
            return adding.contains { spells(word, $0) } ? size : 0
        case .define:
            guard let change = DefinitionChange(reader), change.reader.id == .function else { return 0 }
            return self.growth(by: change.reader, .function, size: size)
        case .install: return InstallRequest(reader)?.step == .run ? size : 0
        case .pfadd, .pfmerge: return size + 12_304
        case .copy:
            return size + (reader.next().map { self.valueBytes($0) } ?? 0)
        case .exec:
            guard let head = reader.next(), head.count == 4 else { return 0 }
            for _ in 0..<UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)) where reader.next() == nil {
                return 0
            }
            var sum = 0
            while let command = reader.next() {
                guard let inner = CommandReader(command), let id = inner.id, id != .exec,
                    CommandTable.spec(id).mayGrow
                else { continue }
                self.select(inner.database)
                sum += self.growth(by: inner, id, size: command.count)
            }
            return sum
        default:
            return size
        }
    }

    /// Before version 10, the elements of a value are taken to be as long as its first few.
    private func valueBytes(_ key: UnsafeRawBufferPointer) -> Int {
        let hash = self.hash(key)
        let shard = self.shardIndex(hash)
        return self.shards[shard].find(key, hash: hash).map { self.valueBytes(self.shards[shard].record(at: $0)!) } ?? 0
    }

    private func valueBytes(_ record: Record) -> Int {
        guard record.form.treeCount > 0 else { return record.valueLength }
        guard self.isBeforeVersion10 else { return record.elementBytes }
        let elements = self.aggregate(record).first
        return elements.count * elements.elementBytes
    }

    /// What a value of many elements takes beside its record. In a read, as this node has them in leaves.
    private func elementMemory(_ record: Record) -> Int {
        guard record.form.treeCount > 0, self.isReading, let root = self.aggregate(record).first.root else {
            return record.form.treeCount > 0 ? self.valueBytes(record) : 0
        }
        let leaf = root.firstLeaf
        return root.count * (leaf.size + MemoryLayout<TreeChild>.stride) / leaf.fanout
    }

    // MARK: MEMORY

    func memory(_ reply: inout ReplyBuffer) throws(CommandError) {
        if self.isWord(at: 0, "usage"), self.arguments.count > 1 {
            var at = 2
            while at < self.arguments.count {
                guard self.isWord(at: at, "samples"), at + 1 < self.arguments.count else { throw .syntax }
                guard try self.number(at: at + 1) >= 0 else { throw .syntax }
                at += 2
            }
            guard let record = self.lookup(self.arguments[1], touches: false) else { return reply.null() }
            // With its place in the table.
            reply.integer(Int64(record.size + 8 + self.elementMemory(record)))
        } else if self.isWord(at: 0, "stats") {
            // Each node counts its own.
            let used = Int64(self.isReading ? self.usedMemory : self.countedBytes)
            let values: [(StaticString, Int64)] = [
                ("total.allocated", used), ("keys.count", Int64(self.count)),
                ("keys.bytes-per-key", self.count == 0 ? 0 : used / Int64(self.count)),
                ("dataset.bytes", Int64(self.countedBytes)),
            ]
            reply.map(values.count)
            for (name, value) in values {
                reply.bulk(name)
                reply.integer(value)
            }
        } else if self.isWord(at: 0, "doctor") {
            reply.bulk("Nothing to complain of is known. INFO memory says what is used.")
        } else if self.isWord(at: 0, "malloc-stats") {
            reply.bulk("Stats not supported for the current allocator")
        } else if self.isWord(at: 0, "purge") {
            reply.ok()
        } else {
            reply.lines(Self.memoryHelp)
        }
    }

    private static let memoryHelp: [StaticString] = [
        "MEMORY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "DOCTOR",
        "    Return memory problems reports.", "MALLOC-STATS",
        "    Return internal statistics report from the memory allocator.", "PURGE",
        "    Attempt to purge dirty pages for reclamation by the allocator.", "STATS",
        "    Return information about the memory usage of the server.", "USAGE <key> [SAMPLES <count>]",
        "    Return memory in bytes used by <key> and its value. Nested values are",
        "    sampled up to <count> times (default: 5, 0 means sample all).", "HELP", "    Prints this help.",
    ]
}
