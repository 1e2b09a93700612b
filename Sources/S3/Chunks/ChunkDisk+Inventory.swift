package import Files
import Glibc
import Journal
import Platform
package import Replication
import Synchronization

extension ChunkDisk: ChunkInventory {
    package var freeBytes: Int? { self.room.available(for: .contents) }
    package var megabytes: UInt32 { UInt32(clamping: (Files.space(around: self.directory)?.total ?? 0) >> 20) }

    package func changeLog(of group: GroupID) -> ChunkChangeLog {
        self.state.withLock { $0.changeLogs[group] ?? ChunkChangeLog() }
    }

    /// The lock is held only to take a reference, so no read or write waits for the walk.
    package func stored(in group: GroupID) -> [ChunkName]? {
        self.state.withLock { $0.isScanned ? $0.index[group] ?? [:] : nil }?.keys.sorted()
    }

    package func stored(among names: [ChunkName], in group: GroupID) -> [ChunkName] {
        self.state.withLock { state in names.filter { state.index[group]?[$0] != nil } }
    }

    package func lacking(_ chunks: [Chunk], in group: GroupID) -> [Chunk] {
        self.state.withLock { state in chunks.filter { !(state.index[group]?[$0.name]?.holds($0) ?? false) } }
    }
}

/// Segment files that are deleted under a running node. Their chunks count as damaged, and are fetched again.
extension ChunkDisk {
    /// Receives the chunks that are found to have vanished, and the name of their file. Called on any thread.
    package func onVanished(_ handler: @escaping @Sendable ([(group: GroupID, name: ChunkName)], String) -> Void) {
        self.state.withLock { $0.vanished = handler }
    }

    /// Checks that all segments still exist. Blocks for one listing of the directory.
    package func checkFiles() {
        let segments = self.state.withLock { Array($0.segments.keys) }
        guard !segments.isEmpty else { return }
        var found: Set<UInt32> = []
        do throws(FileError) { found = Set(try Files.names(in: self.directory).compactMap(Self.segment(named:))) } catch
        {
            guard error.code == ENOENT else { return }
        }
        for segment in segments.filter({ !found.contains($0) }).sorted() { self.markVanished(segment) }
    }

    /// Whether the segment's name still leads to the file that is open, and the file is not shorter than `length`.
    func isIntact(_ segment: UInt32, fd: Int32, length: Int) -> Bool {
        var (opened, named) = (stat(), stat())
        return fstat(fd, &opened) == 0 && stat(self.path(of: segment), &named) == 0
            && (opened.st_dev, opened.st_ino) == (named.st_dev, named.st_ino) && opened.st_size >= length
    }

    func markVanished(_ segment: UInt32) {
        let (chunks, handler) = self.state.withLock { state in
            let chunks = (state.segments[segment]?.chunks ?? []).filter { group, name in
                state.index[group]?[name].map { $0.segment == segment && !$0.isBad } ?? false
            }
            for (group, name) in chunks { state.index[group]![name]!.isBad = true }
            state.changes += UInt64(chunks.count)
            return (chunks, state.vanished)
        }
        if !chunks.isEmpty { handler?(chunks, Self.name(of: segment)) }
    }

    /// A copy that replaces a damaged one takes no more room in the end.
    func purpose(ofFetching name: ChunkName, in group: GroupID) -> ChunkPurpose {
        self.state.withLock { $0.index[group]?[name] == nil ? .accepted : .compaction }
    }

    /// Nil if the copy is still damaged; 0 if it was removed; otherwise the length of the good copy that replaced it.
    func repairedBytes(of name: ChunkName, in group: GroupID) -> Int? {
        guard let place = self.state.withLock({ $0.index[group]?[name] }) else { return 0 }
        return place.isBad ? nil : Int(place.length)
    }
}
