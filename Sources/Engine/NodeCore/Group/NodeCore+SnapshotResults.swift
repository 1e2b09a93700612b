package import PageStore

extension NodeCore {
    /// Takes the answer to one of `effects.snapshots`.
    package func snapshotCompleted(_ result: SnapshotResult) {
        switch result {
        case .blockWritten(let group):
            self.state.checkpoints.snapshotBlockWritten(group)
        case .durable(let group, let index, let digest, let pages):
            self.state.judge.snapshotDurable(group, index: index, digest: digest, pages: pages)
        case .failed(let group, let index, _):
            self.state.checkpoints.snapshotFailed(group, index: index)
        case .read(let group, let index, let offset, let size, let bytes, let member):
            self.state.sender.snapshotRead(group, index: index, offset: offset, size: size, bytes: bytes, for: member)
        case .staged(let group, let index, let next, let isWhole, let isDamaged):
            self.state.receiver.snapshotStaged(
                group, index: index, nextOffset: next, isWhole: isWhole, isDamaged: isDamaged)
        case .notStaged(let group, let index, _):
            self.state.receiver.snapshotNotStaged(group, index: index)
        case .loaded(let group, _, let number, let block, let isLast, let digest, let pages, let failure):
            if let failure {
                self.state.healer.snapshotUnreadable(group, number: number, reason: failure)
                break
            }
            do {
                try block.withUnsafeBytes {
                    try self.state.receiver.snapshotLoaded(
                        group, number: number, block: $0, isLast: isLast, digest: digest, pages: pages)
                }
            } catch {
                // A file whose checksums are right can still hold a state that does not parse. It is healed like a
                // damaged one.
                self.state.healer.snapshotUnreadable(group, number: number, reason: "\(error)")
            }
        case .tailKept(let group, let index, let failure):
            // The same result answers the writing of a whole copy that was given up, and that of a cut-off tail.
            if self.visits.copySetAside(group, isDurable: failure == nil) { return self.table.reviewCopies() }
            self.state.rewinder.tailKept(group, after: index, isDurable: failure == nil)
        case .tailCopied(let name, let failure):
            self.tails.tailCopied(name, skipped: self.containment?.takeFile(named: name), isDurable: failure == nil)
        case .tailLent(let name, let offset, let size, let bytes, let node):
            self.tails.tailLent(name, offset: offset, size: size, bytes: bytes, to: node)
        case .repairNeeds(let group, let index, let frame, let offset):
            self.state.healer.snapshotRepairNeeds(group, index: index, frame: frame, offset: offset)
        case .repaired(let group, let index, let bytes):
            self.state.healer.snapshotRepaired(group, index: index, bytes: bytes)
        case .repairFailed(let group, let index, _):
            self.state.healer.snapshotRepairFailed(group, index: index)
        case .lent(let group, let index, let offset, let bytes, let member):
            self.state.sender.snapshotLent(group, index: index, offset: offset, bytes: bytes, for: member)
        case .spooled(let group, let number, let failure):
            self.state.fetcher.spoolWritten(group, number: number, hasFailed: failure != nil)
        case .unspooled(let group, let number, let bytes):
            self.state.fetcher.spoolRead(group, number: number, bytes: bytes)
        }
    }
}
