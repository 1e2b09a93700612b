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
/// - Each start begins a new segment and takes the index from the headers of the others.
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
        var changesByGroup: [GroupID: UInt64] = [:]
        var vanished: (@Sendable ([(group: GroupID, name: ChunkName)], String) -> Void)?

        /// Nil removes the chunk. The record that it had before becomes a hole.
        mutating func setPlace(_ place: Place?, of name: ChunkName, in group: GroupID) {
            let old = self.index[group]?[name]
            self.index[group, default: [:]][name] = place
            self.bytes[group, default: 0] += (place?.recordBytes ?? 0) - (old?.recordBytes ?? 0)
            if let old { self.removed.append(old) }
            if old != nil || place != nil { self.changesByGroup[group, default: 0] += 1 }
            guard self.index[group]?.isEmpty == true else { return }
            self.index[group] = nil
            self.bytes[group] = nil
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
    private static let maxBatchBytes = 16 << 20
    private static let pieceBytes = 256 << 10
    /// A piece waits for the journal no longer than this: a disk that is always busy with it takes chunks all the same.
    private static let patience = 20
    private static let probeInterval = Nanoseconds.seconds(2)
    /// Of all segments together, a second apart. Writes wait meanwhile.
    private static let maxRereads = 3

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
        self.state.withLock { $0.changes + $0.changesByGroup[group, default: 0] }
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
    }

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
    /// SEEK_DATA, which Glibc's overlay does not show.
    private static let seekData: Int32 = 3

    static func name(of segment: UInt32) -> String {
        let digits = String(segment)
        return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + Self.suffix
    }

    func path(of segment: UInt32) -> String { self.directory + "/" + Self.name(of: segment) }

    private func run() {
        guard let numbers = self.awaitListing() else { return }
        self.scan(numbers)
        var last = numbers.last ?? 0
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: ChunkFormat.recordBytes(Chunk.maxBytes), alignment: ChunkFormat.alignment)
        defer { buffer.deallocate() }
        var open: Segment?
        while true {
            self.awaitWork()
            var isClosing = false
            while true {
                let (jobs, removed) = self.state.withLock { state in
                    isClosing = state.isClosing
                    var bytes = 0
                    let count = state.waiting.prefix { job in
                        defer { bytes += job.bytes.count }
                        return bytes < Self.maxBatchBytes
                    }.count
                    let jobs = Array(state.waiting[..<count])
                    state.waiting.removeFirst(count)
                    let removed = state.removed
                    state.removed = []
                    return (jobs, removed)
                }
                if jobs.isEmpty, removed.isEmpty { break }
                self.writeBatch(jobs, &open, &last, buffer)
                self.free(removed, except: open?.number)
            }
            if isClosing {
                if let open { self.seal(open) }
                return
            }
        }
    }

    /// A disk that has failed is tried meanwhile, because no further chunk may come to show how it is.
    private func awaitWork() {
        while self.state.withLock({ $0.health.isInDoubt }) {
            if self.signal.wait(atMost: Self.probeInterval) { return }
            let failure = self.probe()
            self.state.withLock { $0.health.note(failure) }
        }
        self.signal.wait()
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
            guard state.segments[segment.number]?.live ?? 0 <= 0 else { return false }
            state.segments[segment.number] = nil
            return true
        }
        guard isEmpty else { return }
        self.writeList(open: nil)
        unlink(self.path(of: segment.number))
    }

    private func writeList(open: UInt32?) {
        var segments = self.state.withLock { Set($0.segments.keys) }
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
            } else if let fd = try? Files.open(path, O_RDWR) {
                _ = kintsugi_punch_hole(fd, off_t(place.offset), off_t(place.recordBytes))
                Glibc.close(fd)
            }
        }
    }

    // MARK: The start

    private struct Reading {
        var found: [(header: ChunkFormat.Header, place: Place)] = []
        var isComplete: Bool
    }

    /// The segments' numbers, in order; nil if the disk is closed first. Writes fail until then, because a new segment
    /// could overwrite an old one.
    private func awaitListing() -> [UInt32]? {
        while true {
            let failure: FileError
            do throws(FileError) {
                let names = try Files.names(in: self.directory)
                return names.compactMap { name in
                    name.hasSuffix(Self.suffix) ? UInt32(name.dropLast(Self.suffix.count)) : nil
                }.sorted()
            } catch {
                failure = error
            }
            if failure.code == ENOENT || failure.code == ENOTDIR { return [] }
            let (jobs, isClosing) = self.state.withLock { state -> ([Job], Bool) in
                state.health.note(failure)
                let jobs = state.waiting
                state.waiting = []
                return (jobs, state.isClosing)
            }
            for job in jobs { job.done(.failed(failure.description)) }
            if isClosing { return nil }
            sleep(1)
        }
    }

    /// Takes the index from the headers.
    private func scan(_ numbers: [UInt32]) {
        var rereads = 0
        for number in numbers {
            var reading = self.readHeaders(of: number, isLast: number == numbers.last)
            while !reading.isComplete, rereads < Self.maxRereads {
                rereads += 1
                sleep(1)
                let again = self.readHeaders(of: number, isLast: number == numbers.last)
                if again.found.count >= reading.found.count { reading = again }
            }
            self.adopt(reading, of: number)
        }
        if !numbers.isEmpty || self.missingAtStart > 0 { self.writeList(open: nil) }
        self.state.withLock { state in
            state.isScanned = true
            state.changes += 1
        }
    }

    private func readHeaders(of number: UInt32, isLast: Bool) -> Reading {
        let path = self.path(of: number)
        guard let fd = try? Files.open(path, O_RDONLY) else { return Reading(isComplete: false) }
        defer { Glibc.close(fd) }
        // What a process wrote before it was killed can be read, and is not thereby durable.
        if isLast { fdatasync(fd) }
        let size = Int(lseek(fd, 0, SEEK_END))
        var isComplete = size >= 0
        func bytes(at offset: Int, count: Int) -> [UInt8]? {
            if let read = try? Files.read(fd, at: offset, count: count, path: path) { return read }
            isComplete = false
            return nil
        }
        func isWhole(_ header: ChunkFormat.Header, _ place: Place) -> Bool {
            guard let body = bytes(at: place.offset + ChunkFormat.alignment, count: header.length) else { return false }
            return body.withUnsafeBytes { ChunkFormat.sums(of: $0) } == header.sums
        }
        var offset = 0
        var found: [(header: ChunkFormat.Header, place: Place)] = []
        // What is read ahead into the page cache would count as contents, also where nothing was ever written.
        posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM)
        while offset < size {
            // Over holes, and what was never written.
            let next = Int(lseek(fd, off_t(offset), Self.seekData))
            if next < 0, errno == ENXIO { break }
            offset = max(offset, next / ChunkFormat.alignment * ChunkFormat.alignment)
            guard let head = bytes(at: offset, count: ChunkFormat.alignment),
                let header = head.withUnsafeBytes({ ChunkFormat.header($0, self.key) })
            else {
                // Blank, or a header that rotted: whatever comes behind it is found all the same.
                offset += ChunkFormat.alignment
                continue
            }
            let place = Place(
                segment: number, offset: offset, length: header.length,
                check: ChunkFormat.check(header.sums, length: header.length, self.key))
            found.append((header, place))
            offset += place.recordBytes
        }
        // The last batch may never have been synced, and have holes where its contents should be.
        if isLast {
            let safe =
                (found.last.map { $0.place.offset + $0.place.recordBytes } ?? 0) - Self.maxBatchBytes - Chunk.maxBytes
            found.removeAll { record in
                record.place.offset >= safe && !isWhole(record.header, record.place)
            }
        }
        // `recover` merges several disks: a second copy replaces the first only if it is good.
        found.removeAll { header, place in
            self.state.withLock { $0.index[header.group]?[header.name] != nil }
                && !isWhole(header, place)
        }
        return Reading(found: found, isComplete: isComplete)
    }

    private func adopt(_ reading: Reading, of number: UInt32) {
        let found = reading.found
        let contents = Contents(
            live: found.reduce(0) { $0 + $1.place.recordBytes },
            chunks: found.map { ($0.header.group, $0.header.name) },
            wasFullyRead: reading.isComplete)
        if found.isEmpty, reading.isComplete {
            self.writeList(open: nil)
            unlink(self.path(of: number))
            return
        }
        self.state.withLock { state in
            state.segments[number] = contents
            for (header, place) in found { state.setPlace(place, of: header.name, in: header.group) }
        }
    }
}
