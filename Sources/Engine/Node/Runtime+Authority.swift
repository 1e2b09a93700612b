import Catalog
import Formats
import Logging
import NIOCore
import NodeCore
import Replication
import TLS

/// The cluster's certificate authority travels from the seed to the catalog, and after a rotation from the catalog to
/// every node.
/// Of two versions the higher one counts.
extension Runtime {
    /// At each tick, also while the node starts: its certificate may be from an authority that has been replaced.
    func followAuthority() {
        let recorded = self.core.accounts.authority
        guard recorded.version > self.nodes.authority.version else { return }
        self.nodes.authority = ClusterSeed.Authority(recorded)
        self.authorityFiles.keep(self.nodes, on: self.snapshots)
        guard let authority = try? ClusterAuthority(encoded: recorded.secret) else {
            return self.logger.error(
                "the certificate authority in the catalog does not parse; keeping the previous one")
        }
        self.logger.notice(
            "the cluster has a new certificate authority",
            metadata: ["fingerprint": "\(authority.certificate.fingerprint)"])
        guard let tls = self.configuration.tls, let issuer = tls.issuer else { return }
        issuer.adopt(authority)
        // `CertificateWatch`, on the same loop, tries again and reports a failure.
        self.serverLoop.execute { _ = try? tls.refresh() }
    }

    /// Once a second. A site that is recovered from its archive has the catalog, and no seed.
    func preserveAuthority() {
        let own = self.nodes.authority
        guard own.version > 0 else { return }
        self.authorityFiles.keep(self.nodes, on: self.snapshots)
        guard own.version > self.core.accounts.authority.version, self.hasServed, !self.isRecordingAuthority,
            self.core.hasAgreed(on: .authority)
        else { return }
        self.isRecordingAuthority = true
        self.change(accounts: .setAuthority(.init(version: own.version, secret: own.secret), audit: [])) { _ in
            self.isRecordingAuthority = false
        }
    }
}

extension ClusterSeed.Authority {
    init(_ recorded: AccountRecords.Authority) { self.init(version: recorded.version, secret: recorded.secret) }
}
