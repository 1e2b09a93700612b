internal import Replication

/// Makes each change of a mount take effect at most once, and never after the mount has moved on. Otherwise:
///
/// 1. Node 1 freezes with write 7 in its socket.
/// 2. The mount sends write 7 again, and then write 8, through node 2.
/// 3. Node 1 wakes and submits write 7, which reverts write 8.
extension FilesMachine {
    /// Beyond this number the session that has been idle the longest is closed.
    package static let maxSessions = 4096

    private struct SessionRecord {
        var nonce: UInt64
        var lastUsed: UInt64
        /// The highest request number that was applied.
        var highest: UInt64 = 0
        /// Requests up to `highest` that the mount may still be waiting for.
        var awaited: [UInt64] = []

        init(nonce: UInt64, lastUsed: UInt64) {
            self.nonce = nonce
            self.lastUsed = lastUsed
        }

        init(_ bytes: [UInt8]) {
            self.init(nonce: bytes.word(at: 0), lastUsed: bytes.word(at: 8))
            self.highest = bytes.word(at: 16)
            self.awaited = stride(from: 24, to: bytes.count, by: 8).map { bytes.word(at: $0) }
        }

        var encoded: [UInt8] {
            [UInt8](words: self.nonce, self.lastUsed, self.highest) + self.awaited.flatMap { [UInt8](words: $0) }
        }
    }

    private func session(_ id: MountSessionID) -> SessionRecord? {
        guard let record = self.map[Key.session(id.number)].map(SessionRecord.init), record.nonce == id.nonce else {
            return nil
        }
        return record
    }

    private var sessionCount: UInt64 {
        get { self.map[Key.sessionCount]?.word(at: 0) ?? 0 }
        set { self.map[Key.sessionCount] = newValue == 0 ? nil : [UInt8](words: newValue) }
    }

    /// O(sessions).
    private func closeIdlestSession() {
        var idlest: (lastUsed: UInt64, id: MountSessionID)?
        self.forEach(in: Key.sessions) { key, value in
            let record = SessionRecord(value)
            if record.lastUsed < idlest?.lastUsed ?? .max {
                idlest = (record.lastUsed, MountSessionID(number: Key.number(in: key, from: 1), nonce: record.nonce))
            }
            return true
        }
        if let idlest { self.closeSession(idlest.id) }
    }

    func openSession(nonce: UInt64, at time: WallTime) -> FilesReply {
        if self.sessionCount >= Self.maxSessions { self.closeIdlestSession() }
        self.sessionCount += 1
        self.lastNumber += 1
        self.map[Key.session(self.lastNumber)] = SessionRecord(nonce: nonce, lastUsed: time.nanoseconds).encoded
        return .session(MountSessionID(number: self.lastNumber, nonce: nonce))
    }

    func closeSession(_ id: MountSessionID) {
        guard let record = self.session(id) else { return }
        for number in record.awaited { self.map[Key.reply(id.number, number)] = nil }
        self.map[Key.session(id.number)] = nil
        self.sessionCount -= 1
    }

    /// Calls `change` unless the ticket's request was applied before or is over.
    func once(_ ticket: MountTicket, at time: WallTime, _ change: () -> FilesReply) -> FilesReply {
        guard var record = self.session(ticket.session) else { return .noSession }
        let session = ticket.session.number
        if ticket.number > record.highest {
            let awaited = ticket.awaited.filter { $0 > record.highest || record.awaited.contains($0) }
            for number in record.awaited where !awaited.contains(number) { self.map[Key.reply(session, number)] = nil }
            record.awaited = awaited + [ticket.number]
            record.highest = ticket.number
        }
        guard record.awaited.contains(ticket.number) else { return .outdated }
        record.lastUsed = time.nanoseconds
        self.map[Key.session(session)] = record.encoded
        if let kept = self.map[Key.reply(session, ticket.number)] {
            guard let reply = try? FilesReply(kept) else { fatalError("invariant broken: a kept reply is malformed") }
            return reply
        }
        let reply = change()
        // These two refuse one node's chunks, not the request: it comes again with other chunks.
        guard reply != .refused(.moved), reply != .refused(.notHeld) else { return reply }
        var kept: [UInt8] = []
        reply.encode(into: &kept)
        self.map[Key.reply(session, ticket.number)] = kept
        return reply
    }
}
