package import PostgresMessages
import Replication

/// What a node says on behalf of a client that it relays.
extension Wire {
    private static let cancelRequestCode: Int32 = 80_877_102

    /// Returns the server's messages up to `ReadyForQuery`, or an error.
    package func startSession(_ parameters: [String: String], _ keepWaiting: KeepWaiting) throws -> [PostgresMessage] {
        try self.write(
            PostgresMessage.startup(parameters.filter { !$0.key.utf8.starts(with: "_pq_.".utf8) }), keepWaiting)
        var greeting: [PostgresMessage] = []
        while greeting.last?.kind != "Z", greeting.last?.kind != "E" {
            greeting.append(try self.readMessage(keepWaiting))
        }
        return greeting
    }

    package func requestCancel(of key: [UInt8]) {
        try? self.send(PostgresMessage.packet(PostgresMessage.bytes(Self.cancelRequestCode) + key))
        // The client takes the end of its connection to mean that the request has arrived.
        _ = try? self.read(1, within(.seconds(3)))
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
