import Formats
import NodeCore
import Replication

/// Planted bugs in which what a core hears is not what was said.
final class MessageBugs: WorldPart {
    /// What a follower without a vote says of its log, as the leader hears it.
    private func overstated(_ message: PeerMessage, at node: SimulatedNode) -> PeerMessage? {
        guard self.options.bug == .newcomerOverstates || self.options.bug == .promotesHoles,
            case .replica(var said) = message, case .appendReply(var reply) = said.body,
            let view = node.core!.inspect(said.group), view.role == .leader, !view.voters.contains(said.from)
        else { return nil }
        switch reply.outcome {
        case .readiness: return nil
        case .received(let index) where self.options.bug == .promotesHoles: reply.outcome = .matched(index)
        case _ where self.options.bug == .newcomerOverstates: reply.outcome = .matched(view.last)
        default: return nil
        }
        said.body = .appendReply(reply)
        return .replica(said)
    }

    /// A grant, as if it had been requested at the moment of its arrival.
    private func postdated(_ message: PeerMessage, at node: SimulatedNode) -> PeerMessage? {
        guard self.options.bug == .countsLeaseFromGrant, case .replica(var said) = message,
            case .lease(.grant, _) = said.body
        else { return nil }
        self.begin(node)
        said.body = .lease(.grant, stamp: node.begunAt.nanoseconds)
        return .replica(said)
    }

    /// Where those of the cluster's birth alone are counted, the others are taken to say what one of them says.
    func saidByBirth(_ message: PeerMessage, at node: SimulatedNode) -> [(PeerMessage, MemberID)] {
        guard self.options.bug == .countsByBirth, case .replica(let said) = message,
            self.world.founders.contains(said.from)
        else { return [] }
        switch said.body {
        case .preVoteReply(granted: true), .voteReply(granted: true): break
        case .appendReply(let reply):
            guard case .matched = reply.outcome else { return [] }
        default: return []
        }
        return self.present.filter { $0 !== node && !self.world.founders.contains($0.member) }.map { other in
            var copy = said
            copy.from = other.member
            return (.replica(copy), other.member)
        }
    }

    /// A copy that counts is taken to have what another one has.
    func saidForOthers(_ message: PeerMessage, at node: SimulatedNode) -> [(PeerMessage, MemberID)] {
        let groups: [GroupID]
        switch self.options.bug {
        case .shrinksInSilence, .forgetsAdmissions: groups = [.default]
        case .countsPlacedCopies: groups = PlacedLoad.groups
        default: return []
        }
        guard case .replica(let said) = message, groups.contains(said.group), case .appendReply(let reply) = said.body,
            case .matched = reply.outcome, let view = node.core!.inspect(said.group), view.role == .leader
        else { return [] }
        let recorded = node.core!.counting(in: said.group)
        let others = view.voters.filter { member in
            member != said.from && member != node.member
                && (self.options.bug != .forgetsAdmissions || !recorded.contains(member))
        }
        return others.map { member in
            var copy = said
            copy.from = member
            return (.replica(copy), member)
        }
    }

    /// Planted bugs of a node's stream into the default group.
    func forwardedAsBugged(_ message: PeerMessage, from node: SimulatedNode) -> PeerMessage {
        guard case .forward(var said) = message, said.group == .default else { return message }
        switch self.options.bug {
        case .deliversGivenUp where said.block.count > 0:
            // A block whose commands are void gets back what it had.
            let sequence = said.block.firstSequence
            if said.block.commands.allSatisfy({ $0 == 0xff }) {
                said.block.commands = node.forwarded[sequence] ?? said.block.commands
            } else {
                node.forwarded[sequence] = said.block.commands
            }
        case .keepsStreams:
            node.firstStream = node.firstStream ?? said.block.run
            said.block.run = node.firstStream!
        default: return message
        }
        return .forward(said)
    }

    /// An empty disk that votes under its old name: the shell hides from it what the others remember.
    func asBugged(_ message: PeerMessage, from member: MemberID, for node: SimulatedNode) -> PeerMessage? {
        if self.options.bug == .keepsLittleLog, case .copy(let said) = message, case .entries = said.body { return nil }
        if case .stateDigest(let said) = message {
            return self.takingTheLeadersWord(said, from: member, at: node).map { .stateDigest($0) }
        }
        if self.options.bug == .comparesNoHistories, case .history(let said) = message {
            if case .greeting = said.body { return .history(HistoryMessage(.greeting(LandmarkTable()))) }
            if case .landmarks = said.body { return nil }
        }
        if self.options.bug == .overlooksSickDisks, case .replica(let said) = message,
            case .appendReply(let reply) = said.body, case .readiness = reply.outcome
        {
            return nil
        }
        if self.options.bug == .keepsMutePrimaries, case .suspicion(let lost, _, true) = message,
            self.nodes[Int(lost.rawValue) - 1].isRunning
        {
            return nil
        }
        if self.options.bug == .missesNoStranger, case .suspicion(_, .max, _) = message { return nil }
        if let postdated = self.postdated(message, at: node) { return postdated }
        if let overstated = self.overstated(message, at: node) { return overstated }
        if self.options.bug == .keepsTails, case .replica(var said) = message, said.group == .default,
            case .appendReply(var reply) = said.body, case .rejected(let index, _, _) = reply.outcome
        {
            reply.outcome = .matched(index)
            said.body = .appendReply(reply)
            return .replica(said)
        }
        if self.options.bug == .agreesTooSoon, case .replica(var said) = message, case .append(var append) = said.body {
            append.agreed = append.commit
            said.body = .append(append)
            return .replica(said)
        }
        guard self.options.bug == .emptyDiskVotes, case .runs = message, node.member == node.lostMember
        else { return message }
        var runs = PeerRuns()
        runs.note(node.member, node.run)
        runs.isComplete = true
        return .runs(runs)
    }

    /// What the leader says of a state is what a majority has: the others' word is not heard.
    private func takingTheLeadersWord(_ said: StateDigest, from member: MemberID, at node: SimulatedNode)
        -> StateDigest?
    {
        guard self.options.bug == .takesTheLeadersWord, let core = node.core,
            let leader = core.groupStatus.first(where: { $0.id == said.group })?.leader
        else { return said }
        var said = said
        if leader == node.member.node {
            guard let own = core.ownDigest(said.group, at: said.index) else { return nil }
            said.digest = own.digest
            return said
        }
        guard leader == member.node else { return nil }
        said.standing = .confirmed
        return said
    }
}
