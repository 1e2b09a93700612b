import Formats
package import Replication

/// What S3 calls an ETag: the MD5 of the contents, or for several parts the MD5 of their MD5s with their number.
package struct EntityTag: Hashable, Sendable, BitwiseCopyable, CustomStringConvertible {
    /// The MD5's first byte is the lowest byte of `low`.
    package var md5: Hash128
    /// 0 for contents that came in one piece.
    package var parts: UInt32

    package init(md5: Hash128, parts: UInt32 = 0) {
        self.md5 = md5
        self.parts = parts
    }

    /// Marks the tags that mounts make: no tag of S3 has so many parts.
    package static let mountParts = UInt32(FilesMachine.maxPartNumber) + 1

    /// A mount counts up the tags of a file from one opening to the next. Their upper bits so name a series of commits.
    package var nextInSeries: EntityTag {
        EntityTag(md5: Hash128(low: self.md5.low, high: self.md5.high &+ 1), parts: self.parts)
    }

    func isInSeries(with other: EntityTag) -> Bool {
        self.md5.low == other.md5.low && self.md5.high >> 24 == other.md5.high >> 24
    }

    /// Equal to no file's.
    package static let none = EntityTag(md5: .zero, parts: .max)

    package var md5Bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(self.md5)
        return bytes
    }

    /// Without quotation marks.
    package var description: String {
        let digits = Array("0123456789abcdef".utf8)
        var text: [UInt8] = []
        text.reserveCapacity(32)
        for byte in self.md5Bytes {
            text.append(digits[Int(byte >> 4)])
            text.append(digits[Int(byte & 15)])
        }
        if self.parts > 0 { text += Array("-\(self.parts)".utf8) }
        return String(decoding: text, as: UTF8.self)
    }

    /// - Parameter text: as `description` gives it.
    package init?(_ text: some StringProtocol) {
        let pieces = text.utf8.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard pieces.count <= 2, pieces[0].count == 32 else { return nil }
        var words: [UInt64] = [0, 0]
        for (at, digit) in pieces[0].enumerated() {
            guard let value = Character(UnicodeScalar(digit)).hexDigitValue else { return nil }
            words[at / 16] |= UInt64(value) << UInt64((at % 16) / 2 * 8 + (at % 2 == 0 ? 4 : 0))
        }
        self.md5 = Hash128(low: words[0], high: words[1])
        self.parts = 0
        if pieces.count == 2 {
            guard let parts = UInt32(String(decoding: Array(pieces[1]), as: UTF8.self)), parts > 0 else { return nil }
            self.parts = parts
        }
    }
}

/// Contents without a name yet, or a copy that a reader holds on to. They belong to one run of one node's server, and are
/// given up when a later run of that node has claimed the space.
package struct Handle: Hashable, Sendable, BitwiseCopyable {
    package var node: UInt32
    package var run: UInt64
    package var number: UInt64

    package init(node: UInt32, run: UInt64, number: UInt64) {
        self.node = node
        self.run = run
        self.number = number
    }
}

/// What has to be true when a write takes effect.
package enum Condition: Hashable, Sendable {
    case none
    case absent
    case present
    case tag(EntityTag)
}

package enum ContentSource: Hashable, Sendable {
    /// They stay in the state: for small contents.
    case bytes([UInt8])
    /// Of one writer, each named for the first time. They are durable at a majority of the holders, or:
    ///
    /// 1. The entry is agreed. Its writer dies before the chunks are anywhere.
    /// 2. The file has a length and no contents.
    ///
    /// - placement: the version that they were written for.
    case chunks([Chunk], placement: UInt64)
    /// A part of another file's contents, by reference; while the key, or a noncurrent version of it, has that number.
    ///
    /// - snapshot: the one that names it; 0 for the living tree.
    case file(key: [UInt8], snapshot: UInt64 = 0, number: UInt64, offset: UInt64, length: UInt64)
    /// By reference, of what some parts of an upload hold, one after the other.
    case parts(upload: UInt64, key: [UInt8], ClosedRange<UInt16>, offset: UInt64, length: UInt64)
    /// One after the other: neither chunks nor others of its kind.
    case several([ContentSource])
    /// A hole.
    case zeros(UInt64)
    /// By reference, of what a file holds now.
    case inode(InodeAddress, offset: UInt64, length: UInt64)

    var hasRoute: Bool {
        switch self {
        case .inode(let address, _, _): address.route != nil
        case .several(let sources): sources.contains(where: \.hasRoute)
        case .bytes, .chunks, .file, .parts, .zeros: false
        }
    }

    fileprivate var needsInodes: Bool {
        switch self {
        case .zeros, .inode: true
        case .several(let sources): sources.contains(where: \.needsInodes)
        case .bytes, .chunks, .file, .parts: false
        }
    }
}

