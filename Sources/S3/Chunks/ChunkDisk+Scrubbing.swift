package import Files
import Journal
import Platform
package import Replication
import Synchronization

extension ChunkDisk {
    package var atRest: [(file: UInt32, bytes: Int)] {
        self.state.withLock { $0.segments.map { ($0.key, $0.value.live) } }.sorted { $0.file < $1.file }
    }

    /// Reads all chunks of a segment from the disk itself.
    ///
    /// - Parameter damaged: is told of each that is not what was written, and where it is.
    package func check(
        _ segment: UInt32, pace: @escaping (Int) throws -> Void, damaged: (ChunkName, GroupID, String) -> Void
    ) throws {
        let records = self.state.withLock { state in
            (state.segments[segment]?.chunks ?? []).compactMap { group, name in
                state.index[group]?[name].flatMap { $0.segment == segment && !$0.isBad ? (group, name, $0) : nil }
            }
        }
        guard !records.isEmpty else { return }
        var reader: DirectReader?
        for (group, name, place) in records {
            do {
                if reader == nil { reader = try DirectReader(self.path(of: segment), pace: pace) }
                let head = try reader!.read(at: place.offset, count: ChunkFormat.alignment)
                let bytes = try reader!.read(at: place.offset + ChunkFormat.alignment, count: Int(place.length))
                let isRight = head.withUnsafeBytes { head in
                    guard let header = ChunkFormat.header(head, self.key) else { return false }
                    return header.group == group && header.name == name && header.length == bytes.count
                        && bytes.withUnsafeBytes { ChunkFormat.sums(of: $0) } == header.sums
                }
                if isRight { continue }
            } catch let error as FileError where error.isOfFile {
                // As bad as what does not match.
            }
            if let place = self.markBad(name, at: place, in: group) { damaged(name, group, place) }
        }
    }
}
