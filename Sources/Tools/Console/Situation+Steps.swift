import AdminAPI

extension Situation {
    /// What the operator should do, most urgent first.
    var steps: [Answer] {
        var steps = self.stepsForAbsentNodes + self.reports.flatMap { Self.steps(for: $0.status) }
        for space in self.own.spaces {
            guard let (used, quota, shard) = space.exhaustedQuota else { continue }
            let name = shard.map { "The shard \($0)" } ?? "It"
            steps.append(
                Answer(
                    title: "Make room in \(space.name)",
                    detail:
                        "\(name) uses \(size(used)) of its quota of \(size(quota)). Delete data, or raise the quota.",
                    command: "kintsugi space alter \(space.name) --maxmemory SIZE"))
        }
        for space in self.own.spaces {
            for copy in space.postgres?.copies ?? [] where copy.state != "down" && copy.problem != nil {
                // The problem may quote PostgreSQL's log, which the console does not show.
                steps.append(
                    Answer(
                        title: "Check the copy of \(space.name) on node \(copy.node)",
                        detail: "It hangs, lacks room or has failed. This command says which.",
                        command: "kintsugi space show \(space.name)"))
            }
        }
        if self.lostChunks > 0 {
            steps.append(
                Answer(
                    title: "Restore damaged files", detail: "This command lists them.",
                    command: "kintsugi files check SPACE"))
        }
        if self.quarantined > 0 {
            steps.append(
                Answer(
                    title: "Review the quarantine", detail: "Replay or drop its writes.",
                    command: "kintsugi quarantine list"))
        }
        if steps.isEmpty, let incident = self.open.last(where: { $0.kind == "network" }) {
            steps.append(Self.checkNetwork(of: incident.blamed))
        }
        if steps.isEmpty, self.own.not_ready == nil, !self.unserved.isEmpty {
            steps.append(
                Answer(
                    title: "Check the replicas",
                    detail: "An election takes under a second. If this lasts, look at each replica's role.",
                    command: "kintsugi status"))
        }
        return steps
    }

    private var stepsForAbsentNodes: [Answer] {
        if self.isPartitioned { return [Self.checkNetwork(of: [self.own.status.id])] }
        let unreachable = (self.own.status.peers ?? []).filter { !$0.up }.map(\.id)
        let running = self.nodes(in: "cut-off").map(\.id).filter(unreachable.contains)
        // Voters first. Of those, the one that was heard last has the least to catch up on.
        func rank(_ node: Overview.Node) -> (spare: Int, silence: Int, id: Int) {
            let votes = self.own.nodes.contains { $0.id == node.id && $0.spaces > 0 }
            return (votes ? 0 : 1, node.silence_ms ?? .max, node.id)
        }
        var steps = self.nodes(in: "down").sorted { rank($0) < rank($1) }.map { node in
            let risk = self.tolerance.isEmpty ? "" : " \(self.tolerance)"
            return Answer(
                title: "Start node \(node.id)", detail: "If it is running, check the network to \(node.address).\(risk)"
            )
        }
        if steps.isEmpty, running.isEmpty, !self.lostDisks.isEmpty {
            return [
                Answer(
                    title: "Restore the data of \(named(self.lostDisks))",
                    detail: "If it is permanently lost, continue with what remains. This can lose acknowledged writes.",
                    command: "kintsugi recover --help")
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
                    command: self.own.has_majority ? "kintsugi space recover --help" : "kintsugi recover --help"),
            ]
        }
        return (running.isEmpty ? [] : [Self.checkNetwork(of: running)]) + steps
    }

    private static func checkNetwork(of nodes: [Int]) -> Answer {
        Answer(
            title: "Check the network of \(named(nodes))",
            detail: "Nodes need the peer port, for TCP and UDP, and the port for file contents.")
    }

    private static func steps(for status: NodeStatus) -> [Answer] {
        var steps: [Answer] = []
        func add(_ title: String, _ detail: String) {
            steps.append(Answer(title: "\(title) node \(status.id)", detail: detail))
        }
        if let advice = status.rolled_back { add("Resume", "Its disk is an older copy: \(advice).") }
        if status.state == "sick" {
            add("Fix the disk of", "Its state is: \(status.disk ?? "failed"). The node resumes by itself.")
        }
        if status.full == true {
            add("Free memory on", "Its largest space refuses writes that add data. Delete data, or raise max-memory.")
        }
        if let ahead = status.clock_ahead_ms {
            add("Synchronize the clock of", "It is \(duration(Double(ahead.magnitude))) off.")
        }
        if let certificate = status.certificate, certificate.is_due {
            add("Renew the certificate of", "It is valid until \(certificate.expires).")
        }
        return steps
    }
}
