import ByteText
import Digests
import NIOHTTP1

/// The head of a request, taken apart.
struct S3Request {
    /// Given back with the answer, and in the log.
    let id: String
    let method: HTTPMethod
    /// As they came, and as a signature covers them.
    let sentHeaders: HTTPHeaders
    /// With those that stand in the query, after `adoptQueryHeaders`. A form replaces them with its fields.
    var headers: HTTPHeaders
    /// As it came.
    let uri: String
    /// Decoded.
    let path: [UInt8]
    /// Decoded, in order.
    var query: [(name: String, value: [UInt8])]
    /// Empty for the service itself.
    var bucket = ""
    /// Empty for the bucket itself.
    var key: [UInt8] = []
    private(set) var isBucketInHost = false

    init(_ head: HTTPRequestHead, id: String) {
        self.id = id
        self.method = head.method
        self.sentHeaders = head.headers
        self.headers = head.headers
        self.uri = head.uri
        let parts = head.uri.utf8.split(separator: UInt8(ascii: "?"), maxSplits: 1, omittingEmptySubsequences: false)
        self.path = PercentEncoding.decode(parts[0])
        self.query =
            parts.count == 1
            ? []
            : parts[1].split(separator: UInt8(ascii: "&")).map { item in
                let pair = item.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
                let name = String(decoding: PercentEncoding.decode(pair[0], plusIsSpace: true), as: UTF8.self)
                return (name, pair.count == 1 ? [] : PercentEncoding.decode(pair[1], plusIsSpace: true))
            }
    }

    // MARK: Bucket and key

    /// Finds bucket and key: in the path, or the bucket in the host's name.
    ///
    /// - Parameter domain: under which hosts name buckets. Without one, the first label of any name does if there is such a bucket.
    mutating func locate(under domain: String?, isBucket: (String) -> Bool) {
        var path = self.path.first == UInt8(ascii: "/") ? self.path.dropFirst() : self.path[...]
        let inHost = self.bucketInHost(under: domain, isBucket)
        self.isBucketInHost = inHost != nil
        if let bucket = inHost {
            self.bucket = bucket
        } else {
            let end = path.firstIndex(of: UInt8(ascii: "/")) ?? path.endIndex
            self.bucket = String(decoding: path[..<end], as: UTF8.self)
            path = path[end...].dropFirst()
        }
        self.key = Array(path)
    }

    private func bucketInHost(under domain: String?, _ isBucket: (String) -> Bool) -> String? {
        guard let field = self.header("host"), field.utf8.allSatisfy({ $0 < 0x80 }), !field.hasPrefix("[") else {
            return nil
        }
        let name = field.cut(at: ":")?.before ?? field
        let host = name.removing(suffix: ".") ?? name
        guard !host.utf8.allSatisfy({ $0.isDigit || $0 == UInt8(ascii: ".") }) else { return nil }
        guard let domain else { return host.cut(at: ".").flatMap { isBucket($0.before) ? $0.before : nil } }
        guard let bucket = host.lowercased().removing(suffix: "." + domain), !bucket.isEmpty else { return nil }
        // A snapshot's name, after the underscore, may have capitals.
        guard let (space, _) = bucket.cut(at: "_") else { return bucket }
        return space + host.prefix(bucket.count).dropFirst(space.count)
    }

    // MARK: Headers in the query

    private static let ofSignature: Set<String> = [
        "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-expires", "x-amz-signedheaders", "x-amz-signature",
    ]

    var isLegacyLink: Bool {
        (self.has("Signature") || self.has("AWSAccessKeyId")) && !self.has("X-Amz-Signature")
            && !self.sentHeaders.contains(name: "authorization")
    }

    /// The names in the query that say what is asked for. Those that begin with `x-` are the client's own (`x-id`), or stand for headers.
    var parameters: [String] {
        let ofSignature = self.isLegacyLink ? LegacySignature.parameters : []
        return self.query.map(\.name).filter {
            !$0.lowercased().utf8.starts(with: "x-".utf8) && !ofSignature.contains($0)
        }
    }

    static func isHeader(_ name: String, _ value: String) -> Bool {
        !name.isEmpty && !value.hasControlCharacters
            && name.utf8.allSatisfy { $0.isLetter || $0.isDigit || "!#$%&'*+-.^_`|~".utf8.contains($0) }
    }

    /// Presigners move `x-amz-*` headers into the query, where the signature covers them.
    mutating func adoptQueryHeaders() throws(S3Error) {
        let others = self.isLegacyLink ? LegacySignature.contentHeaders : []
        for (given, bytes) in self.query
        where given.lowercased().utf8.starts(with: "x-amz-".utf8) || others.contains(given) {
            let name = given.lowercased()
            guard let value = String(validating: bytes, as: UTF8.self), Self.isHeader(given, value)
            else { throw .invalidArgument("A parameter of the query is not valid as a header.") }
            guard !Self.ofSignature.contains(name), !self.isPlaceholder(name, value) else { continue }
            if let sent = self.sentHeaders.first(name: name) {
                guard sent.hasSameBytes(as: value) else {
                    throw .invalidArgument("\(name) has one value in the query and another as a header.")
                }
            } else {
                self.headers.add(name: name, value: value)
            }
        }
    }

    /// AWS's presigner for JavaScript does not know the body, and by default puts the CRC-32 of no bytes into each URL for a PUT.
    private func isPlaceholder(_ name: String, _ value: String) -> Bool {
        name == "x-amz-checksum-crc32" && value == "AAAAAA==" && self.value("x-amz-sdk-checksum-algorithm") == "CRC32"
    }

    // MARK: Values

    /// What recognizes the request when it is sent again, with a new signature and to another node.
    var identity: [UInt8] {
        var bytes = Array("\(self.method.rawValue) \(self.bucket)/".utf8) + self.key
        for name in self.parameters { bytes += Array("&\(name)=".utf8) + (self.bytes(name) ?? []) }
        for name in [
            "content-length", "content-md5", "range", "x-amz-checksum-crc32", "x-amz-content-sha256",
            "x-amz-copy-source",
        ] {
            bytes += " \(self.headers.first(name: name) ?? "")".utf8
        }
        return bytes
    }

    func has(_ name: String) -> Bool { self.query.contains { $0.name == name } }
    func bytes(_ name: String) -> [UInt8]? { self.query.first { $0.name == name }?.value }
    func value(_ name: String) -> String? { self.bytes(name).map { String(decoding: $0, as: UTF8.self) } }

    func number(_ name: String, default standard: Int, _ range: ClosedRange<Int>) throws(S3Error) -> Int {
        guard let text = self.value(name), !text.isEmpty else { return standard }
        guard let number = Int(text), range.lowerBound <= number else {
            throw .invalidArgument("\(name) is to be a number from \(range.lowerBound) to \(range.upperBound).")
        }
        return min(number, range.upperBound)
    }

    /// Several of one name are one list, as HTTP has it.
    func header(_ name: String) -> String? {
        let values = self.headers[name]
        return values.isEmpty ? nil : values.joined(separator: ",")
    }
}