package enum ContentDestination: Hashable, Sendable {
    /// The new object takes the place of an old one.
    case object(key: [UInt8], Condition)
    /// The same for a copy. It has its source's tag, by which `object` could take it for a mount's commit to the file in place.
    case copy(key: [UInt8], Condition)
    case part(upload: UInt64, key: [UInt8], number: UInt16)
    case handle(Handle)
}

package enum FilesCommand: Hashable, Sendable {
    /// A run of a node begins: what its earlier runs held is given up, and what they wrote and did not name.
    case claim(MemberID, run: Run, address: String)
    /// Of the chunks of a writer all with lower numbers are named, or never will be.
    case settle(node: UInt32, writer: UInt32, below: UInt32)
    /// Moves small contents into chunks that were written for this placement.
    case pack([Pack], placement: UInt64)
    /// Moves extents into a chunk that was written for this placement.
    case relocate(Relocation, placement: UInt64)
    /// Each chunk is to be on so many nodes.
    case spread(copies: UInt8)
    case locate(NodeID, ChunkSite)
    /// Where chunks are to be from now on: the cluster's voters, as the entry of its log with this number has them.
    case place([MemberID], version: UInt64)
    /// A member has all that was named when this version came.
    case whole(MemberID, version: UInt64)
    case discard(Handle)
    /// Has the handle hold whatever the name leads to. The reply is that of `FilesQuery.object` without pieces, `withAccess`. Its
    /// number is the handle's own file, which sources may name under the object's key.
    case pin(ObjectName, by: Handle)
    /// - metadata: kept as it is, and given back with the object.
    case write(ContentSource, to: ContentDestination, EntityTag, metadata: [UInt8])
    /// Replaces an object's metadata, while it is still the one with that number.
    case describe(key: [UInt8], number: UInt64, metadata: [UInt8])
    /// Replies with one outcome for each key: `removed`, or with versioning `deleted`.
    case remove([[UInt8]], Condition)
    /// As file systems do: a directory goes only if it holds nothing, and the one that held it stays.
    ///
    /// - number: of the file or of the directory.
    case unlink(key: [UInt8], number: UInt64)
    /// Gives a file another name, or a directory (both end with "/") with all that is in it. A file that had the name goes, and a
    /// directory that holds nothing.
    case rename(key: [UInt8], number: UInt64, to: [UInt8])
    case beginUpload(key: [UInt8], metadata: [UInt8])
    case completeUpload(UInt64, key: [UInt8], parts: [UploadPart], EntityTag, metadata: [UInt8], Condition)
    case abortUpload(UInt64, key: [UInt8])
    /// Of the space itself: access keys, rules for browsers. Nil takes it away.
    case setting(name: [UInt8], value: [UInt8]?)
    /// Keeps all names as they are now, and what they name.
    case snapshot(label: String)
    /// Its names are gone at once; what nothing else names goes with the entries that follow.
    case dropSnapshot(label: String)
    /// Asks whether anything is still to go. It brings an entry, and with it the next of that.
    case release
    /// Forgets the writer of a node that keeps no chunks and is away, with its handles and unnamed chunks.
    case dismiss(node: UInt32, writer: UInt32)
    case openSession(nonce: UInt64)
    case closeSession(MountSessionID)
    /// Adds entries of a backup. Later files get numbers above `lastNumber`, so they share no inode with restored ones.
    /// Unless it `overwrites`, it skips the keys that have an object.
    case restore([RestoredEntry], lastNumber: UInt64, overwrites: Bool = true)
    /// As `describe`, if the metadata is still `from`. Otherwise a change of tags could bring back an ACL that was just withdrawn.
    case amend(key: [UInt8], number: UInt64, from: [UInt8], to: [UInt8])
    /// Nil removes the setting.
    case configure(BucketSetting, [UInt8]?)
    /// Permanently. The condition is about the version that is named.
    case removeVersions([ObjectName], Condition)
    /// Refuses all later writes, if the bucket is empty.
    case close
    /// Under a lease, or `MountLease.unfenced`.
    case leased(UInt64, InodeCommand)
    /// A mount's change, which takes effect at most once. These are not nested.
    indirect case numbered(MountTicket, FilesCommand)
    indirect case proxied(LaneCommand)

    /// The entry version from which all nodes know the command.
    var version: UInt16 {
        switch self {
        case .proxied: Feature.proxyTickets.version
        case .pack: Feature.packs.version
        case .relocate: Feature.relocations.version
        case .spread, .locate: Feature.spreadChunks.version
        case .pin, .write(_, .copy, _, _): Feature.agreeingFiles.version
        case .leased(_, let command): command.feature.version
        case .write(let source, _, _, _) where source.hasRoute: Feature.mountFeed.version
        case .numbered(_, let command): max(Feature.mountSessions.version, command.version)
        case .write(let source, _, _, _) where source.needsInodes: Feature.inodes.version
        case .unlink, .rename, .write(.parts, _, _, _), .write(.several, _, _, _): Feature.mounts.version
        case .restore(_, _, false): Feature.histories.version
        case .dismiss, .openSession, .closeSession, .restore: Feature.mountSessions.version
        case .amend, .configure, .removeVersions, .close: Feature.bucketSettings.version
        default: 2
        }
    }

    package struct UploadPart: Hashable, Sendable {
        package var number: UInt16
        package var tag: EntityTag

        package init(number: UInt16, tag: EntityTag) {
            self.number = number
            self.tag = tag
        }
    }
}

