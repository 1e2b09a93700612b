import Files
import Replication

/// Calls of a mount and of S3, links, versioning, lifecycle rules and snapshots, one after the other on the same few names. Each
/// command is to take effect once, and `check` follows it. `MixedTrial` runs it on one machine, and `MixedClient` on a cluster.
final class MixedWorkload {
    private struct Opening {
        let inode: BucketModel.Inode
        let serial: UInt64
    }

    /// It comes before all other keys, so the first step of a sweep covers it.
    static let root = "!/"
    private static let directories = ["", "a/", "b/", "a/d/", "b/d/"].map { MixedWorkload.root + $0 }
    private static let files = ["f", "g", "a/f", "a/g", "b/f", "a/d/f", "b/d/f"].map { MixedWorkload.root + $0 }
    private static let lease: UInt64 = 55
    private static let maxOpenings = 3
    private static let maxSnapshots = 2
    /// A reply lists no more pieces than `FilesMachine.maxPieces`.
    private static let maxTextBytes = 100
    static let day = Nanoseconds.seconds(86_400)

    private var random: Random
    private let model = BucketModel()
    private let knowsCopies: Bool
    private var step: UInt64 = 0
    /// Commands that belong to the last one.
    private var sequel = [FilesCommand.leased(MixedWorkload.lease, .beginLease)]
    private var openings: [Opening] = []
    private var snapshots: [(label: String, tree: BucketReader.Tree)] = []
    // As of the last check.
    private(set) var tree = BucketReader.Tree()
    private var versions: [String: [VersionPage.Version]] = [:]
    private var latest = WallTime(nanoseconds: 0)

    /// - Parameter version: of the log's entries.
    init(seed: UInt64, version: UInt16) {
        self.random = Random(seed: seed)
        self.knowsCopies = version >= Feature.agreeingFiles.version
    }

    /// A lifecycle rule is still set.
    var isInTheMiddle: Bool { !self.sequel.isEmpty }

    /// - Parameter now: the time of its entry, if that is known. Only then do rules count days, and are null versions removed: a
    ///   second attempt could hit another.
    func next(at now: WallTime?) -> FilesCommand {
        self.step += 1
        if !self.sequel.isEmpty { return self.sequel.removeFirst() }
        while true {
            let command =
                switch self.random.below(10) {
                case 0..<3: self.objectCall(mayRemoveNull: now != nil)
                case 3..<9: self.mountCall().map { FilesCommand.leased(Self.lease, $0) }
                default: self.bucketCall(at: now)
                }
            if let command { return command }
        }
    }

    /// - Parameter now: as for `next`.
    func check(_ bucket: BucketReader, at now: WallTime?) throws {
        let check = ModelCheck(model: self.model, bucket: bucket, earliest: now ?? self.latest)
        self.tree = try bucket.tree()
        self.versions = try bucket.versions()
        try check.compare(self.tree, try bucket.entries())
        try check.compare(self.versions)
        for opening in self.openings { try check.compare(open: opening.inode) }
        for (label, tree) in self.snapshots {
            guard case .snapshots(let found) = try bucket.reply(to: .snapshots(label: label)),
                let snapshot = found.first,
                try bucket.tree(snapshot: snapshot.number) == tree
            else { throw Violation(.objectsReadable, "the snapshot \(label) has changed") }
        }
        self.latest = self.versions.values.joined().map(\.file.modified).reduce(self.latest, max)
    }

    // MARK: Choices

    private func pick<Value>(_ values: [Value]) -> Value? {
        values.isEmpty ? nil : values[Int(self.random.below(UInt64(values.count)))]
    }

    private func anyKey() -> String {
        self.pick(self.random.chance(1, in: 4) ? Self.directories : Self.files) ?? Self.root
    }

    private func anyFile() -> (key: String, inode: BucketModel.Inode)? {
        guard let key = self.pick(self.model.objects.keys.filter { !$0.isDirectory }.sorted()),
            let inode = self.model.objects[key]?.inode
        else { return nil }
        return (key, inode)
    }

