package import Formats
package import Replication

/// Hands what comes from peers to the parts that it concerns.
extension NodeCore {
    package func receive(_ message: PeerMessage, from member: MemberID) {
        // A late message from a disk that another has since replaced under that node's number must not count.
        guard let at = self.roster.place(ofPeer: member.node), self.roster.peers[at].member == member else { return }
        // A peer of another history could replace acknowledged writes with its own.
        if self.peerWatch.histories.ignores(message, from: member) { return }
        self.roster.peers[at].lastGood = self.now
        self.peerWatch.noteAnswer(message, from: at)
        if case .history(let message) = message { return self.peerWatch.histories.receive(message, fromPeer: at) }
        if case .runs(let runs) = message { return self.proof.receiveRuns(runs, from: at) }
        if case .nodes(let register, let members, let index) = message {
            return self.follower.receiveNodes(register, system: members, index: index)
        }
        // A retired disk may send only the messages above. It must not vote or acknowledge, and a lost disk must not
        // answer.
        guard !self.proof.runMemory.runs.isRetired(member), !self.proof.identity.isLost else { return }
        switch message {
        case .history, .runs, .nodes:
            break
        case .replica(let message):
            // The sender that a message names must be the member at the other end of the connection.
            guard message.from == member, message.to == self.configuration.me else { return }
            guard let group = self.table.wake(message.group) else { return self.follower.keepEarly(message) }
            // After a start, the replica does not know which of its entries were agreed, and would let such an append
            // replace them.
            guard !self.peerWatch.histories.landmarks.forbids(message, in: group) else { return }
            group.replica.receive(message, now: self.now, into: &group.effects)
        case .guest(let message):
            self.receiveGuestMessage(message, fromPeer: at)
        case .copy(let message):
            self.receiveCopyMessage(message, from: member)
        case .forward(let forward):
            self.receiveForward(forward)
        case .forwarded(let id, let run, let asked, let through):
            // An answer for another stream, or from a former leader, says nothing about what the present leader has.
            guard let group = self.table.entrance(id), run == group.origin.run, group.servedBy?.leader == member.node,
                asked > 0
            else { return }
            group.origin.answered(asked: asked, through: through)
        case .advanceTime(let id):
            guard let group = self.table.wake(id), group.isLeader else { return }
            group.wantsTime = true
        case .copies(let id, let index, let ticket):
            guard let group = self.table.wake(id), group.isLeader else { return }
            let count = self.desk.countCopies(of: index, in: group)
            self.effects.messages.append((member.node, .copiesReply(ticket: ticket, count: UInt32(count))))
        case .copiesReply(let ticket, let count):
            self.desk.answerWait(ticket, copies: Int(count))
        case .transfer(let id, let to):
            guard let group = self.table.wake(id), group.isLeader else { return }
            _ = group.replica.transfer(to: to.rawValue == 0 ? nil : to, now: self.now, into: &group.effects)
        case .snapshot(let piece):
            self.state.receiver.receiveSnapshot(piece, from: member)
        case .snapshotReply(let reply):
            self.state.sender.receiveSnapshotReply(reply, from: member)
        case .snapshotBlocksWanted(let id, let index, let offset):
            self.state.sender.receiveSnapshotBlocksWanted(id, index: index, offset: offset, from: member)
        case .snapshotBlocks(let id, let index, let offset, let bytes):
            self.state.healer.receiveSnapshotBlocks(id, index: index, offset: offset, bytes: bytes, from: member)
        case .snapshotWanted(let id, let atLeast):
            self.state.sender.receiveSnapshotWanted(id, atLeast: atLeast, from: member)
        case .checkpointWanted(let id):
            self.state.checkpoints.receiveCheckpointWanted(id)
        case .writesRefused(let id, let term, let obstacle):
            self.disks.receiveWritesRefused(id, term: term, obstacle, from: member)
        case .suspicion(let node, let run, let isLost):
            self.peerWatch.receiveSuspicion(of: node, run: run, isLost: isLost, from: at)
        case .contradiction(let id, let term):
            // A contradiction of an earlier term may be over, and must not cost this node its disk.
            guard let group = self.table.wake(id), group.replica.term == term else { return }
            if group.isLeader {
                self.proof.judgeContradiction(in: group, with: member)
            } else if group.replica.leader == member {
                self.effects.events.append(.diverged(id, group.replica.commitIndex, member.node))
                self.proof.loseDisk(seenBy: member.node, self.proof.runMemory.runs)
            }
        case .quarantine(let transfer):
            self.tails.receiveTail(transfer, from: member.node)
        case .logReport(let report):
            self.proof.receive(report, fromPeer: at)
        case .stateDigest(let said):
            self.state.judge.receiveStateDigest(said, from: member)
        case .question(let number):
            self.bulk.noteQuestion(number, from: member.node)
            self.effects.messages.append((member.node, .answer(number, self.peerWatch.beat(to: member.node))))
        case .answer, .reportWanted, .report, .clients:
            break
        }
    }

