import ByteText
import Client
import Listening
import RedisServer
import Replication
import TLS

/// Every setting of `kintsugi serve`. This table drives the flags, the names in the environment, the keys of the
/// configuration file and the help.
enum Setting: String, CaseIterable, Sendable {
    case node
    case dir
    case seed
    case config
    case passwordFile = "password-file"
    case tls
    case tlsCertificate = "tls-certificate"
    case tlsKey = "tls-key"
    case tlsAuthority = "tls-ca"
    case tlsNames = "tls-names"
    case tlsLifetime = "tls-lifetime"
    case tlsClientAuthority = "tls-client-ca"
    case floatingAddress = "floating-address"
    case redisListen = "redis.listen"
    case redisAdvertise = "redis.advertise"
    case redisRole = "redis.role"
    case sentinelListen = "sentinel.listen"
    case sentinelName = "sentinel.name"
    case sentinelMaster = "sentinel.master"
    case clusterListen = "cluster.listen"
    case clusterMapAge = "cluster.map-age"
    case peerListen = "peer.listen"
    case postgresListen = "postgres.listen"
    case s3Listen = "s3.listen"
    case postgresBin = "postgres.bin"
    case postgresPeerListen = "postgres.peer-listen"
    case s3Domain = "s3.domain"
    case filesListen = "files.listen"
    case consoleListen = "console.listen"
    case peerAdvertise = "peer.advertise"
    case peerFind = "peer.find"
    case peerEncryption = "peer.encryption"
    case maxMemory = "max-memory"
    case filesMemory = "files.memory"
    case maxClients = "max-clients"
    case requestTimeout = "request-timeout"
    case segmentBytes = "journal.segment-bytes"
    case checkpointBytes = "checkpoint.bytes"
    case checkpointSeconds = "checkpoint.seconds"
    case heartbeat
    case sickAfter = "sick-after"
    case replaceAfter = "replace-after"
    case zone
    case encryptedVolume = "encrypted-volume"
    case balanceAfter = "balance-after"
    case failoverAfter = "failover-after"
    case rebuildRate = "rebuild-rate"
    case scrubInterval = "scrub.interval"
    case logLevel = "log.level"
    case logFormat = "log.format"

    enum Form: Sendable {
        case text
        /// A whole number within a range.
        case number(ClosedRange<Int>)
        /// A count of bytes: see `Quantity`.
        case bytes(ClosedRange<Int>)
        /// A length of time within a range of milliseconds: see `Quantity`.
        case duration(ClosedRange<Int>)
        /// `HOST:PORT`.
        case address
        /// `HOST:PORT` that peers are told, so the port cannot be 0; or `none`.
        case announcedAddress
        /// Letters, digits and `.-_`.
        case name
        /// `N=HOST:PORT`, several with commas between.
        case nodes
        /// A host's name.
        case domain
        /// Names and addresses for a certificate, with commas between.
        case hosts
        /// See `FloatingAddress`; or none.
        case floatingAddress
        /// See `Zone`.
        case zone
        case choice([String])
    }

    var form: Form {
        switch self {
        case .node: .number(1...65535)
        case .peerFind: .nodes
        case .sentinelListen, .clusterListen: .announcedAddress
        case .clusterMapAge: .duration(0...31_536_000_000)
        case .redisRole: .choice(RedisRole.allCases.map(\.rawValue))
        case .sentinelName: .name
        case .sentinelMaster: .choice(SentinelMaster.allCases.map(\.rawValue))
        case .s3Domain: .domain
        case .tlsNames: .hosts
        case .floatingAddress: .floatingAddress
        case .tlsLifetime: .duration(10_000...366 * 86_400_000)
        case .zone: .zone
        case .balanceAfter: .duration(1000...3_600_000)
        case .failoverAfter: .duration(0...5000)
        case .rebuildRate: .bytes((100 << 10)...(1 << 40))
        case .dir, .seed, .config, .passwordFile, .tlsCertificate, .tlsKey, .tlsAuthority, .tlsClientAuthority,
            .postgresBin:
            .text
        case .peerEncryption: .choice(PeerEncryption.allCases.map(\.rawValue))
        case .encryptedVolume: .choice(["on", "off"])
        case .tls: .choice(["required", "optional", "off"])
        case .redisListen, .redisAdvertise, .peerListen, .peerAdvertise, .postgresListen, .s3Listen,
            .filesListen, .consoleListen, .postgresPeerListen:
            .address
        case .maxMemory: .bytes((16 << 20)...(1 << 46))
        case .filesMemory: .bytes((16 << 20)...(1 << 40))
        case .maxClients: .number(1...1_000_000)
        case .requestTimeout: .duration(100...600_000)
        case .segmentBytes: .bytes((1 << 20)...(1 << 30))
        case .checkpointBytes: .bytes((1 << 20)...(1 << 40))
        case .checkpointSeconds: .number(1...86400)
        case .heartbeat: .duration(5...1000)
        case .sickAfter: .duration(500...600_000)
        case .replaceAfter: .duration(0...31_536_000_000)
        case .scrubInterval: .duration(0...31_536_000_000)
        case .logLevel: .choice(["trace", "debug", "info", "notice", "warning", "error", "critical"])
        case .logFormat: .choice(["text", "json"])
        }
    }

