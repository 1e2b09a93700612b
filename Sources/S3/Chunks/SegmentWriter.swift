import CKintsugi
import Files
import Formats
import Glibc
import Journal
import Platform
import Replication
import Synchronization

/// Appends chunks to the open segment of a `ChunkDisk`, on that disk's thread.
///
/// A chunk enters the disk's index, and its writer is answered, only after a sync has covered it.
struct SegmentWriter: ~Copyable {
    private typealias Job = ChunkDisk.Job
    private typealias Place = ChunkDisk.Place

    private struct Segment {
        let number: UInt32
        let fd: Int32
        /// The room that was allocated for the segment.
        let bytes: Int
        var end = 0
    }

    /// A chunk is written in pieces of this size, so that the journal's syncs can pass between them.
    private static let pieceBytes = 256 << 10
    /// How often a piece waits half a millisecond for the journal. A disk that is always busy with the journal must still
    /// take chunks.
    private static let maxPauses = 20

    private let disk: ChunkDisk
    /// Holds one record, aligned for writes that bypass the page cache.
    private let buffer: UnsafeMutableRawBufferPointer
    private var open: Segment?
    private var lastSegment: UInt32

    /// - Parameter lastSegment: the highest number that a segment on the disk has.
    init(disk: ChunkDisk, lastSegment: UInt32) {
        self.disk = disk
        self.lastSegment = lastSegment
        self.buffer = .allocate(byteCount: ChunkFormat.recordBytes(Chunk.maxBytes), alignment: ChunkFormat.alignment)
    }

    deinit { self.buffer.deallocate() }

    var openSegment: UInt32? { self.open?.number }

    /// Answers every job. The jobs that fit into one segment share a sync.
    mutating func write(_ jobs: [ChunkDisk.Job]) {
        var waiting = jobs[...]
        while let first = waiting.first {
            self.abandonVanishedSegment()
            let room = self.disk.room
            if first.fits(in: room) {
                self.writeRun(of: &waiting, room)
            } else if self.open != nil {
                // The room that the open segment has not used may be all that is lacking.
                self.seal()
            } else {
                waiting.removeFirst().done(.full("the rest of the disk is kept for the log"))
            }
        }
    }

    /// Closes the open segment, and gives back the room that it did not use. An empty segment is deleted.
    mutating func seal() {
        guard let segment = self.open.take() else { return }
        ftruncate(segment.fd, off_t(segment.end))
        Glibc.close(segment.fd)
        let isEmpty = self.disk.state.withLock { state in
            state.touch(segment.number)
            guard state.segments[segment.number]?.live ?? 0 <= 0 else { return false }
            state.segments[segment.number] = nil
            return true
        }
        guard isEmpty else { return }
        self.disk.writeList(open: nil)
        unlink(self.disk.path(of: segment.number))
    }

    private mutating func abandonVanishedSegment() {
        guard let segment = self.open, !self.isIntact(segment) else { return }
        self.disk.markVanished(segment.number)
        self.seal()
    }

    private func isIntact(_ segment: Segment) -> Bool {
        self.disk.isIntact(segment.number, fd: segment.fd, length: segment.end)
    }

    /// Writes, syncs and answers as many of the first jobs as the open segment and the disk have room for.
    private mutating func writeRun(of waiting: inout ArraySlice<Job>, _ room: DiskRoom) {
        var run: [(job: Job, place: Place)] = []
        do throws(FileError) {
            try self.appendAndSync(&waiting, to: &run, room)
        } catch {
            // One job fails even if none was begun, so that a broken disk is not tried forever.
            let failed = run.isEmpty ? [waiting.removeFirst()] : run.map(\.job)
            return self.fail(failed, because: error)
        }
        self.publish(run)
        if !waiting.isEmpty { self.seal() }
    }

