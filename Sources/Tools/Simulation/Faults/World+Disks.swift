import Formats
import NodeCore
import Replication

/// An earlier state of a node's disk.
struct DiskImage {
    let disk: SimulatedDisk
    let member: MemberID
    /// Of the last run that wrote to it, and of the last that began to.
    let run: Run
    let begunRun: Run
    /// What its journal may hold.
    let expected: [DurableState]
}

/// Disks that are lost: emptied while the node is down, or replaced by an older copy of themselves; and what the shell
/// does about it. Nothing is typed: a node whose disk is lost begins anew by itself.
///
/// Bounds: those of `World+DamageBound`; and an older copy is put back only where every other disk knows of a later run
/// (docs/fault-model.md).
extension World {
    // MARK: Faults

    func injectWipe(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        if self.isMinorityDamaged(with: node) { self.wipe(node, &draw) }
    }

    func wipe(_ node: SimulatedNode, _ draw: inout Random) {
        self.takeDown(node, &draw)
        self.note(.wiped, node)
        node.disk = SimulatedDisk()
        node.notedIncidents.removeAll()
        self.forgetRot(of: node)
        node.member = node.founder
        node.expected = [DurableState()]
        node.lostMember = node.member
        if self.options.bug == .emptyDiskVotes {
            self.write(self.founding(node, after: node.lastRun), node)
        } else {
            node.lastRun = 0
        }
        node.begunRun = node.lastRun
        self.startLater(node, &draw)
    }

    /// Puts an earlier image back; makes one where there is none.
    func injectOldCopy(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        if let image = node.image {
            guard self.isMinorityDamaged(with: node),
                self.isKnownToBeOld(image, to: self.present.filter { $0 !== node })
            else {
                return
            }
            self.takeDown(node, &draw)
            self.putBack(image, at: node)
        } else {
            guard self.mayBeCopied(node) else { return }
            self.takeDown(node, &draw)
            node.image = self.image(of: node)
        }
        self.startLater(node, &draw)
    }

    func mayBeCopied(_ node: SimulatedNode) -> Bool {
        !node.isDamaged && !self.hasRot(node) && !self.hasRottenFile(node) && !self.isWrong(node) && node.lastRun > 0
    }

    /// Of a node that is down.
    func image(of node: SimulatedNode) -> DiskImage {
        DiskImage(
            disk: node.disk.copy(), member: node.member, run: node.lastRun, begunRun: node.begunRun,
            expected: node.expected)
    }

    func putBack(_ image: DiskImage, at node: SimulatedNode) {
        self.note(.oldCopy, node, image.run)
        node.disk = image.disk
        node.notedIncidents.removeAll()
        self.forgetRot(of: node)
        node.member = image.member
        node.lastRun = image.run
        node.begunRun = image.begunRun
        node.expected = image.expected
        node.lostMember = node.member
        node.image = nil
    }

    func takeDown(_ node: SimulatedNode, _ draw: inout Random) {
        if draw.chance(1, in: 2) { self.kill(node, &draw) } else { self.losePower(node, &draw) }
    }

    func startLater(_ node: SimulatedNode, _ draw: inout Random) {
        let pause = draw.chance(1, in: 3) ? draw.below(15_000_000) : draw.below(1_000_000_000)
        self.after(pause, .start(node.index, life: node.life))
    }

    func isKnownToBeOld(_ image: DiskImage, to others: [SimulatedNode]) -> Bool {
        others.allSatisfy { other in
            // Either copy may rot.
            Self.peerRunsFiles.allSatisfy { name in
                guard let file = other.disk.durableFile(name),
                    let known = (try? PeerRuns(file: file.bytes))?[image.member]
                else { return false }
                return known.isRetired || (known.marks.last?.run ?? 0) > image.run
            }
        }
    }

    /// Every group's voters are the nodes as they are, one each, nobody waits to become one, and the ledger says so.
    var hasAllVoters: Bool {
        let members = self.voting.map(\.member)
        return self.present.allSatisfy { $0.core?.lostDisksOpen == 0 }
            && self.firstGroupsOfAll.allSatisfy { group in
                self.present.allSatisfy { $0.core.map { self.counts(members, in: group, by: $0) } ?? false }
            }
    }

    /// Whether these count in a group and no others do, but for who may not leave, as fewer copies than are needed would stay.
    func counts(_ members: [MemberID], in group: GroupID, by core: NodeCore) -> Bool {
        guard let voters = core.inspect(group)?.voters.sorted() else { return false }
        return voters == members
            || members.allSatisfy(voters.contains) && voters.count <= core.table.copies(of: group)?.needed ?? 0
    }

    // MARK: The planted bug

    /// An empty disk that votes under its old name: the shell hides from it what the others remember.
    func asBugged(_ message: PeerMessage, from member: MemberID, for node: SimulatedNode) -> PeerMessage? {
        if case .stateDigest(let said) = message {
            return self.takingTheLeadersWord(said, from: member, at: node).map { .stateDigest($0) }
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
}
