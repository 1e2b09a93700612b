import Catalog
import Formats
import NIOCore
import NodeCore
import Replication

/// `KINTSUGI NODE …`: nodes are listed, added, taken out and put aside. What is wanted stands in the catalog; it goes on by
/// itself.
extension Runtime {
    private static let usage =
        "usage: KINTSUGI NODE LIST | ADD n=host:port [SPARE] | REMOVE n | REPLACE n WITH m | DRAIN n | RESUME n; the last four with [FORCE] [DRY-RUN]"

    /// `words` without NODE.
    func administerNodes(_ words: [String], from caller: @escaping AdminCompletion) {
        func reply(_ outcome: Result<[UInt8], SpaceRefusal>) { self.deliver(outcome, to: caller) }
        var words = words
        var options: Set<String> = []
        while words.count > 1, let last = words.last?.uppercased(), ["FORCE", "DRY-RUN", "SPARE"].contains(last) {
            options.insert(last)
            words.removeLast()
        }
        // There is no node 0.
        func node(_ at: Int) -> NodeID { NodeID(UInt32(words[at]) ?? 0) }
        let isSpare = options.remove("SPARE") != nil
        func change(_ change: NodeRegister.Change) {
            self.consider(change, isForced: options.contains("FORCE"), isDry: options.contains("DRY-RUN"), reply)
        }
        switch (words.first?.uppercased(), words.count) {
        case ("LIST", 1) where options.isEmpty && !isSpare: reply(.success(self.nodesJSON()))
        case ("ADD", 2) where options.isEmpty: self.add(words[1], as: isSpare ? .spare : .member, reply)
        case ("REMOVE", 2) where !isSpare: change(.remove(node(1)))
        case ("DRAIN", 2) where !isSpare: change(.drain(node(1), true))
        case ("RESUME", 2) where !isSpare: change(.drain(node(1), false))
        case ("REPLACE", 4) where words[2].uppercased() == "WITH" && !isSpare:
            change(.replace(node(1), by: node(3)))
        default: reply(.failure(SpaceRefusal(.refused, Self.usage)))
        }
    }

    private func nodesJSON() -> [UInt8] {
        let peers = self.core.peerStatus
        let up = peers.filter(\.isUp).map(\.node)
        let spaces = self.core.spaces.count { $0.placement == nil }
        let rows = self.core.roles.map { node, votes, follows, leads in
            let isUp = node.node.rawValue == self.configuration.node || up.contains(node.node)
            let state =
                switch node.part {
                case .leaving: "draining"
                case .drained where votes > 0: "draining"
                case .member where votes == 0, .spare where follows < spaces: "joining"
                case _ where !isUp: "down"
                case _ where !self.core.hasContents(node.node): "recovering"
                case .drained: "drained"
                case .spare: "spare"
                case .member: node.node.rawValue == self.configuration.node ? self.state : "up"
                }
            let peer = self.nodes.nodes.first { $0.node == node.node }.map { "\($0.host):\($0.port)" } ?? ""
            let redis = self.redisAddress(of: node.node).map { "\($0.host):\($0.port)" } ?? ""
            let version =
                node.node.rawValue == self.configuration.node
                ? WireCodec.highestVersion : peers.first { $0.node == node.node }?.version ?? 0
            return """
                {"id":\(node.node),"state":"\(state)","peer":"\(peer)","redis":"\(redis)","spaces":\(votes),"leads":\(leads),\
                "version":\(version)}
                """
        }
        return Array("{\"nodes\":[\(rows.joined(separator: ","))],\"version\":\(self.core.agreedVersion)}".utf8)
    }

    // MARK: Adding

