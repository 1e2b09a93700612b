package import Replication

/// How far a replica has come with a copy of its group.
package struct CopyProgress: Sendable, Equatable {
    /// The index of the snapshot that is being fetched, or 0 once it is installed.
    package var snapshot: LogIndex
    /// Of that snapshot's state. Without it, only the node that began to send the snapshot can go on.
    package var digest: Hash128?
    /// The receiver of this message is to send the snapshot from here on.
    package var wantedOffset: UInt64?
    /// The last entry that the replica has, in its spool or its log.
    package var lastIndex: LogIndex
    /// What is still to be fetched of the snapshot, or, after that, to be applied of the spool.
    package var bytesLeft: UInt64

    package init(snapshot: LogIndex, digest: Hash128?, lastIndex: LogIndex, bytesLeft: UInt64) {
        self.snapshot = snapshot
        self.digest = digest
        self.lastIndex = lastIndex
        self.bytesLeft = bytesLeft
    }
}

/// What a replica that copies its group and its peers say to each other (docs/decisions/0088-the-receiver-drives.md).
public struct CopyMessage: Sendable, Equatable {
    package enum Body: Sendable, Equatable {
        /// Repeated to all peers for as long as the copy lasts.
        case progress(CopyProgress)
        /// The answer of a peer that has this snapshot, and keeps it.
        case holds(LogIndex)
        /// Asks the leader for the agreed entries that follow this one.
        case entriesWanted(after: LogIndex, hash: Hash128)
        /// The leader of `term` has the entry `after`, and these follow it. `areAll`: nothing further is agreed yet.
        case entries(term: Term, after: LogIndex, areAll: Bool, [Entry])
        /// The leader's log does not have that entry, or not any more.
        case entriesGone(after: LogIndex)
        /// The copy is whole, or was given up. The leader finds out which.
        case ended
    }

    package var group: GroupID
    package var body: Body

    package init(_ group: GroupID, _ body: Body) {
        self.group = group
        self.body = body
    }
}

/// A u8 kind, from 1 in the order of the cases, and then the fields.
extension CopyMessage.Body {
    func encode(into out: inout [UInt8]) {
        switch self {
        case .progress(let progress):
            out.append(1)
            progress.encode(into: &out)
        case .holds(let index):
            out.append(2)
            out.append(littleEndian: index)
        case .entriesWanted(let index, let hash):
            out.append(3)
            out.append(littleEndian: index)
            out.append(hash)
        case .entries(let term, let index, let areAll, let entries):
            out.append(4)
            out.append(littleEndian: term)
            out.append(littleEndian: index)
            out.append(areAll ? 1 : 0)
            for entry in entries { WireCodec.encode(entry, into: &out) }
        case .entriesGone(let index):
            out.append(5)
            out.append(littleEndian: index)
        case .ended:
            out.append(6)
        }
    }

    init(_ reader: inout ByteReader, group: GroupID, key: HashKey) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .progress(try CopyProgress(&reader))
        case 2: self = .holds(try reader.read(UInt64.self))
        case 3:
            let index = try reader.read(UInt64.self)
            self = .entriesWanted(after: index, hash: try reader.hash())
        case 4:
            let term = try reader.read(UInt64.self)
            let index = try reader.read(UInt64.self)
            let areAll = try reader.read(UInt8.self) == 1
            var entries: [Entry] = []
            while reader.remaining > 0 { entries.append(try WireCodec.entry(&reader, group: group, key: key)) }
            self = .entries(term: term, after: index, areAll: areAll, entries)
        case 5: self = .entriesGone(after: try reader.read(UInt64.self))
        case 6: self = .ended
        default: throw MalformedBytes("an unknown step of a copy")
        }
    }
}

extension CopyProgress {
    private static let hasDigest: UInt8 = 1
    private static let hasOffset: UInt8 = 2
    /// No disk holds more, and sums of such sizes cannot overflow.
    private static let maxBytes: UInt64 = 1 << 50

    fileprivate func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.snapshot)
        out.append(littleEndian: self.lastIndex)
        out.append(littleEndian: self.bytesLeft)
        var flags: UInt8 = 0
        if self.digest != nil { flags |= Self.hasDigest }
        if self.wantedOffset != nil { flags |= Self.hasOffset }
        out.append(flags)
        if let digest { out.append(digest) }
        if let wantedOffset { out.append(littleEndian: wantedOffset) }
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.snapshot = try reader.read(UInt64.self)
        self.lastIndex = try reader.read(UInt64.self)
        self.bytesLeft = try reader.read(UInt64.self)
        let flags = try reader.read(UInt8.self)
        guard flags <= Self.hasDigest | Self.hasOffset else { throw MalformedBytes("unknown flags of a copy") }
        self.digest = flags & Self.hasDigest == 0 ? nil : try reader.hash()
        self.wantedOffset = flags & Self.hasOffset == 0 ? nil : try reader.read(UInt64.self)
        guard self.bytesLeft <= Self.maxBytes, self.wantedOffset ?? 0 <= Self.maxBytes else {
            throw MalformedBytes("a copy is larger than any disk")
        }
    }
}
