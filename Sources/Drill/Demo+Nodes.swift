import AdminAPI
import Client
import Glibc
import LocalCluster
import Platform
import Terminal

/// A node joins, and takes the place of one that is lost for good.
extension Demo {
    static let nodesHeading =
        "    time  change                                                     done ms  longest gap ms"

    func replace() throws {
        guard let leader = self.awaitLeader() else {
            throw CommandFailure(code: 1, message: "Nobody leads after \(Int(Self.patience)) s.")
        }
        let clock = self.beginChange()
        self.progress("another node joins")
        let first = self.cluster.nodes[0]
        let spare = try withLocalCluster {
            try self.cluster.join(directory: self.directory, program: program(), options: [], progress: { _ in }) {
                node throws(LocalClusterError) in
                try self.ask(.add(node: "\(node.id)=\(node.peer)", isSpare: true), first)
            }
        }
        self.conclude("node \(spare.id) joins as a spare, copies all data, follows", since: clock)

        let at = try withLocalCluster { try self.cluster.index(of: leader) }
        let other = self.cluster.nodes.first { $0.id != leader }!
        self.stage.setDown(at, true)
        let loss = self.beginChange()
        self.progress("node \(leader) is lost for good")
        _ = try withLocalCluster { try self.cluster.signal(leader, SIGKILL) }
        _ = try withLocalCluster { () throws(LocalClusterError) in
            try self.ask(.change(.replace(node: leader, with: spare.id), isForced: false, isDryRun: false), other)
        }
        let deadline = monotonicNow() + UInt64(Self.patience * 1e9)
        while monotonicNow() < deadline {
            let text = try withLocalCluster { () throws(LocalClusterError) in try self.ask(.list, other) }
            if let nodes = AdminJSON.decode(NodeList.self, from: text)?.nodes,
                !nodes.contains(where: { $0.id == leader }), nodes.allSatisfy({ $0.state == "up" })
            {
                try withLocalCluster { try LocalCluster.forget(leader, in: self.directory) }
                self.cluster.nodes.removeAll { $0.id == leader }
                return self.conclude(
                    "node \(leader) (leader) killed for good: node \(spare.id) has its place", since: loss)
            }
            usleep(10_000)
        }
        throw CommandFailure(
            code: 1, message: "Node \(spare.id) has not the place of node \(leader) after \(Int(Self.patience)) s.")
    }

    private func beginChange() -> UInt64 {
        self.stage.beginMeasuring()
        return monotonicNow()
    }

    private func conclude(_ what: String, since start: UInt64) {
        let now = monotonicNow()
        self.say(
            what.padded(to: 58) + fixed(Double(now - start) / 1e6, 0).leftPadded(to: 8)
                + fixed(Double(self.stage.longestGap(now: now)) / 1e6, 1).leftPadded(to: 16))
    }

    private func ask(_ request: NodeRequest, _ node: LocalNode) throws(LocalClusterError) -> String {
        let reply = ClusterView.ask(HostPort(node.redis)!, .node(request), as: Access(), patience: 15_000)
        guard let text = reply?.text, case .bulk? = reply else {
            throw LocalClusterError(code: 1, message: "Node \(node.id) says: \(reply.map { "\($0)" } ?? "nothing").")
        }
        return text
    }
}
