import Replication

/// What a signal handler would find in a process's memory.
final class TrappingProcess {
    private final class Recorder: ReplicaRecorder {
        private let process: TrappingProcess
        private let group: GroupID

        init(_ process: TrappingProcess, _ group: GroupID) { (self.process, self.group) = (process, group) }

        deinit { self.process.current.reaches[self.group] = nil }

        func begin(_ work: MachineWork) {
            guard self.process.note == nil, self.process.traps(work, self.group) else { return }
            self.process.note = self.process.current
            self.process.note?.command = work.command.map { (self.group, $0) }
        }

        func end() {}
        func record(_ reach: Reach) { self.process.current.reaches[self.group] = reach }
        func record(name: String) {}
    }

    /// Of its first trap.
    private(set) var note: CrashNote?
    private var current: CrashNote
    private let traps: (MachineWork, GroupID) -> Bool

    init(_ blank: CrashNote, traps: @escaping (MachineWork, GroupID) -> Bool) {
        self.current = blank
        self.traps = traps
    }

    func recorder(for group: GroupID) -> any ReplicaRecorder { Recorder(self, group) }
}
