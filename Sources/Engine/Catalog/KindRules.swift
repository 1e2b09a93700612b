package import Replication

/// What the engine needs to know about a kind of space. `Node` and `NodeCore` ask these rules, and name no kind.
///
/// The catalog applies them inside the log, so a released kind's rules change only with a new `Feature`.
package struct KindRules: Sendable {
    package enum Placement: Sendable {
        case always
        /// If the space is created with a number of copies.
        case onRequest
        case never
    }

    package enum Availability: Sendable {
        case always
        case since(Feature)
        case never

        package func holds(at version: UInt16) -> Bool {
            switch self {
            case .always: true
            case .since(let feature): version >= feature.version
            case .never: false
            }
        }
    }

    package var creation = Availability.always
    /// Whether its group is on some of the nodes only.
    package var placement: Placement
    /// `primary-backup` needs writes that can be replayed after they were truncated.
    package var primaryBackup: Availability
    /// Otherwise its state is on the disk.
    package var countsAsMemory = true
    /// How deep its growth reaches into a disk's margin. What only the log and checkpoints hold has no `max-disk`.
    package var diskUse = DiskRoom.Use.log
    /// It has a number, may have shards, evicts, and keeps its quota in its own state.
    package var holdsKeys = false
    /// Its sessions run only on a node with a copy, and write only after the catalog knows where their last stream ended.
    package var hasLocalSessions = false
    /// It keeps contents outside the log, and is named as S3 names buckets.
    package var isBucket = false
    /// Its clients are served by a primary that its service chooses, and not by its group's leader.
    package var isSupervised = false
}

extension SpaceKind {
    /// Of `default`, and of a space that is created without a kind.
    package static let standard = SpaceKind.cache

    package init?(name: String) {
        guard let kind = Self.allCases.first(where: { "\($0)" == name }) else { return nil }
        self = kind
    }

    package var rules: KindRules {
        switch self {
        case .cache: KindRules(placement: .always, primaryBackup: .always, holdsKeys: true)
        case .database:
            KindRules(
                placement: .onRequest, primaryBackup: .since(.stampedCommits), countsAsMemory: false,
                diskUse: .tables, hasLocalSessions: true)
        case .files: KindRules(placement: .never, primaryBackup: .never, diskUse: .contents, isBucket: true)
        case .postgres:
            KindRules(
                creation: .since(.stockPostgres), placement: .never, primaryBackup: .never, diskUse: .tables,
                isSupervised: true)
        }
    }
}

extension Space {
    package var rules: KindRules { self.kind.rules }
}
