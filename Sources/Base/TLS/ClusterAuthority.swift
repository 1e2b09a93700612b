import COpenSSL

/// A cluster's own certificate authority, with its key. It vouches for servers, and never for clients. Times are
/// seconds since 1970.
///
/// A rotation makes a new key, and has the old one sign a *bridge* to it. Nodes send the bridge with their certificates
/// until the overlap ends, so clients that trust either authority get in, and the old key is forgotten at once.
package struct ClusterAuthority: Sendable {
    private struct Bridge {
        var certificate: Certificate
        var until: Int
    }

    package static let lifetime = 3650 * 86_400
    /// So many earlier authorities can overlap with the present one.
    package static let maxBridges = 3
    /// Certificates are valid from so long before they are made, for clients whose clocks are behind.
    static let backdating = 86_400

    package let certificate: Certificate
    private let key: PrivateKey
    /// The newest first. Each is of use only with those before it.
    private var bridges: [Bridge] = []

    /// A new one.
    package init(now: Int) throws(TLSFailure) { try self.init(named: Self.randomName(), now: now) }

    private init(named name: String, now: Int) throws(TLSFailure) {
        let key = try PrivateKey()
        self.certificate = try Certificate(
            of: name, key: key, as: .authority(forClients: false), validity: Self.validity(from: now), issuer: nil)
        self.key = key
    }

    /// Clients find an issuer by its name, so no two authorities share one.
    private static func randomName() -> String {
        "Kintsugi authority \(String(UInt64.random(in: 0 ... .max), radix: 16))"
    }

    private static func validity(from now: Int) -> Range<Int> { now - Self.backdating..<now + Self.lifetime }

    /// Its successor.
    ///
    /// - Parameter overlap: for so many seconds, clients that trust only this one still get in.
    package func rotated(now: Int, overlap: Int) throws(TLSFailure) -> ClusterAuthority {
        let name = Self.randomName()
        var next = try ClusterAuthority(named: name, now: now)
        guard overlap > 0 else { return next }
        // It outlasts the overlap, because some clients refuse a chain with an expired certificate that they do not
        // need.
        let bridge = try Certificate(
            of: name, key: next.key, as: .authority(forClients: false), validity: Self.validity(from: now),
            issuer: (self.certificate, self.key))
        let earlier = self.openBridges(at: now).prefix(Self.maxBridges - 1)
        next.bridges = [Bridge(certificate: bridge, until: now + overlap)] + earlier
        return next
    }

    private func openBridges(at now: Int) -> ArraySlice<Bridge> { self.bridges.prefix { $0.until > now } }

    /// What a node sends behind its own certificate.
    func chain(at now: Int) -> [Certificate] { self.openBridges(at: now).map(\.certificate) }

    /// Until when clients may trust the authority before this one; nil if that is over.
    package func overlapEnd(at now: Int) -> Int? { self.openBridges(at: now).first?.until }

    /// With a new key, which exists only in the context.
    func serverContext(for hosts: [String], validity: Range<Int>, now: Int) throws(TLSFailure) -> TLSContext {
        let key = try PrivateKey()
        let own = try Certificate(
            of: "Kintsugi node", key: key, as: .leaf(hosts: hosts, forClients: false), validity: validity,
            issuer: (self.certificate, self.key))
        return try .server(certificate: own, key: key, chain: self.chain(at: now))
    }

    // MARK: Bytes

    /// A secret. Fields, each behind its length as a big-endian u16: the key and the certificate in DER, then for each
    /// bridge its certificate and, in decimal digits, the end of its overlap.
    package var encoded: [UInt8] {
        let bridges = self.bridges.flatMap { [$0.certificate.der, Array("\($0.until)".utf8)] }
        return ([self.key.der, self.certificate.der] + bridges).flatMap { field -> [UInt8] in
            [UInt8(field.count >> 8), UInt8(field.count & 0xff)] + field
        }
    }

    package init(encoded: [UInt8]) throws(TLSFailure) {
        let malformed = TLSFailure(description: "the cluster's certificate authority does not parse")
        var rest = encoded[...]
        func field() -> [UInt8] {
            let count = rest.prefix(2).reduce(0) { $0 << 8 | Int($1) }
            defer { rest = rest.dropFirst(2 + count) }
            return rest.count >= 2 + count ? Array(rest.dropFirst(2).prefix(count)) : []
        }
        guard let key = PrivateKey(der: field()), let certificate = Certificate(der: field()),
            X509_check_private_key(certificate.pointer, key.pointer) == 1
        else { throw malformed }
        self.key = key
        self.certificate = certificate
        while !rest.isEmpty {
            guard let bridge = Certificate(der: field()), let until = Int(String(decoding: field(), as: UTF8.self))
            else { throw malformed }
            self.bridges.append(Bridge(certificate: bridge, until: until))
        }
    }
}
