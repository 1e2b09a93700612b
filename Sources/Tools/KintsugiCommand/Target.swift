import AdminAPI
import ArgumentParser
import ByteText
import Client
import FoundationEssentials
import LocalCluster
import Platform
import Terminal

/// The cluster that a command is about.
struct Target: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A node's data directory, or that of a local cluster. Default: this host's node.", valueName: "dir"))
    var dir: String?
    @Option(help: ArgumentHelp("Redis address of any node.", valueName: "host:port")) var connect: String?
    @Option(help: ArgumentHelp("A file that holds the clients' password.", valueName: "file")) var passwordFile: String?
    @Option(help: ArgumentHelp("Log in as this user, whose password is in --password-file.", valueName: "name"))
    var user: String?
    @OptionGroup var trust: TrustOptions
    @Flag(help: "Print one JSON object.") var json = false

    /// That of `--dir`, or else of this host's node unless another is named.
    var directory: String? { try? self.findDirectory() }
    var nodeDirectory: String? { self.directory.flatMap { LocalCluster.isNodeDirectory($0) ? $0 : nil } }
    var hasCluster: Bool { self.connect != nil || self.directory != nil }

    private func findDirectory() throws -> String? {
        guard self.dir == nil, self.connect == nil, let installed = try InstalledNode.directory() else {
            return self.dir
        }
        guard LocalCluster.isNodeDirectory(installed) || LocalCluster.hasDeadDisk(installed) else {
            throw CommandFailure(
                code: 69,
                message:
                    "This host's node has no data in \(installed): see `systemctl status kintsugi`, or ask another node with --connect HOST:PORT."
            )
        }
        return installed
    }

    func view() throws -> ClusterView {
        var view = try ClusterView(dir: self.findDirectory(), connect: self.connect)
        let named = self.passwordFile ?? ProcessInfo.processInfo.environment[Setting.passwordFile.environmentName]
        if let passwordFile = named {
            guard let text = LocalCluster.read(passwordFile) else {
                throw CommandFailure.configuration("The password file \(passwordFile) cannot be read.")
            }
            view.access.password = Access.password(inFile: text)
        }
        guard self.user == nil || named != nil else { throw CommandFailure.usage("--user needs --password-file.") }
        view.access.user = self.user
        if var tls = try self.trust.chosen() {
            if self.connect == nil { tls.localHost = view.addresses.first?.address.host }
            view.access.tls = tls
            view.access.local = nil
        }
        if let nodeDirectory { view.addresses = try Self.addresses(through: nodeDirectory, in: view) }
        return view
    }

    /// The directory's own node, or else another of its cluster. A rehearsal's directory has the ports of the node that it
    /// was copied from, so whoever answers there may be production.
    private static func addresses(through directory: String, in view: ClusterView) throws -> [(Int, HostPort)] {
        let own = view.addresses[0].address
        let answers = ClusterView.answers(own, as: Access(tls: view.access.tls, local: view.access.local))
        let isStranger = answers && Files.isUnlocked(directory + "/LOCK") && Files.isUnlocked(directory)
        if !answers || isStranger, let other = RunRecord.read(directory)?.answeringPeer(as: view.access) {
            return [(0, other)]
        }
        guard !isStranger else {
            throw CommandFailure(
                code: 69,
                message:
                    "The node of \(directory) is not running, and another node answers at its address, \(own.text). To ask that one, use --connect."
            )
        }
        return view.addresses
    }

    /// With which another command reaches the same cluster, quoted for a shell.
    var flags: String {
        let options = [
            ("dir", self.dir), ("connect", self.connect), ("user", self.user), ("password-file", self.passwordFile),
            ("tls-ca", self.trust.authority), ("tls-certificate", self.trust.certificate), ("tls-key", self.trust.key),
        ]
        return options.compactMap { name, value in value.map { "--\(name) \($0.shellQuoted)" } }.joined(separator: " ")
    }

    func command(_ words: String) -> String { "kintsugi \(words) \(self.flags)".trimmed }

    /// See `ClusterView.askOne`.
    func ask(_ request: AdminRequest) throws -> (text: String, node: HostPort) {
        var view = try self.view()
        return try view.askOne(request)
    }

    /// Prints the response: as it came with `--json`, otherwise as `text` words it.
    func show<Response: Decodable>(_ request: AdminRequest, _ text: (Response) -> String) throws {
        let json = try self.ask(request).text
        print(self.json ? json : text(try decoded(Response.self, json)))
    }
}

