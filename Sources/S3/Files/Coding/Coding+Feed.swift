import Formats

extension FeedWant {
    fileprivate enum Kind: UInt8 { case status, name, listing, place, lease }

    fileprivate func encode(into out: inout [UInt8]) {
        switch self {
        case .status(let address, let byName, let known):
            out.append(Kind.status.rawValue)
            out.append(address: address)
            out.append(byName ? 1 : 0)
            out.append(optional: known)
        case .name(let directory, let name):
            out += [Kind.name.rawValue] + [UInt8](words: directory)
            out.append(string: name)
        case .listing(let directory, let after):
            out += [Kind.listing.rawValue] + [UInt8](words: directory)
            out.append(string: after)
        case .place(let address):
            out.append(Kind.place.rawValue)
            out.append(address: address)
        case .lease(let lease): out += [Kind.lease.rawValue] + [UInt8](words: lease)
        }
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch Kind(rawValue: try reader.read(UInt8.self)) {
        case .status:
            self = try .status(
                reader.inodeAddress(), byName: reader.flag(), contentsUnless: reader.optional(UInt64.self))
        case .name: self = try .name(directory: reader.word(), reader.string())
        case .listing: self = try .listing(directory: reader.word(), after: reader.string())
        case .place: self = .place(try reader.inodeAddress())
        case .lease: self = .lease(try reader.word())
        case nil: throw MalformedBytes("an unknown want")
        }
    }
}

extension FeedQuestion {
    /// Of a `FilesQuery`.
    static let kind: UInt8 = 20

    func encode(into out: inout [UInt8]) {
        out.append(self.after == nil ? 0 : 1)
        if let after { out += [UInt8](words: after.origin, after.count) }
        out.append(all: self.wants) { $1.encode(into: &$0) }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.after = try reader.flag() ? try FeedPosition(origin: reader.word(), count: reader.word()) : nil
        self.wants = try reader.all { reader throws(MalformedBytes) in try FeedWant(&reader) }
        guard self.wants.count <= Self.maxWants, self.wants.count(where: \.isListing) <= 1 else {
            throw MalformedBytes("a question that wants too much")
        }
    }
}

extension FeedAnswer {
    /// Of a `FilesReply`.
    static let kind: UInt8 = 28

    func encode(into out: inout [UInt8]) {
        out += [UInt8](words: self.position.origin, self.position.count, self.mark)
        out.append(all: self.changes) { out, change in
            out.append(littleEndian: change.directory)
            out.append(string: change.name)
            out.append(littleEndian: change.inode)
        }
        out.append(all: self.findings) { out, finding in
            var bytes: [UInt8] = []
            finding.encode(into: &bytes)
            out.append(string: bytes)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.position = try FeedPosition(origin: reader.word(), count: reader.word())
        self.mark = try reader.word()
        self.changes = try reader.all { reader throws(MalformedBytes) in
            try FeedChange(directory: reader.word(), name: reader.string(), inode: reader.word())
        }
        self.findings = try reader.all { reader throws(MalformedBytes) in
            let bytes = try reader.string()
            guard bytes.first != Self.kind else { throw MalformedBytes("nested too deeply") }
            return try FilesReply(bytes)
        }
    }
}
