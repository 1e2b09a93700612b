import Formats
import Journal
import Logging
import NIOCore
import NodeCore
import Replication

extension Runtime {
    func perform(_ action: SnapshotAction) {
        switch action {
        case .begin(let group, let mark): self.snapshots.begin(group, mark)
        case .block(let group, let bytes): self.snapshots.block(group, bytes)
        case .pages(let group, let stretch): self.snapshots.pages(group, stretch)
        case .finish(let group): self.snapshots.finish(group)
        case .abandon(let group): self.snapshots.abandon(group)
        case .read(let group, let index, let offset, let member):
            let snapshots = self.snapshots
            guard self.givesWay(group, at: offset) else {
                return snapshots.read(group, index: index, offset: offset, for: member)
            }
            self.loop.scheduleTask(in: Self.pauseBetweenPieces) {
                snapshots.read(group, index: index, offset: offset, for: member)
            }
        case .stage(let piece, _): self.snapshots.stage(piece)
        case .load(let group, let mark, let number): self.snapshots.load(group, mark, number: number)
        case .repair(let group, let mark, let usesOld): self.snapshots.repair(group, mark, usesOld: usesOld)
        case .lent(let group, let index, let offset, let bytes):
            self.snapshots.lent(group, index: index, offset: offset, bytes)
        case .abandonRepair(let group): self.snapshots.abandonRepair(group)
        case .abandonStaging(let group): self.snapshots.abandonStaging(group)
        case .setAside(let group, let index): self.snapshots.setAside(group, index: index)
        case .drop(let group, let index): self.snapshots.drop(group, index: index)
        case .keepTail(let group, let index, let name, let bytes):
            self.snapshots.keepTail(group, after: index, name: name, bytes)
        case .copyTail(let name, let bytes): self.snapshots.copyTail(name, bytes)
        case .lendTail(let name, let offset, let node): self.snapshots.lendTail(name, offset: offset, to: node)
        case .dropTail(let name): self.snapshots.dropTail(name)
        case .lend(let group, let index, let offset, let member):
            self.snapshots.lend(group, index: index, offset: offset, for: member)
        }
    }

    /// With pieces of 1 MiB that is 64 MiB a second at most.
    private static let pauseBetweenPieces = TimeAmount.milliseconds(16)

    /// A large snapshot on its way to a peer leaves processors and disks to those who write meanwhile: at full speed it took two thirds of
    /// their rate. A small one is there before they feel much.
    private func givesWay(_ group: GroupID, at offset: UInt64) -> Bool {
        guard let (size, before) = self.sending[group], let applied = self.core.appliedIndex(of: group) else {
            return false
        }
        self.sending[group] = (size, applied)
        return offset > 0 && size > 256 << 20 && applied > before && self.core.keepsLogForPeers(group)
    }

    /// On the core loop: what the snapshot thread has done.
    func snapshotDone(_ done: SnapshotStore.Done) {
        self.begin()
        switch done {
        case .blockWritten(let group):
            self.core.snapshotBlockWritten(group)
        case .durable(let group, let index, let digest, let pages):
            self.core.snapshotDurable(group, index: index, digest: digest, pages: pages)
        case .failed(let group, let index, let text):
            self.logger.error("a snapshot could not be written", metadata: self.about(group, ["reason": "\(text)"]))
            self.core.snapshotFailed(group, index: index)
        case .read(let group, let index, let offset, let size, let bytes, let member):
            self.sending[group] = (size, self.sending[group]?.applied ?? 0)
            self.core.snapshotRead(group, index: index, offset: offset, size: size, bytes: bytes, for: member)
        case .staged(let group, let index, let next, let isWhole, let isDamaged):
            self.core.snapshotStaged(group, index: index, nextOffset: next, isWhole: isWhole, isDamaged: isDamaged)
        case .notStaged(let group, let index, let text):
            self.logger.error("cannot receive a snapshot", metadata: self.about(group, ["reason": "\(text)"]))
            self.core.snapshotNotStaged(group, index: index)
        case .loaded(let group, _, let number, let block, let isLast, let digest, let pages, let failure):
            if !isLast { self.snapshots.loadMore(group, number: number) }
            if let failure {
                self.core.snapshotUnreadable(group, number: number, reason: failure)
                break
            }
            do {
                try block.withUnsafeBytes {
                    try self.core.snapshotLoaded(
                        group, number: number, block: $0, isLast: isLast, digest: digest, pages: pages)
                }
            } catch {
                self.core.snapshotUnreadable(group, number: number, reason: "\(error)")
            }
        case .tailKept(let group, let index, let failure):
            if let failure {
                self.logger.error(
                    "cannot quarantine truncated writes", metadata: self.about(group, ["reason": "\(failure)"]))
            }
            self.core.tailKept(group, after: index, isDurable: failure == nil)
        case .tailCopied(let name, let failure):
            if let failure {
                self.logger.error(
                    "a copy of quarantined writes cannot be written",
                    metadata: ["file": "\(name)", "reason": "\(failure)"])
            }
            self.core.tailCopied(name, isDurable: failure == nil)
        case .tailLent(let name, let offset, let size, let bytes, let node):
            self.core.tailLent(name, offset: offset, size: size, bytes: bytes, to: node)
        case .repairNeeds(let group, let index, let frame, let offset):
            self.core.snapshotRepairNeeds(group, index: index, frame: frame, offset: offset)
        case .repaired(let group, let index, let bytes):
            self.core.snapshotRepaired(group, index: index, bytes: bytes)
        case .repairFailed(let group, let index, let text):
            self.logger.error("a snapshot could not be rebuilt", metadata: self.about(group, ["reason": "\(text)"]))
            self.core.snapshotRepairFailed(group, index: index)
        case .lent(let group, let index, let offset, let bytes, let member):
            self.core.snapshotLent(group, index: index, offset: offset, bytes: bytes, for: member)
        }
        self.scheduleTurn()
    }

    /// A snapshot comes to count by what the peers say, too.
    func expectSnapshots() {
        if self.core.keptTailsVersion != self.expectedTailsVersion {
            self.expectedTailsVersion = self.core.keptTailsVersion
            self.scrubber.expect(tails: self.core.keptTails)
        }
        let version = self.core.namedSnapshotsVersion
        guard version != self.expectedVersion else { return }
        self.expectedVersion = version
        self.scrubber.expect(self.core.namedSnapshots)
    }
}
