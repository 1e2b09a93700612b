package import Replication

/// A named dataset that clients use, as the catalog has it.
package struct Space: Equatable, Sendable {
    package var name: String
    package var kind: SpaceKind
    /// Redis's number of a cache: 0 is `default`, others have one from 16 on. Nil for other kinds.
    package var number: UInt32?
    package var strategy: Strategy
    /// Nodes that are to hold one, where there are so many.
    package var copies: UInt8
    /// With fewer, writes stop; 0: what the strategy asks for.
    package var minCopies: UInt8
    package var maxLag: MaxLag
    package var group: GroupConfiguration
    /// Nil: it is on all nodes.
    package var placement: SpacePlacement?
    /// In bytes. A cache's quota is in its own state instead.
    package var quota: Int?
    /// Set for each shard of a sharded cache. The first has the cache's name and number.
    package var shard: SpaceShard?

    package init(
        name: String, kind: SpaceKind, number: UInt32? = nil, strategy: Strategy = .consensus, copies: UInt8 = 3,
        minCopies: UInt8 = 0, maxLag: MaxLag = MaxLag(), group: GroupConfiguration
    ) {
        self.name = name
        self.kind = kind
        self.number = number
        self.strategy = strategy
        self.copies = copies
        self.minCopies = minCopies
        self.maxLag = maxLag
        self.group = group
    }

    /// The group of the space that clients name.
    package var parent: GroupID { self.shard?.parent ?? self.group.id }

    /// A shard other than the first.
    package var isHidden: Bool { self.parent != self.group.id }

    /// Of so many copies: below which writes stop.
    package func needed(of copies: Int) -> Int {
        switch self.strategy {
        case .consensus: max(Int(self.minCopies), copies / 2 + 1)
        case .inSync, .primaryBackup: self.minCopies == 0 ? (copies + 1) / 2 : Int(self.minCopies)
        }
    }
}

/// A space's group, as it began. Who leads and counts its own log says, or the catalog's `GroupRecords`.
package struct GroupConfiguration: Equatable, Sendable {
    package var id: GroupID
    /// Empty: the nodes of the cluster's birth.
    package var members: [MemberID]

    package init(id: GroupID, members: [MemberID]) {
        self.id = id
        self.members = members
    }
}

/// Why the catalog does not do what it was asked: one sentence.
package struct CatalogRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}
