import ByteText
package import Client
import Formats
import Glibc
import TLS

extension Access {
    /// As the node of a data directory last served.
    package init(nodeDirectory: String) {
        self = LocalCluster.clientAccess(to: [LocalNode(id: 0, pid: 0, dir: nodeDirectory, redis: "", peer: "")])
    }
}

extension ClusterView {
    package init(_ cluster: LocalCluster) {
        self.init(addresses: cluster.nodes.map { ($0.id, HostPort($0.redis)!) }, access: cluster.clientAccess)
    }
}

extension LocalCluster {
    /// As the nodes last served; a file that does not read is as good as none, and nobody gets in.
    package var clientAccess: Access { Self.clientAccess(to: self.nodes) }

    static func clientAccess(to nodes: [LocalNode]) -> Access {
        var access = Access(password: nodes.lazy.compactMap(\.password).first, tls: Self.trust(in: nodes))
        access.tls?.localHost = "127.0.0.1"
        return access
    }

    /// Trusts the nodes' own certificates, the cluster's authority, and the one that their settings name.
    private static func trust(in nodes: [LocalNode]) -> ClientTLS? {
        let all = nodes.map { LocalNode.settings(in: $0.dir) }
        func files(_ setting: String) -> [String] { all.compactMap { $0[setting] }.filter { $0 != "none" } }
        let (certificates, named) = (files("tls-certificate"), files("tls-ca"))
        let own = nodes.map { ClusterSeed.Authority.certificatePath(in: Self.absolute($0.dir)) }.filter {
            access($0, R_OK) == 0
        }
        guard let certificate = certificates.first, let key = files("tls-key").first else {
            guard files("tls").contains(where: { $0 != "off" }), let authority = own.first else { return nil }
            // The cluster's authority vouches for nothing but its nodes.
            return try? ClientTLS(trusting: own + named, checksHost: !named.isEmpty, authority: authority)
        }
        let identity = files("tls-client-ca").isEmpty ? nil : (certificate: certificate, key: key)
        let beside = Self.tlsFiles(beside: certificate).authority
        return try? ClientTLS(
            trusting: certificates + named + own, identity: identity, checksHost: !named.isEmpty,
            authority: named.first ?? (Self.read(beside) == nil ? certificate : beside))
    }

    // MARK: Certificates of its own

    private static func tlsFiles(beside certificate: String) -> (certificate: String, key: String, authority: String) {
        let directory = certificate.cut(atLast: "/")?.before ?? ""
        return (directory + "/node.pem", directory + "/node.key", directory + "/ca.pem")
    }

    /// One certificate for all nodes, and whom its clients are to trust.
    package static func tlsFiles(in directory: String) -> (certificate: String, key: String, authority: String) {
        self.tlsFiles(beside: "\(self.absolute(directory))/tls/node.pem")
    }

    /// Makes a certificate, where there is none yet, whose authority is forgotten at once: for trying out.
    package static func makeCertificate(in directory: String) throws(LocalClusterError) {
        try self.refuseNodeDirectory(directory)
        guard self.makeDirectories(directory + "/tls") else {
            throw LocalClusterError(
                code: 73, message: "\(directory)/tls cannot be made: \(String(cString: strerror(errno))).")
        }
        let files = self.tlsFiles(in: directory)
        guard self.read(files.certificate) == nil else { return }
        let isWritten: Bool
        do throws(TLSFailure) {
            let authority = try ThrowAwayAuthority(name: "kintsugi cluster start")
            let issued = try authority.issue(to: "kintsugi", hosts: ["localhost", "127.0.0.1", "::1"])
            isWritten =
                self.write(files.key, issued.key) && self.write(files.authority, authority.pem)
                && self.write(files.certificate, issued.certificate)
        } catch { throw LocalClusterError(code: 1, message: "No certificate can be made: \(error).") }
        guard isWritten else {
            throw LocalClusterError(code: 73, message: "\(directory)/tls cannot be written.")
        }
    }
}
