import Formats
import NodeCore
import PageStore
import Replication

/// What survives a simulated crash. Writes are durable at once, and nothing is ever corrupt.
final class MemoryDisk {
    private struct Snapshot {
        var mark: SnapshotMark
        var blocks: [[UInt8]] = []

        var digest: Hash128 {
            var digest = SnapshotDigest(key: HashKey(SimulatedCluster.id))
            for block in self.blocks { digest.add(block) }
            return digest.value
        }

        var file: [UInt8] {
            let header = SnapshotFormat.header(self.mark)
            var framing = SnapshotFraming(header: header)
            return header + self.blocks.flatMap { framing.frame($0) } + framing.footer
        }
    }

    private(set) var history = RunHistory()
    private(set) var peerRuns = PeerRuns()
    private(set) var groups: [GroupID: RecoveredGroup] = [:]
    private var run: Run = 0
    private var unfinished: [GroupID: Snapshot] = [:]
    private var snapshots: [GroupID: [LogIndex: Snapshot]] = [:]

    func beginRun(token: UInt64) {
        self.run += 1
        self.history.begin(RunMark(run: self.run, token: token))
    }

    func persistEffects(of core: NodeCore) {
        for record in core.effects.records {
            Self.apply(record, to: &self.groups[record.group, default: RecoveredGroup(group: record.group)])
        }
        if core.effects.journalTicket > 0 { core.journalCompleted(core.effects.journalTicket, bytes: 0) }
        if let (bytes, version) = core.effects.peerRuns {
            self.peerRuns = try! PeerRuns(file: bytes)
            core.proof.peerRunsDurable(version)
        }
        if let (_, number) = core.effects.openIncidents { core.reporter.openIncidentsDurable(number) }
    }

    private static func apply(_ record: JournalRecord, to group: inout RecoveredGroup) {
        switch record {
        case .entry(let entry):
            group.entries.removeAll { $0.index >= entry.index }
            group.entries.append(entry)
        case .truncate(_, let after): group.entries.removeAll { $0.index > after }
        case .hardState(_, let state): group.hardState = state
        case .snapshot(_, let mark, let standing):
            group.snapshot = mark
            group.standing = standing
            group.entries.removeAll { $0.index <= mark.index }
        case .repair, .drop, .end, .hole: preconditionFailure("no simulated fault leads to \(record)")
        }
    }

    func perform(_ action: SnapshotRequest, for core: NodeCore) {
        switch action {
        case .begin(let group, let mark): self.unfinished[group] = Snapshot(mark: mark)
        case .block(let group, let bytes):
            self.unfinished[group]!.blocks.append(bytes)
            core.state.checkpoints.snapshotBlockWritten(group)
        case .finish(let group):
            let snapshot = self.unfinished.removeValue(forKey: group)!
            self.snapshots[group, default: [:]][snapshot.mark.index] = snapshot
            core.state.judge.snapshotDurable(group, index: snapshot.mark.index, digest: snapshot.digest)
        case .read(let group, let index, let offset, let member, _, _):
            let file = self.snapshots[group]![index]!.file
            core.state.sender.snapshotRead(
                group, index: index, offset: offset, size: UInt64(file.count), bytes: Array(file[Int(offset)...]),
                for: member)
        case .stage(let piece):
            // `read` sends a whole file in one piece.
            let snapshot = Snapshot(mark: piece.mark, blocks: try! SnapshotFormat.read(piece.bytes).blocks)
            self.snapshots[piece.group, default: [:]][piece.mark.index] = snapshot
            core.state.receiver.snapshotStaged(
                piece.group, index: piece.mark.index, nextOffset: piece.size, isWhole: true, isDamaged: false)
        case .load(let group, let mark, let number):
            let snapshot = self.snapshots[group]![mark.index]!
            do {
                for (position, block) in (snapshot.blocks + [[]]).enumerated() {
                    let digest = position == snapshot.blocks.count ? snapshot.digest : nil
                    try block.withUnsafeBytes {
                        try core.state.receiver.snapshotLoaded(
                            group, number: number, block: $0, isLast: digest != nil, digest: digest)
                    }
                }
            } catch {
                core.state.healer.snapshotUnreadable(group, number: number, reason: "\(error)")
            }
        // The rest deletes files, or follows a failure, which ends the run.
        default: break
        }
    }
}
