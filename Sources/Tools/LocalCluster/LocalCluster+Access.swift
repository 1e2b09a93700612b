import ByteText
package import Client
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
        let settings = nodes.map { LocalNode.settings(in: $0.dir) }.filter { $0["tls-certificate"] != nil }
        let certificates = settings.compactMap { $0["tls-certificate"] }
        var access = Access(password: nodes.lazy.compactMap(\.password).first)
        guard let first = settings.first, let certificate = certificates.first, let key = first["tls-key"] else {
            return access
        }
        let wantsClients = first["tls-client-ca"].map { $0 != "none" } ?? false
        guard
            let context = try? TLSContext.client(
                trusting: certificates, identity: wantsClients ? (certificate, key) : nil)
        else { return access }
        let authority = Self.tlsFiles(beside: certificate).authority
        access.tls = ClientTLS(
            context: context, checksHost: false, authority: Self.read(authority) == nil ? certificate : authority)
        return access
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
