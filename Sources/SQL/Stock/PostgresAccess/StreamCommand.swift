import ByteText

/// A query on a consumer's replication connection. The server would also send its files there, and load any library.
package enum StreamCommand: Equatable, Sendable {
    /// SQL, `SHOW` or `IDENTIFY_SYSTEM`.
    case harmless
    case create(slot: String)
    /// `START_REPLICATION` or `ALTER_REPLICATION_SLOT`.
    case use(slot: String)
    case drop(slot: String)
    case refused(reason: String)

    package static let plugins = ["pgoutput", "test_decoding", "wal2json", "decoderbufs"]
    /// The nodes' own slots begin with these.
    private static let reservedPrefixes = ["kintsugi_", "pg_walreceiver_", "pg_basebackup_"]
    private static let physical = StreamCommand.refused(reason: "only logical replication is offered")

    /// - Parameter query: the beginning of a `Query` message.
    package init(query: ArraySlice<UInt8>) {
        var words = Words(rest: query.drop(while: \.isBlank))
        // No statement of SQL begins with a word that has an underscore, and all replication commands but `SHOW` do.
        let first = words.rest.prefix(while: Words.isInWord)
        guard first.count < words.rest.count, !first.contains(UInt8(ascii: "_")) else {
            self = query.last == 0 ? Self.replicationCommand(&words) : .refused(reason: "the command is too long")
            return
        }
        self = .harmless
    }

    private static func replicationCommand(_ words: inout Words) -> StreamCommand {
        switch words.keyword() {
        case "IDENTIFY_SYSTEM": return .harmless
        case "DROP_REPLICATION_SLOT": return Self.naming(&words) { slot, _ in .drop(slot: slot) }
        case "ALTER_REPLICATION_SLOT": return Self.naming(&words) { slot, _ in .use(slot: slot) }
        case "START_REPLICATION":
            guard words.keyword() == "SLOT" else { return Self.physical }
            return Self.naming(&words) { slot, words in words.keyword() == "LOGICAL" ? .use(slot: slot) : Self.physical
            }
        case "CREATE_REPLICATION_SLOT":
            return Self.naming(&words) { slot, words in
                let word = words.keyword()
                guard (word == "TEMPORARY" ? words.keyword() : word) == "LOGICAL" else { return Self.physical }
                guard Self.plugins.contains(words.name() ?? "") else {
                    return .refused(reason: "the plugin must be one of \(Self.plugins.joined(separator: ", "))")
                }
                return .create(slot: slot)
            }
        default: return Self.physical
        }
    }

    private static func naming(_ words: inout Words, _ rest: (String, inout Words) -> StreamCommand) -> StreamCommand {
        guard let slot = words.name() else { return .refused(reason: "a slot's name has 1 to 63 of a-z 0-9 _") }
        guard !Self.reservedPrefixes.contains(where: slot.hasPrefix) else {
            return .refused(reason: "the name \(slot) is reserved for the nodes' own slots")
        }
        return rest(slot, &words)
    }
}

/// The words of a replication command, as PostgreSQL's scanner finds them.
private struct Words {
    private static let quote = UInt8(ascii: "\"")
    private static let maxNameBytes = 63

    var rest: ArraySlice<UInt8>

    static func isInWord(_ byte: UInt8) -> Bool {
        byte.isLetter || byte.isDigit || "_$".utf8.contains(byte) || byte >= 0x80
    }

    mutating func keyword() -> String {
        self.rest = self.rest.drop(while: \.isBlank)
        let word = self.rest.prefix(while: Self.isInWord)
        self.rest = self.rest.dropFirst(word.count)
        return word.allSatisfy { $0 < 0x80 } ? String(decoding: word, as: UTF8.self) : ""
    }

    /// Nil unless it has only what a slot's name may have.
    mutating func name() -> String? {
        self.rest = self.rest.drop(while: \.isBlank)
        let name = self.rest.first == Self.quote ? self.quotedName() : self.keyword().lowercased()
        let isPlain = name.utf8.allSatisfy {
            $0.isDigit || $0 == UInt8(ascii: "_") || $0.isLetter && $0 >= UInt8(ascii: "a")
        }
        return isPlain && (1...Self.maxNameBytes).contains(name.utf8.count) ? name : nil
    }

    /// Empty if it has a quote in it, or no end.
    private mutating func quotedName() -> String {
        let name = self.rest.dropFirst().prefix { $0 != Self.quote }
        self.rest = self.rest.dropFirst(name.count + 1)
        guard self.rest.popFirst() == Self.quote, self.rest.first != Self.quote else { return "" }
        return String(decoding: name, as: UTF8.self)
    }
}