    /// Moves each job from `waiting` to `run` before it is written, so that a failure finds it there.
    private mutating func appendAndSync(
        _ waiting: inout ArraySlice<Job>, to run: inout [(job: Job, place: Place)], _ room: DiskRoom
    ) throws(FileError) {
        if self.open == nil { self.open = try self.begin(atLeast: waiting.first!.recordBytes, room) }
        var segment = self.open!
        defer { self.open = segment }
        while let job = waiting.first, job.fits(in: room), segment.end + job.recordBytes <= segment.bytes {
            let place = Place(
                segment: segment.number, offset: segment.end, length: Int(job.chunk.length), check: job.chunk.check)
            waiting.removeFirst()
            run.append((job, place))
            try self.append(job, to: segment)
            segment.end += place.recordBytes
        }
        let path = self.disk.path(of: segment.number)
        try Files.sync(segment.fd, path: path)
        // Writes to a deleted file succeed, and are gone with the process.
        guard self.isIntact(segment) else {
            self.disk.markVanished(segment.number)
            throw FileError(call: "write", path: path, code: ENOENT)
        }
    }

    private func publish(_ run: [(job: Job, place: Place)]) {
        self.disk.state.withLock { state in
            state.health.note(nil)
            for (job, place) in run {
                state.setPlace(place, of: job.chunk.name, in: job.group)
                state.segments[place.segment, default: ChunkDisk.Contents()].live += place.recordBytes
                state.segments[place.segment]!.chunks.append((job.group, job.chunk.name))
            }
        }
        for (job, _) in run { job.done(.durable) }
    }

    private mutating func fail(_ jobs: [Job], because failure: FileError) {
        self.disk.state.withLock { $0.health.note(failure) }
        // After a failed sync nobody knows what the disk has of the segment's end, so nothing more goes there.
        self.seal()
        let isFull = failure.code == ENOSPC || failure.code == EDQUOT
        for job in jobs { job.done(isFull ? .full(failure.description) : .failed(failure.description)) }
    }

    private mutating func begin(atLeast needed: Int, _ room: DiskRoom) throws(FileError) -> Segment {
        self.lastSegment += 1
        let path = self.disk.path(of: self.lastSegment)
        let directory = self.disk.directory
        if access(directory, F_OK) != 0 { try Files.makeDirectory(directory) }
        // A segment is small on a small or nearly full disk, because nothing else can use the room allocated for it.
        let share = room.available(for: .contents) / 16 / ChunkFormat.alignment * ChunkFormat.alignment
        let size = max(needed, min(self.disk.segmentBytes, share))
        let fd = try Files.open(path, O_RDWR | O_CREAT | O_TRUNC)
        // A disk without room for the whole segment says so before any of it is written.
        let code = posix_fallocate(fd, 0, off_t(size))
        guard code == 0 || code == EOPNOTSUPP || code == EINVAL else {
            Glibc.close(fd)
            unlink(path)
            throw FileError(call: "fallocate", path: path, code: code)
        }
        try Files.syncDirectory(directory)
        self.disk.writeList(open: self.lastSegment)
        // Where the file system has no direct writes, they go through the page cache, and the sync waits for them.
        _ = kintsugi_write_direct(fd)
        return Segment(number: self.lastSegment, fd: fd, bytes: size)
    }

    private func append(_ job: Job, to segment: Segment) throws(FileError) {
        let header = ChunkFormat.Header(group: job.group, name: job.chunk.name, length: job.bytes.count, sums: job.sums)
        let size = job.recordBytes
        let record = self.buffer.baseAddress!
        // The first and the last block are padded, and must not keep bytes of the record before.
        memset(record, 0, ChunkFormat.alignment)
        memset(record + size - ChunkFormat.alignment, 0, ChunkFormat.alignment)
        self.buffer.copyBytes(from: ChunkFormat.encode(header, self.disk.key))
        UnsafeMutableRawBufferPointer(rebasing: self.buffer[ChunkFormat.alignment...]).copyBytes(from: job.bytes)
        var done = 0
        while done < size {
            self.letJournalPass()
            let count = pwrite(segment.fd, record + done, min(Self.pieceBytes, size - done), off_t(segment.end + done))
            if count > 0 { done += count }
            if count == 0 || (count < 0 && errno != EINTR) {
                let code = count == 0 ? ENOSPC : errno
                throw FileError(call: "write", path: self.disk.path(of: segment.number), code: code)
            }
        }
    }

    private func letJournalPass() {
        var pauses = 0
        while self.disk.oldestSync() != 0, pauses < Self.maxPauses {
            usleep(500)
            pauses += 1
        }
    }
}
