import Formats
package import Replication

/// Accompanies the entries of one attempt at a proxy's request.
package struct BucketTicket: Hashable, Sendable {
    /// Stands for the proxy's user. The node supplies it.
    package var owner: UInt64
    package var lane: MountSessionID
    /// Grows with each request in the lane.
    package var number: UInt64
    /// Grows whenever the request is sent again after it may have run.
    package var attempt: UInt32
    /// Stands for the request and the key that has signed it. The node supplies it.
    package var request: Hash128

    package init(owner: UInt64, lane: MountSessionID, number: UInt64, attempt: UInt32, request: Hash128) {
        self.owner = owner
        self.lane = lane
        self.number = number
        self.attempt = attempt
        self.request = request
    }
}

/// The entries by which a proxy's changes take effect once.
///
/// A lane is a session as a mount has it, and is answered with `session`, `noSession` and `outdated` likewise. But it belongs to
/// a user, and has one request at a time, which may take several entries: its steps.
package enum LaneCommand: Hashable, Sendable {
    case open(owner: UInt64, nonce: UInt64)
    /// Ends all earlier attempts. The reply is `recalled`, with what they have done.
    case recall(BucketTicket)
    /// Steps count from 0. One that is refused has no effect, and does not count.
    ///
    /// - source: the version that the node has read for this change. It is kept with the reply.
    case step(BucketTicket, index: UInt16, source: VersionID?, FilesCommand)

    /// Of a step.
    var change: FilesCommand? { if case .step(_, _, _, let change) = self { change } else { nil } }
}

/// A step that has taken effect.
package struct KeptStep: Hashable, Sendable {
    package var source: VersionID?
    package var reply: FilesReply

    package init(source: VersionID?, reply: FilesReply) {
        self.source = source
        self.reply = reply
    }
}

// MARK: Bytes

extension LaneCommand {
    static let openKind: UInt8 = 110
    static let recallKind: UInt8 = 111
    static let stepKind: UInt8 = 112

    /// The kinds of the commands that S3's calls send.
    private static let changeKinds: Set<UInt8> = [4, 5, 6, 7, 8, 9, 10, 23, 24, 25, 26]

    var encoded: [UInt8] {
        var out: [UInt8] = []
        switch self {
        case .open(let owner, let nonce): out = [Self.openKind] + [UInt8](words: owner, nonce)
        case .recall(let ticket):
            out.append(Self.recallKind)
            out.append(ticket)
        case .step(let ticket, let index, let source, let change):
            out.append(Self.stepKind)
            out.append(ticket)
            out.append(littleEndian: index)
            out.append(optional: source?.number)
            out += change.encoded
        }
        return out
    }

    init(kind: UInt8, _ reader: inout ByteReader) throws(MalformedBytes) {
        switch kind {
        case Self.openKind: self = try .open(owner: reader.read(UInt64.self), nonce: reader.read(UInt64.self))
        case Self.recallKind: self = .recall(try reader.bucketTicket())
        default:
            let ticket = try reader.bucketTicket()
            let index = try reader.read(UInt16.self)
            let source = try reader.optionalVersion()
            let change = try reader.take(reader.remaining)
            guard let kind = change.first, Self.changeKinds.contains(kind) else {
                throw MalformedBytes("a command that is no step of a request")
            }
            self = .step(ticket, index: index, source: source, try FilesCommand(change))
        }
    }

    /// The bytes of a step's change, without decoding it. Any other command is returned as it is.
    static func unwrapping(_ command: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard command.first == Self.stepKind else { return command }
        var reader = ByteReader(command)
        do {
            _ = try reader.read(UInt8.self)
            _ = try reader.bucketTicket()
            _ = try reader.read(UInt16.self)
            _ = try reader.optionalVersion()
            return try reader.take(reader.remaining)
        } catch { return command }
    }
}

extension KeptStep {
    /// Of the reply `recalled`.
    static let listKind: UInt8 = 60

    var encoded: [UInt8] {
        var out: [UInt8] = []
        out.append(optional: self.source?.number)
        self.reply.encode(into: &out)
        return out
    }

    init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self.source = try reader.optionalVersion()
        self.reply = try FilesReply(Array(try reader.message(inside: Self.listKind)))
    }
}

extension [UInt8] {
    fileprivate mutating func append(_ ticket: BucketTicket) {
        self.append(littleEndian: ticket.owner)
        self.append(ticket.lane)
        self.append(littleEndian: ticket.number)
        self.append(littleEndian: ticket.attempt)
        self.append(ticket.request)
    }
}

extension ByteReader {
    fileprivate mutating func bucketTicket() throws(MalformedBytes) -> BucketTicket {
        try BucketTicket(
            owner: self.read(UInt64.self), lane: self.mountSession(), number: self.read(UInt64.self),
            attempt: self.read(UInt32.self), request: self.hash())
    }

    mutating func keptStep() throws(MalformedBytes) -> KeptStep {
        try KeptStep(try self.take(Int(try self.read(UInt32.self))))
    }
}