    private func anyDirectory() -> String? { self.pick(self.model.directories.keys.sorted()) }

    /// A mount's tag, in a series of the opening's own.
    private func tag(file: UInt64, opening: UInt64) -> EntityTag {
        EntityTag(md5: Hash128(low: file, high: opening << 32 + self.step), parts: EntityTag.mountParts)
    }

    // MARK: S3

    private func objectCall(mayRemoveNull: Bool) -> FilesCommand? {
        let key = self.anyKey()
        let (name, text) = (Array(key.utf8), key.isDirectory ? "" : "\(self.step)")
        switch self.random.below(7) {
        case 0, 1:
            let tag = EntityTag(md5: Hash128(low: self.step, high: 0))
            self.model.put(BucketModel.Inode(text, tag: tag), at: key)
            return .write(.bytes(Array(text.utf8)), to: .object(key: name, .none), tag, metadata: [])
        case 2:
            // An earlier edition of a mount's file comes back from another bucket.
            guard let (key, old) = self.anyFile(), old.tag.parts == EntityTag.mountParts else { return nil }
            let (name, tag) = (Array(key.utf8), self.tag(file: old.tag.md5.low, opening: self.step))
            self.model.put(BucketModel.Inode("saved", tag: tag), at: key)
            let destination: ContentDestination = self.knowsCopies ? .copy(key: name, .none) : .object(key: name, .none)
            return .write(.bytes(Array("saved".utf8)), to: destination, tag, metadata: [])
        case 3:
            guard !key.isDirectory, let (from, inode) = self.anyFile(), let file = self.versions[from]?.first?.file
            else { return nil }
            let tag = self.tag(file: inode.tag.md5.low, opening: self.step)
            self.model.put(BucketModel.Inode(inode.text, tag: tag), at: key)
            let source = ContentSource.file(key: Array(from.utf8), number: file.number, offset: 0, length: file.size)
            return .write(source, to: .object(key: name, .none), tag, metadata: [])
        case 4:
            self.model.delete(key)
            return .remove([name], .none)
        default:
            guard let (place, version) = self.pick(Array(self.versions[key, default: []].prefix(2).enumerated())),
                version.id != .null || mayRemoveNull
            else { return nil }
            self.model.removeVersion(place, of: key)
            return .removeVersions([ObjectName(name, version: version.id)], .none)
        }
    }

    private func bucketCall(at now: WallTime?) -> FilesCommand? {
        switch self.random.below(12) {
        case 0:
            self.model.hasVersioning = true
            return .configure(.versioning, Versioning.enabled.encoded)
        case 1..<6:
            guard self.snapshots.count < Self.maxSnapshots else {
                return .dropSnapshot(label: self.snapshots.remove(at: Int(self.random.below(2))).label)
            }
            self.snapshots.append(("mixed-\(self.step)", self.tree))
            return .snapshot(label: "mixed-\(self.step)")
        default: return self.expiry(at: now)
        }
    }

    private func expiry(at now: WallTime?) -> FilesCommand? {
        guard let prefix = self.anyDirectory(), now != nil || prefix != Self.root else { return nil }
        var rule = Lifecycle.Rule()
        rule.prefix = Array(prefix.utf8)
        if now == nil { rule.date = 0 } else { rule.days = 1 }
        self.model.expire(under: prefix, withMarkers: now != nil) { time in
            now.map { time.nanoseconds / Self.day + 2 <= $0.nanoseconds / Self.day } ?? true
        }
        self.sequel = [.configure(.lifecycle, nil), .leased(Self.lease, .renewLease)]
        return .configure(.lifecycle, Lifecycle(rules: [rule]).encoded)
    }

    // MARK: A mount

    private func mountCall() -> InodeCommand? {
        switch self.random.below(16) {
        case 0..<4: self.create()
        case 4: self.openOrClose()
        case 5..<8: self.append()
        case 8, 9: self.changeMode()
        case 10, 11: self.link()
        case 12: self.unlink()
        case 13, 14: self.renameFile()
        default: self.renameDirectory()
        }
    }

