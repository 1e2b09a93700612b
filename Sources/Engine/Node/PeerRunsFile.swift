import Formats
import Glibc
import Logging
import Platform

/// The file `peer.runs`, in two copies: what this node remembers of the others' runs. A thread of its own writes it, as a
/// node waits for it before its first vote, and no snapshot's work may stand before that.
enum PeerRunsFile {
    /// Replaces both copies, durably, one after the other.
    static func writer(directory: String, completion: @escaping @Sendable (UInt64, FileError?) -> Void) -> LatestWriter
    {
        LatestWriter(
            name: "peer.runs",
            write: { bytes, _ throws(FileError) in
                for path in Self.copies(directory) { try Files.replace(path, with: bytes, directory: directory) }
            }, completion: completion)
    }

    private static func copies(_ directory: String) -> [String] { ["a", "b"].map { directory + "/peer.runs." + $0 } }

    /// What the copies hold, both where both can be read. A new node has none. Where neither can be read that is not taken
    /// for a new node: the memory is empty and known to be incomplete, so that nobody counts on it before this node has
    /// heard from enough others; and so it is where there is none and should be one.
    static func read(directory: String, logger: Logger) -> PeerRuns {
        let there = Self.copies(directory).filter { access($0, F_OK) == 0 }
        let (found, failures) = PeerRuns.read(copies: there.map { (try? Files.read($0)) ?? [] })
        for (copy, reason) in failures {
            logger.error(
                found == nil
                    ? "cannot read the record of the peers' runs; asking the peers before voting"
                    : "cannot read one copy of the record of the peers' runs; using the other",
                metadata: ["file": "\(there[copy])", "reason": "\(reason)"])
        }
        return found ?? PeerRuns()
    }
}
