import NodeCore
import Replication

/// Faults: each is drawn from its own seed, and is void where there is nothing that it could hit.
final class Faults: WorldPart {
    private(set) lazy var bound = DamageBound(self.world)
    private(set) lazy var processes = ProcessFaults(self.world)
    private(set) lazy var network = NetworkFaults(self.world)
    private(set) lazy var clocks = ClockFaults(self.world)
    private(set) lazy var sickDisks = SickDisks(self.world)
    private(set) lazy var snapshotErrors = SnapshotErrors(self.world)
    private(set) lazy var lostDisks = LostDisks(self.world)
    private(set) lazy var rollback = RollbackFaults(self.world)
    private(set) lazy var lateDisks = LateDisks(self.world)
    private(set) lazy var deletedFiles = DeletedFiles(self.world)
    private(set) lazy var fileRot = FileRot(self.world)
    private(set) lazy var journalRot = SegmentRot(self.world)
    private(set) lazy var snapshotRot = SnapshotRot(self.world)
    private(set) lazy var pageRot = PageRot(self.world)
    private(set) lazy var readErrors = ReadErrors(self.world)
    private(set) lazy var stateFlips = StateFlips(self.world)
    private(set) lazy var ambushes = Ambushes(self.world)
    private(set) lazy var laggards = Laggards(self.world)
    private(set) lazy var leases = LeaseFaults(self.world)
    private(set) lazy var votes = VoteFaults(self.world)
    private(set) lazy var twins = Twins(self.world)
    private(set) lazy var audited = AuditedFaults(self.world)

    func inject(_ fault: ScheduledFault) throws {
        guard self.phase == .faults, let inject = fault.kind.definition.inject else { return }
        self.world.counts.faults += 1
        var draw = Random(seed: fault.seed)
        try inject(self, &draw)
    }

    /// Ends the faults that are still under way, before progress is demanded.
    func heal() {
        self.processes.heal()
        self.network.heal()
        self.sickDisks.heal()
        self.snapshotErrors.heal()
        self.clocks.heal()
    }
}