extension ClusterView {
    init(dir: String?, connect: String?) throws {
        switch (dir, connect) {
        case (let dir?, nil) where LocalCluster.isNodeDirectory(dir) || LocalCluster.hasDeadDisk(dir):
            self.init(ofNodeIn: dir, listeningAt: try Self.address(ofNodeIn: dir))
        case (let dir?, nil):
            self.init(try withLocalCluster { try LocalCluster.load(dir) })
        case (nil, let connect?):
            let addresses = connect.fields(",").compactMap { HostPort($0.trimmed) }
            let isWellFormed = !addresses.isEmpty && addresses.count == connect.fields(",").count
            if let advice = Self.advice(aboutURL: connect) {
                // Scripts know these codes: with a port, a URL used to pass for a host that does not answer.
                throw CommandFailure(code: isWellFormed ? 69 : 64, message: advice)
            }
            guard isWellFormed else {
                throw CommandFailure.usage(
                    "--connect takes HOST:PORT, or several separated by commas. A node's Redis port is 7001 by default."
                )
            }
            // Whoever answers tells of the others.
            let answering = addresses.count == 1 ? nil : Self.firstAnswering(of: addresses)
            self.init(addresses: [(0, answering ?? addresses[0])], access: Access())
        default:
            throw CommandFailure.usage(
                "Specify a cluster: --dir DIR of a local one, or --connect HOST:PORT of any node.")
        }
    }

    init(ofNodeIn directory: String, listeningAt listener: HostPort) {
        var address = listener
        address.host = ["0.0.0.0": "127.0.0.1", "::": "::1"][address.host] ?? address.host
        self.init(addresses: [(0, address)], access: Access(nodeDirectory: directory))
        self.access.tls?.localHost = address.host
        self.access.local = LocalSockets(ofNodeIn: directory, ownHost: address.host)
    }

    /// Where the node of a data directory last served. Never a guess: another cluster may have the default port.
    private static func address(ofNodeIn directory: String) throws(CommandFailure) -> HostPort {
        let kept = KeptSettings.read(directory)
        let fallback = kept[.node].flatMap { UInt16($0) }.map { ServeCommand.defaultRedisAddress(ofNode: Int($0)) }
        let listener = kept[.redisListen] ?? LocalNode.settings(in: directory)[Setting.redisListen.rawValue]
        guard let address = (listener ?? fallback).flatMap(HostPort.init), address.port != 0 else {
            guard !LocalCluster.hasDeadDisk(directory) else {
                throw CommandFailure(
                    code: 69,
                    message:
                        "The disk of \(directory) gives input/output errors, and its node does not answer. Ask another node with --connect HOST:PORT, and follow \"Replace a disk\" in the manual."
                )
            }
            throw CommandFailure(
                code: 69,
                message:
                    "The node of \(directory) has saved no address, which it does when it starts: use --connect HOST:PORT."
            )
        }
        return address
    }

    /// Asks the nodes one after the other until one answers: each of them passes it on to whom it concerns.
    ///
    /// - Parameter excluded: a node that is not asked, as it is about to go.
    mutating func askOne(_ request: AdminRequest, not excluded: Int? = nil) throws -> (text: String, node: HostPort) {
        let isListing = request == .space(.list) || request == .node(.list) || request == .balance(mode: nil)
        var asked: Set<Int> = []
        var failure: CommandFailure?
        for isComplete in [false, true] {
            // All nodes of a directory may have been replaced by such that are elsewhere.
            let gone = isComplete ? self.statuses().filter { $0.state == .down }.map(\.id) : []
            if isComplete, self.answering.isEmpty, self.distrust == nil, !self.wantsPassword { break }
            let candidates = self.addresses.filter { !gone.contains($0.id) && ($0.id == 0 || $0.id != excluded) }
            for (node, address) in candidates where !asked.contains(node) {
                // A slow node is waited for only after all have been tried, and never as long as a change may take.
                let patience = isComplete ? Self.patienceMilliseconds : Self.graceMilliseconds
                guard Self.answers(address, as: self.access, patience: patience) else { continue }
                asked.insert(node)
                let reply = Self.ask(address, request, as: self.access, patience: request.timeoutMilliseconds)
                if let refusal = Self.refusal(reply) {
                    self.note(refusal)
                    throw self.silence
                }
                if let error = reply?.adminError {
                    let refusal = Self.stranger(at: address, saying: error) ?? CommandFailure(error)
                    guard refusal.code == 75, isListing else { throw refusal }
                    failure = refusal
                    continue
                }
                if let text = reply?.text { return (text, address) }
                // It ended just now. What changes nothing another node can be asked; the rest may have taken effect.
                guard isListing else {
                    throw CommandFailure(
                        code: 75,
                        message:
                            "Node \(address.host):\(address.port) did not answer in time. The change may still take effect."
                    )
                }
            }
        }
        throw failure ?? self.silence
    }
}

func decoded<Value: Decodable>(_ type: Value.Type, _ text: String) throws -> Value {
    guard let value = AdminJSON.decode(type, from: text) else {
        throw CommandFailure(code: 1, message: "Cannot parse the node's reply.")
    }
    return value
}
