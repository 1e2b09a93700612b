package import Formats
package import Replication

/// Asks for what follows a position. Without one, it asks where the stream ends now.
package struct StreamQuestion: Equatable, Sendable, ArchiveCodable {
    package var stream: StreamID
    package var after: StreamPosition?

    package init(_ stream: StreamID, after: StreamPosition?) {
        self.stream = stream
        self.after = after
    }

    package func encode(into out: inout [UInt8]) {
        self.stream.encode(into: &out)
        self.after.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(try StreamID(&reader), after: try StreamPosition?(&reader))
    }
}

/// A node that cannot tell gives no answer.
package enum StreamAnswer: Equatable, Sendable, ArchiveCodable {
    case stretch(Stretch)
    /// This copy no longer has what follows, or has another history there.
    case lacking(StreamID)

    package var stream: StreamID {
        switch self {
        case .stretch(let stretch): stretch.stream
        case .lacking(let stream): stream
        }
    }

    package var stretch: Stretch? { if case .stretch(let stretch) = self { stretch } else { nil } }

    package func encode(into out: inout [UInt8]) {
        self.stream.encode(into: &out)
        self.stretch.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let stream = try StreamID(&reader)
        self = try Stretch?(&reader).map(Self.stretch) ?? .lacking(stream)
    }
}

/// Names and checks a chunk, which lies beside a bucket's log.
package struct ContentsID: Hashable, Sendable, ArchiveCodable {
    package var name: UInt64
    package var length: UInt32
    package var check: Hash128

    package init(name: UInt64, length: UInt32, check: Hash128) {
        self.name = name
        self.length = length
        self.check = check
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.name)
        out.append(littleEndian: self.length)
        out.append(self.check)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(name: try reader.read(UInt64.self), length: try reader.read(UInt32.self), check: try reader.hash())
    }
}

/// What the uploader asks of a node. Each case names its reply.
package enum ArchiveRequest: Equatable, Sendable, ArchiveCodable {
    /// `Founding`.
    case founding
    /// `SourceList`, which tells for each of these streams whether it was dropped.
    case sources(followed: [StreamID])
    /// `[StreamAnswer]`, for logs or for WAL but not both. `ofLeader`: only for the streams that the node leads.
    ///
    /// The uploader asks without `ofLeader` only after the leader has answered `.lacking`. If there was no answer, it
    /// asks for the leader's again later. A leader that has restarted or received a snapshot can lack entries that a
    /// follower still has. Taking them from there saves the chain from breaking, which would leave a gap in the
    /// archive. It is safe because every replica gives only agreed entries.
    case stretches([StreamQuestion], ofLeader: Bool)
    /// `SnapshotLoan?`: nil while the snapshot is being taken.
    case borrow(GroupID, holding: LogIndex)
    /// `LoanPiece`.
    case read(loan: UInt64)
    /// A bucket's reply to this query.
    case query(GroupID, [UInt8])
    /// The chunk's bytes.
    case contents(GroupID, ContentsID)
    /// Backups ask this too.
    case moment(MomentRequest)

    /// An answer's stretches end with the first entry or record that reaches this size.
    package static let replyBytes = 1 << 20

    private enum Opcode: UInt8 {
        case founding = 1
        case sources, stretches, borrow, read, query, contents, moment
    }

    package func encode(into out: inout [UInt8]) {
        switch self {
        case .founding: out.append(Opcode.founding.rawValue)
        case .sources(let followed):
            out.append(Opcode.sources.rawValue)
            followed.encode(into: &out)
        case .stretches(let questions, let ofLeader):
            out.append(Opcode.stretches.rawValue)
            questions.encode(into: &out)
            out.put(ofLeader)
        case .borrow(let group, let index):
            out.append(Opcode.borrow.rawValue)
            out.put(group)
            out.append(littleEndian: index)
        case .read(let loan):
            out.append(Opcode.read.rawValue)
            out.append(littleEndian: loan)
        case .query(let group, let query):
            out.append(Opcode.query.rawValue)
            out.put(group)
            out.put(bytes: query)
        case .contents(let group, let id):
            out.append(Opcode.contents.rawValue)
            out.put(group)
            id.encode(into: &out)
        case .moment(let request):
            out.append(Opcode.moment.rawValue)
            request.encode(into: &out)
        }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch Opcode(rawValue: try reader.read(UInt8.self)) {
        case .founding: self = .founding
        case .sources: self = .sources(followed: try [StreamID](&reader))
        case .stretches: self = .stretches(try [StreamQuestion](&reader), ofLeader: try reader.flag())
        case .borrow: self = .borrow(try reader.group(), holding: try reader.read(LogIndex.self))
        case .read: self = .read(loan: try reader.read(UInt64.self))
        case .query: self = .query(try reader.group(), try reader.counted())
        case .contents: self = .contents(try reader.group(), try ContentsID(&reader))
        case .moment: self = .moment(try MomentRequest(&reader))
        case nil: throw MalformedBytes("an unknown request")
        }
    }
}
