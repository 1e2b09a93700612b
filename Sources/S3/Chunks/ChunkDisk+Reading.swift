package import Files
import Glibc
import Platform
package import Replication
import Synchronization

/// Reads chunks, on any thread. Every block is verified before it is returned.
extension ChunkDisk {
    /// Blocks for the disk.
    package func read(_ chunk: Chunk, _ range: Range<Int>, in group: GroupID) -> Found {
        guard let place = self.state.withLock({ $0.index[group]?[chunk.name] }), !place.isBad else { return .absent }
        if let found = self.read(chunk, range, at: place, in: group) { return found }
        return self.markBad(chunk.name, at: place, in: group).map { .damaged($0) } ?? .absent
    }

    /// - Returns: where it is; nil for a chunk that was removed meanwhile, which reads as a hole, and where it is known.
    func markBad(_ name: ChunkName, at place: Place, in group: GroupID) -> String? {
        let isNew = self.state.withLock { state in
            guard let now = state.index[group]?[name], now.segment == place.segment, now.block == place.block,
                !now.isBad
            else { return false }
            state.index[group]![name]!.isBad = true
            state.changes += 1
            return true
        }
        return isNew ? "\(Self.name(of: place.segment)) at \(place.offset)" : nil
    }

    /// Nil for a copy that is not what was written. Who asks for something else is told that it is not here: else one node with a
    /// damaged state could have all others give up copies that are good.
    private func read(_ chunk: Chunk, _ range: Range<Int>, at place: Place, in group: GroupID) -> Found? {
        let path = self.path(of: place.segment)
        guard place.length == chunk.length, range.upperBound <= Int(chunk.length) else { return .absent }
        do {
            let fd = try Files.open(path, O_RDONLY)
            defer { Glibc.close(fd) }
            let blocks = ChunkFormat.blocks(range, of: Int(chunk.length))
            let head = try Files.read(fd, at: place.offset, count: ChunkFormat.alignment, path: path)
            let bytes = try Files.read(
                fd, at: place.offset + ChunkFormat.alignment + blocks.lowerBound, count: blocks.count, path: path)
            guard let header = head.withUnsafeBytes({ ChunkFormat.header($0, self.key) }), header.group == group,
                header.name == chunk.name, header.length == Int(chunk.length), bytes.count == blocks.count,
                bytes.withUnsafeBytes({ ChunkFormat.match($0, header.sums, from: blocks.lowerBound) })
            else { return nil }
            guard ChunkFormat.check(header.sums, length: header.length, self.key) == chunk.check else { return .absent }
            return .blocks(sums: header.sums, bytes)
        } catch {
            return error.isOfFile ? nil : .absent
        }
    }
}
