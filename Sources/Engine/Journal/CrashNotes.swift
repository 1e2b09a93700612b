import CKintsugi
import Formats
import Glibc
import Platform
package import Replication

/// The folder of crash notes in a data directory. Notes are not synced: without one, a replica only proves less.
package struct CrashNotes {
    static let folder = "crashes"
    /// A node keeps this many crash notes. The oldest are forgotten.
    private static let maxNotes = 64

    package static let advice =
        "send the note to Kintsugi's maintainers, privately if a client can cause the crash (SECURITY.md); it has no keys or values"

    private let path: String

    package init(in directory: String) { self.path = directory + "/" + Self.folder }

    /// Oldest first.
    private var names: [String] {
        Files.list(self.path).filter { $0.hasPrefix("run-") }.sorted { ($0.count, $0) < ($1.count, $1) }
    }

    /// Those that are whole, oldest first.
    package func read() -> [CrashNote] {
        self.names.suffix(Self.maxNotes).compactMap { name in
            try? CrashNote(Files.read("\(self.path)/\(name)", limit: kintsugi_note_bytes), at: "\(Self.folder)/\(name)")
        }
    }

    /// Marks this run's replay as unfinished. If the run before was killed in a command that it had recorded, that record
    /// becomes its note.
    package func beginReplay(of run: RunMark, build: String) -> ReplayFile {
        let path = self.path + "/replay"
        let record = try? Files.read(path, limit: ReplayFile.recordBytes)
        if let record, let note = try? CrashNote(record, at: path) {
            let name = "run-\(note.run.run).txt"
            // The signal handler's note says more.
            if !self.names.contains(name) { rename(path, "\(self.path)/\(name)") }
        }
        if let file = try? Files.open(path, O_WRONLY | O_CREAT | O_TRUNC) { close(file) }
        return ReplayFile(path: path, head: CrashNote.head(build: build, run: run), wasInterrupted: record != nil)
    }

    /// Has this process leave a note if it crashes. The room for it is taken now, as the disk may be full by then.
    package func record(_ run: RunMark, build: String, allowsTraps: Bool) {
        for name in self.names.dropLast(Self.maxNotes) { unlink("\(self.path)/\(name)") }
        let reserved = self.path + "/next"
        try? Files.makeDirectory(self.path)
        if let file = try? Files.open(reserved, O_WRONLY | O_CREAT) {
            posix_fallocate(file, 0, kintsugi_note_bytes)
            close(file)
        }
        let head = CrashNote.head(build: build, run: run)
        kintsugi_record_crashes(reserved, "\(self.path)/run-\(run.run).txt", head, allowsTraps)
    }
}
