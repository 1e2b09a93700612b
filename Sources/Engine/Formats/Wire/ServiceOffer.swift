package import Replication

/// What a client would meet with at a node. Nodes compare their offers to tell who would serve a client better.
package struct ServiceOffer: Sendable, Equatable {
    /// A node that lacks more spaces tells its peers that it takes no clients.
    package static let maxUnserved = 256

    package var takesClients = true
    /// Its host runs the service that takes the floating address.
    package var mayHoldAddress = false
    /// Its disk is full, failing or slow, which can hold up the requests for any space.
    package var hasBadDisk = false
    package var unserved: Set<GroupID> = []

    package init() {}

    /// Whether the node has a fault that can explain why its requests for the space fail.
    package func isHindered(in space: GroupID) -> Bool { self.hasBadDisk || self.unserved.contains(space) }

    /// Whether it is better for that space, and worse in nothing. This is a strict order, so not all nodes can yield.
    package func surpasses(_ other: ServiceOffer, in space: GroupID) -> Bool {
        guard self.takesClients, self.unserved.isSubset(of: other.unserved) else { return false }
        // The lack of some spaces is no reason to leave the clients of all others without the floating address.
        guard self.mayHoldAddress || !other.mayHoldAddress || other.hasBadDisk else { return false }
        return other.isHindered(in: space) && !self.isHindered(in: space)
    }
}

/// What a node knows at first hand about the floating address.
package struct AddressSighting: Sendable, Equatable {
    package var holds: Bool
    /// It holds the address, or hears a node that does.
    package var hearsHolder: Bool

    package init(holds: Bool, hearsHolder: Bool) { (self.holds, self.hearsHolder) = (holds, hearsHolder) }
}

/// u64 flags, and then a u64 for each unserved space.
extension ServiceOffer {
    func encode(into out: inout [UInt8]) {
        let fits = self.unserved.count <= Self.maxUnserved
        var flags: UInt64 = self.takesClients && fits ? 1 : 0
        if self.mayHoldAddress { flags |= 2 }
        if self.hasBadDisk { flags |= 4 }
        out.append(littleEndian: flags)
        for space in self.unserved.sorted().prefix(Self.maxUnserved) { out.append(littleEndian: space.rawValue) }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let flags = try reader.read(UInt64.self)
        self.takesClients = flags & 1 != 0
        self.mayHoldAddress = flags & 2 != 0
        self.hasBadDisk = flags & 4 != 0
        guard reader.remaining <= 8 * Self.maxUnserved else { throw MalformedBytes("an offer names too many spaces") }
        while reader.remaining > 0 { self.unserved.insert(GroupID(rawValue: try reader.read(UInt64.self))) }
    }
}
