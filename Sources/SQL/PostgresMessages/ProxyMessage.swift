/// What `kintsugi proxy` and a node say to each other between the messages of a client's session (decision 0100).
package enum ProxyMessage: Equatable, Sendable {
    /// What runs a session.
    package enum Server: Int, Sendable {
        /// This node's stock PostgreSQL, as the primary. The session ends with that role.
        case primary
        /// A stock server whose sessions do not depend on this node's being the leader.
        case other
        /// The empty database `postgres`.
        case lobby
        /// The node's embedded database. The session may outlive a change of leader, but not its node.
        case embedded
    }

    /// The state of a session that is at rest. It holds until the client sends more.
    package struct Checkpoint: Equatable, Sendable {
        /// A session with more state is not moved.
        package static let maxBytes = 4 << 20

        /// Only nodes read it.
        package var state: [UInt8]
        /// The session's `idle_session_timeout`, or 0.
        package var idleLimitMilliseconds: UInt32

        /// Nil if the state is too large.
        package init?(state: [UInt8], idleLimitMilliseconds: UInt32 = 0) {
            guard state.count <= Self.maxBytes else { return nil }
            self.state = state
            self.idleLimitMilliseconds = idleLimitMilliseconds
        }
    }

    // The proxy sends these only while the session is at rest, and then nothing until it has the answer.

    /// It is answered by `pong`.
    case ping
    /// It is answered by `answer`. A proxy that `isParting` leaves the node at once, so no crash can come in between.
    case question(isParting: Bool)
    /// Gives a new session the state of a checkpoint. It is answered by `answer`, or by a fatal error.
    case resume([UInt8])

    // A node sends these.

    /// It is part of the greeting.
    case welcome(Server)
    case pong
    /// Nil if the session could not go on elsewhere.
    case answer(Checkpoint?)
    /// The session is to leave as soon as it is at rest.
    case recall

    /// A proxy's startup packet has this parameter.
    package static let parameter = "kintsugi.proxy"
    /// PostgreSQL's protocol does not use it.
    package static let kind: Unicode.Scalar = "~"
    package static let maxBodyBytes = Checkpoint.maxBytes + 64

    package var bytes: [UInt8] {
        var fields = FieldList()
        switch self {
        case .ping: fields.add("ping")
        case .question(let isParting):
            fields.add("question")
            fields.add(isParting)
        case .resume(let state):
            fields.add("resume")
            fields.add(state)
        case .welcome(let server):
            fields.add("welcome")
            fields.add(server.rawValue)
        case .pong: fields.add("pong")
        case .answer(let checkpoint?):
            fields.add("checkpoint")
            fields.add(checkpoint.state)
            fields.add(Int(checkpoint.idleLimitMilliseconds))
        case .answer(nil): fields.add("bound")
        case .recall: fields.add("recall")
        }
        return PostgresMessage(kind: Self.kind, body: fields.bytes).bytes
    }

    package init(body: ArraySlice<UInt8>) throws(MessageScanner.Malformed) {
        var fields = FieldReader(body)
        switch try fields.text() {
        case "ping": self = .ping
        case "question": self = .question(isParting: try fields.flag())
        case "resume": self = .resume(try fields.bytes())
        case "welcome":
            guard let server = Server(rawValue: try fields.number()) else { throw MessageScanner.Malformed() }
            self = .welcome(server)
        case "pong": self = .pong
        case "checkpoint":
            let state = try fields.bytes()
            self = .answer(Checkpoint(state: state, idleLimitMilliseconds: UInt32(clamping: try fields.number())))
        case "bound": self = .answer(nil)
        case "recall": self = .recall
        default: throw MessageScanner.Malformed()
        }
    }
}
