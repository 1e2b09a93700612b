import DequeModule
import Formats
import Replication

/// Requests of clients. Commands of one connection take effect in the order sent: a read waits until the connection's
/// earlier writes are applied, a write until its earlier reads are answered; a run of either kind goes at full speed.
/// So a read that has no answer may always be asked again. Reads between two writes go with the second
/// (`NodeCore+AttachedReads.swift`).
extension NodeCore {
    /// Starts an admitted request, or holds it behind the client's earlier ones.
    func accept(_ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, in group: Entrance) {
        let id = group.id
        if self.clients.mayStart(kind, from: client, in: id), kind != .write || self.hasTurn(command.count, in: group) {
            self.start(kind, command, from: client, in: group)
        } else {
            self.clients.hold(kind, command, from: client, for: id)
            if kind == .write { self.release(client) }
        }
    }

    /// The client is gone. What was admitted still takes effect; nobody wants the replies.
    package func closed(_ client: ClientID) {
        self.admission.remove(client)
        guard let slot = self.clients.remove(client) else { return }
        if slot.writes > 0 { self.entrance(slot.group)?.origin.forget(client) }
        self.waits.cancel(client)
    }

    private func start(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, in group: Entrance
    ) {
        self.clients.start(kind, from: client, in: group.id)
        switch kind {
        case .write:
            group.origin.append(
                command, for: client, replyBytes: group.machine.expectedReplyBytes(command), now: self.now)
        case .read:
            group.reads.append(command, for: client, now: self.now)
        case .wait:
            self.startWait(command, from: client)
        }
    }

    /// Hands a reply over, and lets what waited for it go on.
    /// - Parameter kind: nil: of a read that went with a write.
    func deliver(
        _ bytes: UnsafeRawBufferPointer, to client: ClientID, of kind: RequestKind?, index: LogIndex,
        outcome: Reply.Outcome = .answered
    ) {
        guard client != 0, let hasHeld = self.clients.finish(kind, of: client, index: index) else { return }
        self.reply(bytes, to: client, outcome)
        if hasHeld { self.release(client) }
    }

    func reply(_ bytes: UnsafeRawBufferPointer, to client: ClientID, _ outcome: Reply.Outcome) {
        let offset = self.effects.replyBytes.count
        self.effects.replyBytes.append(contentsOf: bytes)
        self.effects.replies.append(Reply(client: client, offset: offset, count: bytes.count, outcome: outcome))
    }

    func release(_ client: ClientID) {
        while let first = self.clients.firstHeld(of: client) {
            let group = self.entrance(first.group)
            var reads: [[UInt8]] = []
            if !first.mayStart {
                guard let group = group?.copy, first.kind == .read,
                    let count = self.readsToAttach(of: client, in: group)
                else {
                    return
                }
                for _ in 0..<count { reads.append(self.clients.removeFirstHeld(of: client).command) }
            } else if first.kind == .write, let group, !self.hasTurn(first.bytes, in: group) {
                return self.awaitTurn(of: client, in: group)
            }
            let request = self.clients.removeFirstHeld(of: client)
            guard let group else {
                // Dropped meanwhile.
                let outcome: Reply.Outcome = first.kind == .write ? .notWritten : .notRead
                self.reply(UnsafeRawBufferPointer(start: nil, count: 0), to: client, outcome)
                continue
            }
            request.command.withUnsafeBytes { self.start(request.kind, $0, from: client, in: group) }
            if !reads.isEmpty { group.origin.attach(reads, for: client) }
            self.effects.wantsTurn = true
        }
    }

    /// It waited for too long, and has not left this node.
    func refuseFirstHeld(of client: ClientID) {
        guard self.clients.firstHeld(of: client) != nil else { return }
        _ = self.clients.removeFirstHeld(of: client)
        self.reply(UnsafeRawBufferPointer(start: nil, count: 0), to: client, .notWritten)
    }

    /// Hands over what became of a request that the state machine did not answer.
    func deliver(_ outcome: Reply.Outcome, to client: ClientID, of kind: RequestKind?) {
        self.deliver(UnsafeRawBufferPointer(start: nil, count: 0), to: client, of: kind, index: 0, outcome: outcome)
    }

    private static let patienceForLeader = Nanoseconds.seconds(3)

    /// After this long a question to a leader is asked again. A primary's answer needs a confirmation first.
    var patienceForAnswer: Nanoseconds { .milliseconds(500) + 8 * self.roundTrip }

    /// The age of a request counts only time in which this node ran:
    ///
    /// 1. A laptop with the whole cluster and its clients on it sleeps for an hour.
    /// 2. It wakes. What was under way is an hour old, and nothing has happened to it.
    func takeOffPause() {
        let pause = self.presence.tick(now: self.now, peers: self.peers, isProven: self.identity.isProven)
        guard let late = pause else { return }
        for group in self.groups as [Entrance] + self.guests {
            group.origin.postpone(by: late)
            for at in group.reads.batches.indices {
                group.reads.batches[at].created = group.reads.batches[at].created + late
            }
            for at in group.largeWrites.indices { group.largeWrites[at].until = group.largeWrites[at].until + late }
            if let since = group.unservedSince { group.unservedSince = since + late }
        }
    }

    /// Whether the leader that the group's requests go to can be reached.
    func isWithinReach(_ leader: NodeID) -> Bool {
        leader == self.configuration.me.node || self.place(ofPeer: leader).map { self.peers[$0].isConnected } ?? false
    }

    /// Answers what has been held for too long.
    func expireRequests(of group: Entrance) {
        self.noteWaiting(at: group)
        var given: [(ClientID, Bool, reads: Int)] = []
        // Where no leader was within reach for long, there is nothing to wait for.
        let isLost = group.isOutOfReach || group.unservedSince.map { self.now - $0 >= Self.patienceForLeader } ?? false
        let limit = self.configuration.requestTimeout
        group.origin.expire(
            now: self.now, limit: limit, isLeaderLost: isLost, isOutOfReach: group.isOutOfReach,
            voids: group.id != .system
        ) { given.append(($0, $1, $2)) }
        for (client, mayTakeEffect, reads) in given {
            for _ in 0..<reads { self.deliver(.notRead, to: client, of: nil) }
            self.deliver(mayTakeEffect ? .unknown : .notWritten, to: client, of: .write)
        }
        self.expireTurns(of: group, isLeaderLost: isLost)
        func isOld(_ batch: ReadQueue.Batch) -> Bool {
            // With its index a read is as good as answered, when what stands before that is applied.
            self.now - batch.created >= (batch.index != nil ? 4 * limit : isLost ? 0 : limit)
        }
        if group.isReadPaused, let batch = group.reads.batches.first, isOld(batch) {
            group.machine.abandonRead()
            group.isReadPaused = false
        }
        while let batch = group.reads.batches.first, isOld(batch) {
            for item in batch.items[batch.next...] {
                group.reads.answered(1)
                self.deliver(.notRead, to: item.client, of: .read)
            }
            group.reads.removeFirst()
        }
        // What waits at this node, where it leads, is not lost.
        if let served = group.servedBy, served.leader != self.configuration.me.node, self.isWithinReach(served.leader),
            let question = group.origin.question(now: self.now, limit: .seconds(1))
        {
            self.effects.messages.append((served.leader, .forward(Forward(group: group.id, block: question))))
        }
        // A guest's visit loses nothing without ending.
        for at in group.reads.batches.indices where group.copy != nil {
            let batch = group.reads.batches[at]
            if batch.ticket != 0, batch.index == nil, self.now - batch.asked > self.patienceForAnswer {
                group.reads.batches[at].ticket = 0
            }
        }
    }

}
