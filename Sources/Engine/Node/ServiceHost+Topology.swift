import Catalog
package import NodeCore
package import Replication
import Transport

extension ServiceHost {
    package func topology(of space: GroupID) -> Topology { self.node.core.topology(of: space) }

    /// Nil if the node has no such port, or has not connected since this one started.
    package func announcedAddress(of node: NodeID, port name: String) -> (host: String, port: Int)? {
        self.node.announcedPorts[node]?.first { $0.name == name }.map { ($0.host, Int($0.port)) }
    }

    /// The number that selects a cache.
    package func number(ofCache name: [UInt8]) -> UInt32? {
        self.node.core.spaces.first { $0.name.utf8.elementsEqual(name) }?.number
    }
}

extension ServerConfiguration {
    var announcedPorts: [AnnouncedPort] {
        self.ports.compactMap { port in
            port.announcedHost.map { AnnouncedPort(name: port.name, host: $0, port: UInt16(port.port)) }
        }
    }
}
