import Accounts
import AdminAPI
import Catalog
import NIOCore
import NodeCore
import Replication

/// How a change of users or keys reaches the catalog, and then every node.
extension AdminService {
    /// Calls `body` when this node's catalog includes every acknowledged change, or else fails.
    func withCurrentAccounts(_ completion: @escaping AdminCompletion, _ body: @escaping (AccountRecords) -> Void) {
        self.node.catchUp { isCurrent in
            guard isCurrent else {
                return completion(.failure(.timedOut("nothing was changed: no majority of the nodes could be reached")))
            }
            body(self.core.accounts)
        }
    }

    func withAgreedAccounts(_ completion: @escaping AdminCompletion, _ body: @escaping (AccountRecords) -> Void) {
        // In a cluster's first moments the version is about to rise.
        let isSettled = { self.node.hasServed && !self.core.table.isVersionAboutToRise }
        self.wait(atMost: .seconds(2), until: isSettled) { _ in
            self.withCurrentAccounts(completion) { records in
                guard self.core.hasAgreed(on: .users) else {
                    let reason =
                        "users, keys and backups need protocol version 7: upgrade and start all nodes (`kintsugi node list`)"
                    return completion(.failure(.refused(reason)))
                }
                body(records)
            }
        }
    }

    /// Answers when no node serves by the accounts of before. See `AccessLease`.
    func changeAccounts(
        _ audit: PendingAudit, _ completion: @escaping AdminCompletion, attempts: Int = 16,
        _ plan: @escaping (AccountTable) throws(AccountRefusal) -> UserPlan
    ) {
        self.withAgreedAccounts(completion) { records in
            let planned: UserPlan
            do throws(AccountRefusal) { planned = try plan(records.table) } catch {
                return completion(.failure(.refused(error.reason)))
            }
            let generation = records.table.generation
            self.node.change(accounts: .change(planned.change, basedOn: generation, audit.event)) { refusal in
                if refusal?.description == AccountRecords.conflict.description, attempts > 1 {
                    return self.changeAccounts(audit, completion, attempts: attempts - 1, plan)
                }
                if let refusal { return completion(.failure(AdminError(refusal))) }
                audit.isInCatalog = true
                self.node.log(audit.event)
                let revocation = Revocation(replacing: generation, under: self.node.access.lease)
                let isConfirmed = { revocation.isConfirmed(in: self.core.accounts, by: self.core.register) }
                self.node.when(isConfirmed, atMost: revocation.patience) { _ in completion(.success(planned.response)) }
            }
        }
    }

    /// Calls `body` with whether the condition came true in time. It is never called if the node ends first.
    func wait(atMost limit: TimeAmount, until isDone: @escaping () -> Bool, _ body: @escaping (Bool) -> Void) {
        self.node.when(isDone, atMost: Nanoseconds(clamping: limit.nanoseconds), body)
    }
}
