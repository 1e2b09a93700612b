import AdminAPI
import ArgumentParser
import Client
import Glibc
import LocalCluster
import Terminal

/// Commands that take a node's vote. Each returns when it is done; one that is interrupted goes on by itself, and can be given
/// again.
struct NodeChange: ParsableArguments {
    @Flag(help: "Proceed even if fault tolerance drops.") var force = false
    @Flag(help: "Show the plan without applying it.") var dryRun = false
    @OptionGroup var target: Target

    /// - Parameters:
    ///   - node: is not asked, as it may end meanwhile.
    ///   - isDone: told of all nodes.
    func carryOut(
        _ change: NodeRequest.Change, on node: Int, result: String, isDone: ([NodeInfo]) -> Bool
    ) throws {
        let request = NodeRequest.change(change, isForced: self.force, isDryRun: self.dryRun)
        var view = try self.target.view()
        // Those of a directory may all be on their way out: who is to be asked later is known from here on.
        var known = view
        _ = known.statuses()
        let plan = try view.askOne(.node(request), not: node).text
        let text = try decoded(NodePlan.self, plan).text
        if !self.dryRun {
            if !self.target.json { note(text) }
            try self.awaitEnd(node, &known, isDone)
        }
        print(self.target.json ? plan : self.dryRun ? text : result)
    }

    private func awaitEnd(
        _ node: Int, _ view: inout ClusterView, _ isDone: ([NodeInfo]) -> Bool
    ) throws {
        var told = ""
        for round in 0..<600 {
            // A copy moves only where its space has a leader.
            if round == 30, !self.target.json { view.statuses().outages.forEach(note) }
            let text = try view.askOne(.node(.list), not: node).text
            let nodes = try decoded(NodeList.self, text).nodes
            if isDone(nodes) { return }
            let votes = nodes.first { $0.id == node }?.spaces ?? 0
            let progress =
                votes > 0
                ? "node \(node) still votes in \(votes) \(votes == 1 ? "space" : "spaces")"
                : "no space depends on node \(node)"
            if progress != told, !self.target.json { note(progress) }
            told = progress
            usleep(100_000)
        }
        throw CommandFailure(
            code: 75, message: "The change continues in the background: see `kintsugi node list`.")
    }

    func forget(_ node: Int) throws {
        guard !self.dryRun, let dir = self.target.dir else { return }
        try withLocalCluster { try LocalCluster.forget(node, in: dir) }
    }
}

extension NodePlan {
    fileprivate var text: String {
        let (before, after) = (self.survives.before, self.survives.after)
        let megabytes = (self.copy_bytes + 999_999) / 1_000_000
        return """
            after this: \(self.nodes) \(self.nodes == 1 ? "node votes" : "nodes vote"); the cluster survives the loss of \
            \(after) \(after == 1 ? "node" : "nodes"), \(before == after ? "as now" : "now of \(before)"); \
            \(self.copy_bytes == 0 ? "nothing is copied first" : "\(megabytes) MB are copied first, about \(self.seconds) s")\
            \(self.warning.map { "; \($0)" } ?? "")
            """
    }
}

extension NodeCommand {
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove a node from the cluster. Its process answers pending requests and exits.",
            discussion: """
                Returns when the node is removed. A removal that lowers fault tolerance needs --force.
                  kintsugi node remove 2 --dry-run --connect 10.0.0.1:7001
                """)

        @Argument(help: "The node's number.") var node: Int
        @OptionGroup var change: NodeChange

        func run() throws {
            try self.change.carryOut(
                .remove(node: self.node), on: self.node, result: "node \(self.node) is out of the cluster"
            ) { nodes in !nodes.contains { $0.id == self.node } }
            try self.change.forget(self.node)
        }
    }

    struct Replace: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace",
            abstract: "Replace a node with one that you have added. The old node exits.",
            discussion: """
                  kintsugi node add 5=10.0.0.5:7105 --spare --out node5.join \\
                    --connect 10.0.0.1:7001
                  kintsugi serve --dir /srv/kintsugi --node 5 --seed node5.join
                  kintsugi node replace 2 --with 5 --connect 10.0.0.1:7001
                """)

        @Argument(help: "The node to remove.") var node: Int
        @Option(name: .customLong("with"), help: ArgumentHelp("The node that takes its place.", valueName: "node"))
        var successor: Int
        @OptionGroup var change: NodeChange

        func run() throws {
            try self.change.carryOut(
                .replace(node: self.node, with: self.successor), on: self.node,
                result: "node \(self.successor) has the place of node \(self.node), which is out of the cluster"
            ) { nodes in !nodes.contains { $0.id == self.node } }
            try self.change.forget(self.node)
        }
    }

    struct Drain: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drain",
            abstract: "Demote a node to a non-voter for maintenance.",
            discussion: """
                It leads nothing, keeps its data up to date while it runs, and serves its clients. It may be stopped and started.
                  kintsugi node drain 2 --connect 10.0.0.1:7001
                  kintsugi node drain 2 --undo --connect 10.0.0.1:7001

                --undo also promotes a spare to a voter.
                """)

        @Argument(help: "The node's number.") var node: Int
        @Flag(help: "Make the node a voter again.") var undo = false
        @OptionGroup var change: NodeChange

        func run() throws {
            try self.change.carryOut(
                self.undo ? .undrain(node: self.node) : .drain(node: self.node), on: self.node,
                result: "node \(self.node) \(self.undo ? "votes again" : "has no vote: it may be stopped")"
            ) { nodes in
                let state = nodes.first { $0.id == self.node }?.state
                return self.undo ? state == .up : state == .drained || state == .down
            }
        }
    }
}
