import NIOCore

/// The console's connections, other than its viewers. At the limit an old one makes room, so that a probe always gets in.
final class Connections {
    /// A node keeps this many connections besides those of viewers. Beyond it the oldest is closed, an idle one first.
    static let limit = 256

    /// Oldest first.
    private var open: [(channel: any Channel, hasAsked: Bool)] = []

    func admit(_ channel: any Channel) {
        if self.open.count >= Self.limit {
            let victim = self.open.firstIndex { !$0.hasAsked } ?? 0
            self.open.remove(at: victim).channel.close(promise: nil)
        }
        self.open.append((channel, false))
        channel.closeFuture.assumeIsolated().whenComplete { _ in self.release(channel) }
    }

    /// Its request is complete. Those that are idle go before it.
    func noteRequest(on channel: any Channel) {
        guard let at = self.open.firstIndex(where: { $0.channel === channel }) else { return }
        self.open[at].hasAsked = true
    }

    /// It no longer counts, and is never closed to make room.
    func release(_ channel: any Channel) { self.open.removeAll { $0.channel === channel } }
}
