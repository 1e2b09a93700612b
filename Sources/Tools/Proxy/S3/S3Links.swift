import Client
import NIOCore
import Replication

/// A connection to a node's S3 port. It serves one request after another, of any client.
final class S3Link: NodeLinkDelegate {
    private var link: NodeLink?
    /// Nil while the link is idle.
    fileprivate weak var user: (any NodeLinkDelegate)?
    fileprivate var idleSince = Instant(nanoseconds: 0)
    let destination: Destination

    fileprivate init(to destination: Destination, of nodes: NodeWatch) {
        self.destination = destination
        self.link = NodeLink(to: destination, of: nodes, delegate: self)
    }

    fileprivate var isOpen: Bool { self.link != nil }
    var isConnected: Bool { self.link?.isConnected ?? false }

    /// - Parameter done: is called once the socket has taken the bytes.
    func send(_ pieces: [ByteBuffer], then done: @escaping () -> Void) {
        for piece in pieces { self.link?.send(piece) }
        self.link?.flush(then: done)
    }

    func setReading(_ isReading: Bool) { self.link?.setReading(isReading) }

    func close() { self.link.take()?.close() }

    func received(_ bytes: ByteBuffer) {
        guard let user else { return self.close() }
        user.received(bytes)
    }

    func linkEnded(wasConnected: Bool) {
        self.link = nil
        self.user?.linkEnded(wasConnected: wasConnected)
    }

    func linkHasRoom() {}
}

/// The links that no request uses.
final class S3Links {
    private static let maxIdleLinks = 256
    /// Well before a node closes an idle connection.
    private static let longestIdleness = Nanoseconds.seconds(20)

    /// The one that has been idle the longest comes first.
    private var idle: [S3Link] = []

    func take(to destination: Destination, of nodes: NodeWatch, for user: any NodeLinkDelegate) -> S3Link {
        let place = self.idle.lastIndex { $0.destination == destination && $0.isOpen }
        let link = place.map { self.idle.remove(at: $0) } ?? S3Link(to: destination, of: nodes)
        link.user = user
        return link
    }

    func giveBack(_ link: S3Link, now: Instant) {
        link.user = nil
        link.idleSince = now
        link.setReading(true)
        if self.idle.count == Self.maxIdleLinks { self.idle.removeFirst().close() }
        self.idle.append(link)
    }

    /// - Parameter isWell: a link to any other node may have broken unnoticed.
    func tick(now: Instant, isWell: (HostPort) -> Bool) {
        for link in self.idle where now - link.idleSince > Self.longestIdleness || !isWell(link.destination.node) {
            link.close()
        }
        self.idle.removeAll { !$0.isOpen }
    }
}
