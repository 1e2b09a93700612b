import NodeCore
import Replication

/// What one replica had the chance to keep for the archive: the entries since it last began from a snapshot. It does so
/// when it starts or receives one.
struct KeptLog {
    let life: Int
    /// It has had every later entry.
    private(set) var floor: LogIndex
    /// The least that its limit has been when it dropped entries.
    private(set) var maxLogBytes = Int.max
    /// Its disk is sick, so it forgets the entries that it has applied.
    var isDetached = false
    private var last: ReplicaInspection
    private var lastShare = 0

    init(_ view: ReplicaInspection, life: Int) {
        self.life = life
        self.floor = view.base
        self.last = view
    }

    /// After each turn.
    mutating func note(_ view: ReplicaInspection, share: Int) {
        if !view.hasState || view.stateVersion != self.last.stateVersion || view.base > self.last.applied {
            self.floor = view.base
        }
        if view.firstHole != nil || self.isDetached { self.floor = view.last }
        if view.base > self.last.base { self.maxLogBytes = min(self.maxLogBytes, self.lastShare) }
        self.last = view
        self.lastShare = share
    }
}
