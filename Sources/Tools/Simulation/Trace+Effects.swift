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
        for obsolete in effects.obsoleteSnapshots { self.mix(describing: obsolete) }
        if let file = effects.peerRuns { self.mix(file.bytes) }
        if let file = effects.openIncidents { self.mix(file.bytes) }
        for file in effects.rewrites { self.mix(describing: file) }
        for event in effects.events { self.mix(describing: event) }
    }

    private mutating func mix(_ record: JournalRecord) {
        switch record {
        case .entry(let entry), .repair(let entry): withUnsafeBytes(of: entry.hash) { self.mix($0) }
        default: self.mix(describing: record)
        }
    }

    private mutating func mix(_ request: SnapshotRequest) {
        switch request {
        case .block(_, let bytes), .lent(_, _, _, let bytes), .keepTail(_, _, _, let bytes),
            .keepCopy(_, _, _, let bytes), .copyTail(_, let bytes):
            self.mix(bytes)
        // The snapshot's digest covers them, and goes out in a message.
        case .pages(_, let stretch): self.mix(UInt64(stretch.bytes))
        case .stage(let piece): self.mix(piece.bytes)
        default: self.mix(describing: request)
        }
    }

    /// Slow, so only for what is small and rare.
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
