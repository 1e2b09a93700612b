import Catalog
import Formats
import Journal
import Logging
import NIOCore
import NodeCore
import Replication
import Transport

/// The cluster's nodes, as this process reaches them.
extension Runtime {
    /// The register has changed: connections, heartbeats and the copy beside the journal follow.
    func followRegister() {
        self.nodes.follow(self.core.register)
        self.strangers = []
        self.followAddresses()
        let (directory, nodes, logger) = (self.directory, self.nodes, self.logger)
        self.snapshots.perform {
            do { try directory.keep(nodes) } catch {
                logger.error("cannot save the list of nodes", metadata: ["reason": "\(error)"])
            }
        }
    }

    private func followAddresses() {
        let others = self.nodes.nodes.filter { $0.node.rawValue != self.configuration.node }
        let addresses = others.map { PeerAddress(member: $0.member, host: $0.host, port: $0.port) } + self.strangers
        // Heartbeats first: they are told where to go when a connection begins.
        self.heartbeats.follow(addresses.map(\.member.node))
        self.transport.follow(addresses)
    }

    /// This node has moved. The others hear so when they connect; those who were away, and the next start, by the catalog.
    func considerAddress() {
        guard let address = self.configuration.peerAdvertised, self.hasServed, self.core.health.isReady,
            let own = self.nodes.nodes.first(where: { $0.node == self.identity.node }),
            "\(own.host):\(own.port)" != address,
            // Of several at once one is refused, and tries again.
            self.addressToldAt.map({ Clock.now - $0 >= .milliseconds(200 + 50 * UInt64(own.node.rawValue % 9)) })
                ?? true
        else { return }
        self.addressToldAt = Clock.now
        self.change(.move(own.node, address: address)) { _ in }
    }

    /// Answers with why it was not done; nil: it was.
    func change(_ change: NodeRegister.Change, _ answer: @escaping (SpaceRefusal?) -> Void) {
        let command = CatalogCommand.changeNodes(change, madeOf: self.core.register.version)
        self.write(command.encoded(), to: .system) { reply in
            switch reply {
            case .reply(let bytes):
                answer(CatalogCommand.refusal(in: bytes).map { SpaceRefusal(.refused, $0.description) })
            case .refused(let refusal):
                answer(SpaceRefusal(.notInTime, "the node refused the request (\(refusal)): try again"))
            case .notDone:
                answer(SpaceRefusal(.notInTime, "nothing was changed: no majority of the nodes could be reached"))
            case .unknown:
                answer(SpaceRefusal(.notInTime, "timed out with an unknown outcome: check `kintsugi node list`"))
            }
        }
    }

    /// Nodes with the cluster's key that this one has not heard of: as they joined while it was away.
    func meetStrangers() {
        self.dropForgottenStrangers()
        let strangers = self.heartbeats.takeStrangers().sorted { $0.key < $1.key }
        for (member, address) in strangers {
            guard !self.core.roster.isKnown(member.node), let host = address.ipAddress, let port = address.port else {
                continue
            }
            self.core.proof.discover(member)
            guard self.core.roster.isKnown(member.node) else { continue }
            self.strangers.append(PeerAddress(member: member, host: host, port: port))
            self.followAddresses()
        }
    }

    /// Stops dialing the strangers that the core has forgotten. One that returns is met anew.
    private func dropForgottenStrangers() {
        let known = self.strangers.filter { self.core.roster.isKnown($0.member.node) }
        guard known.count < self.strangers.count else { return }
        self.strangers = known
        self.followAddresses()
    }

    /// This node was removed, and no vote of it counts.
    func leave() {
        guard self.hasServed else { return self.end(self.removal) }
        self.logger.notice("this node was removed from the cluster: it answers pending requests and exits")
        self.stop()
    }

    var removal: ServerError {
        let node = self.configuration.node
        return ServerError(
            code: 73,
            message:
                "Node \(node) was removed from its cluster: the data in \(self.directory.path) is obsolete. To have the node back, ask another one (kintsugi node add \(node)=HOST:PORT), and start it with that file on an empty directory."
        )
    }
}

extension NodeRegister {
    /// Nil where the nodes are those of the cluster's birth.
    init?(_ nodes: ClusterSeed) {
        guard nodes.version > 0 else { return nil }
        self.init(
            version: nodes.version,
            nodes: nodes.members.map {
                // A word of a later version: the others tell what it means.
                Node(member: $0.member, address: "\($0.host):\($0.port)", part: Part(text: $0.part) ?? .member)
            })
    }
}

extension ClusterSeed {
    mutating func follow(_ register: NodeRegister) {
        self.version = register.version
        self.members = register.nodes.map { node in
            let colon = node.address.lastIndex(of: ":")
            let port = colon.flatMap { Int(node.address[node.address.index(after: $0)...]) }
            let founder = self.peers.first { $0.node == node.node }
            return Node(
                member: node.member, host: colon.map { String(node.address[..<$0]) } ?? founder?.host ?? "",
                port: port ?? founder?.port ?? 0, part: node.part.text)
        }
    }
}
