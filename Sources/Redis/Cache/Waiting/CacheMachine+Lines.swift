import Replication

/// Blocking commands take turns (docs/decisions/0078-waiting-lines.md).
///
/// Each `WaitingLine` is a record beside the subscriptions, and nothing is derived from it. Only a blocking command with a
/// claim, the command `stand` and a node's new run change a line. None can be part of a transaction or a script, and none
/// is charged for the line, so a full cache still hands out its jobs.
extension CacheMachine {
    /// The first byte of a line's key. It is no `ChannelKind`.
    private static let lineMark: UInt8 = 0x80

    /// Runs a blocking command on those of its keys where it has the turn. If it takes nothing, its client stands in the line
    /// of each key, and the reply is a `StandingReply`.
    ///
    /// - Returns: false, with nothing done, if the command has no claim.
    func popInTurn(_ command: UnsafeRawBufferPointer, reply: inout ReplyBuffer) -> Bool {
        guard let pop = BlockingCommand(command), var claim = pop.claim, let source = pop.source, pop.demand != nil
        else { return false }
        // Claims are sent once version 10 is agreed, but the leader may not have heard of that yet.
        guard !self.isBeforeVersion10 else {
            self.pop(pop.plain, reply: &reply)
            return true
        }
        let names = pop.keys.map { LineName(key: $0, source: source) }
        let hasWaited = claim.ticket.place != 0
        if !hasWaited { claim.ticket.place = self.nextPlace(in: names) }

        var open: [Int] = []
        var held: [Int] = []
        for (at, name) in names.enumerated() {
            switch self.access(of: claim, to: name) {
            case .open: open.append(at)
            case .held: held.append(at)
            // As in Redis, that is an error only at the beginning of a wait.
            case .otherType: if !hasWaited { open.append(at) }
            }
        }

        let start = reply.bytes.count
        if open.count == names.count {
            self.pop(pop.plain, reply: &reply)
        } else if !open.isEmpty {
            pop.narrowed(to: open).withUnsafeBytes { self.pop($0, reply: &reply) }
        }
        if open.isEmpty || BlockingCommand.isNothing(reply.bytes[start...]) {
            reply.bytes.replaceSubrange(
                start..., with: StandingReply(place: claim.ticket.place, heldKeys: held).encoded)
        } else {
            claim.milliseconds = 0
        }
        for name in names { self.note(claim, in: name) }
        return true
    }

    /// The command `stand`: a claim, an `ElementSource`, and the keys.
    func stand(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard let claim = WaitingClaim(self.arguments[0]), let source = ElementSource(self.arguments[1]) else {
            throw CommandError("ERR malformed command")
        }
        for key in self.arguments.dropFirst(2) {
            self.note(claim, in: LineName(key: DatabaseKey(database: self.database, key: Array(key)), source: source))
        }
        reply.ok()
    }

    /// A later run of the node has begun. Each earlier run that stayed in a line would hold up one of its jobs.
    func forgetWaiters(of node: UInt32, before run: UInt64) {
        guard self.databases.keys[Databases.subscriptions] > 0 else { return }
        let keys = self.inSubscriptions {
            (self.firstShard..<self.firstShard + self.shardCount).flatMap { shard in
                self.shards[shard].sortedRecords().filter { $0.key.first == Self.lineMark }.map { Array($0.key) }
            }
        }
        for key in keys {
            self.withLine(at: key) { line in
                line.removeClients { $0.node == node && $0.run < run }
            }
        }
    }

    private func pop(_ command: UnsafeRawBufferPointer, reply: inout ReplyBuffer) {
        guard var reader = CommandReader(command), let id = reader.id,
            self.load(&reader, CommandTable.spec(id), reply: &reply)
        else { return }
        let isDone = self.dispatch(id, reply: &reply)
        invariant(isDone, "a blocking command has paused")
    }

    // MARK: Turns

    /// One place serves all of a client's lines, so no two clients can each stand before the other. Places grow with the
    /// log, so a client that returns to a line stands before those that came after it.
    private func nextPlace(in names: [LineName]) -> UInt64 {
        var place = max(self.appliedIndex, 1)
        for name in names {
            self.withLine(name) { place = max(place, $0.lastPlace &+ 1) }
        }
        return place
    }

    private enum KeyAccess {
        /// The command may have what is there, which may be nothing.
        case open
        /// The elements are kept for clients that came earlier.
        case held
        case otherType
    }

    private func access(of claim: WaitingClaim, to name: LineName) -> KeyAccess {
        guard let supply = self.supply(of: name) else { return .otherType }
        guard supply > 0 else { return .open }
        var passedOver: [Listener] = []
        var isTurn = false
        self.withLine(name) { line in
            // However late this request comes, it answers its own call.
            line.remove(claim.ticket)
            passedOver = line.passOverUnusedTurns(supply: supply)
            isTurn = line.isTurn(of: claim, supply: supply)
        }
        for listener in passedOver { self.tell(.passedOver(listener, name), about: name) }
        return isTurn ? .open : .held
    }

    /// The client stays in the line or leaves it, and whoever has a turn then is called.
    private func note(_ claim: WaitingClaim, in name: LineName) {
        let supply = self.supply(of: name) ?? 0
        var called: [WaitingTicket] = []
        self.withLine(name) { line in
            line.note(claim)
            called = line.call(supply: supply)
        }
        for ticket in called { self.tell(.called(ticket, name), about: name) }
    }

    private func tell(_ notice: LineNotice, about name: LineName) {
        if self.notifies { self.give(.line(notice), about: name.key) }
    }

    /// How many elements the line's clients could take. Nil if they wait for a list or a sorted set, and the key is of another
    /// type. A consumer gets its error from XREADGROUP itself.
    private func supply(of name: LineName) -> Int? {
        guard let record = name.key.key.withUnsafeBytes({ self.lookup($0, touches: false) }) else { return 0 }
        switch name.source {
        case .list:
            return record.form.type == .list ? self.aggregate(record).count : nil
        case .sortedSet:
            return record.form.type == .sortedSet ? self.aggregate(record).count : nil
        case .group(let groupName):
            guard record.form.type == .stream else { return 0 }
            let stream = self.aggregate(record)
            guard let next = groupName.withUnsafeBytes({ stream.group($0) })?.last.next else { return 0 }
            return stream.count - stream.position(from: next)
        }
    }

    // MARK: Records

    private func withLine(_ name: LineName, _ body: (inout WaitingLine) -> Void) {
        self.withLine(at: [Self.lineMark] + name.encoded, body)
    }

    /// A line without clients has no record.
    private func withLine(at recordKey: [UInt8], _ body: (inout WaitingLine) -> Void) {
        recordKey.withUnsafeBytes { key in
            self.inSubscriptions {
                let record = self.lookup(key, touches: false)
                let old = record.flatMap { $0.form == .hash ? self.aggregate($0) : nil }
                var line = WaitingLine(old, nodes: self.nodes, now: self.nowMilliseconds)
                body(&line)
                if line.hasChanged { self.store(line.stored, at: key, wakes: false) }
            }
        }
    }
}
