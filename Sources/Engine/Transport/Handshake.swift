import Digests
package import Formats
package import Replication

/// What the two ends of a connection tell of themselves before anything else.
package struct Hello: Sendable, Equatable {
    package enum Purpose: UInt8, Sendable {
        case data = 1
        /// Only to see whether anyone answers.
        case probe = 2
    }

    package var purpose: Purpose
    package var lowestVersion: UInt16
    package var highestVersion: UInt16
    package var cluster: ClusterID
    package var member: MemberID
    /// The starts of its disk; the last is this one.
    package var history: RunHistory
    /// The node this is said to.
    package var to: NodeID
    /// Fresh for each connection, so that no proof fits twice.
    package var nonce: Hash128
    package var redisHost: String
    package var redisPort: UInt16
    /// The connection is encrypted where either end wants it, and both can.
    package var wantsEncryption = false
    /// HOST:PORT, where the node says that the others reach it; empty: where they know it to be.
    package var peerAddress = ""
    package var ports: [AnnouncedPort] = []
    /// Of the node's binary, such as 0.8.0. Empty for those before, and for programs that embed a node.
    package var release = ""

    static let magic: UInt32 = 0x314d_534b  // "KSM1"
    package var run: RunMark { self.history.last }

    /// The releases before 0.8.0 do not tell their names, which are commits. Each had a protocol version of its own.
    package var releaseName: String? {
        let unnumbered: [UInt16: String] = [1: "b23c1a7", 6: "5138d96", 7: "41717ba"]
        return self.release.isEmpty ? unnumbered[self.highestVersion] : self.release
    }

    /// A peer refuses a hello of more than 1,024 bytes. With a full `history`, that leaves about 400 bytes for all the
    /// host names that a node announces. If they are longer, the hello leaves out the ports and the release, so peers
    /// do not learn of the node's Sentinel and Cluster ports.
    static let maxBytes = 1024

    package func encoded() -> [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: Self.magic)
        out.append(self.purpose.rawValue)
        out.append(littleEndian: self.lowestVersion)
        out.append(littleEndian: self.highestVersion)
        out.append(littleEndian: self.cluster.high)
        out.append(littleEndian: self.cluster.low)
        out.append(self.member)
        self.history.encode(into: &out)
        out.append(littleEndian: self.to.rawValue)
        out.append(self.nonce)
        out.append(littleEndian: self.redisPort)
        let host = Array(self.redisHost.utf8.prefix(255))
        out.append(UInt8(host.count))
        out.append(contentsOf: host)
        // What came later stands at the end, where programs that do not know it stop reading.
        let hasLists = !self.ports.isEmpty || !self.release.isEmpty
        if !self.peerAddress.isEmpty || self.wantsEncryption || hasLists {
            let address = Array(self.peerAddress.utf8.prefix(255))
            out.append(UInt8(address.count))
            out.append(contentsOf: address)
        }
        if self.wantsEncryption || hasLists { out.append(self.wantsEncryption ? 1 : 0) }
        // Peers refuse a longer hello, and can do without the ports and the release.
        let ports = [UInt8(self.ports.count)] + self.ports.flatMap { $0.encoded(usualHost: self.redisHost) }
        guard hasLists, out.count + ports.count <= Self.maxBytes else { return out }
        out += ports
        let release = Array(self.release.utf8.prefix(255))
        if !release.isEmpty, out.count + 1 + release.count <= Self.maxBytes { out += [UInt8(release.count)] + release }
        return out
    }

    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.read(UInt32.self) == Self.magic else {
            throw MalformedBytes("it does not speak this protocol")
        }
        guard let purpose = Purpose(rawValue: try reader.read(UInt8.self)) else {
            throw MalformedBytes("an unknown purpose")
        }
        self.purpose = purpose
        self.lowestVersion = try reader.read(UInt16.self)
        self.highestVersion = try reader.read(UInt16.self)
        let high = try reader.read(UInt64.self)
        self.cluster = ClusterID(high: high, low: try reader.read(UInt64.self))
        self.member = try reader.member()
        self.history = try RunHistory(&reader)
        self.to = NodeID(try reader.read(UInt32.self))
        self.nonce = try reader.hash()
        self.redisPort = try reader.read(UInt16.self)
        let length = Int(try reader.read(UInt8.self))
        self.redisHost = String(decoding: try reader.take(length), as: UTF8.self)
        guard reader.remaining > 0 else { return }
        let more = Int(try reader.read(UInt8.self))
        self.peerAddress = String(decoding: try reader.take(more), as: UTF8.self)
        guard reader.remaining > 0 else { return }
        self.wantsEncryption = try reader.read(UInt8.self) == 1
        guard reader.remaining > 0 else { return }
        for _ in 0..<(try reader.read(UInt8.self)) {
            self.ports.append(try AnnouncedPort(&reader, usualHost: self.redisHost))
        }
        guard reader.remaining > 0 else { return }
        let releaseBytes = Int(try reader.read(UInt8.self))
        self.release = String(decoding: try reader.take(releaseBytes), as: UTF8.self)
    }

    package init(
        purpose: Purpose, cluster: ClusterID, member: MemberID, history: RunHistory, to: NodeID, nonce: Hash128,
        redisHost: String, redisPort: UInt16
    ) {
        self.purpose = purpose
        self.lowestVersion = WireCodec.lowestVersion
        self.highestVersion = WireCodec.highestVersion
        self.cluster = cluster
        self.member = member
        self.history = history
        self.to = to
        self.nonce = nonce
        self.redisHost = redisHost
        self.redisPort = redisPort
    }
}

