import Replication

extension CommandTable {
    static let lanes: [CommandSpec] = [CommandSpec(.attach, "attach", 2, .internal)]
}

/// A write with a ticket takes effect once, through however many nodes a proxy sends it (docs/decisions/0097-proxy-lanes.md).
extension CacheMachine {
    /// The command `attach`. It is not charged for its lane, so a full cache still hands out its jobs.
    func attach(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard let attachment = LaneAttachment(self.arguments[0]) else { throw CommandError("ERR malformed command") }
        var table = self.lanes(of: attachment.use.owner)
        switch table.attach(attachment) {
        case .through(let number):
            self.store(table.finish(), ofOwner: attachment.use.owner)
            reply.integer(Int64(clamping: number))
        case .outdated: reply.bytes += LaneTicket.undecided
        case .lost: reply.error(Self.isForgotten)
        }
    }

    /// Whether the ticket's command is to run. If not, this gives its reply.
    func admit(_ ticket: LaneTicket, _ call: Call, _ reply: inout ReplyBuffer) -> Bool {
        // Tickets are sent once the version is agreed, but the leader may not have heard of that yet.
        let isKnown = call.version >= Feature.proxyLanes.version
        switch isKnown ? self.lanes(of: ticket.use.owner).standing(of: ticket) : .fenced {
        case .fresh: return true
        case .answered(let first) where call.replyLimit > 0: reply.bytes += first
        case .answered, .fenced: reply.bytes += LaneTicket.undecided
        case .overtaken: reply.error("ERR nothing was written: a node has failed this command, and has run a later one")
        case .forgotten: reply.error(Self.isForgotten)
        }
        return false
    }

    /// To be called when an admitted command is done.
    func keep(_ reply: [UInt8], for ticket: LaneTicket, of command: UnsafeRawBufferPointer) {
        // A blocking command is asked with the same ticket until it takes something.
        if CommandReader(command)?.id?.blocks == true, Self.hasTakenNothing(reply) { return }
        var table = self.lanes(of: ticket.use.owner)
        table.keep(reply, for: ticket)
        self.store(table.finish(), ofOwner: ticket.use.owner)
    }

    /// Whether a proxy may have sent the writes of a use again. A replay of the quarantine watches this like a key.
    ///
    /// 1. A client's LPOP is in the primary's log, behind another client's RPUSH. The primary dies, and both are cut off.
    /// 2. The proxy resends the LPOP, which finds nothing. It writes no key, so nothing else keeps a replay from running it.
    /// 3. The replay pushes the job, and pops it for nobody.
    func mayHaveResent(use encoded: UnsafeRawBufferPointer) -> Bool {
        var fields = LineFields(encoded)
        guard let use = LaneUse(&fields) else { return true }
        return self.lanes(of: use.owner).mayHaveResent(use)
    }

    private static let isForgotten: StaticString =
        "UNKNOWN the write may or may not have taken effect: the cache has not kept its reply"

    private static func hasTakenNothing(_ reply: [UInt8]) -> Bool {
        reply.first == UInt8(ascii: "-") || BlockingCommand.isNothing(reply)
            || reply.withUnsafeBytes { StandingReply($0) != nil }
    }

    // MARK: Records

    private func lanes(of owner: UInt64) -> LaneTable {
        let record = self.withKey(ofOwner: owner) { self.lookup($0, touches: false) }
        return LaneTable(record.flatMap { $0.form == .hash ? self.aggregate($0) : nil }, nodes: self.nodes)
    }

    private func store(_ lanes: Aggregate, ofOwner owner: UInt64) {
        self.withKey(ofOwner: owner) { self.store(lanes, at: $0, wakes: false) }
    }

    private func withKey<Result>(ofOwner owner: UInt64, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.inLanes { withUnsafeBytes(of: owner.bigEndian, body) }
    }

    func inLanes<Result>(_ body: () -> Result) -> Result {
        self.enter(area: Databases.lanes)
        defer { self.enter(area: Int(self.databases.area[self.database])) }
        return body()
    }
}
