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
        node.disk.capacity = Self.diskBytes
        guard self.options.bug != .fillsTheMargin else { return }
        node.core!.disks.room = DiskRoom(free: node.disk.freeBytes, total: Self.diskBytes, wantedMargin: .max)
    }
}
