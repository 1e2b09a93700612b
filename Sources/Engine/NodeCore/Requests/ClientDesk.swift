import Catalog
import DequeModule
import Formats
package import Replication

/// Takes clients' requests, and delivers their replies.
///
/// The commands of one connection take effect in the order sent. A read waits until the connection's earlier writes are
/// applied, and a write until its earlier reads are answered. So an unanswered read can always be repeated without
/// seeing a later write of its client. Requests of the same kind do not wait for each other, and reads between two
/// writes travel with the second (`NodeCore+AttachedReads.swift`).
package final class ClientDesk: CorePart {
    private let book: IncidentBook
    private let proof: DiskProof
    package let service: ServiceWatch
    package let holds: WriteHolds
    var admission: AdmissionQueue
    private(set) var clients = ClientRequests()
    private var waits = Waits()
    /// How often each cache's log may have lost entries that this node's clients have seen.
    package private(set) var rollbacks: [GroupID: Int] = [:]

    init(_ table: GroupTable, book: IncidentBook, proof: DiskProof, service: ServiceWatch) {
        self.book = book
        self.proof = proof
        self.service = service
        self.holds = WriteHolds(table)
        self.admission = AdmissionQueue(maxBytes: table.configuration.maxQueuedBytes)
        super.init(table)
    }

    /// Starts an admitted request, or holds it behind the client's earlier ones.
    func accept(_ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, in group: Entrance) {
        let id = group.id
        if kind != .write || self.hasTurn(command.count, in: group),
            self.clients.startIfFree(kind, from: client, in: id)
        {
            self.start(kind, command, from: client, in: group)
        } else {
            self.clients.hold(kind, command, from: client, for: id)
            if kind == .write { self.release(client) }
        }
    }

    /// Makes waiting commands forget the log indexes that they refer to, after a rollback. This must happen before any
    /// of them can enter the new log, which uses the lost indexes again:
    ///
    /// 1. A client watches a key at index 140. The next primary's log ends at 100.
    /// 2. Another client writes the key at 102. By its index, that write came before the watch.
    func noteRollback(at group: Entrance) {
        guard let state = group.machine as? any HostedState else { return }
        self.rollbacks[group.id, default: 0] += 1
        group.origin.amend { state.forgetIndexes(in: $0) }
        self.clients.amendHeld(for: group.id) { state.forgetIndexes(in: $0) }
        self.admission.amend(for: group.id) { state.forgetIndexes(in: $0) }
    }

    /// Forgets a client that has disconnected. Its writes that have started still take effect, but their replies are
    /// dropped.
    package func closed(_ client: ClientID) {
        self.admission.remove(client)
        guard let slot = self.clients.remove(client) else { return }
        if slot.writes > 0 { self.table.entrance(slot.group)?.origin.forget(client) }
        self.waits.cancel(client)
    }

    private func start(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, in group: Entrance
    ) {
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

    /// Hands a reply over, and starts the client's requests that waited for it.
    ///
    /// - Parameter kind: nil for a read that was attached to a write.
    func deliver(
        _ bytes: UnsafeRawBufferPointer, to client: ClientID, of kind: RequestKind?, index: LogIndex,
        outcome: Reply.Outcome = .answered
    ) {
        // Client 0 is the node itself, or a client that no longer waits. A client that has disconnected gets no reply
        // either.
        guard client != 0, let hasHeld = self.clients.finish(kind, of: client, index: index) else { return }
        self.reply(bytes, to: client, outcome)
        if hasHeld { self.release(client) }
    }

    func reply(_ bytes: UnsafeRawBufferPointer, to client: ClientID, _ outcome: Reply.Outcome) {
        let offset = self.effects.replyBytes.count
        self.effects.replyBytes.append(contentsOf: bytes)
        self.effects.replies.append(Reply(client: client, offset: offset, count: bytes.count, outcome: outcome))
    }

    private func release(_ client: ClientID) {
        while let first = self.clients.firstHeld(of: client) {
            let group = self.table.entrance(first.group)
            var reads: [[UInt8]] = []
            if !first.mayStart {
                // A read that waits for earlier writes may travel with the next write instead. Anything else keeps
                // waiting.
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
                // The space was dropped while the request was held.
                let outcome: Reply.Outcome = first.kind == .write ? .notWritten : .notRead
                self.reply(UnsafeRawBufferPointer(start: nil, count: 0), to: client, outcome)
                continue
            }
            self.clients.start(request.kind, from: client, in: group.id)
            request.command.withUnsafeBytes { self.start(request.kind, $0, from: client, in: group) }
            if !reads.isEmpty { group.origin.attach(reads, for: client) }
            self.effects.wantsTurn = true
        }
    }

    /// Refuses a held write that has waited too long. It never left this node, so it is certain not to take effect.
    private func refuseFirstHeld(of client: ClientID) {
        guard let first = self.clients.firstHeld(of: client) else { return }
        self.service.failed(client, in: first.group)
        _ = self.clients.removeFirstHeld(of: client)
        self.reply(UnsafeRawBufferPointer(start: nil, count: 0), to: client, .notWritten)
    }

    /// Hands over what became of a request that the state machine did not answer.
    func deliver(_ outcome: Reply.Outcome, to client: ClientID, of kind: RequestKind?) {
        // A guest refuses every read of pages, to send the session on to a copy. That is no failure of the service.
        if kind != .wait, let group = self.clients[client]?.group,
            kind == .write || self.table.guests[group]?.paged == nil
        {
            self.service.failed(client, in: group)
        }
        self.deliver(UnsafeRawBufferPointer(start: nil, count: 0), to: client, of: kind, index: 0, outcome: outcome)
    }

    private static let patienceForLeader = Nanoseconds.seconds(3)

    /// Takes a pause of this node off the age of its requests. Otherwise they would all time out at once:
    ///
    /// 1. A laptop with the whole cluster and its clients on it sleeps for an hour.
    /// 2. It wakes. What was under way is an hour old, and nothing has happened to it.
    func takeOffPause() {
        let pause = self.roster.presence.tick(
            now: self.now, peers: self.roster.peers, isProven: self.proof.identity.isProven)
        guard let late = pause else { return }
        self.book.clock.woke(at: self.now)
        if self.book.hasServed { self.book.notice(self.book.own(.stalled, window: late)) }
        for group in self.table.groups as [Entrance] + self.table.guests {
            group.origin.postpone(by: late, now: self.now)
            for batch in group.reads.batches { batch.created = min(self.now, batch.created + late) }
            for at in group.largeWrites.indices { group.largeWrites[at].until = group.largeWrites[at].until + late }
            if let since = group.unservedSince { group.unservedSince = since + late }
        }
    }

    /// Answers what has been held for too long.
    func expireRequests(of group: Entrance) {
        self.measure(at: group)
        var given: [(ClientID, Bool, reads: Int)] = []
        // If no leader has been within reach for long, requests fail without waiting for their timeout.
        let hasLongLackedLeader = group.unservedSince.map { self.now - $0 >= Self.patienceForLeader } ?? false
        let isLost = group.isOutOfReach || hasLongLackedLeader
        let limit = self.configuration.requestTimeout
        group.origin.expire(
            now: self.now, limit: limit, isLeaderLost: isLost, isOutOfReach: group.isOutOfReach,
            voids: group.id != .system
        ) { given.append(($0, $1, $2)) }
        for (client, mayTakeEffect, reads) in given {
            // The attached reads came before the write, and replies go out in the order of the requests.
            for _ in 0..<reads { self.deliver(.notRead, to: client, of: nil) }
            self.deliver(mayTakeEffect ? .unknown : .notWritten, to: client, of: .write)
        }
        self.expireTurns(of: group, isLeaderLost: isLost)
        func isOld(_ batch: ReadQueue.Batch) -> Bool {
            // A read that has its index only waits for the log to be applied that far, so it gets more time.
            if batch.index != nil { return self.now - batch.created >= 4 * limit }
            return isLost || self.now - batch.created >= limit
        }
        if group.isReadPaused, let batch = group.reads.batches.first, isOld(batch) {
            group.machine.abandonRead()
            group.isReadPaused = false
        }
        while let batch = group.reads.batches.first, isOld(batch) { self.refuseOldestReads(at: group) }
        // Ask a remote leader how much of the stream has arrived. Commands in this node's own queue cannot be lost.
        if let served = group.servedBy, served.leader != self.configuration.me.node,
            self.roster.isWithinReach(served.leader),
            let question = group.origin.question(now: self.now, limit: .seconds(1))
        {
            self.effects.messages.append((served.leader, .forward(Forward(group: group.id, block: question))))
        }
        // Ask again for read indexes that are overdue. A guest need not: its visit loses no message without ending.
        for batch in group.reads.batches where group.copy != nil {
            if batch.ticket != 0, batch.index == nil, self.now - batch.asked > self.roster.patienceForAnswer {
                batch.ticket = 0
            }
        }
    }

    func give(_ notice: [UInt8], of group: GroupID, for client: ClientID) {
        notice.withUnsafeBytes { self.reply($0, to: client, .notice(group)) }
    }

    /// Answers all requests under way, because the space has been dropped.
    func abandonRequests(at group: Entrance) {
        group.origin.abandon { client, mayTakeEffect, reads in
            for _ in 0..<reads { self.deliver(.notRead, to: client, of: nil) }
            self.deliver(mayTakeEffect ? .unknown : .notWritten, to: client, of: .write)
        }
        for waiting in group.largeWrites { self.release(waiting.client) }
        while !group.reads.batches.isEmpty { self.refuseOldestReads(at: group) }
        for wait in self.waits.all where wait.group == group.id {
            self.deliver(.copies(wait.best), to: wait.client, of: .wait)
        }
        self.waits.removeAll(in: group.id)
    }

    func measure(at entrance: Entrance) {
        let queued =
            self.admission.isEmpty
            ? nil : self.admission.first(in: AdmissionQueue.Lane(group: entrance.id, kind: .write))
        self.service.look(
            at: entrance,
            queued: queued.map { Instant(nanoseconds: $0.deadline.nanoseconds - self.configuration.requestTimeout) })
    }

    /// Refuses a guest's reads of a paged state. An answer would tell the reader that its own pages are current.
    func refuseReads(ofPagesAt guest: Guest) {
        while !guest.reads.batches.isEmpty { self.refuseOldestReads(at: guest) }
    }

    /// Refuses the oldest batch of reads. The batch leaves the queue first, because a reply can let another read in.
    private func refuseOldestReads(at group: Entrance) {
        for client in group.reads.abandonFirst() { self.deliver(.notRead, to: client, of: .read) }
    }

    /// How many of the client's held reads may be attached to the write behind them, or nil if none may now.
    private func readsToAttach(of id: ClientID, in group: Group) -> Int? {
        // Earlier reads that are still unanswered would be overtaken. A copy that is leaving hands its requests to a
        // guest, which cannot answer attached reads.
        guard let client = self.clients[id], client.group == group.id, client.reads == 0, !client.isWaiting,
            !group.isLeaving
        else { return nil }
        return client.held.readsBeforeWrite(in: group.id) { group.machine.isQuick($0) }
    }

    /// Refuses the reads that were attached to a write whose effect arrived in a snapshot. The state that they were to
    /// see is gone, and the present one would show the client its own later writes.
    func refuseReads(before sequence: UInt64, in group: Entrance) {
        guard let (client, commands) = group.origin.takeReads(before: sequence) else { return }
        self.effects.marks.reach(.readsOvertakenBySnapshot)
        for _ in commands { self.deliver(.notRead, to: client, of: nil) }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.clients.areHeldCounted, "the held requests are miscounted")
        for group in self.table.groups {
            try require(group.origin.outstandingBytes >= 0 && group.reads.count >= 0, "more was answered than asked")
            try require(!group.origin.isEmpty || group.origin.outstandingBytes == 0, "an empty stream holds bytes")
        }
    }
}

