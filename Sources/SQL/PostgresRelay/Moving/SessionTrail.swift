package import PostgresMessages

/// Follows a client's session so that it can be moved to another server: it finds a moment between two transactions, and
/// remembers what the server cannot be asked for (decision 0093).
///
/// This and the other types of this folder are pure: bytes go in, and bytes and verdicts come out.
package struct SessionTrail: Sendable {
    /// PostgreSQL does not list it. Some clients prepare it in one request, and use it in the next.
    enum UnnamedStatement: Equatable {
        case none
        /// The body of its `Parse`.
        case parsed([UInt8])
        case unknown
    }

    /// The client asks for a statement that could not move. Its session has to be closed, without passing the request on.
    package struct OutdatedStatement: Error {}

    /// PostgreSQL ignores the rest of a statement's name.
    private static let nameBytes = 63
    /// A session with a longer statement or value to restore is closed at a handover, instead of being moved.
    private static let maxKeptBytes = 64 << 10
    /// The OID of `set_config`, as a `FunctionCall` has it.
    private static let setConfig = PostgresMessage.bytes(2078)

    package private(set) var conversation = Conversation()
    private(set) var names = SettingNames()
    private(set) var unnamed = UnnamedStatement.none
    /// The names of the statements that have only a stand-in at the server.
    private var outdated: Set<[UInt8]> = []

    /// Of the client's message under way.
    private var header: [UInt8] = []
    private var body: [UInt8] = []
    private var remaining = 0
    private var sentParses = 0
    /// Since the session was last idle.
    private var hasParsedUnnamed = false

    package init() {}

    package var mayHoldRequests: Bool { self.conversation.mayHoldRequests }
    package var isAtRest: Bool { self.conversation.isAtRest }

    /// Takes the state that the new server has confirmed.
    package mutating func moved(with state: SessionState) {
        self.outdated = Set(state.statements.filter(\.isOutdated).map(\.name))
        // The new server does not list an extension's settings until the session loads that extension again.
        for name in state.askedNames.union(state.settings.keys) { self.names.insert(Array(name.utf8)) }
        self.unnamed = state.unnamed
    }

    /// Returns how many of the bytes it has taken, which are those to pass on.
    ///
    /// - Parameter stopsAfterRequest: it takes nothing beyond the end of a request, because that may end a transaction.
    package mutating func clientSent(_ bytes: [UInt8], stopsAfterRequest: Bool) throws -> Int {
        var rest = bytes[...]
        while !rest.isEmpty {
            guard let kind = try self.readMessage(from: &rest) else { continue }
            if stopsAfterRequest, kind == "Q" || kind == "S" || kind == "F" { break }
        }
        try self.conversation.clientSent(rest.isEmpty ? bytes : bytes.dropLast(rest.count))
        return bytes.count - rest.count
    }

    package mutating func serverSent(_ bytes: [UInt8]) throws(MessageScanner.Malformed) {
        try self.conversation.serverSent(bytes)
        guard self.conversation.isIdle else { return }
        // The server has refused a `Parse`, or skipped it after another error.
        if self.hasParsedUnnamed, self.sentParses != self.conversation.completedParses, self.unnamed != .none {
            self.unnamed = .unknown
        }
        self.sentParses = self.conversation.completedParses
        self.hasParsedUnnamed = false
    }

    /// Returns the message's kind if it has ended.
    private mutating func readMessage(from rest: inout ArraySlice<UInt8>) throws -> Unicode.Scalar? {
        if self.header.count < MessageScanner.headerBytes {
            let part = rest.prefix(MessageScanner.headerBytes - self.header.count)
            self.header += part
            rest.removeFirst(part.count)
            guard self.header.count == MessageScanner.headerBytes else { return nil }
            self.remaining = try MessageScanner.bodyBytes(ofMessageAt: 0, in: self.header)
        }
        let kind = Unicode.Scalar(self.header[0])
        let piece = rest.prefix(self.remaining)
        rest.removeFirst(piece.count)
        self.remaining -= piece.count
        if kind == "Q" || kind == "P" { self.names.scan(piece, isLast: self.remaining == 0) }
        if kind == "P" || kind == "C" || kind == "F" || !self.outdated.isEmpty && (kind == "B" || kind == "D") {
            self.body += piece.prefix(Self.maxKeptBytes + 1 - self.body.count)
        }
        guard self.remaining == 0 else { return nil }
        if !self.outdated.isEmpty { try self.checkStatement(of: kind) }
        self.takeMessage(kind)
        self.header.removeAll(keepingCapacity: true)
        self.body.removeAll(keepingCapacity: true)
        return kind
    }

    private mutating func checkStatement(of kind: Unicode.Scalar) throws(OutdatedStatement) {
        func name(at start: ArraySlice<UInt8>) -> [UInt8] { Array(start.prefix(Self.nameBytes).prefix { $0 != 0 }) }
        let used: [UInt8]
        switch kind {
        case "B":
            let afterPortal = self.body.drop { $0 != 0 }.dropFirst()
            used = name(at: afterPortal)
        case "D" where self.body.first == UInt8(ascii: "S"): used = name(at: self.body.dropFirst())
        case "P":
            self.outdated.remove(name(at: self.body[...]))
            return
        default: return
        }
        if self.outdated.contains(used) { throw OutdatedStatement() }
    }

    private mutating func takeMessage(_ kind: Unicode.Scalar) {
        switch kind {
        case "Q": self.unnamed = .none
        case "P":
            self.sentParses += 1
            guard self.body.first == 0 else { return }
            self.unnamed = self.body.count <= Self.maxKeptBytes ? .parsed(self.body) : .unknown
            self.hasParsedUnnamed = true
        // The server may skip it.
        case "C" where self.body == [UInt8(ascii: "S"), 0] && self.unnamed != .none: self.unnamed = .unknown
        case "F" where self.body.starts(with: Self.setConfig): self.names.giveUp()
        default: break
        }
    }
}
