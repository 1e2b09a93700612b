import AdminAPI
import BackupFormat
import Catalog
import Client
import Replication

/// Creates, fills and drops the spaces of one restore.
final class SpaceRestorer {
    struct Order {
        var source: RestoreSource
        /// As this cluster can have it.
        var definition: SpaceDefinition
        /// The restore is of chosen spaces, so it neither revives nor revokes a credential.
        var keepsCredentials: Bool
        /// The memory of the caches with an eviction policy that the restore has yet to build.
        var laterMemory = 0
    }

    static let nothingReplaced = "This restore has not replaced it"
    /// In which nodes free the memory and the files of a dropped space.
    private static let freeingTime: UInt64 = 10_000_000_000
    private static let secondsForKeys: UInt64 = 15

    let cluster: ClusterClient
    /// False during a rolling upgrade.
    let canSwap: Bool
    let canInstall: Bool
    let warn: (String) -> Void
    private let canSkipObjects: Bool
    private let repository: Repository
    private let progress: BackupProgress
    /// Those that understand a request for a version of PostgreSQL.
    private let upgradedNodes: [Int]
    private var lastDrop: UInt64?
    private var liveKeys: [String: BucketRestorer.Settings] = [:]

    init(
        from repository: Repository, into cluster: ClusterClient, progress: @escaping BackupProgress,
        warn: @escaping (String) -> Void
    ) throws {
        self.repository = repository
        self.cluster = cluster
        self.progress = progress
        self.warn = warn
        // It is answered once a new cluster has agreed on its version.
        _ = try cluster.ask(.backup(.status), for: BackupStatus.self)
        let list = try cluster.ask(.node(.list), for: NodeList.self)
        self.canSwap = list.version ?? 0 >= Int(Feature.spaceSwaps.version)
        self.canInstall = list.canInstall
        self.canSkipObjects = list.version ?? 0 >= Int(Feature.histories.version)
        self.upgradedNodes = list.nodes.filter { $0.version ?? 0 >= Int(Feature.spaceSwaps.version) }.map(\.id)
    }

    // MARK: The steps of a plan

    /// For nodes that cannot swap. It fills the space only once: a second attempt would have to drop it, and cannot tell
    /// whether the name is still its own.
    func createInPlace(_ order: Order) throws {
        let space = try self.cluster.retrying { try self.createEmpty(order.definition) }
        do { try DropWatch(space.name, in: self.cluster).run { try self.fill(space, order) } } catch {
            throw BackupError(
                "\(phrase(for: error)). The space is incomplete: remove the cause, and repeat with --replace")
        }
        try self.protect(order.definition)
    }

    func fillDefault(_ order: Order, replaces: Bool) throws {
        let name = RestorePlan.defaultSpace
        if !replaces {
            try CacheContents(cluster: self.cluster, name: name, number: 0).sender.makeRoom(in: name, replaces: false)
        }
        if try !self.installDefault(order, replaces: replaces) { try self.refillDefault(order, replaces: replaces) }
        let wanted = order.definition.settings
        try self.alter(
            name,
            SpaceSettings(
                strategy: wanted.strategy, copies: wanted.copies, minCopies: wanted.minCopies, maxLag: wanted.maxLag))
        try self.limit(name, as: wanted)
        try self.protect(order.definition)
    }

    /// Empties it first, so its clients see it fill.
    private func refillDefault(_ order: Order, replaces: Bool) throws {
        guard order.source.replayed == nil else { throw CannotInstall.noRoom }
        let name = RestorePlan.defaultSpace
        let contents = CacheContents(cluster: self.cluster, name: name, number: 0)
        let live = try self.space(named: name)
        let deletes = try replaces && contents.sender.hasKeys()
        if deletes, let live {
            try self.checkRoom(for: order, placedLike: live, insteadOf: live)
            let reason = self.canInstall ? "the nodes have no room for two copies of it" : "not all nodes are upgraded"
            try self.announceDeletion(of: name, because: reason)
        }
        try self.cluster.retrying {
            let contents = CacheContents(cluster: self.cluster, name: name, number: 0)
            try contents.sender.makeRoom(in: name, replaces: replaces)
            if !deletes, let live { return try self.fillLiveCacheWithinRoom(live, order) }
            self.report(evicted: try contents.restore(from: self.reader(of: order)), from: order)
        }
    }

    func merge(_ order: Order, overwrites: Bool) throws {
        if !overwrites, !self.canSkipObjects {
            self.warn("until all nodes are upgraded, this can overwrite objects that clients create meanwhile")
        }
        let kept = try self.cluster.retrying {
            try BucketRestorer(order.definition.name, in: self.cluster, from: self.reader(of: order), of: order.source)
                .merge(overwrites: overwrites, canSkip: self.canSkipObjects)
        }
        guard !kept.isEmpty else { return }
        let failure = "missing objects are restored, but only --replace overwrites \(listed(keys: kept))"
        throw BackupError([failure, order.source.gap].compactMap { $0 }.joined(separator: "; "))
    }

