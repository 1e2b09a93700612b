import AdminAPI
import Catalog
import NodeCore
import Replication

/// The catalog's part of backups. Their data travels through the clients' ports.
extension AdminService {
    func handle(_ request: BackupRequest, _ completion: @escaping AdminCompletion) {
        self.withAgreedAccounts(completion) { _ in
            let record = self.core.backups
            let current = BackupStatus(version: record.version, json: record.status)
            switch request {
            case .spaces, .allSpaces:
                let definitions = self.core.spaces.filter { !$0.isHidden && !$0.isStaged }.map(self.definition)
                if request == .spaces, let unknown = definitions.first(where: { $0.settings.strategy == nil }) {
                    return completion(.failure(.timedOut("'\(unknown.name)' is still being created or loaded")))
                }
                completion(.success(.definitions(definitions)))
            case .status: completion(.success(.backupStatus(current)))
            case .report(var status):
                status.schedule = current.schedule
                self.store(status, secrets: record.secrets, completion)
            case .schedule(let status, let secrets): self.store(status, secrets: Array(secrets.utf8), completion)
            }
        }
    }

    private func store(_ status: BackupStatus, secrets: [UInt8], _ completion: @escaping AdminCompletion) {
        let record = BackupRecord(version: status.version, status: AdminJSON.encode(status), secrets: secrets)
        guard max(record.status.count, secrets.count) <= BackupRecord.maxBytes else {
            return completion(.failure(.refused("a schedule and its credentials have at most 16 KiB each")))
        }
        self.node.write(CatalogCommand.backups(record).encoded(), to: .system) { answer in
            guard case .reply(let reply) = answer else {
                return completion(.failure(.timedOut("the outcome is unknown: check `kintsugi backup status`")))
            }
            if let refusal = CatalogCommand.refusal(in: reply) {
                return completion(.failure(.timedOut(refusal.description)))
            }
            var stored = status
            stored.version += 1
            completion(.success(.backupStatus(stored)))
        }
    }

    private func definition(of space: Space) -> SpaceDefinition {
        var definition = SpaceDefinition(name: space.name, kind: "\(space.kind)", settings: self.settings(of: space))
        definition.settings.maxDisk = space.diskQuota
        if space.isProtected { definition.isProtected = true }
        return definition
    }

    /// A cache's quota and policy are part of its contents.
    private func settings(of space: Space) -> SpaceSettings {
        if space.rules.isSupervised, let settings = self.node.supervisor?.settings(of: space.group.id) {
            return settings
        }
        var settings = SpaceSettings(strategy: space.strategy.name, maxMemory: space.quota)
        settings.number = space.number.map { Int($0) }
        settings.copies = space.placement == nil ? self.spread(of: space)?.copies : Int(space.copies)
        if space.shard != nil { settings.shards = self.core.parts(of: space).count }
        if space.minCopies > 0 { settings.minCopies = Int(space.minCopies) }
        if space.strategy == .primaryBackup {
            let lag = space.maxLag
            settings.maxLag = SpaceSettings.Lag(
                writes: lag.writes, bytes: lag.bytes, milliseconds: lag.time / 1_000_000)
        }
        return settings
    }
}
