/// Something that nodes may use only once all of them know it. The wire format page describes each version.
///
/// A release fixes its versions for ever. New features go into the version after the last release's.
@usableFromInline
package enum Feature: Sendable {
    case peerEncryption
    case entryVersions, clockIncidents, mounts
    case placedCaches
    case sealedScripts, stampedCommits
    case pagedSnapshots
    /// A database can be converted to the kind `postgres`.
    case conversions
    /// A database's definitions keep their source, and call functions that earlier releases lack.
    case sourcedDefinitions
    case users, backups, chosenNumbers, stockPostgres
    /// Quotas, eviction, tombstones in checkpoints, and arithmetic that agrees on every processor.
    case eviction
    case balancing, shards, placedDatabases
    /// A space that is on all nodes can be placed on some.
    case latePlacement
    /// Copies of the quarantine, detailed incidents, and continuing after a majority's disks went back.
    case recovery
    /// A node can be asked whether it holds the chunks of files.
    case contentInquiries
    case packs, spreadChunks, mountSessions, inodes
    /// Public access, versioning and lifecycle rules.
    case bucketSettings
    /// Nodes tell each other how much room they have for chunks, and why they bring one.
    case chunkRooms
    /// Extents move out of sparse chunks.
    case relocations
    case reservedSequences, heartbeatChallenges, provedRefusals
    /// A node fetches the others' reports for an operator who cannot reach them.
    case relayedReports
    case sickPostgres, spaceSwaps, backupOptions, plainRefusals
    /// Nodes tell each other their `DiskRoom`, and a space can have a limit on the disk.
    case diskLevels, diskQuotas
    /// The continuous archive, and its incidents.
    case archives
    /// Users have PostgreSQL roles of their own, the right `connect` and prepared passwords. A space of kind `postgres` has a
    /// locale, change streams and reads from standbys, and rebuilds a copy on request.
    case postgresRoles
    /// The cluster's certificate authority is in the catalog, and a join file has the password.
    case authority
    /// The commands of Redis 7.4, hash fields that expire, and client tracking.
    case redis74
    /// A sharded cache's first shard orders its functions and settings.
    case orderedDefinitions
    /// A cache that has no copy left can start empty.
    case emptyRecovery
    /// A space can have its reads answered by lease.
    case readLeases
    /// Mounts follow a feed of changes, open files without an entry, and address directories by number.
    case mountFeed
    /// A renamed object is new for S3, a directory outlives its object, and only a mount changes an inode in place.
    case agreeingFiles
    /// The catalog records crashes, and the commands that all replicas skip.
    case crashContainment
    /// A script is charged for the work that it did, and the oldest scripts of `EVAL` give way to new ones.
    case meteredScripts
    /// Each founding and each recovery begins a history of its own in a backup target.
    /// A restore spares the spaces and objects that were created while it ran.
    case histories
    /// A mount's request names the bucket that it was meant for, and its edits drop checksums that they outdate.
    case boundMounts
    /// Nodes tell each other of a slow disk, and the ledger records it. A change of strategy waits for no retired disk.
    case slowDisks
    /// Join files have the floating address, and the names for certificates.
    case clusterNames
    /// The failover record has the commands of `space upgrade`.
    case postgresUpgrades
    /// A cache answers a transaction that only reads like any other read.
    case readTransactions
    /// The cluster's administrators are members of `kintsugi_operator`. An older primary would not revoke that.
    case postgresOperators
    /// Among copies with equal WAL, a failover prefers the one with the most slots, and then the one whose replay was ahead.
    case rankedWitnesses
    /// The ledger takes facts, and keeps each space's availability.
    case ledgerFacts
    /// A space is not founded on disks that have left the cluster, and its `min-copies` follows the nodes.
    case currentFounders
    /// A transaction or script that meets one of the cache's own limits is undone, and all growth counts as it happens.
    case undoneTransactions
    /// The catalog tells a lack of memory from a crash, and an operator can retry a halted command or lift a ban.
    case memoryCrashes
    /// Clients that wait for a key's elements take turns across all nodes, and one entry has a pipeline's subscriptions.
    case waitingLines
    /// A time entry can set a cache's clock back, and an expiry that was given as a date is stored as one.
    case correctedClocks
    /// Nodes tell each other what their clients meet with and who holds the floating address. The ledger records its absence.
    case clientService
    /// Leaders hold writes for a backup's moment, a bucket's snapshot can be a decision, and the archive has common positions.
    case commonMoments
    /// A cache installs its contents in one step, and a space of kind `postgres` can begin with the archive's files.
    case installs
    /// Nodes compare their histories when they connect, and a confirmed recovery stops the old cluster's nodes.
    case landmarks, fences
    /// The locks of a mount's lease can outlast it, and a mount's root keeps its owner and mode.
    case lingeringLocks
    /// Nodes tell each other which clients are connected to the floating address.
    case clientReports
    /// A replica drives its own copy, and a large message travels in pieces.
    case drivenCopies, messagePieces
    /// Files and readers share a list of extents by a count, and a long list is freed in slices.
    case countedExtents
    /// A new space of kind `postgres` with the locale `C` gets that, and not `C.UTF-8`.
    case plainLocale
    /// A cache keeps the replies to a proxy's writes, which may then be sent again through another node.
    case proxyLanes
    /// A bucket keeps the answers to a proxy's changes, which may then be sent again through another node.
    case proxyTickets
    /// A quarantine item takes over the files of a term that came to nothing.
    case inheritedTails
    /// A bucket that is to have fewer copies gives up those on full disks first.
    case relievedDisks

    /// The protocol version that introduced it.
    @inlinable
    package var version: UInt16 {
        switch self {
        case .peerEncryption: 2
        case .entryVersions, .clockIncidents, .mounts: 3
        case .placedCaches: 4
        case .sealedScripts, .stampedCommits: 5
        case .pagedSnapshots: 6
        case .conversions, .sourcedDefinitions: 10
        case .users, .backups, .chosenNumbers, .stockPostgres, .eviction, .balancing, .shards, .placedDatabases,
            .latePlacement, .recovery, .contentInquiries, .packs, .spreadChunks, .mountSessions, .inodes,
            .bucketSettings, .reservedSequences, .heartbeatChallenges, .provedRefusals:
            7
        case .sickPostgres, .spaceSwaps, .backupOptions, .plainRefusals, .relayedReports, .diskLevels, .diskQuotas,
            .chunkRooms, .relocations, .archives, .authority, .redis74, .orderedDefinitions, .emptyRecovery,
            .postgresRoles, .readLeases, .mountFeed, .agreeingFiles:
            8
        case .crashContainment, .meteredScripts, .histories, .boundMounts, .slowDisks, .postgresUpgrades,
            .readTransactions, .postgresOperators, .rankedWitnesses, .clusterNames, .ledgerFacts, .currentFounders:
            9
        case .undoneTransactions, .memoryCrashes, .waitingLines, .correctedClocks, .commonMoments, .installs,
            .clientService, .clientReports, .landmarks, .fences, .lingeringLocks, .drivenCopies, .messagePieces,
            .countedExtents, .plainLocale, .proxyLanes, .proxyTickets, .inheritedTails, .relievedDisks:
            10
        }
    }
}
