import Accounts
import AdminAPI
import Authentication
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
        let isSettled = { self.node.hasServed && !self.core.isVersionAboutToRise }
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

    /// Answers when no node serves by the accounts of before. See `Authenticator` for the lease.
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
                // A little longer, because clocks run at different rates.
                let lease = TimeAmount.nanoseconds(Int64(Authenticator.lease + Authenticator.lease / 20))
                self.wait(atMost: lease, until: { self.nodes(where: { $0.generation <= generation }).isEmpty }) { _ in
                    completion(.success(planned.response))
                }
            }
        }
    }

    /// The nodes whose confirmation is like this.
    func nodes(where predicate: (AccountRecords.Confirmation) -> Bool) -> [NodeID] {
        self.core.register.nodes.map(\.member.node).filter { predicate(self.core.accounts.confirmation(of: $0)) }
    }

    /// Calls `body` with whether the condition came true in time. It is never called if the node ends first.
    func wait(atMost limit: TimeAmount, until isDone: @escaping () -> Bool, _ body: @escaping (Bool) -> Void) {
        let (deadline, node) = (NIODeadline.now() + limit, self.node)
        func look() {
            guard !node.services.isEmpty else { return }
            if isDone() { return body(true) }
            guard .now() < deadline else { return body(false) }
            node.loop.assumeIsolated().scheduleTask(in: .milliseconds(10)) { look() }
        }
        look()
    }
}
