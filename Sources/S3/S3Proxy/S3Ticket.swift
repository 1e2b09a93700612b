package import Files
package import Replication

/// One history of a bucket. A restore or a new bucket of the same name has another group, and a recovery begins a new era.
package struct BucketMark: Hashable, Sendable {
    package let group: GroupID
    package let era: UInt32

    package init(group: GroupID, era: UInt32) {
        self.group = group
        self.era = era
    }
}

/// Where a proxy's change may take effect. A node gives it out before the change is first sent.
package enum S3Lane: Hashable, Sendable {
    case inBucket(BucketMark, MountSessionID)
    /// There is no such bucket, or the proxy's user may not write to it. The request can only create the bucket, and only while
    /// no space from this group on has been dropped.
    case outside(firstGroup: UInt32)
}

/// What a proxy adds to a change, so that it takes effect once.
package struct S3Ticket: Hashable, Sendable {
    package let lane: S3Lane
    /// Grows with each request in the lane.
    package let number: UInt64
    /// Begins at 1, and grows only after an attempt that may have run.
    package var attempt: UInt32 = 1
    /// The request has created its bucket under an earlier ticket, and still has to set the bucket's ACL.
    package var finishesCreation = false

    package init(lane: S3Lane, number: UInt64) {
        self.lane = lane
        self.number = number
    }
}

/// What another node needs to go on with a download.
package struct DownloadMark: Hashable, Sendable {
    /// Stands for the bucket, the object's contents and the range.
    package let contents: Hash128
    /// Nil in a bucket that has never had versioning.
    package let version: VersionID?
    /// When the first node accepted the request's signature, in seconds since 1970.
    package let begunAt: UInt32

    package init(contents: Hash128, version: VersionID?, begunAt: UInt32) {
        self.contents = contents
        self.version = version
        self.begunAt = begunAt
    }
}
