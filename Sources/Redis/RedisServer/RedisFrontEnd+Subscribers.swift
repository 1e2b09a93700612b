import Cache
import Formats
import Journal
import NIOCore
import Node
import NodeCore
import Replication

extension RedisFrontEnd {
    /// The clients of a node that has been silent for long are taken for gone: PUBSUB would count them for ever. If it was only
    /// cut off, it says anew what they listen to. The business of each space's leader, so that it is done once. Called once a
    /// second.
    func forgetDepartedSubscribers() {
        let silent = self.nodesSilentForLong()
        let led = self.node.groups.filter { $0.role == .leader }
        var runs = Dictionary(uniqueKeysWithValues: self.node.peers.map { ($0.node.rawValue, $0.run) })
        runs[self.context.configuration.node] = self.context.directory.identity.run
        if runs != self.listenersSeen.runs || !silent.isEmpty { self.listenersSeen = (runs, [:]) }
        for group in led where self.listenersSeen.terms.updateValue(group.term, forKey: group.id) != group.term {
            guard let cache = self.cache(of: group.id) else { continue }
            // A run that was followed by another, or whose node was removed, is over too: in most spaces no session says so.
            for listener in cache.listeners
            where silent.contains(NodeID(listener.node)) || listener.run < runs[listener.node] ?? .max {
                self.node.gateway.write(CommandCoding.subscriptions(of: listener, []), to: group.id) { answer in
                    if case .reply = answer { return }
                    self.listenersSeen.terms[group.id] = nil
                }
            }
        }
    }

    /// Each again after as long: what is done about it may not get through, and others may lead by then.
    private func nodesSilentForLong() -> [NodeID] {
        let now = NIODeadline.now()
        return self.node.peers.compactMap { peer in
            guard !peer.isUp else {
                self.silentSince[peer.node] = nil
                return nil
            }
            let since = self.silentSince[peer.node] ?? now
            let isLong = now - since >= .milliseconds(Int64(self.context.configuration.sickAfterMilliseconds))
            self.silentSince[peer.node] = isLong ? now : since
            return isLong ? peer.node : nil
        }
    }
}
