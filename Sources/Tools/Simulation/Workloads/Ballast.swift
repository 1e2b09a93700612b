import NodeCore
import Replication

/// The table with which the clients of the workload `filling` fill the disks. After the healing they insert until they are
/// refused, delete all its rows, and must then be able to insert again.
final class Ballast: WorldPart {
    enum Stage {
        case filling, deleting, refilling, done
    }

    private static let diskBytes = 12 << 20
    static let rowBytes = 96 << 10

    private(set) var stage = Stage.filling
    /// Nodes that have got a larger disk. A deletion does not shrink the database's file, so a disk can stay too full for
    /// any growth, and its incident then rightly stays open.
    private var enlarged: Set<Int> = []

    /// A transaction that began at this stage has committed.
    func committed(at stage: Stage) {
        guard stage == self.stage else { return }
        switch stage {
        case .deleting: self.stage = .refilling
        case .refilling: self.stage = .done
        case .filling, .done: break
        }
    }

    /// An insertion was refused for lack of room, after the healing.
    func refused() { if self.stage == .filling { self.stage = .deleting } }

    var isUnfinished: Bool { self.stage != .done }

    /// The disks stay nearly full, so their incidents outlast the deletion (`RoomShortage`).
    var timeForRoom: Nanoseconds { self.stage == .done ? .seconds(30) : 0 }

    /// Gives the disk its size, also after it was replaced, and tells the core how much of it is left.
    func measureRoom(of node: SimulatedNode) {
        if self.stage == .done, node.core!.disks.room.isShort(for: .tables) { self.enlarged.insert(node.index) }
        let total = Self.diskBytes * (self.enlarged.contains(node.index) ? 2 : 1)
        node.disk.capacity = total
        guard self.options.bug != .fillsTheMargin else { return }
        node.core!.disks.room = DiskRoom(free: node.disk.freeBytes, total: total, wantedMargin: .max)
    }
}
