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
    /// `max-disk`: the most bytes that a bucket or a database may take on a node's disk.
    package var diskQuota: Int?
    package var reads = ReadPolicy()
    /// Set for each shard of a sharded cache. The first has the cache's name and number.
    package var shard: SpaceShard?
    /// It cannot be dropped or replaced.
    package var isProtected = false
    /// A conversion has put another space in its place. It takes no writes.
    package var isRetired = false
    /// Set if a restore has built it beside another space, or is doing so.
    package var succession: Succession?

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

    /// It is being built under a temporary name, and no application uses it yet.
    package var isStaged: Bool { self.succession?.stagedName == self.name }

    /// The name that applications know it by, or will after its swap.
    package var lastingName: String { self.succession?.name ?? self.name }

    /// Of so many copies: below which writes stop.
    package func needed(of copies: Int) -> Int {
        switch self.strategy {
        case .consensus: max(Int(self.minCopies), copies / 2 + 1)
        case .inSync, .primaryBackup: self.minCopies == 0 ? (copies + 1) / 2 : Int(self.minCopies)
        }
    }
}

/// How a space takes the place of another (docs/decisions/0054-restore-beside-and-swap.md).
package struct Succession: Equatable, Sendable {
    /// Its name until the swap. It is kept afterwards, so that a repeated swap is recognized.
    package var stagedName: String
    package var name: String
    /// Of a cache. Nil keeps the number of the space that it replaces.
    package var number: UInt32?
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
    private var formerWording: String?

    static let malformed = CatalogRefusal("cannot parse the command", formerly: "the command does not read")
    static let copiesBehind = "are in sync: change its strategy when none is down or behind"

    /// - Parameter formerly: the text before `Feature.plainRefusals`. Replicas of all versions must compute the same reply.
    package init(_ description: String, formerly: String? = nil) {
        self.description = description
        self.formerWording = formerly
    }

    /// It often passes by itself. Replies are replicated state, whose released format has the text and no code.
    package var mayPass: Bool { self.description.hasSuffix(Self.copiesBehind) }

    /// The reply to a command of the catalog: u8 0 and the reason.
    func reply(at version: UInt16) -> [UInt8] {
        var reply = FieldWriter()
        reply.put(UInt8(0))
        reply.put(version < Feature.plainRefusals.version ? self.formerWording ?? self.description : self.description)
        return reply.bytes
    }
}
