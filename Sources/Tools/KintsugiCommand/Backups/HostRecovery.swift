import AdminAPI
import ArgumentParser
import ByteText
import Client
import Formats
import Glibc
import Journal
import LocalCluster
import Platform
import PointInTime
import Replication
import Terminal

/// Makes the recovered cluster this host's node, in its usual data directory. The old files are kept.
///
/// The new node is built in a folder there, whose name tells how far an interrupted recovery has come.
struct HostRecovery {
    private enum Stage: String {
        /// Nothing else has changed, and a node ignores a folder of this prefix.
        case building = "lost-recovery.part"
        /// The old files move to `lost-before-…`.
        case built = "recovery.built"
        /// The new files move up, and the host gets the new seed.
        case placing = "recovery.placing"
    }

    private static let startSeconds = 20
    let directory: String
    private let owner: Owner
    private let host: HostPort?

    /// - Parameter host: where other nodes are to reach this one, if not as before.
    init(host: HostPort?) throws {
        self.directory = try InstalledNode.directory() ?? InstalledNode.usualDirectory
        guard let owner = Owner(of: self.directory + "/") else {
            throw CommandFailure.usage(
                "Give an empty directory with --dir. Or run this as root on a host with the package, where \(self.directory) belongs to the user kintsugi."
            )
        }
        if let host, host.isWildcard || !SetupCommand.isLocal(host.host) {
            throw CommandFailure.usage("\(host.host) is not an address of this host.")
        }
        // Held until the process ends.
        guard flock(try Files.open("/run/kintsugi-recover.lock", O_RDWR | O_CREAT), LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure(code: 73, message: "Another `kintsugi recover` is running on this host.")
        }
        self.owner = owner
        self.host = host
    }

    /// No node may start on such a directory.
    static func isInterrupted(in directory: String) -> Bool {
        Self.has(.built, in: directory) || Self.has(.placing, in: directory)
    }

    private static func has(_ stage: Stage, in directory: String) -> Bool {
        access("\(directory)/\(stage.rawValue)", F_OK) == 0
    }

    private func path(_ stage: Stage) -> String { "\(self.directory)/\(stage.rawValue)" }

    /// Stops the service. After a failure the host is as it was.
    ///
    /// - Parameter fill: makes the new node in the directory that it is given, of the `sources`.
    func build<Value>(from sources: [String], _ fill: (String) throws -> Value) throws -> Value {
        let nodes =
            DataDirectory.seed(path: self.directory).map { DataDirectory.present($0.seed, path: self.directory).nodes }
            ?? []
        let own = nodes.first { $0.node == DataDirectory.node(at: self.directory) }
        guard let address = self.host ?? own.flatMap({ HostPort("\($0.host):\($0.port)") }) else {
            throw CommandFailure.usage("This host has no node's data. Give its address with --host ADDRESS.")
        }
        try Self.requireLoss(of: nodes.filter { $0 != own })
        if let source = try self.owner.firstUnreadable(of: sources) {
            throw CommandFailure(
                code: 73,
                message:
                    "The node's user cannot read \(source). Put it outside /root, and run `chown -R kintsugi:` on it. Nothing was changed."
            )
        }
        let wasRunning = Files.isLocked(self.directory)
        try self.stopService()
        do {
            return try self.owner.during {
                Scratch.remove(self.path(.building))
                defer { Scratch.remove(self.path(.building)) }
                let value = try fill(self.path(.building))
                try self.adapt(to: address)
                try Files.rename(self.path(.building), self.path(.built), directory: self.directory)
                return value
            }
        } catch {
            if wasRunning { InstalledNode.systemctl("start", "--no-block") }
            throw error
        }
    }

    private func stopService() throws {
        InstalledNode.systemctl("stop")
        guard !Files.isLocked(self.directory) else {
            throw CommandFailure(code: 73, message: "A node still uses \(self.directory): stop it first.")
        }
    }

    /// The other nodes' ports tell that they run, even if they would refuse this command's login.
    private static func requireLoss(of others: [ClusterSeed.Node]) throws {
        if (try? Target.parse([]).view())?.reports().contains(where: \.has_majority) == true {
            throw CommandFailure(
                code: 1, message: "This host's cluster has a majority, so nothing was changed. See `kintsugi status`.")
        }
        guard let other = others.first(where: Self.listens) else { return }
        throw CommandFailure(
            code: 1,
            message:
                "Node \(other.node) still runs, so nothing was changed. If the majority is lost, stop it, and name a copy of its data with --survivors."
        )
    }

    private static func listens(_ node: ClusterSeed.Node) -> Bool {
        (try? ClientSocket(host: node.host, port: node.port, timeoutMilliseconds: 2000)) != nil
    }

