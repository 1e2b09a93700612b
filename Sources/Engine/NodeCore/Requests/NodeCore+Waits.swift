import Formats
package import Replication

extension NodeCore {
    /// Delivered as an integer reply once `replicas` nodes other than one hold the client's earlier writes durably, or in
    /// time with as many as do. 0 milliseconds: no limit.
    package func wait(
        replicas: Int, timeoutMilliseconds: UInt64, from client: ClientID, in group: GroupID = .default
    ) throws(Refusal) {
        let outcome = Self.waitRequest(replicas: replicas, timeoutMilliseconds: timeoutMilliseconds).withUnsafeBytes {
            bytes in
            Result { () throws(Refusal) in try self.submit(.wait, command: bytes, from: client, to: group) }
        }
        _ = try outcome.get()
    }

    /// The command of a request of the kind `wait`.
    package static func waitRequest(replicas: Int, timeoutMilliseconds: UInt64) -> [UInt8] {
        var request: [UInt8] = []
        request.append(littleEndian: UInt64(max(0, replicas)))
        request.append(littleEndian: timeoutMilliseconds)
        return request
    }

    func startWait(_ request: UnsafeRawBufferPointer, from client: ClientID) {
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
                index: self.clients[client]?.lastWriteIndex ?? 0, ticket: 0, asked: Instant(nanoseconds: 0)))
        self.effects.wantsTurn = true
    }

    /// Members of the group that hold an entry durably, as the leader knows. Somebody waits until there are more.
    func copies(of index: LogIndex, in group: Group) -> Int {
        if group.replica.hasten(nil, through: index) { self.effects.wantsTurn = true }
        var count = 0
        for member in group.replica.membership.voters where group.replica.matchIndex(of: member) >= index { count += 1 }
        return count
    }

    func answerWait(_ ticket: UInt64, copies: Int) {
        if self.waits.answer(ticket, copies: copies) { self.finishWaits() }
    }

    /// Looks again at who holds what; asks the leader at most every 2 ms.
    func considerWaits() {
        guard !self.waits.all.isEmpty else { return }
        for at in self.waits.all.indices {
            let wait = self.waits.all[at]
            guard let group = self.entrance(wait.group) else { continue }
            if let group = group.copy, group.isLeader {
                self.waits.count(at, copies: self.copies(of: wait.index, in: group))
            } else if let served = group.servedBy, self.now - wait.asked > .milliseconds(2) {
                let ticket = self.waits.ask(at, now: self.now)
                self.effects.messages.append(
                    (served.leader, .copies(group: group.id, index: wait.index, ticket: ticket)))
            }
        }
        self.finishWaits()
    }

    private func finishWaits() {
        for at in self.waits.all.indices.reversed() {
            guard let wait = self.waits.removeIfFinished(at, now: self.now) else { continue }
            self.deliver(.copies(wait.best), to: wait.client, of: .wait)
        }
    }
}
