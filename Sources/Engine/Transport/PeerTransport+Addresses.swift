import Formats
package import NIOCore
import NIOPosix
package import Replication

/// Where the peers are: as the cluster has it, as the system finds their names, as they say themselves, or where their beats
/// come from.
extension PeerTransport {
    /// Nodes have come, gone or moved. What is sent to one that is gone is still delivered.
    package func follow(_ addresses: [PeerAddress]) {
        guard !self.isStopped else { return }
        for peer in self.peers where !addresses.contains(where: { $0.member.node == peer.address.member.node }) {
            peer.link?.close()
        }
        self.peers.removeAll { peer in !addresses.contains { $0.member.node == peer.address.member.node } }
        for address in addresses {
            if let at = self.index(of: address.member.node) {
                guard (self.peers[at].address.host, self.peers[at].address.port) != (address.host, address.port) else {
                    continue
                }
                self.peers[at].address = address
                self.peers[at].socketAddress = address.numeric
                // It was heard of before the others were told: what there is stays.
                guard self.peers[at].link == nil else {
                    if let found = address.numeric { self.delegate?.found(address.member.node, at: found) }
                    continue
                }
                self.begin(at)
            } else {
                self.peers.append(self.peer(at: address))
                self.begin(self.peers.count - 1)
            }
        }
    }

    /// - Parameter text: an IP address and a port.
    package func mayBe(_ node: NodeID, at text: String) {
        guard let at = self.index(of: node),
            let address = PeerAddress(member: self.peers[at].address.member, text)?.numeric
        else { return }
        self.mayBe(node, at: address)
    }

    /// A peer may have moved: its beats come from elsewhere than it was, or somebody says so. Both places are tried in turn.
    package func mayBe(_ node: NodeID, at address: SocketAddress) {
        guard let at = self.index(of: node), self.peers[at].link == nil, self.peers[at].elsewhere != address,
            self.peers[at].socketAddress != address
        else { return }
        self.peers[at].elsewhere = address
        self.peers[at].triesElsewhere = true
        self.delegate?.found(node, at: address)
        self.heardAgain(node)
    }

    /// Where a peer says that it is, which the catalog may not have yet.
    func learnAddress(_ at: Int, _ text: String) {
        if self.peers[at].triesElsewhere, let elsewhere = self.peers[at].elsewhere {
            self.peers[at].socketAddress = elsewhere
        }
        (self.peers[at].elsewhere, self.peers[at].triesElsewhere) = (nil, false)
        guard let told = PeerAddress(member: self.peers[at].address.member, text) else { return }
        self.peers[at].address = told
        guard let found = told.numeric else { return self.lookUp(at) }
        self.peers[at].socketAddress = found
        self.delegate?.found(told.member.node, at: found)
    }

    /// Off this loop, whatever the name server does.
    func lookUp(_ at: Int) {
        guard self.peers[at].isNamed, !self.peers[at].isLookedUp else { return }
        self.peers[at].isLookedUp = true
        self.peers[at].lookedUpAt = bootTime
        let address = self.peers[at].address
        let isIPv6 = self.local.isIPv6
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        NIOThreadPool.singleton.runIfActive(eventLoop: self.loop) { address.lookedUp(isIPv6: isIPv6) }
            .whenComplete { result in
                let transport = bound.value
                guard let at = transport.index(of: address.member.node) else { return }
                transport.peers[at].isLookedUp = false
                guard case .success(let found?) = result, found != transport.peers[at].socketAddress else { return }
                transport.peers[at].socketAddress = found
                transport.delegate?.found(address.member.node, at: found)
            }
    }
}
