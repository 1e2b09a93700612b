import ByteText
import Client
import FoundationEssentials
import Glibc
import Platform

/// One node of a local cluster, as `cluster.json` has it.
package struct LocalNode: Codable, Sendable, Equatable {
    package var id: Int
    package var pid: Int32
    package var dir: String
    package var redis: String
    package var peer: String
    /// Nil where this program has no such server.
    package var postgres: String?
    package var s3: String?
    /// Nil also in a cluster that an earlier release made.
    package var sentinel: String?
    package var cluster: String?

    var listenerFlags: [String] {
        let listeners = [
            ("postgres", self.postgres), ("s3", self.s3), ("sentinel", self.sentinel), ("cluster", self.cluster),
        ]
        let flags = listeners.flatMap { name, address in address.map { ["--\(name)-listen", $0] } ?? [] }
        // Nobody asked for this Sentinel port, so it must not break scripts that find the leader by ROLE.
        let isChosen = getenv("KINTSUGI_SENTINEL_MASTER") != nil
        return self.sentinel == nil || isChosen ? flags : flags + ["--sentinel-master", "leader"]
    }

    package var redisPort: Int { Int(self.redis.split(separator: ":").last ?? "") ?? 0 }
    package var peerPort: Int { Int(self.peer.split(separator: ":").last ?? "") ?? 0 }

    /// Where a node takes large contents of files, as long as nobody says otherwise; 0: any port.
    package static func contentsPort(beside peerPort: Int) -> Int {
        (1...Int(UInt16.max) - 400).contains(peerPort) ? peerPort + 400 : 0
    }

    /// What its clients have to say, as it last served; nil: nothing.
    package var password: String? {
        guard let file = Self.settings(in: self.dir)["password-file"], file != "none" else { return nil }
        return LocalCluster.read(file).flatMap(Access.password(inFile:))
    }

    /// What a node last served with, in its data directory.
    package static func settingsPath(in directory: String) -> String { directory + "/serve.settings" }

    /// Its lines, which are `key value`. If the file cannot be read, a running node tells them.
    package static func settings(in directory: String) -> [String: String] {
        var found: [String: String] = [:]
        let text = LocalCluster.read(Self.settingsPath(in: directory)) ?? SettingsSocket.ask(nodeIn: directory)
        for line in (text ?? "").lines {
            if let (key, value) = line.cut(at: " "), !value.isEmpty { found[key] = value }
        }
        return found
    }
}

/// Exit code and one sentence.
package struct LocalClusterError: Error, Sendable {
    package var code: Int32
    package var message: String

    package init(code: Int32, message: String) {
        self.code = code
        self.message = message
    }
}

