import CKintsugi
package import Formats
import Glibc
import Platform
package import Replication

/// Why a directory is not taken, in one sentence that says what to do.
package struct DirectoryRefused: Error, Sendable, CustomStringConvertible {
    package var description: String
    var isInUse: Bool
    init(_ description: String, isInUse: Bool = false) { (self.description, self.isInUse) = (description, isInUse) }
}

/// A node's data directory: `LOCK`, `node.identity.a` and `.b`, `cluster.seed.*`, `cluster.nodes.*` (`DataDirectory+Nodes`),
/// `peer.runs.*`, `journal/`, `snapshots/`; and
/// `lost-*`, what was on a disk that counts as lost (`DataDirectory+NewIncarnation`).
package final class DataDirectory: Sendable {
    package let path: String
    package let identity: NodeIdentity
    package let seed: ClusterSeed
    /// The same, with the nodes as this one last knew them.
    package var present: ClusterSeed { Self.present(self.seed, given: self.given, path: self.path) }
    let given: ClusterSeed?
    /// Where this start put aside what it found, as it counts as lost.
    package let setAside: String?
    let lock: DirectoryLock

    /// Locks the directory, formats it where it is empty and `seed` is given, and begins a new run.
    ///
    /// - Parameter lockTries: how often the lock is tried for, 50 ms apart: 5 s, for a process that is just ending to let
    ///   go of it.
    /// - Parameter mayFormat: asked before an empty directory becomes this node's; what it throws leaves it empty.
    package init(
        path: String, node: NodeID, seed: ClusterSeed?, lockTries: Int = 100, mayFormat: () throws -> Void = {}
    ) throws(DirectoryRefused) {
        self.path = path
        self.given = seed
        if mkdir(path, 0o700) != 0, errno != EEXIST {
            throw DirectoryRefused("The data directory \(path) cannot be made: \(String(cString: strerror(errno))).")
        }
        let fd = Glibc.open(path + "/LOCK", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard fd >= 0 else {
            throw DirectoryRefused(
                "The data directory \(path) is not writable (\(String(cString: strerror(errno)))): give this user the right to write there, or choose another with --dir."
            )
        }
        self.lock = DirectoryLock(file: fd, directory: path)
        var tries = 0
        while !self.lock.take() {
            tries += 1
            guard tries < lockTries else {
                throw DirectoryRefused(
                    "The data directory \(path) is in use by another process: stop that node first, or choose another with --dir.",
                    isInUse: true
                )
            }
            usleep(50_000)
        }
        do {
            try Self.checkRights(path: path)
            (self.identity, self.seed, self.setAside) = try Self.begin(
                path: path, node: node, seed: seed, mayFormat: mayFormat)
        } catch let refused as DirectoryRefused {
            throw refused
        } catch {
            throw DirectoryRefused("The data directory \(path) cannot be used: \(error).")
        }
    }

    /// A file that this user may not open is not bad, and its disk is not lost:
    ///
    /// 1. An operator starts the node as root, once. What it writes anew belongs to root from then on.
    /// 2. The service starts it as its own user, who can read neither copy of `node.identity`.
    private static func checkRights(path: String) throws {
        let files = try Files.forbidden(in: path) { !Self.isSetAside($0) && !Self.isBystander($0) }
        guard let first = files.first else { return }
        let more = files.count > 1 ? " and \(files.count - 1) more" : ""
        throw DirectoryRefused(
            "This user may not read and write \(path)/\(first)\(more): perhaps the node was started as another user once. Give them back (`chown -R USER \(path)`, as root); nothing was changed."
        )
    }

    /// The same directory under the same lock, as another incarnation or another run.
    init(
        path: String, identity: NodeIdentity, seed: ClusterSeed, given: ClusterSeed?, setAside: String?,
        lock: DirectoryLock
    ) {
        self.path = path
        self.given = given
        self.identity = identity
        self.seed = seed
        self.setAside = setAside
        self.lock = lock
    }

    /// Lets another node open the directory although this process lives on. Nothing may be written to it afterwards.
    ///
    /// A thread that hangs on the disk may still write, so then the lock is kept until the process ends.
    package func unlock() {
        if JoinableThread.hasStragglers { _ = Unmanaged.passRetained(self.lock) } else { self.lock.release() }
    }

    static func copies(_ path: String) -> [String] { ["a", "b"].map { path + "/node.identity." + $0 } }

    /// One after the other, so that a torn write of one leaves the other; both, so that rot of one does not take the node
    /// back to a run that its peers have seen already.
    static func write(_ identity: NodeIdentity, path: String) throws {
        for copy in Self.copies(path) { try Files.replace(copy, with: IdentityFile.encode(identity), directory: path) }
    }

    private static func begin(
        path: String, node: NodeID, seed: ClusterSeed?, mayFormat: () throws -> Void
    ) throws -> (NodeIdentity, ClusterSeed, setAside: String?) {
        var setAside: String?
        while true {
            switch try Self.contents(path: path).judge() {
            case .beingPutAside(let plan):
                // What a start before this one began.
                setAside = try Self.goOnPuttingAside(path: path, for: plan) ?? setAside
            case .ofTwo:
                throw DirectoryRefused(
                    "The two copies of node.identity in \(path) are of two nodes: files were copied here from another data directory. Take away the one that is not of this node."
                )
            case .lost(let identity, let reason):
                if let identity { try Self.check(identity, path: path, node: node, seed: seed) }
                let kept = try Self.keptSeed(path: path, cluster: identity?.cluster ?? seed?.cluster, given: seed)
                let nodes = Self.present(kept, given: seed, path: path).nodes
                guard nodes.count > 1, nodes.contains(where: { $0.node == node }) else {
                    throw Self.refusal(of: reason, path: path)
                }
                setAside = try Self.setAside(
                    path: path, node: node, seed: kept, before: identity, after: identity?.run ?? 0)
            case .whole(var identity):
                try Self.check(identity, path: path, node: node, seed: seed)
                let kept = try Self.keptSeed(path: path, cluster: identity.cluster, given: seed)
                try Self.begin(&identity, path: path)
                return (identity, kept, setAside)
            case .none:
                let (identity, seed) = try Self.format(path: path, node: node, seed: seed, mayFormat: mayFormat)
                return (identity, seed, setAside)
            }
        }
    }

    private static func check(_ identity: NodeIdentity, path: String, node: NodeID, seed: ClusterSeed?) throws {
        guard identity.node == node else {
            throw DirectoryRefused(
                "The data directory \(path) belongs to node \(identity.node), not to node \(node): start it with --node \(identity.node), or give node \(node) a directory of its own."
            )
        }
        if let seed, seed.cluster != identity.cluster {
            throw DirectoryRefused(
                "The data directory \(path) belongs to cluster \(identity.cluster), the seed is of cluster \(seed.cluster): use the seed it was formatted with, or another directory."
            )
        }
    }

    /// Where no other node has what was here.
    private static func refusal(of reason: DirectoryContents.Reason, path: String) -> DirectoryRefused {
        switch reason {
        case .identityUnreadable:
            DirectoryRefused(
                "Neither copy of node.identity in \(path) can be read, and no other node has what was here: restore one of them from a copy."
            )
        case .journalGone:
            DirectoryRefused(
                "The data directory \(path) has snapshots and no journal: what this node promised is lost, and no other node has it. Restore journal/ from where it went."
            )
        case .planUnreadable:
            DirectoryRefused(
                "The data directory \(path) has a node.identity.next that cannot be read, and no other node has what was here: restore it from a copy, with journal/ and snapshots/."
            )
        }
    }

    private static func begin(_ identity: inout NodeIdentity, path: String) throws {
        identity.begin(token: UInt64.random(in: 1...UInt64.max))
        try Self.write(identity, path: path)
    }

    private static func format(
        path: String, node: NodeID, seed: ClusterSeed?, mayFormat: () throws -> Void
    ) throws -> (NodeIdentity, ClusterSeed) {
        if let reason = Self.whyNotFormatted(try Files.names(in: path)) {
            throw DirectoryRefused("The directory \(path) cannot be used: \(reason.text). What to do: \(reason.then).")
        }
        guard let seed else {
            throw DirectoryRefused(
                "The data directory \(path) is empty: give the cluster's seed with --seed FILE (made once by `kintsugi init`)."
            )
        }
        guard let own = seed.nodes.first(where: { $0.node == node }) else {
            throw DirectoryRefused(
                "The cluster seed names no node \(node): it has \(seed.nodes.map { "\($0.node)" }.joined(separator: ", "))."
            )
        }
        try mayFormat()
        // Under the name that the seed gives. Where this is not the cluster's birth, the others know of an earlier start,
        // and this disk finds out that it is a new one in the place of one that is lost.
        var identity = NodeIdentity(cluster: seed.cluster, node: node, incarnation: own.member.incarnation, run: 0)
        try Self.write(seed, path: path)
        try Self.begin(&identity, path: path)
        return (identity, seed)
    }

    // MARK: The seed

    static let seeds = [NodeFile.seedA.rawValue, NodeFile.seedB.rawValue]

    /// The host's clients at the floating address (decision 0085).
    package static let clientsFile = "address.clients"

    /// Of the machine, not of the disk's content: a new file system has `lost+found`, and the node's settings stay.
    static func isBystander(_ name: String) -> Bool {
        ["lost+found", "LOCK", "chunks.list", SpareRoom.name, CrashNotes.folder].contains(name)
            || name.hasPrefix("serve.settings") || name.hasPrefix(Self.clientsFile)
            || (Self.nodeFiles + [ClusterSeed.Authority.certificateFile]).contains { name.hasPrefix($0) }
    }

    /// All that a node makes in its directory, beside what it has set aside.
    static func isOwn(_ name: String) -> Bool {
        ["journal", "snapshots", "chunks", Self.next, Restoration.fileName, Landmarks.fileName].contains(name)
            || NodeFile(rawValue: name) != nil || Self.isOfFence(name)
            || Self.isBystander(name)
    }

    /// Why a directory with these and without an identity is not made a node's; nil: it is.
    static func whyNotFormatted(_ names: [String]) -> (text: String, then: String)? {
        let strange = names.filter { !Self.isOfFormat($0) && !Self.isSetAside($0) }
        if strange.isEmpty { return nil }
        guard strange.contains(where: Self.isOwn) else {
            return ("it holds files that are not a node's", "choose an empty directory")
        }
        return (
            "it is a node's, and both copies of its node.identity are gone",
            "restore node.identity.a or .b from where they went; or, where other nodes have what was here, move everything away and start the node with --seed FILE: it rejoins"
        )
    }

    /// What a format that was cut short may have left.
    static func isOfFormat(_ name: String) -> Bool {
        name == "node.identity.a.new" || Self.isBystander(name)
            || Self.seeds.contains { name == $0 || name == $0 + ".new" }
    }

    private static func write(_ seed: ClusterSeed, path: String) throws {
        for name in Self.seeds {
            try Files.replace(path + "/" + name, with: Array(seed.text.utf8), directory: path)
        }
    }

    /// The seed that a directory was formatted from, of the copy that can be read.
    ///
    /// - Returns: nil where neither can.
    package static func seed(path: String, cluster: ClusterID? = nil) -> (seed: ClusterSeed, badCopies: [String])? {
        let copies = Self.seeds.map { name in
            (try? Files.read(path + "/" + name)).flatMap {
                try? ClusterSeed(text: String(decoding: $0, as: UTF8.self))
            }.flatMap { $0.cluster == cluster ?? $0.cluster ? $0 : nil }
        }
        guard let good = copies.compactMap({ $0 }).first else { return nil }
        return (good, zip(Self.seeds, copies).filter { $0.1 != good }.map(\.0))
    }

    /// The seed that was kept at the format; where it is bad, the one given takes its place. A bad copy is written anew.
    private static func keptSeed(path: String, cluster: ClusterID?, given: ClusterSeed?) throws -> ClusterSeed {
        if let (kept, bad) = Self.seed(path: path, cluster: cluster) {
            // A recovered cluster has one founder, so that file is the later one.
            if let given, given.cluster == kept.cluster, given.peers.count == 1, kept.peers.count > 1 {
                throw DirectoryRefused(
                    "The data directory \(path) is from before the recovery that made the seed's cluster: move its contents away to join that cluster."
                )
            }
            if !bad.isEmpty { try Self.write(kept, path: path) }
            return kept
        }
        guard let given else {
            throw DirectoryRefused(
                "Neither copy of the cluster's seed in \(path) can be read: start the node once with --seed FILE, which rewrites them."
            )
        }
        try Self.write(given, path: path)
        return given
    }

    // MARK: Looking only

    /// Whose it is, where it says so.
    package static func node(at path: String) -> NodeID? {
        Self.copies(path).lazy.compactMap { copy in
            (try? Files.read(copy)).flatMap { try? IdentityFile.decode($0) }?.node
        }.first
    }

    /// Locks a stopped node's directory without waiting and says whose it is. Changes nothing in it; the lock goes with
    /// the descriptor that is given.
    static func look(at path: String) throws -> (identity: NodeIdentity?, badCopies: [String], lock: Int32) {
        let names = ["a", "b"].map { "node.identity." + $0 }
        guard names.contains(where: { access(path + "/" + $0, F_OK) == 0 }) else {
            throw DirectoryRefused("\(path) is not a node's data directory: it has no node.identity.")
        }
        // Read-only, for a directory that may be on a medium that is so.
        let fd = Glibc.open(path + "/LOCK", O_RDONLY | O_CLOEXEC)
        guard fd >= 0 || errno == ENOENT else {
            throw DirectoryRefused("\(path)/LOCK cannot be opened: \(String(cString: strerror(errno))).")
        }
        if Files.isLocked(path) || fd >= 0 && kintsugi_try_lock(fd) != 0 {
            if fd >= 0 { close(fd) }
            throw DirectoryRefused(
                "The data directory \(path) is in use by another process: stop that node first.", isInUse: true)
        }
        var found: NodeIdentity?
        var bad: [String] = []
        do {
            for name in names {
                guard let bytes = try? Files.read(path + "/" + name), let identity = try IdentityFile.decode(bytes)
                else {
                    bad.append(name)
                    continue
                }
                if found == nil || identity.run > found!.run { found = identity }
            }
        } catch {
            if fd >= 0 { close(fd) }
            throw error
        }
        return (found, bad, fd)
    }

    /// Writes a small file anew from what is in memory, durably: one that rotted while the node runs.
    ///
    /// - Returns: its bytes. The peers' runs and the open incidents are not this object's: nothing is written of them.
    package func rewrite(_ file: NodeFile) throws -> Int {
        let bytes: [UInt8]
        switch file {
        case .identityA, .identityB: bytes = IdentityFile.encode(self.identity)
        case .seedA, .seedB: bytes = Array(self.seed.text.utf8)
        case .peerRunsA, .peerRunsB, .incidentsA, .incidentsB: return 0
        }
        try Files.replace(self.path + "/" + file.rawValue, with: bytes, directory: self.path)
        return bytes.count
    }

    package var journalPath: String { self.path + "/journal" }
    package var snapshotsPath: String { self.path + "/snapshots" }
    package var chunkListPath: String { self.path + "/chunks.list" }
    package var chunksPath: String { self.path + "/chunks" }
}
