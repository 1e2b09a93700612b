import Replication

/// A kind of fault. To add one: a case here, a row in `definition`, and the function that the row names, in a file of its
/// own; where it lasts, what ends it in `healings`.
package enum FaultKind: String, Sendable, CaseIterable {
    case processCrash = "process-crash"
    case powerCut = "power-cut"
    case totalPowerCut = "total-power-cut"
    case gracefulStop = "graceful-stop"
    case pause
    case partition
    case partialPartition = "partial-partition"
    case oneWayCut = "one-way-cut"
    case flappingLink = "flapping-link"
    case connectionDrop = "connection-drop"
    case slowLink = "slow-link"
    case slowDisk = "slow-disk"
    case failedSync = "failed-sync"
    case fullDisk = "full-disk"
    case readOnlyDisk = "read-only-disk"
    case writeErrors = "write-errors"
    case syncErrors = "sync-errors"
    case stuckDisk = "stuck-disk"
    case clientDisconnect = "client-disconnect"
    case transfer
    case membershipChange = "membership-change"
    case nodeChange = "node-change"
    case strategyChange = "strategy-change"
    case wipe
    case oldCopy = "old-copy"
    case deathAtElection = "death-at-election"
    case deathAtStart = "death-at-start"
    case heartbeatLoss = "heartbeat-loss"
    case packetLoss = "packet-loss"
    case clockJump = "clock-jump"
    case clockDrift = "clock-drift"
    case tornSector = "torn-sector"
    /// Within the bounds of `SnapshotRot`.
    case snapshotRot = "snapshot-rot"
    /// Within the bounds of `StateFlips`.
    case stateFlip = "state-flip"
    /// Within the bounds of `SegmentRot`.
    case journalRot = "journal-rot"
    case snapshotErrors = "snapshot-errors"
    /// Within the bounds of `FileRot`.
    case fileRot = "file-rot"
    /// Within the bounds of rot.
    case readErrors = "read-errors"
    case streamCut = "stream-cut"
    case datagramCut = "datagram-cut"
    case deadConnection = "dead-connection"
    /// Only where a leader may acknowledge what others lack.
    case heldLog = "held-log"
    /// Within the bound of `Twins`.
    case twin
    /// Reads are watched meanwhile, where little else goes wrong (`ReadCheck`).
    case fullDisks = "full-disks"
    case ambush
    case deathAfterRot = "death-after-rot"
    /// Service is watched meanwhile, where little else goes wrong (`ServiceCheck`).
    case outage
    // These three come with `Workload.files`.
    case deletedChunks = "deleted-chunks"
    case disksInTurn = "disks-in-turn"
    case drain
    case brokenLink = "broken-link"
    case distantNodes = "distant-nodes"
    /// Within the bounds of `RollbackFaults`.
    case rollback
    /// Within the bounds of `DeletedFiles`.
    case deletedSegment = "deleted-segment"
    case quarantineRot = "quarantine-rot"
    /// See `AuditedFaults`.
    case audited
    // See `Laggards`.
    case rotAfterLag = "rot-after-lag"
    case sharedTail = "shared-tail"
    case pauseAtRestore = "pause-at-restore"
    case cutAtSeal = "cut-at-seal"
    // These come with leases (`LeaseFaults`).
    case lateGrants = "late-grants"
    case forgetfulVoter = "forgetful-voter"
    case pauseInTurn = "pause-in-turn"
    case readsChange = "reads-change"
    // See `SimulatedTraps`.
    case trap
    case latentTrap = "latent-trap"
    case narrowLink = "narrow-link"
    case lastingSlowDisk = "lasting-slow-disk"
    // See `SlownessTrial`.
    case catchUp = "catch-up"
    case oneSickDisk = "one-sick-disk"
    case allDisksSlow = "all-disks-slow"
    // See `SimulatedTraps`.
    case lackOfMemory = "lack-of-memory"
    case wrongBoot = "wrong-boot"
    /// See `LateDisks`.
    case lateDisk = "late-disk"
    /// See `CopyAmbush`.
    case interruptedCopy = "interrupted-copy"
    case indexRot = "index-rot"
}

/// How a kind of fault comes into a run.
struct FaultDefinition {
    /// Does it to a world. Whatever it draws, it draws from the given source, so that a fault stays the same when others
    /// are left out of the run.
    typealias Injection = (Faults, inout Random) throws -> Void

