import AdminAPI
package import BackupFormat
import Client
import Terminal

/// Restores a backup into a running cluster.
package struct RestoreJob {
    package let spaces: [Manifest.Space]
    private let users: UserExport?
    private let repository: Repository
    private let cluster: ClusterClient
    private let replaces: Bool

    /// - Parameter names: the spaces to restore. If empty, all spaces and the users.
    package init(
        _ manifest: Manifest, only names: [String], from repository: Repository, into cluster: ClusterClient,
        replaces: Bool
    ) throws {
        let held = manifest.spaces.map(\.definition.name)
        if let name = names.first(where: { !held.contains($0) }) {
            throw BackupError("backup \(manifest.id) has no space '\(name)', only \(held.joined(separator: ", "))")
        }
        self.spaces = manifest.spaces.filter { names.isEmpty || names.contains($0.definition.name) }
        self.users = names.isEmpty ? manifest.users : nil
        (self.repository, self.cluster, self.replaces) = (repository, cluster, replaces)
    }

    /// Returns the warnings.
    package func run(progress: @escaping BackupProgress) throws -> [String] {
        let plan: RestorePlan
        do {
            // Once to fail early, and again because checking may take hours.
            _ = try self.plan()
            for space in self.spaces {
                try self.repository.verify(space) { try progress("checking \(space.definition.name)", $0) }
            }
            plan = try self.plan()
        } catch { throw BackupError("\(error). Nothing was changed") }
        // First if they can be refused, and last if they may replace the caller's own password.
        if !self.replaces { try self.restoreUsers() }
        for name in plan.dropped { try self.drop(name) }
        // One space that fails must not cost the others, which may have been dropped already.
        var failures: [String] = []
        for (space, definition) in zip(self.spaces, plan.spaces) {
            do { try self.restore(space, as: definition, progress) } catch {
                let reason = (error as? CommandFailure).map { String($0.message.dropLast()) } ?? "\(error)"
                failures.append("restoring '\(definition.name)': \(reason)")
            }
        }
        if self.replaces { try self.restoreUsers() }
        guard failures.isEmpty else {
            let advice = "Other spaces are restored. Remove the cause, and repeat with --replace --space NAME"
            throw BackupError("\(failures.joined(separator: "; ")). \(advice)")
        }
        return plan.warnings
    }

    private var defaultCache: CacheSender {
        CacheContents(cluster: self.cluster, name: RestorePlan.defaultSpace, number: 0).sender
    }

    private func plan() throws -> RestorePlan {
        for space in self.spaces { _ = try self.cluster.contents(of: space.definition) }
        var (occupied, cache) = (try self.cluster.definitions(), self.defaultCache)
        if try !cache.hasKeys(), try !cache.hasFunctions() {
            occupied.removeAll { $0.name == RestorePlan.defaultSpace }
        }
        let nodes = try self.cluster.ask(.node(.list), for: NodeList.self).voters ?? 1
        return try RestorePlan(self.spaces.map(\.definition), occupied: occupied, nodes: nodes, replaces: self.replaces)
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

    private func drop(_ name: String) throws {
        try self.cluster.retrying {
            guard try self.cluster.space(named: name) != nil else { return }
            _ = try self.cluster.askOnce(.space(.drop(name: name)), for: SpaceList.self)
        }
    }

    private func restore(_ space: Manifest.Space, as definition: SpaceDefinition, _ progress: @escaping BackupProgress)
        throws
    {
        let (name, isDefault) = (definition.name, definition.name == RestorePlan.defaultSpace)
        // The quota comes last, since a full space would not fit under it again.
        var (first, last) = (definition.settings, SpaceSettings())
        last.maxMemory = first.maxMemory.take()
        if isDefault {
            last = SpaceSettings(
                strategy: first.strategy, copies: first.copies, minCopies: first.minCopies, maxLag: first.maxLag)
        }
        var isRepeated = false
        try self.cluster.retrying {
            defer { isRepeated = true }
            if isDefault {
                let cache = self.defaultCache
                try cache.makeRoom(in: name, replaces: self.replaces || isRepeated)
            } else {
                if isRepeated { try self.drop(name) }
                _ = try self.cluster.askOnce(
                    .space(.create(name: name, kind: definition.kind, settings: first)), for: SpaceList.self)
            }
            let reader = try SpaceReader(space, in: self.repository) { try progress("restoring \(name)", $0) }
            try self.cluster.contents(of: definition).restore(from: reader)
        }
        if last != SpaceSettings() {
            _ = try self.cluster.ask(.space(.alter(name: name, settings: last)), for: SpaceList.self)
        }
    }
}
