import Replication

/// What follows from who leads: where requests go, and what the shell is told.
extension NodeCore {
    func followLeadership(of group: Group) {
        let role = group.replica.role
        let term = group.replica.term
        let leader = group.replica.leader?.node
        // A leader that is still filling holes in its log serves nobody, so no request is sent to it meanwhile.
        let served: (leader: NodeID, term: Term)? = group.replica.isRecovering ? nil : leader.map { ($0, term) }
        // The same node in a new term counts as a new leader, because it has dropped its queue in between.
        if served?.leader != group.servedBy?.leader || served?.term != group.servedBy?.term {
            group.servedBy = served
            group.isWatched = true
            if let served { group.leaders = group.leaders.suffix(Group.maxLeaders - 1) + [served] }
            // What was received under the last leader, and its refusals of writes, say nothing about the next one.
            group.received = ReceivedStreams()
            group.bound.refusedUntil = nil
            group.bound.lacksDisksUntil = nil
            group.bound.toldAt = nil
            // All requests without an outcome go to the new leader, oldest first.
            if served != nil { group.askAgain(ofNewLeader: true, now: self.now) }
        }
        if let served, self.roster.isWithinReach(served.leader) {
            group.unservedSince = nil
        } else if group.unservedSince == nil {
            group.unservedSince = self.now
        }
        // Dropping the queue loses nothing, because each origin keeps its commands and sends them to the next leader.
        if role != .leader, !group.queue.isEmpty || !group.sessionsAsked.isEmpty {
            group.queue.removeAll(keepingCapacity: true)
            group.queuedBytes = 0
            group.sessionsAsked.removeAll(keepingCapacity: true)
        }
        // The proposed checkpoint may never be committed. If the mark stayed, this node would propose none when it
        // leads again.
        if role != .leader { group.checkpoint.isProposed = false }
        if group.announced?.role != role || group.announced?.leader != leader || group.announced?.term != term {
            let before = group.announced
            group.announced = (role, term, leader)
            self.effects.events.append(.roleChanged(group.id, role, term, leader: leader))
            if before?.role == .leader, role != .leader { self.effects.events.append(.handedOver(group.id)) }
        }
    }
}
