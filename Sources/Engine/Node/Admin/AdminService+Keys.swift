import Accounts
import AdminAPI
import Catalog
import Formats
import NIOCore
import NodeCore
import Replication

/// The cluster's key, and the S3 master key.
extension AdminService {
    /// The nodes carry a rotation on by themselves, also if this one dies. See `KeyRing`.
    func rotateKey(_ audit: PendingAudit, _ completion: @escaping AdminCompletion) {
        self.withAgreedAccounts(completion) { records in
            let old = self.node.access.keys.currentKey(by: records.keys)
            let away = self.core.register.nodes.map(\.member.node).filter { !self.core.isUp($0) }
            guard away.isEmpty else {
                let reason = "every node has to save the new key: start or remove node \(Self.list(away)) first"
                return completion(.failure(.refused(reason)))
            }
            var random = SystemRandomNumberGenerator()
            let new = Secret.bytes(32, using: &random)
            self.node.change(accounts: .rotateKey(old: old, new: new, masterKey: self.node.masterKey, audit.event)) {
                if let refusal = $0 { return completion(.failure(AdminError(refusal))) }
                audit.isInCatalog = true
                self.node.log(audit.event)
                self.awaitRotation(completion)
            }
        }
    }

    private func awaitRotation(_ completion: @escaping AdminCompletion) {
        let behind = {
            let records = self.core.accounts
            return self.core.register.nodes.map(\.node).filter {
                records.confirmation(of: $0).keyVersion < records.keys.version
            }
        }
        self.wait(atMost: .seconds(10), until: { !self.core.accounts.keys.isRotating && behind().isEmpty }) { isDone in
            guard isDone else {
                let reason =
                    "node \(Self.list(behind())) has not saved the new key yet: the rotation continues by itself"
                return completion(.failure(.timedOut(reason)))
            }
            completion(.success(.keyRotation(KeyRotation(rotations: Int(self.core.accounts.keys.version / 3)))))
        }
    }

    private static func list(_ nodes: [NodeID]) -> String { nodes.map { "\($0)" }.joined(separator: ", ") }

    /// The service for files knows the keys of single buckets, and the node those in the catalog.
    func handle(
        _ request: FilesRequest, as caller: AdminCaller, _ audit: PendingAudit, _ completion: @escaping AdminCompletion
    ) {
        guard let service = self.node.service(where: \.isBucket) else {
            return completion(.failure(.refused("this node serves no files")))
        }
        if case .dropKey(let id) = request, id == self.node.masterKey.id {
            return self.replaceMasterKey(id, audit, completion)
        }
        // A node that is starting may not know yet that the master key was replaced.
        self.wait(atMost: .seconds(5), until: { request != .environment || self.node.hasServed }) { isReady in
            guard isReady else {
                return completion(.failure(.timedOut("the node is starting, and has no catalog yet")))
            }
            service.administer(request) { outcome in
                guard case .success(.filesEnvironment(var environment)) = outcome else {
                    return completion(outcome.mapError { AdminError($0) })
                }
                let key = caller.login?.credential.s3 ?? self.node.masterKey
                environment.access_key = key.id
                environment.secret_key = key.secret
                completion(.success(.filesEnvironment(environment)))
            }
        }
    }

    private func replaceMasterKey(_ id: String, _ audit: PendingAudit, _ completion: @escaping AdminCompletion) {
        self.changeAccounts(audit, completion) { _ in
            var random = SystemRandomNumberGenerator()
            return UserPlan(
                change: AccountChange(masterKey: S3Key(prefix: "KINTSUGI", using: &random)),
                response: .accessKey(AccessKeyInfo(access_key: id, secret_key: nil, space: "*", can: "write")))
        }
    }
}