/// A cluster of real processes on this machine, in the background, in one directory: for trying out, tests and drills.
package struct LocalCluster: Codable, Sendable {
    package var nodes: [LocalNode]

    package init(nodes: [LocalNode]) { self.nodes = nodes }

    /// Ports of a node in its block: base + id, and so on.
    package static let peerOffset = 100
    static let protocolOffsets = ["postgres": 200, "s3": 300, "sentinel": 600, "cluster": 700]
    /// Ports from here on may be given to outgoing connections.
    static let ephemeralStart = 32768

    package static func load(_ directory: String) throws(LocalClusterError) -> LocalCluster {
        let path = directory + "/cluster.json"
        guard let text = Self.read(path) else {
            guard errno != EACCES else {
                throw LocalClusterError(
                    code: 69, message: "\(path) is another user's: run this as that user, or with sudo.")
            }
            try Self.refuseNodeDirectory(directory)
            throw LocalClusterError(
                code: 69,
                message:
                    "There is no local cluster in \(directory): start one with `kintsugi cluster start --dir \(directory.shellQuoted)`. If it is meant for a node's data, that node has never started: run `kintsugi setup`, or see `systemctl status kintsugi`."
            )
        }
        do { return try JSONDecoder().decode(LocalCluster.self, from: Data(text.utf8)) } catch {
            throw LocalClusterError(code: 73, message: "\(path) does not parse: \(error).")
        }
    }

    /// The data directory of a single node, as `kintsugi serve` makes it.
    package static func isNodeDirectory(_ directory: String) -> Bool {
        access(directory + "/cluster.json", F_OK) != 0
            && ["a", "b"].contains { access("\(directory)/node.identity.\($0)", F_OK) == 0 }
    }

    /// Whether the disk gives input/output errors, so that nothing tells what the directory holds.
    package static func hasDeadDisk(_ directory: String) -> Bool {
        let file = open(LocalNode.settingsPath(in: directory), O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return errno == EIO }
        defer { close(file) }
        var byte: UInt8 = 0
        return Glibc.read(file, &byte, 1) < 0 && errno == EIO
    }

    static func refuseNodeDirectory(_ directory: String) throws(LocalClusterError) {
        guard Self.isNodeDirectory(directory) else { return }
        throw LocalClusterError(
            code: 73,
            message:
                "\(directory) is a node's data directory, not a local cluster's: `kintsugi serve --dir \(directory.shellQuoted)` starts that node."
        )
    }

    private func save(_ directory: String) throws(LocalClusterError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(self), Self.write(directory + "/cluster.json", Array(data)) else {
            throw LocalClusterError(
                code: 73, message: "\(directory)/cluster.json cannot be written: \(String(cString: strerror(errno))).")
        }
    }

    /// Two commands may be at work on one cluster: each changes in the file what it has done itself, and nothing else.
    private static func change(
        _ directory: String, _ body: (inout [LocalNode]) -> Void
    ) throws(LocalClusterError) {
        // The lock goes with the descriptor.
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { close(descriptor) }
        guard descriptor >= 0, flock(descriptor, LOCK_EX) == 0 else {
            throw LocalClusterError(
                code: 73, message: "\(directory) cannot be locked: \(String(cString: strerror(errno))).")
        }
        var cluster = try Self.load(directory)
        body(&cluster.nodes)
        try cluster.save(directory)
    }

    private static func note(_ node: LocalNode, in directory: String) throws(LocalClusterError) {
        try Self.change(directory) { nodes in
            if let at = nodes.firstIndex(where: { $0.id == node.id }) { nodes[at] = node } else { nodes.append(node) }
        }
    }

    /// The node was removed from the cluster: it is started no more.
    package static func forget(_ id: Int, in directory: String) throws(LocalClusterError) {
        guard !Self.isNodeDirectory(directory) else { return }
        try Self.change(directory) { nodes in nodes.removeAll { $0.id == id } }
    }

    // MARK: Starting

    /// Starts `count` nodes in `directory`, or those that are already there; returns when a linearizable read through each
    /// has succeeded.
    ///
    /// - Parameters:
    ///   - protocols: what the program serves beside Redis: keys of `protocolOffsets`.
    ///   - program: this program's path.
    ///   - makeSeed: gives the text of a cluster seed for nodes 1... with these peer addresses.
    ///   - progress: told of each step.
    package static func start(
        directory: String, count: Int, basePort: Int?, protocols: [String], program: String, options: [String],
        makeSeed: ([String]) -> String, progress: (String) -> Void
    ) throws(LocalClusterError) -> LocalCluster {
        try Self.refuseNodeDirectory(directory)
        guard Self.makeDirectories(directory) else {
            throw LocalClusterError(
                code: 73, message: "\(directory) cannot be made: \(String(cString: strerror(errno))).")
        }
        var cluster: LocalCluster
        if access(directory + "/cluster.json", F_OK) == 0 {
            cluster = try Self.load(directory)
        } else {
            var offsets = Self.protocolOffsets.filter { protocols.contains($0.key) }
            // Earlier releases did not need these ports, and a base that worked with them has to work still.
            for name in ["sentinel", "cluster"] {
                guard let basePort, let offset = offsets[name],
                    let taken = (1...count).map({ basePort + offset + $0 }).first(where: { !Self.isFree($0) })
                else { continue }
                offsets[name] = nil
                progress("port \(taken) is taken, so the nodes get no \(name) port")
            }
            let base = try Self.choosePorts(
                count: count, from: basePort,
                offsets: offsets.values + [LocalNode.contentsPort(beside: Self.peerOffset)])
            let root = Self.absolute(directory)
            cluster = LocalCluster(
                nodes: (1...count).map { id in
                    func address(_ name: String) -> String? { offsets[name].map { "127.0.0.1:\(base + $0 + id)" } }
                    return LocalNode(
                        id: id, pid: 0, dir: "\(root)/\(id)", redis: "127.0.0.1:\(base + id)",
                        peer: "127.0.0.1:\(base + Self.peerOffset + id)",
                        postgres: address("postgres"), s3: address("s3"), sentinel: address("sentinel"),
                        cluster: address("cluster"))
                })
            let seed = makeSeed(cluster.nodes.map { "\($0.id)=\($0.peer)" })
            guard Self.write(directory + "/cluster.seed", Array(seed.utf8)) else {
                throw LocalClusterError(
                    code: 73, message: "\(directory) is not writable: \(String(cString: strerror(errno))).")
            }
            try cluster.save(directory)
        }
        // A killed process holds its lock until its memory is freed: one that seems to run may be on its way out. It is started
        // as soon as it is gone, also while another is waited for, which may need it for a majority.
        var unstarted = Array(cluster.nodes.indices)
        func startMissing() throws(LocalClusterError) {
            for at in unstarted where !Self.isAlive(cluster.nodes[at]) {
                cluster.nodes[at].pid = try cluster.spawn(
                    cluster.nodes[at], directory: directory, program: program, options: options)
                unstarted.removeAll { $0 == at }
                // At once: who is interrupted here has to be able to stop them.
                try Self.note(cluster.nodes[at], in: directory)
                progress("node \(cluster.nodes[at].id) started, process \(cluster.nodes[at].pid)")
            }
        }
        try startMissing()
        for at in cluster.nodes.indices {
            try Self.awaitService(progress: progress) { () throws(LocalClusterError) in
                try startMissing()
                return cluster.nodes[at]
            }
        }
        return cluster
    }

    /// Starts a node again, ending it first where it still runs.
    package mutating func restart(
        _ id: Int, directory: String, program: String, options: [String], progress: (String) -> Void
    ) throws(LocalClusterError) {
        let at = try self.index(of: id)
        if self.nodes[at].pid > 0, Self.isAlive(self.nodes[at]) {
            Glibc.kill(self.nodes[at].pid, SIGCONT)
            Glibc.kill(self.nodes[at].pid, SIGTERM)
            try self.awaitEnd(of: self.nodes[at])
        }
        try self.respawn(id, directory: directory, program: program, options: options)
        let node = self.nodes[at]
        try Self.awaitService(progress: progress) { () throws(LocalClusterError) in node }
    }

    /// Starts a node that has ended, and returns at once.
    package mutating func respawn(_ id: Int, directory: String, program: String, options: [String])
        throws(LocalClusterError)
    {
        let at = try self.index(of: id)
        self.nodes[at].pid = try self.spawn(self.nodes[at], directory: directory, program: program, options: options)
        try Self.note(self.nodes[at], in: directory)
    }

    /// Starts one more node, and returns when it serves.
    ///
    /// - Parameter admit: has the cluster let it in, and gives the file that it joins with.
    package mutating func join(
        directory: String, program: String, options: [String], progress: (String) -> Void,
        admit: (LocalNode) throws(LocalClusterError) -> String
    ) throws(LocalClusterError) -> LocalNode {
        let last = self.nodes.max { $0.id < $1.id }!
        func port(_ address: String) -> Int { Int(address.split(separator: ":").last!)! }
        let ports =
            [last.redis, last.peer, last.postgres, last.s3, last.sentinel, last.cluster].compactMap { $0.map(port) }
            + [LocalNode.contentsPort(beside: last.peerPort)]
        guard let step = (1...99).first(where: { step in ports.allSatisfy { Self.isFree($0 + step) } }) else {
            throw LocalClusterError(code: 69, message: "No free ports were found beside those of node \(last.id).")
        }
        func next(_ address: String) -> String { "127.0.0.1:\(port(address) + step)" }
        let id = last.id + 1
        let node = LocalNode(
            id: id, pid: 0, dir: "\(Self.absolute(directory))/\(id)", redis: next(last.redis), peer: next(last.peer),
            postgres: last.postgres.map(next), s3: last.s3.map(next), sentinel: last.sentinel.map(next),
            cluster: last.cluster.map(next))
        let file = Self.joinFile(of: id, in: directory)
        guard Self.write(file, Array(try admit(node).utf8)) else {
            throw LocalClusterError(
                code: 73, message: "\(file) cannot be written: \(String(cString: strerror(errno))).")
        }
        self.nodes.append(node)
        try self.restart(id, directory: directory, program: program, options: options, progress: progress)
        return self.nodes.last!
    }

    private static func joinFile(of node: Int, in directory: String) -> String {
        "\(Self.absolute(directory))/node\(node).join"
    }

    private func spawn(
        _ node: LocalNode, directory: String, program: String, options: [String]
    ) throws(LocalClusterError) -> Int32 {
        let log = "\(Self.absolute(directory))/\(node.id).log"
        let join = Self.joinFile(of: node.id, in: directory)
        let seed = access(join, F_OK) == 0 ? join : "\(Self.absolute(directory))/cluster.seed"
        ServiceRecord.remove(of: node.id, besideSeedAt: seed)
        let tls = Self.tlsFiles(in: directory)
        let arguments =
            [
                program, "serve", "--dir", node.dir, "--node", "\(node.id)", "--seed", seed, "--redis-listen",
                node.redis, "--peer-listen", node.peer,
            ] + (Self.read(tls.certificate) == nil ? [] : ["--tls-certificate", tls.certificate, "--tls-key", tls.key])
            + node.listenerFlags + options
        do { return try Subprocess.detached(arguments, log: log).id } catch {
            throw LocalClusterError(code: 1, message: "\(program) cannot be started: \(error.reason).")
        }
    }

    /// Until a linearizable read through the node succeeds: 30 s. `current` is asked again and again, since it may start the
    /// node anew.
    private static func awaitService(
        progress: (String) -> Void, of current: () throws(LocalClusterError) -> LocalNode
    ) throws(LocalClusterError) {
        let deadline = Self.now + 30
        var node = try current()
        while Self.now < deadline {
            let access = Self.clientAccess(to: [node])
            if let client = try? RedisClient(
                host: "127.0.0.1", port: node.redisPort, tls: access.tls, timeoutMilliseconds: 1000),
                access.password.map({ (try? client.command("AUTH", $0)) != nil }) ?? true,
                let reply = try? client.command("GET", "kintsugi:ready")
            {
                switch reply {
                case .null, .bulk:
                    progress("node \(node.id) serves on \(node.redis)")
                    return
                case .simple, .error, .integer, .array: break
                }
            }
            let hasEnded = !Self.isAlive(node) && (kill(node.pid, 0) != 0 || Self.hasExited(node.pid))
            let before = node.pid
            node = try current()
            if hasEnded, node.pid == before {
                throw LocalClusterError(
                    code: 1, message: "Node \(node.id) ended. Its last log lines:\n\(Self.tail(node))")
            }
            usleep(20_000)
        }
        throw LocalClusterError(
            code: 75, message: "Node \(node.id) does not serve after 30 s. Its last log lines:\n\(Self.tail(node))")
    }

    private static func hasExited(_ pid: Int32) -> Bool {
        var status: Int32 = 0
        return waitpid(pid, &status, WNOHANG) == pid
    }

    private static func tail(_ node: LocalNode) -> String {
        let path = String(node.dir.dropLast("/\(node.id)".count)) + "/\(node.id).log"
        return (Self.read(path) ?? "").split(separator: "\n").suffix(20).joined(separator: "\n")
    }

    // MARK: Ending and signals

    package mutating func signal(_ id: Int, _ signal: Int32) throws(LocalClusterError) -> LocalNode {
        let node = self.nodes[try self.index(of: id)]
        guard node.pid > 0, Self.isAlive(node), Glibc.kill(node.pid, signal) == 0 else {
            throw LocalClusterError(code: 69, message: "Node \(id) does not run.")
        }
        return node
    }

    /// Ends all nodes, gracefully; data stay.
    package func stop() throws(LocalClusterError) {
        // Process 0 is the caller's own group.
        let running = self.nodes.filter { $0.pid > 0 && Self.isAlive($0) }
        for node in running {
            Glibc.kill(node.pid, SIGCONT)
            Glibc.kill(node.pid, SIGTERM)
        }
        for node in running { try self.awaitEnd(of: node) }
    }

    /// Until the node's process is gone, and its directory free; killed after 12 s.
    package func awaitEnd(of node: LocalNode) throws(LocalClusterError) {
        let deadline = Self.now + 12
        while Self.isAlive(node) {
            if Self.now > deadline {
                Glibc.kill(node.pid, SIGKILL)
                break
            }
            usleep(5_000)
        }
        var status: Int32 = 0
        waitpid(node.pid, &status, WNOHANG)
    }

    /// Whether the node's process runs: it holds the lock of its directory. A pid would not tell: a killed orphan stays a
    /// zombie for a while.
    package static func isAlive(_ node: LocalNode) -> Bool {
        Files.isLocked(node.dir + "/LOCK") || Files.isLocked(node.dir)
    }

    package func index(of id: Int) throws(LocalClusterError) -> Int {
        guard let at = self.nodes.firstIndex(where: { $0.id == id }) else {
            throw LocalClusterError(
                code: 64,
                message:
                    "There is no node \(id): the nodes are \(self.nodes.map { "\($0.id)" }.joined(separator: ", ")).")
        }
        return at
    }

    // MARK: Ports

    /// A base such that base + id, base + 100 + id and those at `offsets` are free for all nodes. Without a wish the block
    /// moves by 10 from 7000.
    package static func choosePorts(
        count: Int, from wish: Int?, offsets: [Int] = []
    ) throws(LocalClusterError) -> Int {
        var base = wish ?? 7000
        while base + offsets.reduce(Self.peerOffset, max) + count < Self.ephemeralStart {
            let taken = (1...count).flatMap { id in ([0, Self.peerOffset] + offsets).map { base + $0 + id } }.first {
                !Self.isFree($0)
            }
            guard let taken else { return base }
            if wish != nil {
                throw LocalClusterError(
                    code: 69, message: "Port \(taken) is taken: choose another --base-port, or leave it out.")
            }
            base += 10
        }
        throw LocalClusterError(code: 69, message: "No free block of ports was found below \(Self.ephemeralStart).")
    }

    private static func isFree(_ port: Int) -> Bool {
        let socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        defer { close(socket) }
        var one: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        inet_pton(AF_INET, "127.0.0.1", &address.sin_addr)
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }

    // MARK: Files

    private static var now: Double {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    package static func absolute(_ path: String) -> String {
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    static func makeDirectories(_ path: String) -> Bool {
        var partial = path.utf8.starts(with: "/".utf8) ? "/" : ""
        for part in path.fields("/") {
            partial += part + "/"
            if mkdir(partial, 0o700) != 0, errno != EEXIST { return false }
        }
        return true
    }

    package static func read(_ path: String) -> String? {
        let fd = open(path, O_RDONLY | O_CLOEXEC)
        guard fd >= 0 else { return nil }
        defer { close(fd) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = Glibc.read(fd, &chunk, chunk.count)
            // A directory can be opened, and would pass for an empty file.
            guard count >= 0 else { return nil }
            guard count > 0 else { break }
            bytes.append(contentsOf: chunk[..<count])
        }
        return String(fileContents: bytes)
    }

    package static func write(_ path: String, _ bytes: [UInt8]) -> Bool {
        let temporary = path + ".new"
        let fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard fd >= 0 else { return false }
        let count = Glibc.write(fd, bytes, bytes.count)
        let reason = errno
        // What root changes stays its owner's.
        var owner = stat()
        if geteuid() == 0, stat(path, &owner) == 0 { fchown(fd, owner.st_uid, owner.st_gid) }
        // Otherwise a power cut can leave an empty file under the final name.
        fdatasync(fd)
        close(fd)
        if count == bytes.count { return rename(temporary, path) == 0 }
        unlink(temporary)
        if Self.overwrite(path, bytes) { return true }
        errno = reason
        return false
    }

    /// A full disk takes no new file, but what has room in the blocks of the old one.
    private static func overwrite(_ path: String, _ bytes: [UInt8]) -> Bool {
        let fd = open(path, O_WRONLY | O_CLOEXEC)
        guard fd >= 0 else { return false }
        defer { close(fd) }
        return bytes.count <= 4096 && pwrite(fd, bytes, bytes.count, 0) == bytes.count
            && ftruncate(fd, bytes.count) == 0
    }
}