    // MARK: Their parts

    /// Tries once. The quota comes later, since a full space would not fit under it again.
    func createEmpty(_ definition: SpaceDefinition) throws -> SpaceInfo {
        var settings = definition.settings
        settings.maxMemory = nil
        settings.maxDisk = nil
        settings.reads = nil
        let node = self.cluster.nodes.first { self.canSwap || self.upgradedNodes.contains($0.id) }
        if node == nil { settings.postgresVersion = nil }
        let request = SpaceRequest.create(name: definition.name, kind: definition.kind, settings: settings)
        // Unlike a plain wait, this one still gets the answer if the process is suspended meanwhile.
        let list = try Impatience.with(
            { nil }, { try self.cluster.askOnce(.space(request), at: node, for: SpaceList.self) })
        guard let space = list.spaces.first else { throw ClientError(description: "the new space is not listed") }
        if let wanted = definition.settings.postgresVersion, let version = space.postgres?.version, version < wanted {
            try self.drop(space.name)
            throw BackupError("it needs PostgreSQL \(wanted) or later, and the nodes have \(version)")
        }
        return space
    }

    /// Tries once, and compares the result with the backup.
    ///
    /// - Parameter memory: the most that a cache may take. Unless it `shrinks`, it then evicts nothing, and throws `NoRoom`.
    /// - Throws: `PartlyRestored` only after all else is done.
    func fill(_ space: SpaceInfo, _ order: Order, memory: Int? = nil, shrinks: Bool = false) throws {
        if let replayed = order.source.replayed {
            try self.install(replayed, in: space, order)
            return try self.complete(space, order)
        }
        let reader = try self.reader(of: order)
        var flaw: PartlyRestored?
        switch space.kind {
        case .cache:
            guard let number = space.number else { throw BackupError("the new cache has no number") }
            var contents = CacheContents(cluster: self.cluster, name: space.name, number: number)
            contents.room = memory
            contents.shrinks = shrinks
            self.report(evicted: try contents.restore(from: reader), from: order)
        case .database: try DatabaseContents(cluster: self.cluster, name: space.name).restore(from: reader)
        case .postgres:
            let contents = PostgresContents(cluster: self.cluster, name: space.name)
            do { try contents.restore(from: reader, warn: self.warn) } catch let error as PartlyRestored {
                flaw = error
            }
        case .files:
            try BucketRestorer(space.name, in: self.cluster, from: reader, of: order.source).fill {
                try self.accessKeys(for: order)
            }
        default: throw BackupError("this program cannot restore the kind \(space.kind)")
        }
        try self.complete(space, order)
        if let flaw { throw flaw }
    }

    private func complete(_ space: SpaceInfo, _ order: Order) throws {
        let wanted = order.definition.settings
        try self.limit(space.name, as: wanted)
        if let old = wanted.postgresVersion, let new = space.postgres?.version, new != old {
            self.warn("\(order.definition.name) gets PostgreSQL \(new), because too few nodes have \(old)")
        }
        if wanted.extensions?.contains("pg_cron") == true {
            let fate = order.source.isRenamed && wanted.origin != nil ? "are disabled" : "run again"
            self.warn("the pg_cron jobs in \(order.definition.name) \(fate): check cron.job")
        }
    }

    /// Those that a restored bucket gets. Nil stands for those that it had.
    func accessKeys(for order: Order) throws -> BucketRestorer.Settings? {
        try self.readLiveKeys(for: order)
        // A key opens only one bucket.
        return order.source.isRenamed ? [] : self.liveKeys[order.definition.name]
    }

    private func report(evicted count: Int, from order: Order) {
        guard count > 0 else { return }
        self.warn(
            "\(order.definition.name) has evicted \(count) of its keys, because the nodes lack the memory for all")
    }

    /// Of the bucket that the order replaces, if any. That it does not answer may be the reason for the restore.
    func readLiveKeys(for order: Order) throws {
        let name = order.definition.name
        guard order.keepsCredentials, !order.source.isRenamed, order.definition.kind == .files,
            try self.space(named: name)?.kind == .files
        else { return }
        self.liveKeys[name] = try? Impatience.after(seconds: Self.secondsForKeys) {
            try BucketRestorer.accessKeys(of: name, in: self.cluster)
        }
        guard self.liveKeys[name] == nil else { return }
        self.warn(
            "\(name) does not answer, so it gets the S3 keys of the backup, including any that were revoked since")
    }

