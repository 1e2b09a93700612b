import Cache
import Files
import Formats
import NodeCore
import Pages
import Replication
import Synchronization

/// What follows from the run's options, alike on all nodes.
extension World {
    /// Of wall clocks.
    static let beginningOfTime: Nanoseconds = 1_700_000_000_000_000_000

    /// Small enough to be reached.
    static let maxLag = MaxLag(writes: 40, bytes: 1 << 20, time: .milliseconds(250))

    var mayLoseTails: Bool { self.options.strategy.fateOfTail == .quarantined }

    /// Longer ones than real nodes have leave more time for other faults, and outlast an election timeout.
    var leaseLength: Nanoseconds {
        guard self.options.reads == .lease else { return 0 }
        let isLong = self.options.variation.hasLongLeases && !self.checks.service.isOn
        return isLong ? .milliseconds(600) : ReadLease.standardLength
    }

    /// Small where snapshots are to fail, so that logs come to it; else as large, by the checkpoints, as on a real node.
    var maxLogBytes: Int {
        if let trial { return trial.maxLogBytes }
        return self.options.faults[.snapshotErrors] > 0 ? self.checkpointBytes / 4 : self.checkpointBytes * 16
    }

    /// Small messages need small pieces to be passed by others.
    var pieceBytes: Int {
        self.trial != nil || self.options.workload.drawsSizes ? PeerOutbox.standardPieceBytes : 2 << 10
    }

    /// A command that pauses looks its keys up again each time, and has to come further all the same.
    var leastTurnWork: Int {
        if self.options.workload.drawsSizes { return 1 << 20 }
        return self.applications == nil && self.evicting == nil ? 1 : 4096
    }

    /// The empty state of a node's groups.
    func makeMachine(for node: SimulatedNode) -> @Sendable (SpaceKind, GroupID) -> any StateMachine {
        let hashKey = HashKey(self.cluster)
        let hasApplications = self.options.workload == .applications
        let (bug, number) = (self.options.bug, UInt64(node.number))
        let views = self.database?.views
        // In most runs too small for the database.
        let pages = PageCache(bytes: self.options.variation.cachedPages * Page.size)
        let limits = self.evicting?.limits
        let buckets = MachineCounter()
        return { kind, group in
            if kind == .database { return DatabaseMachine(views!, cache: pages) }
            if kind == .files { return FilesMachine(hashKey: hashKey, feedOrigin: buckets.next()) }
            let cache = CacheMachine.simulated(hashKey: hashKey)
            if let limits, group != .default { return CheckedCache(cache, limits: limits, bug: bug) }
            guard hasApplications else { return cache }
            let wait = CommandCoding.encode(.blpop, ApplicationLoad.wait)
            cache.awaited = Set(wait.withUnsafeBytes { CommandTable.patience(of: $0)!.keys })
            guard let bug, bug.isOfMachine else { return cache }
            return PlantedMachine(cache, bug, on: number)
        }
    }

    func configureShards(_ configuration: inout NodeConfiguration) {
        let (hashKey, checksSlots) = (HashKey(self.cluster), self.options.bug != .servesByCatalog)
        configuration.mayPlaceDefault = true
        configuration.makeShard = { CacheMachine.simulated(hashKey: hashKey, slots: checksSlots ? $0 : nil) }
    }

    /// Whether a standing fault hits this occasion.
    func happens(_ kind: FaultKind) -> Bool {
        let perThousand = self.schedule.model[kind]
        guard self.phase == .faults, perThousand > 0 else { return false }
        let isOfPackets = kind == .packetLoss || kind == .heartbeatLoss
        return isOfPackets
            ? self.network.random.chance(perThousand, in: 1000) : self.random.chance(perThousand, in: 1000)
    }
}

/// Numbers the machines that one process makes.
private final class MachineCounter: Sendable {
    private let count = Atomic<UInt64>(0)

    func next() -> UInt64 { self.count.add(1, ordering: .relaxed).newValue }
}
