import AdminAPI
import Catalog
import Formats
import Journal
import NIOCore
import NodeCore
import Replication

/// Nodes are listed, added, removed and drained. The desired state is in the catalog, so a change continues by itself.
extension AdminService {
    func handle(_ request: NodeRequest, _ completion: @escaping AdminCompletion) {
        switch request {
        case .list: completion(.success(.nodes(self.nodeList())))
        case .add(let node, let isSpare): self.add(node, as: isSpare ? .spare : .member, completion)
        case .change(let change, let isForced, let isDryRun):
            self.consider(NodeRegister.Change(change), isForced: isForced, isDry: isDryRun, completion)
        }
    }

    func nodeList() -> NodeList {
        let peers = self.core.peerStatus
        let up = peers.filter(\.isUp).map(\.node)
        let spaces = self.core.spaces.count { $0.placement == nil }
        let voters = self.core.nodes.map(\.node)
        let rows = self.core.roles.map { node, votes, follows, leads -> NodeInfo in
            let isUp = node.node == self.node.identity.node || up.contains(node.node)
            let state: NodeState =
                switch node.part {
                case .leaving: .draining
                case .drained where votes > 0: .draining
                case .member where votes == 0 && (spaces > 0 || !voters.contains(node.node)),
                    .spare where follows < spaces:
                    .joining
                case _ where !isUp: .down
                case _ where !self.core.contents.hasContents(node.node): .recovering
                case .drained: .drained
                case .spare: .spare
                case .member: node.node == self.node.identity.node ? self.state : .up
                }
            let peer = self.node.nodes.nodes.first { $0.node == node.node }.map { "\($0.host):\($0.port)" } ?? ""
            let version =
                node.node == self.node.identity.node
                ? WireCodec.highestVersion : peers.first { $0.node == node.node }?.version ?? 0
            let zone = self.core.table.layout.zone(of: node.node)
            var info = NodeInfo(
                id: node.node.number, state: state, peer: peer, redis: self.redisAddress(of: node.node), spaces: votes,
                leads: leads, version: Int(version), zone: zone == .unnamed ? nil : zone.description)
            info.release = self.node.releases[node.node]
            return info
        }
        var list = NodeList(nodes: rows, version: Int(self.core.agreedVersion))
        list.voters = voters.count
        return list
    }

    // MARK: Adding

    /// Answers with the file that the new node starts from. The same again gives the same file again: the first may be lost.
    private func add(_ text: String, as part: NodeRegister.Part, _ reply: @escaping AdminCompletion) {
        func refuse(_ reason: String) { reply(.failure(.refused(reason))) }
        let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
        guard parts.count == 2, let number = UInt32(parts[0]), (1...65535).contains(number),
            let colon = parts[1].lastIndex(of: ":"), colon > parts[1].startIndex,
            let port = Int(parts[1][parts[1].index(after: colon)...]), (1...65535).contains(port),
            !parts[1].contains(where: \.isWhitespace)
        else { return refuse("'\(text)' is not N=HOST:PORT, as in 4=10.0.0.4:7104") }
        func address(_ node: ClusterSeed.Node) -> String { "\(node.host):\(node.port)" }
        if let known = self.node.nodes.nodes.first(where: { $0.node.rawValue == number }) {
            guard !self.core.register.isLeaving(known.node) else {
                return refuse("node \(number) is being removed: add it again when it is gone")
            }
            guard address(known) == parts[1] else {
                return refuse("node \(number) is in the cluster already, at \(address(known)): choose another number")
            }
            return reply(.success(self.joinFile()))
        }
        if let other = self.node.nodes.nodes.first(where: { address($0) == parts[1] }) {
            return refuse("\(parts[1]) is the address of node \(other.node): each node has one of its own")
        }
        if let floating = self.node.configuration.floatingAddress, parts[1][..<colon] == floating {
            return refuse("\(floating) is the cluster's floating address: name the machine's own")
        }
        let incarnation = Incarnation(high: .random(in: 0...UInt64.max), low: .random(in: 0...UInt64.max))
        let member = MemberID(node: NodeID(number), incarnation: incarnation)
        self.node.change(.add(member, address: parts[1], as: part)) { failure in
            reply(failure.map { .failure(AdminError($0)) } ?? .success(self.joinFile()))
        }
    }

