package import Formats
package import Replication

/// Where a stream ends at its leader, including what is not agreed yet.
package struct StreamEnd: Hashable, Sendable, ArchiveCodable {
    package var stream: StreamID
    /// The last entry's index. In WAL, it is how far that is flushed.
    package var index: UInt64
    /// That entry's term. In WAL, it is the timeline.
    package var term: Term

    package init(of stream: StreamID, index: UInt64, term: Term) {
        self.stream = stream
        self.index = index
        self.term = term
    }

    package func encode(into out: inout [UInt8]) {
        self.stream.encode(into: &out)
        for word in [self.index, self.term] { out.append(littleEndian: word) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(of: try StreamID(&reader), index: try reader.read(UInt64.self), term: try reader.read(Term.self))
    }
}

/// Asks a node to let no further write into these streams.
package struct WriteHold: Equatable, Sendable, ArchiveCodable {
    /// With the tick that notices it, a hold ends within a second.
    package static let longest = Nanoseconds.milliseconds(800)
    /// The archive's hold takes three round trips. It may come every second, so a node that hangs must cost little.
    package static let brief = Nanoseconds.milliseconds(300)

    /// A random number, by which later requests name this hold.
    package var token: UInt64
    package var streams: [StreamID]
    /// The node ends it by itself after this time, or after `longest`.
    package var length: Nanoseconds
    /// If set, each cache's leader also takes a checkpoint, and each bucket's a snapshot of this name.
    package var label: String?

    package init(_ token: UInt64, of streams: [StreamID], for length: Nanoseconds, pinningAs label: String? = nil) {
        self.token = token
        self.streams = streams
        self.length = min(length, Self.longest)
        self.label = label
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.token)
        self.streams.encode(into: &out)
        out.append(littleEndian: self.length)
        out.put(self.label ?? "")
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let token = try reader.read(UInt64.self)
        let streams = try [StreamID](&reader)
        let length = try reader.read(Nanoseconds.self)
        let label = try reader.text()
        self.init(token, of: streams, for: length, pinningAs: label.isEmpty ? nil : label)
    }
}

/// A step towards one moment of several streams (docs/decisions/0080-one-moment.md). The reply is `[StreamID]`, and empty
/// unless the case names one.
package enum MomentRequest: Equatable, Sendable, ArchiveCodable {
    /// `[StreamEnd]`, of those that the node leads.
    case ends([StreamID])
    /// Finishes the checkpoints that are under way, and puts off others for a second. Returns those that are not ready.
    case prepare([StreamID])
    case hold(WriteHold)
    /// Returns those that the node has led and held throughout, and has pinned if it was asked to.
    case release(token: UInt64)
    /// The backup still wants the checkpoints of that hold.
    case keep(token: UInt64)
    case forget(token: UInt64)

    private enum Opcode: UInt8 {
        case ends = 1
        case prepare, hold, release, keep, forget
    }

    package func encode(into out: inout [UInt8]) {
        switch self {
        case .ends(let streams): out += [Opcode.ends.rawValue] + streams.encoded
        case .prepare(let streams): out += [Opcode.prepare.rawValue] + streams.encoded
        case .hold(let hold): out += [Opcode.hold.rawValue] + hold.encoded
        case .release(let token): Self.encode(.release, token, into: &out)
        case .keep(let token): Self.encode(.keep, token, into: &out)
        case .forget(let token): Self.encode(.forget, token, into: &out)
        }
    }

    private static func encode(_ opcode: Opcode, _ token: UInt64, into out: inout [UInt8]) {
        out.append(opcode.rawValue)
        out.append(littleEndian: token)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch Opcode(rawValue: try reader.read(UInt8.self)) {
        case .ends: self = .ends(try [StreamID](&reader))
        case .prepare: self = .prepare(try [StreamID](&reader))
        case .hold: self = .hold(try WriteHold(&reader))
        case .release: self = .release(token: try reader.read(UInt64.self))
        case .keep: self = .keep(token: try reader.read(UInt64.self))
        case .forget: self = .forget(token: try reader.read(UInt64.self))
        case nil: throw MalformedBytes("an unknown request")
        }
    }
}
