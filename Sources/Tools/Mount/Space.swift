import Files
import Glibc
import Replication

/// A space of files, in the words of file systems. Before version 7 a cluster has no mount sessions, and a retried request may
/// have taken effect already. It then counts as done if its outcome is there: each version of a file has a unique tag.
struct Space: Sendable {
    let store: any MountStore
    /// Uploads of this mount have it as their key: bytes on their way into files, and those of files that have lost their name.
    let uploadKey: [UInt8]

    /// - Parameter number: the file's, which stays while its contents change.
    static func tag(_ number: UInt64) -> EntityTag {
        EntityTag(md5: Hash128(low: number, high: .random(in: 1 ... .max)), parts: EntityTag.mountParts)
    }

    /// The number that programs know a file by: they take two names with one number for the same file.
    static func number(of file: FileDescription) -> UInt64 { file.status?.inode ?? file.inode }

    static func file(in reply: FilesReply) throws(PosixError) -> FileDescription {
        switch reply {
        case .written(let file), .inode(.patched(let file, _, _)), .object(let file, _, _, _): return file
        default: throw PosixError(EIO)
        }
    }

    static func entries(in reply: FilesReply) throws(PosixError) -> (entries: [FilesReply.Entry], isTruncated: Bool) {
        guard case .entries(let entries, let isTruncated) = try Self.checked(reply) else { throw PosixError(EIO) }
        return (entries, isTruncated)
    }

    func ask(_ query: FilesQuery) throws(PosixError) -> FilesReply {
        try Self.checked(try self.store.carryOut(.ask(query), []).reply)
    }

    static func checked(_ reply: FilesReply) throws(PosixError) -> FilesReply {
        if case .refused(let refusal) = reply { throw Self.error(refusal) }
        return reply
    }

    private static func error(_ refusal: FilesReply.Refusal) -> PosixError {
        switch refusal {
        case .noSuchKey: PosixError(ENOENT)
        case .conditionFailed: PosixError(EEXIST)
        case .changed: PosixError(ESTALE)
        case .notEmpty: PosixError(ENOTEMPTY)
        case .insideItself: PosixError(EINVAL)
        // By a node's program of before, while programs are exchanged.
        case .malformed: PosixError(EOPNOTSUPP)
        case .noSuchSnapshot, .closed: PosixError(ENODEV)
        // `mv` then moves the files one by one.
        case .keepsVersions: PosixError(EXDEV)
        default: PosixError(EIO)
        }
    }

    // MARK: Names

    /// What has the name: a file, a directory, or both.
    func find(_ name: [UInt8], in directory: [UInt8], withStatus: Bool = false) throws(PosixError) -> [FilesReply.Entry]
    {
        let query: FilesQuery =
            withStatus ? .inode(.find(directory: directory, name: name)) : .find(directory: directory, name: name)
        guard case .entries(let entries, _) = try self.ask(query) else {
            throw PosixError(EIO)
        }
        return entries
    }

    /// What has just this key; that of a directory ends with "/".
    func find(_ key: [UInt8]) throws(PosixError) -> FilesReply.Entry? {
        let slash = UInt8(ascii: "/")
        let bare = key.last == slash ? key.dropLast() : key[...]
        let start = bare.lastIndex(of: slash).map { $0 + 1 } ?? 0
        return try self.find(Array(bare[start...]), in: Array(bare[..<start])).first { $0.name == Array(key[start...]) }
    }

    /// Searches all names for the file with this inode number. Nil if it is gone, or if the node is too old to search.
    func locate(_ inode: UInt64) throws(PosixError) -> (key: [UInt8], file: FileDescription)? {
        var next: [UInt8]? = []
        while let start = next {
            guard case .page(let page) = try self.store.carryOut(.ask(.locate(inode: inode, from: start)), []).reply
            else { return nil }
            if case .object(let key, let file) = page.items.first { return (key, file) }
            next = page.next
        }
        return nil
    }

    func entries(of key: [UInt8], after: [UInt8], withStatus: Bool) throws(PosixError) -> (
        entries: [FilesReply.Entry], isTruncated: Bool
    ) {
        let reply = try self.ask(
            withStatus
                ? .inode(.directory(key: key, after: after, limit: 1000))
                : .directory(key: key, after: after, limit: 1000))
        return try Self.entries(in: reply)
    }

    /// Nil if the cluster's agreed version has no inodes.
    func capacity() throws(PosixError) -> (free: UInt64, total: UInt64)? {
        guard case .inode(.capacity(let free, let total)) = try self.store.carryOut(.capacity, []).reply else {
            return nil
        }
        return (free, total)
    }

    func usage() throws(PosixError) -> (files: UInt64, bytes: UInt64) {
        guard case .usage(let files, let bytes, _) = try self.ask(.usage) else { throw PosixError(EIO) }
        return (files, bytes)
    }

    func unlink(_ key: [UInt8], number: UInt64) throws(PosixError) {
        let (reply, isRepeated) = try self.store.carryOut(.send(.unlink(key: key, number: number)), [])
        if isRepeated, case .refused(.noSuchKey) = reply { return }
        _ = try Self.checked(reply)
    }

