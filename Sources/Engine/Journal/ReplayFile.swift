import Formats
import Glibc
import Platform
package import Replication

/// `crashes/replay` exists from a node's start until its replay is over. It may hold the note that the run is to leave if it
/// is killed now. It is never synced, because the kernel keeps what a killed process has written.
package struct ReplayFile: Sendable {
    /// Each record has this length, and so replaces all of the one before.
    static let recordBytes = 512

    let path: String
    let head: String
    /// The file was there when this run began.
    let wasInterrupted: Bool

    /// Only for the calling thread, whose descriptors may be its own.
    /// - Parameter background: runs what must not keep that thread waiting for the disk.
    package func makeRecorder(background: @escaping (@escaping @Sendable () -> Void) -> Void) -> any ReplayRecorder {
        Recorder(self, background: background)
    }

    /// A run that stops in good order is not to blame the command that it has paused.
    package func forgetCommand() {
        if self.wasInterrupted { truncate(self.path, 0) }
    }

    private final class Recorder: ReplayRecorder {
        private let file: ReplayFile
        private let background: (@escaping @Sendable () -> Void) -> Void
        private var descriptor: Int32?

        init(_ file: ReplayFile, background: @escaping (@escaping @Sendable () -> Void) -> Void) {
            self.file = file
            self.background = background
            if file.wasInterrupted { self.descriptor = try? Files.open(file.path, O_WRONLY) }
        }

        deinit { self.closeFile() }

        var wasInterrupted: Bool { self.file.wasInterrupted }

        func record(_ command: ReplayedCommand?) {
            guard let descriptor else { return }
            var record: [UInt8] = []
            if let command {
                let now = WallTime(nanoseconds: realTime())
                record += CrashNote.text(ifKilledIn: command, at: now, head: self.file.head).utf8
            }
            record += repeatElement(UInt8(ascii: " "), count: max(0, ReplayFile.recordBytes - record.count))
            guard pwrite(descriptor, record, record.count, 0) != record.count else { return }
            // The record that is left would blame the wrong command.
            ftruncate(descriptor, 0)
            self.closeFile()
        }

        func finish() {
            self.closeFile()
            self.background { [path = self.file.path] in unlink(path) }
        }

        private func closeFile() {
            if let descriptor { close(descriptor) }
            self.descriptor = nil
        }
    }
}