/// The bytes of a file that a reader wants.
package enum FileRange: Hashable, Sendable {
    case all
    /// Up to the end where `last` is beyond it.
    case from(UInt64, last: UInt64)
    case last(UInt64)
}

package enum FilesQuery: Hashable, Sendable {
    /// Its description, and of its contents what lies in the range: of what is in the state up to `limit` bytes.
    ///
    /// - snapshot: the one that names it; 0 for the living tree.
    case object(key: [UInt8], snapshot: UInt64 = 0, FileRange, limit: UInt32)
    /// Of what a handle holds.
    case handle(Handle, offset: UInt64, limit: UInt32)
    case list(Listing, snapshot: UInt64 = 0)
    /// What has this name, without a "/" at its end: a file, a directory, or both. `directory` ends with "/", or is empty.
    case find(directory: [UInt8], name: [UInt8], snapshot: UInt64 = 0)
    /// What a directory holds; `key` ends with "/", or is empty.
    case directory(key: [UInt8], snapshot: UInt64 = 0, after: [UInt8], limit: UInt32)
    /// Bytes, or where they are, of a file or of parts.
    case contents(ContentSource, limit: UInt32)
    case uploads(prefix: [UInt8], afterKey: [UInt8], afterUpload: UInt64, limit: UInt32)
    case parts(upload: UInt64, key: [UInt8], after: UInt16, limit: UInt32)
    case settings(prefix: [UInt8])
    case usage
    /// Those with higher names.
    case chunks(after: UInt64, limit: UInt32)
    /// Which chunks were named or let go of since a mark, and which of those and of `among` are named now.
    case chunkChanges(since: ChunkMark?, among: [ChunkName])
    /// Where the piece is now.
    case packed(PackedPiece)
    /// Parts of objects that lie in any of these: of what comes next the first `limit` pieces are looked at.
    case owners(of: [ChunkName], from: ContentPosition, limit: UInt32)
    /// That of a label, or all: empty.
    case snapshots(label: String)
    /// Of files that only snapshots name: those after this place in their order.
    case kept(after: [UInt8], limit: UInt32)
    /// Looks for an inode number among the next files from this key on. The reply is a page with at most one item.
    case locate(inode: UInt64, from: [UInt8])
    /// As `object`, of one version.
    case version(key: [UInt8], VersionID, FileRange, limit: UInt32)
    /// - after: the listing begins with the older versions of its key `after`.
    case versions(Listing, after: VersionID?)
    /// Adds the bucket's policy and ACL of the same instant to the reply. These are not nested.
    indirect case withAccess(FilesQuery)
    case inode(InodeQuery, snapshot: UInt64 = 0)
    /// Of the living tree. The reply is `followed`.
    case changes(FeedQuestion)
    /// As `InodeQuery.directory`, with each file as a `RestoredEntry` has it.
    case savedDirectory(key: [UInt8], snapshot: UInt64 = 0, after: [UInt8], limit: UInt32)

    package struct Listing: Hashable, Sendable {
        package var prefix: [UInt8]
        /// Keys that have it after the prefix count as one, up to and with it. Empty: none.
        package var delimiter: [UInt8]
        /// Only what comes after it.
        package var after: [UInt8]
        package var limit: UInt32

        package init(prefix: [UInt8] = [], delimiter: [UInt8] = [], after: [UInt8] = [], limit: UInt32 = 1000) {
            self.prefix = prefix
            self.delimiter = delimiter
            self.after = after
            self.limit = limit
        }
    }
}

