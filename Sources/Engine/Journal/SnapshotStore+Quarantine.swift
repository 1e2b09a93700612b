import Formats
import Glibc
import PageStore
import Platform
import Replication

/// The files of `quarantine/`: entries that a change of primary cut off.
extension SnapshotStore {
    private var quarantine: String { self.directory + "/../quarantine" }

    /// All of them; one that cannot be read is empty. To be called before the store has work, or as `perform`'s.
    package func tails() -> [(name: String, bytes: [UInt8])] {
        Files.list(self.quarantine).filter(Quarantine.isName).map { ($0, self.readTail($0)) }
    }

    /// Empty if it cannot be read. To be called as `perform`'s work.
    package func readTail(_ name: String) -> [UInt8] { (try? Files.read(self.quarantine + "/" + name)) ?? [] }

    func dropTail(_ name: String) { unlink(self.quarantine + "/" + name) }

    func lendTail(_ name: String, offset: UInt64, to node: NodeID) {
        let file = try? DirectReader(self.quarantine + "/" + name) { _ in }
        let (size, start) = (file?.size ?? 0, Int(clamping: offset))
        let bytes =
            start < size ? try? file?.read(at: start, count: min(size - start, TailTransfer.pieceBytes)) : nil
        self.completion(
            .tailLent(
                name: name, offset: offset, size: bytes == nil ? 0 : UInt64(size), bytes: bytes ?? [], to: node))
    }

    /// Makes `NAME.snapshot` and `NAME.log`. A node never reads or removes them.
    ///
    /// - Returns: why they are not durable; nil if they are.
    func keepCopy(_ group: GroupID, _ index: LogIndex, _ name: String, _ entries: [UInt8]) -> String? {
        // First, as it makes the directory.
        if let failure = self.writeTail(name + ".log", entries) { return failure }
        let path = "\(self.quarantine)/\(name).snapshot"
        // An earlier attempt may have made the link, and a snapshot that is gone cannot be kept.
        if index > 0, link(self.path(group, index), path) != 0, errno != EEXIST, errno != ENOENT {
            return "\(FileError(call: "link", path: path, code: errno))"
        }
        do { try Files.syncDirectory(self.quarantine) } catch { return "\(error)" }
        return nil
    }

    /// - Returns: why the file is not durable; nil if it is.
    func writeTail(_ name: String, _ bytes: [UInt8]) -> String? {
        let path = self.quarantine + "/" + name
        do {
            try Files.makeDirectory(self.directory)
            let fd = try Files.create(path + ".part")
            defer { Glibc.close(fd) }
            try Files.write(fd, bytes, at: 0, path: path)
            try Files.sync(fd, path: path)
            try Files.rename(path + ".part", path, directory: self.quarantine)
            return nil
        } catch {
            return "\(error)"
        }
    }
}
