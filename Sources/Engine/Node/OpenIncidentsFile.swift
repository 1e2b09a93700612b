import Formats
import Glibc
import NodeCore
import Platform
import Replication

/// The file of open incidents (`OpenIncidents`), in two copies that are written in turn: whatever becomes of a writing, the
/// one before it is there. Each is written over what it held, so that the sync of one does not become a change of the file
/// system, which the journal's syncs would wait for. A thread of its own writes it, as nothing else waits for it and it waits
/// for nothing else.
enum OpenIncidentsFile {
    /// Writes over the older copy, durably.
    static func writer(directory: String, completion: @escaping @Sendable (UInt64, FileError?) -> Void) -> LatestWriter
    {
        LatestWriter(
            name: "incidents",
            write: { bytes, number throws(FileError) in
                try Self.write(bytes, to: Self.path(directory, number), in: directory)
            }, completion: completion)
    }

    private static func path(_ directory: String, _ number: UInt64) -> String {
        directory + "/" + NodeFile.incidents(number).rawValue
    }

    /// The later of the copies that can be read; empty where none can: then what earlier runs had not told is lost. One that
    /// cannot is written anew, rather than when its turn comes: until then there would be but one.
    static func read(directory: String) -> OpenIncidents {
        var copies: [OpenIncidents] = []
        var bad: [String] = []
        for number: UInt64 in 0...1 {
            let path = Self.path(directory, number)
            guard access(path, F_OK) == 0 else { continue }
            if let copy = (try? Files.read(path)).flatMap({ OpenIncidents(file: $0) }) {
                copies.append(copy)
            } else {
                bad.append(path)
            }
        }
        let newest = copies.max { $0.number < $1.number } ?? OpenIncidents()
        // A disk that does not take it is found out about elsewhere.
        for path in bad { try? Files.replace(path, with: newest.file, directory: directory) }
        return newest
    }

    private static func write(_ bytes: [UInt8], to path: String, in directory: String) throws(FileError) {
        guard access(path, F_OK) == 0 else {
            return try Files.replace(path, with: bytes, directory: directory)
        }
        let fd = try Files.open(path, O_WRONLY)
        defer { Glibc.close(fd) }
        try Files.write(fd, bytes, at: 0, path: path)
        try Files.sync(fd, path: path)
    }
}
