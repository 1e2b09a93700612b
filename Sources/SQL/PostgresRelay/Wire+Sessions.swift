package import PostgresMessages
import Replication

/// What a node says on behalf of a client that it relays.
extension Wire {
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
        try? self.send(PostgresMessage.packet(PostgresMessage.bytes(PostgresMessage.cancelRequestCode) + key))
        // The client takes the end of its connection to mean that the request has arrived.
        _ = try? self.read(1, within(.seconds(3)))
    }
}
