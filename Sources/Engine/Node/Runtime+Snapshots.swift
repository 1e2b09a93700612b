import Formats
import Journal
import Logging
import NIOCore
import NodeCore
import PageStore
import Replication

extension Runtime {
    func perform(_ request: SnapshotRequest) {
        guard case .read(_, _, _, _, let delay, _) = request, delay > 0 else { return self.snapshots.submit(request) }
        self.loop.scheduleTask(in: .nanoseconds(Int64(delay))) { [snapshots] in snapshots.submit(request) }
    }

    /// On the core loop: what the snapshot thread has done.
    func snapshotDone(_ result: SnapshotResult) {
        self.begin()
        if case .loaded(let group, _, let number, _, isLast: false, _, _, _) = result {
            self.snapshots.loadMore(group, number: number)
        }
        self.logFailure(of: result)
        self.core.snapshotCompleted(result)
        self.scheduleTurn()
    }

    private func logFailure(of result: SnapshotResult) {
        switch result {
        case .failed(let group, _, let text):
            self.logger.error("a snapshot could not be written", metadata: self.about(group, ["reason": "\(text)"]))
        case .notStaged(let group, _, let text):
            self.logger.error("cannot receive a snapshot", metadata: self.about(group, ["reason": "\(text)"]))
        case .tailKept(let group, _, let failure?):
            self.logger.error(
                "cannot quarantine truncated writes", metadata: self.about(group, ["reason": "\(failure)"]))
        case .tailCopied(let name, let failure?):
            self.logger.error(
                "a copy of quarantined writes cannot be written",
                metadata: ["file": "\(name)", "reason": "\(failure)"])
        case .repairFailed(let group, _, let text):
            self.logger.error("a snapshot could not be rebuilt", metadata: self.about(group, ["reason": "\(text)"]))
        case .spooled(let group, _, let text?):
            self.logger.error("cannot spool the log", metadata: self.about(group, ["reason": "\(text)"]))
        case .blockWritten, .durable, .read, .staged, .loaded, .tailKept, .tailCopied, .tailLent, .repairNeeds,
            .repaired, .lent, .spooled, .unspooled:
            break
        }
    }

    /// A snapshot comes to count by what the peers say, too.
    func expectSnapshots() {
        if self.core.tails.keptTailsVersion != self.expectedTailsVersion {
            self.expectedTailsVersion = self.core.tails.keptTailsVersion
            self.scrubber.expect(tails: self.core.tails.keptTails)
        }
        let version = self.core.state.checkpoints.namedSnapshotsVersion
        guard version != self.expectedVersion else { return }
        self.expectedVersion = version
        self.scrubber.expect(self.core.state.checkpoints.namedSnapshots)
    }
}
