import Replication

/// Writes and reads the messages between the replicas of one group, and the entries that they carry.
extension WireCodec {
    static func encode(_ message: Message, into out: inout [UInt8]) {
        func head(_ kind: Kind) {
            out.appendFields {
                $0.put(kind.rawValue)
                $0.put(message.group.rawValue)
                $0.put(message.from)
                $0.put(message.to)
                $0.put(message.term)
            }
        }
        func candidacy(_ candidacy: Message.Candidacy) {
            out.append(littleEndian: candidacy.lastIndex)
            out.append(littleEndian: candidacy.lastTerm)
            out.append(candidacy.transfer ? 1 : 0)
        }
        switch message.body {
        case .preVote(let value):
            head(.preVote)
            candidacy(value)
        case .vote(let value):
            head(.vote)
            candidacy(value)
        case .preVoteReply(let granted):
            head(.preVoteReply)
            out.append(granted ? 1 : 0)
        case .voteReply(let granted):
            head(.voteReply)
            out.append(granted ? 1 : 0)
        case .append(let append):
            head(.append)
            out.appendFields {
                $0.put(append.previousIndex)
                $0.put(append.previousTerm)
                $0.put(append.commit)
                $0.put(append.round)
                $0.put(UInt32(append.entries.count))
            }
            for entry in append.entries { Self.encode(entry, into: &out) }
            if append.agreed != append.commit { out.append(littleEndian: append.agreed) }
        case .appendReply(let reply):
            head(.appendReply)
            out.append(littleEndian: reply.round)
            switch reply.outcome {
            case .matched(let index):
                out.append(1)
                out.append(littleEndian: index)
            case .rejected(let previousIndex, let hint, let hintTerm):
                out.append(2)
                out.append(littleEndian: previousIndex)
                out.append(littleEndian: hint)
                out.append(littleEndian: hintTerm)
            case .following:
                out.append(3)
            case .received(let index):
                out.append(16)
                out.append(littleEndian: index)
            case .readiness(let readiness):
                out.append(17)
                out.append(readiness.rawValue)
            }
        case .timeoutNow:
            head(.timeoutNow)
        case .readIndex(let ticket):
            head(.readIndex)
            out.append(littleEndian: ticket)
        case .readIndexReply(let ticket, let index):
            head(.readIndexReply)
            out.append(littleEndian: ticket)
            out.append(index == nil ? 0 : 1)
            out.append(littleEndian: index ?? 0)
        case .lease(let step, let stamp):
            head(.lease)
            out.append(step.rawValue)
            out.append(littleEndian: stamp)
        case .entriesWanted(let wanted):
            head(.entriesWanted)
            out.append(littleEndian: UInt32(wanted.count))
            for entry in wanted {
                out.append(littleEndian: entry.index)
                out.append((entry.term == nil ? 0 : 1) | (entry.hash == nil ? 0 : 2))
                if let term = entry.term { out.append(littleEndian: term) }
                if let hash = entry.hash { out.append(hash) }
            }
        case .entries(let answers):
            head(.entries)
            out.append(littleEndian: UInt32(answers.count))
            for answer in answers {
                switch answer {
                case .entry(let entry):
                    out.append(1)
                    Self.encode(entry, into: &out)
                case .absent(let index):
                    out.append(2)
                    out.append(littleEndian: index)
                case .damaged(let index):
                    out.append(3)
                    out.append(littleEndian: index)
                case .compacted(let index):
                    out.append(4)
                    out.append(littleEndian: index)
                }
            }
        }
    }

    static func encode(_ entry: Entry, into out: inout [UInt8]) {
        out.appendFields {
            $0.put(entry.index)
            $0.put(entry.term)
            $0.put(entry.time.nanoseconds)
            $0.put(entry.kind.rawValue)
            $0.put(entry.payloadHash)
            $0.put(entry.previousHash)
            $0.put(UInt32(entry.payload.count))
        }
        out.append(contentsOf: entry.payload)
    }

