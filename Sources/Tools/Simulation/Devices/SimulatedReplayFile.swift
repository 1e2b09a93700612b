import Replication

/// `crashes/replay` as one run sees it and leaves it.
final class SimulatedReplayFile: ReplayRecorder {
    let wasInterrupted: Bool
    private let blank: CrashNote
    private(set) var exists = true
    /// What the run leaves if it is killed now.
    private(set) var note: CrashNote?
    /// A core goes on to the end of the turn in which its process has died.
    private var isFrozen = false

    init(_ blank: CrashNote, wasInterrupted: Bool) {
        self.blank = blank
        self.wasInterrupted = wasInterrupted
    }

    func record(_ command: ReplayedCommand?) {
        guard !self.isFrozen else { return }
        self.note = command.map { command in
            var note = self.blank
            note.cause = .killed
            note.command = (command.group, command.key)
            return note
        }
    }

    func finish() {
        guard !self.isFrozen else { return }
        self.exists = false
        self.note = nil
    }

    func freeze() { self.isFrozen = true }
}
