package import Formats
import Glibc
import Platform
package import Replication

/// The file of a disk that went back with a majority of the others, and is accepted again (`Restoration`).
extension DataDirectory {
    package struct CorruptRestoration: Error {}

    private var restorationPath: String { self.path + "/" + Restoration.fileName }

    /// Begins a run that the peers accept. The file comes first: without it the node would vote by its own, older logs.
    package func restored(by restoration: Restoration, after run: Run) throws(DirectoryRefused) -> DataDirectory {
        try self.changed { identity in
            try Files.replace(self.restorationPath, with: restoration.file, directory: self.path)
            identity.supersede(runsThrough: run) { UInt64.random(in: 1...UInt64.max) }
            return nil
        }
    }

    /// Nil if none is under way.
    package func restoration() throws(CorruptRestoration) -> Restoration? {
        guard access(self.restorationPath, F_OK) == 0 else { return nil }
        guard let restoration = (try? Files.read(self.restorationPath)).flatMap(Restoration.init(file:)) else {
            throw CorruptRestoration()
        }
        return restoration
    }

    /// If the removal is lost, the next run finds that all groups have caught up.
    package func endRestoration() { unlink(self.restorationPath) }
}
