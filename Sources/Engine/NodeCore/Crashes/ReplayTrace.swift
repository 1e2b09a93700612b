import Replication

/// Finds the command at which the kernel kills a node, although no signal handler runs
/// (docs/decisions/0077-lack-of-memory.md).
///
/// Such a command kills the node again when it is replayed. So a run whose predecessor did not finish its replay records each
/// command that it replays. Other runs record nothing, because a record is slow, and may wait for the disk.
final class ReplayTrace {
    private let recorder: any ReplayRecorder
    /// Commands that have begun and not ended, the latest last. A long one pauses while other groups run theirs.
    private var unfinished: [ReplayedCommand] = []
    private(set) var isFinished = false

    init(_ recorder: any ReplayRecorder) { self.recorder = recorder }

    var isRecording: Bool { !self.isFinished && self.recorder.wasInterrupted }

    /// Records that a command begins, or that a paused one continues.
    func begin(_ command: ReplayedCommand) {
        // The record names this group's command already, so the slow write is saved.
        guard self.unfinished.last?.group != command.group else { return }
        self.unfinished.removeAll { $0.group == command.group }
        self.unfinished.append(command)
        self.recorder.record(command)
    }

    func end(in group: GroupID) {
        guard let at = self.unfinished.firstIndex(where: { $0.group == group }) else { return }
        self.unfinished.remove(at: at)
        // The record goes back to a command that is still paused, or to none. Otherwise a later kill would be blamed on
        // this one.
        self.recorder.record(self.unfinished.last)
    }

    func finish() {
        self.isFinished = true
        self.unfinished = []
        self.recorder.finish()
    }
}