    /// What counts where nothing is said; nil: there is none, or it depends on others (see `explanation`).
    var fallback: String? {
        switch self {
        case .node, .dir, .seed, .config, .passwordFile, .tls, .tlsCertificate, .tlsKey, .tlsClientAuthority,
            .redisListen, .redisAdvertise, .peerListen, .peerAdvertise, .sentinelListen, .clusterListen,
            .peerFind, .maxMemory, .filesMemory, .postgresListen, .s3Listen, .s3Domain, .filesListen, .consoleListen,
            .postgresBin, .postgresPeerListen, .zone, .tlsAuthority, .tlsNames, .floatingAddress, .rebuildRate:
            nil
        case .redisRole: "auto"
        case .tlsLifetime: "90d"
        case .sentinelName: "mymaster"
        case .sentinelMaster: "sticky"
        case .clusterMapAge: "0"
        case .peerEncryption: "auto"
        case .encryptedVolume: "off"
        case .maxClients: "10000"
        case .requestTimeout: "5s"
        case .segmentBytes: "16mb"
        case .checkpointBytes: "64mb"
        case .checkpointSeconds: "60"
        case .heartbeat: "25ms"
        case .sickAfter: "4s"
        case .replaceAfter: "0"
        case .balanceAfter: "30s"
        case .failoverAfter: "0"
        case .scrubInterval: "7d"
        case .logLevel: "info"
        case .logFormat: "text"
        }
    }

