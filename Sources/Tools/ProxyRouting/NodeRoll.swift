/// The nodes that a proxy knows of. It begins with those of its file, and follows what the nodes list.
package struct NodeRoll<Address: Equatable> {
    package struct Entry: Equatable {
        package let address: Address
        /// The node's number. Nil until it has answered, or another node has listed its address.
        package var id: Int?

        package init(_ address: Address, id: Int?) {
            self.address = address
            self.id = id
        }
    }

    /// What a node that serves has said about its cluster.
    package struct Listing {
        let address: Address
        let id: Int
        let peers: [(id: Int, address: Address?)]

        /// - Parameter peers: all other members. An address is missing if that node has not connected lately.
        package init(by address: Address, id: Int, peers: [(id: Int, address: Address?)]) {
            self.address = address
            self.id = id
            self.peers = peers
        }
    }

    /// More than any cluster has.
    private static var maxNodes: Int { 256 }

    /// Never empty.
    package private(set) var entries: [Entry]

    /// - Precondition: there is at least one entry.
    package init(_ entries: [Entry]) { self.entries = Array(entries.prefix(Self.maxNodes)) }

    package var addresses: [Address] { self.entries.map(\.address) }

    package mutating func include(_ addresses: [Address]) {
        for address in addresses where !self.addresses.contains(address) && self.entries.count < Self.maxNodes {
            self.entries.append(Entry(address, id: nil))
        }
    }

    /// - Parameters:
    ///   - listings: of all nodes that serve now.
    ///   - given: the addresses in the file. Such a name may outlast the address that a node gives for itself.
    package mutating func follow(_ listings: [Listing], keeping given: [Address]) {
        let listings = listings.filter { self.addresses.contains($0.address) }
        guard !listings.isEmpty else { return }
        let peers = listings.flatMap(\.peers)
        let serving = Set(listings.map(\.id))
        for case (let id, let address?) in peers {
            if !serving.contains(id) { self.include([address]) }
            self.identify(address, as: id)
        }
        for listing in listings { self.identify(listing.address, as: listing.id) }

        let members = serving.union(peers.map(\.id))
        self.entries.removeAll { entry in
            guard let id = entry.id, !listings.contains(where: { $0.address == entry.address }) else { return false }
            let hasMoved = serving.contains(id) && !given.contains(entry.address)
            return hasMoved || !members.contains(id)
        }
    }

    private mutating func identify(_ address: Address, as id: Int) {
        if let at = self.addresses.firstIndex(of: address) { self.entries[at].id = id }
    }
}