/// Why a peer is not taken.
package enum HandshakeRefusal: UInt8, Sendable, CustomStringConvertible {
    case otherCluster = 1
    case unknownMember = 2
    case wrongIncarnation = 3
    case versionOutOfRange = 4
    case wrongKey = 5
    case misdirected = 6
    case malformed = 7
    case inUse = 8
    case unclear = 9
    case removed = 10

    package var description: String {
        switch self {
        case .otherCluster: "it belongs to another cluster"
        case .unknownMember: "this cluster has no such node: it was removed, or never added"
        case .wrongIncarnation: "another disk has taken the place of this one, and its node is here"
        case .versionOutOfRange:
            "its version is incompatible: run the same release as the other nodes. From release b23c1a7, stop all nodes and upgrade them all at once"
        case .wrongKey: "it does not have this cluster's key"
        case .misdirected: "it looked for another node at this address"
        case .malformed: "what it sent does not parse"
        case .inUse: "another process has this node's number, and answers"
        case .unclear: "it is not known yet whether another process has this node's number"
        case .removed: "it was removed from this cluster"
        }
    }

    /// The others pass when the nodes have heard of a change, or end the refused node.
    var needsOperator: Bool {
        switch self {
        case .otherCluster, .versionOutOfRange, .wrongKey, .misdirected: true
        case .unknownMember, .wrongIncarnation, .malformed, .inUse, .unclear, .removed: false
        }
    }

    /// As the one that is refused is told.
    static let ownNumberInUse =
        "another process runs as this node, and answers: this one is let in when that one has ended, and tries again each second"
}

/// Proofs of the cluster's key: HMAC-SHA256 over both hellos, a different label for each direction.
enum Proof {
    static let byteCount = HMACSHA256.byteCount

    /// A refusal with its proof, for those that can end the refused node; nil for the others. It covers that node's hello, whose
    /// nonce is fresh.
    static func proved(_ refusal: HandshakeRefusal, key: [UInt8], hello: [UInt8]) -> [UInt8]? {
        let labels: [HandshakeRefusal: UInt8] = [.removed: 3, .inUse: 5]
        return labels[refusal].map { [refusal.rawValue] + Self.make($0, key: key, dialer: hello, acceptor: []) }
    }

    static func isUnderstood(with refusal: HandshakeRefusal, by hello: Hello) -> Bool {
        refusal != .inUse || hello.highestVersion >= Feature.provedRefusals.version
    }

    /// That both ends have for this connection alone. Who changed a hello on its way has another one.
    static func secret(key: [UInt8], dialer: [UInt8], acceptor: [UInt8]) -> [UInt8] {
        Self.make(4, key: key, dialer: dialer, acceptor: acceptor)
    }

    static func make(_ label: UInt8, key: [UInt8], dialer: [UInt8], acceptor: [UInt8]) -> [UInt8] {
        HMACSHA256.code(of: [label] + dialer + acceptor, key: key)
    }

    static func isValid(_ proof: [UInt8], _ label: UInt8, key: [UInt8], dialer: [UInt8], acceptor: [UInt8]) -> Bool {
        areEqualInConstantTime(proof, Self.make(label, key: key, dialer: dialer, acceptor: acceptor))
    }
}
