import Archiving
import Formats
import NodeCore
import PageStore
import Replication

/// A copy of a node's snapshot, on a disk of its own that never fails.
final class StoredBase {
    let base: Base
    /// A restore reads the batches from this one on.
    let firstBatch: UInt64
    private let mark: SnapshotMark
    private var files: SimulatedSnapshots

    /// Nil if the node cannot read all of the snapshot.
    init?(copying mark: SnapshotMark, from source: SimulatedSnapshots, for chain: Chain, firstBatch: UInt64) {
        let position = StreamPosition(index: mark.index, hash: mark.hash)
        self.base = Base(of: chain.source.stream, chain: chain.since, time: mark.time, position: position)
        self.firstBatch = firstBatch
        self.mark = mark
        self.files = SimulatedSnapshots(disk: SimulatedDisk(), hashKey: source.hashKey, bug: nil)
        var offset: UInt64 = 0
        while true {
            guard case (let bytes?, let size) = source.piece(self.group, mark.index, at: offset) else { return nil }
            let piece = SnapshotPiece(
                group: self.group, term: mark.term, mark: mark, standing: .confirmed, size: UInt64(size),
                offset: offset, bytes: bytes)
            guard case .result(.staged(_, _, let next, let isWhole, false))? = self.perform(.stage(piece)) else {
                return nil
            }
            if isWhole { return }
            offset = next
        }
    }

    private var group: GroupID { self.base.stream.group }

    private func perform(_ request: SnapshotRequest) -> SimulatedSnapshots.Done? {
        self.files.add(.action(request))
        return self.files.perform()
    }

    func load(into replay: inout LogReplay) throws {
        guard case .loaded(_, _, _, let blocks?, _, let pages)? = self.perform(.load(self.group, self.mark, number: 0))
        else { throw MalformedBytes("the base cannot be read") }
        for block in blocks { try replay.load(block) }
        try replay.endLoading(at: self.mark, pages: pages)
    }

    /// Writes a replay of this base as a snapshot. Unlike `LogReplay.stateDigest`, that covers pages and files.
    func snapshotDigest(of replay: LogReplay) -> Hash128? {
        guard let mark = replay.mark else { return nil }
        _ = self.perform(.begin(self.group, mark))
        replay.serialize(as: self.group) { _ = self.perform($0) }
        guard case .result(.durable(_, _, let digest, _))? = self.perform(.finish(self.group)) else { return nil }
        return digest
    }
}