/// A place among the contents of all files.
package struct ContentPosition: Hashable, Sendable {
    /// Current objects, files that only snapshots have, and noncurrent versions.
    enum Section: UInt8 { case current, kept, history }

    var section = Section.current
    /// A place in the section's order.
    package var key: [UInt8] = []
    package var offset: UInt64 = 0

    /// Before all of them.
    package init() {}
}

/// A file without its contents.
package struct FileDescription: Hashable, Sendable {
    /// No other file of the space has or will have it: contents that are replaced are another file.
    package var number: UInt64
    package var size: UInt64
    package var modified: WallTime
    package var tag: EntityTag
    package var metadata: [UInt8]
    /// Only in replies to an `InodeCommand` or an `InodeQuery`.
    package var status: InodeStatus?

    /// The number that older mounts know the file by. If a mount wrote the file, it survives writes and renames.
    package var inode: UInt64 { self.tag.parts == EntityTag.mountParts ? self.tag.md5.low : self.number }

    package init(number: UInt64, size: UInt64, modified: WallTime, tag: EntityTag, metadata: [UInt8] = []) {
        self.number = number
        self.size = size
        self.modified = modified
        self.tag = tag
        self.metadata = metadata
    }
}

package struct SnapshotDescription: Hashable, Sendable {
    /// No other one of the space has or will have it.
    package var number: UInt64
    package var label: String
    package var taken: WallTime
    package var files: UInt64
    package var bytes: UInt64
}

/// A part of a file's contents: as it is, or where it is.
package enum ContentPiece: Hashable, Sendable {
    case bytes([UInt8])
    case chunk(Chunk, start: UInt32, length: UInt32)
    case packed(PackedPiece)

    package var length: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .chunk(_, _, let length): Int(length)
        case .packed(let piece): Int(piece.length)
        }
    }
}

