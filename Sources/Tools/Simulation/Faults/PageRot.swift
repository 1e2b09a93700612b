import Formats
import PageStore
import Replication

/// Rot of a database's pages at rest, and of the files that tell which they are and where. Bound: a minority of the nodes is damaged.
final class PageRot: WorldPart {
    func inject(of group: GroupID, _ draw: inout Random) {
        let node = self.anyNode(&draw)
        let (kind, place, length) = (draw.below(10), draw.next(), draw.below(5 * 4096))
        let index = self.faults.snapshotRot.namedSnapshot(of: group, on: node.index)
        let name =
            SimulatedPageDirectory.path
            + (kind == 0
                ? SnapshotFormat.name(group, index)
                : kind <= 2 ? PageList.slotsName(group, index) : PageList.heapName(group))
        guard let file = node.disk.file(name), !file.bytes.isEmpty, self.faults.bound.isMinorityDamaged(with: node)
        else { return }
        self.world.counts.snapshotsRotten += 1
        self.note(.snapshotRot, node, group.rawValue, index)
        node.hasPageRot = true
        let at = Int(place % UInt64(file.bytes.count))
        switch kind {
        case 2, 3:
            node.disk.remove(name)
            node.disk.syncDirectory()
        case 4: node.disk.rot(file) { $0.removeSubrange(at...) }
        case 5, 6:
            node.disk.rot(file) { bytes in for at in bytes.indices[at...].prefix(Int(length)) { bytes[at] = 0x55 } }
        default: node.disk.rot(file) { $0[at] ^= 1 << UInt8(length & 7) }
        }
    }

    /// Those of a snapshot, as a scrubber finds them. Nil where its files do not tell.
    func badPages(of group: GroupID, at index: LogIndex, on node: SimulatedNode) -> [PagePlace]? {
        let directory = SimulatedPageDirectory(disk: node.disk, skipsSyncs: false)
        guard let found = directory.read(SnapshotFormat.name(group, index)).flatMap(SimulatedSnapshots.contents) else {
            return nil
        }
        guard !found.list.isEmpty else { return [] }
        guard let slots = directory.read(PageList.slotsName(group, index)).flatMap(found.list.slots),
            let heap = directory.read(PageList.heapName(group))
        else { return nil }
        return found.list.badPages(at: slots) { Array(heap.dropFirst($0).prefix($1)) }
    }

    /// Some snapshot on its disk still has what rotted. O(bytes of them).
    func hasPageRot(_ node: SimulatedNode) -> Bool {
        guard node.hasPageRot, let group = self.world.database?.group else { return false }
        return self.faults.snapshotRot.snapshots(of: group, on: node).contains {
            self.badPages(of: group, at: $0, on: node) != []
        }
    }
}