    /// Answers with the file that the new node starts from. The same again gives the same file again: the first may be lost.
    private func add(
        _ text: String, as part: NodeRegister.Part, _ reply: @escaping (Result<[UInt8], SpaceRefusal>) -> Void
    ) {
        func refuse(_ reason: String) { reply(.failure(SpaceRefusal(.refused, reason))) }
        let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
        guard parts.count == 2, let number = UInt32(parts[0]), (1...65535).contains(number),
            let colon = parts[1].lastIndex(of: ":"), colon > parts[1].startIndex,
            let port = Int(parts[1][parts[1].index(after: colon)...]), (1...65535).contains(port),
            !parts[1].contains(where: \.isWhitespace)
        else { return refuse("'\(text)' is not N=HOST:PORT, as in 4=10.0.0.4:7104") }
        func address(_ node: ClusterSeed.Node) -> String { "\(node.host):\(node.port)" }
        if let known = self.nodes.nodes.first(where: { $0.node.rawValue == number }) {
            guard !self.core.register.isLeaving(known.node) else {
                return refuse("node \(number) is being removed: add it again when it is gone")
            }
            guard address(known) == parts[1] else {
                return refuse("node \(number) is in the cluster already, at \(address(known)): choose another number")
            }
            return reply(.success(self.joinFile()))
        }
        if let other = self.nodes.nodes.first(where: { address($0) == parts[1] }) {
            return refuse("\(parts[1]) is the address of node \(other.node): each node has one of its own")
        }
        let incarnation = Incarnation(high: .random(in: 0...UInt64.max), low: .random(in: 0...UInt64.max))
        let member = MemberID(node: NodeID(number), incarnation: incarnation)
        self.change(.add(member, address: parts[1], as: part)) { failure in
            reply(failure.map { .failure($0) } ?? .success(self.joinFile()))
        }
    }

    private func joinFile() -> [UInt8] {
        var file = self.nodes
        if self.core.register.version > 0 { file.follow(self.core.register) }
        return Array(file.text.utf8)
    }

    // MARK: Taking out and putting aside

    /// Makes a change that takes a node's vote, where enough stay; or says what it would come to.
    private func consider(
        _ change: NodeRegister.Change, isForced: Bool, isDry: Bool,
        _ reply: @escaping (Result<[UInt8], SpaceRefusal>) -> Void
    ) {
        func refuse(_ reason: String) { reply(.failure(SpaceRefusal(.refused, reason))) }
        let plan: NodePlan
        do throws(SpaceRefusal) { plan = try self.plan(change) } catch { return reply(.failure(error)) }
        if let overfilling = plan.overfilling, !isForced, !isDry {
            return refuse("\(overfilling): add a node first, or say --force")
        }
        guard plan.after >= plan.before || isForced || isDry else {
            return refuse(
                "after this \(plan.nodes) nodes vote, and the cluster survives the loss of \(plan.after), not of \(plan.before) as now: add a node first, or say --force"
            )
        }
        // Said again where it is under way already, so that an interrupted command can be given again.
        guard !isDry, !plan.isUnderWay else { return reply(.success(plan.json)) }
        let carryOut = {
            self.change(change) { failure in reply(failure.map { .failure($0) } ?? .success(plan.json)) }
        }
        // One that is there stays until others have what it has.
        guard let given = plan.givenUp, !isForced else { return carryOut() }
        self.countLostFiles { lost in
            guard lost == 0 else {
                return refuse(
                    "\(lost.map { "\($0) pieces of files are" } ?? "nobody can say whether pieces of files are") on node \(given) alone, which does not answer: start it first, or say --force to give them up"
                )
            }
            carryOut()
        }
    }

    private func countLostFiles(_ answer: @escaping (Int?) -> Void) {
        guard let contents = self.contents else { return answer(0) }
        let loop = self.loop
        let bound = NIOLoopBound(answer, eventLoop: loop)
        contents.countLost { lost in loop.execute { bound.value(lost) } }
    }

    /// Answers with why it was not done; nil: it was.
    func change(_ change: NodeRegister.Change, _ answer: @escaping (SpaceRefusal?) -> Void) {
        let command = CatalogCommand.changeNodes(change, madeOf: self.core.register.version)
        self.write(command.encoded(), to: .system) { reply in
            switch reply {
            case .reply(let bytes):
                answer(CatalogCommand.refusal(in: bytes).map { SpaceRefusal(.refused, $0.description) })
            case .refused(let refusal):
                answer(SpaceRefusal(.notInTime, "the node does not take it now (\(refusal)): try again"))
            case .notDone:
                answer(SpaceRefusal(.notInTime, "nothing was changed: no majority of the nodes could be reached"))
            case .unknown:
                answer(SpaceRefusal(.notInTime, "its outcome did not arrive in time: `kintsugi node list` tells"))
            }
        }
    }
}
