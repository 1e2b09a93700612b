import ArgumentParser
import ByteText
import Client
import Formats
import Glibc
import LocalCluster
import Replication
import Terminal

struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a cluster's seed: the bootstrap file with its ID, first nodes and secret key.",
        discussion: """
            Run it once, keep the file secret, and give a copy to every node:
              kintsugi init --out cluster.seed --peers \\
                1=10.0.0.1:7101,2=10.0.0.2:7102,3=10.0.0.3:7103
              kintsugi serve --dir /var/lib/kintsugi --node 1 --seed cluster.seed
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

    private static func inFull(_ peer: String, number: Int) -> String {
        // What is no host name is left as it is, and refused.
        func isOfAddress(_ byte: UInt8) -> Bool { isalnum(Int32(byte)) != 0 || "-._:[]".utf8.contains(byte) }
        guard !peer.isEmpty, peer.utf8.allSatisfy(isOfAddress), Int(peer) == nil else { return peer }
        let colons = peer.utf8.count { $0 == UInt8(ascii: ":") }
        if colons > 1, peer.utf8.first != UInt8(ascii: "[") { return "\(number)=[\(peer)]:7101" }
        return colons == 0 || peer.utf8.last == UInt8(ascii: "]") ? "\(number)=\(peer):7101" : "\(number)=\(peer)"
    }

    func run() throws {
        let peers = self.peers.fields(",").map(\.trimmed).enumerated().map { Self.inFull($1, number: $0 + 1) }
        let strategy = try self.strategy.chosen(copies: peers.count)
        let seed = try ClusterSeed.founding(peers: peers, strategy: strategy).text
        guard let out else { return print(seed, terminator: "") }
        guard access(out, F_OK) != 0 else {
            throw CommandFailure(code: 73, message: "\(out) already exists: a seed is never overwritten.")
        }
        guard LocalCluster.write(out, Array(seed.utf8)) else {
            throw CommandFailure(code: 73, message: "\(out) cannot be written: \(String(cString: strerror(errno))).")
        }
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
