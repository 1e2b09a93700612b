package import PostgresMessages

/// A `SessionInquiry` after which the session goes on, whatever the answer is. It reads each round to its end, leaves no
/// statement behind, and keeps what the server has meanwhile said to the client.
package struct GentleInquiry: Sendable {
    /// The server has ended the session. Its reason is in `clientsReplies`.
    package struct SessionEnded: Error {}

    private enum Stage {
        case asking, skippingRound, mustCleanUp, cleaningUp, givenUp
    }

    /// Whole messages, which the client still has to get.
    package private(set) var clientsReplies: [UInt8] = []
    /// Why there is no `state`.
    package private(set) var obstacle: SessionInquiry.Obstacle?
    private var inquiry: SessionInquiry
    private var stage = Stage.asking
    private var hasFirstReply = false

    package init(_ inquiry: SessionInquiry) { self.inquiry = inquiry }

    package var state: SessionState? { self.obstacle == nil ? self.inquiry.state : nil }
    package var isDone: Bool { self.stage == .givenUp || self.state != nil }

    /// Nil while replies are awaited.
    package mutating func takeRequest() -> [UInt8]? {
        switch self.stage {
        case .asking: return self.inquiry.takeRequest()
        case .mustCleanUp:
            self.stage = .cleaningUp
            return SessionState.closing.bytes + PostgresMessage(kind: "S", body: []).bytes
        case .skippingRound, .cleaningUp, .givenUp: return nil
        }
    }

    package mutating func take(_ reply: PostgresMessage) throws(SessionEnded) {
        switch reply.kind {
        case "N": return
        // It answers the client's last `Sync`, which had nothing before it.
        case "Z" where !self.hasFirstReply, "S": return self.clientsReplies += reply.bytes
        case "A":
            self.clientsReplies += reply.bytes
            return self.giveUp(.boundToServer)
        case "E" where reply.field("V") != "ERROR":
            self.clientsReplies += reply.bytes
            throw SessionEnded()
        default: self.hasFirstReply = true
        }
        if self.stage == .asking {
            do { try self.inquiry.take(reply) } catch { self.giveUp(error) }
        }
        guard reply.kind == "Z" else { return }
        if self.stage == .cleaningUp { self.stage = .givenUp }
        if self.stage == .skippingRound { self.stage = .mustCleanUp }
    }

    /// In place of a reply that was too long to be read.
    package mutating func skipReply() { self.giveUp(.tooLarge) }

    private mutating func giveUp(_ obstacle: SessionInquiry.Obstacle) {
        guard self.stage == .asking else { return }
        self.obstacle = obstacle
        self.stage = .skippingRound
    }
}
