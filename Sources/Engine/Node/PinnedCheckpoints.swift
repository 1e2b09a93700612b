import Glibc
import Journal
import NIOCore
import NodeCore
package import Replication

package enum PinnedCheckpoint {
    case underWay
    /// A second name of its file, which the taker deletes.
    case ready(path: String)
}

/// The checkpoints that have the caches' states at a backup's moment, until the backup takes them. Only on the core loop.
struct PinnedCheckpoints {
    private struct Moment {
        let token: UInt64
        var keptUntil: Instant
        var checkpoints: [GroupID: PinnedCheckpoint]
    }

    /// Longer than a backup waits for one space.
    static let lease = Nanoseconds.seconds(900)
    /// A node keeps the checkpoints of this many backups, and none on a nearly full disk. The caches of further backups
    /// are saved as of another moment.
    private static let maxMoments = 4

    /// Oldest first.
    private var moments: [Moment] = []
    /// The paths that are to be deleted.
    private var garbage: [String] = []

    mutating func expect(_ groups: [GroupID], for token: UInt64, now: Instant) {
        self.forget(token)
        if self.moments.count == Self.maxMoments { self.forget(self.moments[0].token) }
        let checkpoints = Dictionary(groups.map { ($0, PinnedCheckpoint.underWay) }) { first, _ in first }
        self.moments.append(Moment(token: token, keptUntil: now + Self.lease, checkpoints: checkpoints))
    }

    /// - Parameter path: nil if the checkpoint is lost.
    mutating func settle(_ group: GroupID, for token: UInt64, at path: String?) {
        guard let at = self.place(of: token), case .underWay = self.moments[at].checkpoints[group] else {
            if let path { self.garbage.append(path) }
            return
        }
        self.moments[at].checkpoints[group] = path.map { .ready(path: $0) }
    }

    /// Nil if there is none. One that is ready is given out once.
    mutating func take(_ group: GroupID, for token: UInt64) -> PinnedCheckpoint? {
        guard let at = self.place(of: token), let checkpoint = self.moments[at].checkpoints[group] else { return nil }
        if case .ready = checkpoint { self.moments[at].checkpoints[group] = nil }
        return checkpoint
    }

    mutating func keep(_ token: UInt64, now: Instant) {
        if let at = self.place(of: token) { self.moments[at].keptUntil = now + Self.lease }
    }

    mutating func forget(_ token: UInt64) {
        guard let at = self.place(of: token) else { return }
        for case .ready(let path) in self.moments.remove(at: at).checkpoints.values { self.garbage.append(path) }
    }

    /// Returns the paths to delete.
    ///
    /// - Parameter needsRoom: the disk is nearly full, so none is kept.
    mutating func sweep(now: Instant, needsRoom: Bool) -> [String] {
        for moment in self.moments where needsRoom || moment.keptUntil <= now { self.forget(moment.token) }
        defer { self.garbage = [] }
        return self.garbage
    }

    private func place(of token: UInt64) -> Int? { self.moments.firstIndex { $0.token == token } }
}

extension Runtime {
    /// Gives each checkpoint a second name as soon as it counts, which is before a later one can replace it.
    func keepCheckpoints(_ pins: [WriteHolds.Pin], for token: UInt64) {
        guard !pins.isEmpty else { return }
        self.pinned.expect(pins.map(\.group), for: token, now: Clock.now)
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        for pin in pins {
            let group = pin.group
            self.when({ self.core.desk.holds.state(of: pin) != .underWay }, atMost: PinnedCheckpoints.lease) { _ in
                guard self.core.desk.holds.state(of: pin) == .ready else {
                    return self.pinned.settle(group, for: token, at: nil)
                }
                let name = "pin-\(token)-\(group.rawValue)"
                self.snapshots.keep(group, index: pin.position.index, as: name) { [loop = self.loop] path in
                    loop.execute { bound.value.pinned.settle(group, for: token, at: path) }
                }
            }
        }
    }

    /// Once a second, and when a backup has ended.
    func sweepPinnedCheckpoints() {
        for path in self.pinned.sweep(now: Clock.now, needsRoom: self.core.disks.room.isShort(for: .contents)) {
            self.snapshots.perform { unlink(path) }
        }
    }
}

extension ServiceHost {
    /// Nil if this node has no checkpoint of that backup's moment.
    package func takeCheckpoint(of space: GroupID, pinnedFor token: UInt64) -> PinnedCheckpoint? {
        self.node.pinned.take(space, for: token)
    }
}
