import Client
import NIOCore
import PostgresMessages

/// A `NodeLink` to a node's PostgreSQL port. If the cluster has TLS, it asks for that first, and sends nothing without it.
final class SQLLink: NodeLinkDelegate {
    private weak var delegate: (any NodeLinkDelegate)?
    private var link: NodeLink?
    /// What is to be sent once the node has agreed to TLS. Nil when nothing has to wait.
    private var waiting: ByteBuffer?

    let destination: Destination

    init(to destination: Destination, of nodes: NodeWatch, delegate: any NodeLinkDelegate) {
        self.destination = destination
        self.delegate = delegate
        let link = NodeLink(to: destination, of: nodes, encrypting: .onRequest, delegate: self)
        self.link = link
        guard link.needsTLS else { return }
        self.waiting = ByteBuffer()
        link.send(ByteBuffer(bytes: PostgresMessage.packet(PostgresMessage.bytes(PostgresMessage.tlsRequestCode))))
    }

    var hasRoom: Bool { self.link?.hasRoom ?? true }

    func send(_ bytes: [UInt8]) {
        guard self.waiting == nil else { return _ = self.waiting?.writeBytes(bytes) }
        self.link?.send { $0.writeBytes(bytes) }
    }

    func flush() { self.link?.flush() }
    func endSending() { self.link?.endSending() }
    func setReading(_ isReading: Bool) { self.link?.setReading(isReading) }

    func close() {
        self.delegate = nil
        self.flush()
        self.link.take()?.close()
    }

    // MARK: From the node

    func received(_ bytes: ByteBuffer) {
        guard let waiting = self.waiting.take() else { return self.delegate?.received(bytes) ?? () }
        guard bytes.readableBytesView.elementsEqual("S".utf8) else { return self.linkEnded(wasConnected: true) }
        self.link?.beginTLS()
        self.link?.send(waiting)
        self.flush()
    }

    func linkEnded(wasConnected: Bool) {
        let delegate = self.delegate
        self.close()
        delegate?.linkEnded(wasConnected: wasConnected)
    }

    func linkHasRoom() { self.delegate?.linkHasRoom() }
}
