/// Follows a client's session as it passes the router: which replies must be held, and what a cut would mean.
package struct Conversation: Sendable {
    private var requests = MessageScanner()
    private var replies = MessageScanner()
    /// Requests whose `ReadyForQuery` has not come.
    ///
    /// A `Sync` with nothing before it does not count, and neither does a `ReadyForQuery` with nothing before it. Clients send
    /// a `Sync` both before and after the data of `COPY FROM`, and the server ignores the first unless the copy has failed by then.
    private var unanswered = 0
    /// The client has sent messages of the extended protocol since its last `Sync`.
    private var isUnsynced = false
    /// The server has replied to something since its last `ReadyForQuery`.
    private var hasReplied = false
    package private(set) var isInTransaction = false
    package private(set) var hasFailed = false
    package private(set) var endsWithError = false
    /// The server waits for the data of `COPY FROM`.
    package private(set) var isCopyingIn = false
    /// A notification has come since the client last began a request.
    package private(set) var hasNotification = false
    /// Counts the server's `ParseComplete`.
    package private(set) var completedParses = 0

    package init() {}

    /// Nothing is under way that could commit.
    package var isIdle: Bool { self.unanswered == 0 && !self.isUnsynced }
    /// The client's last request is whole, so the server will answer it without further bytes.
    package var isBetweenRequests: Bool { self.requests.isBetweenMessages && !self.isUnsynced }
    /// The router can add a message of its own.
    package var isBetweenReplies: Bool { self.replies.isBetweenMessages }

    /// Whether a handover can keep the client's next bytes from the server. It cannot while the server needs them to finish a
    /// request or a transaction.
    package var mayHoldRequests: Bool {
        guard self.isBetweenRequests, !self.isCopyingIn else { return false }
        return !self.isIdle || !self.isInTransaction
    }

    /// It is outside a transaction, and every request is answered.
    package var isAtRest: Bool {
        self.isIdle && self.mayHoldRequests && self.isBetweenReplies
    }

    package mutating func clientSent(_ bytes: [UInt8]) throws(MessageScanner.Malformed) {
        if self.isIdle {
            self.hasFailed = false
            self.hasNotification = false
        }
        var requests = self.requests
        try requests.scan(bytes) { kind, _ in
            switch kind {
            case "S" where !self.isUnsynced: break
            case "Q", "S", "F":
                self.unanswered += 1
                self.isUnsynced = false
            case "d", "c", "f", "H", "X", ProxyMessage.kind: break
            default: self.isUnsynced = true
            }
        }
        self.requests = requests
    }

    /// Returns whether the bytes must wait for the quorum (rules 5 and 6).
    ///
    /// All must, except the report that an open transaction has begun or changed rows. That promises nothing before the commit,
    /// which waits for all WAL before it.
    @discardableResult
    package mutating func serverSent(_ bytes: [UInt8]) throws(MessageScanner.Malformed) -> Bool {
        var (replies, tells, endsOpen) = (self.replies, false, false)
        try replies.scan(bytes) { kind, body in
            self.endsWithError = kind == "E"
            endsOpen = kind == "Z" && body.first == UInt8(ascii: "T")
            self.countReply(kind)
            switch kind {
            case "Z":
                self.isInTransaction = body.first != UInt8(ascii: "I")
                tells = tells || !endsOpen
            case "C": tells = tells || !Self.isProvisional(tag: body)
            case "1", "2", "3", "n": break
            case "E":
                self.hasFailed = true
                tells = true
            default: tells = true
            }
        }
        self.replies = replies
        return tells || !endsOpen || !replies.isBetweenMessages
    }

    private mutating func countReply(_ kind: Unicode.Scalar) {
        if kind == "1" { self.completedParses += 1 }
        if kind == "A" { self.hasNotification = true }
        if kind == "G" || kind == "Z" { self.isCopyingIn = kind == "G" }
        switch kind {
        case "Z":
            if self.hasReplied { self.unanswered = max(0, self.unanswered - 1) }
            self.hasReplied = false
        // Notifications, notices and changed settings come at any time.
        case "A", "N", "S", ProxyMessage.kind: break
        default: self.hasReplied = true
        }
    }

    private static let provisionalTags = ["UPDATE ", "BEGIN", "INSERT ", "DELETE ", "SAVEPOINT", "RELEASE"].map {
        Array($0.utf8)
    }

    /// A statement that changed no row has only read.
    private static func isProvisional(tag: ArraySlice<UInt8>) -> Bool {
        self.provisionalTags.contains { tag.starts(with: $0) } && !tag.suffix(3).elementsEqual(" 0\0".utf8)
    }
}

extension Conversation {
    /// The last message for a client whose server is lost, if it can be given one.
    ///
    /// - Parameter mayCommit: false if the outcome of a request under way is not in doubt.
    package func farewell(because reason: String, mayCommit: Bool = true) -> PostgresMessage? {
        guard self.isBetweenReplies, !self.endsWithError else { return nil }
        return self.isIdle || !mayCommit
            ? .fatal(
                "57P01", "terminating connection because \(reason)",
                hint: "An open transaction is rolled back. Connect again.")
            : .fatal(
                "08007", "the outcome of the request is unknown, because \(reason)",
                hint: "Connect again, and check whether it has committed.")
    }
}
