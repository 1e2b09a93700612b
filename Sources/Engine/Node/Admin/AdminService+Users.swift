import Accounts
import AdminAPI
import Catalog
import Digests
import NIOCore
import NodeCore
import Replication

extension AdminService {
    func handle(_ request: UserRequest, _ audit: PendingAudit, _ completion: @escaping AdminCompletion) {
        switch request {
        case .list:
            self.withCurrentAccounts(completion) { records in
                let shared = UserInfo(
                    user: Account.defaultName, enabled: true, administrator: true, rights: [Grant.allSpaces: "admin"],
                    passwords: self.node.configuration.password == nil ? 0 : 1, access_keys: [self.node.masterKey.id])
                completion(.success(.users(UserList(users: [shared] + records.table.accounts.map(UserInfo.init)))))
            }
        case .export:
            self.withCurrentAccounts(completion) { records in
                completion(.success(.userExport(UserExport(records.table, masterKey: self.node.masterKey))))
            }
        case .add, .grant, .setPassword, .dropOldPassword, .setRules, .remove, .import:
            self.changeAccounts(audit, completion) { table throws(AccountRefusal) in try self.plan(request, in: table) }
        }
    }

    private func plan(_ request: UserRequest, in table: AccountTable) throws(AccountRefusal) -> UserPlan {
        var random = SystemRandomNumberGenerator()
        var plan = try UserPlan(request, in: table, using: &random)
        guard self.core.hasAgreed(on: .postgresRoles) else {
            guard plan.change.stored.contains(where: \.needsPostgresRoles) else { return plan }
            throw AccountRefusal(
                "the right connect, or a user of a later release, needs protocol version 8: upgrade and start all nodes"
            )
        }
        for password in request.passwords {
            let forms = self.node.configuration.services.lazy.compactMap { $0.prepared(password: password) }
            guard let prepared = forms.first else { continue }
            for at in plan.change.stored.indices { plan.change.stored[at].accept(prepared, for: password) }
        }
        return plan
    }

    func listAudit(_ completion: @escaping AdminCompletion) {
        self.node.flushAudit()
        self.wait(atMost: .seconds(2), until: { !self.node.audit.isRecording }) { _ in
            self.withCurrentAccounts(completion) { records in
                let events = (records.audit.events + self.node.audit.log.events).sorted { $0.time < $1.time }
                let rows = events.map {
                    AuditList.Event(
                        time_ms: $0.time, node: Int($0.node), user: $0.user, address: $0.address, action: $0.action,
                        outcome: "\($0.outcome)", count: Int($0.count))
                }
                completion(.success(.audit(AuditList(events: rows))))
            }
        }
    }
}