/// Large writes of this node's clients take turns, so that a small one waits for a few megabytes, not for all of them:
///
/// 1. Four clients set a value of 13 MB each.
/// 2. All four go into the stream and the log at once. What comes after them, be it of a few bytes, waits until 52 MB are on the
///    disks of a majority.
///
/// A write that must wait is held with its client's requests, and so is everything that the client sent after it.
extension ClientDesk {
    /// Writes of 1 MiB or more may have this many bytes in flight, but a single one may be larger. Further ones wait
    /// their turn, and smaller writes overtake them.
    private static let maxLargeBytes = 4 << 20

    /// Whether a write may go into the stream beside the large ones there.
    private func hasTurn(_ bytes: Int, in group: Entrance) -> Bool {
        guard bytes >= OriginStream.maxBlockBytes else { return true }
        let others = group.origin.largeBytes
        // A write that is larger than the limit goes alone, or it would never have its turn.
        return others == 0 || others + bytes <= Self.maxLargeBytes
    }

    /// Puts a client in line whose first held request is a large write. It gets the timeout that it would have had in
    /// the stream.
    private func awaitTurn(of client: ClientID, in group: Entrance) {
        guard !group.largeWrites.contains(where: { $0.client == client }) else { return }
        let until = self.now + self.configuration.requestTimeout
        let bytes = group.origin.outstandingBytes + self.clients.held.bytes
        group.largeWrites.append((client, until + UInt64(bytes) * OriginStream.allowancePerByte))
    }

