import AdminAPI
import BackupFormat
import Cache
import Client

/// Fills spaces with what a replay has left. It does so only where there is room beside all other data.
extension SpaceRestorer {
    /// A copy's problem has to last so long before it counts, because a node tries again by itself.
    private static let patienceForProblem: UInt64 = 3_000_000_000

    /// Tries once.
    func install(_ replayed: ReplayedSpace, in staged: SpaceInfo, _ order: Order) throws {
        let need = order.source.need
        func fits(_ room: RestoreRoom) -> Bool { room.fitsBeside(need) && room.hasMemoryBeside(need) }
        let room = try self.room(for: staged, isEnough: fits)
        guard fits(room) else { throw CannotInstall.noRoom }
        let progress = self.progress(of: order)
        switch replayed.contents {
        case .cache(let shards):
            guard let number = staged.number else { throw BackupError("the new cache has no number") }
            let installer = CacheInstaller(number: number, in: self.cluster, progress: progress)
            do { try installer.fill(with: shards, room: room.quota) } catch is NoRoom { throw CannotInstall.noRoom }
        case .bucket(let bucket):
            try BucketInstaller(bucket, into: staged.name, in: self.cluster).install(progress: progress) {
                try self.accessKeys(for: order)
            }
        case .database(let pageCount, let page):
            let pages = ReplayedPages(count: pageCount, page: page, progress: progress)
            try DatabaseContents(cluster: self.cluster, name: staged.name).restore(from: pages)
        case .postgres:
            try self.awaitCopies(of: staged.name, progress)
            if let caveat = self.cluster.caveatOfUnloggedTables(in: staged.name, named: replayed.definition.name) {
                self.warn(caveat)
            }
        case nil: throw CannotInstall(description: "its replay was given up")
        }
    }

    /// `default` cannot be swapped, so it takes its contents in one command. Returns false if there is no room for that.
    func installDefault(_ order: Order, replaces: Bool) throws -> Bool {
        guard self.canInstall, let live = try self.space(named: RestorePlan.defaultSpace) else { return false }
        let need = order.source.need
        let bytes = max(order.source.space.bytes, order.definition.bytes ?? 0)
        func fits(_ room: RestoreRoom) -> Bool { room.fitsBeside(need) && bytes <= room.quota }
        guard fits(try self.room(for: live, isEnough: fits)) else { return false }
        let installer = CacheInstaller(number: 0, in: self.cluster, progress: self.progress(of: order))
        do {
            if case .cache(let shards)? = order.source.replayed?.contents, let cache = shards.first {
                try installer.replace(settings: cache.settings, empties: replaces, parts: cache.forEachPart)
            } else {
                let reader = try self.reader(of: order)
                let json = String(decoding: try reader.record(), as: UTF8.self)
                guard let settings = AdminJSON.decode([String: String].self, from: json) else {
                    throw BackupError("the cache's settings are malformed")
                }
                try installer.replace(settings: settings, empties: replaces) {
                    try RedisFile.forEach(reading: reader.next, $0)
                }
            }
        } catch is NoRoom { return false }
        return true
    }

    /// Until one node has made the first copy of the archive's files, and the others that are up have cloned it.
    private func awaitCopies(of name: String, _ progress: (Int) throws -> Void) throws {
        var untroubledAt = self.cluster.host.now
        var running: Set<Int> = []
        while true {
            guard let space = try self.space(named: name) else { throw DropWatch.failure(name) }
            let copies = (space.postgres?.copies ?? []).filter { $0.state != .down }
            if space.leader != nil, copies.allSatisfy({ $0.state == .primary || $0.state == .standby }) { return }
            // No other node takes over from the one that makes the first copy.
            guard space.leader != nil || running.isSubset(of: copies.map(\.node)) else {
                throw ClientError(description: "a node has failed before the space had a primary")
            }
            running = Set(copies.map(\.node))
            if let troubled = copies.first(where: { $0.problem != nil }), let problem = troubled.problem {
                guard self.cluster.host.now < untroubledAt + Self.patienceForProblem else {
                    throw CannotInstall(description: "node \(troubled.node) cannot install its files: \(problem)")
                }
            } else {
                untroubledAt = self.cluster.host.now
            }
            try progress(0)
            self.cluster.host.sleep(100_000_000)
        }
    }
}
