internal import Replication

/// Names a file whatever becomes of its names, as long as it is open or has several. Otherwise `key` must still lead to it.
package struct InodeAddress: Hashable, Sendable {
    package var inode: UInt64
    /// That of a directory ends with "/". The root's is empty.
    package var key: [UInt8]
    /// The numbers of the key's directories, without the root. With them the address follows renames of those
    /// directories, and finds a displaced inode. Mounts give them for what a program has open.
    package var route: [UInt64]?

    package init(_ inode: UInt64, key: [UInt8], route: [UInt64]? = nil) {
        self.inode = inode
        self.key = key
        self.route = route
    }

    var isOfDirectory: Bool { self.inode == NameTree.root || self.key.last == NameTree.slash }
}

/// What a file system shows of a file and S3 does not. Times are nanoseconds since 1970.
package struct InodeStatus: Hashable, Sendable {
    /// Unique in the space. It survives patches and renames, and hard links share it.
    package var inode: UInt64
    package var links: UInt64
    package var changed: UInt64
    /// When a directory last gained or lost a name; 0 if its time was set since.
    package var touched: UInt64 = 0
    package var holeBytes: UInt64 = 0
}

/// A lease's claim on an open file.
package struct Hold: Hashable, Sendable {
    package var inode: UInt64
    /// Differs for each opening, so that a late release does not end the next one.
    package var serial: UInt64

    package init(_ inode: UInt64, serial: UInt64) {
        self.inode = inode
        self.serial = serial
    }
}

/// Asks for a hold on a file that was opened without one.
package struct Claim: Hashable, Sendable {
    package var address: InodeAddress
    package var serial: UInt64

    package init(_ address: InodeAddress, serial: UInt64) {
        self.address = address
        self.serial = serial
    }
}

/// What a mount asks of the state under a lease (decision 0047). Each command renews the lease, and is refused if that has ended.
///
/// A change of a name may give the number of its `directory`. It is then refused as `changed` if the key leads to
/// another.
package enum InodeCommand: Hashable, Sendable {
    case beginLease
    /// The state waits for this lease's reports before it lets go of an inode.
    case beginReportingLease
    case renewLease
    /// The mount has nothing open that lost a name up to this mark, except what it holds or claims. Replies with one
    /// outcome for each claim.
    case report(seen: UInt64, [Claim])
    case endLease
    /// If the lease runs out, its locks are to linger (decision 0083).
    case keepLocks
    /// Brings back a lease whose locks have all lingered. It then holds only the files that it has locks on.
    case resumeLease
    /// Changes the owner or the mode of the root, and replies with its status.
    case describeRoot([MetadataLine])
    /// Replies with the file.
    ///
    /// - byName: the key must name the file, even if the inode is known.
    case open(InodeAddress, serial: UInt64, byName: Bool)
    /// Also releases the lease's locks on these files.
    case release([Hold])
    /// Replies with the file as it is at that instant, or with the conflict.
    case lock(inode: UInt64, FileLock)
    /// A file or a directory, in a directory that exists. A serial other than 0 opens it too.
    case create(key: [UInt8], EntityTag, metadata: [UInt8], contents: [UInt8], serial: UInt64, directory: UInt64? = nil)
    case patch(FilePatch)
    case link(InodeAddress, to: [UInt8], directory: UInt64? = nil)
    case unlink(key: [UInt8], directory: UInt64? = nil)
    case rename(key: [UInt8], to: [UInt8], mayReplace: Bool, directory: UInt64? = nil, newDirectory: UInt64? = nil)

    package static let maxReleased = 1000
    /// One entry claims at most this many open files. A mount's report of more takes several entries.
    static let maxClaims = 128

    var feature: Feature {
        switch self {
        case .keepLocks, .resumeLease, .describeRoot: .lingeringLocks
        default: self.needsChangeFeed ? .mountFeed : .inodes
        }
    }

    private var needsChangeFeed: Bool {
        switch self {
        case .beginLease, .renewLease, .endLease, .release, .lock, .keepLocks, .resumeLease, .describeRoot: false
        case .beginReportingLease, .report: true
        case .open(let address, _, _): address.route != nil
        case .create(_, _, _, _, _, let directory), .unlink(_, let directory): directory != nil
        case .patch(let patch): patch.address.route != nil || ([patch.data] + patch.sources).contains(where: \.hasRoute)
        case .link(let address, _, let directory): address.route != nil || directory != nil
        case .rename(_, _, _, let directory, let newDirectory): directory != nil || newDirectory != nil
        }
    }
}

package enum InodeQuery: Hashable, Sendable {
    /// As `InodeCommand.open`, without a hold.
    case status(InodeAddress, byName: Bool)
    /// As their namesakes in `FilesQuery`. Every entry has a file with a status, whose number is 0 if it is no object.
    case find(directory: [UInt8], name: [UInt8])
    case directory(key: [UInt8], after: [UInt8], limit: UInt32)
    case conflict(inode: UInt64, FileLock)
}

package enum InodeReply: Hashable, Sendable {
    /// - previous: the tag that the patch was applied to.
    /// - crowded: the start of a window that is worth compacting.
    case patched(FileDescription, previous: EntityTag, crowded: UInt64?)
    case conflict(FileLock?)
    /// Bytes of a node's disk.
    case capacity(free: UInt64, total: UInt64)
}
