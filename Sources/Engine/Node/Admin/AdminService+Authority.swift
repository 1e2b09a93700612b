import Accounts
import AdminAPI
import Catalog
import Formats
import NIOCore
import NodeCore
import Replication
import TLS

/// The cluster's certificate authority is shown, created and replaced. No answer holds its key.
extension AdminService {
    private static let none = "the cluster has no certificate authority of its own: `kintsugi ca create` makes one"

    private static var now: Int { Int(Clock.wall.nanoseconds / 1_000_000_000) }

    func handle(_ request: AuthorityRequest, _ audit: PendingAudit, _ completion: @escaping AdminCompletion) {
        switch request {
        case .show:
            guard self.node.configuration.tls?.files == nil else {
                let reason = "this node has a certificate from a file, so ask its issuer for the authority"
                return completion(.failure(.refused(reason)))
            }
            guard let authority = self.authority else { return completion(.failure(.refused(Self.none))) }
            completion(.success(.authority(Self.info(about: authority))))
        case .create:
            self.replaceAuthority(audit, completion) { old in
                guard old == nil else {
                    throw AdminError.refused("the cluster has a certificate authority: `kintsugi ca` prints it")
                }
                return try ClusterAuthority(now: Self.now)
            }
        case .rotate(let overlap):
            self.replaceAuthority(audit, completion) { old in
                guard let old else { throw AdminError.refused(Self.none) }
                return try old.rotated(now: Self.now, overlap: overlap)
            }
        }
    }

    private var authority: ClusterAuthority? {
        self.node.followAuthority()
        return try? ClusterAuthority(encoded: self.node.nodes.authority.secret)
    }

    private static func info(about authority: ClusterAuthority) -> AuthorityInfo {
        var info = AuthorityInfo(
            fingerprint: authority.certificate.fingerprint,
            expires: authority.certificate.validity.map { ServerTLS.Expiry.text(of: $0.upperBound) },
            overlap_until: authority.overlapEnd(at: Self.now).map(ServerTLS.Expiry.text(of:)))
        info.certificate = authority.certificate.pem
        return info
    }

    /// It is one entry of the catalog, so it needs only a majority, and no failure leaves it half done.
    private func replaceAuthority(
        _ audit: PendingAudit, _ completion: @escaping AdminCompletion,
        _ successor: @escaping (ClusterAuthority?) throws -> ClusterAuthority
    ) {
        self.withAgreedAccounts(completion) { _ in
            guard self.core.hasAgreed(on: .authority) else {
                let reason = "a certificate authority needs release 0.8.0 on all nodes (`kintsugi node list`)"
                return completion(.failure(.refused(reason)))
            }
            let new: ClusterAuthority
            do { new = try successor(self.authority) } catch {
                return completion(.failure(error as? AdminError ?? .refused("no authority can be made: \(error)")))
            }
            let record = AccountRecords.Authority(version: self.node.nodes.authority.version + 1, secret: new.encoded)
            self.node.change(accounts: .setAuthority(record, audit: [audit.event])) { refusal in
                if let refusal { return completion(.failure(AdminError(refusal))) }
                audit.isInCatalog = true
                self.node.log(audit.event)
                self.awaitUse(of: Self.info(about: new), completion)
            }
        }
    }

    /// Answers when all nodes that are up have certificates from the authority, or after a few looks.
    private func awaitUse(of authority: AuthorityInfo, looks: Int = 5, _ completion: @escaping AdminCompletion) {
        self.wait(atMost: .milliseconds(200), until: { false }) { _ in
            self.node.fetchPeerReports(within: .seconds(1)) { reports in
                let peers = reports.compactMap {
                    AdminJSON.decode(NodeReport.self, from: String(decoding: $0, as: UTF8.self))
                }
                let done = ([self.status()] + peers.map(\.status)).filter { status in
                    status.certificate?.authority.map { $0.fingerprint == authority.fingerprint } ?? true
                }
                let behind = self.core.register.nodes.map(\.node).filter { node in
                    !done.contains { $0.id == node.number }
                }
                if looks > 1, behind.contains(where: { self.core.isUp($0) }) {
                    return self.awaitUse(of: authority, looks: looks - 1, completion)
                }
                var outcome = authority
                outcome.behind = behind.map(\.number)
                completion(.success(.authority(outcome)))
            }
        }
    }
}
