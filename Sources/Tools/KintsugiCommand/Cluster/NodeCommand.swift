import AdminAPI
import ArgumentParser
import ByteText
import Client
import Glibc
import LocalCluster
import Terminal

struct NodeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Add, list, replace, drain and remove the cluster's nodes, while it serves.",
        discussion: """
            A new node starts from a join file, copies the data, and then votes:
              kintsugi node add 10.0.0.4 --out node4.join --connect 10.0.0.1:7001
              kintsugi setup --seed node4.join     # on the new machine
              kintsugi node list --connect 10.0.0.1:7001
              kintsugi node replace 2 --with 4 --connect 10.0.0.1:7001
              kintsugi node remove 2 --dry-run --connect 10.0.0.1:7001

            The cluster stores the desired state, so a change continues if the command is interrupted.
            """,
        subcommands: [Add.self, List.self, Replace.self, Drain.self, Remove.self])

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Add a node, and print its join file.",
            discussion: """
                The file holds the cluster's key and password: keep it secret. The same command again prints it again.
                  kintsugi node add 10.0.0.4 --out node4.join --connect 10.0.0.1:7001

                A spare has all data and no vote: it waits for `node replace`, or replaces a lost node automatically if the
                nodes run with --replace-after.
                """)

        @Argument(
            help: ArgumentHelp(
                "Its peer address: HOST[:PORT] for the next number, with port 7101 by default, or N=HOST:PORT.",
                valueName: "host"))
        var node: String
        @Option(
            help: ArgumentHelp(
                "Write to this file, readable only by you, instead of standard output.", valueName: "file"))
        var out: String?
        @Flag(help: "Add it as a spare, which replicates but does not vote.") var spare = false
        @OptionGroup var target: Target

        private struct Added: Encodable {
            var node: String
            var join: String
        }

        func run() throws {
            if let out, access(out, F_OK) == 0 {
                throw CommandFailure(code: 73, message: "\(out) already exists: a join file is never overwritten.")
            }
            let members = try decoded(NodeList.self, self.target.ask(.node(.list)).text).nodes
            let node = self.numbered(among: members)
            let file = try self.target.ask(.node(.add(node: node, isSpare: self.spare))).text
            if let out {
                guard LocalCluster.write(out, Array(file.utf8)) else {
                    throw CommandFailure(
                        code: 73, message: "\(out) cannot be written: \(String(cString: strerror(errno))).")
                }
                let (number, address) = node.cut(at: "=") ?? (node, "")
                let command = HostPort(address)?.isLoopback == true ? "serve --dir DIR --node \(number)" : "setup"
                let isMember = members.contains { "\($0.id)" == number }
                let outcome = isMember ? "is a member already, and this is a new join file for it" : "is added"
                note(
                    "Node \(number) \(outcome). Copy the file to its machine, and run: kintsugi \(command) --seed \(out.shellQuoted)"
                )
            } else if !self.target.json {
                print(file, terminator: "")
            }
            if self.target.json { print(encoded(Added(node: node, join: out ?? file))) }
        }

        /// `N=HOST:PORT`. A node that the cluster has at that address keeps its number, so the command can be repeated.
        private func numbered(among nodes: [NodeInfo]) -> String {
            guard let address = PeerList.address(self.node) else { return self.node }
            let hasPort = HostPort(self.node) == address
            let known = nodes.first {
                HostPort($0.peer).map { $0 == address || !hasPort && $0.host == address.host } == true
            }
            if let known { return "\(known.id)=\(known.peer)" }
            return "\((nodes.map(\.id).max() ?? 0) + 1)=\(address.host):\(address.port)"
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the nodes, with their states, addresses, spaces and releases.")
        @OptionGroup var target: Target

        func run() throws {
            let text = try self.target.ask(.node(.list)).text
            if self.target.json { return print(text) }
            let list = try decoded(NodeList.self, text)
            let zoneWidth = list.nodes.compactMap(\.zone?.count).max().map { max($0, "zone".count) + 2 }
            func zone(_ text: String) -> String { zoneWidth.map { text.padded(to: $0) } ?? "" }
            print(
                "node  state       peer                   redis                  spaces  leads  \(zone("zone"))release")
            for node in list.nodes {
                let cells = [
                    "\(node.id)".padded(to: 6), node.state.text.padded(to: 12), (node.peer + " ").padded(to: 23),
                    (node.redis + " ").padded(to: 23), "\(node.spaces)".padded(to: 8), "\(node.leads)".padded(to: 7),
                    zone(node.zone ?? "-"), node.release ?? "-",
                ]
                print(cells.joined().escapedForTerminal())
            }
            let newest = list.nodes.compactMap(\.version).max() ?? 0
            let older = list.nodes.filter { $0.version ?? newest < newest }.map { "\($0.id)" }
            if let agreed = list.version, agreed < newest, !older.isEmpty {
                print(
                    """
                    New features stay off until all nodes are upgraded. Not upgraded, or not seen yet: \
                    \(older.joined(separator: ", ")).
                    """)
            }
        }
    }
}
