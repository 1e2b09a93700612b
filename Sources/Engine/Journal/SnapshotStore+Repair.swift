import Formats
import Glibc
import PageStore
import Platform
import Replication

/// Rebuilding of snapshot files that are bad in places, and bytes for peers that do so. On the store's thread.
extension SnapshotStore {
    /// A file on its way to replace a bad one.
    struct Repairing {
        var group: GroupID
        var repair: SnapshotRepair
        var path: String
        var fd: Int32
        /// The bad file; -1 where there is none, or none that can be opened.
        var old: Int32
        /// Once the file is whole.
        var pages: PageGathering?

        var index: LogIndex { self.repair.mark.index }

        func close() {
            Glibc.close(self.fd)
            if self.old >= 0 { Glibc.close(self.old) }
        }
    }

    func beginRepair(
        _ group: GroupID, _ mark: SnapshotMark, usesOld: Bool, _ repairing: inout [Repairing], _ shelves: PageShelves
    ) {
        Self.dropRepair(group, &repairing)
        let old = self.path(group, mark.index)
        // Beside a checkpoint or a transfer of the same index, which write to a `.part` of their own.
        let path = old + ".repair.part"
        do {
            let fd = try Files.create(path)
            repairing.append(
                Repairing(
                    group: group, repair: SnapshotRepair(mark, usesOld: usesOld), path: path, fd: fd,
                    old: usesOld ? (try? Files.open(old, O_RDONLY)) ?? -1 : -1))
            self.advanceRepair(repairing.count - 1, &repairing, shelves)
        } catch {
            self.completion(.repairFailed(group, mark.index, "\(error)"))
        }
    }

    func continueRepair(
        _ group: GroupID, _ index: LogIndex, _ offset: UInt64, _ bytes: [UInt8], _ repairing: inout [Repairing],
        _ shelves: PageShelves
    ) {
        guard let at = repairing.firstIndex(where: { $0.group == group && $0.index == index }) else { return }
        self.advanceRepair(at, with: bytes, at: offset, &repairing, shelves)
    }

    private func advanceRepair(
        _ at: Int, with bytes: [UInt8] = [], at offset: UInt64 = 0, _ repairing: inout [Repairing],
        _ shelves: PageShelves
    ) {
        let (group, index) = (repairing[at].group, repairing[at].index)
        let done: SnapshotResult
        do {
            if let (frame, offset) = try self.take(bytes, at: offset, into: &repairing[at], shelves) {
                return self.completion(.repairNeeds(group, index, frame: frame, offset: offset))
            }
            try repairing[at].pages?.finish()
            done = .repaired(group, index, bytes: repairing[at].repair.repaired + (repairing[at].pages?.written ?? 0))
        } catch {
            done = .repairFailed(group, index, "\(error)")
        }
        Self.dropRepair(group, &repairing)
        self.completion(done)
    }

    /// First the file, then the pages that it names.
    /// - Returns: what is needed next; nil: nothing.
    private func take(
        _ bytes: [UInt8], at offset: UInt64, into file: inout Repairing, _ shelves: PageShelves
    ) throws -> (frame: UInt64, offset: UInt64)? {
        if let pages = file.pages {
            try pages.take(bytes, at: offset)
            return pages.wanted.map { ($0, $0) }
        }
        file.repair.add(bytes, at: offset)
        let (old, path) = (file.old, file.path)
        while true {
            let end = file.repair.offset
            let step = file.repair.next { offset, count in
                // A place that the disk cannot read is as bad as one with wrong bytes.
                old < 0 ? [] : (try? Files.read(old, at: offset, count: count, path: path)) ?? []
            }
            switch step {
            case .append(let bytes): try Files.write(file.fd, bytes, at: end, path: path)
            case .need(let frame, let offset): return (frame, offset)
            case .whole:
                try Files.sync(file.fd, path: path)
                try Files.rename(path, self.path(file.group, file.index), directory: self.directory)
                guard file.repair.namesPages else { return nil }
                let list = try SnapshotFile.pageList(of: self.path(file.group, file.index))
                file.pages = try PageGathering(
                    list, at: file.index, after: end, isOwn: true, on: shelves.shelf(of: file.group))
                return file.pages!.wanted.map { ($0, $0) }
            }
        }
    }

    static func dropRepair(_ group: GroupID, _ repairing: inout [Repairing]) {
        repairing.removeAll { file in
            guard file.group == group else { return false }
            file.close()
            unlink(file.path)
            return true
        }
    }

    /// What is lent is checked by whoever asked: its frames have checksums.
    func lend(_ group: GroupID, _ index: LogIndex, _ offset: UInt64, _ member: MemberID, _ shelves: PageShelves) {
        let bytes = try? self.piece(group, index, at: offset, shelves).bytes
        self.completion(.lent(group, index, offset: offset, bytes: bytes, for: member))
    }
}
