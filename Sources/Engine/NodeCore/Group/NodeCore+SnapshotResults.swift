package import PageStore

extension NodeCore {
    /// Takes the answer to one of `effects.snapshots`.
    package func snapshotCompleted(_ result: SnapshotResult) {
        switch result {
        case .blockWritten(let group):
            self.snapshotBlockWritten(group)
        case .durable(let group, let index, let digest, let pages):
            self.snapshotDurable(group, index: index, digest: digest, pages: pages)
        case .failed(let group, let index, _):
            self.snapshotFailed(group, index: index)
        case .read(let group, let index, let offset, let size, let bytes, let member):
            self.snapshotRead(group, index: index, offset: offset, size: size, bytes: bytes, for: member)
        case .staged(let group, let index, let next, let isWhole, let isDamaged):
            self.snapshotStaged(group, index: index, nextOffset: next, isWhole: isWhole, isDamaged: isDamaged)
        case .notStaged(let group, let index, _):
            self.snapshotNotStaged(group, index: index)
        case .loaded(let group, _, let number, let block, let isLast, let digest, let pages, let failure):
            if let failure {
                self.snapshotUnreadable(group, number: number, reason: failure)
                break
            }
            do {
                try block.withUnsafeBytes {
                    try self.snapshotLoaded(
                        group, number: number, block: $0, isLast: isLast, digest: digest, pages: pages)
                }
            } catch {
                self.snapshotUnreadable(group, number: number, reason: "\(error)")
            }
        case .tailKept(let group, let index, let failure):
            self.tailKept(group, after: index, isDurable: failure == nil)
        case .tailCopied(let name, let failure):
            self.tailCopied(name, isDurable: failure == nil)
        case .tailLent(let name, let offset, let size, let bytes, let node):
            self.tailLent(name, offset: offset, size: size, bytes: bytes, to: node)
        case .repairNeeds(let group, let index, let frame, let offset):
            self.snapshotRepairNeeds(group, index: index, frame: frame, offset: offset)
        case .repaired(let group, let index, let bytes):
            self.snapshotRepaired(group, index: index, bytes: bytes)
        case .repairFailed(let group, let index, _):
            self.snapshotRepairFailed(group, index: index)
        case .lent(let group, let index, let offset, let bytes, let member):
            self.snapshotLent(group, index: index, offset: offset, bytes: bytes, for: member)
        }
    }
}
