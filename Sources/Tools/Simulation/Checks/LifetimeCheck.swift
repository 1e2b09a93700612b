import NodeCore
import Replication

/// A key with an expiry that is set now and then (`Workload.locks`): it is there for its time, and no longer, whatever single clocks
/// do (`StateClock`).
final class LifetimeCheck: WorldPart {
    /// Operations that set it.
    private var all: [Int] = []
    /// When it may be set again.
    private var next: Nanoseconds = 0
    /// For so long nobody has led: whoever is started again meanwhile goes on from the time of the last entry.
    private var unled: Nanoseconds = 0
    /// That, when the last one was set.
    private var unledBefore: Nanoseconds = 0
    /// For so long since then a leader could not commit. A node that starts meanwhile knows no later time than the last entry's.
    private var stalled: Nanoseconds = 0
    private var lastCommit: LogIndex = 0
    /// Since when a leader has had what it needs to set the cache's clock back.
    private var correctableSince: Nanoseconds?

    private static let lookInterval = Nanoseconds.milliseconds(20)

    func watchLeader() {
        self.after(Self.lookInterval) { self.watchLeader() }
        let views = self.nodes.filter { $0.isAwake }.compactMap { $0.core!.inspect(.default) }
        let term = views.map(\.term).max()
        guard let leader = views.first(where: { $0.role == .leader && $0.term == term && $0.hasCommittedInTerm })
        else { return self.unled += Self.lookInterval }
        let isStalled = leader.commit == self.lastCommit && leader.last > leader.commit
        if isStalled { self.stalled += Self.lookInterval }
        self.lastCommit = leader.commit
    }

    /// One at a time: it is left alone until it is over.
    func mayLock() -> Bool {
        guard self.now >= self.next else { return false }
        self.next = self.now + .milliseconds(4500)
        self.all.append(self.operations.count)
        return true
    }

    /// A state's time runs slower by a tenth while it is ahead of the clocks, and those drift.
    private func longest(_ lifetime: Nanoseconds) -> Nanoseconds {
        lifetime + lifetime / 7 + .seconds(1) + self.unled - self.unledBefore
    }

    /// It follows a majority's clocks at once for as much as this, and farther where they stay so for a minute.
    private static let leap = Nanoseconds.seconds(1)

    /// After `wrong-boot`, a leader that has seen the right clocks for over a minute sets the cache's clock back, if the log
    /// says that they have stepped back.
    private func checkCorrection(at node: SimulatedNode) throws {
        guard let boot = self.world.faults.clocks.wrongBoot, node.core?.inspect(.default)?.role == .leader else {
            return
        }
        let cache = node.core?.appliedState(of: .default) as? any ClockedState
        let hasSteppedBack = cache.map { $0.clock.steppedBackAt.nanoseconds > 0 } ?? false
        guard hasSteppedBack, self.now > max(boot.upperBound, node.startedAt) + .seconds(61),
            let ahead = node.core?.clockAhead(of: .default), ahead > Nanoseconds.seconds(60)
        else { return self.correctableSince = nil }
        let since = self.correctableSince ?? self.now
        self.correctableSince = since
        guard self.now - since > .seconds(5) else { return }
        throw Violation(.keysEndInTime, "the cache's clock is still \(ahead / 1_000_000) ms ahead")
    }

    /// Whether the cache's clock may have followed a jump since then.
    private func mayHaveJumped(since time: Nanoseconds) -> Bool {
        guard let boot = self.world.faults.clocks.wrongBoot else { return self.now >= .seconds(60) }
        return time < boot.upperBound && self.now >= boot.lowerBound
    }

    func check(by number: Int, at node: SimulatedNode) throws {
        guard self.options.workload == .locks, let last = self.all.last else { return }
        try self.checkCorrection(at: node)
        let operation = self.operations[number]
        if number == last {
            self.unledBefore = self.unled
            self.stalled = 0
        }
        let lock = self.operations[last]
        // Where a crash cuts off what it was set with it never was.
        guard operation.kind == .get, operation.key == lock.key, lock.outcome == .done, lock.toldAt <= operation.time,
            !self.mayLoseTails,
            case .value(let value) = operation.outcome
        else { return }
        let lifetime = self.world.clientLoad.lifetime(of: last)
        let age = self.now - lock.time
        if value != nil {
            let unknown = node.startedAt > lock.toldAt ? self.stalled : 0
            guard operation.time - lock.toldAt > self.longest(lifetime) + unknown else { return }
        } else {
            guard age + lifetime / 50 + Self.leap < lifetime, !self.mayHaveJumped(since: lock.time) else { return }
        }
        throw Violation(
            .keysEndInTime,
            "what was set for \(lifetime / 1_000_000) ms is \(value == nil ? "gone" : "there") after \(age / 1_000_000) ms"
        )
    }
}

extension ClockRules {
    /// What the planted bug goes by.
    static var followingAtOnce: ClockRules {
        var rules = ClockRules()
        rules.patience = 0
        rules.slowing = 1
        return rules
    }
}
