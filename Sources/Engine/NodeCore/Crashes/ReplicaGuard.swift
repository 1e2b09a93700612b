import Replication

/// What one replica needs in order to survive a command that crashes it: which commands it must not run, and how far it
/// can prove never to have come.
///
/// The journal is no such proof, since a replica may apply an entry before its own disk has it. So a run either inherits
/// its reach from a crash note, or asks for a read index: whatever earlier runs applied was committed by then. It asks
/// again when a node leaves, which covers what that node applied.
final class ReplicaGuard {
    let recorder: any ReplicaRecorder
    /// Only while the node's replay is recorded.
    var trace: ReplayTrace?
    private let group: GroupID
    private var space = ""
    /// The commands before which the replica stops. Nil until the catalog is current, and nothing is applied until
    /// then.
    private(set) var suspects: Set<CommandKey>?
    /// Commands that the state has left out, and whose skip entries it has not reached.
    private var leftOut: Set<CommandKey> = []
    /// A command has paused. The state has a part of its effect, so it can no longer be left out.
    private var isMidCommand = false
    var bans: [Ban] = []

    private var point: LogPoint
    /// The roster's version for which `point` holds, and the present one.
    private var provedVersion: UInt64?
    private var rosterVersion: UInt64?
    private var question: (ticket: UInt64, leader: MemberID?, at: Instant)?

    init(of group: GroupID, _ recorder: any ReplicaRecorder, inheriting reach: Reach?) {
        self.group = group
        self.recorder = recorder
        self.point = reach?.point ?? LogPoint()
        self.provedVersion = reach?.rosterVersion
        if let reach { recorder.record(reach) }
    }

    func follow(suspects: Set<CommandKey>, rosterVersion: UInt64) {
        // An answer to a question from before the change would not cover what a node that has left since had applied.
        if rosterVersion != self.rosterVersion { self.question = nil }
        self.suspects = suspects
        self.rosterVersion = rosterVersion
    }

    func follow(nameOfSpace name: String) {
        self.space = name
        self.recorder.record(name: name)
    }

    var isInformed: Bool { self.suspects != nil }

    func isSuspect(_ key: CommandKey) -> Bool {
        // The first test only saves a lookup on the path of every command.
        self.suspects?.isEmpty == false && !self.isMidCommand && self.suspects?.contains(key) == true
    }

    // MARK: Proof

    func ran(at point: LogPoint, isDone: Bool) {
        self.isMidCommand = !isDone
        guard isDone else { return }
        self.reached(LogPoint(point.entry, offset: point.offset + 1))
        self.trace?.end(in: self.group)
    }

    func reached(_ point: LogPoint) {
        // The reach never goes back, although a rebuilt state passes earlier commands again. It bounds all that was
        // ever applied.
        self.point = max(self.point, point)
        // Until the reach is proved, earlier runs may have got further, so no crash note may claim it.
        if let provedVersion { self.recorder.record(Reach(self.point, rosterVersion: provedVersion)) }
    }

    /// See `CrashLedger.Testimony.proof`.
    func proof(before command: LogPoint) -> UInt64? { self.point <= command ? self.provedVersion : nil }

    var needsReadIndex: Bool { self.rosterVersion != nil && self.rosterVersion != self.provedVersion }

    /// Notes a request for a read index, and returns whether to send it. It returns false while an earlier one may
    /// still be answered.
    func asks(_ leader: MemberID?, ticket: UInt64, now: Instant, patience: Nanoseconds) -> Bool {
        if let question, question.leader == leader, now - question.at < patience { return false }
        self.question = (ticket, leader, now)
        return true
    }

    func answered(_ ticket: UInt64, with position: LogPosition) {
        // Only the answer to the latest question is known to be later than the present roster.
        guard self.question?.ticket == ticket else { return }
        self.question = nil
        self.provedVersion = self.rosterVersion
        self.reached(LogPoint(after: position))
    }

    // MARK: Replay

    /// Records the command if an earlier run can have been killed in it. Later ones are not slowed down.
    func willRun(_ key: CommandKey, named name: StaticString, at point: LogPoint) {
        guard let trace, self.provedVersion == nil || point <= self.point else { return }
        trace.begin(ReplayedCommand(key, named: name, at: point.entry.index, in: self.group, space: self.space))
    }

    /// Whether a state that has applied so much has all that earlier runs can have applied.
    func isReplayed(by appliedIndex: LogIndex) -> Bool {
        self.provedVersion != nil && appliedIndex >= self.point.entry.index
    }

    // MARK: Skips

    /// Whether a command was left out whose skip entry is still ahead. No snapshot is taken meanwhile, because it would
    /// not show whether it has the command's effect.
    var awaitsSkipEntry: Bool { !self.leftOut.isEmpty }

    func leaveOut(_ key: CommandKey) { self.leftOut.insert(key) }

    /// False if the state has run the command.
    func reachedSkipEntry(of key: CommandKey) -> Bool { self.leftOut.remove(key) != nil }

    func stateReplaced() {
        self.leftOut = []
        self.isMidCommand = false
        self.trace?.end(in: self.group)
    }
}
