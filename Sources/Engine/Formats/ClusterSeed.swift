import ByteText
public import Replication

/// A cluster's birth: its id, its first nodes with the incarnations of their disks, and the key by which they know each
/// other. Made once by `kintsugi init`; a node's empty directory is formatted from it, and keeps a copy.
///
/// The file with which a later node joins is the same, and has the nodes of now besides.
///
/// Text, one `key value` a line, the last line a checksum of those before it. It may travel through any editor: line ends, a byte
/// order mark, empty lines and blanks around a line do not count.
public struct ClusterSeed: Sendable, Equatable {
    public struct Node: Sendable, Equatable {
        public var member: MemberID
        public var host: String
        public var port: Int
        /// What the cluster wants of it, in a word of its register; empty: that it votes.
        public var part: String

        public init(member: MemberID, host: String, port: Int, part: String = "") {
            self.member = member
            self.host = host
            self.port = port
            self.part = part
        }

        public var node: NodeID { self.member.node }
    }

    /// The cluster's own certificate authority, with its key. Only `ClusterAuthority` reads the bytes.
    package struct Authority: Sendable, Equatable {
        /// Has its certificate, in a node's data directory.
        package static let certificateFile = "cluster.ca.pem"

        /// Counts the cluster's authorities; 0 if it has none.
        package var version: UInt64
        package var secret: [UInt8]

        package init(version: UInt64 = 0, secret: [UInt8] = []) {
            self.version = version
            self.secret = secret
        }

        package static func certificatePath(in directory: String) -> String { directory + "/" + Self.certificateFile }
    }

    public var cluster: ClusterID
    /// The nodes of its birth.
    public var peers: [Node]
    /// The nodes since, and how often they have changed; 0: they are those of its birth.
    public var members: [Node] = []
    public var version: UInt64 = 0
    /// 32 bytes. Never sent; proved by HMAC in the handshake.
    public var key: [UInt8]
    /// Also accepted while the key is rotated; otherwise empty.
    package var otherKey: [UInt8] = []
    /// Counts the steps of all rotations.
    package var keyVersion: UInt64 = 0
    package var authority = Authority()
    /// The clients', in a join file.
    package var password: String?
    /// A new node's defaults for the settings `floating-address` and `tls-names`. Neither has blanks.
    package var floatingAddress: String?
    package var tlsNames: String?
    /// Of the default space.
    public var strategy = Strategy.consensus

    /// - Parameter random: gives 64 random bits at each call.
    public init(nodes: [(node: NodeID, host: String, port: Int)], random: () -> UInt64) {
        self.cluster = ClusterID(high: random(), low: random())
        self.peers = nodes.sorted { $0.node < $1.node }.map {
            Node(
                member: MemberID(node: $0.node, incarnation: Incarnation(high: random(), low: random())), host: $0.host,
                port: $0.port)
        }
        self.key = []
        for _ in 0..<4 { self.key.append(littleEndian: random()) }
    }

    /// Of a cluster with one node.
    package init(cluster: ClusterID, alone member: MemberID, at address: (host: String, port: Int), key: [UInt8]) {
        self.cluster = cluster
        self.peers = [Node(member: member, host: address.host, port: address.port)]
        self.key = key
    }

    /// All nodes, as far as this tells.
    public var nodes: [Node] { self.version > 0 ? self.members : self.peers }

    public var text: String {
        var body = "kintsugi-cluster-seed 1\ncluster \(self.cluster)\nkey \(Self.hexadecimal(self.key))\n"
        if self.keyVersion > 0 { body += "key-version \(self.keyVersion)\n" }
        if !self.otherKey.isEmpty { body += "other-key \(Self.hexadecimal(self.otherKey))\n" }
        if self.authority.version > 0 {
            body += "authority \(self.authority.version) \(Self.hexadecimal(self.authority.secret))\n"
        }
        if let password, !password.isEmpty { body += "password \(Self.hexadecimal(Array(password.utf8)))\n" }
        if let floatingAddress { body += "floating-address \(floatingAddress)\n" }
        if let tlsNames { body += "tls-names \(tlsNames)\n" }
        for peer in self.peers {
            body += "node \(peer.node) \(peer.member.incarnation) \(peer.host):\(peer.port)\n"
        }
        if self.strategy != .consensus { body += "strategy \(self.strategy.name)\n" }
        if self.version > 0 { body += "members \(self.version)\n" }
        for node in self.members {
            body += "member \(node.node) \(node.member.incarnation) \(node.host):\(node.port)"
            body += node.part.isEmpty ? "\n" : " \(node.part)\n"
        }
        return body + "checksum \(Self.checksum(body))\n"
    }

