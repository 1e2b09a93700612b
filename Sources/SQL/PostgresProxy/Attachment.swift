import PostgresMessages
import Replication

/// A session's link, once a server has taken it.
struct Attachment: Sendable {
    /// What the proxy waits for. The client's requests are held meanwhile.
    enum Exchange: Equatable {
        case ping
        case idleQuestion
        case partingQuestion
        /// The link's end, after `Terminate`. If an administrator has ended the session since its answer, an error comes first.
        case goodbye
    }

    /// A node answers a ping or a goodbye without its server's help. If it takes longer, the path to it is broken.
    private static let patienceForAnswer = Nanoseconds.seconds(3)
    /// For a silent node whose server may have kept its role, if leaving it would close the session.
    private static let patienceForNode = Nanoseconds.seconds(10)
    /// The same for the embedded database, whose server is the silent node itself. A stock primary gets as long.
    private static let patienceForEmbedded = Nanoseconds.milliseconds(1500)
    private static let patienceForLeader = Nanoseconds.seconds(25)

    let server: ProxyMessage.Server
    /// The node's `BackendKeyData`.
    let key: [UInt8]
    var replies = ProxyStream()
    var isRecalled: Bool
    var exchange: (kind: Exchange, since: Instant)?
    /// The kinds of question that were sent since the client's last bytes. Asking again would give the same answer.
    var wasAsked = (whileIdle: false, forParting: false)
    var hasEndedSending = false

    init(_ arrival: NodeLogin.Arrival) {
        self.server = arrival.server
        self.key = arrival.key
        self.isRecalled = arrival.isRecalled
    }

    /// Whether the link is to be given up.
    ///
    /// - Parameter canResume: the session loses nothing by that.
    func isLost(_ outlook: NodeOutlook, canResume: Bool, now: Instant) -> Bool {
        if let exchange, exchange.kind == .ping || exchange.kind == .goodbye {
            if now - exchange.since >= Self.patienceForAnswer { return true }
        }
        guard outlook.isSuspected else { return false }
        guard outlook.hasOtherLeader else { return outlook.silence >= Self.patienceForLeader }
        guard !canResume else { return true }
        switch self.server {
        case .primary: return true
        case .embedded: return outlook.silence >= Self.patienceForEmbedded
        case .other, .lobby: return outlook.silence >= Self.patienceForNode
        }
    }
}
