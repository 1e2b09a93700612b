import Catalog
package import Replication

/// The crashes of this node's earlier runs, and what the catalog has yet to hear of them.
package struct CrashHistory {
    private let node: NodeID
    private let makeRecorder: (GroupID) -> any ReplicaRecorder
    /// Those on which this very program has trapped twice.
    private var fatal: [GroupID: Set<CommandKey>] = [:]
    /// Until their groups are opened. They record from the start, in case this run crashes before that.
    private var inherited: [GroupID: ReplicaGuard] = [:]
    private var unreported: [CrashNote]
    private var timesReported = 0

    /// - Parameter previousRun: only its note proves anything. After an older one, a run has ended without a note.
    package init(
        of node: NodeID, notes: [CrashNote], build: String, previousRun: RunMark?,
        makeRecorder: @escaping (GroupID) -> any ReplicaRecorder
    ) {
        self.node = node
        self.makeRecorder = makeRecorder
        self.unreported = notes
        let commands = notes.filter { $0.build == build }.compactMap(\.command)
        for command in commands where commands.count(where: { $0 == command }) >= 2 {
            self.fatal[command.group, default: []].insert(command.key)
        }
        for (group, reach) in notes.first(where: { $0.run == previousRun })?.reaches ?? [:] {
            self.inherited[group] = ReplicaGuard(makeRecorder(group), inheriting: reach)
        }
    }

    mutating func makeGuard(for group: GroupID) -> ReplicaGuard {
        self.inherited.removeValue(forKey: group) ?? ReplicaGuard(self.makeRecorder(group), inheriting: nil)
    }

    func isFatal(_ command: CrashLedger.Command) -> Bool { self.fatal[command.group]?.contains(command.key) == true }

    /// A testimony binds every later run, whatever its program, and even if its disk is new.
    func suspects(in group: GroupID, by ledger: CrashLedger) -> Set<CommandKey> {
        let binding = ledger.cases.filter {
            $0.command.group == group && ($0.maySkip || $0.testimony(of: self.node) != nil)
        }
        return Set(binding.map(\.command.key)).union(self.fatal[group] ?? [])
    }

    // MARK: Reports

    var hasUnreported: Bool { !self.unreported.isEmpty }

    /// Clients wait for one attempt to report, since the next request may be the one that it bans.
    var delaysService: Bool { self.hasUnreported && self.timesReported < 2 }

    /// Call it when no earlier report is under way.
    mutating func takeReports(lacking ledger: CrashLedger) -> [CatalogCommand] {
        let node = self.node
        self.unreported.removeAll { ledger.has(CrashLedger.Crash(of: node, $0)) }
        self.timesReported += 1
        return self.unreported.map { .crashed(CrashLedger.Crash(of: node, $0), summary: $0.summary) }
    }
}