    /// Starts the large writes whose turn has come. Call it after anything that may have finished one.
    func giveTurns(in group: Entrance) {
        while let first = group.largeWrites.first {
            if let bytes = self.clients[first.client]?.held.firstBytes, !self.hasTurn(bytes, in: group) { return }
            group.largeWrites.removeFirst()
            self.release(first.client)
        }
    }

    private func expireTurns(of group: Entrance, isLeaderLost: Bool) {
        while let first = group.largeWrites.first, isLeaderLost || self.now >= first.until {
            // Replies must go out in the order of the requests, so the refusal waits for the client's earlier ones.
            if let client = self.clients[first.client], client.writes > 0 || client.reads > 0 { return }
            group.largeWrites.removeFirst()
            self.refuseFirstHeld(of: first.client)
            self.release(first.client)
        }
    }
}

extension ClientDesk {
    private func startWait(_ request: UnsafeRawBufferPointer, from client: ClientID) {
        var cursor = ByteCursor(request)
        guard let replicas = cursor.u64(), let milliseconds = cursor.u64() else {
            fatalError("a WAIT of \(request.count) bytes")
        }
        // A hundred years stand for no limit.
        let limit = milliseconds == 0 ? .seconds(3_153_600_000) : min(milliseconds, 3_153_600_000_000) * 1_000_000
        self.waits.add(
            Wait(
                client: client, group: self.clients[client]?.group ?? .default,
                replicas: Int(truncatingIfNeeded: replicas), deadline: self.now + limit,
                index: self.clients[client]?.written.lastIndex ?? 0, ticket: 0, asked: Instant(nanoseconds: 0)))
        self.effects.wantsTurn = true
    }

