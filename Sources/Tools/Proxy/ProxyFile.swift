import ByteText
package import Client
import Glibc
import Platform
package import RedisProxy
import TLS

/// What `kintsugi connect --proxy` writes and `kintsugi proxy` reads: lines of `name: value`, and then the nodes'
/// certificate authority in PEM form if they want TLS.
package struct ProxyFile: Sendable {
    /// The file cannot be used. The sentence says why.
    package struct Unusable: Error {
        package let reason: String
    }

    private static let maxBytes = 1 << 20
    private static let certificateStart = "-----BEGIN "

    /// Their Redis addresses. There is at least one.
    package var nodes: [HostPort]
    package var login: ProxyLogin
    package var authority: String?
    /// False if the authority signs for nothing but the cluster's nodes, whose certificates then need not name their hosts.
    package var checksHosts: Bool

    package init(nodes: [HostPort], login: ProxyLogin, authority: String?, checksHosts: Bool) {
        self.nodes = nodes
        self.login = login
        self.authority = authority
        self.checksHosts = checksHosts
    }

    package var text: String {
        var lines = ["# For `kintsugi proxy`. Only its owner may be able to read this file."]
        lines.append("nodes: " + self.nodes.map(\.text).joined(separator: ","))
        if let user = self.login.user { lines.append("user: \(user)") }
        if let password = self.login.password { lines.append("password: \(password)") }
        if let authority {
            lines.append("check-hosts: \(self.checksHosts)")
            lines += authority.lines.drop { !$0.hasPrefix(Self.certificateStart) }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    package init(text: String) throws(Unusable) {
        let lines = text.lines
        let settings = lines.prefix { !$0.hasPrefix(Self.certificateStart) }
        let certificates = lines[settings.endIndex...]
        self.init(
            nodes: [], login: ProxyLogin(user: nil, password: nil),
            authority: certificates.isEmpty ? nil : certificates.joined(separator: "\n"), checksHosts: true)
        for (number, line) in zip(1..., settings) where !line.trimmed.isEmpty && !line.hasPrefix("#") {
            // The line may hold a password, so it is not quoted.
            guard self.follow(line) else { throw Unusable(reason: "its line \(number) is no setting that it can have") }
        }
        guard !self.nodes.isEmpty else { throw Unusable(reason: "it names no nodes") }
        guard self.login.user == nil || self.login.password != nil else {
            throw Unusable(reason: "it has a user, but no password")
        }
    }

    private mutating func follow(_ line: String) -> Bool {
        guard let (name, rest) = line.cut(at: ":"), let value = rest.removing(prefix: " ") else { return false }
        switch name {
        case "nodes":
            let fields = value.fields(",")
            self.nodes = fields.compactMap { HostPort($0.trimmed) }
            return self.nodes.count == fields.count
        case "user": self.login.user = value.trimmed
        case "password": self.login.password = value
        case "check-hosts":
            guard let checksHosts = Bool(value.trimmed) else { return false }
            self.checksHosts = checksHosts
        default: return false
        }
        return true
    }

    // MARK: On the disk

    /// With mode 600.
    package func write(to path: String) throws(Unusable) {
        // A leftover of another mode would keep it.
        unlink(path + ".new")
        let directory = path.cut(atLast: "/").map { $0.before + "/" } ?? "."
        do { try Files.replace(path, with: Array(self.text.utf8), directory: directory) } catch {
            throw Unusable(reason: error.reason)
        }
    }

    fileprivate init(at path: String) throws(Unusable) {
        let bytes: [UInt8]
        do { bytes = try Files.read(path, limit: Self.maxBytes) } catch { throw Unusable(reason: error.reason) }
        try self.init(text: String(fileContents: bytes))
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & 0o077 == 0 else {
            throw Unusable(reason: "others have access to it: run `chmod 600 \(path.shellQuoted)`")
        }
    }
}

/// How the proxy reaches its cluster.
package struct ClusterAccess: Sendable {
    package let nodes: [HostPort]
    package let login: ProxyLogin
    let tls: ClientTLS?

    package init(fileAt path: String) throws(ProxyFile.Unusable) {
        let file = try ProxyFile(at: path)
        self.nodes = file.nodes
        self.login = file.login
        do {
            // OpenSSL passes over the lines before the certificates.
            let context = file.authority == nil ? nil : try TLSContext.client(trusting: [path])
            self.tls = context.map { ClientTLS(context: $0, checksHost: file.checksHosts, authority: path) }
        } catch { throw ProxyFile.Unusable(reason: "\(error)") }
    }
}
