import Platform
package import Replication
import Synchronization

/// Measures a node's `DiskRoom`, on any thread. All that the node stores asks the same gauge.
package final class DiskGauge: Sendable {
    private let wantedMargin: Int
    private let takenByLog = Atomic(0)

    package init(wantedMargin: Int) { self.wantedMargin = wantedMargin }

    /// Of the disk that has this path. It can wait for that disk.
    package func room(around path: String) -> DiskRoom {
        guard let space = Files.space(around: path), space.total > 0 else { return .unlimited }
        return DiskRoom(
            free: space.free, total: space.total, wantedMargin: self.wantedMargin,
            takenByLog: self.takenByLog.load(ordering: .relaxed))
    }

    /// Notes what the journal has beyond the segment that it began with.
    package func measureJournal(in directory: String, segmentBytes: Int) {
        guard let names = try? Files.names(in: directory) else { return }
        let segments = names.count { SegmentFiles.number(of: $0) != nil }
        self.takenByLog.store(max(0, segments - 1) * segmentBytes, ordering: .relaxed)
    }
}
