import ByteText
import Files
import NIOHTTP1

/// What a client says of an object beside its contents: headers that come back with it. Kept as lines `name:value`.
struct ObjectMetadata {
    private(set) var lines: [(name: String, value: String)] = []

    /// Of what the server notes for itself.
    private static let ownPrefix = "x-upload-"
    /// Sizes of the parts that an object was uploaded in (`UploadedParts.sizes`).
    static let parts = "x-upload-parts"
    /// Their checksums, in the same order, separated by commas.
    static let partChecksums = "x-upload-part-checksums"
    /// What an upload's object is to have: the header's name, and `FULL_OBJECT` or `COMPOSITE`.
    static let checksum = "x-upload-checksum"
    static let checksumType = "x-upload-checksum-type"
    /// Only public objects have it.
    static let aclLine = "x-upload-acl"

    /// Of `x-amz-meta-` alone, as S3 has it.
    private static let maxUserBytes = 2048
    private static let kept: Set<String> = [
        "content-type", "cache-control", "content-disposition", "content-encoding", "content-language", "expires",
        "x-amz-website-redirect-location", "x-amz-tagging",
    ]

    init(_ headers: HTTPHeaders, acl: CannedACL) throws(S3Error) {
        var userBytes = 0
        for (name, value) in headers {
            let name = name.lowercased()
            if name.hasPrefix("x-amz-meta-") {
                userBytes += name.utf8.count - 11 + value.utf8.count
                if let at = self.lines.firstIndex(where: { $0.name == name }) {
                    self.lines[at].value += "," + value
                } else {
                    self.lines.append((name, value))
                }
            } else if name == "content-encoding" {
                // How it travelled is no property of the object.
                let codings = value.fields(",").map(\.trimmed).filter { $0 != "aws-chunked" }
                if !codings.isEmpty { self.lines.append((name, codings.joined(separator: ", "))) }
            } else if Self.kept.contains(name) {
                self.lines.append((name, value))
            }
        }
        guard userBytes <= Self.maxUserBytes else {
            throw S3Error(
                .badRequest, "MetadataTooLarge",
                "Your metadata headers exceed the maximum allowed metadata size of 2 KB.")
        }
        if let tags = self["x-amz-tagging"].map(Tags.init(query:)) {
            try tags.check()
            // Lifecycle rules compare tags in this spelling.
            self["x-amz-tagging"] = tags.query
        }
        self.acl = acl
    }

    init(_ bytes: [UInt8]) {
        self.lines = bytes.split(separator: UInt8(ascii: "\n")).compactMap { line in
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { return nil }
            return (
                String(decoding: line[..<colon], as: UTF8.self), String(decoding: line[(colon + 1)...], as: UTF8.self)
            )
        }
    }

    var encoded: [UInt8] { self.lines.flatMap { Array("\($0.name):\($0.value)\n".utf8) } }

    subscript(name: String) -> String? {
        get { self.lines.first { $0.name == name }?.value }
        set {
            self.lines.removeAll { $0.name == name }
            if let newValue { self.lines.append((name, newValue)) }
        }
    }

    var acl: CannedACL {
        get { self[Self.aclLine].flatMap(CannedACL.init(rawValue:)) ?? .private }
        set { self[Self.aclLine] = newValue == .private ? nil : newValue.rawValue }
    }

    /// Of the parts, in order, with the header's name.
    var partChecksums: (name: String, values: [Substring])? {
        guard let name = self.lines.first(where: { $0.name.hasPrefix("x-amz-checksum-") })?.name,
            let values = self[Self.partChecksums]
        else { return nil }
        return (name, values.split(separator: ","))
    }

    /// The headers with which part `number` comes; nil where its checksum is not known.
    func checksumHeaders(ofPart number: Int) -> [(String, String)]? {
        guard let (name, values) = self.partChecksums, number > 0, number <= values.count, let whole = self[name]
        else {
            return nil
        }
        return [(name, String(values[number - 1])), ("x-amz-checksum-type", Self.checksumType(of: whole))]
    }

    static func checksumElement(_ name: String) -> String {
        "Checksum\(name.dropFirst("x-amz-checksum-".count).uppercased())"
    }

    private static func checksumType(of value: String) -> String { value.contains("-") ? "COMPOSITE" : "FULL_OBJECT" }

    static func checksumElements(_ name: String, _ value: String, _ document: inout XMLText) {
        document.element(Self.checksumElement(name), value)
        document.element("ChecksumType", Self.checksumType(of: value))
    }

    /// As headers of an answer.
    func headers(withChecksum: Bool, orType type: String? = nil) -> [(String, String)] {
        var headers: [(String, String)] = []
        for (name, value) in self.lines {
            if name.hasPrefix(Self.ownPrefix) || name.hasPrefix(MetadataLine.mountPrefix) {
                continue
            } else if name == "x-amz-tagging" {
                headers.append(("x-amz-tagging-count", "\(Tags(query: value).pairs.count)"))
            } else if withChecksum || !name.hasPrefix("x-amz-checksum-") {
                headers.append((name, value))
                if name.hasPrefix("x-amz-checksum-") {
                    headers.append(("x-amz-checksum-type", Self.checksumType(of: value)))
                }
            }
        }
        if self["content-type"] == nil { headers.append(("content-type", type ?? "binary/octet-stream")) }
        return headers
    }
}

/// Tags of an object, or of a bucket.
struct Tags {
    var pairs: [(name: String, value: String)] = []

    /// Where a space keeps its own.
    static let setting = Array("tagging".utf8)

    init(query: String) {
        self.pairs = query.fields("&").map { item in
            let pair = item.fields("=", maxSplits: 1, keepingEmpty: true).map {
                String(decoding: PercentEncoding.decode($0.utf8, plusIsSpace: true), as: UTF8.self)
            }
            return (pair[0], pair.count == 2 ? pair[1] : "")
        }
    }

    init(_ document: XMLElement) throws(S3Error) {
        guard document.name == "Tagging", let set = document.first("TagSet") else { throw .malformedXML }
        for tag in set.all("Tag") {
            guard let name = tag.first("Key"), let value = tag.first("Value") else { throw .malformedXML }
            self.pairs.append((String(decoding: name.text, as: UTF8.self), String(decoding: value.text, as: UTF8.self)))
        }
        try self.check()
    }

    func check() throws(S3Error) {
        // As in Amazon S3, an object has at most 10 tags. The limit also holds for the tags of a lifecycle rule.
        guard self.pairs.count <= 10 else {
            throw S3Error(.badRequest, "InvalidTag", "Object tags cannot be greater than 10.")
        }
        guard Set(self.pairs.map { Array($0.name.utf8) }).count == self.pairs.count else {
            throw S3Error(.badRequest, "InvalidTag", "Cannot provide multiple Tags with the same key.")
        }
        guard
            self.pairs.allSatisfy({
                (1...128).contains($0.name.unicodeScalars.count) && $0.value.unicodeScalars.count <= 256
            })
        else {
            throw S3Error(.badRequest, "InvalidTag", "A tag's key has 1 to 128 characters, its value 256 at most.")
        }
    }

    var query: String {
        self.pairs.map { "\(PercentEncoding.encode($0.name.utf8))=\(PercentEncoding.encode($0.value.utf8))" }
            .joined(separator: "&")
    }

    var document: XMLText {
        var document = XMLText()
        document.element("Tagging", isRoot: true) {
            $0.element("TagSet") {
                for (name, value) in self.pairs.sorted(by: { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }) {
                    $0.element("Tag") {
                        $0.element("Key", name)
                        $0.element("Value", value)
                    }
                }
            }
        }
        return document
    }
}