    /// The last moment at which an interruption costs nothing.
    func announceDeletion(of name: String, because reason: String) throws {
        try self.progress("restoring \(name)", 0)
        self.warn("\(name) is replaced in place, because \(reason)")
    }

    func protect(_ definition: SpaceDefinition) throws {
        guard definition.isProtected == true else { return }
        guard self.canSwap else {
            return self.warn("\(definition.name) cannot be protected until all nodes are upgraded")
        }
        _ = try self.cluster.ask(.space(.protect(name: definition.name, isOn: true)), for: SpaceList.self)
    }

    func drop(_ name: String) throws {
        try self.cluster.retrying {
            guard try self.cluster.space(named: name) != nil else { return }
            self.lastDrop = self.cluster.host.now
            _ = try self.cluster.askOnce(.space(.drop(name: name)), for: SpaceList.self)
        }
    }

    /// Repeats it if the outcome is unknown. When it returns, every node that answers serves the new spaces.
    ///
    /// - Parameter freeName: that of a new space, which must replace nothing.
    func swap(_ staged: [String], into freeName: String? = nil) throws {
        var mayHaveSwapped = false
        do {
            try self.cluster.retrying {
                if let freeName { try self.checkIsFree(freeName, for: staged) }
                do { _ = try self.cluster.askOnce(.space(.swap(staged: staged)), for: SpaceList.self) } catch {
                    if error is ClientError { mayHaveSwapped = true }
                    throw error
                }
            }
        } catch {
            let outcome = mayHaveSwapped ? "The space is either as it was or as restored" : Self.nothingReplaced
            throw BackupError("swapping: \(error). \(outcome)")
        }
        self.lastDrop = self.cluster.host.now
        self.cluster.awaitCatalogs()
    }

    func space(named name: String) throws -> SpaceInfo? {
        try self.cluster.retrying { try self.cluster.space(named: name) }
    }

    /// Waits for what a recent drop will free, unless there `isEnough` already.
    func room(for space: SpaceInfo, insteadOf live: SpaceInfo? = nil, isEnough: (RestoreRoom) -> Bool) throws
        -> RestoreRoom
    {
        self.cluster.awaitCatalogs()
        let others = try self.cluster.ask(.space(.list), for: SpaceList.self).spaces.filter { $0.name != live?.name }
        while true {
            var resources: [Int: NodeReport.Resources] = [:]
            for node in self.cluster.nodes {
                resources[node.id] = try? self.cluster.askOnce(.report, at: node, for: NodeReport.self).resources
            }
            let room = RestoreRoom(for: space, on: resources, beside: others)
            guard !isEnough(room), let lastDrop, self.cluster.host.now < lastDrop + Self.freeingTime else {
                return room
            }
            self.cluster.host.sleep(.milliseconds(200))
        }
    }

    func checkRoom(for order: Order, placedLike space: SpaceInfo, insteadOf live: SpaceInfo?) throws {
        func fits(_ room: RestoreRoom) -> Bool { room.fitsInPlace(order.source.need, of: live) }
        guard !fits(try self.room(for: space, insteadOf: live, isEnough: fits)) else { return }
        throw BackupError("the nodes lack the memory or the disk space for it, even in place of the live space")
    }

    /// The catalog spares a space that is newer than the staged one. An older one is in this list, perhaps still staged.
    /// Once the staged space is swapped in or dropped, a swap changes nothing.
    private func checkIsFree(_ name: String, for staged: [String]) throws {
        let spaces = try self.cluster.askOnce(.space(.list), for: SpaceList.self).spaces
        guard let own = spaces.firstIndex(where: { staged.contains($0.name) }),
            spaces.contains(where: { $0.name == name }) || spaces[..<own].contains(where: { $0.replaces == name })
        else { return }
        throw BackupError("somebody else has created '\(name)' during the restore")
    }

    private func limit(_ name: String, as wanted: SpaceSettings) throws {
        var limits = SpaceSettings(maxMemory: wanted.maxMemory)
        limits.maxDisk = wanted.maxDisk
        limits.reads = wanted.reads
        try self.alter(name, limits)
    }

    private func alter(_ name: String, _ settings: SpaceSettings) throws {
        guard settings != SpaceSettings() else { return }
        _ = try self.cluster.ask(.space(.alter(name: name, settings: settings)), for: SpaceList.self)
    }

    func reader(of order: Order) throws -> SpaceReader {
        try SpaceReader(order.source.space, in: self.repository, progress: self.progress(of: order))
    }

    func progress(of order: Order) -> (Int) throws -> Void {
        let activity = "restoring \(order.definition.name)"
        return { [progress] in try progress(activity, $0) }
    }
}

extension NodeList {
    /// Whether all nodes can install what a restore has replayed.
    package var canInstall: Bool { self.version ?? 0 >= Int(Feature.installs.version) }
}