/// What a command or a query comes to.
package enum FilesReply: Hashable, Sendable {
    case done
    case claimed(writer: UInt32)
    case written(FileDescription)
    case removed([Refusal?])
    case begun(upload: UInt64)
    /// `offset` and `length` are of the whole range that was asked for.
    case object(FileDescription, offset: UInt64, length: UInt64, [ContentPiece])
    case pieces([ContentPiece])
    case page(Page)
    case entries([Entry], isTruncated: Bool)
    case uploads([Upload], isTruncated: Bool)
    case parts([Part], metadata: [UInt8], isTruncated: Bool)
    case settings([Setting])
    case usage(files: UInt64, bytes: UInt64, created: WallTime)
    case chunks(ChunkPage)
    case chunkChanges(ChunkChanges)
    /// Nil if nothing comes after it.
    case owners([FilePart], next: ContentPosition?)
    /// Oldest first.
    case snapshots([SnapshotDescription])
    case kept(KeptFiles)
    /// Whether more is to go.
    case releasing(Bool)
    case session(MountSessionID)
    /// The ticket's session is closed. This attempt had no effect.
    case noSession
    /// The mount or proxy no longer waits for this attempt, which had no effect.
    case outdated
    /// What the earlier attempts at a proxy's request have done.
    case recalled([KeptStep])
    case refused(Refusal)
    case deleted([DeletionOutcome])
    case versions(VersionPage)
    case inode(InodeReply)
    /// With this node's feed as it was afterwards. It is never the reply of an entry.
    indirect case followed(FeedAnswer, FilesReply)
    /// A reply about one object, from a bucket with versioning or lifecycle rules.
    indirect case noted(ObjectNotes, FilesReply)
    /// A setting that the bucket lacks is empty.
    indirect case withAccess(policy: [UInt8], acl: [UInt8], FilesReply)

    package var withoutNotes: FilesReply { if case .noted(_, let reply) = self { reply } else { self } }
    package var notes: ObjectNotes { if case .noted(let notes, _) = self { notes } else { ObjectNotes() } }

    package enum Refusal: UInt8, Error {
        case malformed = 1
        case noSuchKey = 2
        case noSuchUpload = 3
        case conditionFailed = 4
        /// The source is another file by now: look again.
        case changed = 5
        /// By a run that is over, or of chunks that it has given up.
        case notHeld = 6
        case invalidPart = 7
        case partTooSmall = 8
        case rangeOutside = 9
        /// The chunks were written for an older placement.
        case moved = 10
        case noSuchSnapshot = 11
        case snapshotExists = 12
        case tooManySnapshots = 13
        /// A directory that holds something.
        case notEmpty = 14
        /// A directory would lie in itself.
        case insideItself = 15
        case noSuchVersion = 16
        /// Versions belong to keys, so a directory cannot take its files to other keys in one step.
        case keepsVersions = 17
        /// The bucket is being deleted.
        case closed = 18
        case leaseEnded = 19
        /// Of leases, open files, locks, links or metadata.
        case limitReached = 20
    }

    /// As file systems see it.
    package struct Entry: Hashable, Sendable {
        /// In its directory; that of a directory ends with "/".
        package var name: [UInt8]
        /// As long as there is a directory of this name. Of a file: of the directory that has the same name, or 0.
        package var directory: UInt64
        /// Nil for a directory that nobody made.
        package var file: FileDescription?

        package init(name: [UInt8], directory: UInt64, file: FileDescription?) {
            self.name = name
            self.directory = directory
            self.file = file
        }
    }

    package struct Page: Hashable, Sendable {
        package enum Item: Hashable, Sendable {
            case object(key: [UInt8], FileDescription)
            case commonPrefix([UInt8])
        }
        package var items: [Item] = []
        /// Nil if nothing comes after it: what the next listing begins after.
        package var next: [UInt8]?
    }

    package struct Upload: Hashable, Sendable {
        package var key: [UInt8]
        package var number: UInt64
        package var begun: WallTime
    }

    package struct Part: Hashable, Sendable {
        package var number: UInt16
        package var description: FileDescription
    }

    package struct Setting: Hashable, Sendable {
        package var name: [UInt8]
        package var value: [UInt8]
    }

    /// Files that only snapshots name.
    package struct KeptFiles: Hashable, Sendable {
        package var bytes: UInt64 = 0
        /// Those of them that only one snapshot names, by its number.
        package var alone: [UInt64: UInt64] = [:]
        /// Nil if nothing comes after it.
        package var next: [UInt8]?
    }

    package struct FilePart: Hashable, Sendable {
        package var key: [UInt8]
        /// The newest that names the file; empty where the living tree does.
        package var snapshot: String
        package var offset: UInt64
        package var length: UInt64
    }
}