    private func receiveForward(_ forward: Forward) {
        // A node that does not lead drops the block without a reply. The origin learns of the leader by itself, and
        // sends again.
        guard let group = self.table.wake(forward.group), group.isLeader, !group.replica.isRecovering else { return }
        let block = forward.block
        // A block without commands asks how much of the stream has arrived or, with the sequence 0, for a session.
        if block.count == 0 {
            if block.firstSequence > 0 {
                let through = group.received.through(block.origin, block.run)
                self.effects.messages.append(
                    (
                        block.origin,
                        .forwarded(group: group.id, run: block.run, asked: block.firstSequence, through: through)
                    ))
                // The list is bounded. A request that is dropped is made again.
            } else if group.sessionsAsked.count < 64 {
                group.sessionsAsked.append((block.origin, block.run))
            }
            return
        }
        let hasRoom = group.queuedBytes < self.configuration.maxOutstandingBytes
        guard group.received.admits(block, hasRoom: hasRoom) else { return }
        group.queue.append(block)
        group.queuedBytes += block.commands.count
    }

    private func receiveCopyMessage(_ message: CopyMessage, from member: MemberID) {
        guard let group = self.table.wake(message.group) else { return }
        let fetcher = self.state.fetcher
        let lender = self.state.lender
        switch message.body {
        case .progress(let progress): lender.receive(progress, from: member, in: group)
        case .entriesWanted(let index, let hash):
            lender.receiveEntriesWanted(after: index, hash: hash, from: member, in: group)
        case .ended: lender.forget(copyBy: member, in: group)
        case .holds(let index): fetcher.receiveHolds(index, from: member, in: group)
        case .entries(let term, let index, let areAll, let entries):
            fetcher.receive(entries, after: index, areAll: areAll, in: term, from: member, for: group)
        case .entriesGone(let index): fetcher.receiveEntriesGone(after: index, from: member, in: group)
        }
    }

    func receiveGuestMessage(_ message: GuestMessage, fromPeer at: Int) {
        let id = message.group
        let member = self.roster.peers[at].member
        switch message.body {
        case .seek, .leads, .visit, .bytes, .end: self.visits.receive(message.body, of: id, from: member)
        case .ready(let version):
            self.table.entrance(id)?.drained[member.node] = version
            self.control.changer.acceptCopy(of: id, at: member.node, madeOf: version)
        case .standing(let term, let end): self.control.appointer.hear(Standing(member, term: term, end: end), of: id)
        case .isFull(let isFull): self.roster.peers[at].isFull = isFull
        case .memory(let ceiling, let unpinned):
            self.memory.receiveMemoryLevel(ceiling: ceiling, unpinned: unpinned, fromPeer: at)
        case .disk(let level): self.roster.peers[at].disk = level
        case .offer(let offer): self.health.clients.hear(offer, fromPeer: at)
        case .sighting(let sighting): self.health.address.hear(sighting, fromPeer: at)
        case .hints(let hints): self.memory.receive(hints: hints, of: id)
        case .askContents(let ticket, let catalog):
            self.contents.receiveContentsQuestion(ticket, catalog: catalog, from: member.node)
        case .hasContents(let ticket): self.contents.receiveContentsAnswer(ticket, from: member.node)
        }
    }

    /// The data connection to a node is up. The peer may be any incarnation of a known node that has the cluster's key.
    /// Its messages count only in the groups whose logs name it as a member.
    ///
    /// - Parameter version: the highest version that the peer's program knows.
    package func peerConnected(_ member: MemberID, history: RunHistory, version: UInt16 = WireCodec.highestVersion) {
        guard let at = self.roster.peers.firstIndex(where: { $0.member.node == member.node }) else { return }
        let isSame = self.peerWatch.noteConnection(of: member, at: at, history: history, version: version)
        self.peerWatch.histories.greet(at, in: history.last)
        self.table.tellNodes(to: member.node)
        self.proof.meet(at, with: history)
        self.bulk.reconnected(member.node)
        for group in self.table.wakeAll() {
            if !isSame {
                // A restarted peer may have come back with less than its earlier run acknowledged.
                group.replica.restarted(member)
                self.state.lender.forget(copyBy: member, in: group)
            }
            group.replica.connected(member, now: self.now, into: &group.effects)
            self.state.sender.resumeSending(group, to: member)
            // Whatever was on the old connection is lost, so all unanswered requests go out again at once.
            if group.servedBy?.leader == member.node { group.askAgain(ofNewLeader: false, now: self.now) }
            // A new run of the peer may no longer have the states whose digests an earlier run reported.
            if !isSame { group.digests.forget(member.node) }
        }
        self.visits.endVisits(with: member.node)
        self.memory.resetMemory(ofPeer: at)
        self.roster.peers[at].disk = nil
        self.disks.tellDiskLevel(to: self.roster.peers[at])
        self.state.judge.tellDigests(to: member.node)
        self.peerWatch.greet(at, isSame: isSame)
    }

    package func peerDisconnected(_ node: NodeID) {
        guard let at = self.roster.place(ofPeer: node) else { return }
        self.roster.peers[at].isConnected = false
        self.roster.peers[at].awaited.disconnected(now: self.now)
        self.visits.endVisits(with: node)
        for group in self.table.wakeAll() { group.replica.disconnected(node, now: self.now, into: &group.effects) }
    }
}
