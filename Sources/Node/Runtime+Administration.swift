import Catalog
import Formats
import Journal
import NodeCore
import Replication
import TLS
import Transport

/// `KINTSUGI …`: what the command line asks of a node. Replies are JSON in a bulk string; docs and forms are the command
/// line's.
extension Runtime {
    func administer(_ words: [String], _ caller: @escaping AdminCompletion) {
        self.begin()
        self.scheduleTurn()
        let rest = Array(words.dropFirst())
        switch words.first?.uppercased() {
        case "SPACE": self.administerSpaces(rest, from: caller)
        case "QUARANTINE": self.administerQuarantine(rest, from: caller)
        case "NODE": self.administerNodes(rest, from: caller)
        case "FILES": self.administerFiles(rest, from: caller)
        case "STATUS" where words.count == 1: caller(.success(self.statusJSON()))
        case "INCIDENTS" where words.count == 1: caller(.success(self.core.incidentsJSON(withOwn: true)))
        case "SCRUB" where words.count == 1 || (words.count == 2 && words[1].uppercased() == "NOW"):
            caller(.success(self.scrubJSON(begins: words.count == 2)))
        case "RESUME" where words.count == 1: caller(self.resume())
        case "TRANSFER" where words.count == 2 || words.count == 3: caller(self.transfer(words))
        default:
            let usage =
                "usage: KINTSUGI STATUS | INCIDENTS | FILES … | NODE … | QUARANTINE … | RESUME | SCRUB [NOW] | SPACE … | TRANSFER group [node]"
            caller(.failure(AdminError(.refused, usage)))
        }
    }

    private func statusJSON() -> [UInt8] {
        let groups = self.core.groupStatus.map { group in
            """
            {"group":"\(self.name(of: group.id))","role":"\(group.roleName)","era":\(group.term.era),\
            "term":\(group.term.numberInEra),"commit":\(group.commit),"applied":\(group.applied)}
            """
        }
        let peers = self.core.peerStatus.map { peer in
            let address = self.redisAddress(of: peer.node).map { "\($0.host):\($0.port)" } ?? ""
            let isEncrypted = self.transport.isEncrypted(peer.node).map { "\($0)" } ?? "null"
            return "{\"id\":\(peer.node),\"redis\":\"\(address)\",\"up\":\(peer.isUp),\"encrypted\":\(isEncrypted)}"
        }
        let disk = (self.core.contentsProgress.isDiskFull ? .full : self.core.disk.fault)?.text ?? "well"
        let unserved = self.hasServed ? self.core.unservedSpaces : self.core.spaces
        let listeners = self.ports.filter { $0.audience != .clientsAndOperators }.map {
            "\"\($0.name)\":\"\($0.host):\($0.port)\""
        }
        let certificate = self.configuration.tls?.expiry.map { expiry in
            "{\"expires\":\"\(expiry.text)\",\"is_due\":\(expiry.isDue(at: Int(Clock.wall.nanoseconds / 1_000_000_000)))}"
        }
        return Array(
            """
            {"id":\(self.configuration.node),"state":"\(self.state)","disk":"\(disk)","run":\(self.identity.run),\
            "groups":[\(groups.joined(separator: ","))],"peers":[\(peers.joined(separator: ","))],\
            "spaces":[\(self.core.spaces.map { "\"\($0.name)\"" }.joined(separator: ","))],\
            "certificate":\(certificate ?? "null"),"full":\(self.core.usedMemory(with: .system) >= self.configuration.maxMemory),\
            "clock_ahead_ms":\(self.core.clockAhead.map { "\($0 / 1_000_000)" } ?? "null"),\
            "chunks":\(self.contentsJSON),\
            "unserved":[\(unserved.map { "\"\($0.name)\"" }.joined(separator: ","))],\
            "rolled_back":\(self.rollbackAdvice.map { "\"\($0)\"" } ?? "null"),\
            "listeners":{\(listeners.joined(separator: ","))}}
            """.utf8)
    }

    /// This node's, in a word.
    var state: String {
        self.core.disk.fault != nil || self.core.contentsProgress.isDiskFull
            ? "sick"
            : self.hasServed && (!self.core.reachesMajority || self.core.outage.isCutOff)
                ? "cut-off"
                : self.core.groupStatus.contains { $0.isRecovering }
                    ? "recovering"
                    : self.hasServed && self.core.isReadyForOthers ? "up" : "starting"
    }

    private func transfer(_ words: [String]) -> Result<[UInt8], AdminError> {
        let groups = [.system] + self.core.spaces.map(\.group.id)
        guard let group = groups.first(where: { self.name(of: $0) == words[1] }) else {
            return .failure(AdminError(.refused, "no group is called '\(words[1])'"))
        }
        var to: NodeID?
        if words.count == 3 {
            guard let number = UInt32(words[2]), self.nodes.nodes.contains(where: { $0.node.rawValue == number }) else {
                return .failure(AdminError(.refused, "no node has the number '\(words[2])'"))
            }
            to = NodeID(number)
            guard self.core.spaces.first(where: { $0.group.id == group })?.placement?.wants(NodeID(number)) ?? true
            else {
                return .failure(AdminError(.refused, "node \(number) keeps no copy of '\(words[1])'"))
            }
        }
        guard let from = self.core.transfer(group, to: to) else {
            return .failure(AdminError(.noQuorum, "nobody is known to lead the group '\(words[1])'"))
        }
        return .success(
            Array("{\"group\":\"\(words[1])\",\"from\":\(from),\"to\":\(to.map { "\($0)" } ?? "null")}".utf8))
    }
}

extension GroupStatus {
    /// As `kintsugi status` prints it.
    fileprivate var roleName: String {
        switch (self.strategy, self.role) {
        case (_, .learner): "learner"
        case (.consensus, .leader): "leader"
        case (.consensus, .follower): "follower"
        case (_, .preCandidate), (_, .candidate): "candidate"
        case (.inSync, .leader), (.primaryBackup, .leader): "primary"
        case (.inSync, .follower): "in-sync"
        case (.primaryBackup, .follower): "backup"
        }
    }
}
