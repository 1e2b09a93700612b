import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

/// The catalog's part of backups. Their data travels through the clients' ports.
extension AdminService {
    func handle(_ request: BackupRequest, _ completion: @escaping AdminCompletion) {
        if case .archive(let text) = request { return ArchiveService(node: self.node).answer(text, completion) }
        self.withAgreedAccounts(completion) { _ in
            let record = self.core.backups
            let current = self.node.backupStatus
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
                // A command of an earlier release drops the fields that it does not know.
                status.archive = status.archive ?? current.archive
                status.target_id = status.target_id ?? current.target_id
                status.fenced = current.fenced == true ? true : status.fenced
                self.store(status, secrets: record.secrets, completion)
            case .schedule(var status, let secrets):
                status.fenced = (status.fenced ?? current.fenced) == true ? true : nil
                self.store(status, secrets: Array(secrets.utf8), completion)
            case .note(let incident, let actions): self.record(incident, actions, completion)
            case .flush: self.flushArchive(completion)
            case .archive: break
            }
        }
    }

    private func flushArchive(_ completion: @escaping AdminCompletion) {
        self.node.awaitArchive(of: self.core.spaces) { [node] isArchived in
            guard isArchived else { return completion(.failure(.refused("the archive has not caught up in time"))) }
            completion(.success(.backupStatus(node.backupStatus)))
        }
    }

    private func record(_ kind: ArchiveIncident, _ actions: [String], _ completion: @escaping AdminCompletion) {
        guard self.core.hasAgreed(on: .archives) else {
            return completion(.failure(.refused("the ledger takes this only when all nodes are upgraded")))
        }
        let incident = LegacyRecord(
            closed: kind == .gap ? .archiveGap : .restored, at: self.node.identity.node, run: self.node.identity.run,
            time: Clock.wall, isPlanned: kind == .restored, actions: actions)
        self.node.write(CatalogCommand.report(incident).encoded(), to: .system) { [node] answer in
            guard case .reply = answer else { return completion(.failure(.timedOut("the outcome is unknown"))) }
            completion(.success(.backupStatus(node.backupStatus)))
        }
    }

    private func store(_ changed: BackupStatus, secrets: [UInt8], _ completion: @escaping AdminCompletion) {
        let current = self.node.backupStatus
        let beginsHistory = current.version == 0 && self.core.hasAgreed(on: .histories)
        var status = changed
        status.history = current.history
        status.lineage = beginsHistory ? UInt32.random(in: 0 ... .max) : current.lineage
        let record = BackupRecord(version: status.version, status: AdminJSON.encode(status), secrets: secrets)
        guard max(record.status.count, secrets.count) <= BackupRecord.maxBytes else {
            return completion(.failure(.refused("a schedule and its credentials have at most 16 KiB each")))
        }
        self.node.write(CatalogCommand.backups(record).encoded(), to: .system) { [status] answer in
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
        if space.rules.isSupervised, let settings = self.node.supervisor?.settings(of: space.group.id) {
            return space.definition(with: settings)
        }
        let parts = self.core.table.parts(of: space).count
        return space.definition(with: space.settings(parts: parts, spread: self.spread(of: space)))
    }
}
