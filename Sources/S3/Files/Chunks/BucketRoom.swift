import Replication

/// What a command would add to a bucket's contents.
package struct ContentsDemand: Equatable, Sendable {
    /// Bytes that come in the entry, and are packed later.
    package var inline = 0
    /// Bytes of the chunks that it names. They are on the disks already.
    package var written = 0

    package init(inline: Int = 0, written: Int = 0) {
        self.inline = inline
        self.written = written
    }

    fileprivate init(_ sources: [ContentSource]) {
        for source in sources {
            switch source {
            case .bytes(let bytes): self.inline += bytes.count
            case .chunks(let chunks, _): self.written += chunks.reduce(0) { $0 + Int($1.length) }
            case .several(let parts): self.inline += ContentsDemand(parts).inline
            case .file, .parts, .zeros, .inode: break
            }
        }
    }
}

extension FilesCommand {
    /// Nil if it adds neither contents nor names, so that a full bucket takes it.
    package var demand: ContentsDemand? {
        switch self {
        case .numbered(_, let command): command.demand
        case .proxied(let command): command.change?.demand
        case .write(_, .handle, _, _): nil
        case .write(let source, _, _, _): ContentsDemand([source])
        case .restore(let entries, _, _): ContentsDemand(entries.map(\.contents))
        case .leased(_, .create(_, _, _, let contents, _, _)): ContentsDemand(inline: contents.count)
        case .leased(_, .patch(let patch)): patch.writes.isEmpty ? nil : ContentsDemand([patch.data] + patch.sources)
        case .leased(_, .link), .beginUpload: ContentsDemand()
        case .leased, .claim, .settle, .pack, .relocate, .spread, .locate, .place, .whole, .discard, .describe, .remove,
            .unlink, .rename, .completeUpload, .abortUpload, .setting, .snapshot, .dropSnapshot, .release, .dismiss,
            .openSession, .closeSession, .amend, .configure, .removeVersions, .close, .pin:
            nil
        }
    }
}

/// Decides whether a bucket takes more. Small contents reach the log before any disk was asked for their room, so this
/// asks for them. Otherwise:
///
/// 1. The disks refuse a pack, as only their margin is left.
/// 2. Small objects keep coming. The log and its checkpoints take the margin.
/// 3. No space can write, and no entry can delete an object.
package struct BucketRoom: Equatable, Sendable {
    package enum Verdict: Sendable {
        case admit
        /// Until the packing has caught up.
        case wait
        case disksFull
        case overQuota
    }

    /// A bucket may have 16 MiB of small contents that are in no pack yet, or half of the spare room on the disks if
    /// that is less. These contents are in memory, where they count toward `max-memory`, and up to one pack of them
    /// (1 MiB) stays there at rest. Beyond the limit a write waits up to 5 s for the packing, and then gets 503.
    private static let maxBacklog = 16 * Pack.bytes
    /// The limit is at least 2 MiB however little room the disks have, because nothing need be packed while there is
    /// less.
    private static let restingBacklog = 2 * Pack.bytes

    /// `NodeRooms.available`.
    package var available: Int
    package var quota: Int?
    /// Bytes of one copy of the bucket's chunks, and of the small contents that are in none yet.
    package var inChunks = 0
    package var loose = 0
    /// What this node has admitted, and the state does not show yet.
    package var underWay = ContentsDemand()
    /// False while the cluster's version has no packs.
    package var packs = true

    package init(available: Int) { self.available = available }

    package var stored: Int { self.inChunks + self.loose }

    /// Whether the least of new objects gets 507.
    package var refusesWrites: Bool { [.disksFull, .overQuota].contains(self.verdict(on: ContentsDemand())) }

    /// Whether writes are refused, or will be soon: even a small gain is worth a compaction then.
    package var isShort: Bool {
        self.available < 2 * ChunkPurpose.headroom || self.quota.map { self.stored >= $0 - $0 / 8 } ?? false
    }

    /// See `RoomShortage`.
    package var isAmple: Bool {
        self.available >= RoomShortage.ampleBytes(of: .max)
            && self.quota.map { $0 - self.stored >= RoomShortage.ampleBytes(of: $0) } ?? true
    }

    /// The write that reaches the quota is the last, and exceeds it by at most one piece.
    package func verdict(on demand: ContentsDemand) -> Verdict {
        let promised = self.underWay.inline + self.underWay.written + max(0, demand.written - Pack.bytes)
        if let quota = self.quota, self.stored + promised >= quota { return .overQuota }
        if let quota = self.quota, demand.inline + demand.written > quota { return .overQuota }
        guard demand.written == 0 else { return .admit }
        let spare = self.available - ChunkPurpose.headroom
        guard spare >= 0 else { return .disksFull }
        guard demand.inline > 0, self.packs else { return .admit }
        // The backlog needs room twice: in a checkpoint, and in packs.
        let limit = min(Self.maxBacklog, max(Self.restingBacklog, spare / 2))
        return self.loose + self.underWay.inline < limit ? .admit : .wait
    }
}
