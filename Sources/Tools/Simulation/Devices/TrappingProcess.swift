import Replication

/// What a signal handler would find in a process's memory.
final class TrappingProcess {
    private final class Recorder: ReplicaRecorder {
        private let process: TrappingProcess
        private let group: GroupID

        init(_ process: TrappingProcess, _ group: GroupID) { (self.process, self.group) = (process, group) }

        deinit { self.process.current.reaches[self.group] = nil }

        func begin(_ work: MachineWork) {
            guard self.process.note == nil, let cause = self.process.traps(work, self.group) else { return }
            self.process.replay?.freeze()
            self.process.note = self.process.current
            self.process.note?.cause = cause
            self.process.note?.command = work.command.map { (self.group, $0) }
        }

        func end() {}
        func record(_ reach: Reach) { self.process.current.reaches[self.group] = reach }
        func record(name: String) {}
    }

    /// Of its first trap.
    private(set) var note: CrashNote?
    private var current: CrashNote
    let replay: SimulatedReplayFile?
    /// How the work ends the process, if it does.
    private let traps: (MachineWork, GroupID) -> CrashNote.Cause?

    init(
        _ blank: CrashNote, replay: SimulatedReplayFile?, traps: @escaping (MachineWork, GroupID) -> CrashNote.Cause?
    ) {
        self.replay = replay
        self.current = blank
        self.traps = traps
    }

    func recorder(for group: GroupID) -> any ReplicaRecorder { Recorder(self, group) }
}