    var explanation: String {
        switch self {
        case .node: "This node's number in the seed."
        case .dir: "The data directory."
        case .seed: "The cluster's bootstrap file, needed to format an empty directory."
        case .config: "A YAML file with any of these settings."
        case .passwordFile:
            "A file that holds the password of Redis and PostgreSQL clients; without one only local clients are allowed. Kept for later starts; `none` clears it."
        case .tls:
            "Whether clients must use TLS: required, optional or off. Default: required if there is a certificate, or the seed has an authority. Kept for later starts."
        case .tlsCertificate:
            "The certificate chain that clients see (PEM), instead of one from the cluster's own authority. Reloaded without a restart. Kept for later starts."
        case .tlsKey: "The certificate's private key (PEM, without a passphrase). Kept for later starts."
        case .tlsAuthority:
            "The authority of your own certificates (PEM), by which backups and commands with --dir trust the other nodes. Kept for later starts; `none` clears it."
        case .tlsNames:
            "More names and addresses for a certificate from the cluster's authority, with commas between, such as a load balancer's. Default: the seed's."
        case .floatingAddress:
            "The cluster's floating IP address, or `none`. Default: the seed's. Run `kintsugi setup` again after a change. Use the same value on all nodes."
        case .tlsLifetime:
            "How long a certificate from the cluster's authority is valid. The node renews it at half time."
        case .tlsClientAuthority:
            "Clients need a certificate from one of these authorities (PEM). Kept for later starts; `none` clears it."
        case .redisListen:
            "The address for Redis clients. Default: the last one used; at first 127.0.0.1, port 7000 + node."
        case .redisAdvertise:
            "The address that ROLE, INFO and sentinels advertise. Default: redis.listen, or the seed's host if that is a wildcard."
        case .redisRole:
            "master: ROLE, INFO and HELLO say master on every node, for clients that write only to a master. auto: on the leader of `default`, or as sentinel.master says."
        case .sentinelListen:
            "The address for Redis Sentinel clients. Off by default. Kept for later starts; `none` clears it."
        case .sentinelName: "The service name that Sentinel clients ask for. Use the same value on all nodes."
        case .sentinelMaster:
            "sticky: a sentinel names a node for as long as it serves, and every node reports the role master. leader: both follow the leader. Use the same value on all nodes."
        case .clusterListen:
            "The address for Redis Cluster clients. Off by default. Kept for later starts; `none` clears it."
        case .clusterMapAge:
            "How old a Cluster client's map of the slots can be; 0 is unlimited. For so long a node lists the keys of shards that it no longer leads. A client with an older map can miss keys."
        case .peerListen: "The address for other nodes (TCP and UDP). Default: the seed's address."
        case .postgresListen: "The address for PostgreSQL clients. Default: redis.listen, port + 200."
        case .s3Listen: "The address for S3 clients. Default: redis.listen, port + 300."
        case .s3Domain:
            "The domain for virtual-hosted buckets: with s3.example.com, photos.s3.example.com is the bucket photos; `none` clears it. Default: the first label of any host name, if there is such a bucket."
        case .consoleListen:
            "Address for the console, the probes and the metrics. Default: the Redis host, and its port + 400 if that is free."
        case .postgresBin:
            "The directories of PostgreSQL's programs, separated by colons, for spaces of kind postgres. Default: /usr/lib/postgresql/*/bin, /usr/pgsql-*/bin, then PATH."
        case .postgresPeerListen:
            "The address for PostgreSQL's traffic between nodes, open once a space of kind postgres or a database with --copies exists. Default: peer.listen, port + 700."
        case .filesListen:
            "The address for chunk transfers between nodes. Default: peer.listen, port + 400."
        case .peerAdvertise:
            "This node's new peer address after a move. The other nodes are notified."
        case .peerFind:
            "The new addresses of the nodes with lower numbers (1=10.1.0.1:7101,2=…), if all nodes moved at once."
        case .peerEncryption:
            "Encrypt connections to other nodes: on, off, or auto (those that leave this machine). Either end can require it."
        case .maxMemory:
            "Bytes of state past which growing writes are refused (512mb, 4gb). Default: half of the memory, or of the control group's limit."
        case .filesMemory:
            "Memory for buffering uploads and downloads. Default: an eighth of max-memory, 32 MiB to 512 MiB."
        case .maxClients: "How many clients may be connected at once."
        case .requestTimeout: "Maximum time that a request waits."
        case .segmentBytes: "Size of a journal file."
        case .checkpointBytes: "Take a checkpoint after this many bytes of log."
        case .checkpointSeconds:
            "Take a checkpoint after this many seconds with writes. A state above 128 MiB waits until the writes reach 3% of its size."
        case .heartbeat: "Time between heartbeats."
        case .zone:
            "Where this node stands, largest unit first (eu-b/rack2). Replicas are spread over zones. Kept for later starts; `none` clears it."
        case .encryptedVolume:
            "on: you declare that the data directory is on an encrypted volume, such as LUKS. Kintsugi does not check it. If every node has it, S3 accepts and reports AES256. Give it at every start."
        case .balanceAfter:
            "Time that nodes must be healthy before leaders or replicas move to them. Use the same value on all nodes."
        case .failoverAfter:
            "The least time for which a silent node keeps its role, up to 5s: for machines that are paused. 0 follows the link, from 150 ms. Use the same value on all nodes."
        case .rebuildRate:
            "The most that rebuilds copy from one node to another in a second. Unlimited if not set. Use the same value on all nodes."
        case .replaceAfter:
            "Time until a spare replaces a lost node (such as 10m; at least 2s); 0: never. Use the same value on all nodes."
        case .scrubInterval:
            "Maximum time between full scrubs (7d, 12h); 0: only on `kintsugi scrub --now`."
        case .sickAfter: "Time without progress until a node that still answers is unhealthy (`sick`)."
        case .logLevel: "trace, debug, info, notice, warning, error or critical."
        case .logFormat: "text or json."
        }
    }

    var environmentName: String { Self.environmentName(of: self.rawValue) }

    static func environmentName(of name: String) -> String {
        let bytes = name.utf8.map { ".-".utf8.contains($0) ? UInt8(ascii: "_") : $0.isLetter ? $0 & ~0x20 : $0 }
        return "KINTSUGI_" + String(decoding: bytes, as: UTF8.self)
    }

