import Replication

extension CommandTable {
    static let definitions: [CommandSpec] = [
        CommandSpec(.define, "define", 4, .internal, grows: true),
        CommandSpec(.definitions, "definitions", 1, .internal),
        CommandSpec(.adopt, "adopt", -2, .internal),
    ]
}

/// The arguments of `define`: u64 the highest version that its sender knew of, u8 whether it may be a repetition, and a FUNCTION
/// or `setting` in canonical form.
struct DefinitionChange {
    let knownVersion: UInt64
    let isRepeatable: Bool
    let reader: CommandReader
    let byteCount: Int

    init?(_ command: CommandReader) {
        let arguments = command.remainingArguments
        guard arguments.count == 3, let version = UInt64(littleEndianBytes: arguments[0]),
            let reader = CommandReader(arguments[2]), reader.id == .function || reader.id == .setting
        else { return nil }
        self.knownVersion = version
        self.isRepeatable = arguments[1].first == 1
        self.reader = reader
        self.byteCount = arguments[2].count
    }
}

/// A shard's functions and settings are the records of one area, and their version is one more record there.
///
/// `adopt` has u64 the version, and then the key and value of each other record.
extension CacheMachine: ShardState {
    static let versionKey: [UInt8] = [2]
    /// The functions and settings of a sharded cache have at most this size, because they travel between the shards in
    /// one command.
    private static let maxDefinitionBytes = 8 << 20

    package var definitionsQuery: [UInt8] { CommandCoding.encode(.definitions, []) }

    package func command(ordering change: [UInt8], after version: UInt64, isRepeatable: Bool) -> [UInt8] {
        CommandCoding.encode(.define, [version.littleEndianBytes, [isRepeatable ? 1 : 0], change])
    }

    /// Without the version's, in canonical order.
    private var definitionRecords: [Record] {
        self.inDefinitions {
            (self.firstShard..<self.firstShard + self.shardCount).flatMap { self.shards[$0].sortedRecords() }
                .filter { !$0.key.elementsEqual(Self.versionKey) }
        }
    }

    var adoption: [UInt8] {
        let words = self.definitionRecords.flatMap { [Array($0.key), Array($0.value)] }
        return CommandCoding.encode(.adopt, [self.definitionsVersion.littleEndianBytes] + words)
    }

    /// At the first shard. False where it has paused.
    func define(_ command: CommandReader, reply: inout ReplyBuffer) -> Bool {
        guard self.slots != nil, let change = DefinitionChange(command), let id = change.reader.id else {
            reply.error("ERR malformed command")
            return true
        }
        // 1. This shard is started empty, or loses its last writes.
        // 2. A change that it took now would replace all that the others still have.
        guard change.knownVersion <= self.definitionsVersion else {
            reply.error(
                "BUSY nothing was written: the first shard is catching up with functions and settings; try again")
            return true
        }
        var reader = change.reader
        guard self.load(&reader, CommandTable.spec(id), reply: &reply) else { return true }
        guard self.long.isBegun || self.hasRoom(for: change) else {
            reply.error("ERR the libraries of a sharded cache may have 8 MiB in all")
            return true
        }
        let start = self.long.start
        self.isRepeatable = change.isRepeatable
        defer { self.isRepeatable = false }
        guard self.dispatch(id, reply: &reply) else { return false }
        if reply.bytes.dropFirst(start).first != UInt8(ascii: "-") {
            // By the time, so that it is also above versions that this shard has lost and nobody has told it of.
            self.setDefinitionsVersion(max(self.definitionsVersion &+ 1, self.time.nanoseconds))
        }
        return true
    }

    /// Its arguments are loaded.
    private func hasRoom(for change: DefinitionChange) -> Bool {
        guard self.isWord(at: 0, "load") || self.isWord(at: 0, "restore") else { return true }
        return self.definitionRecords.reduce(change.byteCount) { $0 + $1.size } <= Self.maxDefinitionBytes
    }

    func adoptDefinitions(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard self.slots != nil, self.arguments.count % 2 == 1,
            let version = UInt64(littleEndianBytes: self.arguments[0])
        else { throw CommandError("ERR malformed command") }
        reply.ok()
        guard version > self.definitionsVersion else { return }
        let keys = self.definitionRecords.map { Array($0.key) }
        self.inDefinitions {
            for key in keys { key.withUnsafeBytes { _ = self.remove($0) } }
            for at in stride(from: 1, to: self.arguments.count, by: 2) {
                self.set(self.arguments[at], self.arguments[at + 1], expiry: nil)
            }
        }
        self.setDefinitionsVersion(version)
        self.resetSettings()
        self.gatherDefinitions()
    }

    private func setDefinitionsVersion(_ version: UInt64) {
        self.definitionsVersion = version
        Self.versionKey.withUnsafeBytes { key in
            version.littleEndianBytes.withUnsafeBytes { value in
                self.inDefinitions { self.set(key, value, expiry: nil) }
            }
        }
    }
}

extension UInt64 {
    /// Nil unless there are eight.
    init?(littleEndianBytes bytes: UnsafeRawBufferPointer) {
        guard bytes.count == 8 else { return nil }
        self.init(littleEndian: bytes.loadUnaligned(as: UInt64.self))
    }

    var littleEndianBytes: [UInt8] { Swift.withUnsafeBytes(of: self.littleEndian) { Array($0) } }
}
