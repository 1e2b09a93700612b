import Archiving
import Formats
import NodeCore
import Replication

/// What the replicas of the archived groups have agreed on, and the states that it led them to.
struct AgreedHistory {
    struct Log {
        var hashes: [LogIndex: Hash128] = [:]
        var last: LogIndex = 0
        /// By `NodeCore.stateDigest`.
        var states: [StreamPosition: Hash128] = [:]
        /// The digests of the snapshots that a majority has confirmed.
        var checkpoints: [StreamPosition: Hash128] = [:]
    }

    /// Every entry that a journal was given, by its hash.
    private(set) var written: [Hash128: Entry] = [:]
    /// Those that an uploader has heard of.
    private(set) var groups: [GroupID] = []
    private var logs: [GroupID: Log] = [:]

    subscript(group: GroupID) -> Log { self.logs[group] ?? Log() }

    func entry(_ index: LogIndex, of group: GroupID) -> Entry? {
        self.logs[group]?.hashes[index].flatMap { self.written[$0] }
    }

    /// The first entry after `index` that has a time of its own.
    func change(after index: LogIndex, of group: GroupID) -> Entry? {
        guard let next = self.entry(index + 1, of: group) else { return nil }
        return next.mayInheritTime ? self.change(after: next.index, of: group) : next
    }

    mutating func follow(_ sources: [Source]) {
        for group in sources.map(\.stream.group) where self.logs[group] == nil {
            self.groups.append(group)
            self.logs[group] = Log()
        }
    }

    mutating func note(_ records: [JournalRecord]) {
        for case .entry(let entry) in records { self.written[entry.hash] = entry }
    }

    /// After each turn.
    mutating func note(_ view: ReplicaInspection, of group: GroupID, at node: SimulatedNode) {
        let core = node.core!
        for index in stride(from: max(self[group].last + 1, view.base), through: view.agreed, by: 1) {
            self.logs[group]!.hashes[index] = core.entryHash(group, at: index)
            self.logs[group]!.last = index
        }
        guard node.wrongStates[group] == nil, let hash = core.entryHash(group, at: view.applied) else { return }
        let position = StreamPosition(index: view.applied, hash: hash)
        if self[group].states[position] == nil { self.logs[group]!.states[position] = core.stateDigest(group) }
    }

    mutating func noteCheckpoint(_ said: StateDigest) {
        guard said.standing == .confirmed else { return }
        self.logs[said.group]?.checkpoints[ConfirmedState(said).position] = said.digest
    }
}