    /// Of an injected kind: how often it comes, relative to the others. Of a standing one: how many of a thousand
    /// occasions.
    var weight: UInt64
    var explanation: String
    /// Nil for a standing kind: the world asks at each occasion whether it happens.
    var inject: Injection?
    /// Comes only where it is named.
    var isOptional = false

    /// A fault that comes at an instant of the schedule.
    static func injected(_ weight: UInt64, _ explanation: String, _ inject: @escaping Injection) -> Self {
        Self(weight: weight, explanation: explanation, inject: inject)
    }

    /// The same, but only where it is named.
    static func optional(_ weight: UInt64, _ explanation: String, _ inject: @escaping Injection) -> Self {
        Self(weight: weight, explanation: explanation, inject: inject, isOptional: true)
    }

    /// A fault that hits some part of the occasions for it.
    static func standing(_ perThousand: UInt64, _ explanation: String, isOptional: Bool = false) -> Self {
        Self(weight: perThousand, explanation: explanation, inject: nil, isOptional: isOptional)
    }
}

extension FaultKind {
    /// The table of faults: how often, what it is, and what does it.
    var definition: FaultDefinition {
        switch self {
        case .processCrash:
            .injected(5, "a process is killed, at any write; its page cache survives") { $0.processes.injectCrash(&$1) }
        case .powerCut:
            .injected(5, "a machine loses power: of what was not synced each sector is old or new") {
                $0.processes.injectPowerCut(&$1)
            }
        case .totalPowerCut:
            .injected(1, "all machines lose power at once") { $0.processes.injectTotalPowerCut(&$1) }
        case .gracefulStop:
            .injected(2, "a node is asked to stop, and is started again") { $0.processes.injectGracefulStop(&$1) }
        case .pause:
            .injected(4, "a process stands still, and goes on") { $0.processes.injectPause(&$1) }
        case .partition:
            .injected(4, "one side of the cluster against the other, both ways") { $0.network.injectPartition(&$1) }
        case .partialPartition:
            .injected(3, "some pairs cannot talk to each other, both ways; others can") {
                $0.network.injectPartialPartition(&$1)
            }
        case .flappingLink:
            .injected(2, "a pair is cut and whole again, many times over") { $0.network.injectFlappingLink(&$1) }
        case .clockJump:
            .injected(2, "a wall clock jumps, or all do, ahead or back, up to an hour; mostly it is set right soon") {
                $0.clocks.injectJump(&$1)
            }
        case .wrongBoot:
            .optional(2, "once, all machines lose power and start with their clocks hours ahead, for some seconds") {
                $0.clocks.injectWrongBoot(&$1)
            }
        case .oneWayCut:
            .injected(4, "what one node says to another does not arrive; the other way is open") {
                $0.network.injectOneWayCut(&$1)
            }
        case .connectionDrop:
            .injected(5, "a connection is reset") { $0.network.injectConnectionDrop(&$1) }
        case .slowLink:
            .injected(3, "messages from one node to another take longer") { $0.network.injectSlowLink(&$1) }
        case .slowDisk:
            .injected(3, "a disk takes longer, up to two seconds a sync") { $0.sickDisks.injectSlowDisk(&$1) }
        case .failedSync:
            .injected(2, "one or two syncs fail; their pages count as clean and go with the power") {
                $0.sickDisks.injectFailedSync(&$1)
            }
        case .fullDisk:
            .injected(2, "a disk has no room for new files, for a while") { $0.sickDisks.injectFullDisk(&$1) }
        case .readOnlyDisk:
            .injected(1, "a disk takes no write, for a while") { $0.sickDisks.injectReadOnlyDisk(&$1) }
        case .writeErrors:
            .injected(1, "writes fail half-way, for a while") { $0.sickDisks.injectWriteErrors(&$1) }
        case .syncErrors:
            .injected(1, "every sync fails and loses its pages, for a while") { $0.sickDisks.injectSyncErrors(&$1) }
        case .stuckDisk:
            .injected(1, "nothing asked of a disk returns, for a while") { $0.sickDisks.injectStuckDisk(&$1) }
        case .clientDisconnect:
            .injected(2, "a client goes away with requests under way") { $0.world.clientLoad.injectDisconnect(&$1) }
        case .transfer:
            .injected(2, "a leader is asked to hand over") { $0.votes.injectTransfer(&$1) }
        case .membershipChange:
            .injected(2, "a voter of a group loses its vote, or has it again") { $0.votes.injectChange(&$1) }
        case .nodeChange:
            .optional(12, "a node joins, leaves, is drained or gives its place to another") {
                $0.world.changes?.injectNodeChange(&$1)
            }
        case .strategyChange:
            .optional(6, "a space is to recover by another strategy") {
                $0.world.spaceOperator.injectStrategyChange(&$1)
            }
        case .wipe:
            .injected(1, "a disk is emptied while its node is down") { $0.lostDisks.injectWipe(&$1) }
        case .oldCopy:
            .injected(2, "a copy of a disk is made; or put back, while its node is down") {
                $0.lostDisks.injectOldCopy(&$1)
            }
        case .snapshotRot:
            .injected(3, "a snapshot's file at rest rots") { $0.snapshotRot.inject(&$1) }
        case .stateFlip:
            .injected(3, "a replica's state goes wrong in memory: a bit of it, or a command too many") {
                $0.stateFlips.inject(&$1)
            }
        case .journalRot:
            .injected(3, "a segment of a journal at rest rots") { $0.journalRot.inject(&$1) }
        case .snapshotErrors:
            .optional(6, "a disk takes no snapshots, for a while; all else it takes") { $0.snapshotErrors.inject(&$1) }
        case .fileRot:
            .injected(3, "a small file at rest rots: identity, others' runs, incidents, seed, reserve") {
                $0.fileRot.inject(&$1)
            }
        case .readErrors:
            .injected(2, "a sector cannot be read, for a while or until it is written again") {
                $0.readErrors.inject(&$1)
            }
        case .streamCut:
            .optional(6, "streams to or from a node are lost, and datagrams arrive") { $0.network.injectStreamCut(&$1) }
        case .datagramCut:
            .optional(3, "datagrams from one node to another are lost, and streams arrive") {
                $0.network.injectDatagramCut(&$1)
            }
        case .deadConnection:
            .optional(4, "a connection carries nothing any more, and does not end; new ones work") {
                $0.network.injectDeadConnection(&$1)
            }
        case .heldLog:
            .optional(8, "a primary's log reaches nobody for a moment, then its power goes") {
                $0.laggards.injectHeldLog(&$1)
            }
        case .twin:
            .optional(8, "a second process comes under a living node's number") { $0.twins.inject(&$1) }
        case .fullDisks:
            .optional(4, "all disks become full within moments, for a while") { $0.sickDisks.injectFullDisks(&$1) }
        case .ambush:
            .optional(4, "a change of primary or of strategy, and a second fault in the midst of it") {
                $0.ambushes.inject(&$1)
            }
        case .outage:
            .optional(4, "several nodes die within moments, and one of them stays away for long") {
                $0.processes.injectOutage(&$1)
            }
        case .deletedChunks:
            .optional(4, "files of chunks are deleted under a node") { $0.world.files?.injectDeletedChunks(&$1) }
        case .disksInTurn:
            .optional(2, "all disks are replaced, each as soon as the one before votes") {
                $0.lostDisks.injectDisksInTurn(&$1)
            }
        case .drain:
            .optional(3, "a node is drained, or its drain is undone") { $0.world.changes?.injectDrain(&$1) }
        case .brokenLink:
            .optional(4, "one pair of nodes cannot talk for seconds; both reach all others") {
                $0.network.injectBrokenLink(&$1)
            }
        case .distantNodes:
            .optional(2, "all links take up to 150 ms each way, for seconds") { $0.network.injectDistantNodes(&$1) }
        case .rollback:
            .optional(6, "a majority's disks are put back to copies of different moments") { $0.rollback.inject(&$1) }
        case .deletedSegment:
            .optional(2, "the newest file of a journal is deleted while its node is down") {
                $0.deletedFiles.injectDeletedSegment(&$1)
            }
        case .quarantineRot:
            .optional(4, "a file of the quarantine is deleted or corrupted") {
                $0.deletedFiles.injectQuarantineRot(&$1)
            }
        case .audited:
            .optional(1, "one fault at a time, which the ledger must record correctly; needs 1,000 ticks") {
                $0.audited.inject(&$1)
            }
        case .rotAfterLag:
            .optional(4, "entries that one follower lacks rot on another, and the leader dies") {
                $0.laggards.injectRotAfterLag(&$1)
            }
        case .sharedTail:
            .optional(4, "a leader's log reaches one follower only, then both lose power") {
                $0.laggards.injectSharedTail(&$1)
            }
        case .cutAtSeal:
            .optional(4, "a leader is cut off when it has sealed its log for a change of strategy") {
                $0.ambushes.injectCutAtSeal(&$1)
            }
        case .lateGrants:
            .optional(3, "a leader is cut off, and the grants of its last lease arrive late") {
                $0.leases.injectLateGrants(&$1)
            }
        case .forgetfulVoter:
            .optional(3, "the only voter that granted a lease restarts, and its leader is cut off") {
                $0.leases.injectForgetfulVoter(&$1)
            }
        case .pauseInTurn:
            .optional(4, "a process reads its clock, and stands still before it reads its sockets") {
                $0.leases.injectPauseInTurn(&$1)
            }
        case .readsChange:
            .optional(2, "a space goes back to reads by quorum for a moment") {
                $0.world.spaceOperator.injectReadsChange(&$1)
            }
        case .trap:
            .optional(8, "a command crashes one, some or all replicas") { $0.world.traps?.injectTrap(&$1) }
        case .latentTrap:
            .optional(3, "a command is answered, and crashes the replicas that replay it") {
                $0.world.traps?.injectLatentTrap(&$1)
            }
        case .lackOfMemory:
            .optional(8, "one, some or all replicas run out of memory in a command, with or without a note") {
                $0.world.traps?.injectLackOfMemory(&$1)
            }
        case .narrowLink:
            .optional(3, "the link to a node carries 0.25 to 8 Mbit/s, for seconds; 2 to 1,000 under `scaled`") {
                $0.network.injectNarrowLink(&$1)
            }
        case .lastingSlowDisk:
            .optional(3, "every sync of a disk takes up to 3 s, for seconds") {
                $0.sickDisks.injectLastingSlowDisk(&$1)
            }
        case .catchUp:
            .optional(3, "alone: a node catches up over a narrow link; needs 1,200 ticks") {
                $0.world.trial?.injectCatchUp(&$1)
            }
        case .interruptedCopy:
            .optional(3, "alone: the same, and its sender or the node is killed at one step; needs 2,400 ticks") {
                $0.world.trial?.injectCatchUp(&$1, isInterrupted: true)
            }
        case .indexRot:
            .standing(500, "the index of a node's chunks is corrupt at its start")
        case .oneSickDisk:
            .optional(3, "alone: one disk stays slow, full or failing; needs 1,200 ticks") {
                $0.world.trial?.injectSickDisk(&$1)
            }
        case .allDisksSlow:
            .optional(3, "alone: all syncs take up to 3 s; needs 1,500 ticks") { $0.world.trial?.injectSlowDisks(&$1) }
        case .lateDisk:
            .optional(3, "alone: restored disks serve, and the others return late; needs 600 ticks") {
                try $0.lateDisks.inject(&$1)
            }
        case .pauseAtRestore:
            .standing(1000, "when restored disks rejoin, the nodes with newer ones stand still", isOptional: true)
        case .deathAtElection:
            .standing(150, "during a candidacy some node is killed and comes back at once")
        case .deathAtStart:
            .standing(80, "a start ends before the journal's tail is synced again")
        case .deathAfterRot:
            .standing(
                1000, "a node whose entries have rotted is killed before a scrub or a snapshot makes up for them",
                isOptional: true)
        case .heartbeatLoss:
            .standing(20, "a heartbeat is lost")
        case .packetLoss:
            .standing(3, "a packet is lost: it and all behind it on its connection come 200 ms later or more")
        case .clockDrift:
            .standing(500, "a machine's clocks run faster or slower than the others', by up to 1 %")
        case .tornSector:
            .standing(
                1000, "the power cuts a write within a block of 4 KiB: sectors of 512 bytes are old or new, each",
                isOptional: true)
        }
    }

    /// What it does, in half a sentence.
    package var explanation: String { self.definition.explanation }

    package var isStanding: Bool { self.definition.inject == nil }

    var place: Int { Self.places[self]! }
    private static let places = Dictionary(uniqueKeysWithValues: zip(Self.allCases, 0...))
}