    private func joinFile() -> AdminResponse {
        self.node.followAuthority()
        var file = self.node.nodes
        // Earlier releases refuse a file with a line that they do not know.
        file.password = self.core.table.supports(.authority) ? self.node.configuration.password : nil
        if self.core.table.supports(.clusterNames) {
            file.floatingAddress = self.node.configuration.floatingAddress
            file.tlsNames = self.node.configuration.tlsNames
        }
        // A node with an authority in its join file requires TLS. Without one it still gets it from the catalog.
        if self.node.configuration.tls == nil { file.authority = ClusterSeed.Authority() }
        if self.core.register.version > 0 { file.follow(self.core.register) }
        return .joinFile(file.text)
    }

    // MARK: Taking out and putting aside

    /// Makes a change that takes a node's vote, where enough stay; or says what it would come to.
    private func consider(
        _ change: NodeRegister.Change, isForced: Bool, isDry: Bool, _ reply: @escaping AdminCompletion
    ) {
        func refuse(_ reason: String) { reply(.failure(.refused(reason))) }
        var plan: NodeChangePlan
        do throws(SpaceRefusal) { plan = try self.core.control.planner.plan(change) } catch {
            return reply(.failure(AdminError(error)))
        }
        if let (node, successor) = change.departure,
            let refusal = self.node.supervisor?.amend(&plan, without: node, successor: successor)
        {
            return refuse(refusal)
        }
        if let warning = plan.warning, !isForced, !isDry {
            return refuse("\(warning): add a node first, or pass --force")
        }
        guard plan.after >= plan.before || isForced || isDry else {
            return refuse(
                "after this \(plan.nodes) nodes vote, and the cluster survives the loss of \(plan.after), not of \(plan.before) as now: add a node first, or pass --force"
            )
        }
        let notes = [plan.warning, change.departure.flatMap { self.noteOnChunks(at: $0.node) }].compactMap { $0 }
        let response = AdminResponse.nodePlan(
            NodePlan(
                survives: NodePlan.Survives(before: plan.before, after: plan.after), nodes: plan.nodes,
                copy_bytes: plan.copyBytes, seconds: plan.seconds,
                warning: notes.isEmpty ? nil : notes.joined(separator: "; ")))
        // Said again where it is under way already, so that an interrupted command can be given again.
        guard !isDry, !plan.isUnderWay else { return reply(.success(response)) }
        let carryOut = {
            self.node.change(change) { failure in reply(failure.map { .failure(AdminError($0)) } ?? .success(response))
            }
        }
        // One that is there stays until others have what it has.
        guard let given = plan.givenUp, !isForced else { return carryOut() }
        self.countLostFiles { lost in
            guard lost == 0 else {
                return refuse(
                    "\(lost.map { "\($0) pieces of files are" } ?? "it is unknown whether pieces of files are") on node \(given) alone, which does not answer: start it first, or pass --force to give them up"
                )
            }
            carryOut()
        }
    }

    private func countLostFiles(_ answer: @escaping (Int?) -> Void) {
        guard let contents = self.node.contents else { return answer(0) }
        let loop = self.node.loop
        let bound = NIOLoopBound(answer, eventLoop: loop)
        contents.countLost { lost in loop.execute { bound.value(lost) } }
    }
}

extension NodeRegister.Change {
    /// The node that gives up its copies.
    fileprivate var departure: (node: Int, successor: Int?)? {
        switch self {
        case .remove(let node), .drain(let node, true): (node.number, nil)
        case .replace(let node, let successor): (node.number, successor.number)
        default: nil
        }
    }

    fileprivate init(_ change: NodeRequest.Change) {
        switch change {
        case .remove(let node): self = .remove(NodeID(requested: node))
        case .replace(let node, let successor):
            self = .replace(NodeID(requested: node), by: NodeID(requested: successor))
        case .drain(let node): self = .drain(NodeID(requested: node), true)
        case .undrain(let node): self = .drain(NodeID(requested: node), false)
        }
    }
}
