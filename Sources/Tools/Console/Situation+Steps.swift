import AdminAPI
import Catalog

extension Situation {
    /// What the operator should do, most urgent first.
    func steps(for verdict: Verdict) -> [Answer] {
        var steps = self.stepsForAbsentNodes + verdict.findings.compactMap(\.remedy)
        if steps.isEmpty, let incident = self.open.last(where: { $0.isOf(.network) }) {
            steps.append(Self.checkNetwork(of: incident.blamed))
        }
        if !self.unserved.isEmpty, let incident = self.open.last(where: { $0.isCaused(by: .rolledBack) }) {
            steps.append(
                Answer(
                    title: "Look for the data of \(listed(self.unserved)) on \(named(incident.blamed))",
                    detail: "Its disk has another history. Incident \(incident.id) says where its files are.",
                    command: "kintsugi incidents", runbook: .diskSnapshots))
        }
        if steps.isEmpty, self.own.not_ready == nil, !self.unserved.isEmpty {
            steps.append(
                Answer(
                    title: "Check the replicas",
                    detail:
                        "An election takes under a second. If this lasts, look at each replica's role. A space whose replicas are lost needs `kintsugi space recover`.",
                    command: "kintsugi status", runbook: .lostReplicas))
        }
        return steps
    }

    private var stepsForAbsentNodes: [Answer] {
        let lockedOut = self.lockouts.map(\.node)
        if lockedOut.contains(self.own.status.id) { return [] }
        if self.isPartitioned { return [Self.checkNetwork(of: [self.own.status.id])] }
        let unreachable = (self.own.status.peers ?? []).filter { !$0.up && !lockedOut.contains($0.id) }.map(\.id)
        let running = self.nodes(in: .cutOff).map(\.id).filter(unreachable.contains)
        // Voters first. Of those, the one that was heard last has the least to catch up on.
        func rank(_ node: Overview.Node) -> (spare: Int, silence: Int, id: Int) {
            let votes = self.own.nodes.contains { $0.id == node.id && $0.spaces > 0 }
            return (votes ? 0 : 1, node.silence_ms ?? .max, node.id)
        }
        var steps = self.nodes(in: .down).filter { !lockedOut.contains($0.id) }.sorted { rank($0) < rank($1) }.map {
            node in
            let risk = self.tolerance.isEmpty ? "" : " \(self.tolerance)"
            return Answer(
                title: "Start node \(node.id)", detail: "If it is running, check the network to \(node.address).\(risk)"
            )
        }
        if self.isUnfounded, !steps.isEmpty {
            let absent = self.nodes(in: .down).filter { !lockedOut.contains($0.id) }
            return absent.map {
                Answer(
                    title: "Start node \($0.id)",
                    detail:
                        "A new cluster waits for all of its nodes. If that one is running, check the network to \($0.address)."
                )
            }
        }
        // It cannot tell a cluster that is down from one that does not take its key.
        if !steps.isEmpty, !self.own.has_majority, self.lostDisks.contains(self.own.status.id) {
            let rejoin = Answer(
                title: "If the other nodes serve, give node \(self.own.status.id) a new join file",
                detail:
                    "Its disk is empty, and its seed may be from before a key rotation. Then run `kintsugi setup` with it.",
                command: "kintsugi node add HOST --out FILE", runbook: .reinstallHost)
            steps.insert(rejoin, at: 0)
        }
        if steps.isEmpty, running.isEmpty, !self.lostDisks.isEmpty {
            return [
                Answer(
                    title: "Restore the data of \(named(self.lostDisks))",
                    detail: "If it is permanently lost, continue with what remains. This can lose acknowledged writes.",
                    command: "kintsugi recover --help", runbook: .lostMajority)
            ]
        }
        if !steps.isEmpty, !self.unserved.isEmpty {
            steps += [
                Answer(
                    title: "If a node does not start, inspect its directory", detail: "This changes nothing.",
                    command: "kintsugi doctor DIR"),
                Answer(
                    title: "If the disks are permanently lost, recover",
                    detail: "Continue with the remaining data. This can lose acknowledged writes.",
                    command: self.own.has_majority ? "kintsugi space recover --help" : "kintsugi recover --help",
                    runbook: self.own.has_majority ? .lostReplicas : .lostMajority),
            ]
        }
        return (running.isEmpty ? [] : [Self.checkNetwork(of: running)]) + steps
    }

    /// No node that is known of has ever seen an election, so there is no data to recover.
    private var isUnfounded: Bool {
        let groups = self.witnesses.flatMap(\.status.groups)
        return self.own.status.state == .starting && self.lostDisks.isEmpty && !groups.isEmpty
            && groups.allSatisfy { $0.term == 0 && $0.commit == 0 }
    }

    private static func checkNetwork(of nodes: [Int]) -> Answer {
        Answer(
            title: "Check the network of \(named(nodes))",
            detail: "Nodes need the peer port, for TCP and UDP, and the port for file contents.",
            runbook: .troubleshooting)
    }
}
