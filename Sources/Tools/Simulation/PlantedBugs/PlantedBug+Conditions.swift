extension PlantedBug {
    /// The options under which fresh seeds expose it, as they follow the seed in a run's word. A run ends at its first
    /// violation, so many ticks cost little.
    var conditions: [String] {
        switch self {
        // Disks and journals.
        case .losesHardState: ["faults=elections"]
        case .emptyDiskVotes: ["faults=disks,no-old-copy"]
        case .needsBothCopies, .blindScrubber: ["faults=rot"]
        case .cutsAtBadChecksum: ["faults=journal-rot,death-after-rot,every=60"]
        case .deniesHoles: ["faults=rot-after-lag,every=200", "ticks=3000"]
        case .missesNoSegment: ["faults=deletions"]
        case .restoresAnyLog: ["faults=rollback,pause-at-restore,every=100", "ticks=600"]
        case .comparesNoHistories: ["workload=writes", "faults=late-disk", "ticks=600"]
        case .keepsAllOfTheLog: ["faults=full-logs"]
        case .forgetsDrops: ["workload=quiet", "faults=process-crash,every=150", "ticks=600"]
        case .keepsLittleLog: ["workload=quiet", "faults=catch-up", "ticks=1200"]
        case .overlooksSickDisks: ["strategy=in-sync", "workload=quiet", "faults=one-sick-disk", "ticks=1200"]
        case .takesTheLeadersWord: ["faults=states"]

        // Networks and clocks. What has to outlast every timeout needs time.
        case .keepsDeadConnections: ["workload=quiet", "faults=dead-connection,every=2500", "ticks=1000"]
        case .deliversGivenUp: ["faults=networks", "ticks=1000"]
        case .hearsNoDoubt, .keepsClients: ["workload=quiet", "faults=stream-cut,every=4000", "ticks=4000"]
        case .fixesTimeouts: ["strategy=primary-backup", "faults=links", "ticks=1000"]
        case .swallowsFaults: ["nodes=5", "workload=quiet", "faults=audited", "ticks=1000"]
        case .reportsFromReplay: ["workload=quiet", "faults=disks,process-crash,every=1500", "ticks=800"]
        case .missesOwnAbsence, .infersOutages, .reportsFromEachPart:
            ["workload=quiet", "faults=audited", "ticks=1000"]
        case .letsTwinsIn: ["faults=twins"]
        case .followsOneClock: ["workload=locks", "faults=clocks", "ticks=600"]

        // Members.
        case .newcomerOverstates, .countsByBirth: ["faults=nodes", "ticks=400"]
        case .promotesHoles: ["faults=membership-change=10,read-only-disk=10,full-disk=5,every=100"]

        // Primaries.
        case .shrinksInSilence: ["strategy=in-sync"]
        case .forgetsAdmissions: ["strategy=in-sync", "faults=process-crash,slow-disk,every=200", "ticks=400"]
        case .missesNoStranger: ["strategy=in-sync", "workload=quiet", "faults=outages", "ticks=6000"]
        case .keepsMutePrimaries: ["strategy=in-sync", "workload=quiet", "faults=stream-cut,every=4000", "ticks=4000"]
        case .keepsTails, .keepsStreams, .losesTails: ["strategy=primary-backup", "faults=tails"]
        case .agreesTooSoon: ["strategy=primary-backup", "nodes=5", "faults=shared-tail,every=500"]
        case .showsRetriedWrites: ["strategy=primary-backup", "workload=writes", "faults=held-log,every=300"]
        case .appointsByLength: ["strategy=primary-backup", "faults=ambushes", "ticks=600"]
        case .decidesLate: ["strategy=primary-backup", "workload=quiet", "faults=ambushes", "ticks=4000"]
        case .confirmsByApplied:
            ["strategy=primary-backup", "workload=writes", "faults=ambush,every=100", "ticks=2000"]
        case .ignoresSeals: ["faults=cut-at-seal,every=100", "ticks=600"]

        // Read leases.
        case .countsLeaseFromGrant: ["reads=lease", "faults=late-grants,every=500", "ticks=600"]
        case .forgetsPromise: ["reads=lease", "faults=forgetful-voter,every=500", "ticks=600"]
        case .readsByOldClock: ["reads=lease", "faults=pause-in-turn,every=300", "ticks=600"]

        case .provesAfterKill: ["faults=latent-trap,every=2000"]

        // Placement.
        case .countsPlacedCopies: ["workload=placed", "nodes=5"]
        case .balancesForEver: ["workload=zoned"]
        case .servesByCatalog: ["workload=sharded"]
        case .dropsUnknownShards: ["workload=sharded", "faults=death-at-election=600", "ticks=50"]
        case .keepsTrackedValues: ["workload=tracking", "nodes=5"]
        case .readsWithoutCopy: ["workload=moving", "nodes=5", "faults=none", "ticks=400"]

        // Access.
        case .leasesFromTheAnswer, .confirmsUnsavedKeys: ["workload=access"]

        // Caches.
        case .readsWhenQueued: ["workload=transactions"]
        case .snapshotsGoOn, .chanceByPlace, .handsOutBesideTheLog, .popsWithoutReply, .publishesAtOnce,
            .scriptsKnowTheirNode, .scriptsEndByTheClock:
            ["workload=applications", "faults=no-state-flip,no-snapshot-rot,no-file-rot,no-journal-rot,no-read-errors"]
        case .evictsLocally, .evictsChangedKeys, .evictsByAmounts, .outrunsEviction: ["workload=evicting"]
        case .evictsUnwatched: ["workload=evicting", "faults=none", "ticks=300"]

        // The proxy.
        case .changesWithoutTicket, .recallsNothing: ["workload=proxied-files"]
        case .resendsWithoutTicket, .keepsOneReply, .resubscribes: ["workload=proxied"]
        case .movesDespiteLoss: ["workload=proxied", "strategy=primary-backup", "faults=tails"]

        // Databases.
        case .answersBeforePredecessors, .sealsHalves, .takesSilenceForNo, .namesUnsyncedPages: ["workload=database"]
        case .fillsTheMargin: ["workload=filling", "faults=none", "ticks=10"]
        case .keepsConnections: ["workload=database", "faults=held-log,transfer,connection-drop,every=150"]

        // Files.
        case .remembersFullDisks: ["workload=files", "faults=none"]
        case .countsWithoutChunks, .namesUnsyncedPacks, .freesPacksEarly, .retriesWithoutSession: ["workload=files"]
        case .trustsOldListings: ["workload=files", "faults=process-crash,every=200", "ticks=400"]
        case .trustsDeletedChunks: ["workload=files", "faults=deleted-chunks,every=1000"]
        case .namesOneCopy: ["workload=files", "faults=full-disk=10,slow-disk,deleted-chunks=20,every=40", "ticks=400"]
        case .countsWithoutPacks: ["workload=files", "faults=disks-in-turn,slow-link,slow-disk,every=300", "ticks=400"]
        case .dropsUnconfirmedCopies: ["workload=files", "faults=nodes", "ticks=400"]

        // The archive.
        case .archivesUnagreed: ["archive=healthy", "strategy=primary-backup", "workload=writes", "faults=tails"]
        case .compactsUnarchived: ["archive=healthy", "faults=transfer,process-crash"]
        case .collectsUnarchived: ["archive=failing", "workload=files", "faults=none"]
        case .joinsHistories: ["archive=failing", "workload=writes", "faults=total-power-cut,every=1000"]
        case .completesWithoutChunks: ["archive=failing", "workload=files", "faults=none"]
        case .holdsNoWrites: ["archive=healthy", "workload=sharded", "nodes=4", "faults=slow-link"]
        case .promotesBeforeMarker: ["archive=promoted", "workload=writes", "faults=none"]

        default: []
        }
    }
}
