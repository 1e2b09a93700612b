internal import Replication

/// Applies patches. The work follows the extents that a patch adds and removes, not the size of the file.
extension FilesMachine {
    func patch(_ patch: FilePatch, at time: WallTime) throws(FilesReply.Refusal) -> FilesReply {
        if patch.address.key.last == NameTree.slash { return try self.patchDirectory(patch, at: time) }
        let links = try self.links(at: patch.address)
        guard patch.base == nil || links.contains(where: { $0.file == patch.base }) else { throw .conditionFailed }
        let old = self.record(links[0].file)
        try Self.checkMetadata(old.metadata, after: patch)
        guard patch.changesExtents else {
            let files = links.map { link in self.amend(link) { $0.takeAttributes(of: patch) } }
            return .inode(.patched(self.status(of: files[0]), previous: old.tag, crowded: nil))
        }
        let (supply, size) = try self.gather(patch.data, patch.sources, copies: links.count)
        defer { self.drop(supply) }
        guard patch.fits(supplied: size, size: old.size) else { throw .rangeOutside }
        let files = links.map { self.rewrite($0, by: patch, from: supply, at: time) }
        let crowded = patch.writes.last.flatMap { self.crowdedWindow(of: files[0], around: $0.offset ?? old.size) }
        return .inode(.patched(self.status(of: files[0]), previous: old.tag, crowded: crowded))
    }

    /// A mount without a lease commits by replacing the file. Those who have it open, and its other names, must see that.
    ///
    /// - Returns: nil if the write is no such commit, or the inode is not tracked.
    func rewriteTracked(_ key: [UInt8], with source: ContentSource, _ new: FileRecord) throws(FilesReply.Refusal)
        -> FileDescription?
    {
        // A copy by S3 keeps the tag too. One from another bucket has the destination `copy`, and does not come here.
        if case .file = source { return nil }
        guard new.tag.parts == EntityTag.mountParts, let file = self.names.file(at: key),
            self.record(file).description(file).inode == new.tag.md5.low
        else { return nil }
        var links = self.links(of: self.inode(of: file))
        if links.isEmpty, self.mayHaveUnknownOpens { links = [Link(file: file, key: key)] }
        guard !links.isEmpty else { return nil }
        let (supply, size) = try self.gather(source, [], copies: links.count)
        defer { self.drop(supply) }
        var patch = FilePatch(InodeAddress(self.inode(of: file), key: key))
        patch.tag = new.tag
        patch.truncation = 0
        patch.changed = new.modified.nanoseconds
        patch.writes = [FilePatch.Write(at: 0, from: 0, length: size)]
        for link in links {
            let revised = self.rewrite(link, by: patch, from: supply, at: new.modified)
            self.amend(Link(file: revised, key: link.key)) { $0.metadata = new.metadata }
        }
        return self.names.file(at: key).map { self.record($0).description($0) }
    }

    private func patchDirectory(_ patch: FilePatch, at time: WallTime) throws(FilesReply.Refusal) -> FilesReply {
        let (key, directory) = (patch.address.key, patch.address.inode)
        guard !patch.changesExtents else { throw .malformed }
        let old = try self.status(ofDirectory: patch.address, in: self.names)
        try Self.checkMetadata(old.metadata, after: patch)
        var file = old.number
        if file == 0 {
            var record = FileRecord()
            record.modified = time
            record.tag = EntityTag(md5: Hash128(low: directory, high: 0), parts: EntityTag.mountParts)
            file = self.publish(.extents([]), record, at: key, time: time).number
        }
        self.amend(Link(file: file, key: key)) {
            $0.metadata = old.metadata
            $0.takeAttributes(of: patch)
        }
        self.forgetAttributes(of: directory)
        if patch.lines.contains(where: { $0.name.elementsEqual(MetadataLine.modificationTime.utf8) }) {
            self.setTouched(0, of: directory)
        }
        return .inode(
            .patched(try self.status(ofDirectory: patch.address, in: self.names), previous: old.tag, crowded: nil))
    }

    /// A write of contents may exceed the limit a little, for the sake of its times.
    private static func checkMetadata(_ old: [UInt8], after patch: FilePatch) throws(FilesReply.Refusal) {
        let limit = FilePatch.maxMetadataBytes + (patch.tag == nil ? 0 : 1024)
        guard patch.metadata(after: old).count <= max(limit, old.count) else { throw .limitReached }
    }

    /// Joins contents in a file without a name, which the caller drops.
    private func gather(_ data: ContentSource, _ sources: [ContentSource], copies: Int) throws(FilesReply.Refusal) -> (
        file: UInt64, size: UInt64
    ) {
        try self.checkExtents(of: sources)
        var extents = try self.take(data)
        for source in sources { extents += try self.take(source) }
        let file = self.newFile()
        let size = self.store(FileRecord(), .extents(extents), as: file).size
        guard extents.count * copies <= Self.maxSharedExtents else {
            self.drop(file)
            throw .limitReached
        }
        return (file, size)
    }

    private func rewrite(_ link: Link, by patch: FilePatch, from supply: UInt64, at time: WallTime) -> UInt64 {
        var next = self.record(link.file)
        if let tag = patch.tag {
            (next.tag, next.modified, next.isDraft) = (tag, time, self.versioning != nil)
            if self.keepsVersions(of: link.key) { next.version = self.makeWay(for: next, at: link.key, time: time) }
        }
        return self.revise(link) { record in
            (record.tag, record.modified, record.isDraft, record.version) = (
                next.tag, next.modified, next.isDraft, next.version
            )
            record.upload = 0
            if patch.tag != nil { record.arrived = nil }
            record.takeAttributes(of: patch)
            var editor = ExtentEditor(self, record, keepsContents: patch.truncation != 0)
            if let size = patch.truncation { editor.truncate(to: size) }
            for write in patch.writes {
                editor.write(self.share(supply, from: write.from, length: write.length), at: write.offset)
            }
            editor.grow(to: patch.minimumSize)
            record = editor.finish()
        }
    }

    private func crowdedWindow(of file: UInt64, around offset: UInt64) -> UInt64? {
        let start = offset - offset % FilePatch.windowBytes
        var count = 0
        self.forEachExtent(of: file, self.record(file), from: start) { _, end in
            count += 1
            return end < start + FilePatch.windowBytes && count <= FilePatch.maxWindowExtents
        }
        return count > FilePatch.maxWindowExtents ? start : nil
    }
}

extension FileRecord {
    fileprivate mutating func takeAttributes(of patch: FilePatch) {
        self.metadata = patch.metadata(after: self.metadata)
        self.inode.changed = patch.changed ?? self.inode.changed
    }
}
