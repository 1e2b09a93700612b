import Formats
import NodeCore
import PageStore
import Replication

/// Kills the sender or the receiver of a copy at one step of it, and starts it again a second later. The seed chooses both.
final class CopyAmbush {
    enum Step: CaseIterable {
        case firstPiece, middlePiece, spooling, loading, installed, readingSpool, savingState, ended
    }

    private unowned let world: World
    private let receiver: SimulatedNode
    private let step: Step
    private let killsSender: Bool
    private(set) var hasStruck = false
    private var hasInstalled = false
    /// The nodes that have said that they hold the snapshot.
    private var holders: Set<NodeID> = []
    /// The receiver was killed, or the only node that had its snapshot: the other may have let go of it before it was asked.
    private(set) var mayRestartCopy = false

    init(_ world: World, on receiver: SimulatedNode) {
        let choice = Int(world.options.seed % UInt64(2 * Step.allCases.count))
        self.world = world
        self.receiver = receiver
        self.step = Step.allCases[choice / 2]
        self.killsSender = choice % 2 == 0
    }

    /// After each turn of any core.
    func turned(_ core: NodeCore) {
        for case (_, .copy(let message)) in core.effects.messages where message.group == .default {
            if case .holds = message.body { self.holders.insert(core.configuration.me.node) }
        }
        guard !self.hasStruck, core === self.receiver.core, self.steps(in: core.effects).contains(self.step) else {
            return
        }
        self.hasStruck = true
        let leader = core.groupStatus.first { $0.id == .default }?.leader
        let sender = self.world.nodes.first { $0.member.node == leader }
        let victim = (self.killsSender ? sender : nil) ?? self.receiver
        self.mayRestartCopy = victim === self.receiver || self.holders.isSubset(of: [victim.member.node])
        self.world.after(0) { world in
            var draw = Random(seed: world.options.seed)
            world.kill(victim, &draw)
            world.after(.seconds(1), .start(victim.index, life: victim.life))
        }
    }

    private func steps(in effects: NodeEffects) -> [Step] {
        var steps: [Step] = []
        for case .snapshotInstalled(.default, _) in effects.events where effects.records.contains(where: Self.isMark) {
            self.hasInstalled = true
            steps.append(.installed)
        }
        for case (_, .copy(let message)) in effects.messages where message.group == .default && message.body == .ended {
            steps.append(.ended)
        }
        return steps + effects.snapshots.compactMap(self.step)
    }

    private static func isMark(_ record: JournalRecord) -> Bool {
        if case .snapshot(.default, _, _) = record { true } else { false }
    }

    private func step(_ request: SnapshotRequest) -> Step? {
        switch request {
        case .stage(let piece) where piece.group == .default && piece.offset == 0: .firstPiece
        case .stage(let piece) where piece.group == .default && piece.offset >= piece.size / 2: .middlePiece
        case .spool(.default, _, _, _): .spooling
        case .load(.default, _, _): .loading
        case .unspool(.default, _, _, _): .readingSpool
        case .begin(.default, _) where self.hasInstalled: .savingState
        default: nil
        }
    }
}
