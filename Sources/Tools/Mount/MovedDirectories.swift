import Files
import Glibc
import Replication
import Synchronization

/// Finds directories that another mount has renamed. The cluster refuses a request whose path no longer leads to its
/// directory, and the request does not say how the program came there:
///
/// - By a path that the kernel still remembers. The program means whatever has that path now. `ESTALE` makes the kernel
///   look the path up again and repeat the call, once.
/// - By its working directory or a descriptor. It means the directory itself, and the repeated call comes here again.
///   That waits until the kernel has forgotten the path, after which no caller can mean anything else.
final class MovedDirectories: Sendable {
    private struct Attempt: Hashable {
        var thread: UInt32
        var directory: UInt64
    }

    private static let maxAttempts = 1024

    private let tree: Tree
    private let feed: FeedFollower
    private let clock: MountClock
    private let refused = Mutex<Set<Attempt>>([])

    init(_ tree: Tree, _ feed: FeedFollower, clock: MountClock) {
        self.tree = tree
        self.feed = feed
        self.clock = clock
    }

    /// After a request in these directories has failed with `ESTALE`. Returns if it is to be carried out again.
    ///
    /// - Parameter name: that the request looked up.
    func follow(_ directories: [Node], lookingUp name: [UInt8]?) throws(PosixError) {
        var isAnyMoved = false
        for directory in directories where directory !== self.tree.root {
            let known = self.tree.address(of: directory)
            let path = try self.path(to: known)
            if path?.flatMap(\.name) == known.key { continue }
            let (now, forgotten) = (self.clock.uptime(), self.tree.pathExpiry(of: directory))
            if now < forgotten { try self.refuseFirstAttempt(in: directory, lookingUp: name) }
            guard let path else { throw PosixError(ENOENT) }
            if now < forgotten { self.clock.sleep(forgotten - now) }
            self.tree.follow(directory, to: path.flatMap(\.name), route: path.map(\.directory))
            isAnyMoved = true
        }
        guard isAnyMoved else { throw PosixError(ESTALE) }
    }

    /// Nil if the directory is gone.
    private func path(to address: InodeAddress) throws(PosixError) -> [FilesReply.Entry]? {
        guard case .entries(let path, _) = try self.feed.ask([.place(address)])[0] else { return nil }
        return path
    }

    private func refuseFirstAttempt(in directory: Node, lookingUp name: [UInt8]?) throws(PosixError) {
        let attempt = Attempt(thread: Caller.thread, directory: directory.id)
        if self.refused.withLock({ $0.remove(attempt) }) != nil { return }
        if let name, self.tree.child(directory, name) != nil {
            // The kernel has only checked a name that it knows. It forgets it, and looks it up within the same attempt.
            self.tree.remove(name, in: directory)
        } else {
            self.refused.withLock { refused in
                if refused.count >= Self.maxAttempts { refused = [] }
                refused.insert(attempt)
            }
        }
        throw PosixError(ESTALE)
    }
}
