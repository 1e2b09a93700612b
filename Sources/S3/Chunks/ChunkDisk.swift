package import Files
package import Formats
import Glibc
import Journal
import Platform
package import Replication
import Synchronization

/// The chunks that this node keeps: segments of many chunks each, an index in memory, and a thread that writes.
///
/// - A chunk counts once it is synced. What is brought during a sync is the next batch.
/// - The journal is on the same disk, and goes first: pieces of 256 KiB wait while one of its syncs is under way.
/// - A chunk that is removed becomes a hole in its segment; an empty segment goes.
/// - Each start begins a new segment and finds the chunks of the others in the index file or by their headers.
package final class ChunkDisk: Sendable {
    package enum Outcome: Sendable {
        case durable
        case full(String)
        case failed(String)

        package var isDurable: Bool {
            if case .durable = self { true } else { false }
        }
    }

    package enum Found: Sendable {
        /// Checksums of all blocks, and the blocks that the range lies in, which are right.
        case blocks(sums: [UInt32], [UInt8])
        /// Not here, which says nothing about whether it exists.
        case absent
        /// Here, and not what was written: in this file, at this offset. Said once of each copy.
        case damaged(String)
    }

    let key: HashKey
    let directory: String
    let segmentBytes: Int
    private let measure: @Sendable () -> DiskRoom
    let oldestSync: @Sendable () -> UInt64
    private let list: SegmentList?
    /// Segments that were deleted while the node was stopped.
    package let missingAtStart: Int
    let state = Mutex(State())
    private let signal = Signal()
    private let thread = JoinableThread()

    /// What one sync covers.
    static let maxBatchBytes = 16 << 20
    private static let probeInterval = Nanoseconds.seconds(2)

    /// - Parameters:
    ///   - key: of the cluster's hashes.
    ///   - segmentBytes: of a segment, where there is plenty of room.
    ///   - room: measures the disk. Called on any thread, for each batch.
    ///   - oldestSync: when the oldest write of the journal began that is not durable; 0 where there is none.
    package init(
        directory: String, key: HashKey, segmentBytes: Int = 128 << 20, list: SegmentList? = nil,
        oldestSync: @escaping @Sendable () -> UInt64, room: (@Sendable () -> DiskRoom)? = nil
    ) throws {
        self.directory = directory
        self.key = key
        self.segmentBytes = segmentBytes
        self.measure = room ?? { .unlimited }
        self.oldestSync = oldestSync
        self.list = list
        self.missingAtStart = (list?.read() ?? []).count { access(directory + "/" + Self.name(of: $0), F_OK) != 0 }
        try Files.makeDirectory(directory)
        self.thread.start(name: "chunks") { [self] in self.run() }
        self.signal.raise()
    }

    /// Writes what was taken, where the disk takes it, then ends the thread.
    package func close() {
        self.state.withLock { $0.isClosing = true }
        self.signal.raise()
        _ = self.thread.join(within: .seconds(2))
    }

    // MARK: From anywhere

    /// Takes a chunk whose check has been verified. `done` is called on the disk's thread, or at once where it is here.
    package func write(
        _ chunk: Chunk, _ bytes: [UInt8], sums: [UInt32], in group: GroupID, for purpose: ChunkPurpose = .upload,
        _ done: @escaping @Sendable (Outcome) -> Void
    ) {
        let isHere = self.state.withLock { state in
            if let place = state.index[group]?[chunk.name], place.holds(chunk) { return true }
            state.waiting.append(
                Job(group: group, chunk: chunk, sums: sums, bytes: bytes, purpose: purpose, done: done))
            return false
        }
        if isHere { done(.durable) } else { self.signal.raise() }
    }

    /// Those that are here and not known to be bad, in order. Nil while the segments are still being looked through.
    package func held(in group: GroupID) -> [ChunkName]? {
        self.state.withLock { state -> [ChunkName]? in
            guard state.isScanned else { return nil }
            return (state.index[group] ?? [:]).compactMap { $0.value.isBad ? nil : $0.key }
        }?.sorted()
    }

    package var groups: [GroupID] { self.state.withLock { Array($0.index.keys) } }
    package func changes(in group: GroupID) -> UInt64 {
        self.state.withLock { $0.changes + ($0.changeLogs[group]?.position ?? 0) }
    }
    /// Chunks, and the bytes that they take.
    package func usage(of group: GroupID) -> (chunks: Int, bytes: Int) {
        self.state.withLock { ($0.index[group]?.count ?? 0, $0.bytes[group] ?? 0) }
    }

    package var writeFault: JournalFault? { self.state.withLock { $0.health.fault } }
    var room: DiskRoom { self.measure() }

    /// Nil while the segments are still being looked through.
    func has(_ names: [ChunkName], in group: GroupID) -> [Bool]? {
        self.state.withLock { state -> [Bool]? in
            guard state.isScanned else { return nil }
            let places = state.index[group] ?? [:]
            return names.map { places[$0].map { !$0.isBad } ?? false }
        }
    }

    /// Their space is given back in a moment.
    package func remove(_ names: [ChunkName], in group: GroupID) {
        guard !names.isEmpty else { return }
        self.state.withLock { state in
            for name in names { state.setPlace(nil, of: name, in: group) }
        }
        self.signal.raise()
    }

    package func removeAll(in group: GroupID) {
        self.remove(self.state.withLock { Array(($0.index[group] ?? [:]).keys) }, in: group)
        self.state.withLock { $0.changeLogs[group] = nil }
    }

    func wake() { self.signal.raise() }

    // MARK: On the thread

    private static let suffix = ".chunks"

    static func name(of segment: UInt32) -> String {
        let digits = String(segment)
        return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + Self.suffix
    }

    static func segment(named name: String) -> UInt32? {
        name.hasSuffix(Self.suffix) ? UInt32(name.dropLast(Self.suffix.count)) : nil
    }

    func path(of segment: UInt32) -> String { self.directory + "/" + Self.name(of: segment) }

    private func run() {
        guard let numbers = self.awaitListing() else { return }
        self.start(with: numbers)
        var writer = SegmentWriter(disk: self, lastSegment: numbers.last ?? 0)
        while true {
            let (jobs, removed, isClosing) = self.takeWork()
            let isIdle = jobs.isEmpty && removed.isEmpty
            if isIdle, isClosing { return writer.seal() }
            writer.write(jobs)
            let open = writer.openSegment
            self.free(removed, except: open)
            let hasRead = self.readNextSegment(open: open)
            let hasMoreToList = self.updateIndex(open: open)
            if isIdle, !hasRead, !hasMoreToList { self.awaitWork(open: open) }
        }
    }

    /// The chunks for one sync, and all holes that are to be made.
    private func takeWork() -> (jobs: [Job], removed: [Place], isClosing: Bool) {
        self.state.withLock { state in
            var bytes = 0
            let count = state.waiting.prefix { job in
                defer { bytes += job.bytes.count }
                return bytes < Self.maxBatchBytes
            }.count
            let jobs = Array(state.waiting[..<count])
            state.waiting.removeFirst(count)
            return (jobs, exchange(&state.removed, with: []), state.isClosing)
        }
    }

    /// A disk that has failed is tried meanwhile, because no further chunk may come to show how it is.
    private func awaitWork(open: UInt32?) {
        while self.state.withLock({ $0.health.isInDoubt }) {
            if self.signal.wait(atMost: Self.probeInterval) { return }
            let failure = self.probe()
            self.state.withLock { $0.health.note(failure) }
        }
        let owesIndex = self.state.withLock { $0.isIndexRewriteDue || $0.unlisted.keys.contains { $0 != open } }
        if owesIndex { _ = self.signal.wait(atMost: Self.indexDelay / 2) } else { self.signal.wait() }
    }

    private func probe() -> FileError? {
        let path = self.directory + "/probe"
        do throws(FileError) {
            try Files.makeDirectory(self.directory)
            let fd = try Files.open(path, O_WRONLY | O_CREAT | O_TRUNC)
            defer { Glibc.close(fd) }
            unlink(path)
            try Files.write(fd, [UInt8](repeating: 0, count: ChunkFormat.alignment), at: 0, path: path)
            try Files.sync(fd, path: path)
            return nil
        } catch {
            return error
        }
    }

    func writeList(open: UInt32?) {
        var segments = self.state.withLock { Set($0.segments.keys).union($0.unread) }
        if let open { segments.insert(open) }
        self.list?.write(Array(segments))
    }
}
