package import Replication

/// Mistakes made on purpose, to see that the checks find them. Each breaks a promise that the core rests on. They exist in
/// the simulated shell alone: no real node can be told to make them.
package enum PlantedBug: String, Sendable, CaseIterable {
    case completesBeforeSync = "completes-before-sync"
    case losesHardState = "loses-hard-state"
    case repliesTwice = "replies-twice"
    case ignoresSync = "ignores-sync"
    case repeatsRun = "repeats-run"
    case readsLocally = "reads-locally"
    case retriesFailedSync = "retries-failed-sync"
    case acknowledgesFailedBatch = "acknowledges-failed-batch"
    case emptyDiskVotes = "empty-disk-votes"
    case forgetsIncidents = "forgets-incidents"
    case takesTheLeadersWord = "takes-the-leaders-word"
    case cutsAtBadChecksum = "cuts-at-bad-checksum"
    case deniesHoles = "denies-holes"
    case keepsAllOfTheLog = "keeps-all-of-the-log"
    case needsBothCopies = "needs-both-copies"
    case blindScrubber = "blind-scrubber"
    case forgetsDrops = "forgets-drops"
    case retiresByInference = "retires-by-inference"
    case breaksInvariant = "breaks-invariant"
    case overlooksOldPrograms = "overlooks-old-programs"
    case keepsDeadConnections = "keeps-dead-connections"
    case hearsNoDoubt = "hears-no-doubt"
    case deliversGivenUp = "delivers-given-up"
    case letsTwinsIn = "lets-twins-in"
    case followsOneClock = "follows-one-clock"
    case newcomerOverstates = "newcomer-overstates"
    case countsByBirth = "counts-by-birth"
    case promotesHoles = "promotes-holes"
    case shrinksInSilence = "shrinks-in-silence"
    case forgetsAdmissions = "forgets-admissions"
    case keepsTails = "keeps-tails"
    case keepsStreams = "keeps-streams"
    case appointsByLength = "appoints-by-length"
    case decidesLate = "decides-late"
    case confirmsByApplied = "confirms-by-applied"
    case ignoresSeals = "ignores-seals"
    case missesNoStranger = "misses-no-stranger"
    case snapshotsGoOn = "snapshots-go-on"
    case chanceByPlace = "chance-by-place"
    case handsOutBesideTheLog = "hands-out-beside-the-log"
    case popsWithoutReply = "pops-without-reply"
    case publishesAtOnce = "publishes-at-once"
    case scriptsKnowTheirNode = "scripts-know-their-node"
    case scriptsEndByTheClock = "scripts-end-by-the-clock"
    case losesTails = "loses-tails"
    case agreesTooSoon = "agrees-too-soon"
    case keepsConnections = "keeps-connections"
    case answersBeforePredecessors = "answers-before-predecessors"
    case sealsHalves = "seals-halves"
    case takesSilenceForNo = "takes-silence-for-no"
    case namesUnsyncedPages = "names-unsynced-pages"
    case countsWithoutChunks = "counts-without-chunks"
    case trustsDeletedChunks = "trusts-deleted-chunks"
    case namesUnsyncedPacks = "names-unsynced-packs"
    case countsWithoutPacks = "counts-without-packs"
    case freesPacksEarly = "frees-packs-early"
    case dropsUnconfirmedCopies = "drops-unconfirmed-copies"
    case evictsLocally = "evicts-locally"
    case evictsChangedKeys = "evicts-changed-keys"
    case evictsByAmounts = "evicts-by-amounts"
    case outrunsEviction = "outruns-eviction"
    case evictsUnwatched = "evicts-unwatched"
    case namesOneCopy = "names-one-copy"
    case retriesWithoutSession = "retries-without-session"
    case keepsMutePrimaries = "keeps-mute-primaries"
    case showsRetriedWrites = "shows-retried-writes"
    case missesOwnAbsence = "misses-own-absence"
    case keepsClients = "keeps-clients"
    case missesNoSegment = "misses-no-segment"
    case restoresAnyLog = "restores-any-log"
    case fixesTimeouts = "fixes-timeouts"
    case balancesForEver = "balances-for-ever"
    case dropsUnknownShards = "drops-unknown-shards"
    case servesByCatalog = "serves-by-catalog"
    case readsWithoutCopy = "reads-without-copy"
    case leasesFromTheAnswer = "leases-from-the-answer"
    case confirmsUnsavedKeys = "confirms-unsaved-keys"

    var concernsSpaces: Bool { self == .forgetsDrops || self == .retiresByInference }

    package var explanation: String {
        switch self {
        case .completesBeforeSync: "The core is told that records are durable when they have only been submitted."
        case .losesHardState: "Terms and votes are not written: after a restart a node may vote twice in a term."
        case .repliesTwice: "A client gets each of its replies twice."
        case .ignoresSync: "A sync reports success and makes nothing durable."
        case .repeatsRun: "A restarted node goes on under the number of the run before."
        case .readsLocally: "Reads are answered from what is applied here, without asking anyone."
        case .retriesFailedSync: "A sync that failed is asked for again, and its success believed."
        case .acknowledgesFailedBatch: "A batch that the disk refused counts as durable."
        case .emptyDiskVotes: "An empty disk goes on under its old name: what the others know of it is not heard."
        case .forgetsIncidents: "What a node had written down of open incidents is not given to its next run."
        case .takesTheLeadersWord:
            "The leader's state is taken for what a majority has: its snapshots are lent whoever differs."
        case .cutsAtBadChecksum: "A log is cut at the first entry in the journal that does not check."
        case .deniesHoles:
            "A replica with a hole in its log votes and stands as if it had never had more than what is before it."
        case .keepsAllOfTheLog: "The core is not told of the limit of the log in memory."
        case .needsBothCopies: "A disk counts as lost where one of the two copies of its identity cannot be read."
        case .blindScrubber: "The scrubber reads everything and sees nothing: what rots stays so until it is needed."
        case .forgetsDrops: "A journal does not say that a group was dropped: it comes back with an old catalog."
        case .retiresByInference: "A healthy disk is retired by a node that does not see all groups."
        case .keepsDeadConnections: "A connection that carries nothing is kept, for as long as it does not end."
        case .hearsNoDoubt:
            "A leader that gets no answers leads on, as its heartbeats arrive: nobody counts how long it is waited for."
        case .deliversGivenUp: "What a client was told to be given up goes out again as it was, not void."
        case .letsTwinsIn: "A second process under a living node's number is let in, and pushes that node aside."
        case .followsOneClock:
            "The state's time is the latest that any leader's clock has shown, and waits for it there."
        case .newcomerOverstates: "A newcomer votes before it has the log: it says that it has all of it."
        case .countsByBirth: "A majority is counted by the nodes of the cluster's birth."
        case .promotesHoles: "A learner is made a voter by the length of its log, though it has holes."
        case .shrinksInSilence: "A primary goes on when one other copy has a write; the catalog counts them all."
        case .forgetsAdmissions:
            "Whoever is asked into the set counts for the primary only when it has heard the outcome."
        case .keepsTails: "What a returned primary has and the next one lacks is taken for the next one's log."
        case .appointsByLength:
            "Who has the longest log leads next, whatever its term, and whether its copy counts or not."
        case .decidesLate:
            "That a primary is lost is carried out in a later term of the system group than it was decided in."
        case .confirmsByApplied:
            "Voters tell a primary that it still leads by what they have applied, not by their logs."
        case .ignoresSeals: "Who is elected with a sealed log goes on taking commands."
        case .missesNoStranger: "A node holds nobody for lost whom it has not met since it began."
        case .snapshotsGoOn: "What a checkpoint holds goes on changing until it is written."
        case .chanceByPlace: "Which member of a set chance picks depends on how the replica came to it."
        case .handsOutBesideTheLog: "A node hands a job to its own waiting client when it applies the push."
        case .popsWithoutReply: "A pop whose reply finds no room takes effect, and its jobs are gone."
        case .publishesAtOnce: "A node tells its own clients of a message before it is in the log."
        case .scriptsKnowTheirNode: "What chance gives a script is each node's own."
        case .scriptsEndByTheClock: "A script is ended where its replica has much to do."
        case .keepsStreams: "A node's stream of commands goes on as it was where the next primary lacks some of them."
        case .losesTails: "What a new primary lacks is cut off before it is kept elsewhere."
        case .agreesTooSoon: "A backup takes what is committed for agreed: its snapshots hold what may be cut off."
        case .overlooksOldPrograms: "Entries of a new version are written while a node has the program of before."
        case .keepsConnections: "A connection to SQLite, with its cache, outlives transactions that never were."
        case .answersBeforePredecessors: "A transaction ends well before those are committed whose rows it has read."
        case .namesUnsyncedPages: "A snapshot counts before the pages that it names are durable."
        case .countsWithoutChunks: "A node is up, and votes, as soon as it has the log: its chunks come later."
        case .namesUnsyncedPacks: "Small contents leave the state before their pack is durable."
        case .countsWithoutPacks: "A node counts when it has the names of small objects, without their packs."
        case .freesPacksEarly: "A sparse pack is deleted before its contents are durable in another."
        case .dropsUnconfirmedCopies: "Old holders of a slot delete their chunks before the new ones have them."
        case .trustsDeletedChunks: "A node does not check that its files of chunks still exist."
        case .evictsLocally: "Each replica chooses its own victims when it applies an eviction."
        case .evictsChangedKeys: "A victim is evicted although it was written after it was chosen."
        case .evictsByAmounts: "The leader frees the excess once for each replica."
        case .outrunsEviction: "A leader does not hold back writes while its cache is over the limit."
        case .evictsUnwatched: "WATCH forgets that its key was present, so an eviction of it goes unnoticed."
        case .namesOneCopy: "An entry names chunks as soon as one disk has them."
        case .retriesWithoutSession: "A mount retries a change at another node without a number."
        case .keepsMutePrimaries: "A primary whose heartbeats arrive is not replaced, although its streams fail."
        case .showsRetriedWrites: "The quarantine offers all truncated commands, including those that were resent."
        case .missesOwnAbsence: "Nodes that died together do not record it when they return."
        case .keepsClients: "A node that is cut off does not turn its clients away."
        case .missesNoSegment: "A journal without its newest file is taken for a whole, shorter one."
        case .restoresAnyLog: "After a majority's disks went back, they vote by their own, older logs."
        case .fixesTimeouts: "Timeouts do not follow the round trips."
        case .balancesForEver: "A copy moves to a node that has only one fewer."
        case .dropsUnknownShards: "A node that starts with an old catalog deletes the shards that this lacks."
        case .servesByCatalog: "A shard serves whatever a node's map sends to it."
        case .readsWithoutCopy: "A node that has given up its copy of a database takes its last pages for current."
        case .leasesFromTheAnswer: "A node's lease on users counts from its read's answer, not from when it asked."
        case .confirmsUnsavedKeys: "A node confirms a step of a key rotation before it has saved it."
        case .sealsHalves: "An entry is made in the middle of a transaction."
        case .takesSilenceForNo: "A commit whose answer is lost counts as one that never was."
        case .breaksInvariant: "After a restart an invariant of the code itself breaks: the process dies of it."
        }
    }

    /// Of the space that clients use.
    package var strategy: Strategy {
        switch self {
        case .shrinksInSilence, .forgetsAdmissions, .missesNoStranger, .keepsMutePrimaries: .inSync
        case .fixesTimeouts, .showsRetriedWrites: .primaryBackup
        case .keepsTails, .keepsStreams, .losesTails, .agreesTooSoon: .primaryBackup
        case .appointsByLength, .decidesLate, .confirmsByApplied: .primaryBackup
        default: .consensus
        }
    }

    /// What clients ask.
    var workload: Workload {
        if [.countsWithoutChunks, .trustsDeletedChunks, .namesOneCopy, .retriesWithoutSession].contains(self) {
            return .files
        }
        if [.evictsLocally, .evictsChangedKeys, .evictsByAmounts, .outrunsEviction, .evictsUnwatched].contains(self) {
            return .evicting
        }
        if [.namesUnsyncedPacks, .countsWithoutPacks, .freesPacksEarly, .dropsUnconfirmedCopies].contains(self) {
            return .files
        }
        if self == .balancesForEver { return .zoned }
        if self == .dropsUnknownShards || self == .servesByCatalog { return .sharded }
        if self == .readsWithoutCopy { return .moving }
        if self == .leasesFromTheAnswer || self == .confirmsUnsavedKeys { return .access }
        if self == .followsOneClock { return .locks }
        if self == .confirmsByApplied { return .writes }
        if [.keepsConnections, .answersBeforePredecessors, .sealsHalves, .takesSilenceForNo, .namesUnsyncedPages]
            .contains(self)
        {
            return .database
        }
        return self.isOfMachine || self == .publishesAtOnce ? .applications : .mixed
    }

    /// The state machine makes it.
    var isOfMachine: Bool {
        switch self {
        case .snapshotsGoOn, .chanceByPlace, .handsOutBesideTheLog, .popsWithoutReply, .scriptsKnowTheirNode,
            .scriptsEndByTheClock:
            true
        default: false
        }
    }

    /// For how long faults come.
    var ticks: UInt64 {
        switch self.faults {
        // What has to be long against every patience needs time.
        case .networks, .links, .audited: 1000
        case .clocks: 600
        case .streamCuts, .outages: 500
        case .nodes: 400
        default: SimulationOptions(seed: 0).ticks
        }
    }

    /// The faults under which it shows: those of a run that names none.
    package var faults: FaultModel {
        switch self {
        case .losesHardState: .elections
        case .emptyDiskVotes: .wipes
        case .namesOneCopy: .disks
        case .dropsUnconfirmedCopies: .nodes
        case .forgetsAdmissions: .frequent
        case .takesTheLeadersWord: .states
        case .cutsAtBadChecksum, .needsBothCopies, .blindScrubber: .rot
        case .deniesHoles: .holes
        case .keepsAllOfTheLog: .fullLogs
        case .keepsDeadConnections, .deliversGivenUp: .networks
        case .hearsNoDoubt, .keepsClients, .keepsMutePrimaries: .streamCuts
        case .fixesTimeouts: .links
        case .missesOwnAbsence: .audited
        case .missesNoSegment: .deletions
        case .restoresAnyLog: .rollbacks
        case .missesNoStranger: .outages
        case .letsTwinsIn: .twins
        case .appointsByLength, .decidesLate, .confirmsByApplied, .ignoresSeals: .ambushes
        case .followsOneClock: .clocks
        case .newcomerOverstates, .countsByBirth, .promotesHoles: .nodes
        case .keepsTails, .keepsStreams, .losesTails, .agreesTooSoon, .showsRetriedWrites: .tails
        default: self.workload == .applications ? .withoutRot : FaultModel()
        }
    }
}
