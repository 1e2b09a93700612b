internal import Replication

/// What backups read. `RestoredEntry` says how an entry carries the times of both S3 and mounts.
extension FilesMachine {
    func savedEntries(of key: [UInt8], snapshot: UInt64, after: [UInt8], limit: UInt32) throws(FilesReply.Refusal)
        -> FilesReply
    {
        let names = try self.tree(snapshot)
        let reply = try self.answer(InodeQuery.directory(key: key, after: after, limit: limit), snapshot: snapshot)
        guard case .entries(let entries, let isTruncated) = reply else { return reply }
        let moved = names.lastMove(along: key)
        return .entries(entries.map { self.saved($0, moved: moved, in: names) }, isTruncated: isTruncated)
    }

    private func saved(_ entry: FilesReply.Entry, moved: WallTime, in names: NameTree) -> FilesReply.Entry {
        guard var file = entry.file, file.number != 0 else { return entry }
        let isDirectory = entry.name.last == NameTree.slash
        let moved = isDirectory ? max(moved, names.lastMove(of: entry.directory)) : moved
        let written = file.modified
        file.modified = self.record(file.number).asObject(moved: moved).modified
        let hasOtherTime =
            isDirectory && (file.status?.touched != 0 || DirectoryAttributes(in: file.metadata).hasModificationTime)
        if file.modified != written, !hasOtherTime { file.status?.touched = written.nanoseconds }
        return FilesReply.Entry(name: entry.name, directory: entry.directory, file: file)
    }
}
