import CFuse
import Digests
import Glibc
import Platform

/// Why a directory cannot be mounted on, or let go.
package struct MountFailure: Error, CustomStringConvertible {
    package var description: String
}

/// A directory that a space is to be seen in.
package struct MountPoint: Sendable {
    /// Absolute, without links.
    package let path: String

    private static let type = "fuse.kintsugi"

    /// - Parameter path: of a directory. One that a mount has left behind whose process is gone is freed.
    package init(_ path: String) throws(MountFailure) {
        var status = stat()
        // Not `stat`: the kernel has an answer to that for a second after the process has gone.
        var space = statvfs()
        if statvfs(path, &space) != 0, errno == ENOTCONN || errno == ECONNABORTED {
            // `realpath` would ask the dead file system: only the directory that it is in can be asked.
            let parts = path.split(separator: "/")
            let above = path.hasPrefix("/") ? "/" : "./"
            guard let last = parts.last, let parent = Self.resolved(above + parts.dropLast().joined(separator: "/"))
            else {
                throw Self.failure(path, errno)
            }
            self.path = (parent == "/" ? "" : parent) + "/" + last
            guard self.mounted == Self.type else {
                throw MountFailure(description: "\(path) has a file system whose process is gone: umount it first.")
            }
            try self.unmount(isLazy: true)
            guard stat(path, &status) == 0 else { throw Self.failure(path, errno) }
        } else {
            guard let resolved = Self.resolved(path) else { throw Self.failure(path, errno) }
            self.path = resolved
        }
        guard status.st_mode & S_IFMT == S_IFDIR || stat(self.path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
        else { throw Self.failure(path, ENOTDIR) }
        if self.mounted == Self.type {
            throw MountFailure(description: "\(path) has a space mounted already: `\(self.farewell)` unmounts it.")
        }
        guard Self.isEmpty(self.path) else {
            throw MountFailure(description: "\(path) is not empty, and that would be hidden: take an empty directory.")
        }
    }

    private static func isEmpty(_ path: String) -> Bool {
        guard let directory = opendir(path) else { return true }
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        return count <= 2
    }

    /// The same for each mount here, and for none elsewhere: neither on another machine of the same name, nor in a container.
    package var identity: String {
        var host = [CChar](repeating: 0, count: 256)
        gethostname(&host, host.count - 1)
        var space = stat()
        stat("/proc/self/ns/mnt", &space)
        var text = host.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) } + Array(" \(space.st_ino) \(self.path) ".utf8)
        if let file = fopen("/etc/machine-id", "r") {
            while case let byte = fgetc(file), byte != EOF { text.append(UInt8(truncatingIfNeeded: byte)) }
            fclose(file)
        }
        return Hexadecimal.encode(SHA256.digest(of: text))
    }

    /// What the user types to unmount it.
    package var farewell: String { (geteuid() == 0 ? "umount " : "\(Self.helper) -u ") + self.path }

    private static func resolved(_ path: String) -> String? {
        guard let found = realpath(path, nil) else { return nil }
        defer { free(found) }
        return String(cString: found)
    }

    private static func failure(_ path: String, _ code: Int32) -> MountFailure {
        MountFailure(
            description: "\(path): \(String(cString: strerror(code)))"
                + (code == ENOENT ? ": make the directory first: mkdir -p \(path)" : ""))
    }

    /// The type of what is mounted just here; nil for nothing.
    package var mounted: String? {
        guard let file = fopen("/proc/self/mountinfo", "r") else { return nil }
        defer { fclose(file) }
        var line: UnsafeMutablePointer<CChar>?
        var room = 0
        defer { free(line) }
        var found: String?
        while getline(&line, &room, file) > 0, let line {
            let fields = String(cString: line).split(separator: " ")
            guard fields.count > 6, Self.unescaped(fields[4]) == self.path,
                let dash = fields.firstIndex(of: "-"), dash + 1 < fields.count
            else { continue }
            // The last one lies on top.
            found = String(fields[dash + 1])
        }
        return found
    }

    /// Blanks and the like stand as three octal digits.
    private static func unescaped(_ text: Substring) -> String {
        var out: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\\"), rest.count >= 3,
                let code = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8)
            {
                out.append(code)
                rest = rest.dropFirst(3)
            } else {
                out.append(byte)
            }
        }
        return String(decoding: out, as: UTF8.self)
    }

    // MARK: Mounting

    /// - Parameters:
    ///   - source: as `df` and `mount` show it.
    ///   - isShared: other users than this one see it, too.
    /// - Returns: the descriptor that the kernel's requests come by.
    package func mount(source: String, isReadOnly: Bool, isShared: Bool) throws(MountFailure) -> Int32 {
        let options = "default_permissions" + (isShared ? ",allow_other" : "")
        guard geteuid() == 0 else { return try self.mountAsUser(source, options + (isReadOnly ? ",ro" : "")) }
        let descriptor = open("/dev/fuse", O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw MountFailure(
                description:
                    "/dev/fuse: \(String(cString: strerror(errno))): is the kernel's module `fuse` loaded, and may a container use it?"
            )
        }
        let data = "fd=\(descriptor),rootmode=40000,user_id=0,group_id=0,\(options)"
        let flags = UInt(MS_NOSUID) | UInt(MS_NODEV) | (isReadOnly ? UInt(MS_RDONLY) : 0)
        guard Glibc.mount(source, self.path, Self.type, flags, data) == 0 else {
            let code = errno
            close(descriptor)
            throw MountFailure(description: "\(self.path) cannot be mounted on: \(String(cString: strerror(code)))")
        }
        return descriptor
    }

    private static let helper = "fusermount3"

    /// The system's own program mounts for users, and hands over the descriptor.
    private func mountAsUser(_ source: String, _ options: String) throws(MountFailure) -> Int32 {
        var pair: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &pair) == 0 else {
            throw Self.failure("socketpair", errno)
        }
        defer { for descriptor in pair where descriptor >= 0 { close(descriptor) } }
        _ = fcntl(pair[1], F_SETFD, FD_CLOEXEC)
        let names = "fsname=\(source.replacingCommas),subtype=kintsugi"
        let code = try Self.run(
            ["-o", "\(names),\(options)", "--", self.path], environment: ["_FUSE_COMMFD=\(pair[0])"])
        guard code == 0 else {
            throw MountFailure(description: "\(self.path) cannot be mounted on: \(Self.helper) says why above.")
        }
        let descriptor = kintsugi_receive_descriptor(pair[1])
        guard descriptor >= 0 else { throw Self.failure(Self.helper, errno) }
        return descriptor
    }

    private static func run(_ arguments: [String], environment: [String] = []) throws(MountFailure) -> Int32 {
        do {
            return try Subprocess([Self.helper] + arguments, environment: Subprocess.environment + environment).wait()
        } catch {
            throw MountFailure(
                description:
                    "\(Self.helper) cannot be started: \(error.reason). Install it (Debian: apt install fuse3), or mount as root."
            )
        }
    }

    /// - Parameter isLazy: also while somebody uses it: then it goes with the last who does.
    package func unmount(isLazy: Bool) throws(MountFailure) {
        if geteuid() == 0 {
            guard umount2(self.path, isLazy ? Int32(MNT_DETACH) : 0) == 0 else {
                throw Self.failure(self.path, errno)
            }
        } else if try Self.run(["-u"] + (isLazy ? ["-z"] : []) + ["--", self.path]) != 0 {
            throw MountFailure(description: "\(self.path) cannot be unmounted: \(Self.helper) says why above.")
        }
    }
}

extension String {
    /// Options are separated by commas.
    fileprivate var replacingCommas: String { String(self.map { $0 == "," ? ";" : $0 }) }
}