    private func create() -> InodeCommand? {
        let key = self.anyKey()
        guard self.model.isFree(key) else { return nil }
        let inode = BucketModel.Inode("", mode: "\(self.step)", tag: self.tag(file: self.step, opening: self.step))
        let opens = !key.isDirectory && self.openings.count < Self.maxOpenings
        self.model.put(inode, at: key, opening: self.step)
        if opens { self.openings.append(Opening(inode: inode, serial: self.step)) }
        return .create(
            key: Array(key.utf8), inode.tag, metadata: MetadataLine(BucketReader.modeLine, inode.mode).encoded,
            contents: [], serial: opens ? self.step : 0)
    }

    private func openOrClose() -> InodeCommand? {
        guard let (key, inode) = self.anyFile() else { return nil }
        let own = self.openings.firstIndex { $0.inode === inode }
        if let closed = own ?? (self.openings.count < Self.maxOpenings ? nil : 0) {
            let opening = self.openings.remove(at: closed)
            return .release([Hold(opening.inode.number ?? 0, serial: opening.serial)])
        }
        self.openings.append(Opening(inode: inode, serial: self.step))
        return .open(InodeAddress(inode.number ?? 0, key: Array(key.utf8)), serial: self.step, byName: true)
    }

    private func append() -> InodeCommand? {
        guard let opening = self.pick(self.openings), opening.inode.text.utf8.count < Self.maxTextBytes else {
            return nil
        }
        let (inode, text) = (opening.inode, "+\(self.step)")
        let tag = self.tag(file: inode.tag.md5.low, opening: opening.serial)
        var patch = FilePatch(InodeAddress(inode.number ?? 0, key: []))
        patch.tag = tag
        patch.data = .bytes(Array(text.utf8))
        patch.writes = [FilePatch.Write(at: nil, from: 0, length: UInt64(text.utf8.count))]
        self.model.append(text, to: inode, tag: tag, opening: opening.serial)
        return .patch(patch)
    }

    private func changeMode() -> InodeCommand? {
        let mode = "\(self.step)"
        var patch: FilePatch
        if self.random.chance(1, in: 2), let (key, inode) = self.anyFile() {
            patch = FilePatch(InodeAddress(inode.number ?? 0, key: Array(key.utf8)))
            inode.mode = mode
        } else if let key = self.anyDirectory() {
            patch = FilePatch(InodeAddress(self.model.directories[key]?.number ?? 0, key: Array(key.utf8)))
            self.model.setMode(mode, ofDirectory: key)
        } else {
            return nil
        }
        patch.lines = [MetadataLine(BucketReader.modeLine, mode)]
        return .patch(patch)
    }

    private func link() -> InodeCommand? {
        guard let (key, inode) = self.anyFile(), let newKey = self.pick(Self.files), self.model.isFree(newKey) else {
            return nil
        }
        self.model.put(inode, at: newKey)
        return .link(InodeAddress(inode.number ?? 0, key: Array(key.utf8)), to: Array(newKey.utf8))
    }

    private func unlink() -> InodeCommand? {
        guard let key = self.random.chance(1, in: 2) ? self.anyFile()?.key : self.anyDirectory(),
            self.model.isEmpty(key)
        else { return nil }
        self.model.unlink(key)
        return .unlink(key: Array(key.utf8))
    }

    private func renameFile() -> InodeCommand? {
        guard let key = self.anyFile()?.key, let newKey = self.pick(Self.files),
            self.model.directories[newKey.parent] != nil
        else { return nil }
        self.model.renameFile(key, to: newKey)
        return .rename(key: Array(key.utf8), to: Array(newKey.utf8), mayReplace: true)
    }

    private func renameDirectory() -> InodeCommand? {
        guard !self.model.hasVersioning, let key = self.anyDirectory(),
            let newKey = self.pick(Self.directories.filter { self.model.isFree($0) && !$0.hasPrefix(key) })
        else { return nil }
        self.model.renameDirectory(key, to: newKey)
        return .rename(key: Array(key.utf8), to: Array(newKey.utf8), mayReplace: false)
    }
}
