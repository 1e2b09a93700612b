import DequeModule
import Formats
package import Replication

/// A client's connection, as far as the order of its requests goes.
struct Client {
    /// Where its requests under way go. Those for another group wait for their answers, so replies and effects keep their
    /// order.
    var group = GroupID.default
    /// In the stream and not yet applied.
    var writes = 0
    /// In the read queue and not yet answered.
    var reads = 0
    var isWaiting = false
    /// Entry of its last write in `group`, for WAIT.
    var lastWriteIndex: LogIndex = 0
    /// Waits for its earlier requests of the other kind.
    var held = HeldRequests()

    /// Whether a request of this kind may start beside those under way.
    func admits(_ kind: RequestKind, in group: GroupID) -> Bool {
        guard group == self.group || (self.writes == 0 && self.reads == 0 && !self.isWaiting) else { return false }
        return switch kind {
        case .read: !self.isWaiting && self.writes == 0
        case .write: !self.isWaiting && self.reads == 0
        case .wait: !self.isWaiting && self.writes == 0 && self.reads == 0
        }
    }
}

/// Requests of one client that may not go on yet. Oldest first.
struct HeldRequests {
    private var bytes: [UInt8] = []
    private var start = 0
    private var requests: Deque<(kind: RequestKind, group: GroupID, count: Int)> = []
    private var writes = 0

    var isEmpty: Bool { self.requests.isEmpty }
    var first: (kind: RequestKind, group: GroupID)? { self.requests.first.map { ($0.kind, $0.group) } }
    var firstBytes: Int? { self.requests.first?.count }
    var count: Int { self.requests.count }
    var byteCount: Int { self.bytes.count - self.start }

    mutating func append(_ kind: RequestKind, _ command: UnsafeRawBufferPointer, for group: GroupID) {
        self.bytes.append(contentsOf: command)
        self.requests.append((kind, group, command.count))
        if kind == .write { self.writes += 1 }
    }

    /// How many reads stand before the first write, where nothing else does; nil where no write has come yet, or one of the
    /// reads is not quick.
    func readsBeforeWrite(in group: GroupID, _ isQuick: (UnsafeRawBufferPointer) -> Bool) -> Int? {
        guard self.writes > 0, let at = self.requests.firstIndex(where: { $0.kind != .read || $0.group != group }),
            self.requests[at].kind == .write, self.requests[at].group == group
        else { return nil }
        var offset = self.start
        let areQuick = self.bytes.withUnsafeBytes { bytes in
            self.requests.prefix(at).allSatisfy { request in
                defer { offset += request.count }
                return isQuick(UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + request.count]))
            }
        }
        return areQuick ? at : nil
    }

    mutating func removeFirst() -> (kind: RequestKind, command: [UInt8])? {
        guard let request = self.requests.popFirst() else { return nil }
        if request.kind == .write { self.writes -= 1 }
        let command = Array(self.bytes[self.start..<self.start + request.count])
        self.start += request.count
        if self.requests.isEmpty {
            self.bytes.removeAll(keepingCapacity: self.bytes.capacity <= 1 << 16)
            self.start = 0
        } else if self.start > 1 << 16, self.start * 2 > self.bytes.count {
            self.bytes.removeSubrange(..<self.start)
            self.start = 0
        }
        return (request.kind, command)
    }
}