    /// Throws with a sentence that says what is wrong.
    public init(text: String) throws(MalformedBytes) {
        var lines = text.lines.map(\.trimmed).filter { !$0.isEmpty }
        guard let given = lines.popLast()?.removing(prefix: "checksum ") else {
            throw MalformedBytes("the cluster seed has no checksum line at its end")
        }
        guard Self.checksum(lines.map { $0 + "\n" }.joined()) == given.trimmed else {
            throw MalformedBytes("the cluster seed's checksum does not match: it was changed or cut short")
        }
        var cluster: ClusterID?
        var (key, otherKey, keyVersion) = ([UInt8](), [UInt8](), UInt64(0))
        var peers: [Node] = []
        var members: [Node] = []
        var version: UInt64 = 0
        var strategy = Strategy.consensus
        var authority = Authority()
        var password: String?
        for line in lines {
            let words = line.fields(" ")
            switch (words.first, words.count) {
            case ("kintsugi-cluster-seed", 2):
                guard words[1] == "1" else {
                    throw MalformedBytes("the cluster seed has version \(words[1]); this program reads version 1")
                }
            case ("cluster", 2):
                guard let bits = Self.bits(words[1]) else {
                    throw MalformedBytes("the cluster seed's id does not parse")
                }
                cluster = ClusterID(high: bits.0, low: bits.1)
            case ("key", 2): key += try Self.key(words[1])
            case ("other-key", 2): otherKey = try Self.key(words[1])
            case ("key-version", 2):
                guard let steps = UInt32(words[1]) else {
                    throw MalformedBytes("the cluster seed's line '\(line)' does not parse")
                }
                keyVersion = UInt64(steps)
            case ("authority", 3):
                guard let count = UInt32(words[1]), count > 0, let secret = Self.bytes(words[2]),
                    secret.count <= Self.maxAuthorityBytes
                else { throw MalformedBytes("the cluster seed's authority does not parse") }
                authority = Authority(version: UInt64(count), secret: secret)
            case ("password", 2):
                guard let bytes = Self.bytes(words[1]) else {
                    throw MalformedBytes("the cluster seed's password does not parse")
                }
                password = String(decoding: bytes, as: UTF8.self)
            case ("floating-address", 2): self.floatingAddress = words[1]
            case ("tls-names", 2): self.tlsNames = words[1]
            case ("strategy", 2):
                guard let named = Strategy(name: words[1]) else {
                    throw MalformedBytes("the cluster seed's strategy '\(words[1])' is not known")
                }
                strategy = named
            case ("node", 4):
                peers.append(try Self.node(words, beside: peers))
            case ("members", 2):
                guard let changes = UInt64(words[1]), changes > 0 else {
                    throw MalformedBytes("the cluster seed's line '\(line)' does not parse")
                }
                version = changes
            case ("member", 4):
                members.append(try Self.node(words, beside: members))
            case ("member", 5):
                members.append(try Self.node(words, beside: members))
                members[members.count - 1].part = words[4]
            default:
                // The rest of the line may be a secret.
                throw MalformedBytes("the cluster seed's line '\(words[0].prefix(20))' is not known")
            }
        }
        guard let cluster, key.count == 32, !peers.isEmpty, members.isEmpty == (version == 0) else {
            throw MalformedBytes("the cluster seed is not complete")
        }
        self.cluster = cluster
        self.key = key
        self.otherKey = otherKey
        self.keyVersion = keyVersion
        self.authority = authority
        self.password = password
        self.peers = peers
        self.strategy = strategy
        self.members = members
        self.version = version
    }

    private static let maxAuthorityBytes = 8 << 10

    private static func bytes(_ hexadecimal: String) -> [UInt8]? {
        let digits = hexadecimal.utf8.compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        guard digits.count == hexadecimal.utf8.count, digits.count.isMultiple(of: 2) else { return nil }
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    private static func key(_ text: String) throws(MalformedBytes) -> [UInt8] {
        guard let high = Self.bits(String(text.prefix(32))), let low = Self.bits(String(text.dropFirst(32))) else {
            throw MalformedBytes("the cluster seed's key does not parse")
        }
        return [high.0, high.1, low.0, low.1].flatMap { word in withUnsafeBytes(of: word.bigEndian) { Array($0) } }
    }

    /// `words`: what it is, number, incarnation, HOST:PORT.
    private static func node(_ words: [String], beside others: [Node]) throws(MalformedBytes) -> Node {
        guard let number = UInt32(words[1]), number > 0, let bits = Self.bits(words[2]),
            let (host, digits) = words[3].cut(atLast: ":"), let port = Int(digits),
            (1...65535).contains(port), !others.contains(where: { $0.node.rawValue == number })
        else { throw MalformedBytes("the cluster seed's line '\(words.joined(separator: " "))' does not parse") }
        return Node(
            member: MemberID(node: NodeID(number), incarnation: Incarnation(high: bits.0, low: bits.1)),
            host: host, port: port)
    }

    private static func checksum(_ body: String) -> String {
        String(CRC32C.of(Array(body.utf8)[...]), radix: 16)
    }

    private static func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    private static func bits(_ text: String) -> (UInt64, UInt64)? {
        guard text.utf8.count == 32, let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        return (high, low)
    }
}