    /// A value as the rest of the program expects it: without blanks around it, and words in their one spelling.
    func normalized(_ value: String) -> String {
        switch self.form {
        // A file of environment variables may have Windows line ends.
        case .text: return value.removing(suffix: "\r") ?? value
        case .number, .bytes, .duration, .address, .announcedAddress, .name, .nodes, .hosts, .zone, .floatingAddress:
            return value.trimmed
        case .domain: return value.trimmed.lowercased().fields(".").joined(separator: ".")
        case .choice(let choices):
            let word = value.trimmed.lowercased()
            let synonyms = [
                "true": ["on", "required"], "yes": ["on", "required"], "on": ["required"], "false": ["off"],
                "no": ["off"], "warn": ["warning"],
            ]
            return ([word] + (synonyms[word] ?? [])).first(where: choices.contains) ?? value
        }
    }

    /// A node that is restarted is away for about as long, and would lose its place for it.
    private static let leastReplaceAfter = 2000

    /// Why a value is not taken; nil where it is.
    func complaint(about value: String) -> String? {
        if self == .replaceAfter, let time = Quantity.milliseconds(value), (1..<Self.leastReplaceAfter).contains(time) {
            return "is \(time) ms, so a node that only restarts would be replaced; give 2s at least, such as 10m"
        }
        return switch self.form {
        case .text: value.isEmpty ? "is empty" : value.lines.count > 1 ? "has a line break" : nil
        case .number(let range): Self.complaint(Int(value), range, "a whole number")
        case .bytes(let range):
            Self.complaint(Quantity.bytes(value), range, "a number of bytes such as 1048576 or 64mb")
        case .duration(let range): Self.complaint(Quantity.milliseconds(value), range, "a time such as 250ms or 4s")
        case .address: HostPort(value) == nil ? "is not HOST:PORT" : nil
        case .announcedAddress:
            value == "none" || HostPort(value)?.port ?? 0 > 0 ? nil : "is not HOST:PORT with a port above 0, or none"
        case .name:
            (1...128).contains(value.utf8.count) && Self.isWord(value) ? nil : "is not 1 to 128 letters, digits and .-_"
        case .zone: Zone(value) == nil ? "is not \(Zone.form)" : nil
        case .nodes: Self.nodes(value) == nil ? "is not N=HOST:PORT,…" : nil
        case .hosts:
            Self.hosts(value) == nil ? "is not up to \(Self.maxHosts) names or addresses, with commas between" : nil
        case .floatingAddress: value == "none" || FloatingAddress(value) != nil ? nil : "is not \(FloatingAddress.form)"
        case .domain: Self.isDomain(value) ? nil : "is not a host's name such as s3.example.com"
        case .choice(let choices): choices.contains(value) ? nil : "is none of \(choices.joined(separator: ", "))"
        }
    }

    private static func isDomain(_ text: String) -> Bool { text.utf8.contains(where: \.isLetter) && Self.isWord(text) }

    private static func isWord(_ text: String) -> Bool {
        text.utf8.allSatisfy { $0.isLetter || $0.isDigit || ".-_".utf8.contains($0) }
    }

    private static func complaint(_ value: Int?, _ range: ClosedRange<Int>, _ what: String) -> String? {
        guard let value else { return "is not \(what)" }
        return range.contains(value) ? nil : "is outside \(range.lowerBound) to \(range.upperBound)"
    }

    /// A setting with more host names, such as `tls-names`, is refused.
    private static let maxHosts = 64

    static func hosts(_ text: String) -> [String]? {
        let hosts = text.fields(",", keepingEmpty: true).map(\.trimmed)
        return hosts.count <= Self.maxHosts && hosts.allSatisfy(Certificate.canName) ? hosts : nil
    }

    static func nodes(_ text: String) -> [UInt32: String]? {
        var nodes: [UInt32: String] = [:]
        for part in text.fields(",", keepingEmpty: true) {
            let sides = part.fields("=", maxSplits: 1).map(\.trimmed)
            guard sides.count == 2, let node = UInt32(sides[0]), HostPort(sides[1]) != nil else { return nil }
            nodes[node] = sides[1]
        }
        return nodes
    }
}
