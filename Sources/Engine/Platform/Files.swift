import CKintsugi
import Glibc

/// A system call that failed, and on what.
package struct FileError: Error, Sendable, CustomStringConvertible {
    package var call: String
    package var path: String
    package var code: Int32

    package init(call: String, path: String, code: Int32) {
        self.call = call
        self.path = path
        self.code = code
    }

    /// The file is bad or gone. Else the system could not look: descriptors or memory are short, or it may not.
    package var isOfFile: Bool { [EIO, ENOENT, EBADMSG, EUCLEAN].contains(self.code) }

    package var reason: String { String(cString: strerror(self.code)) }
    package var description: String { "\(self.call) \(self.path): \(self.reason)" }
}

/// The few file operations that the journal and the snapshots stand on. Blocking: never called on the core loop once a
/// node serves.
package enum Files {
    package static func open(_ path: String, _ flags: Int32, mode: UInt32 = 0o600) throws(FileError) -> Int32 {
        let fd = Glibc.open(path, flags | O_CLOEXEC, mode)
        guard fd >= 0 else { throw FileError(call: "open", path: path, code: errno) }
        return fd
    }

    /// No child inherits either end.
    package static func pipe() throws(FileError) -> (reading: Int32, writing: Int32) {
        var ends: [Int32] = [0, 0]
        guard Glibc.pipe(&ends) == 0 else { throw FileError(call: "open", path: "a pipe", code: errno) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        return (ends[0], ends[1])
    }

    /// A file to append to and to read, which goes when it is closed.
    package static func unnamed(in directory: String) throws(FileError) -> Int32 {
        let path = "\(directory)/kintsugi-output.\(UInt64.random(in: 0 ... .max))"
        defer { unlink(path) }
        return try Self.open(path, O_RDWR | O_CREAT | O_EXCL | O_APPEND)
    }

    /// Opens a file for reading and writing, and creates it if need be. Its directory is made again if that was deleted.
    package static func create(_ path: String, truncates: Bool = true) throws(FileError) -> Int32 {
        let flags = O_RDWR | O_CREAT | (truncates ? O_TRUNC : 0)
        do { return try Self.open(path, flags) } catch {
            guard error.code == ENOENT, let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { throw error }
            let directory = String(decoding: path.utf8[..<slash], as: UTF8.self)
            try Self.makeDirectory(directory)
            try Self.syncDirectory(directory + "/..")
            return try Self.open(path, flags)
        }
    }

    /// Whether some process holds an exclusive `flock` on this file or directory.
    package static func isLocked(_ path: String) -> Bool {
        guard let fd = try? Self.open(path, O_RDONLY) else { return false }
        defer { close(fd) }
        return flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK
    }

    /// Whether it is certain that no process does. A missing file has no lock, but one that cannot be opened may.
    package static func isUnlocked(_ path: String) -> Bool {
        let fd: Int32
        do { fd = try Self.open(path, O_RDONLY) } catch { return error.code == ENOENT }
        defer { close(fd) }
        return flock(fd, LOCK_SH | LOCK_NB) == 0
    }

    /// All of `bytes`, at `offset`.
    package static func write(_ fd: Int32, _ bytes: [UInt8], at offset: Int, path: String) throws(FileError) {
        try bytes.withUnsafeBufferPointer { bytes throws(FileError) in
            try Self.write(fd, UnsafeRawBufferPointer(bytes), at: offset, path: path)
        }
    }

    package static func write(_ fd: Int32, _ bytes: UnsafeRawBufferPointer, at offset: Int, path: String)
        throws(FileError)
    {
        var done = 0
        while done < bytes.count {
            let count = pwrite(fd, bytes.baseAddress! + done, bytes.count - done, off_t(offset + done))
            guard count >= 0 || errno == EINTR else { throw FileError(call: "write", path: path, code: errno) }
            done += max(0, count)
        }
    }

    /// Bytes of the file system that a directory is on. Nil where it does not say.
    package static func space(around directory: String) -> (free: Int, total: Int)? {
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { return nil }
        // Some file systems on a network say that they have no end.
        func bytes(_ blocks: UInt) -> Int {
            let (bytes, isTooMuch) = blocks.multipliedReportingOverflow(by: status.f_frsize)
            return isTooMuch ? .max : Int(clamping: bytes)
        }
        return (bytes(status.f_bavail), bytes(status.f_blocks))
    }

    package static func sync(_ fd: Int32, path: String) throws(FileError) {
        guard fdatasync(fd) == 0 else { throw FileError(call: "fdatasync", path: path, code: errno) }
    }

    /// Sends a stretch to the disk, and waits for the one before.
    package static func writeBack(_ fd: Int32, from offset: Int, count: Int, path: String) throws(FileError) {
        let code = kintsugi_write_back(fd, offset, count, count)
        guard code == 0 else { throw FileError(call: "sync_file_range", path: path, code: code) }
    }

    /// All of a file, of at most a few hundred MiB.
    package static func read(_ path: String) throws(FileError) -> [UInt8] {
        let fd = try Self.open(path, O_RDONLY)
        defer { close(fd) }
        var status = stat()
        guard fstat(fd, &status) == 0 else { throw FileError(call: "fstat", path: path, code: errno) }
        return try Self.read(fd, at: 0, count: Int(status.st_size), path: path)
    }

    /// The first bytes of a file that does not tell its size.
    package static func read(_ path: String, limit: Int) throws(FileError) -> [UInt8] {
        let fd = try Self.open(path, O_RDONLY)
        defer { close(fd) }
        return try Self.read(fd, at: 0, count: limit, path: path)
    }

    /// Up to `count` bytes; fewer where the file ends.
    package static func read(_ fd: Int32, at offset: Int, count: Int, path: String) throws(FileError) -> [UInt8] {
        var failure: Int32 = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count {
                let got = pread(fd, buffer.baseAddress! + filled, count - filled, off_t(offset + filled))
                if got < 0, errno == EINTR { continue }
                if got < 0 { failure = errno }
                if got <= 0 { break }
                filled += got
            }
        }
        guard failure == 0 else { throw FileError(call: "read", path: path, code: failure) }
        return bytes
    }

    /// All of a file, from its disk where that can be had (`DirectReader`): what stands in the page cache alone is not to be
    /// taken for written. Places that the disk cannot read come out as bytes that check as nothing.
    package static func readAround(_ path: String) throws(FileError) -> [UInt8] {
        do {
            let reader = try DirectReader(path) { _ in }
            return try reader.read(at: 0, count: reader.size)
        } catch {
            guard let error = error as? FileError else { fatalError("reading \(path): \(error)") }
            throw error
        }
    }

    package static func size(_ fd: Int32) -> Int {
        var status = stat()
        return fstat(fd, &status) == 0 ? Int(status.st_size) : 0
    }

    /// Creates or replaces a small file, durably: written beside it, synced, renamed, the directory synced. On a full disk the
    /// directory's `SpareRoom` is drawn on.
    package static func replace(_ path: String, with bytes: [UInt8], directory: String) throws(FileError) {
        do { try Self.replaceOnce(path, with: bytes, directory: directory) } catch {
            guard [ENOSPC, EDQUOT].contains(error.code), SpareRoom.giveBack(bytes.count + 16 << 10, in: directory)
            else { throw error }
            try Self.replaceOnce(path, with: bytes, directory: directory)
        }
    }

    private static func replaceOnce(_ path: String, with bytes: [UInt8], directory: String) throws(FileError) {
        let temporary = path + ".new"
        let fd = try Self.open(temporary, O_WRONLY | O_CREAT | O_TRUNC)
        defer { close(fd) }
        try Self.write(fd, bytes, at: 0, path: temporary)
        try Self.sync(fd, path: temporary)
        try Self.rename(temporary, path, directory: directory)
    }

    package static func rename(_ from: String, _ to: String, directory: String) throws(FileError) {
        guard Glibc.rename(from, to) == 0 else { throw FileError(call: "rename", path: to, code: errno) }
        try Self.syncDirectory(directory)
    }

    package static func syncDirectory(_ path: String) throws(FileError) {
        let fd = try Self.open(path, O_RDONLY | O_DIRECTORY)
        defer { close(fd) }
        guard fsync(fd) == 0 else { throw FileError(call: "fsync", path: path, code: errno) }
    }

    package static func makeDirectory(_ path: String) throws(FileError) {
        if mkdir(path, 0o700) != 0, errno != EEXIST { throw FileError(call: "mkdir", path: path, code: errno) }
    }

    /// Names in a directory, sorted; empty where it cannot be read.
    package static func list(_ path: String, prefix: String = "") -> [String] {
        (try? Self.names(in: path, prefix: prefix)) ?? []
    }

    /// What is in a directory, and in those within it, that this process may not read and write.
    ///
    /// - Parameter isLookedAt: by its name, of what is in the directory itself.
    package static func forbidden(in path: String, _ isLookedAt: (String) -> Bool) throws(FileError) -> [String] {
        var found: [String] = []
        for name in try Self.names(in: path) where isLookedAt(name) {
            let file = path + "/" + name
            var status = stat()
            guard lstat(file, &status) == 0 else { continue }
            let isDirectory = status.st_mode & S_IFMT == S_IFDIR
            let rights = R_OK | W_OK | (isDirectory ? X_OK : 0)
            if faccessat(AT_FDCWD, file, rights, AT_EACCESS) != 0, errno == EACCES || errno == EPERM {
                found.append(name)
            } else if isDirectory {
                found += try Self.forbidden(in: file) { _ in true }.map { name + "/" + $0 }
            }
        }
        return found
    }

    /// Names in a directory, sorted.
    package static func names(in path: String, prefix: String = "") throws(FileError) -> [String] {
        guard let directory = opendir(path) else { throw FileError(call: "opendir", path: path, code: errno) }
        defer { closedir(directory) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(directory) else { break }
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) {
                    strncmp($0, prefix, prefix.utf8.count) == 0 ? String(cString: $0) : nil
                }
            }
            if let name, name != ".", name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw FileError(call: "readdir", path: path, code: errno) }
        return names.sorted()
    }
}
