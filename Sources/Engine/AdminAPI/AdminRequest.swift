/// What an operator can ask of a node. The node checks the values, so every front end refuses the same requests.
package enum AdminRequest: Codable, Equatable, Sendable {
    case status
    case report
    /// The node's report, and those that its peers send it.
    case reports
    case incidents
    /// Only those that the console shows, which is cheap enough to ask every second.
    case latestIncidents
    /// `now`: also start a pass.
    case scrub(now: Bool)
    /// Continue with disks that were restored from older copies, without the absent voters.
    case resume
    /// `to` is nil if the leader is to choose.
    case transfer(group: String, to: Int?)
    /// `mode` is on, leaders or off; nil only asks.
    case balance(mode: String?)
    case space(SpaceRequest)
    case node(NodeRequest)
    case quarantine(QuarantineRequest)
    case files(FilesRequest)
    case user(UserRequest)
    case backup(BackupRequest)
    /// Replaces the key by which nodes know each other.
    case rotateKey
    case authority(AuthorityRequest)
    case audit
    /// Lifts the bans that name this incident.
    case unban(incident: UInt64)
}

package enum SpaceRequest: Codable, Equatable, Sendable {
    case list
    /// Without a kind, a cache.
    case create(name: String, kind: KindName?, settings: SpaceSettings)
    case alter(name: String, settings: SpaceSettings)
    case drop(name: String)
    /// It does not wait for the continuous archive.
    case forceDrop(name: String)
    /// Spaces that were created with `replaces` take their places, all or none. It may be repeated.
    case swap(staged: [String])
    /// As `swap`, but the database that is replaced stays, read-only and under another name.
    case convert(staged: String, keptAs: String)
    /// A protected space cannot be dropped or replaced.
    case protect(name: String, isOn: Bool)
    /// How far the asked node's copy has come.
    case copy(name: String)
    /// As `list`, with that space alone. From release 0.9.0 on.
    case find(name: String)
    /// Continue with the asked node's copy, which the caller has compared with those of `compared`.
    case recover(name: String, compared: [Int])
    /// Clones that node's copy of a space of kind `postgres` again.
    case rebuild(name: String, node: Int)
    /// Begins to take a space of kind `postgres` to that major version.
    case upgrade(name: String, version: Int, isDryRun: Bool)
    /// Accepts the loss of the command that the space has halted before.
    case skip(name: String)
    /// Has the replicas that have halted try their command again.
    case retry(name: String)
}

/// Nil leaves a setting as it is, or at its default.
package struct SpaceSettings: Codable, Equatable, Sendable {
    package struct Lag: Codable, Equatable, Sendable {
        package var writes: UInt64
        package var bytes: UInt64
        package var milliseconds: UInt64

        package init(writes: UInt64, bytes: UInt64, milliseconds: UInt64) {
            self.writes = writes
            self.bytes = bytes
            self.milliseconds = milliseconds
        }
    }

    /// consensus, in-sync or primary-backup.
    package var strategy: StrategyName?
    package var copies: Int?
    package var minCopies: Int?
    package var maxLag: Lag?
    /// The quota in bytes; 0 removes it.
    package var maxMemory: Int?
    package var maxMemoryPolicy: String?
    /// The limit on a node's disk in bytes; 0 removes it.
    package var maxDisk: Int?
    /// quorum or lease.
    package var reads: String?
    /// True: make more copies even on nodes that lack the room.
    package var isForced: Bool?
    /// The number that a restored cache had. Only when it is created.
    package var number: Int?
    /// Of a cache. Only when it is created.
    package var shards: Int?
    /// For the kind `postgres`: extensions to install.
    package var extensions: [String]?
    /// For the kind `postgres`: each is `name=value`, or `name=` for the default.
    package var parameters: [String]?
    /// For the kind `postgres`: extensions to update to their default version, and to drop.
    package var updatedExtensions: [String]?
    package var droppedExtensions: [String]?
    /// For the kind `postgres`: how text sorts. Only when it is created.
    package var locale: String?
    /// For the kind `postgres`: whether writers may create roles.
    package var allowsRoles: Bool?
    /// For the kind `postgres`: whether it offers logical decoding.
    package var decodes: Bool?
    /// The major version of PostgreSQL that a restored space had. If too few nodes have it, it gets the next newer one.
    package var postgresVersion: Int?
    /// The space whose name it takes at its swap. It gets `number` only then. Only when it is created.
    package var replaces: String?
    /// For the kind `postgres`, with `replaces`: the place in the cluster's own archive whose files it begins with.
    package var origin: String?

    package init(
        strategy: StrategyName? = nil, copies: Int? = nil, minCopies: Int? = nil, maxLag: Lag? = nil,
        maxMemory: Int? = nil,
        maxMemoryPolicy: String? = nil
    ) {
        self.strategy = strategy
        self.copies = copies
        self.minCopies = minCopies
        self.maxLag = maxLag
        self.maxMemory = maxMemory
        self.maxMemoryPolicy = maxMemoryPolicy
    }

    package var hasPostgresOptions: Bool {
        self.extensions != nil || self.parameters != nil || self.origin != nil || self.needsPostgresRoles
    }

    /// It has an option that came with that feature.
    package var needsPostgresRoles: Bool {
        self.updatedExtensions != nil || self.droppedExtensions != nil || self.locale != nil || self.allowsRoles != nil
            || self.decodes != nil
    }
}

package enum NodeRequest: Codable, Equatable, Sendable {
    /// Changes who votes.
    package enum Change: Codable, Equatable, Sendable {
        case remove(node: Int)
        case replace(node: Int, with: Int)
        case drain(node: Int)
        case undrain(node: Int)
    }

    case list
    /// `node` is `N=HOST:PORT`.
    case add(node: String, isSpare: Bool)
    /// `isForced`: proceed even if fault tolerance drops.
    case change(Change, isForced: Bool, isDryRun: Bool)
}

/// An `id` has the form `q-12`.
package enum QuarantineRequest: Codable, Equatable, Sendable {
    case list
    case show(id: String)
    case replay(id: String, isDryRun: Bool)
    case drop(id: String)
}

package enum FilesRequest: Codable, Equatable, Sendable {
    case environment
    case usage
    case check(space: String)
    case listKeys
    case createKey(space: String, mayWrite: Bool)
    case dropKey(id: String)
    case listSnapshots(space: String)
    case takeSnapshot(space: String, label: String)
    case dropSnapshot(space: String, label: String)
}
