import ByteText
package import Client
import Glibc
import Platform
package import RedisProxy
import TLS

/// Where the proxy is told to listen, by a flag or by its file.
package enum ListenSetting: Equatable, Sendable {
    case off
    case at(HostPort)

    package init?(_ text: String) {
        guard let setting = text == "off" ? .off : HostPort(text).map(Self.at) else { return nil }
        self = setting
    }
}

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
    /// The name of each protocol's default space. It is missing if the user has no space of that kind.
    package var spaces: [ProxyService: String] = [:]
    /// The user's S3 key, with which local clients sign.
    package var accessKey: String?
    package var secretKey: String?
    package var region: String?
    /// Only an operator writes these. They count when the proxy starts.
    package private(set) var listeners: [ProxyService: ListenSetting] = [:]
    package private(set) var httpListen: ListenSetting?

    package init(nodes: [HostPort], login: ProxyLogin, authority: String?, checksHosts: Bool) {
        self.nodes = nodes
        self.login = login
        self.authority = authority
        self.checksHosts = checksHosts
    }

    /// Whether the file asks for a listener. One that names no space at all serves Redis.
    package func serves(_ service: ProxyService) -> Bool {
        if let setting = self.listeners[service] { return setting != .off }
        return self.spaces[service] != nil || self.spaces.isEmpty && service == .redis
    }

    package var text: String {
        var lines = ["# For `kintsugi proxy`. Only its owner may be able to read this file."]
        lines.append("nodes: " + self.nodes.map(\.text).joined(separator: ","))
        if let user = self.login.user { lines.append("user: \(user)") }
        if let password = self.login.password { lines.append("password: \(password)") }
        for service in ProxyService.allCases {
            guard let space = self.spaces[service] else { continue }
            lines.append("\(service.spaceNoun): \(space)")
            lines.append("# \(service.rawValue)-listen: 127.0.0.1:\(service.standardPort)")
        }
        if let accessKey { lines.append("access-key: \(accessKey)") }
        if let secretKey { lines.append("secret-key: \(secretKey)") }
        if let region { lines.append("region: \(region)") }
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
        case "access-key": self.accessKey = value.trimmed
        case "secret-key": self.secretKey = value.trimmed
        case "region": self.region = value.trimmed
        case "http-listen":
            self.httpListen = ListenSetting(value.trimmed)
            return self.httpListen != nil
        default: return self.followService(name, value.trimmed)
        }
        return true
    }

    private mutating func followService(_ name: String, _ value: String) -> Bool {
        if let service = ProxyService.allCases.first(where: { $0.spaceNoun == name }) {
            self.spaces[service] = value
            return !value.isEmpty
        }
        guard let service = name.removing(suffix: "-listen").flatMap(ProxyService.init) else { return false }
        self.listeners[service] = ListenSetting(value)
        return self.listeners[service] != nil
    }

    // MARK: On the disk

    /// With mode 600.
    package func write(to path: String) throws(Unusable) {
        do { try Files.replacePrivately(path, with: self.text) } catch { throw Unusable(reason: error.reason) }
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
    package let file: ProxyFile
    /// Where the `ProxyMemory` is kept.
    let statePath: String
    private(set) var tls: ClientTLS?

    var nodes: [HostPort] { self.file.nodes }
    var login: ProxyLogin {
        ProxyLogin(user: self.file.login.user, password: self.file.login.password, cache: self.file.spaces[.redis])
    }

    package init(fileAt path: String, statePath: String) throws(ProxyFile.Unusable) {
        let file = try ProxyFile(at: path)
        self.file = file
        self.statePath = statePath
        do {
            // OpenSSL passes over the lines before the certificates.
            let context = file.authority == nil ? nil : try TLSContext.client(trusting: [path])
            self.tls = context.map { ClientTLS(context: $0, checksHost: file.checksHosts, authority: path) }
        } catch { throw ProxyFile.Unusable(reason: "\(error)") }
    }

    /// The authorities that the nodes name replace the file's, whose key may have leaked. But a file with several keeps them,
    /// because some nodes may have the operator's own certificates.
    mutating func trust(learned authority: String) throws(TLSFailure) {
        guard let tls else { return }
        let given = Certificate.all(inPEM: self.file.authority ?? "")
        let learned = Certificate.all(inPEM: authority)
        guard !learned.isEmpty else { return }
        let context = try TLSContext.client(trustingCertificates: given.count > 1 ? given + learned : learned)
        self.tls = ClientTLS(context: context, checksHost: tls.checksHost, authority: tls.authority)
    }
}
