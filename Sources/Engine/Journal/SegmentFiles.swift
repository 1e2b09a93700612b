import Formats
import Glibc
import Platform
import Replication

/// The segment files of a directory, opened as they are used.
final class SegmentFiles: @unchecked Sendable {
    // @unchecked: handed from the opener to the journal's thread once, and used by one at a time; `make`, which others call
    // too, touches nothing that changes.
    let directory: String
    let identity: JournalIdentity
    let segmentBytes: Int
    private var open: [(file: UInt32, fd: Int32)] = []
    /// That the last batch went to.
    private var current: (file: UInt32, path: String)?
    /// Files that have no name any more.
    private var retired: [Int32] = []
    private var shrinksAt: UInt64 = 0

    /// Ends the name of a file that is being made.
    static let unfinished = ".segment.new"

    init(directory: String, identity: JournalIdentity, segmentBytes: Int) {
        self.directory = directory
        self.identity = identity
        self.segmentBytes = segmentBytes
    }

    deinit { for fd in self.open.map(\.fd) + self.retired { close(fd) } }

    static func name(of file: UInt32) -> String {
        let digits = String(file)
        return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + ".segment"
    }

    static func number(of name: String) -> UInt32? {
        guard name.hasSuffix(".segment") else { return nil }
        return UInt32(name.dropLast(".segment".count))
    }

    /// Writes a batch and syncs it.
    func perform(_ plan: JournalWriter.Plan) throws(FileError) {
        if self.current?.file != plan.file { self.current = (plan.file, self.path(of: plan.file)) }
        let path = self.current!.path
        let fd = try self.descriptor(of: plan, path: path)
        try Files.write(fd, plan.bytes, at: plan.offset, path: path)
        try Files.sync(fd, path: path)
        if plan.offset == 0 { try self.moveHead(to: plan.generation) }
    }

    /// See `JournalHead`.
    private func moveHead(to generation: UInt64) throws(FileError) {
        let path = self.directory + "/" + JournalHead.name(of: generation)
        do throws(FileError) {
            if let old = try Files.names(in: self.directory).first(where: { JournalHead.generation(of: $0) != nil }) {
                return try Files.rename(self.directory + "/" + old, path, directory: self.directory)
            }
            close(try Files.open(path, O_WRONLY | O_CREAT))
            try Files.syncDirectory(self.directory)
        } catch {
            // A vote on a full disk must not depend on room for a name.
            guard error.code == ENOSPC || error.code == EDQUOT else { throw error }
        }
    }

    /// Removes them, in this order, before another file is written over, which none of them may outlive
    /// (`JournalWriter.takeSurplus`). What cannot be removed stays, and is found free at the next start.
    ///
    /// Their room goes back a piece at a time. Where the disk is told what is free, each file holds all syncs up for 10 ms, and a
    /// burst of writes leaves twenty.
    func retire(_ files: [UInt32]) {
        guard !files.isEmpty else { return }
        var removed: [Int32] = []
        for file in files {
            if let at = self.open.firstIndex(where: { $0.file == file }) { close(self.open.remove(at: at).fd) }
            let fd =
                self.retired.count + removed.count < Self.maxRetired
                ? try? Files.open(self.path(of: file), O_WRONLY) : nil
            if unlink(self.path(of: file)) == 0, let fd { removed.append(fd) } else if let fd { close(fd) }
        }
        // Else one might be back after a power cut, and look like a segment that was cut short.
        guard (try? Files.syncDirectory(self.directory)) != nil else { return removed.forEach { close($0) } }
        self.retired += removed
    }

    private static let maxRetired = 64
    private static let piece = (bytes: 2 << 20, pause: Nanoseconds.milliseconds(25))

    /// - Parameter isUrgent: the disk refuses, and may be full.
    /// - Returns: when to call again; nil: all is given back.
    func giveRoomBack(isUrgent: Bool) -> Nanoseconds? {
        while let fd = self.retired.last, isUrgent || bootTime() >= self.shrinksAt {
            let size = Files.size(fd) - Self.piece.bytes
            if isUrgent || size <= 0 || ftruncate(fd, size) != 0 { close(self.retired.removeLast()) }
            self.shrinksAt = bootTime() + Self.piece.pause
        }
        return self.retired.isEmpty ? nil : Self.piece.pause
    }

    private func descriptor(of plan: JournalWriter.Plan, path: String) throws(FileError) -> Int32 {
        let file = plan.file
        let bytes = plan.fileBlocks * JournalFormat.blockBytes
        if let at = self.open.firstIndex(where: { $0.file == file }) {
            // A free file may have been deleted since it was last used.
            guard plan.offset == 0, Files.size(self.open[at].fd) < bytes || access(path, F_OK) != 0 else {
                return self.open[at].fd
            }
            close(self.open.remove(at: at).fd)
        }
        var fd: Int32
        if plan.isNew {
            guard access(path, F_OK) != 0 else { throw FileError(call: "create", path: path, code: EEXIST) }
            fd = try self.make(path, bytes: bytes)
        } else {
            guard access(path, F_OK) == 0 else {
                // Its making failed, and so it was never written.
                let fd = try self.make(path, bytes: bytes)
                self.open.append((file, fd))
                return fd
            }
            fd = try Files.open(path, O_RDWR)
            if plan.offset == 0, Files.size(fd) < bytes {
                // Free, and made when segments were smaller, or for a smaller batch.
                Glibc.close(fd)
                fd = try self.make(path, bytes: bytes)
            }
        }
        self.open.append((file, fd))
        return fd
    }

    func path(of file: UInt32) -> String { self.directory + "/" + Self.name(of: file) }

    /// Really written, not only reserved: later appends then change no metadata, which halves a sync's cost. The file gets
    /// its name when all its blocks are durable, so that a segment is never seen half made.
    ///
    /// - Parameters:
    ///   - bytes: nil: as much as a segment has.
    ///   - isPaced: nobody waits for it: the disk gets it in stretches, so that others' syncs find room between.
    func make(_ path: String, bytes: Int? = nil, isPaced: Bool = false) throws(FileError) -> Int32 {
        let size = bytes ?? self.segmentBytes
        let temporary = path + ".new"
        let fd = try Files.create(temporary)
        do throws(FileError) {
            // A disk without room for all of it says so before any of it is written.
            let code = posix_fallocate(fd, 0, off_t(size))
            guard code == 0 || code == EOPNOTSUPP || code == EINVAL else {
                throw FileError(call: "fallocate", path: temporary, code: code)
            }
            let blocks = size / JournalFormat.blockBytes
            for first in stride(from: 0, to: blocks, by: 256) {
                try Files.write(
                    fd, JournalFormat.blank(blocks: first..<min(first + 256, blocks), identity: self.identity),
                    at: first * JournalFormat.blockBytes, path: temporary)
                guard isPaced else { continue }
                let stretch = 256 * JournalFormat.blockBytes
                try Files.writeBack(fd, from: first * JournalFormat.blockBytes, count: stretch, path: temporary)
            }
            guard fsync(fd) == 0 else { throw FileError(call: "fsync", path: temporary, code: errno) }
            try Files.rename(temporary, path, directory: self.directory)
        } catch {
            Glibc.close(fd)
            unlink(temporary)
            throw error
        }
        return fd
    }
}
