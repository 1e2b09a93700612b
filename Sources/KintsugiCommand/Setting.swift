import ByteText
import Client
import Listening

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
    case tlsClientAuthority = "tls-client-ca"
    case redisListen = "redis.listen"
    case redisAdvertise = "redis.advertise"
    case peerListen = "peer.listen"
    case postgresListen = "postgres.listen"
    case s3Listen = "s3.listen"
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
        /// `N=HOST:PORT`, several with commas between.
        case nodes
        /// A host's name.
        case domain
        case choice([String])
    }

    var form: Form {
        switch self {
        case .node: .number(1...65535)
        case .peerFind: .nodes
        case .s3Domain: .domain
        case .dir, .seed, .config, .passwordFile, .tlsCertificate, .tlsKey, .tlsClientAuthority: .text
        case .peerEncryption: .choice(PeerEncryption.allCases.map(\.rawValue))
        case .tls: .choice(["required", "optional", "off"])
        case .redisListen, .redisAdvertise, .peerListen, .peerAdvertise, .postgresListen, .s3Listen,
            .filesListen, .consoleListen:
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
            .redisListen, .redisAdvertise, .peerListen, .peerAdvertise,
            .peerFind, .maxMemory, .filesMemory, .postgresListen, .s3Listen, .s3Domain, .filesListen, .consoleListen:
            nil
        case .peerEncryption: "auto"
        case .maxClients: "10000"
        case .requestTimeout: "5s"
        case .segmentBytes: "16mb"
        case .checkpointBytes: "64mb"
        case .checkpointSeconds: "60"
        case .heartbeat: "25ms"
        case .sickAfter: "4s"
        case .replaceAfter: "0"
        case .scrubInterval: "7d"
        case .logLevel: "info"
        case .logFormat: "text"
        }
    }

    var explanation: String {
        switch self {
        case .node: "This node's number, as the seed has it."
        case .dir: "The data directory."
        case .seed: "The cluster's seed: an empty directory is formatted from it."
        case .config: "A YAML file with any of these settings."
        case .passwordFile:
            "A file that holds the password of Redis and PostgreSQL clients; without one all clients may come from this machine only. Kept for later starts; `none` ends it."
        case .tls:
            "Whether clients have to speak TLS: required, optional or off. Default: required where there is a certificate. Kept for later starts."
        case .tlsCertificate:
            "This node's certificate for its clients, and what leads from it to its authority (PEM). A new one is taken up without a restart. Kept for later starts."
        case .tlsKey: "The certificate's private key (PEM, without a passphrase). Kept for later starts."
        case .tlsClientAuthority:
            "Clients need a certificate of one of these authorities (PEM). Kept for later starts; `none` ends it."
        case .redisListen:
            "Where Redis clients are served. Default: where they last were; at first 127.0.0.1, port 7000 + node."
        case .redisAdvertise:
            "Under which address clients reach this node, as ROLE and INFO tell others. Default: redis.listen; where that is all addresses, the seed's host."
        case .peerListen: "Where other nodes are served (TCP and UDP). Default: the seed's address."
        case .postgresListen: "Where PostgreSQL's clients are served. Default: as Redis's, its port + 200."
        case .s3Listen: "Where S3's clients are served. Default: as Redis's, its port + 300."
        case .s3Domain:
            "The name under which hosts name buckets: with s3.example.com, photos.s3.example.com is the bucket photos; `none` ends it. Default: the first label of any host name, where there is such a bucket."
        case .consoleListen:
            "Address for the console, the probes and the metrics. Default: the Redis host, and its port + 400 if that is free."
        case .filesListen:
            "Where other nodes bring and fetch large contents of files. Default: as peer.listen, its port + 400."
        case .peerAdvertise:
            "Where the other nodes reach this one from now on, where it has moved: they are told."
        case .peerFind:
            "Where the nodes with lower numbers are now (1=10.1.0.1:7101,2=…): where all have moved at once."
        case .peerEncryption:
            "Whether connections to other nodes are encrypted: on, off, or auto: those that leave this machine. One is, where either end wants it."
        case .maxMemory:
            "Bytes of state past which growing writes are refused (512mb, 4gb). Default: half of the memory, or of the control group's limit."
        case .filesMemory:
            "Bytes that contents of files may take in memory on their way in and out. Default: an eighth of max-memory, 32 MiB to 512 MiB."
        case .maxClients: "How many clients may be connected at once."
        case .requestTimeout: "How long a request is held at most."
        case .segmentBytes: "Size of a journal file."
        case .checkpointBytes: "A checkpoint is taken after so much log ..."
        case .checkpointSeconds:
            "... or after so many seconds with writes; above 128 MiB, once they come to 3 % of the state."
        case .heartbeat: "How often nodes tell each other that they live."
        case .replaceAfter:
            "After how long a spare takes a lost node's place by itself (10m; 2s at least); 0: never. The same on all nodes."
        case .scrubInterval:
            "Within which everything at rest is read once and checked (7d, 12h); 0: only on `kintsugi scrub --now`."
        case .sickAfter: "After how long without progress a node that still answers counts as sick."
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
        case .number, .bytes, .duration, .address, .nodes: return value.trimmed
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
        case .nodes: Self.nodes(value) == nil ? "is not N=HOST:PORT,…" : nil
        case .domain: Self.isDomain(value) ? nil : "is not a host's name such as s3.example.com"
        case .choice(let choices): choices.contains(value) ? nil : "is none of \(choices.joined(separator: ", "))"
        }
    }

    private static func isDomain(_ text: String) -> Bool {
        text.utf8.contains(where: \.isLetter)
            && text.utf8.allSatisfy { $0.isLetter || $0.isDigit || ".-_".utf8.contains($0) }
    }

    private static func complaint(_ value: Int?, _ range: ClosedRange<Int>, _ what: String) -> String? {
        guard let value else { return "is not \(what)" }
        return range.contains(value) ? nil : "is outside \(range.lowerBound) to \(range.upperBound)"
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
