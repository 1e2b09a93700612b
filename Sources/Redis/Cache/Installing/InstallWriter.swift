/// Turns the parts of a file into the steps that install them in a cache, or in one of its shards.
package struct InstallWriter {
    private static let pieceBytes = 1 << 20
    /// One MSET has so many keys, each with at most `shortBytes` in all.
    private static let keysPerCommand = 100
    private static let shortBytes = 1024
    private static let headBytes = 8

    private let step: InstallStep
    private let id: UInt64
    private let hasOneDatabase: Bool
    /// It leads the steps to their shard.
    private var key: [UInt8]?
    private var pieceCount: UInt64 = 0
    /// The steps that `takeSteps` has not returned yet.
    private var steps: [[[UInt8]]] = []
    private var piece = Arguments()
    /// The keys and values of the next MSET.
    private var pairs = Arguments()
    private var database = 0

    /// The arguments of a command in canonical form.
    private struct Arguments {
        private(set) var bytes: [UInt8] = []
        private(set) var count = 0

        mutating func append(_ argument: [UInt8]) {
            argument.withUnsafeBytes { CommandCoding.append($0, into: &self.bytes) }
            self.count += 1
        }

        mutating func takeCommand(_ id: CommandID, database: Int) -> [UInt8] {
            var command: [UInt8] = []
            command.reserveCapacity(InstallWriter.headBytes + self.bytes.count)
            CommandCoding.begin(id, database: database, argumentCount: self.count, into: &command)
            command += self.bytes
            self.bytes.removeAll(keepingCapacity: true)
            self.count = 0
            return command
        }
    }

    /// - Parameters:
    ///   - id: tells this installation from any other.
    ///   - holds: nothing takes effect before `finishingStep`.
    ///   - hasOneDatabase: all keys go into the first.
    package init(id: UInt64, holds: Bool, hasOneDatabase: Bool) {
        self.step = holds ? .hold : .run
        self.id = id
        self.hasOneDatabase = hasOneDatabase
    }

    // MARK: Contents

    package mutating func add(_ value: RedisFile.Value) throws {
        if self.key == nil { self.key = value.key }
        if !self.hasOneDatabase, value.database != self.database {
            self.endPairs()
            self.database = value.database
        }
        guard let string = value.string(ofAtMost: Self.shortBytes - value.key.count) else {
            return try value.forEachCommand(mayRepeat: false) { try self.add(words: $0) }
        }
        if let expiry = value.expiry {
            return self.add(.set, [value.key, string, Array("PXAT".utf8), Array(String(expiry).utf8)])
        }
        self.pairs.append(value.key)
        self.pairs.append(string)
        if self.pairs.count == 2 * Self.keysPerCommand { self.endPairs() }
    }

    /// Not for a shard, like the next two.
    package mutating func removeAll() {
        self.add(.flushall, [])
        self.add(.function, [Array("FLUSH".utf8)])
    }

    package mutating func add(library code: [UInt8]) {
        self.add(.function, [Array("LOAD".utf8), Array("REPLACE".utf8), code])
    }

    /// - Parameter settings: by the names of `CacheSetting`.
    package mutating func configure(_ settings: [String: String]) {
        self.endPairs()
        self.add(.setting, settings.sorted { $0.key < $1.key }.flatMap { [Array($0.key.utf8), Array($0.value.utf8)] })
    }

    private mutating func add(words: [[UInt8]]) throws(RedisFile.Malformed) {
        guard let spec = words[0].withUnsafeBytes({ CommandTable.spec(named: $0) }) else {
            throw RedisFile.Malformed(description: "a value needs a command that this program lacks")
        }
        self.add(spec.id, Array(words.dropFirst()))
    }

    private mutating func add(_ id: CommandID, _ arguments: [[UInt8]]) {
        self.add(command: CommandCoding.encode(id, database: self.database, arguments))
    }

    private mutating func add(command: [UInt8]) {
        if self.piece.bytes.count + command.count > Self.pieceBytes { self.endPiece() }
        self.piece.append(command)
    }

    private mutating func endPairs() {
        guard self.pairs.count > 0 else { return }
        self.add(command: self.pairs.takeCommand(.mset, database: self.database))
    }

    private mutating func endPiece() {
        guard self.piece.count > 0 else { return }
        let piece = self.piece.takeCommand(.exec, database: 0)
        self.steps.append(self.words(of: self.step, piece: piece))
        self.pieceCount += 1
    }

    // MARK: Steps, each as the words of a request

    package var waitingSteps: Int { self.steps.count }

    /// Makes steps of all that was added.
    package mutating func end() {
        self.endPairs()
        self.endPiece()
    }

    package mutating func takeSteps() -> [[[UInt8]]] {
        defer { self.steps = [] }
        return self.steps
    }

    /// It succeeds only if the cache has run every piece without an error. Nil if there are none.
    package var finishingStep: [[UInt8]]? { self.pieceCount == 0 ? nil : self.words(of: .finish, piece: []) }
    package var cancellingStep: [[UInt8]] { self.words(of: .cancel, piece: []) }

    private func words(of step: InstallStep, piece: [UInt8]) -> [[UInt8]] {
        let name = Array("\(CommandTable.spec(.install).name)".utf8)
        return [
            name, self.key ?? [], [step.rawValue], self.id.littleEndianBytes, self.pieceCount.littleEndianBytes, piece,
        ]
    }
}

extension RedisFile.Value {
    /// Nil for a value of another kind, or a longer one.
    fileprivate func string(ofAtMost maxBytes: Int) -> [UInt8]? {
        guard self.kind.type == .string, self.bytes.count <= maxBytes else { return nil }
        var reader = RedisDump.Reader(value: self.bytes)
        return reader.string().flatMap { $0.count <= maxBytes ? $0 : nil }
    }
}
