import ArgumentParser
import ByteText
import Digests
import Formats
import Glibc
import LocalCluster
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
            The password is derived from the seed, so it is the same on every machine. Existing files are kept.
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
        if access(directory + "/cluster.seed", F_OK) == 0,
            try ClusterSeed.read(directory + "/cluster.seed").cluster != seed.cluster
        {
            throw CommandFailure(code: 73, message: "\(directory) belongs to another cluster. Nothing was changed.")
        }
        try Self.check(me, against: directory)
        if mkdir(directory, 0o755) == 0 { chmod(directory, 0o755) }
        let files: KeyValuePairs = [
            "cluster.seed": seed.text, "password": Self.password(of: seed),
            "node.yaml": Self.settings(of: me, in: directory),
        ]
        print("This machine is node \(me.node), \(me.host).")
        for (name, text) in files { try Self.install(text, at: "\(directory)/\(name)", for: owner) }
        // Empty until the node has served. The service may write this file, but create none.
        if let record = ServiceRecord(of: me.node.rawValue, in: seed, at: directory + "/cluster.seed") {
            try Self.install("", at: record.path, for: owner)
        }
        if self.into == nil { try Self.startService() }
    }

    // MARK: Which node

    private func find(in seed: ClusterSeed) throws(CommandFailure) -> ClusterSeed.Node {
        let found = seed.nodes.filter { each in self.node.map { $0 == each.node.rawValue } ?? Self.isLocal(each.host) }
        if found.count == 1 { return found[0] }
        let nodes = seed.nodes.map { "\($0.node)=\($0.host)" }.joined(separator: ", ")
        if let node = self.node { throw .usage("The seed has no node \(node): it has \(nodes).") }
        throw .usage(
            "This machine has \(found.isEmpty ? "none" : "several") of the seed's addresses (\(nodes)). Choose one with --node N."
        )
    }

    /// Only this machine's own addresses can be bound.
    private static func isLocal(_ host: String) -> Bool {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_DGRAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, "0", &hints, &found) == 0, let first = found else { return false }
        defer { freeaddrinfo(first) }
        return sequence(first: first.pointee) { $0.ai_next?.pointee }.contains { address in
            let fd = socket(address.ai_family, address.ai_socktype, 0)
            defer { close(fd) }
            return bind(fd, address.ai_addr, address.ai_addrlen) == 0
        }
    }

    // MARK: The files

    /// Refuses what would leave a node that cannot start, or that starts under another number.
    private static func check(_ node: ClusterSeed.Node, against directory: String) throws(CommandFailure) {
        if let password = LocalCluster.read(directory + "/password"), password.lines.allSatisfy(\.trimmed.isEmpty) {
            throw .configuration("\(directory)/password is empty. Put a password there, or delete it.")
        }
        guard let settings = LocalCluster.read(directory + "/node.yaml") else {
            guard [7001, 7201, 7301, 7401].contains(where: { $0 == node.port || $0 == node.port + 400 }) else { return }
            throw .configuration(
                "The peer port \(node.port) collides with a port for clients. Create a seed with another, such as 7101."
            )
        }
        let number = try Settings.values(inFile: settings, path: directory + "/node.yaml")[.node]
        if let other = number, UInt32(other) != node.node.rawValue {
            throw CommandFailure(
                code: 73, message: "\(directory)/node.yaml is for node \(other). Delete it to set up node \(node.node)."
            )
        }
    }

    private static func password(of seed: ClusterSeed) -> String {
        let code = HMACSHA256.code(of: Array("kintsugi setup: client password".utf8), key: seed.key)
        return code.prefix(24).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined() + "\n"
    }

    /// It listens on all addresses, because a machine often resolves its own name to loopback.
    private static func settings(of node: ClusterSeed.Node, in directory: String) -> String {
        let all = node.host.utf8.contains(UInt8(ascii: ":")) ? "[::]" : "0.0.0.0"
        let quoted = String(
            decoding: directory.utf8.flatMap { $0 == UInt8(ascii: "'") ? [$0, $0] : [$0] }, as: UTF8.self)
        return """
            # `man kintsugi-serve` describes all settings. Restart the service after a change.
            node: \(node.node)
            dir: /var/lib/kintsugi
            # Lets the node rejoin by itself after a disk replacement.
            seed: '\(quoted)/cluster.seed'
            password-file: '\(quoted)/password'
            redis:
              # PostgreSQL, S3 and the console are on this port + 200, 300 and 400.
              listen: "\(all):7001"
            peer:
              # TCP and UDP. File contents use this port + 400.
              listen: "\(all):\(node.port)"

            """
    }

    private static func install(_ text: String, at path: String, for owner: passwd?) throws(CommandFailure) {
        let exists = access(path, F_OK) == 0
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

    private static func startService() throws(CommandFailure) {
        guard access("/run/systemd/system", F_OK) == 0 else {
            throw CommandFailure(
                code: 1,
                message:
                    "systemd is not running. As the user kintsugi, run: kintsugi serve --config /etc/kintsugi/node.yaml"
            )
        }
        print("Starting the service. When all machines are set up, check: kintsugi status --dir /var/lib/kintsugi")
        fflush(nil)
        let words: [String] = ["systemctl", "enable", "--now", "--no-block", "kintsugi.service"]
        execvp(words[0], words.map { strdup($0) } + [nil])
        throw CommandFailure(code: 1, message: "systemctl cannot be run: \(String(cString: strerror(errno))).")
    }
}
