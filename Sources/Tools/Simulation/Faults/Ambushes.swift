import Formats
import NodeCore
import Replication

/// A fault that waits for its moment.
struct Ambush {
    /// Where the moment has not come by then, it is given up.
    var until: Nanoseconds
    /// Shown each node after its turn, before anything of that turn is written or sent. True: this was the moment.
    var strike: (SimulatedNode) -> Bool
}

/// A change of leader or of strategy is brought about, and a second fault hits in the midst of it. Its steps take a millisecond each:
/// faults that come by the clock meet the right one in few of a thousand runs.
final class Ambushes: WorldPart {
    private var ambush: Ambush?

    func inject(_ draw: inout Random) {
        guard !self.isWaiting, let leader = self.world.undisturbedLeader else { return }
        if leader.core!.inspect(.default)!.isElected { return self.cutOffWhoSeals(&draw) }
        switch draw.below(3) {
        case 0: self.killSuccessor(of: leader, &draw)
        case 1: self.cutOffWhoDecides(about: leader, &draw)
        default: self.wakeAmongTheForgetful(leader, &draw)
        }
    }

    func spring(at node: SimulatedNode) {
        guard let ambush, self.phase == .faults, self.now < ambush.until, ambush.strike(node) else { return }
        self.ambush = nil
        self.world.counts.ambushes += 1
    }

    private static let patience = Nanoseconds.seconds(1)

    var isWaiting: Bool { self.now < self.ambush?.until ?? 0 }

    /// At the end of a run: an ambush that was never sprung would keep its owner alive.
    func giveUp() { self.ambush = nil }

    func lieInWait(_ strike: @escaping (SimulatedNode) -> Bool) {
        self.ambush = Ambush(until: self.now + Self.patience, strike: strike)
    }

    /// Its request for the other strategy arrives when another leads.
    private func cutOffWhoSeals(_ draw: inout Random) {
        let length = Self.length(&draw) + .milliseconds(200)
        self.world.spaceOperator.injectStrategyChange(&draw)
        self.isolateWhoSeals(for: length)
    }

    /// Only that ambush, again and again: `default` goes back to `consensus` after each change.
    func injectCutAtSeal(_ draw: inout Random) {
        guard !self.isWaiting, let leader = self.world.undisturbedLeader, let space = leader.core?.spaces.first,
            let view = leader.core?.inspect(.default)
        else { return }
        guard view.isElected else { return self.world.spaceOperator.wish(.consensus, for: space, at: leader) }
        self.world.spaceOperator.wish(.inSync, for: space, at: leader)
        self.isolateWhoSeals(for: .milliseconds(400) + draw.below(.milliseconds(400)))
    }

    private func isolateWhoSeals(for length: Nanoseconds) {
        self.lieInWait { node in
            guard node.core!.hasSealedForAll(.default) else { return false }
            self.world.isolate(node, for: length)
            return true
        }
    }

    /// A primary stands still with entries that nobody else has, and goes on when the next one has hardly begun and is killed.
    private func killSuccessor(of primary: SimulatedNode, _ draw: inout Random) {
        guard primary.heldLog == nil, let term = primary.servedTerm else { return }
        let (life, hold, delay) = (primary.life, draw.below(.milliseconds(90)), draw.below(.milliseconds(15)))
        self.note(.heldLog, primary, hold)
        primary.heldLog = []
        self.after(hold) {
            guard primary.life == life else { return }
            primary.heldLog = nil
            if self.phase == .faults { self.world.pause(primary, for: Self.patience) }
        }
        self.lieInWait { node in
            guard node.servedTerm ?? 0 > term else { return false }
            self.after(1, .kill(node.index, life: node.life))
            self.after(delay, .resume(primary.index, life: life))
            return true
        }
    }

    /// A primary stands still until it is decided that it is lost. Nobody hears of that.
    private func cutOffWhoDecides(about primary: SimulatedNode, _ draw: inout Random) {
        let length = .milliseconds(300) + draw.below(.milliseconds(300))
        self.world.pause(primary, for: Self.patience)
        self.lieInWait { node in
            guard node.hasDecided else { return false }
            self.world.isolate(node, for: length)
            self.world.resume(primary)
            return true
        }
    }

    /// A primary that was replaced reaches none but nodes that have just started: they have that in their logs, and not applied.
    private func wakeAmongTheForgetful(_ primary: SimulatedNode, _ draw: inout Random) {
        let (apart, life, era) = (Self.length(&draw), primary.life, self.world.era)
        let others = self.present.filter { $0 !== primary }
        self.world.pause(primary, for: Self.patience)
        for other in others { self.world.network.cut(other.index, primary.index) }
        var isCut = true
        func wake() {
            guard isCut else { return }
            isCut = false
            for other in others { self.after(0, .mend(other.index, primary.index, era: era)) }
            self.after(1, .resume(primary.index, life: life))
        }
        self.after(Self.patience) { wake() }
        // At once: their next snapshots have it applied.
        self.lieInWait { node in
            guard node !== primary, node.servedTerm != nil else { return false }
            self.world.isolate(node, for: apart)
            for other in others where other !== node { self.after(1, .kill(other.index, life: other.life)) }
            self.after(.milliseconds(3)) { wake() }
            return true
        }
    }
}

extension SimulatedNode {
    /// In which it leads the default group, and has committed.
    var servedTerm: Term? {
        self.core?.inspect(.default).flatMap { $0.role == .leader && $0.hasCommittedInTerm ? $0.term : nil }
    }

    /// As the system group's leader, in the turn that has just ended.
    var hasDecided: Bool {
        guard let core, core.inspect(.system)?.role == .leader else { return false }
        return core.effects.records.contains {
            if case .entry(let entry) = $0 { entry.kind == .decision } else { false }
        }
    }
}
