/// The commands, keys and channels that one user may use in one space.
///
/// A script's command carries its caller's rules after its arguments. So every replica refuses the same calls, whatever its copy of
/// the catalog says, and also when the log is replayed.
package struct CommandRules: Equatable, Sendable {
    package enum Denial: Equatable, Sendable {
        case command
        case key([UInt8])
        case channel([UInt8])
    }

    /// One bit for each `CommandID`.
    private var allowed = [UInt8](repeating: 0, count: Self.bitmapBytes)
    /// Full names, such as `config|set`. Other subcommands follow their command.
    private var deniedSubcommands: [[UInt8]] = []
    private var readable: [[UInt8]]
    private var writable: [[UInt8]]
    private var channels: [[UInt8]]
    private var hasAllKeys: Bool

    private static let bitmapBytes = 64
    private static let everything = [UInt8(ascii: "*")]

    /// - Parameter allows: asked with a command's name, and with the full name of each subcommand.
    package init(
        readable: [[UInt8]], writable: [[UInt8]], channels: [[UInt8]], allows: (CommandSpec, _ name: String) -> Bool
    ) {
        self.readable = readable + writable
        self.writable = writable
        self.channels = channels
        self.hasAllKeys = writable.contains(Self.everything)
        for spec in CommandTable.specs where spec.kind != .internal {
            var isAllowed = allows(spec, "\(spec.name)")
            for subcommand in CommandTable.subcommands where subcommand.container == spec.id {
                let name = "\(subcommand.fullName)"
                if allows(spec, name) { isAllowed = true } else { self.deniedSubcommands.append(Array(name.utf8)) }
            }
            if isAllowed { self.allowed[Int(spec.id.rawValue / 8)] |= 1 << (spec.id.rawValue % 8) }
        }
    }

    package var readsAllKeys: Bool { self.readable.contains(Self.everything) }

    /// By the patterns alone.
    package func mayRead(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { Self.matches(self.readable, $0) } }

    /// O(1) for a user with all keys, except for subcommands and channels.
    ///
    /// - Parameters:
    ///   - count: of the arguments, without the name. The command's arity has been checked.
    ///   - argument: by position, from 0.
    @inline(__always)
    package func denial(of id: CommandID, count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Denial? {
        guard self.allowed[Int(id.rawValue / 8)] & 1 << (id.rawValue % 8) != 0 else { return .command }
        if count > 0, CommandTable.hasSubcommands(id), self.deniesSubcommand(argument(0), of: id) { return .command }
        switch id {
        case .publish, .spublish: return self.denial(ofChannels: 0..<1, argument)
        case .subscribe, .ssubscribe: return self.denial(ofChannels: 0..<count, argument)
        case .psubscribe: return self.denial(ofChannels: 0..<count, arePatterns: true, argument)
        case .sunsubscribe: return nil
        default: return self.hasAllKeys ? nil : self.denial(ofKeysIn: CommandTable.spec(id), count, argument)
        }
    }

    private func deniesSubcommand(_ word: UnsafeRawBufferPointer, of id: CommandID) -> Bool {
        guard let subcommand = CommandTable.subcommand(of: id, named: word) else { return false }
        return self.deniedSubcommands.contains(Array("\(subcommand.fullName)".utf8))
    }

    private func denial(
        ofChannels places: Range<Int>, arePatterns: Bool = false, _ argument: (Int) -> UnsafeRawBufferPointer
    ) -> Denial? {
        guard !self.channels.contains(Self.everything) else { return nil }
        // One pattern may match another and still stand for more channels, so patterns have to be equal.
        let denied = places.first { place in
            arePatterns
                ? !self.channels.contains(Array(argument(place))) : !Self.matches(self.channels, argument(place))
        }
        return denied.map { .channel(Array(argument($0))) }
    }

    private func denial(ofKeysIn spec: CommandSpec, _ count: Int, _ argument: (Int) -> UnsafeRawBufferPointer)
        -> Denial?
    {
        // A script's own calls are checked when it makes them.
        let patterns = spec.kind == .write && !spec.id.runsScript ? self.writable : self.readable
        for place in spec.keyPlaces(count, argument) where !Self.matches(patterns, argument(place)) {
            return .key(Array(argument(place)))
        }
        guard !self.readsAllKeys else { return nil }
        return spec.keyPattern(count, argument).map { .key(Array(argument($0))) }
    }

    private static func matches(_ patterns: [[UInt8]], _ name: UnsafeRawBufferPointer) -> Bool {
        patterns.contains { $0 == Self.everything || $0.withUnsafeBytes { globMatches($0, name) } }
    }

    // MARK: In the log

    /// The bitmap, then a kind and a name for each denied subcommand and each pattern, all as the arguments of a command.
    package var encoded: [UInt8] {
        // No script can call CLIENT, and earlier releases do not know all its subcommands.
        let subcommands = self.deniedSubcommands.filter { !$0.starts(with: "client|".utf8) }
        let lists = [subcommands, self.readable, self.writable, self.channels]
        let entries = lists.enumerated().flatMap { kind, list in list.map { [UInt8(kind)] + $0 } }
        return CommandCoding.encode(.acl, [self.allowed] + entries)
    }

    /// Returns nil if the bytes are malformed.
    package init?(encoded bytes: UnsafeRawBufferPointer) {
        guard var reader = CommandReader(bytes), reader.id == .acl, let allowed = reader.next(),
            allowed.count == Self.bitmapBytes
        else { return nil }
        var lists: [[[UInt8]]] = [[], [], [], []]
        while let entry = reader.next() {
            guard let kind = entry.first, kind < lists.count else { return nil }
            lists[Int(kind)].append(Array(entry.dropFirst()))
        }
        guard reader.isComplete else { return nil }
        self.allowed = Array(allowed)
        self.deniedSubcommands = lists[0]
        self.readable = lists[1]
        self.writable = lists[2]
        self.channels = lists[3]
        self.hasAllKeys = lists[2].contains(Self.everything)
    }
}
