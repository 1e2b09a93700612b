import ArgumentParser
import ByteText
import Client
import Digests
import Formats
import Glibc
import Journal
import LocalCluster
import Platform
import Replication
import Terminal

struct SetupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup",
        abstract: "Make this machine a node of a cluster, and start its service.",
        discussion: """
            Run it as root on every machine, with the same seed:
              kintsugi setup --seed cluster.seed

            It finds this machine's address in the seed, and writes node.yaml, cluster.seed and password to /etc/kintsugi, \
            with a file served-... in which the node records that it has served. \
            The password comes from the seed, so it is the same on every machine. With a seed of `init --tls`, the node \
            requires TLS. For a floating address it also writes keepalived.conf, and starts the service kintsugi-address. \
            Existing files are kept, but for a seed from before a key rotation.

            On a host that `kintsugi recover` has fenced, a join file of the recovered cluster also moves the old data to \
            lost-before-... in the data directory.
            """)

    @Option(help: ArgumentHelp("The cluster's seed, from `kintsugi init` or `kintsugi node add`.", valueName: "file"))
    var seed: String
    @Option(help: ArgumentHelp("This machine's number, if its addresses do not tell.", valueName: "n"))
    var node: UInt32?
    @Option(help: ArgumentHelp("Only write the files, to this directory.", valueName: "dir"))
    var into: String?

    func run() throws {
        let seed = try ClusterSeed.read(self.seed)
        let me = try self.find(in: seed)
        let directory = self.into.map(KeptSettings.anchored) ?? "/etc/kintsugi"
        let owner = self.into == nil ? try Self.serviceUser() : nil
        guard !directory.hasControlCharacters else { throw CommandFailure.usage("--into has a control character.") }
        let seedPath = directory + "/cluster.seed"
        let installed = access(seedPath, F_OK) == 0 ? try ClusterSeed.read(seedPath) : nil
        guard installed?.cluster ?? seed.cluster == seed.cluster else {
            throw CommandFailure(
                code: 73,
                message: """
                    \(directory) belongs to another cluster. Nothing was changed. If you have run `kintsugi init` more than \
                    once, keep one seed for all machines: stop this node, and move \(directory) and its data directory away.
                    """)
        }
        let fenced = FencedHost(data: try self.dataDirectory(configuredIn: directory), joining: seed)
        if fenced == nil { try self.checkHistory(of: seed, against: installed, in: directory) }
        try Self.check(me, against: directory, mayRenumber: fenced != nil)
        let keepalived = try self.keepalivedConfiguration(of: me, in: directory, by: seed)
        if mkdir(directory, 0o755) == 0 { chmod(directory, 0o755) }
        let password = try Self.password(of: seed, in: directory)
        // An empty disk could not rejoin with the old key.
        let isOutdated = fenced != nil || installed.map { $0.keyVersion < seed.keyVersion } ?? false
        print("This machine is node \(me.node), \(me.host).")
        try Self.install(seed.text, at: seedPath, for: owner, replaces: isOutdated)
        try Self.install(password + "\n", at: directory + "/password", for: owner)
        if fenced != nil, let old = LocalCluster.read(directory + "/node.yaml") {
            let settings = FencedHost.settings(old, renumbered: me.node)
            if settings != old { try Self.install(settings, at: directory + "/node.yaml", for: owner, replaces: true) }
        }
        try Self.install(Self.settings(of: me, in: directory, by: seed), at: directory + "/node.yaml", for: owner)
        // Empty until the node has served. The service may write this file, but create none.
        if let record = ServiceRecord(of: me.node.rawValue, in: seed, at: seedPath) {
            try Self.install("", at: record.path, for: owner)
        }
        if let keepalived {
            // It stays root's, because keepalived runs whatever scripts it names.
            try Self.install(keepalived.text, at: directory + "/keepalived.conf", for: nil, replaces: keepalived.isNew)
        }
        try fenced?.setDataAside()
        guard self.into == nil else { return }
        try Self.startService(configuredIn: directory, restarts: isOutdated)
        if let keepalived { try Self.start("kintsugi-address.service", restarts: keepalived.isNew) }
    }

    // MARK: Which node

    private func find(in seed: ClusterSeed) throws(CommandFailure) -> ClusterSeed.Node {
        let found = seed.nodes.filter { each in self.node.map { $0 == each.node.rawValue } ?? Self.isLocal(each.host) }
        if found.count == 1 { return found[0] }
        let nodes = seed.nodes.map { "\($0.node)=\($0.host)" }.joined(separator: ", ")
        if let node = self.node { throw .usage("The seed has no node \(node): it has \(nodes).") }
        let newcomer = " If it is a new machine, it needs a join file instead: run `kintsugi node add HOST` at a node."
        throw .usage(
            "This machine has \(found.isEmpty ? "none" : "several") of the seed's addresses (\(nodes)). Choose one with --node N."
                + (found.isEmpty ? newcomer : ""))
    }

    /// Only this machine's own addresses can be bound.
    static func isLocal(_ host: String) -> Bool {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_DGRAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        let bare = host.removing(prefix: "[")?.removing(suffix: "]") ?? host
        guard getaddrinfo(bare, "0", &hints, &found) == 0, let first = found else { return false }
        defer { freeaddrinfo(first) }
        return sequence(first: first.pointee) { $0.ai_next?.pointee }.contains { address in
            let fd = socket(address.ai_family, address.ai_socktype, 0)
            defer { close(fd) }
            return bind(fd, address.ai_addr, address.ai_addrlen) == 0
        }
    }

    // MARK: The files

    private func dataDirectory(configuredIn directory: String) throws(CommandFailure) -> String? {
        let path = directory + "/node.yaml"
        let settings = try Settings.values(inFile: LocalCluster.read(path) ?? "", path: path)
        return settings[.dir] ?? (self.into == nil ? InstalledNode.usualDirectory : nil)
    }

    /// A recovery keeps the cluster's ID, and has another founder. Machines that kept their old seed or data would form the old
    /// cluster again.
    private func checkHistory(of seed: ClusterSeed, against installed: ClusterSeed?, in directory: String)
        throws(CommandFailure)
    {
        let data = try self.dataDirectory(configuredIn: directory)
        let formatted = data.flatMap { DataDirectory.seed(path: $0, cluster: seed.cluster)?.seed }
        if let data, formatted == nil, DataDirectory.seed(path: data) != nil {
            throw CommandFailure(
                code: 73,
                message: """
                    \(data) has the data of another cluster. Nothing was changed. Use that cluster's seed, or move the \
                    directory's contents away and run this again.
                    """)
        }
        let founders = [installed, formatted].compactMap { $0?.peers.map(\.member) }
        guard founders.contains(where: { $0 != seed.peers.map(\.member) }) else { return }
        throw CommandFailure(
            code: 73,
            message: """
                This machine and \(self.seed) are of different histories of the cluster: `kintsugi recover` was run in between. \
                Nothing was changed. If the file is the recovered cluster's, stop this node, move \(directory) and the contents \
                of \(data ?? "its data directory") away, and run this again.
                """)
    }

    /// Refuses what would leave a node that cannot start, or that starts under another number.
    private static func check(_ node: ClusterSeed.Node, against directory: String, mayRenumber: Bool)
        throws(CommandFailure)
    {
        if let password = LocalCluster.read(directory + "/password"), password.lines.allSatisfy(\.trimmed.isEmpty) {
            throw .configuration("\(directory)/password is empty. Put a password there, or delete it.")
        }
        guard let settings = LocalCluster.read(directory + "/node.yaml") else {
            guard [7001, 7201, 7301, 7401, 7601].contains(where: { $0 == node.port || $0 == node.port + 400 }) else {
                return
            }
            throw .configuration(
                "The peer port \(node.port) collides with a port for clients. Create a seed with another, such as 7101."
            )
        }
        let number = try Settings.values(inFile: settings, path: directory + "/node.yaml")[.node]
        if let other = number, UInt32(other) != node.node.rawValue, !mayRenumber {
            throw CommandFailure(
                code: 73, message: "\(directory)/node.yaml is for node \(other). Delete it to set up node \(node.node)."
            )
        }
    }

    /// A founder derives it from the seed's key. A join file has it, because that key may have been rotated, or the
    /// password chosen.
    private static func password(of seed: ClusterSeed, in directory: String) throws(CommandFailure) -> String {
        let path = directory + "/password"
        if let existing = LocalCluster.read(path).flatMap(Access.password(inFile:)) {
            if existing != seed.password ?? existing {
                note(
                    "Warning: \(path) differs from the cluster's password. Delete it and run this again, unless you mean that."
                )
            }
            return existing
        }
        if let password = seed.password { return password }
        guard seed.keyVersion == 0 else {
            throw .configuration(
                "This join file does not tell the cluster's password. Copy the password file of another node to \(path), and run this again."
            )
        }
        let code = HMACSHA256.code(of: Array("kintsugi setup: client password".utf8), key: seed.key)
        return Hexadecimal.encode(code.prefix(24))
    }

    /// It listens on all addresses, because a machine often resolves its own name to loopback.
    private static func settings(of node: ClusterSeed.Node, in directory: String, by seed: ClusterSeed) -> String {
        let all = node.host.utf8.contains(UInt8(ascii: ":")) ? "[::]" : "0.0.0.0"
        let clients = seed.floatingAddress.flatMap(FloatingAddress.init)?.isIPv6 == true ? "[::]" : all
        let names = [(Setting.floatingAddress, seed.floatingAddress), (.tlsNames, seed.tlsNames)]
            .compactMap { setting, value in value.map { "\(setting.rawValue): '\($0)'\n" } }.joined()
        let quoted = String(
            decoding: directory.utf8.flatMap { $0 == UInt8(ascii: "'") ? [$0, $0] : [$0] }, as: UTF8.self)
        let secure = """
            # The certificate comes from the cluster's authority. `tls-names` adds names, such as a load balancer's.
            tls: required
            # Every node takes writes, and some Redis clients send them only to a master.
            redis.role: master

            """
        return """
            # `man kintsugi-serve` describes all settings. Restart the service after a change.
            node: \(node.node)
            dir: /var/lib/kintsugi
            # Lets the node rejoin by itself after a disk replacement.
            seed: '\(quoted)/cluster.seed'
            password-file: '\(quoted)/password'
            # A third of this machine's memory. Give all nodes the same value.
            max-memory: \((MemoryLimit.ofProcess / 3) >> 20)mb
            redis:
              # PostgreSQL, S3 and the console are on this port + 200, 300 and 400.
              listen: "\(clients):7001"
            sentinel:
              listen: "\(clients):7601"
            peer:
              # TCP and UDP. File contents use this port + 400.
              listen: "\(all):\(node.port)"

            """ + (seed.authority.version > 0 ? secure : "") + names
    }

    /// Nil if this machine is to hold no floating address. `isNew`: no existing file has it and its interface.
    private func keepalivedConfiguration(of node: ClusterSeed.Node, in directory: String, by seed: ClusterSeed)
        throws(CommandFailure) -> (text: String, isNew: Bool)?
    {
        let path = directory + "/node.yaml"
        let settings = try Settings.values(inFile: LocalCluster.read(path) ?? "", path: path)
        guard let text = settings[.floatingAddress] ?? seed.floatingAddress, text != "none" else { return nil }
        guard let address = FloatingAddress(text), !seed.nodes.contains(where: { FloatingAddress($0.host) == address })
        else { throw .configuration("floating-address '\(text)' is not \(FloatingAddress.form).") }
        let hosts: [String] = FloatingAddress.listeners.compactMap { settings[$0] }.compactMap { HostPort($0)?.host }
        if let objection = address.objection(toListeningOn: hosts) { note("Warning: \(objection)") }
        guard let interface = address.interface else {
            note("Warning: this machine will never hold \(text), which is no free address of any of its subnets.")
            return nil
        }
        guard
            self.into != nil || ["/usr", "/usr/local"].contains(where: { access($0 + "/sbin/keepalived", X_OK) == 0 })
        else {
            throw .configuration(
                "The floating address needs keepalived. Run `apt install keepalived`, and then this again.")
        }
        let existing = LocalCluster.read(directory + "/keepalived.conf")?.lines.map(\.trimmed) ?? []
        let isNew = !existing.contains(address.text) || !existing.contains("interface \(interface)")
        let port = settings[.redisListen].flatMap { HostPort($0) }?.port ?? 7001
        guard !isNew || self.into != nil || !Self.refusesClients(at: address.text, port: port) else {
            throw .configuration("\(text) is in use, by a machine that is no node. Choose another floating address.")
        }
        return (address.keepalivedConfiguration(on: interface, node: node.node.rawValue), isNew)
    }

    private static func refusesClients(at host: String, port: Int) -> Bool {
        do { _ = try ClientSocket(host: host, port: port, timeoutMilliseconds: 300) } catch {
            return error.code == ClientError.refused
        }
        return false
    }

    private static func install(_ text: String, at path: String, for owner: passwd?, replaces: Bool = false)
        throws(CommandFailure)
    {
        let exists = !replaces && access(path, F_OK) == 0
        guard exists || LocalCluster.write(path, Array(text.utf8)),
            owner.map({ lchown(path, $0.pw_uid, $0.pw_gid) }) ?? 0 == 0
        else {
            throw CommandFailure(code: 73, message: "\(path) cannot be written: \(String(cString: strerror(errno))).")
        }
        print("\(exists ? "Kept the existing" : "Wrote") \(path)")
    }

    // MARK: The service

    private static func serviceUser() throws(CommandFailure) -> passwd {
        guard geteuid() == 0 else { throw .usage("Run this as root, or give a directory with --into.") }
        guard let user = getpwnam("kintsugi") else {
            throw .configuration("There is no user 'kintsugi'. Install the package, or run: useradd --system kintsugi")
        }
        return user.pointee
    }

    /// - Parameter restarts: a node that is running would go on trying its old seed.
    private static func startService(configuredIn directory: String, restarts: Bool) throws(CommandFailure) {
        guard access("/run/systemd/system", F_OK) == 0 else {
            throw CommandFailure(
                code: 1,
                message:
                    "systemd is not running. As the user kintsugi, run: kintsugi serve --config /etc/kintsugi/node.yaml"
            )
        }
        try Self.start("kintsugi.service", restarts: restarts)
        let path = directory + "/node.yaml"
        let data = try Settings.values(inFile: LocalCluster.read(path) ?? "", path: path)[.dir] ?? "/var/lib/kintsugi"
        // A node holds its directory while it waits for the others. One that refuses to start holds it for a moment.
        var tenthsHeld = 0
        for _ in 0..<Self.startSeconds * 10 {
            tenthsHeld = Files.isLocked(data + "/LOCK") && !KeptSettings.read(data).isEmpty ? tenthsHeld + 1 : 0
            guard tenthsHeld < Self.steadySeconds * 10 else {
                return print("The node runs. When all machines are set up, check: kintsugi status")
            }
            usleep(100_000)
        }
        throw CommandFailure(
            code: 1,
            message: """
                The node has not started within \(Self.startSeconds) s. See why with `journalctl --unit kintsugi`, and then \
                run this again.
                """)
    }

    private static let startSeconds = 20
    private static let steadySeconds = 2

    private static func start(_ unit: String, restarts: Bool) throws(CommandFailure) {
        fflush(nil)
        try Self.run("systemctl", "enable", "--now", "--no-block", unit)
        guard restarts else { return }
        // This waits, so that the old process is not taken for the new one.
        try Self.run("systemctl", "stop", unit)
        try Self.run("systemctl", "start", "--no-block", unit)
    }

    private static func run(_ words: String...) throws(CommandFailure) {
        let status: Int32
        do { status = try Subprocess(words).wait() } catch {
            throw CommandFailure(code: 1, message: "\(words[0]) cannot be run: \(error.reason).")
        }
        guard status == 0 else {
            throw CommandFailure(code: 1, message: "`\(words.joined(separator: " "))` has failed.")
        }
    }
}
