/// Commands that a change of primary cut off, to be carried out again: only where nobody has written to their keys since.
///
/// Those that share a key, be it through others, make one transaction. It watches its keys at the index that the log was cut
/// after, so it takes effect as a whole or, where one of them was written since, not at all. Done twice it is done once.
/// It also watches the lanes of a proxy's writes, and does nothing if the proxy may have sent one of them again.
package struct Replay: Sendable {
    package struct Part: Sendable {
        /// For the log.
        package var transaction: [UInt8]
        /// Tells whether that would take effect, and does nothing.
        package var trial: [UInt8]
        package var commands: Int
    }

    package private(set) var parts: [Part] = []
    /// Commands that may touch keys which they do not name, such as FLUSHALL or a script; transactions that watched something;
    /// and what is too large for one transaction.
    package private(set) var leftAlone = 0

    private struct Key: Hashable {
        var database: Int
        var bytes: [UInt8]
    }

    /// - Parameters:
    ///   - commands: in the order of the log, in canonical form.
    ///   - index: the last entry before them.
    package init(_ commands: [[UInt8]], after index: UInt64, maxBytes: Int) {
        // Place of the part that a key belongs to; parts that turn out to share one are joined to the older.
        var owners: [Key: Int] = [:]
        var joined: [(keys: [Key], commands: [(place: Int, bytes: [UInt8])])] = []
        for (place, command) in commands.enumerated() {
            guard let found = Self.flattened(command) else {
                self.leftAlone += 1
                continue
            }
            let keys = found.flatMap(\.keys)
            let parts = Set(keys.compactMap { owners[$0] }).sorted()
            let part = parts.first ?? joined.count
            if parts.isEmpty { joined.append(([], [])) }
            for other in parts.dropFirst() {
                for key in joined[other].keys { owners[key] = part }
                joined[part].keys += joined[other].keys
                joined[part].commands += joined[other].commands
                joined[other] = ([], [])
            }
            for key in keys where owners[key] == nil {
                owners[key] = part
                joined[part].keys.append(key)
            }
            joined[part].commands += found.map { (place, $0.bytes) }
        }
        let lanes = commands.map(Self.lane)
        for part in joined where !part.commands.isEmpty {
            let commands = part.commands.enumerated().sorted {
                ($0.element.place, $0.offset) < ($1.element.place, $1.offset)
            }
            let origins = Set(part.commands.map(\.place))
            let places = origins.count
            let watched =
                part.keys
                + Set(origins.compactMap { lanes[$0] }).sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
            var arguments: [[UInt8]] = [Self.bytes(UInt32(watched.count))]
            for key in watched {
                arguments.append(Self.bytes(WatchMark(database: key.database, index: index).rawValue) + key.bytes)
            }
            let trial = CommandCoding.encode(.exec, arguments)
            arguments += commands.map(\.element.bytes)
            let transaction = CommandCoding.encode(.exec, arguments)
            guard transaction.count <= maxBytes else {
                self.leftAlone += places
                continue
            }
            self.parts.append(Part(transaction: transaction, trial: trial, commands: places))
        }
    }

    /// Whether the reply to a part says that it took effect.
    package static func tookEffect(_ reply: [UInt8]) -> Bool {
        !reply.starts(with: Array("*-1".utf8)) && reply.first != 0x2d
    }

    /// A command as a client would write it, for people; of a transaction each command is one word.
    package static func words(of command: UnsafeRawBufferPointer) -> [String] {
        guard var reader = CommandReader(command), let id = reader.id else { return [] }
        var words = ["\(CommandTable.spec(id).name)"]
        if id == .exec, let head = reader.next(), head.count == 4 {
            for _ in 0..<UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)) { _ = reader.next() }
            while let inner = reader.next() { words.append(Self.words(of: inner).joined(separator: " ")) }
        }
        while let argument = reader.next() { words.append(String(decoding: argument, as: UTF8.self)) }
        return words
    }

    /// What stands for the use of a lane among the watched keys. Nil for a command without a ticket.
    private static func lane(of command: [UInt8]) -> Key? {
        let ticket = command.withUnsafeBytes { LaneTicket(carriedBy: $0) }
        return ticket.map { Key(database: Databases.lanes, bytes: $0.use.encoded) }
    }

    private static func bytes<T: FixedWidthInteger>(_ value: T) -> [UInt8] {
        withUnsafeBytes(of: value.littleEndian) { Array($0) }
    }

    /// A command with its keys, or those of a transaction; nil where it cannot be told what it touches.
    private static func flattened(_ command: [UInt8]) -> [(bytes: [UInt8], keys: [Key])]? {
        command.withUnsafeBytes { bytes in
            guard var reader = CommandReader(bytes), let id = reader.id else { return nil }
            guard id == .exec else {
                // A transaction waits for nothing, so it has no use for a claim.
                let plain = BlockingCommand(bytes).map { Array($0.plain) } ?? command
                return Self.keys(of: bytes).map { [(plain, $0)] }
            }
            guard let head = reader.next(), head.count == 4, head.allSatisfy({ $0 == 0 }) else { return nil }
            var found: [(bytes: [UInt8], keys: [Key])] = []
            while let inner = reader.next() {
                guard let keys = Self.keys(of: inner) else { return nil }
                found.append((Array(inner), keys))
            }
            return found.isEmpty ? nil : found
        }
    }

    private static func keys(of command: UnsafeRawBufferPointer) -> [Key]? {
        guard let reader = CommandReader(command), let id = reader.id else { return nil }
        let (spec, arguments) = (CommandTable.spec(id), reader.remainingArguments)
        let reachesFurther =
            id.isScript || id == .move || id == .copy && arguments.dropFirst(2).contains { spells($0, "db") }
            || spec.keyPattern(arguments.count, { arguments[$0] }) != nil
        let deliversMessages = id == .xreadgroup || id == .spublish
        let places = spec.keyPlaces(arguments.count) { arguments[$0] }
        guard !reachesFurther, !deliversMessages, id != .stand, id != .install, !places.isEmpty else { return nil }
        return places.map { Key(database: reader.database, bytes: Array(arguments[$0])) }
    }
}
