/// What an S3 client needs. This key opens all buckets.
package struct FilesEnvironment: Codable, Equatable, Sendable {
    package var endpoint: String
    package var access_key: String
    package var secret_key: String
    package var region: String

    package init(endpoint: String, access_key: String, secret_key: String, region: String) {
        self.endpoint = endpoint
        self.access_key = access_key
        self.secret_key = secret_key
        self.region = region
    }
}

package struct FilesUsage: Codable, Equatable, Sendable {
    package struct Space: Codable, Equatable, Sendable {
        package var space: String
        package var files: Int
        package var bytes: Int
        /// Of files that only snapshots have.
        package var snapshot_bytes: Int
        /// Beside the log, on the node that was asked.
        package var disk_bytes: Int

        package init(space: String, files: Int, bytes: Int, snapshot_bytes: Int, disk_bytes: Int) {
            self.space = space
            self.files = files
            self.bytes = bytes
            self.snapshot_bytes = snapshot_bytes
            self.disk_bytes = disk_bytes
        }
    }

    package var spaces: [Space]

    package init(spaces: [Space]) { self.spaces = spaces }
}

/// The copies of a space's contents on all nodes.
package struct FileCopies: Codable, Equatable, Sendable {
    package struct Part: Codable, Equatable, Sendable {
        package var file: String
        /// The newest that has it, if the space itself does not.
        package var snapshot: String?
        package var offset: UInt64
        package var length: UInt64

        package init(file: String, snapshot: String? = nil, offset: UInt64, length: UInt64) {
            self.file = file
            self.snapshot = snapshot
            self.offset = offset
            self.length = length
        }
    }

    package var space: String
    package var files: Int
    package var bytes: Int
    /// Of files that only snapshots have.
    package var snapshot_bytes: Int
    package var chunks: Int
    /// Wanted of each chunk.
    package var copies: Int
    /// Chunks that have fewer.
    package var short: Int
    /// What no reachable node has.
    package var lost: [Part]
    /// Chunks with no copy, with one, and so on.
    package var with_copies: [Int]
    package var away: [Int]
    /// The command line adds this field and the next two, from the nodes' scrubbers.
    package var oldest_unverified_seconds: UInt64?
    package var damaged: Int?
    package var repaired: Int?

    package init(
        space: String, files: Int, bytes: Int, snapshot_bytes: Int, chunks: Int, copies: Int, short: Int, lost: [Part],
        with_copies: [Int], away: [Int], oldest_unverified_seconds: UInt64? = nil, damaged: Int? = nil,
        repaired: Int? = nil
    ) {
        self.space = space
        self.files = files
        self.bytes = bytes
        self.snapshot_bytes = snapshot_bytes
        self.chunks = chunks
        self.copies = copies
        self.short = short
        self.lost = lost
        self.with_copies = with_copies
        self.away = away
        self.oldest_unverified_seconds = oldest_unverified_seconds
        self.damaged = damaged
        self.repaired = repaired
    }
}

package struct AccessKeyList: Codable, Equatable, Sendable {
    package var keys: [AccessKeyInfo]

    package init(keys: [AccessKeyInfo]) { self.keys = keys }
}

package struct AccessKeyInfo: Codable, Equatable, Sendable {
    package var access_key: String
    /// Only when the key is created.
    package var secret_key: String?
    package var space: String
    /// read or write.
    package var can: String

    package init(access_key: String, secret_key: String? = nil, space: String, can: String) {
        self.access_key = access_key
        self.secret_key = secret_key
        self.space = space
        self.can = can
    }
}

package struct FilesSnapshotList: Codable, Equatable, Sendable {
    package var space: String
    /// Of files that only snapshots have.
    package var kept_bytes: Int
    package var snapshots: [FilesSnapshotInfo]

    package init(space: String, kept_bytes: Int, snapshots: [FilesSnapshotInfo]) {
        self.space = space
        self.kept_bytes = kept_bytes
        self.snapshots = snapshots
    }
}

package struct FilesSnapshotInfo: Codable, Equatable, Sendable {
    package var label: String
    package var bucket: String
    package var taken: String
    package var files: Int
    package var bytes: Int
    /// Of files that nothing else has: dropping the snapshot frees these.
    package var own_bytes: Int

    package init(label: String, bucket: String, taken: String, files: Int, bytes: Int, own_bytes: Int) {
        self.label = label
        self.bucket = bucket
        self.taken = taken
        self.files = files
        self.bytes = bytes
        self.own_bytes = own_bytes
    }
}
