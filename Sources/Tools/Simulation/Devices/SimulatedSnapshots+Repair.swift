import Formats
import NodeCore
import PageStore
import Replication

/// Rebuilding of files that are bad in places: what `SnapshotStore` does, on a simulated disk.
extension SimulatedSnapshots {
    struct Repairing {
        var group: GroupID
        var repair: SnapshotRepair
        var name: String
        var file: SimulatedDisk.File
        var pages: PageGathering?
    }

    mutating func performRepair(_ action: SnapshotRequest) -> SnapshotResult? {
        switch action {
        case .repair(let group, let mark, let usesOld):
            self.dropRepair(group)
            let name = Self.name(group, mark.index) + ".repair.part"
            self.repairing.append(
                Repairing(
                    group: group, repair: SnapshotRepair(mark, usesOld: usesOld), name: name,
                    file: self.disk.create(name)))
            return self.advanceRepair(self.repairing.count - 1)
        case .lent(let group, let index, let offset, let bytes):
            guard
                let at = self.repairing.firstIndex(where: { $0.group == group && $0.repair.mark.index == index })
            else { return nil }
            return self.advanceRepair(at, with: bytes, at: offset)
        case .abandonRepair(let group):
            self.dropRepair(group)
            return nil
        case .lend(let group, let index, let offset, let member):
            return .lent(group, index, offset: offset, bytes: self.piece(group, index, at: offset).bytes, for: member)
        case .begin, .block, .pages, .finish, .abandon, .read, .stage, .abandonStaging, .load, .setAside, .drop,
            .keepTail, .keepCopy, .copyTail, .lendTail, .dropTail, .spool, .unspool, .dropSpool:
            fatalError("no work of a repair")
        }
    }

    private mutating func advanceRepair(_ at: Int, with bytes: [UInt8] = [], at offset: UInt64 = 0) -> SnapshotResult? {
        let (group, index) = (self.repairing[at].group, self.repairing[at].repair.mark.index)
        do {
            guard self.disk.condition == .well else { throw SimulatedPageDirectory.Refused() }
            if let (frame, offset) = try self.take(bytes, at: offset, into: at) {
                return .repairNeeds(group, index, frame: frame, offset: offset)
            }
            try self.repairing[at].pages?.finish()
            let done = self.repairing.remove(at: at)
            return .repaired(group, index, bytes: done.repair.repaired + (done.pages?.written ?? 0))
        } catch {
            self.dropRepair(group)
            return .repairFailed(group, index, Self.refusal)
        }
    }

    /// - Returns: what is needed next; nil: nothing.
    private mutating func take(_ bytes: [UInt8], at offset: UInt64, into at: Int) throws -> (
        frame: UInt64, offset: UInt64
    )? {
        if let pages = self.repairing[at].pages {
            try pages.take(bytes, at: offset)
            return pages.wanted.map { ($0, $0) }
        }
        self.repairing[at].repair.add(bytes, at: offset)
        let (group, index, file) = (
            self.repairing[at].group, self.repairing[at].repair.mark.index, self.repairing[at].file
        )
        let old = self.disk.file(Self.name(group, index))?.bytes ?? []
        while true {
            let step = self.repairing[at].repair.next { offset, count in
                offset < old.count ? Array(old[offset..<min(old.count, offset + count)]) : []
            }
            switch step {
            case .append(let bytes): self.disk.write(file, bytes, at: file.bytes.count)
            case .need(let frame, let offset): return (frame, offset)
            case .whole:
                self.publish(file, self.repairing[at].name, group, index)
                guard self.repairing[at].repair.namesPages, let list = Self.contents(of: file.bytes)?.list else {
                    return nil
                }
                let pages = try PageGathering(
                    list, at: index, after: file.bytes.count, isOwn: true, on: self.shelves.shelf(of: group))
                self.repairing[at].pages = pages
                return pages.wanted.map { ($0, $0) }
            }
        }
    }

    private mutating func dropRepair(_ group: GroupID) {
        for file in self.repairing where file.group == group { self.disk.remove(file.name) }
        self.repairing.removeAll { $0.group == group }
    }
}
