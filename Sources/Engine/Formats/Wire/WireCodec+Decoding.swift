public import Replication

/// Reads the messages that nodes send each other, and refuses a frame that is not exactly one of them.
extension WireCodec {
    /// Reads what follows a frame's length: the checksum, the kind and the body.
    /// - Parameter key: of the cluster's hashes, for the entries.
    public static func decode(_ frame: UnsafeRawBufferPointer, key: HashKey) throws(MalformedBytes) -> PeerMessage {
        var reader = try Self.checkedBody(of: frame)
        guard let kind = Kind(rawValue: try reader.read(UInt8.self)) else {
            throw MalformedBytes("a frame of an unknown kind")
        }
        let message = try Self.decode(kind, &reader, key: key)
        guard reader.remaining == 0 else { throw MalformedBytes("a frame is longer than its message") }
        return message
    }

    private static func decode(
        _ kind: Kind, _ reader: inout ByteReader, key: HashKey
    ) throws(MalformedBytes) -> PeerMessage {
        let isOfNoGroup =
            kind == .quarantine || kind == .logReport || kind == .copiesReply || kind == .runs || kind == .question
            || kind == .answer || kind == .clients || kind == .history
            || kind == .suspicion || kind == .nodes || kind == .reportWanted || kind == .report
        let group = isOfNoGroup ? .system : GroupID(rawValue: try reader.read(UInt64.self))
        switch kind {
        case .runs:
            return .runs(try PeerRuns(&reader))
        case .forward:
            let origin = NodeID(try reader.read(UInt32.self))
            let run = try reader.read(UInt64.self)
            let first = try reader.read(UInt64.self)
            let lowest = try reader.read(UInt64.self)
            let count = try reader.read(UInt32.self)
            let commands = try reader.take(reader.remaining)
            guard Self.isWellFormed(commands, count: count) else {
                throw MalformedBytes("a block of commands does not parse")
            }
            return .forward(
                Forward(
                    group: group,
                    block: OriginBlock(
                        origin: origin, run: run, firstSequence: first, lowestUnanswered: lowest, count: count,
                        commands: Array(commands))))
        case .forwarded:
            let run = try reader.read(UInt64.self)
            let asked = try reader.read(UInt64.self)
            return .forwarded(group: group, run: run, asked: asked, through: try reader.read(UInt64.self))
        case .snapshot:
            let term = try reader.read(UInt64.self)
            let mark = try reader.mark()
            guard let standing = SnapshotStanding(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("an unknown standing of a snapshot")
            }
            let size = try reader.read(UInt64.self)
            let offset = try reader.read(UInt64.self)
            let bytes = try reader.take(reader.remaining)
            guard size <= 1 << 50, offset <= size, UInt64(bytes.count) <= size - offset else {
                throw MalformedBytes("a piece of a snapshot lies outside it")
            }
            return .snapshot(
                SnapshotPiece(
                    group: group, term: term, mark: mark, standing: standing, size: size, offset: offset,
                    bytes: Array(bytes)))
        case .snapshotReply:
            let index = try reader.read(UInt64.self)
            let next = try reader.read(UInt64.self)
            guard let verdict = SnapshotReply.Verdict(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("an unknown verdict on a snapshot")
            }
            return .snapshotReply(SnapshotReply(group: group, index: index, nextOffset: next, verdict: verdict))
        case .advanceTime:
            return .advanceTime(group: group)
        case .copies:
            let index = try reader.read(UInt64.self)
            return .copies(group: group, index: index, ticket: try reader.read(UInt64.self))
        case .copiesReply:
            let ticket = try reader.read(UInt64.self)
            return .copiesReply(ticket: ticket, count: try reader.read(UInt32.self))
        case .transfer:
            return .transfer(group: group, to: NodeID(try reader.read(UInt32.self)))
        case .snapshotBlocksWanted:
            let index = try reader.read(UInt64.self)
            return .snapshotBlocksWanted(group: group, index: index, offset: try reader.read(UInt64.self))
        case .snapshotBlocks:
            let index = try reader.read(UInt64.self)
            let offset = try reader.read(UInt64.self)
            let bytes = Array(try reader.take(reader.remaining))
            return .snapshotBlocks(group: group, index: index, offset: offset, bytes: bytes)
        case .snapshotWanted:
            return .snapshotWanted(group: group, atLeast: try reader.read(UInt64.self))
        case .checkpointWanted:
            return .checkpointWanted(group: group)
        case .writesRefused:
            let term = try reader.read(UInt64.self)
            guard let obstacle = WriteObstacle(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("writes are refused for no known reason")
            }
            return .writesRefused(group: group, term: term, obstacle)
        case .reportWanted:
            return .reportWanted(ticket: try reader.read(UInt64.self))
        case .report:
            let ticket = try reader.read(UInt64.self)
            return .report(ticket: ticket, json: Array(try reader.take(reader.remaining)))
        case .question:
            return .question(try reader.read(UInt64.self))
        case .answer:
            let number = try reader.read(UInt64.self)
            return .answer(number, try Beat(&reader))
        case .suspicion:
            let node = NodeID(try reader.read(UInt32.self))
            let run = try reader.read(UInt64.self)
            return .suspicion(of: node, run: run, isLost: try reader.read(UInt8.self) != 0)
        case .guest: return .guest(GuestMessage(group, try GuestMessage.Body(&reader)))
        case .copy: return .copy(CopyMessage(group, try CopyMessage.Body(&reader, group: group, key: key)))
        case .quarantine: return .quarantine(try TailTransfer(&reader))
        case .clients: return .clients(try ClientReport(&reader))
        case .logReport: return .logReport(try LogReport(&reader))
        case .history: return .history(try HistoryMessage(reading: &reader))
        case .contradiction:
            return .contradiction(group: group, term: try reader.read(UInt64.self))
        case .nodes:
            let index = try reader.read(UInt64.self)
            let count = Int(try reader.read(UInt32.self))
            guard let membership = Membership(encoded: Array(try reader.take(count))) else {
                throw MalformedBytes("a membership does not parse")
            }
            return .nodes(Array(try reader.take(reader.remaining)), system: membership, index: index)
        case .stateDigest:
            let index = try reader.read(UInt64.self)
            let entryHash = try reader.hash()
            let form = try reader.read(UInt8.self)
            guard let standing = StateDigest.Standing(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("a digest of unknown standing")
            }
            return .stateDigest(
                StateDigest(
                    group: group, index: index, entryHash: entryHash, form: form, standing: standing,
                    digest: try reader.hash()))
        case .preVote, .preVoteReply, .vote, .voteReply, .append, .appendReply, .timeoutNow, .readIndex,
            .readIndexReply, .lease, .entriesWanted, .entries:
            let from = try reader.member()
            let to = try reader.member()
            let term = try reader.read(UInt64.self)
            let body = try Self.body(kind, &reader, group: group, key: key)
            return .replica(Message(group: group, from: from, to: to, term: term, body: body))
        }
    }

    /// Whether the bytes are exactly `count` times a length and so many bytes: what enters a log must be what a state
    /// machine can walk.
    private static func isWellFormed(_ commands: UnsafeRawBufferPointer, count: UInt32) -> Bool {
        var reader = ByteReader(commands)
        do {
            for _ in 0..<count {
                let length = try reader.read(UInt32.self)
                // A void command (`CommandsPayload.voidLength`) has this length and no bytes.
                if length != .max { _ = try reader.take(Int(length)) }
            }
        } catch {
            return false
        }
        return reader.remaining == 0
    }
}
