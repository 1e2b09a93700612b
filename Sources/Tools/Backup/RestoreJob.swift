import AdminAPI
package import BackupFormat
import Client
import Terminal

/// Restores a backup into a running cluster: checks all of it, then carries out a `RestorePlan`.
package struct RestoreJob {
    /// Overwrite spaces, objects and users.
    package var replaces = false
    /// Add the objects to the bucket, if it exists.
    package var merges = false
    /// Without it, the cluster does not count as a new one.
    package var origin: RestoreOrigin?
    /// Makes an ordinary backup of replayed spaces that cannot be installed. It is given their names in the archive.
    package var dump: (([String]) throws -> (sources: [RestoreSource], repository: Repository))?
    /// The spaces that `run` has restored, by their new names.
    package private(set) var restored: [String] = []

    private var sources: [RestoreSource]
    private var users: UserExport?
    private let keepsCredentials: Bool
    private var isIntoNewCluster = false
    private var repository: Repository
    private let cluster: ClusterClient

    /// - Parameter manifest: whose users are restored, if any are.
    package init(
        _ sources: [RestoreSource], usersOf manifest: Manifest?, from repository: Repository,
        into cluster: ClusterClient
    ) {
        self.sources = sources
        self.users = manifest?.users
        self.keepsCredentials = manifest == nil
        self.repository = repository
        self.cluster = cluster
    }

    /// Returns what is not as in the backup, as phrases. One space that fails does not cost the others.
    package mutating func run(progress: @escaping BackupProgress, warn: @escaping (String) -> Void) throws -> [String] {
        let plan: RestorePlan
        let restorer: SpaceRestorer
        do {
            // Once to fail early, and again because checking may take hours.
            _ = try self.plan()
            for at in self.sources.indices { try self.check(at, progress) }
            plan = try self.plan()
            self.isIntoNewCluster = try self.origin?.isRebuilt(as: self.cluster) ?? false
            restorer = try SpaceRestorer(from: self.repository, into: self.cluster, progress: progress, warn: warn)
        } catch { throw BackupError("\(error). Nothing was changed") }
        for warning in plan.warnings + self.sources.compactMap(\.warning) { warn(warning) }
        // First if they can be refused, and last if they may replace the caller's own password.
        if !self.replaces { try self.restoreUsers() }
        for name in plan.leftovers { try restorer.drop(name) }
        var failures: [String] = []
        for step in plan.steps.withEvictingCachesLast(of: self.sources) {
            let names = step.spaces.map(\.name)
            try progress("restoring \(names[0])", 0)
            do {
                if let obstacle = try self.attempt(step, by: restorer) {
                    warn("\(names.joined(separator: ", ")) is loaded from a dump, because \(obstacle)")
                    failures += try self.loadDump(of: names, progress: progress, warn: warn)
                    continue
                }
                self.restored += names
                failures += self.sources.filter { names.contains($0.name) }.compactMap(\.gap)
            } catch {
                if error is PartlyRestored { self.restored += names }
                failures.append("restoring '\(names.joined(separator: "', '"))': \(phrase(for: error))")
            }
        }
        do { if self.replaces { try self.restoreUsers() } } catch { failures.append("\(error)") }
        return failures
    }

    /// Returns why its spaces cannot be installed, if so.
    private func attempt(_ step: RestorePlan.Step, by restorer: SpaceRestorer) throws -> CannotInstall? {
        let names = step.spaces.map(\.name)
        defer { for source in self.sources where names.contains(source.name) { source.replayed?.freeContents() } }
        do { try self.carryOut(step, by: restorer) } catch let obstacle as CannotInstall { return obstacle }
        return nil
    }

    /// Restores these spaces by a job of their own, and returns its failures.
    private mutating func loadDump(
        of names: [String], progress: @escaping BackupProgress, warn: @escaping (String) -> Void
    ) throws -> [String] {
        guard let dump else { throw BackupError("no dump can be made") }
        var job = self
        (job.sources, job.repository) = try dump(
            self.sources.filter { names.contains($0.name) }.map(\.space.definition.name))
        job.users = nil
        defer { self.restored = job.restored }
        return try job.run(progress: progress, warn: warn)
    }

    private mutating func check(_ at: Int, _ progress: @escaping BackupProgress) throws {
        let name = self.sources[at].space.definition.name
        do {
            guard self.sources[at].replayed == nil else { return try self.sources[at].checkReplay() }
            let reader = try SpaceReader(self.sources[at].space, in: self.repository) {
                try progress("checking \(name)", $0)
            }
            try self.sources[at].check(reader)
        } catch { throw BackupError("checking '\(name)': \(error)") }
    }

    private func plan() throws -> RestorePlan {
        var incomplete: [String: String] = [:]
        for source in self.sources {
            _ = try self.cluster.contents(of: source.definition)
            incomplete[source.name] = source.objection
        }
        var existing = try self.cluster.ask(.space(.list), for: SpaceList.self).spaces
        if self.sources.contains(where: { $0.name == RestorePlan.defaultSpace }) {
            let cache = CacheContents(cluster: self.cluster, name: RestorePlan.defaultSpace, number: 0).sender
            if try !cache.hasKeys(), try !cache.hasFunctions() {
                existing.removeAll { $0.name == RestorePlan.defaultSpace }
            }
        }
        let nodes = try self.cluster.ask(.node(.list), for: NodeList.self).voters ?? 1
        let plan = try RestorePlan(
            self.sources.map(\.definition), existing: existing, nodes: nodes, replaces: self.replaces,
            merges: self.merges, incomplete: incomplete)
        for source in self.sources where source.isRenamed {
            let kind = source.definition.kind
            guard let live = existing.first(where: { $0.name == source.name }), live.kind != kind else { continue }
            throw BackupError(
                "'\(live.name)' is of the kind \(live.kind), not \(kind): choose another name, or drop it first")
        }
        return plan
    }

    private func carryOut(_ step: RestorePlan.Step, by restorer: SpaceRestorer) throws {
        let begun = self.restored + step.spaces.map(\.name)
        let later = self.sources.filter { $0.need.evicts && !begun.contains($0.name) }.reduce(0) { $0 + $1.need.memory }
        let savedOrders = step.spaces.flatMap { space in
            self.sources.filter { $0.name == space.name }.map {
                SpaceRestorer.Order(
                    source: $0, definition: space, keepsCredentials: self.keepsCredentials, laterMemory: later)
            }
        }
        let orders = try savedOrders.map {
            try restorer.withoutRevokedRoles($0, isIntoNewCluster: self.isIntoNewCluster)
        }
        switch step {
        case .create: try SpaceReplacement(orders, by: restorer).create()
        case .replace: try SpaceReplacement(orders, by: restorer).run()
        case .fillDefault: try restorer.fillDefault(orders[0], replaces: self.replaces)
        case .merge: try restorer.merge(orders[0], overwrites: self.replaces)
        }
    }

    private func restoreUsers() throws {
        guard let users else { return }
        do {
            _ = try self.cluster.ask(.user(.import(blob: users.blob, replaces: self.replaces)), for: UserList.self)
        } catch {
            throw BackupError(
                "restoring users: \(error)\(self.replaces ? "" : ". --replace overwrites users, and --space skips them")"
            )
        }
    }
}

/// Without a full stop.
func phrase(for error: any Error) -> String {
    (error as? CommandFailure).map { String($0.message.dropLast()) } ?? "\(error)"
}