    /// How many voters hold the entry durably, as far as this leader knows. It also hastens the entry's replication,
    /// because a client is waiting for it.
    func countCopies(of index: LogIndex, in group: Group) -> Int {
        if group.replica.hasten(nil, through: index) { self.effects.wantsTurn = true }
        var count = 0
        for member in group.replica.membership.voters where group.replica.matchIndex(of: member) >= index { count += 1 }
        return count
    }

    func answerWait(_ ticket: UInt64, copies: Int) {
        if self.waits.answer(ticket, copies: copies) { self.finishWaits() }
    }

    /// Counts the copies for each WAIT again. A follower asks the leader, at most every 2 ms.
    func considerWaits() {
        guard !self.waits.all.isEmpty else { return }
        for at in self.waits.all.indices {
            let wait = self.waits.all[at]
            guard let group = self.table.entrance(wait.group) else { continue }
            if let group = group.copy, group.isLeader {
                self.waits.count(at, copies: self.countCopies(of: wait.index, in: group))
            } else if let served = group.servedBy, self.now - wait.asked > .milliseconds(2) {
                // A copy learns of lost writes from the first entry of the leader's term. Asking before it has applied
                // that could count the copies of another entry at the same index.
                if let copy = group.copy, !copy.hasState || copy.appliedPosition.term < served.term { continue }
                let ticket = self.waits.ask(at, now: self.now)
                self.effects.messages.append(
                    (served.leader, .copies(group: group.id, index: wait.index, ticket: ticket)))
            }
        }
        self.finishWaits()
    }

    private func finishWaits() {
        for at in self.waits.all.indices.reversed() {
            // After a rollback, the index may name another entry, whose copies prove nothing about this client's
            // writes.
            let mayBeLost = self.clients[self.waits.all[at].client]?.written.mayBeLost ?? false
            guard let wait = self.waits.removeIfFinished(at, now: self.now, mayBeLost: mayBeLost) else { continue }
            self.deliver(mayBeLost ? .unknown : .copies(wait.best), to: wait.client, of: .wait)
        }
    }
}