/// Requests of clients. Commands of one connection take effect in the order sent: a read waits until the connection's
/// earlier writes are applied, a write until its earlier reads are answered; a run of either kind goes at full speed.
/// So a read that has no answer may always be asked again. Reads between two writes go with the second
/// (`NodeCore+AttachedReads.swift`).
extension NodeCore {
    /// Takes one command in canonical form. Its reply comes in `effects.replies`, for each client in the order of
    /// submission. O(bytes).
    package func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from client: ClientID, to id: GroupID = .default
    ) throws(Refusal) {
        guard let group = self.entrance(id) else { throw .unknownGroup }
        if group.copy?.divergence?.isStuck ?? false { throw .diverged }
        switch kind {
        case .write:
            guard !self.lacksDisks(group) || group.machine.freesDisk(command) else { throw .disksFull }
            guard !self.refusesWrites(group) else { throw .logFull }
            guard !self.lacksCopies(group) else { throw .tooFewCopies }
            guard group.origin.outstandingCommands + self.held.count < self.configuration.maxOutstandingCommands,
                group.origin.outstandingBytes + self.held.bytes < self.configuration.maxOutstandingBytes
            else { throw .busy }
            guard command.count <= self.configuration.maxCommandBytes else { throw .tooLarge }
            let growth = try group.machine.growth(by: command)
            if growth > 0, !self.hasRoom(for: growth, in: group) { throw .outOfMemory }
        case .read, .wait:
            guard group.reads.count + self.held.count < self.configuration.maxWaitingReads,
                group.reads.byteCount + self.held.bytes < self.configuration.maxOutstandingBytes
            else { throw .busy }
        }
        let slot = self.clients[client, default: Client()]
        if slot.held.isEmpty, slot.admits(kind, in: id), kind != .write || self.hasTurn(command.count, in: group) {
            self.start(kind, command, from: client, in: group)
        } else {
            self.clients[client, default: Client()].held.append(kind, command, for: id)
            self.held.count += 1
            self.held.bytes += command.count
            if kind == .write { self.release(client) }
        }
    }

    /// The client is gone. What it sent still takes effect; nobody wants the replies.
    package func closed(_ client: ClientID) {
        guard let slot = self.clients.removeValue(forKey: client) else { return }
        self.held.count -= slot.held.count
        self.held.bytes -= slot.held.byteCount
        if slot.writes > 0 { self.entrance(slot.group)?.origin.forget(client) }
        self.waits.removeAll { $0.client == client }
    }

    private func start(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, in group: Entrance
    ) {
        if self.clients[client, default: Client()].group != group.id {
            self.clients[client, default: Client()].group = group.id
            self.clients[client, default: Client()].lastWriteIndex = 0
        }
        switch kind {
        case .write:
            self.clients[client, default: Client()].writes += 1
            group.origin.append(
                command, for: client, replyBytes: group.machine.expectedReplyBytes(command), now: self.now)
        case .read:
            self.clients[client, default: Client()].reads += 1
            group.reads.append(command, for: client, now: self.now)
        case .wait:
            self.clients[client, default: Client()].isWaiting = true
            self.startWait(command, from: client)
        }
    }

    /// Hands a reply over, and lets what waited for it go on.
    /// - Parameter kind: nil: of a read that went with a write.
    func deliver(
        _ bytes: UnsafeRawBufferPointer, to client: ClientID, of kind: RequestKind?, index: LogIndex,
        outcome: Reply.Outcome = .answered
    ) {
        guard client != 0, let at = self.clients.index(forKey: client) else { return }
        self.reply(bytes, to: client, outcome)
        switch kind {
        case .write:
            self.clients.values[at].writes -= 1
            if index > 0 { self.clients.values[at].lastWriteIndex = index }
        case .read:
            self.clients.values[at].reads -= 1
        case .wait:
            self.clients.values[at].isWaiting = false
        case nil:
            break
        }
        if !self.clients.values[at].held.isEmpty { self.release(client) }
    }

    func reply(_ bytes: UnsafeRawBufferPointer, to client: ClientID, _ outcome: Reply.Outcome) {
        let offset = self.effects.replyBytes.count
        self.effects.replyBytes.append(contentsOf: bytes)
        self.effects.replies.append(Reply(client: client, offset: offset, count: bytes.count, outcome: outcome))
    }

    func release(_ client: ClientID) {
        while let at = self.clients.index(forKey: client), let first = self.clients.values[at].held.first {
            let group = self.entrance(first.group)
            var reads: [[UInt8]] = []
            if !self.clients.values[at].admits(first.kind, in: first.group) {
                guard let group = group?.copy, first.kind == .read, let count = self.readsToAttach(at, in: group) else {
                    return
                }
                for _ in 0..<count { reads.append(self.removeFirstHeld(at).command) }
            } else if first.kind == .write, let group, let bytes = self.clients.values[at].held.firstBytes,
                !self.hasTurn(bytes, in: group)
            {
                return self.awaitTurn(of: client, in: group)
            }
            let request = self.removeFirstHeld(at)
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
        guard let at = self.clients.index(forKey: client), !self.clients.values[at].held.isEmpty else { return }
        _ = self.removeFirstHeld(at)
        self.reply(UnsafeRawBufferPointer(start: nil, count: 0), to: client, .notWritten)
    }

    private func removeFirstHeld(_ at: Dictionary<ClientID, Client>.Index) -> (kind: RequestKind, command: [UInt8]) {
        let request = self.clients.values[at].held.removeFirst()!
        self.held.count -= 1
        self.held.bytes -= request.command.count
        return request
    }

    /// Hands over what became of a request that the state machine did not answer.
    func deliver(_ outcome: Reply.Outcome, to client: ClientID, of kind: RequestKind?) {
        self.deliver(UnsafeRawBufferPointer(start: nil, count: 0), to: client, of: kind, index: 0, outcome: outcome)
    }

    private static let patienceForLeader = Nanoseconds.seconds(3)

    /// After this long a question to a leader is asked again. A primary's answer needs a confirmation first.
    var patienceForAnswer: Nanoseconds { .milliseconds(500) + 8 * self.roundTrip }

    /// Between two ticks; longer than that this node stood still.
    static let longestTurn = Nanoseconds.milliseconds(500)

    /// The age of a request counts only time in which this node ran:
    ///
    /// 1. A laptop with the whole cluster and its clients on it sleeps for an hour.
    /// 2. It wakes. What was under way is an hour old, and nothing has happened to it.
    func takeOffPause() {
        let late = self.now - self.tickedAt
        self.tickedAt = self.now
        self.noteTouch(after: late)
        guard late > Self.longestTurn else { return }
        self.awakeSince = self.now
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
