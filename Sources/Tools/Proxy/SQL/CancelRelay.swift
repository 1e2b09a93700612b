import NIOCore
import PostgresMessages

/// Takes one cancel request to a node.
final class CancelRelay: NodeLinkDelegate {
    private let done: () -> Void
    private var link: SQLLink?

    /// - Parameter done: called when the node has closed the connection, which tells that the request has arrived.
    init(key: [UInt8], to destination: Destination, of nodes: NodeWatch, done: @escaping () -> Void) {
        self.done = done
        self.link = SQLLink(to: destination, of: nodes, delegate: self)
        self.link?.send(PostgresMessage.packet(PostgresMessage.bytes(PostgresMessage.cancelRequestCode) + key))
    }

    func close() { self.link.take()?.close() }

    func received(_ bytes: ByteBuffer) {}
    func linkEnded(wasConnected: Bool) { self.done() }
    func linkHasRoom() {}
}
