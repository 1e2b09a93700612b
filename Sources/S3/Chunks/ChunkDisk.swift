import CKintsugi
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

    /// Where a chunk's header is.
    struct Place {
        var segment: UInt32
        var block: UInt32
        var length: UInt32
        /// Of the chunk's check. After `recover`, or a loss of the log's end, a name can come to stand for other contents.
        var fingerprint: UInt32
        /// Reading it showed so. It stays until another copy is here.
        var isBad = false

        init(segment: UInt32, offset: Int, length: Int, check: Hash128) {
            self.segment = segment
            self.block = UInt32(offset / ChunkFormat.alignment)
            self.length = UInt32(length)
            self.fingerprint = UInt32(truncatingIfNeeded: check.low)
        }

        init(_ record: SegmentRecord, in segment: UInt32) {
            self.segment = segment
            self.block = record.block
            self.length = record.length
            self.fingerprint = record.fingerprint
        }

        func record(of name: ChunkName, in group: GroupID) -> SegmentRecord {
            SegmentRecord(
                group: group, name: name, block: self.block, length: self.length, fingerprint: self.fingerprint)
        }

        func holds(_ chunk: Chunk) -> Bool {
            !self.isBad && self.fingerprint == UInt32(truncatingIfNeeded: chunk.check.low)
        }

        var offset: Int { Int(self.block) * ChunkFormat.alignment }
        var recordBytes: Int { ChunkFormat.recordBytes(Int(self.length)) }
    }

    /// What a segment holds.
    struct Contents {
        /// Bytes of live records.
        var live = 0
        /// All that were written there; those that are gone, or elsewhere by now, too.
        var chunks: [(group: GroupID, name: ChunkName)] = []
        /// If not, it may hold chunks that the index lacks, and stays for the next start.
        var wasFullyRead = true
        /// With which the index file lists it. Nil if it has changed since, or was never listed.
        var stamp: SegmentStamp?
    }

    struct Job {
        var group: GroupID
        var chunk: Chunk
        var sums: [UInt32]
        var bytes: [UInt8]
        var purpose: ChunkPurpose
        var done: @Sendable (Outcome) -> Void

        var recordBytes: Int { ChunkFormat.recordBytes(self.bytes.count) }
        func fits(in room: DiskRoom) -> Bool { self.purpose.fits(self.recordBytes, in: room) }
    }

    struct State {
        var isScanned = false
        /// The segments that the start has yet to read, and how often it has read any again.
        var unread: [UInt32] = []
        var rereads = 0
        /// The segments that are to be listed in the index file, and when each last changed.
        var unlisted: [UInt32: Nanoseconds] = [:]
        /// The size of that file. Nil if it is to be written anew.
        var indexBytes: Int? = 0
        var indexTriedAt: Nanoseconds = 0
        var onIndexRepaired: (@Sendable (Int) -> Void)?
        var index: [GroupID: [ChunkName: Place]] = [:]
        /// What the records in `index` take.
        var bytes: [GroupID: Int] = [:]
        var segments: [UInt32: Contents] = [:]
        var waiting: [Job] = []
        /// Index entries that are gone; their holes are still to be made.
        var removed: [Place] = []
        var isClosing = false
        var health = WriteHealth()
        /// Grows with each change of the index.
        /// Damage counts for all spaces.
        var changes: UInt64 = 0
        var changeLogs: [GroupID: ChunkChangeLog] = [:]
        var vanished: (@Sendable ([(group: GroupID, name: ChunkName)], String) -> Void)?

        /// Nil removes the chunk. The record that it had before becomes a hole.
        mutating func setPlace(_ place: Place?, of name: ChunkName, in group: GroupID) {
            let old = self.index[group]?[name]
            self.index[group, default: [:]][name] = place
            self.bytes[group, default: 0] += (place?.recordBytes ?? 0) - (old?.recordBytes ?? 0)
            if let old { self.removed.append(old) }
            if old != nil || place != nil { self.changeLogs[group, default: ChunkChangeLog()].note(name) }
            guard self.index[group]?.isEmpty == true else { return }
            self.index[group] = nil
            self.bytes[group] = nil
        }

        /// The segment's file has changed, so its listing is outdated.
        mutating func touch(_ segment: UInt32) {
            self.segments[segment]?.stamp = nil
            self.unlisted[segment] = monotonicNow()
        }
    }

    let key: HashKey
    let directory: String
    private let segmentBytes: Int
    private let measure: @Sendable () -> DiskRoom
    private let oldestSync: @Sendable () -> UInt64
    private let list: SegmentList?
    /// Segments that were deleted while the node was stopped.
    package let missingAtStart: Int
    let state = Mutex(State())
    private let signal = Signal()
    private let thread = JoinableThread()

    /// What one sync covers.
    static let maxBatchBytes = 16 << 20
    private static let pieceBytes = 256 << 10
    /// A piece waits for the journal no longer than this: a disk that is always busy with it takes chunks all the same.
    private static let patience = 20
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

    // MARK: On the thread

    private struct Segment {
        let number: UInt32
        let fd: Int32
        let bytes: Int
        var end = 0
    }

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
        var last = numbers.last ?? 0
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: ChunkFormat.recordBytes(Chunk.maxBytes), alignment: ChunkFormat.alignment)
        defer { buffer.deallocate() }
        var open: Segment?
        while true {
            let (jobs, removed, isClosing) = self.takeWork()
            let isIdle = jobs.isEmpty && removed.isEmpty
            if isIdle, isClosing {
                if let open { self.seal(open) }
                return
            }
            self.writeBatch(jobs, &open, &last, buffer)
            self.free(removed, except: open?.number)
            let hasRead = self.readNextSegment(open: open?.number)
            let hasMoreToList = self.updateIndex(open: open?.number)
            if isIdle, !hasRead, !hasMoreToList { self.awaitWork(open: open?.number) }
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

    private func writeBatch(
        _ jobs: [Job], _ open: inout Segment?, _ last: inout UInt32, _ buffer: UnsafeMutableRawBufferPointer
    ) {
        var next = 0
        while next < jobs.count {
            if let segment = open, !self.isIntact(segment.number, fd: segment.fd, length: segment.end) {
                self.markVanished(segment.number)
                self.seal(segment)
                open = nil
            }
            let room = self.room
            guard jobs[next].fits(in: room) else {
                // What the open segment has not used may be what is lacking.
                if let segment = open.take() {
                    self.seal(segment)
                } else {
                    jobs[next].done(.full("the rest of the disk is kept for the log"))
                    next += 1
                }
                continue
            }
            let first = next
            var written: [(job: Job, place: Place)] = []
            var failure: FileError?
            do throws(FileError) {
                if open == nil {
                    open = try self.begin(&last, atLeast: jobs[next].recordBytes, room)
                }
                while next < jobs.count, jobs[next].fits(in: room), open!.end + jobs[next].recordBytes <= open!.bytes {
                    let job = jobs[next]
                    let place = Place(
                        segment: open!.number, offset: open!.end, length: Int(job.chunk.length), check: job.chunk.check)
                    next += 1
                    written.append((job, place))
                    try self.write(job, at: open!.end, open!, buffer)
                    open!.end += place.recordBytes
                }
                try Files.sync(open!.fd, path: self.path(of: open!.number))
                // Writes to a deleted file succeed, and are gone with the process.
                guard self.isIntact(open!.number, fd: open!.fd, length: open!.end) else {
                    self.markVanished(open!.number)
                    throw FileError(call: "write", path: self.path(of: open!.number), code: ENOENT)
                }
            } catch {
                failure = error
            }
            self.state.withLock { [failure] in $0.health.note(failure) }
            if let failure {
                // After a failed sync nobody knows what the disk has of the segment's end: nothing more goes there.
                if let segment = open { self.seal(segment) }
                open = nil
                next = max(next, first + 1)
                let isFull = failure.code == ENOSPC || failure.code == EDQUOT
                for job in jobs[first..<next] {
                    job.done(isFull ? .full(failure.description) : .failed(failure.description))
                }
                continue
            }
            self.state.withLock { state in
                for (job, place) in written {
                    state.setPlace(place, of: job.chunk.name, in: job.group)
                    state.segments[place.segment, default: Contents()].live += place.recordBytes
                    state.segments[place.segment]!.chunks.append((job.group, job.chunk.name))
                }
            }
            for (job, _) in written { job.done(.durable) }
            if next < jobs.count, let segment = open {
                self.seal(segment)
                open = nil
            }
        }
    }

    private func begin(_ last: inout UInt32, atLeast needed: Int, _ room: DiskRoom) throws(FileError) -> Segment {
        last += 1
        let path = self.path(of: last)
        if access(self.directory, F_OK) != 0 { try Files.makeDirectory(self.directory) }
        // Small on a disk that is small, or nearly full: what is allocated and not used yet is nobody else's.
        let share = room.available(for: .contents) / 16 / ChunkFormat.alignment * ChunkFormat.alignment
        let size = max(needed, min(self.segmentBytes, share))
        let fd = try Files.open(path, O_RDWR | O_CREAT | O_TRUNC)
        // A disk without room for all of it says so before any of it is written.
        let code = posix_fallocate(fd, 0, off_t(size))
        guard code == 0 || code == EOPNOTSUPP || code == EINVAL else {
            Glibc.close(fd)
            unlink(path)
            throw FileError(call: "fallocate", path: path, code: code)
        }
        try Files.syncDirectory(self.directory)
        self.writeList(open: last)
        // Where the file system has no such writes they go through the page cache, and the sync waits for them.
        _ = kintsugi_write_direct(fd)
        return Segment(number: last, fd: fd, bytes: size)
    }

    /// What was allocated and not used is given back.
    private func seal(_ segment: Segment) {
        ftruncate(segment.fd, off_t(segment.end))
        Glibc.close(segment.fd)
        let isEmpty = self.state.withLock { state in
            state.touch(segment.number)
            guard state.segments[segment.number]?.live ?? 0 <= 0 else { return false }
            state.segments[segment.number] = nil
            return true
        }
        guard isEmpty else { return }
        self.writeList(open: nil)
        unlink(self.path(of: segment.number))
    }

    func writeList(open: UInt32?) {
        var segments = self.state.withLock { Set($0.segments.keys).union($0.unread) }
        if let open { segments.insert(open) }
        self.list?.write(Array(segments))
    }

    private func write(
        _ job: Job, at offset: Int, _ segment: Segment, _ buffer: UnsafeMutableRawBufferPointer
    ) throws(FileError) {
        let header = ChunkFormat.encode(
            ChunkFormat.Header(group: job.group, name: job.chunk.name, length: job.bytes.count, sums: job.sums),
            self.key)
        let size = ChunkFormat.recordBytes(job.bytes.count)
        memset(buffer.baseAddress!, 0, ChunkFormat.alignment)
        memset(buffer.baseAddress! + size - ChunkFormat.alignment, 0, ChunkFormat.alignment)
        buffer.copyBytes(from: header)
        UnsafeMutableRawBufferPointer(rebasing: buffer[ChunkFormat.alignment...]).copyBytes(from: job.bytes)
        var done = 0
        while done < size {
            self.letJournalPass()
            let count = pwrite(
                segment.fd, buffer.baseAddress! + done, min(Self.pieceBytes, size - done), off_t(offset + done))
            if count > 0 { done += count }
            if count == 0 || (count < 0 && errno != EINTR) {
                throw FileError(call: "write", path: self.path(of: segment.number), code: count == 0 ? ENOSPC : errno)
            }
        }
    }

    private func letJournalPass() {
        var waited = 0
        while self.oldestSync() != 0, waited < Self.patience {
            usleep(500)
            waited += 1
        }
    }

    /// After a crash a hole may be a chunk again: it is found to be garbage again.
    private func free(_ places: [Place], except open: UInt32?) {
        for place in places {
            let path = self.path(of: place.segment)
            let isEmpty = self.state.withLock { state -> Bool in
                state.segments[place.segment, default: Contents()].live -= place.recordBytes
                let contents = state.segments[place.segment]!
                return contents.live <= 0 && contents.wasFullyRead
            }
            if isEmpty, place.segment != open {
                self.state.withLock { $0.segments[place.segment] = nil }
                self.writeList(open: open)
                unlink(path)
            } else {
                self.punchHole(at: place)
                self.state.withLock { $0.touch(place.segment) }
            }
        }
    }

    func punchHole(at place: Place) {
        guard let fd = try? Files.open(self.path(of: place.segment), O_RDWR) else { return }
        _ = kintsugi_punch_hole(fd, off_t(place.offset), off_t(place.recordBytes))
        Glibc.close(fd)
    }
}
