import FoundationEssentials
import Glibc
import LocalCluster
import Platform
import Terminal

/// A process that outlives a drill's driver, however that ends, and then removes the nodes and their directory.
///
/// The driver holds a lock for its lifetime, and the janitor waits for that lock.
package enum Janitor {
    private static func lockPath(_ directory: String) -> String { directory + "/drill.lock" }

    /// Called by the driver, before it starts a node.
    package static func start(for directory: String) throws {
        flock(try Files.open(Self.lockPath(directory), O_RDWR | O_CREAT | O_CLOEXEC), LOCK_EX)
        do { _ = try Subprocess.detached([program(), "drill", "janitor", directory], log: "/dev/null") } catch {
            throw CommandFailure(code: 1, message: "\(program()) cannot be started: \(error.reason).")
        }
    }

    /// Does nothing to a directory that is not a drill's.
    package static func run(in directory: String) throws {
        let lock = try Files.open(Self.lockPath(directory), O_RDWR)
        while flock(lock, LOCK_EX) != 0, errno == EINTR {}
        guard access(directory, F_OK) == 0 else { return }
        // A node that was being started has its command line by then.
        usleep(200_000)
        try waitUntil("the nodes to end") {
            let nodes = Self.nodes(in: directory)
            for process in nodes { kill(process, SIGKILL) }
            if nodes.isEmpty { try FileManager.default.removeItem(atPath: directory) }
            return nodes.isEmpty
        }
    }

    /// By their command lines: the driver may have died before it could note a process.
    private static func nodes(in directory: String) -> [pid_t] {
        let arguments = Array("\0serve\0--dir\0\(LocalCluster.absolute(directory))/".utf8)
        return Files.list("/proc").compactMap { pid_t($0) }.filter { process in
            let line = (try? Files.read("/proc/\(process)/cmdline", limit: 16 << 10)) ?? []
            return line.drop { $0 != 0 }.starts(with: arguments)
        }
    }
}