    /// - Returns: the file as it is now; nil for a directory.
    func rename(_ key: [UInt8], _ old: FilesReply.Entry, to newKey: [UInt8]) throws(PosixError) -> FileDescription? {
        let number = old.name.last == UInt8(ascii: "/") ? old.directory : old.file?.number ?? 0
        let (reply, isRepeated) = try self.store.carryOut(.send(.rename(key: key, number: number, to: newKey)), [])
        switch reply {
        case .written(let file): return file
        case .refused(.noSuchKey) where isRepeated:
            let isDirectory = newKey.last == UInt8(ascii: "/")
            guard let there = try self.find(newKey),
                isDirectory ? there.directory == old.directory : there.file?.tag == old.file?.tag
            else { throw PosixError(ENOENT) }
            return isDirectory ? nil : there.file
        default:
            _ = try Self.checked(reply)
            return nil
        }
    }

    // MARK: Contents

    /// What a request to write came to, or what it had come to before it was repeated.
    private func written(
        _ key: [UInt8], _ tag: EntityTag, _ outcome: (reply: FilesReply, isRepeated: Bool)
    ) throws(PosixError) -> FileDescription {
        if case .written(let file) = outcome.reply { return file }
        if outcome.isRepeated, case .refused = outcome.reply {
            if let file = try self.find(key)?.file, file.tag == tag { return file }
        }
        _ = try Self.checked(outcome.reply)
        throw PosixError(EIO)
    }

    /// Makes a file, or a directory with attributes, of which there is none.
    func create(_ key: [UInt8], _ tag: EntityTag, _ metadata: [UInt8], _ bytes: [UInt8] = []) throws(PosixError)
        -> FileDescription
    {
        let command = FilesCommand.write(.bytes(bytes), to: .object(key: key, .absent), tag, metadata: metadata)
        return try self.written(key, tag, try self.store.carryOut(.send(command), []))
    }

    func write(
        _ source: ContentSource, to key: [UInt8], _ condition: Condition, _ tag: EntityTag, _ metadata: [UInt8]
    ) throws(PosixError) -> FileDescription {
        let command = FilesCommand.write(source, to: .object(key: key, condition), tag, metadata: metadata)
        return try self.written(key, tag, try self.store.carryOut(.send(command), []))
    }

    /// Contents of any length that fits in memory.
    func store(
        _ bytes: [UInt8], to key: [UInt8], _ condition: Condition, _ tag: EntityTag, _ metadata: [UInt8]
    ) throws(PosixError) -> FileDescription {
        let request = MountRequest.store(to: .object(key: key, condition), tag, metadata: metadata)
        return try self.written(key, tag, try self.store.carryOut(request, bytes))
    }

    func describe(_ key: [UInt8], number: UInt64, _ metadata: [UInt8]) throws(PosixError) -> FileDescription {
        let (reply, isRepeated) = try self.store.carryOut(
            .send(.describe(key: key, number: number, metadata: metadata)), [])
        if isRepeated, case .refused(.changed) = reply {
            if let file = try self.find(key)?.file, file.metadata == metadata { return file }
        }
        guard case .written(let file) = try Self.checked(reply) else { throw PosixError(EIO) }
        return file
    }

    func read(_ source: ContentSource) throws(PosixError) -> [UInt8] {
        let reply = try Self.checked(try self.store.carryOut(.read(source), []).reply)
        guard case .pieces(let pieces) = reply else { throw PosixError(EIO) }
        if pieces.count == 1, case .bytes(let bytes) = pieces[0] { return bytes }
        return pieces.flatMap { piece -> [UInt8] in if case .bytes(let bytes) = piece { bytes } else { [] } }
    }

    // MARK: Parts

    func beginUpload() throws(PosixError) -> UInt64 {
        let reply = try Self.checked(
            try self.store.carryOut(.send(.beginUpload(key: self.uploadKey, metadata: [])), []).reply)
        guard case .begun(let upload) = reply else { throw PosixError(EIO) }
        return upload
    }

    private func destination(_ part: FileImage.Part) -> ContentDestination {
        .part(upload: part.upload, key: self.uploadKey, number: part.number)
    }

    func store(_ bytes: [UInt8], as part: FileImage.Part) throws(PosixError) {
        let request = MountRequest.store(to: self.destination(part), Self.tag(0), metadata: [])
        guard case .written = try Self.checked(try self.store.carryOut(request, bytes).reply) else {
            throw PosixError(EIO)
        }
    }

    /// Keeps what an object holds: by reference.
    func store(_ source: ContentSource, as part: FileImage.Part) throws(PosixError) {
        let command = FilesCommand.write(source, to: self.destination(part), Self.tag(0), metadata: [])
        guard case .written = try Self.checked(try self.store.carryOut(.send(command), []).reply) else {
            throw PosixError(EIO)
        }
    }

    func source(_ part: FileImage.Part, offset: UInt64, length: UInt64) -> ContentSource {
        .parts(
            upload: part.upload, key: self.uploadKey, part.number...part.number, offset: offset, length: length)
    }

    func abort(_ upload: UInt64) throws(PosixError) {
        _ = try self.store.carryOut(.send(.abortUpload(upload, key: self.uploadKey)), [])
    }

    /// What an earlier mount in this place has left behind.
    func abortOldUploads() throws(PosixError) {
        while true {
            let reply = try self.ask(.uploads(prefix: self.uploadKey, afterKey: [], afterUpload: 0, limit: 1000))
            guard case .uploads(let uploads, _) = reply else { return }
            let own = uploads.filter { $0.key == self.uploadKey }
            for upload in own { try self.abort(upload.number) }
            if own.isEmpty { return }
        }
    }
}
