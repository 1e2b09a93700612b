import AdminAPI
import ArgumentParser
import ByteText
import Catalog
import Client
import Formats
import Glibc
import LocalCluster
import Platform
import Replication
import Terminal

struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Run a cluster of real processes on this machine, or balance any cluster.",
        discussion: """
            kintsugi cluster start --nodes 3 --dir /tmp/k
              kintsugi cluster kill --node 2 --dir /tmp/k
              kintsugi cluster restart --node 2 --dir /tmp/k
              kintsugi cluster stop --dir /tmp/k
            """,
        subcommands: [Start.self, Stop.self, Kill.self, Restart.self, Balance.self])

    struct Directory: ParsableArguments {
        @Option(help: "The cluster's directory.") var dir: String
        @Flag(help: "Print one JSON object.") var json = false
    }

    struct Start: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "start",
            abstract: "Start nodes in the background; start a stopped cluster again.",
            discussion: """
                Returns when a read through every node has succeeded. Settings for the nodes come from the environment, \
                as in KINTSUGI_MAX_MEMORY=1gb.
                  kintsugi cluster start --nodes 3 --dir /tmp/k
                """)

        @Option(help: "How many nodes. Default: 3.") var nodes: Int?
        @Option(
            help: ArgumentHelp(
                "Node N serves Redis on this port + N, its peers 100 higher, Sentinel clients 600 and Cluster clients 700 higher.",
                valueName: "port"))
        var basePort: Int?
        @Flag(help: "Require TLS, with a generated certificate that is valid only for this machine.") var tls =
            false
        @OptionGroup var strategy: StrategyOption
        @OptionGroup var directory: Directory

        func run() throws {
            guard (1...9).contains(self.nodes ?? 3) else { throw CommandFailure.usage("--nodes is 1 to 9.") }
            if let basePort, !(1...32000).contains(basePort) {
                throw CommandFailure.usage("--base-port is 1 to 32000.")
            }
            let strategy = try self.strategy.chosen(copies: self.nodes ?? 3)
            if self.tls {
                if access(self.directory.dir + "/cluster.json", F_OK) == 0,
                    access(LocalCluster.tlsFiles(in: self.directory.dir).certificate, F_OK) != 0
                {
                    note(
                        "Running nodes use TLS after `kintsugi cluster restart --dir \(self.directory.dir.shellQuoted)`."
                    )
                }
                try withLocalCluster { try LocalCluster.makeCertificate(in: self.directory.dir) }
            }
            let cluster = try started(
                self.directory.dir, nodes: self.nodes ?? 3, basePort: self.basePort, strategy: strategy
            ) { note($0) }
            if let nodes, cluster.nodes.count != nodes {
                note("This cluster was made with \(cluster.nodes.count) nodes; --nodes \(nodes) changes nothing.")
            }
            show(cluster, asJSON: self.directory.json)
            if !self.directory.json {
                for (name, port) in [("sentinel", \LocalNode.sentinel), ("cluster", \LocalNode.cluster)] {
                    let addresses = cluster.nodes.compactMap { $0[keyPath: port] }
                    if !addresses.isEmpty { print(name, addresses.joined(separator: " ")) }
                }
            }
            if !self.directory.json, let console = ClusterView(cluster).reports().compactMap(\.console).first {
                print("console \(console)")
            }
            if !self.directory.json, let authority = cluster.clientAccess.tls?.authority {
                print(
                    "Clients speak TLS: redis-cli -p \(cluster.nodes[0].redisPort) --tls --cacert \(authority.shellQuoted)"
                )
            }
        }
    }

    struct Stop: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "stop", abstract: "Stop all nodes gracefully, and keep their data.")
        @OptionGroup var directory: Directory

        private struct Stopped: Encodable {
            var stopped: [Int]
        }

        func run() throws {
            var stopped: [Int] = []
            guard access(self.directory.dir, F_OK) == 0 else {
                throw CommandFailure(code: 1, message: "There is no directory \(self.directory.dir).")
            }
            if access(self.directory.dir + "/cluster.json", F_OK) == 0 {
                let cluster = try withLocalCluster { try LocalCluster.load(self.directory.dir) }
                stopped = cluster.nodes.map(\.id)
                try withLocalCluster { try cluster.stop() }
            }
            if self.directory.json { print(encoded(Stopped(stopped: stopped))) }
        }
    }

    struct Kill: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "kill",
            abstract: "Send a node a signal: KILL, STOP, CONT or TERM.",
            discussion: "  kintsugi cluster kill --node 2 --signal STOP --dir /tmp/k")

        @Option(help: "The node's number.") var node: Int
        @Option(help: "KILL, STOP, CONT or TERM.") var signal = "KILL"
        @OptionGroup var directory: Directory

        private struct Sent: Encodable {
            var node: Int
            var pid: Int32
            var signal: String
            var at: String
        }

        func run() throws {
            let numbers = ["KILL": SIGKILL, "STOP": SIGSTOP, "CONT": SIGCONT, "TERM": SIGTERM]
            let name = self.signal.uppercased()
            guard let number = numbers[name] else {
                throw CommandFailure.usage("--signal is KILL, STOP, CONT or TERM.")
            }
            var cluster = try withLocalCluster { try LocalCluster.load(self.directory.dir) }
            let node = try withLocalCluster { try cluster.signal(self.node, number) }
            let sent = Sent(node: node.id, pid: node.pid, signal: name, at: timeNow())
            // Its directory is free only when its memory is: who looks into it next would be told that the node runs.
            if number == SIGKILL { try withLocalCluster { try cluster.awaitEnd(of: node) } }
            // Scripts read the JSON without asking for it.
            guard !self.directory.json, isatty(1) != 0 else { return print(encoded(sent)) }
            let undo = number == SIGSTOP ? "kill --signal CONT" : "restart"
            let next =
                "To bring it back: kintsugi cluster \(undo) --node \(node.id) --dir \(self.directory.dir.shellQuoted)"
            print("Sent SIG\(name) to node \(node.id), process \(node.pid)." + (number == SIGCONT ? "" : " \(next)"))
        }
    }

    struct Restart: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restart",
            abstract: "Restart one node, or do a rolling restart of all.",
            discussion: """
                Clients of the other nodes see no errors.
                  kintsugi cluster restart --dir /tmp/k
                """)
        @Option(help: "The node's number. Default: all nodes, each after the previous one votes again.") var node: Int?
        @OptionGroup var directory: Directory

        func run() throws {
            var cluster = try withLocalCluster { try LocalCluster.load(self.directory.dir) }
            for node in self.node.map({ [$0] }) ?? cluster.nodes.map(\.id) {
                cluster = try withLocalCluster {
                    var cluster = try LocalCluster.load(self.directory.dir)
                    try cluster.restart(node, directory: self.directory.dir, program: program(), options: []) {
                        note($0)
                    }
                    return cluster
                }
                try self.awaitVote(of: node, cluster)
            }
            show(cluster, asJSON: self.directory.json)
        }

        /// A node that serves may still follow without a vote, on a new disk: whoever took the next one away now would stop
        /// the cluster.
        private func awaitVote(of node: Int, _ cluster: LocalCluster) throws {
            var view = ClusterView(cluster)
            let deadline = monotonicNow() + 60_000_000_000
            while monotonicNow() < deadline {
                let statuses = view.statuses()
                guard !view.wantsPassword else { return }
                let state = statuses.first { $0.id == node }?.state
                if state != .recovering, state != .starting { return statuses.outages.forEach(note) }
                usleep(50_000)
            }
            throw CommandFailure(
                code: 75,
                message: "Node \(node) serves, but does not vote yet: stop no other node until it is `up`.")
        }
    }
}

private func show(_ cluster: LocalCluster, asJSON: Bool) {
    if asJSON {
        print(encoded(cluster))
        return
    }
    for node in cluster.nodes {
        print(
            "node \(node.id)  redis \(node.redis)  peer \(node.peer)  process \(node.pid)  \(node.dir.escapedForTerminal())"
        )
    }
}
