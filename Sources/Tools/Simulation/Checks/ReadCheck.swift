import NodeCore
import Replication

/// While all disks are full nothing can be written, but what was written can be read.
final class ReadCheck: WorldPart {
    /// When somebody led last who may answer reads.
    private var readableAt: Nanoseconds = 0

    /// An election, one that is split, and a leader that is sick without knowing it.
    static let maxSilence = Nanoseconds.seconds(3)

    /// Where nodes neither end nor lose each other, nor have disks that are sick in another way.
    var isOn: Bool {
        guard self.options.archive != .promoted else { return false }
        let kinds: [FaultKind] = [
            .fullDisks, .transfer, .pause, .connectionDrop, .heartbeatLoss, .packetLoss, .clientDisconnect, .slowLink,
        ]
        return self.schedule.model[.fullDisks] > 0
            && FaultKind.allCases.allSatisfy { kinds.contains($0) || self.schedule.model[$0] == 0 }
    }

    func watch() throws {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(50)) { try self.watch() }
        let isServed = self.nodes.contains { node in
            guard !node.isPaused, let view = node.core?.inspect(.default) else { return false }
            return view.role == .leader && view.hasCommittedInTerm
        }
        // The reserves are small here, as segments are: after some elections nothing more can be written at all.
        let spent = self.nodes.count { $0.journal.map { $0.isFailing && !$0.isIdle } ?? true }
        // An appointed primary's term begins only when every in-sync replica has its first entry.
        let tolerated = self.options.strategy == .consensus ? (self.nodes.count - 1) / 2 : 0
        if isServed || spent > tolerated || self.nodes.contains(where: \.isPaused) {
            self.readableAt = self.now
        }
        guard self.now - self.readableAt > Self.maxSilence else { return }
        let full = self.nodes.filter { $0.disk.condition != .well }.map(\.number)
        throw Violation(
            .majorityServes,
            "nobody has led for \(Self.maxSilence / 1_000_000) ms that may answer reads; disks full: \(full)")
    }
}
