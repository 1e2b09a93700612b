import AdminAPI
import ByteText
import Client

/// What an application needs to reach one space, as variables. The settings are those of `docs/clients.md`.
struct ConnectionStrings {
    /// Stand for secrets that only the user has.
    static let passwordVariable = "${PASSWORD}"
    static let secretKeyVariable = "${SECRET_KEY}"

    var user: String
    /// Nil if the nodes want none. Encoded for a URL.
    var password: String?
    /// The file with the certificate authority; nil for plain text.
    var authority: String?
    /// The cluster's floating address.
    var floating: String?

    private(set) var variables: [(name: String, value: String, comment: String?)] = []

    init(user: String, password: String?, authority: String?, floating: String?) {
        self.user = user
        self.password = password
        self.authority = authority
        self.floating = floating
    }

    static func urlEncoded(_ text: String) -> String {
        text.utf8.map { byte in
            let isPlain = byte.isLetter || byte.isDigit || "-._~".utf8.contains(byte)
            return isPlain
                ? String(Unicode.Scalar(byte)) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }

    private mutating func add(_ name: String, _ value: String, _ comment: String? = nil) {
        self.variables.append((name, value, comment))
    }

    private var login: String { self.password.map { "\(Self.urlEncoded(self.user)):\($0)@" } ?? "" }

    private var encodedAuthority: String? {
        self.authority?.fields("/", keepingEmpty: true).map(Self.urlEncoded).joined(separator: "/")
    }

    /// For a client that takes one address.
    private mutating func add(_ name: String, oneOf nodes: [HostPort], as url: (HostPort) -> String) {
        var address = nodes.first
        if let floating { address?.host = floating }
        let comment =
            self.floating == nil
            ? "This is one node, and does not survive its failure. For an address that does: kintsugi connect --haproxy"
            : "The floating address moves to a node that serves. Reconnect after an error."
        self.add(name, address.map(url) ?? "", comment)
    }

    mutating func addCache(number: Int, at nodes: [HostPort], sentinels: [HostPort], service: String?) {
        let start = "\(self.authority == nil ? "redis" : "rediss")://\(self.login)"
        func url(_ node: HostPort) -> String { "\(start)\(node.text)/\(number)" }
        self.add("REDIS_URL", oneOf: nodes, as: url)
        self.add(
            "REDIS_URLS", nodes.map(url).joined(separator: ","),
            "A Redis URL has one host. After an error, try the next of these.")
        let options =
            ["socket_connect_timeout=1", "socket_keepalive=true", "health_check_interval=3"]
            + (self.encodedAuthority.map { ["ssl_cert_reqs=required", "ssl_ca_certs=\($0)"] } ?? [])
        self.add(
            "REDIS_OPTIONS", options.joined(separator: "&"),
            "For redis-py, append ?$REDIS_OPTIONS to a URL. Add a socket_timeout above your longest blocking command: the default is 5 s, or none before redis-py 8."
        )
        self.add(
            "CELERY_OPTIONS", self.celeryOptions,
            "Celery refuses those in a URL. Use app.conf.update(json.loads(os.environ[\"CELERY_OPTIONS\"])).")
        guard let service, !sentinels.isEmpty else { return }
        self.add(
            "REDIS_SENTINELS", sentinels.map(\.text).joined(separator: ","),
            "These survive a node's failure: a Sentinel client changes nodes by itself.")
        self.add("REDIS_SENTINEL_NAME", service)
    }

    /// As JSON, for both the broker and the result backend.
    private var celeryOptions: String {
        var settings = [
            #""broker_transport_options":{"socket_connect_timeout":1,"socket_keepalive":true,"health_check_interval":3}"#,
            #""redis_socket_connect_timeout":1,"redis_socket_keepalive":true,"redis_backend_health_check_interval":3"#,
        ]
        if let authority {
            let file = String(decoding: AdminJSON.encode(authority), as: UTF8.self)
            let tls = #"{"ssl_cert_reqs":"required","ssl_ca_certs":\#(file)}"#
            settings += [#""broker_use_ssl":\#(tls)"#, #""redis_backend_use_ssl":\#(tls)"#]
        }
        return "{\(settings.joined(separator: ","))}"
    }

    mutating func addDatabase(_ name: String, at nodes: [HostPort]) {
        let options =
            [
                "connect_timeout=2", "keepalives_idle=2", "keepalives_interval=1", "keepalives_count=3",
                "tcp_user_timeout=5000",
            ] + (self.encodedAuthority.map { ["sslmode=verify-full", "sslrootcert=\($0)"] } ?? [])
        let (start, query) = ("postgresql://\(self.login)", options.joined(separator: "&"))
        guard self.floating == nil, nodes.count > 1 else {
            return self.add("DATABASE_URL", oneOf: nodes) { "\(start)\($0.text)/\(name)?\(query)" }
        }
        // A URL has at most one host before its path, and Ruby takes no login there without a host.
        let login = self.password.map { "user=\(Self.urlEncoded(self.user))&password=\($0)&" } ?? ""
        let hosts = nodes.map(\.host).joined(separator: ",")
        let ports = nodes.map { "\($0.port)" }.joined(separator: ",")
        self.add(
            "DATABASE_URL", "postgresql:///\(name)?\(login)host=\(hosts)&port=\(ports)&\(query)",
            "This survives a node's failure: libpq tries the next. Reconnect after an error.")
        let alike = nodes.filter { $0.port == nodes[0].port }.map(\.host).joined(separator: ",")
        self.add(
            "RAILS6_DATABASE_URL", "\(start)\(Self.urlEncoded(alike)):\(nodes[0].port)/\(name)?\(query)",
            "Rails 6 ignores hosts in the query. This has the nodes that use port \(nodes[0].port).")
    }

    mutating func addBucket(_ name: String, at nodes: [HostPort], key: FilesEnvironment) {
        let scheme = self.authority == nil ? "http" : "https"
        func url(_ node: HostPort) -> String { "\(scheme)://\(node.text)" }
        self.add("AWS_ENDPOINT_URL", oneOf: nodes, as: url)
        self.add("S3_ENDPOINTS", nodes.map(url).joined(separator: ","), "Each node's own. An SDK takes only one.")
        self.add("S3_BUCKET", name)
        self.add("AWS_ACCESS_KEY_ID", key.access_key)
        self.add("AWS_SECRET_ACCESS_KEY", key.secret_key)
        self.add("AWS_DEFAULT_REGION", key.region)
        self.add("AWS_RETRY_MODE", "standard")
        self.add("AWS_MAX_ATTEMPTS", "10")
        if let authority { self.add("AWS_CA_BUNDLE", authority) }
    }

    /// For a POSIX shell, which fills in the secrets from its own variables.
    var script: String {
        self.variables.map { name, value, comment in
            (comment.map { "# \($0)\n" } ?? "") + "export \(name)=\(Self.quoted(value))"
        }.joined(separator: "\n")
    }

    private static func quoted(_ value: String) -> String {
        if value == Self.secretKeyVariable { return "\"\(value)\"" }
        // The rest of such a URL is encoded, but for its hosts.
        let rest = value.replacing(Self.passwordVariable, with: "")
        let isSafe = !rest.utf8.contains { "\"$`\\!".utf8.contains($0) }
        return rest != value && isSafe ? "\"\(value)\"" : value.shellQuoted
    }
}