    /// The new node gets this host's address and remembered settings.
    private func adapt(to address: HostPort) throws {
        let path = self.path(.building)
        var (seed, settings) = (try Self.seed(in: path), KeptSettings.read(self.directory))
        (seed.peers[0].host, seed.peers[0].port) = (address.text.cut(atLast: ":")!.before, address.port)
        for file in [NodeFile.seedA, .seedB] {
            try Files.replace("\(path)/\(file.rawValue)", with: Array(seed.text.utf8), directory: path)
        }
        settings[.node] = "\(seed.peers[0].node)"
        // The catalog may have another address for this number.
        settings[.peerAdvertise] = address.text
        KeptSettings.write(settings, to: path)
    }

    private static func seed(in path: String) throws -> ClusterSeed {
        try ClusterSeed.read("\(path)/\(NodeFile.seedA.rawValue)")
    }

    /// Continues from any stage after `build`, and returns when the node serves.
    func finish() throws {
        // Somebody may have started it meanwhile.
        try self.stopService()
        let seed = try self.owner.during(self.exchangeFiles)
        try Self.configure(by: seed)
        _ = try self.owner.during { rmdir(self.path(.placing)) }
        try Files.syncDirectory(self.directory)
        try Self.setUp(node: seed.peers[0].node)
        var silentSeconds = 0
        while !self.isServing {
            if !Files.isLocked(self.directory) { silentSeconds += 1 }
            guard silentSeconds < Self.startSeconds else {
                throw CommandFailure(
                    code: 75,
                    message:
                        "The data is recovered, but the service does not start. See why with: journalctl --unit kintsugi"
                )
            }
            sleep(1)
        }
        // A space that is lost may keep the node from ever being ready.
        var view = try Target.parse([]).view()
        for _ in 0..<Self.startSeconds where !view.reports().contains(where: { $0.not_ready == nil }) { sleep(1) }
        // Users can log in once the node has read the catalog, and this read comes after its own.
        _ = try? view.askOne(.space(.list))
        guard !Self.listens(seed.peers[0]) else { return }
        note(
            "Warning: no node can join, as nothing answers at \(seed.peers[0].host):\(seed.peers[0].port). Set peer.advertise in node.yaml."
        )
    }

    private var isServing: Bool {
        guard KeptSettings.read(self.directory)[.redisListen] != nil, let view = try? Target.parse([]).view() else {
            return false
        }
        return view.reports().contains { $0.has_majority && $0.status.state != .starting }
    }

    private func exchangeFiles() throws -> ClusterSeed {
        func move(_ names: [String], from: String, to: String) throws {
            for name in names { try Files.rename("\(from)/\(name)", "\(to)/\(name)", directory: to) }
            try Files.syncDirectory(from)
        }
        if Self.has(.built, in: self.directory) {
            let aside =
                "\(self.directory)/lost-before-\(try Self.seed(in: self.path(.built)).peers[0].member.incarnation)"
            let old = try Files.names(in: self.directory).filter { !$0.hasPrefix("lost") && $0 != Stage.built.rawValue }
            if !old.isEmpty {
                try Files.makeDirectory(aside)
                try move(old, from: self.directory, to: aside)
                note("The old files are in \(aside). Delete them when you have checked the data.")
            }
            try Files.rename(self.path(.built), self.path(.placing), directory: self.directory)
        }
        try move(Files.names(in: self.path(.placing)), from: self.path(.placing), to: self.directory)
        return try Self.seed(in: self.directory)
    }

    /// With the old seed, the node would take up the old cluster's key and members.
    private static func configure(by seed: ClusterSeed) throws {
        if mkdir(InstalledNode.folder, 0o755) == 0 { chmod(InstalledNode.folder, 0o755) }
        let changes = ["node": "node: \(seed.peers[0].node)", "seed": "seed: '\(InstalledNode.seedPath)'"]
        let settings = LocalCluster.read(InstalledNode.settingsPath)?.fields("\n", keepingEmpty: true)
            .map { changes[$0.cut(at: ":")?.before ?? ""] ?? $0 }.joined(separator: "\n")
        let files: [String: String?] = [InstalledNode.seedPath: seed.text, InstalledNode.settingsPath: settings]
        for case (let path, let text?) in files {
            guard LocalCluster.write(path, Array(text.utf8)) else {
                throw FileError(call: "write", path: path, code: errno)
            }
        }
        try Files.syncDirectory(InstalledNode.folder)
    }

    /// Writes what a fresh host lacks, and starts the service. Standard output is for the receipt alone.
    private static func setUp(node: NodeID) throws {
        let (output, nowhere) = (fcntl(1, F_DUPFD_CLOEXEC, 0), try Files.open("/dev/null", O_WRONLY))
        dup2(nowhere, 1)
        defer { _ = (fflush(nil), dup2(output, 1), close(output), close(nowhere)) }
        try SetupCommand.parse(["--seed", InstalledNode.seedPath, "--node", "\(node)"]).run()
    }
}

extension Owner {
    func firstUnreadable(of paths: [String]) throws -> String? {
        try self.during { paths.first { access($0, R_OK) != 0 && errno == EACCES } }
    }
}
