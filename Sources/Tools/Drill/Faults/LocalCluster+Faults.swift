import AdminAPI
import ByteText
import Client
import FoundationEssentials
import Glibc
import LocalCluster
import Platform

/// What drills do to nodes.
extension LocalCluster {
    private var directory: String { self.nodes[0].dir.cut(atLast: "/")!.before }

    mutating func send(_ signal: Int32, to node: Int) throws {
        _ = try withLocalCluster { try self.signal(node, signal) }
    }

    /// Returns when the process has ended.
    mutating func end(_ node: Int, with signal: Int32 = SIGKILL) throws {
        try self.send(signal, to: node)
        try withLocalCluster { try self.awaitEnd(of: self.node(node)) }
    }

    /// Stops the node gracefully if it runs, and returns when it serves again.
    mutating func restart(_ node: Int, options: [String] = []) throws {
        let directory = self.directory
        try withLocalCluster {
            try self.restart(node, directory: directory, program: program(), options: options) { _ in }
        }
    }

    /// Starts the nodes that have died, as a service manager would, without waiting for them.
    mutating func revive(options: [String]) throws {
        let directory = self.directory
        for node in self.nodes where waitpid(node.pid, nil, WNOHANG) != 0 {
            try withLocalCluster {
                try self.respawn(node.id, directory: directory, program: program(), options: options)
            }
        }
    }

    /// Empties the directory of a node that has ended.
    func wipe(_ node: Int) throws {
        let directory = self.node(node).dir
        for name in Files.list(directory) { try FileManager.default.removeItem(atPath: "\(directory)/\(name)") }
    }

    /// - Parameter address: where the others reach the new node.
    mutating func addSpare(options: [String] = [], at address: (LocalNode) throws(LocalClusterError) -> String) throws
        -> LocalNode
    {
        let before = self
        return try withLocalCluster {
            try self.join(directory: before.directory, program: program(), options: options, progress: { _ in }) {
                node throws(LocalClusterError) in
                let request = NodeRequest.add(node: "\(node.id)=\(try address(node))", isSpare: true)
                return try before.ask(.node(request), of: before.nodes[0].id).text!
            }
        }
    }

    /// Gives the place of a node that has ended to a spare.
    mutating func replace(_ lost: Int, with spare: Int) throws {
        let other = self.nodes.first { $0.id != lost }!.id
        let change = NodeRequest.change(.replace(node: lost, with: spare), isForced: false, isDryRun: false)
        _ = try waitFor("the replacement of node \(lost) to begin") { try self.ask(.node(change), of: other) }
        try waitUntil("node \(spare) to replace node \(lost)") {
            let nodes = try self.ask(.node(.list), of: other).decoded(NodeList.self)?.nodes
            return nodes?.allSatisfy { $0.id != lost && $0.state == .up } ?? false
        }
        try withLocalCluster { try LocalCluster.forget(lost, in: self.directory) }
        self.nodes.removeAll { $0.id == lost }
    }
}
