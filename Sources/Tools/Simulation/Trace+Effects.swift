import Formats
import NodeCore
import PageStore
import Replication

extension Trace {
    /// Everything that a turn has put out, except its messages: the network mixes those in once they are encoded.
    mutating func mix(_ effects: NodeEffects) {
        self.mix(effects.journalTicket << 2 | (effects.beginsSegment ? 2 : 0) | (effects.hasNewRegister ? 1 : 0))
        for record in effects.records { self.mix(record) }
        self.mix(effects.replyBytes)
        for reply in effects.replies {
            self.mix(reply.client)
            self.mix(UInt64(reply.count))
            if reply.outcome != .answered { self.mix(describing: reply.outcome) }
        }
        for request in effects.snapshots { self.mix(request) }
        for obsolete in effects.obsoleteSnapshots {
            self.mix(obsolete.group.rawValue)
            self.mix(obsolete.below)
            for index in obsolete.keeping { self.mix(index) }
        }
        if let file = effects.peerRuns { self.mix(file.bytes) }
        if let file = effects.openIncidents { self.mix(file.bytes) }
        for file in effects.rewrites { self.mix(describing: file) }
        for event in effects.events { self.mix(event) }
    }

    private mutating func mix(_ event: NodeEvent) {
        switch event {
        case .checkpointBegun(let group, let index): self.mix("checkpointBegun", in: group, at: index)
        case .checkpointDone(let group, let index): self.mix("checkpointDone", in: group, at: index)
        case .catalogChanged: self.mix(name: "catalogChanged")
        default: self.mix(describing: event)
        }
    }

    private mutating func mix(_ record: JournalRecord) {
        switch record {
        case .entry(let entry), .repair(let entry): withUnsafeBytes(of: entry.hash) { self.mix($0) }
        case .snapshot(let group, let mark, let standing):
            self.mix("snapshot", in: group, mark)
            self.mix(UInt64(standing.rawValue))
        default: self.mix(describing: record)
        }
    }

    private mutating func mix(_ request: SnapshotRequest) {
        switch request {
        case .block(_, let bytes), .lent(_, _, _, let bytes), .keepTail(_, _, _, let bytes),
            .keepCopy(_, _, _, let bytes), .copyTail(_, let bytes), .spool(_, _, _, let bytes):
            self.mix(bytes)
        // The snapshot's digest covers them, and goes out in a message.
        case .pages(_, let stretch): self.mix(UInt64(stretch.bytes))
        case .stage(let piece): self.mix(piece.bytes)
        case .begin(let group, let mark): self.mix("begin", in: group, mark)
        case .finish(let group): self.mix("finish", in: group, at: 0)
        default: self.mix(describing: request)
        }
    }

    private mutating func mix(_ name: StaticString, in group: GroupID, _ mark: SnapshotMark) {
        self.mix(name, in: group, at: mark.index)
        self.mix(mark.term)
        self.mix(mark.time.nanoseconds)
        withUnsafeBytes(of: mark.hash) { self.mix($0) }
        let membership = mark.membership
        for members in [membership.voters, membership.outgoing, membership.learners] {
            self.mix(UInt64(members.count))
            for member in members {
                self.mix(UInt64(member.node.rawValue))
                withUnsafeBytes(of: member.incarnation) { self.mix($0) }
            }
        }
        self.mix(membership.registerVersion)
        self.mix(membership.seal)
    }

    private mutating func mix(_ name: StaticString, in group: GroupID, at index: LogIndex) {
        self.mix(name: name)
        self.mix(group.rawValue)
        self.mix(index)
    }

    private mutating func mix(name: StaticString) { name.withUTF8Buffer { self.mix(UnsafeRawBufferPointer($0)) } }

    /// Reflection is slow, so this is only for what is small and rare. Checkpoints are frequent in a simulation.
    private mutating func mix(describing value: some Any) { self.mix(Array(String(describing: value).utf8)) }

    mutating func mix(_ bytes: [UInt8]) { bytes.withUnsafeBytes { self.mix($0) } }

    private mutating func mix(_ bytes: UnsafeRawBufferPointer) {
        var offset = 0
        while offset + 8 <= bytes.count {
            self.mix(bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            offset += 8
        }
        self.mix(bytes[offset...].reduce(UInt64(1)) { $0 << 8 | UInt64($1) })
    }
}
