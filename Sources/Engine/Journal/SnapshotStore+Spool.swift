import Formats
import Glibc
import PageStore
import Platform
import Replication

/// The spools of the copies that this node is making (`SpoolFormat`). On the store's thread.
extension SnapshotStore {
    private func spoolPath(of group: GroupID) -> String { self.directory + "/" + SpoolFormat.name(group) }

    func spool(_ bytes: [UInt8], at offset: Int, of group: GroupID, number: UInt64) {
        let path = self.spoolPath(of: group)
        var failure: String?
        do {
            let fd = try Files.create(path, truncates: offset == 0)
            defer { Glibc.close(fd) }
            try Files.write(fd, bytes, at: offset, path: path)
            // Unwritten pages would pile up, and a sync of the journal could come to wait for them all.
            for stretch in offset / Self.stretch..<(offset + bytes.count) / Self.stretch {
                try Files.writeBack(fd, from: stretch * Self.stretch, count: Self.stretch, path: path)
            }
        } catch {
            failure = "\(error)"
        }
        self.completion(.spooled(group, number: number, failure: failure))
    }

    func unspool(_ count: Int, at offset: Int, of group: GroupID, number: UInt64) {
        let path = self.spoolPath(of: group)
        var bytes: [UInt8]?
        if let fd = try? Files.open(path, O_RDONLY) {
            bytes = try? Files.read(fd, at: offset, count: count, path: path)
            Glibc.close(fd)
        }
        self.completion(.unspooled(group, number: number, bytes: bytes?.count == count ? bytes : nil))
    }

    func dropSpool(of group: GroupID) { unlink(self.spoolPath(of: group)) }
}
