package import Archiving
import Formats
package import PageStore
import Platform
package import Replication
import Synchronization

/// A directory of snapshots, for a program that has no node and waits for each step.
package final class BlockingSnapshots {
    private static let timeout = Nanoseconds.seconds(300)
    private static let maxInFlight = 16
    private static let pieceBytes = 1 << 20

    private final class Results: Sendable {
        let queue = Mutex<[SnapshotResult]>([])
        let arrived = Signal()
    }

    private let store: SnapshotStore
    private let results = Results()
    private var loads: UInt64 = 0

    package init(in directory: String, key: HashKey) throws {
        self.store = try SnapshotStore(directory: directory, hashKey: key) { [results] result in
            results.queue.withLock { $0.append(result) }
            results.arrived.raise()
        }
    }

    /// Waits for the deletions that were asked for.
    package func close() {
        let done = Signal()
        self.store.perform { done.raise() }
        done.wait(atMost: Self.timeout)
        self.store.close()
    }

    package func remove(_ group: GroupID, below index: LogIndex) { self.store.remove(group, below: index) }

    private func next() throws -> SnapshotResult {
        while true {
            let result = self.results.queue.withLock { $0.isEmpty ? nil : $0.removeFirst() }
            switch result {
            case .failed(_, _, let reason)?, .notStaged(_, _, let reason)?: throw MalformedBytes(reason)
            case let result?: return result
            case nil:
                guard self.results.arrived.wait(atMost: Self.timeout) else {
                    throw MalformedBytes("the disk under \(self.store.directory) does not answer")
                }
            }
        }
    }

    // MARK: Receiving

    /// Stores a snapshot from the bytes of its `LoanPiece`s.
    ///
    /// - Parameter read: returns exactly so many of them.
    package func receive(_ group: GroupID, _ head: SnapshotHead, read: (Int) throws -> [UInt8]) throws {
        var piece = SnapshotPiece(
            group: group, term: 0, mark: head.mark, standing: .confirmed, size: head.size, offset: 0,
            bytes: SnapshotFormat.header(head.mark))
        var framing = SnapshotFraming(header: piece.bytes)
        while case let length = try read(4).reversed().reduce(UInt32(0), { $0 << 8 | UInt32($1) }),
            length != SnapshotFormat.endMark
        {
            guard length <= SnapshotFormat.maxBlockBytes else { throw MalformedBytes("a snapshot's block is too long") }
            piece.bytes += framing.frame(try read(Int(length)))
            if piece.bytes.count >= Self.pieceBytes { try self.stage(&piece) }
        }
        piece.bytes += framing.footer
        while try !self.stage(&piece) {
            guard piece.offset < head.size else { throw MalformedBytes("a snapshot ends early") }
            piece.bytes = try read(min(Self.pieceBytes, Int(head.size - piece.offset)))
        }
    }

    /// Leaves the piece empty, where the next one begins. Returns whether the snapshot is whole.
    @discardableResult
    private func stage(_ piece: inout SnapshotPiece) throws -> Bool {
        self.store.submit(.stage(piece))
        piece.offset += UInt64(piece.bytes.count)
        piece.bytes = []
        guard case .staged(_, _, piece.offset, let isWhole, isDamaged: false) = try self.next() else {
            throw MalformedBytes("a snapshot does not match its own checksums")
        }
        return isWhole
    }

    // MARK: Reading and writing

    package func load(_ group: GroupID, _ mark: SnapshotMark, _ take: ([UInt8]) throws -> Void) throws -> (
        digest: Hash128, pages: StoredPages?
    ) {
        self.loads += 1
        self.store.submit(.load(group, mark, number: self.loads))
        while case .loaded(_, _, _, let block, let isLast, let digest, let pages, let failure) = try self.next() {
            if let failure { throw MalformedBytes(failure) }
            if isLast, let digest { return (digest, pages) }
            self.store.loadMore(group, number: self.loads)
            try take(block)
        }
        throw MalformedBytes("a snapshot cannot be read back")
    }

    /// - Parameter serialize: gives the blocks and the pages.
    package func write(
        _ group: GroupID, _ mark: SnapshotMark, _ serialize: ((SnapshotRequest) throws -> Void) throws -> Void
    ) throws -> (digest: Hash128, pages: StoredPages?) {
        self.store.submit(.begin(group, mark))
        var submitted = 0
        try serialize { request in
            self.store.submit(request)
            submitted += 1
            if submitted > Self.maxInFlight { _ = try self.next() }
        }
        self.store.submit(.finish(group))
        while true {
            if case .durable(_, _, let digest, let pages) = try self.next() { return (digest, pages) }
        }
    }
}
