import Catalog
package import Replication

/// The crashes of this node's earlier runs, and what the catalog has yet to hear of them.
package struct CrashHistory {
    private let node: NodeID
    private let makeRecorder: (GroupID) -> any ReplicaRecorder
    private var fatal: FatalCommands
    /// Nil if a kill leaves no trace.
    let replay: ReplayTrace?
    /// The guards inherited from the last crash note, until their groups are opened. They record from the start, in
    /// case this run crashes before that.
    private var inherited: [GroupID: ReplicaGuard] = [:]
    private var unreported: [CrashNote]
    private var timesReported = 0

    /// - Parameter previousRun: the run before this one. Only its note proves how far the replicas got. After an older
    ///   note, some run has ended without leaving one.
    package init(
        of node: NodeID, notes: [CrashNote], build: String, previousRun: RunMark?, replay: (any ReplayRecorder)?,
        makeRecorder: @escaping (GroupID) -> any ReplicaRecorder
    ) {
        self.node = node
        self.makeRecorder = makeRecorder
        self.fatal = FatalCommands(notes: notes, build: build, previousRun: previousRun)
        self.replay = replay.map(ReplayTrace.init)
        // Kills are not reported: the ledger learns of them from the peers, and an operator may have sent the signal.
        self.unreported = notes.filter { $0.cause != .killed }
        for (group, reach) in notes.first(where: { $0.run == previousRun })?.reaches ?? [:] {
            self.inherited[group] = ReplicaGuard(of: group, makeRecorder(group), inheriting: reach)
        }
    }

    mutating func makeGuard(for group: GroupID) -> ReplicaGuard {
        let inherited = self.inherited.removeValue(forKey: group)
        let guarded = inherited ?? ReplicaGuard(of: group, self.makeRecorder(group), inheriting: nil)
        if self.replay?.isRecording == true { guarded.trace = self.replay }
        return guarded
    }

    /// Nil if this node has no reason of its own to stop before the command.
    func reasonToHalt(before command: CrashLedger.Command) -> FatalCommands.Reason? {
        self.fatal.reason(for: command.key, in: command.group)
    }

    /// Drops this node's own reason to halt. Its testimony still binds it until the catalog has the withdrawal.
    mutating func allowRetry(of command: CrashLedger.Command) { self.fatal.forget(command.key, in: command.group) }

    /// The commands before which the group's replica must stop. A testimony binds every later run, whatever its
    /// program, and even if its disk is new.
    func suspects(in group: GroupID, by ledger: CrashLedger) -> Set<CommandKey> {
        let binding = ledger.cases.filter {
            $0.command.group == group && ($0.maySkip || $0.testimony(of: self.node) != nil)
        }
        return Set(binding.map(\.command.key)).union(self.fatal.keys(in: group))
    }

    // MARK: Reports

    var hasUnreported: Bool { !self.unreported.isEmpty }

    /// Whether clients must still wait for one attempt to report a crash, since their next request may be the one that
    /// the report bans.
    // The count is 2 at the report after the first, which shows that the first has had its outcome. Clients wait no
    // longer than that.
    var delaysService: Bool { self.hasUnreported && self.timesReported < 2 }

    /// Call it when no earlier report is under way.
    mutating func takeReports(lacking ledger: CrashLedger, knowsLackOfMemory: Bool) -> [CatalogCommand] {
        let node = self.node
        self.unreported.removeAll { ledger.has(CrashLedger.Crash(of: node, $0)) }
        self.timesReported += 1
        return self.unreported.map { note in
            let crash = CrashLedger.Crash(of: node, note)
            // Older programs would take a lack of memory for a bug, and ban the request on all nodes.
            return .crashed(knowsLackOfMemory ? crash : crash.withoutLackOfMemory, summary: note.summary)
        }
    }
}
