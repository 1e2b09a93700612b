import Replication

/// Writes the messages that nodes send each other.
extension WireCodec {
    /// Appends one frame. O(bytes).
    public static func encode(_ message: PeerMessage, into out: inout [UInt8]) {
        let start = out.count
        out.append(littleEndian: UInt64(0))  // length and checksum, below
        switch message {
        case .replica(let message): Self.encode(message, into: &out)
        case .forward(let forward):
            out.appendFields {
                $0.put(Kind.forward.rawValue)
                $0.put(forward.group.rawValue)
                $0.put(forward.block.origin.rawValue)
                $0.put(forward.block.run)
                $0.put(forward.block.firstSequence)
                $0.put(forward.block.lowestUnanswered)
                $0.put(forward.block.count)
            }
            out.append(contentsOf: forward.block.commands)
        case .forwarded(let group, let run, let asked, let through):
            out.append(Kind.forwarded.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: run)
            out.append(littleEndian: asked)
            out.append(littleEndian: through)
        case .snapshot(let piece):
            out.append(Kind.snapshot.rawValue)
            out.append(littleEndian: piece.group.rawValue)
            out.append(littleEndian: piece.term)
            out.append(piece.mark)
            out.append(piece.standing.rawValue)
            out.append(littleEndian: piece.size)
            out.append(littleEndian: piece.offset)
            out.append(contentsOf: piece.bytes)
        case .snapshotReply(let reply):
            out.append(Kind.snapshotReply.rawValue)
            out.append(littleEndian: reply.group.rawValue)
            out.append(littleEndian: reply.index)
            out.append(littleEndian: reply.nextOffset)
            out.append(reply.verdict.rawValue)
        case .advanceTime(let group):
            out.append(Kind.advanceTime.rawValue)
            out.append(littleEndian: group.rawValue)
        case .copies(let group, let index, let ticket):
            out.append(Kind.copies.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: index)
            out.append(littleEndian: ticket)
        case .copiesReply(let ticket, let count):
            out.append(Kind.copiesReply.rawValue)
            out.append(littleEndian: ticket)
            out.append(littleEndian: count)
        case .transfer(let group, let node):
            out.append(Kind.transfer.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: node.rawValue)
        case .runs(let runs):
            out.append(Kind.runs.rawValue)
            runs.encode(into: &out)
        case .snapshotBlocksWanted(let group, let index, let offset):
            out.append(Kind.snapshotBlocksWanted.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: index)
            out.append(littleEndian: offset)
        case .snapshotBlocks(let group, let index, let offset, let bytes):
            out.append(Kind.snapshotBlocks.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: index)
            out.append(littleEndian: offset)
            out.append(contentsOf: bytes)
        case .snapshotWanted(let group, let atLeast):
            out.append(Kind.snapshotWanted.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: atLeast)
        case .checkpointWanted(let group):
            out.append(Kind.checkpointWanted.rawValue)
            out.append(littleEndian: group.rawValue)
        case .writesRefused(let group, let term, let obstacle):
            out.append(Kind.writesRefused.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: term)
            out.append(obstacle.rawValue)
        case .suspicion(let node, let run, let isLost):
            out.append(Kind.suspicion.rawValue)
            out.append(littleEndian: node.rawValue)
            out.append(littleEndian: run)
            out.append(UInt8(isLost ? 1 : 0))
        case .guest(let message):
            out.append(Kind.guest.rawValue)
            out.append(littleEndian: message.group.rawValue)
            message.body.encode(into: &out)
        case .copy(let message):
            out.append(Kind.copy.rawValue)
            out.append(littleEndian: message.group.rawValue)
            message.body.encode(into: &out)
        case .quarantine(let transfer):
            out.append(Kind.quarantine.rawValue)
            transfer.encode(into: &out)
        case .clients(let report):
            out.append(Kind.clients.rawValue)
            report.encode(into: &out)
        case .logReport(let report):
            out.append(Kind.logReport.rawValue)
            report.encode(into: &out)
        case .history(let message):
            out.append(Kind.history.rawValue)
            message.encode(into: &out)
        case .contradiction(let group, let term):
            out.append(Kind.contradiction.rawValue)
            out.append(littleEndian: group.rawValue)
            out.append(littleEndian: term)
        case .stateDigest(let state):
            out.append(Kind.stateDigest.rawValue)
            out.append(littleEndian: state.group.rawValue)
            out.append(littleEndian: state.index)
            out.append(state.entryHash)
            out.append(state.form)
            out.append(state.standing.rawValue)
            out.append(state.digest)
        case .reportWanted(let ticket):
            out.append(Kind.reportWanted.rawValue)
            out.append(littleEndian: ticket)
        case .report(let ticket, let json):
            out.append(Kind.report.rawValue)
            out.append(littleEndian: ticket)
            out.append(contentsOf: json)
        case .question(let number):
            out.append(Kind.question.rawValue)
            out.append(littleEndian: number)
        case .answer(let number, let beat):
            out.append(Kind.answer.rawValue)
            out.append(littleEndian: number)
            beat.encode(into: &out)
        case .nodes(let register, let membership, let index):
            out.append(Kind.nodes.rawValue)
            out.append(littleEndian: index)
            let members = membership.encoded()
            out.append(littleEndian: UInt32(members.count))
            out.append(contentsOf: members)
            out.append(contentsOf: register)
        }
        Self.finishFrame(at: start, in: &out)
    }
}
