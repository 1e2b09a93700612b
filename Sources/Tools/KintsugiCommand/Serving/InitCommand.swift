import ArgumentParser
import ByteText
import Client
import Formats
import Glibc
import LocalCluster
import Replication
import TLS
import Terminal

struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a cluster's seed: the bootstrap file with its ID, first nodes and secret key.",
        discussion: """
            Run it once, keep the file secret, and give a copy to every machine:
              kintsugi init --tls --out cluster.seed --peers 10.0.0.1,10.0.0.2,10.0.0.3
              kintsugi setup --seed cluster.seed      # on each machine
            """)

    @Option(
        help: ArgumentHelp(
            "The nodes, separated by commas: N=HOST:PORT each, or HOST[:PORT] to number them from 1, with port 7101 by default.",
            valueName: "list"))
    var peers: String
    @OptionGroup var strategy: StrategyOption

    @Option(
        help: ArgumentHelp("Write to this file, readable only by you, instead of standard output.", valueName: "file"))
    var out: String?

    @Flag(
        help:
            "Give the cluster its own certificate authority. Its nodes then require TLS, and renew their certificates.")
    var tls = false
    @Option(help: ArgumentHelp("DNS names for the certificates, separated by commas. Needs --tls.", valueName: "list"))
    var tlsNames: String?
    @Option(
        help: ArgumentHelp(
            "A floating address for all protocols, which moves to a node that serves: \(FloatingAddress.form). Needs keepalived, and a network that allows VRRP.",
            valueName: "ip"))
    var address: String?

    func run() throws {
        let peers = PeerList.numbered(self.peers)
        var seed = try ClusterSeed.founding(peers: peers, strategy: self.strategy.chosen(copies: peers.count))
        if self.tls {
            do { seed.authority = .init(version: 1, secret: try ClusterAuthority(now: time(nil)).encoded) } catch {
                throw CommandFailure(code: 1, message: "No certificate authority can be made: \(error).")
            }
        }
        let addresses = seed.peers.compactMap { HostPort("\($0.host):\($0.port)") }
        if let address {
            guard let floating = FloatingAddress(address),
                !addresses.contains(where: { FloatingAddress($0.host) == floating })
            else { throw CommandFailure.usage("--address '\(address)' is not \(FloatingAddress.form).") }
            seed.floatingAddress = floating.text
        }
        if let tlsNames {
            if let complaint = self.tls ? Setting.tlsNames.complaint(about: tlsNames) : "needs --tls" {
                throw CommandFailure.usage("--tls-names '\(tlsNames)' \(complaint).")
            }
            seed.tlsNames = Setting.hosts(tlsNames)?.joined(separator: ",")
        }
        PeerList.warnings(about: addresses).forEach(note)
        guard let out else { return print(seed.text, terminator: "") }
        guard access(out, F_OK) != 0 else {
            throw CommandFailure(code: 73, message: "\(out) already exists: a seed is never overwritten.")
        }
        guard LocalCluster.write(out, Array(seed.text.utf8)) else {
            throw CommandFailure(code: 73, message: "\(out) cannot be written: \(String(cString: strerror(errno))).")
        }
        guard !addresses.allSatisfy(\.isLoopback) else { return }
        if !self.tls { note("Without --tls, the nodes serve clients in plain text unless you give them certificates.") }
        note("Copy this one file to every machine, and run there: kintsugi setup --seed \(out.shellQuoted)")
    }
}

struct StrategyOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            The default space's replication strategy: consensus (a majority has each write), in-sync (every in-sync \
            replica has it) or primary-backup (the primary has it). Default: consensus.
            """, valueName: "name"))
    var strategy: String?

    func chosen(copies: Int) throws(CommandFailure) -> Strategy {
        guard let name = self.strategy else { return .consensus }
        guard let strategy = Strategy(name: name) else {
            throw .usage("--strategy is consensus, in-sync or primary-backup, not '\(name)'.")
        }
        guard copies > 1 || !strategy.isAppointed else {
            throw .usage("\(name) keeps each write on two nodes or more; there is one.")
        }
        return strategy
    }
}