    static func body(
        _ kind: Kind, _ reader: inout ByteReader, group: GroupID, key: HashKey
    ) throws(MalformedBytes) -> Message.Body {
        switch kind {
        case .preVote, .vote:
            let index = try reader.read(UInt64.self)
            let term = try reader.read(UInt64.self)
            let candidacy = Message.Candidacy(
                lastIndex: index, lastTerm: term, transfer: try reader.read(UInt8.self) == 1)
            return kind == .vote ? .vote(candidacy) : .preVote(candidacy)
        case .preVoteReply:
            return .preVoteReply(granted: try reader.read(UInt8.self) == 1)
        case .voteReply:
            return .voteReply(granted: try reader.read(UInt8.self) == 1)
        case .append:
            let previousIndex = try reader.read(UInt64.self)
            let previousTerm = try reader.read(UInt64.self)
            let commit = try reader.read(UInt64.self)
            let round = try reader.read(UInt64.self)
            let count = Int(try reader.read(UInt32.self))
            guard count <= reader.remaining / 61, previousIndex < 1 << 62 else {
                throw MalformedBytes("more entries than bytes")
            }
            var entries: [Entry] = []
            if count > 0 { entries.reserveCapacity(count) }
            for position in 0..<count {
                let entry = try Self.entry(&reader, group: group, key: key)
                guard entry.index == previousIndex + 1 + UInt64(position) else {
                    throw MalformedBytes("entries that do not follow each other")
                }
                entries.append(entry)
            }
            let agreed = reader.remaining > 0 ? try reader.read(UInt64.self) : nil
            return .append(
                Message.Append(
                    previousIndex: previousIndex, previousTerm: previousTerm, entries: entries, commit: commit,
                    agreed: agreed, round: round))
        case .appendReply:
            let round = try reader.read(UInt64.self)
            switch try reader.read(UInt8.self) {
            case 1:
                return .appendReply(
                    Message.AppendReply(outcome: .matched(try reader.read(UInt64.self)), round: round))
            case 2:
                let previous = try reader.read(UInt64.self)
                let hint = try reader.read(UInt64.self)
                let term = try reader.read(UInt64.self)
                return .appendReply(
                    Message.AppendReply(
                        outcome: .rejected(previousIndex: previous, hint: hint, hintTerm: term), round: round))
            case 3:
                return .appendReply(Message.AppendReply(outcome: .following, round: round))
            case 16:
                return .appendReply(
                    Message.AppendReply(outcome: .received(try reader.read(UInt64.self)), round: round))
            case 17:
                guard let readiness = Readiness(rawValue: try reader.read(UInt8.self)) else {
                    throw MalformedBytes("an unknown readiness")
                }
                return .appendReply(Message.AppendReply(outcome: .readiness(readiness), round: round))
            default:
                throw MalformedBytes("an unknown outcome of an append")
            }
        case .timeoutNow:
            return .timeoutNow
        case .readIndex:
            return .readIndex(ticket: try reader.read(UInt64.self))
        case .readIndexReply:
            let ticket = try reader.read(UInt64.self)
            let isKnown = try reader.read(UInt8.self) == 1
            let index = try reader.read(UInt64.self)
            return .readIndexReply(ticket: ticket, index: isKnown ? index : nil)
        case .lease:
            guard let step = Message.LeaseStep(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("an unknown step of a lease")
            }
            return .lease(step, stamp: try reader.read(UInt64.self))
        case .entriesWanted:
            let count = Int(try reader.read(UInt32.self))
            guard count <= Message.maxWantedEntries else { throw MalformedBytes("too many entries wanted") }
            var wanted: [Message.WantedEntry] = []
            for _ in 0..<count {
                let index = try reader.read(UInt64.self)
                let flags = try reader.read(UInt8.self)
                guard flags <= 3 else { throw MalformedBytes("unknown flags of an entry that is wanted") }
                let term = flags & 1 == 0 ? nil : try reader.read(UInt64.self)
                let hash = flags & 2 == 0 ? nil : try reader.hash()
                wanted.append(Message.WantedEntry(index: index, term: term, hash: hash))
            }
            return .entriesWanted(wanted)
        case .entries:
            let count = Int(try reader.read(UInt32.self))
            guard count <= Message.maxWantedEntries else { throw MalformedBytes("too many answers") }
            var answers: [Message.EntryAnswer] = []
            for _ in 0..<count {
                switch try reader.read(UInt8.self) {
                case 1: answers.append(.entry(try Self.entry(&reader, group: group, key: key)))
                case 2: answers.append(.absent(try reader.read(UInt64.self)))
                case 3: answers.append(.damaged(try reader.read(UInt64.self)))
                case 4: answers.append(.compacted(try reader.read(UInt64.self)))
                default: throw MalformedBytes("an unknown answer about an entry")
                }
            }
            return .entries(answers)
        case .forward, .forwarded, .snapshot, .snapshotReply, .advanceTime, .copies, .copiesReply, .transfer, .runs,
            .snapshotBlocksWanted, .snapshotBlocks, .snapshotWanted, .checkpointWanted, .stateDigest, .writesRefused,
            .question, .answer, .suspicion, .nodes, .contradiction, .guest, .quarantine, .logReport, .reportWanted,
            .report, .clients, .history, .copy:
            throw MalformedBytes("not a replica's message")
        }
    }

    static func entry(
        _ reader: inout ByteReader, group: GroupID, key: HashKey
    ) throws(MalformedBytes) -> Entry {
        let index = try reader.read(UInt64.self)
        let term = try reader.read(UInt64.self)
        let time = WallTime(nanoseconds: try reader.read(UInt64.self))
        guard let kind = EntryKind(rawValue: try reader.read(UInt8.self)) else {
            throw MalformedBytes("an unknown kind of entry")
        }
        let payloadHash = try reader.hash()
        let previousHash = try reader.hash()
        let payload = try reader.take(Int(try reader.read(UInt32.self)))
        return Entry(
            group: group, index: index, term: term, time: time, kind: kind, payload: Array(payload),
            payloadHash: payloadHash, previousHash: previousHash, key: key)
    }
}
