/// The lanes of one user in one cache or shard: which writes they have applied, and the replies that a proxy may lack.
///
/// It is one record with a tree, so checkpoints and copies need no code for it. Keys and values are big-endian u64.
///
/// | Key | Value |
/// |---|---|
/// | 0 | The `Totals` |
/// | 1, rank | A lane. The lowest rank was attached longest ago |
/// | 2, lane, 0 | The `Lane` |
/// | 2, lane, number | The reply to that write |
package struct LaneTable {
    /// With one more, the lane that was attached longest ago is dropped.
    package static let maxLanes: UInt64 = 16_384
    /// Beyond so many bytes of replies, the oldest lanes forget theirs until half is left.
    package static let maxKeptBytes: UInt64 = 64 << 20
    /// What a reply counts beside its own bytes.
    private static let bytesPerReply = 32

    /// What has become of a ticket's write.
    enum Standing {
        /// It has not run, and may run now.
        case fresh
        case answered([UInt8])
        /// It has not run and never will, because a later write has.
        case overtaken
        /// It may have run.
        case forgotten
        /// The lane is gone, or has a later use.
        case fenced
    }

    enum Attached {
        case through(number: UInt64)
        case outdated
        /// The lane does not know the writes that were to be resumed.
        case lost
    }

    private struct Totals {
        var lanes: UInt64 = 0
        var keptBytes: UInt64 = 0
        var lastRank: UInt64 = 0
    }

    private struct Lane {
        let id: UInt64
        var epoch: UInt64 = 0
        var rank: UInt64 = 0
        /// The highest number that was applied.
        var last: UInt64 = 0
        /// Up to this number, the lack of a reply says nothing.
        var forgottenThrough: UInt64 = 0
        var keptBytes: UInt64 = 0
        /// The highest epoch from which writes were resumed. It outlasts the lane's clients.
        var resumedEpoch: UInt64 = 0
    }

    private var aggregate: Aggregate
    private let nodes: TreeNodes
    private var totals = Totals()

    init(_ stored: Aggregate?, nodes: TreeNodes) {
        self.aggregate = stored ?? Aggregate(.hash)
        self.nodes = nodes
        if let values = self.numbers(at: Self.totalsKey, count: 3) {
            self.totals = Totals(lanes: values[0], keptBytes: values[1], lastRank: values[2])
        }
    }

    /// Gives the record, which has to be stored after any change.
    mutating func finish() -> Aggregate {
        self.set(
            Self.totalsKey, to: LineFields.encode([self.totals.lanes, self.totals.keptBytes, self.totals.lastRank]))
        return self.aggregate
    }

    // MARK: Attachments

    /// A late copy of an attachment can bring back a lane that was dropped. No ticket is valid in it, because a proxy sends
    /// tickets only after the attachment's reply. Nor can anything be resumed from it, because its epoch is too low.
    mutating func attach(_ attachment: LaneAttachment) -> Attached {
        let known = self.lane(attachment.use.lane)
        let knownEpoch = known?.epoch ?? 0
        guard attachment.use.epoch > knownEpoch else { return .outdated }
        guard attachment.resumedEpoch <= knownEpoch else { return .lost }

        var lane = known ?? Lane(id: attachment.use.lane)
        if known == nil {
            if self.totals.lanes >= Self.maxLanes { self.dropOldestLane() }
            self.totals.lanes += 1
        } else {
            self.remove(Self.key(ofRank: lane.rank))
        }
        if attachment.resumedEpoch == 0 {
            self.forgetAllReplies(of: &lane)
            lane = Lane(id: lane.id, resumedEpoch: lane.resumedEpoch)
        }
        lane.resumedEpoch = max(lane.resumedEpoch, attachment.resumedEpoch)
        self.totals.lastRank += 1
        lane.rank = self.totals.lastRank
        lane.epoch = attachment.use.epoch
        self.set(Self.key(ofRank: lane.rank), to: LineFields.encode([lane.id]))
        self.write(lane)
        return .through(number: lane.last)
    }

    private mutating func dropOldestLane() {
        guard var lane = self.lane(atAge: 0) else { return }
        self.forgetAllReplies(of: &lane)
        self.remove(Self.key(ofRank: lane.rank))
        self.remove(Self.key(in: lane.id, 0))
        self.totals.lanes -= 1
    }

    // MARK: Writes

    func standing(of ticket: LaneTicket) -> Standing {
        guard let lane = self.lane(ticket.use.lane), lane.epoch == ticket.use.epoch, ticket.number > 0 else {
            return .fenced
        }
        guard ticket.number <= lane.last else { return .fresh }
        if let reply = self.value(at: Self.key(in: lane.id, ticket.number)) { return .answered(Array(reply)) }
        return ticket.number <= lane.forgottenThrough ? .forgotten : .overtaken
    }

    /// A full table may have dropped the lane that would tell.
    func mayHaveResent(_ use: LaneUse) -> Bool {
        guard let lane = self.lane(use.lane) else { return self.totals.lanes >= Self.maxLanes }
        return use.epoch <= lane.resumedEpoch
    }

    /// - Precondition: the ticket is `fresh`.
    mutating func keep(_ reply: [UInt8], for ticket: LaneTicket) {
        guard var lane = self.lane(ticket.use.lane) else { return }
        self.forgetReplies(of: &lane, before: ticket)
        self.set(Self.key(in: lane.id, ticket.number), to: reply)
        let bytes = UInt64(reply.count + Self.bytesPerReply)
        lane.keptBytes += bytes
        self.totals.keptBytes += bytes
        lane.last = ticket.number
        self.write(lane)
        if self.totals.keptBytes > Self.maxKeptBytes { self.shedReplies() }
    }

    /// Whatever the ticket says, no more than `LaneTicket.maxAwaited` replies stay.
    private mutating func forgetReplies(of lane: inout Lane, before ticket: LaneTicket) {
        let earliest = ticket.number - min(ticket.number, LaneTicket.maxAwaited) + 1
        let firstKept = min(max(ticket.firstAwaited, earliest), ticket.number)
        let first = self.position(of: Self.key(in: lane.id, 1))
        let end = self.position(of: Self.key(in: lane.id, firstKept))
        for _ in first..<end {
            let bytes = UInt64(self.aggregate.first[first].value.count + Self.bytesPerReply)
            lane.keptBytes -= bytes
            self.totals.keptBytes -= bytes
            self.aggregate.first.remove(at: first, self.nodes)
        }
        lane.forgottenThrough = max(lane.forgottenThrough, firstKept - 1)
    }

    /// The lanes stay, so their clients notice this only if they have to resend one of those writes.
    private mutating func shedReplies() {
        var age = 0
        while self.totals.keptBytes > Self.maxKeptBytes / 2, var lane = self.lane(atAge: age) {
            age += 1
            guard lane.keptBytes > 0 else { continue }
            self.forgetAllReplies(of: &lane)
            self.write(lane)
        }
    }

    private mutating func forgetAllReplies(of lane: inout Lane) {
        guard lane.keptBytes > 0 else { return }
        let first = self.position(of: Self.key(in: lane.id, 1))
        let last = self.position(of: Self.key(in: lane.id, lane.last))
        self.aggregate.first.remove(first..<last + 1, self.nodes)
        self.totals.keptBytes -= lane.keptBytes
        lane.keptBytes = 0
        lane.forgottenThrough = lane.last
    }

    // MARK: The tree

    private static let totalsKey = LineFields.encode([0])
    private static func key(ofRank rank: UInt64) -> [UInt8] { LineFields.encode([1, rank]) }
    private static func key(in lane: UInt64, _ number: UInt64) -> [UInt8] { LineFields.encode([2, lane, number]) }

    private func lane(_ id: UInt64) -> Lane? {
        guard let values = self.numbers(at: Self.key(in: id, 0), count: 6) else { return nil }
        return Lane(
            id: id, epoch: values[0], rank: values[1], last: values[2], forgottenThrough: values[3],
            keptBytes: values[4], resumedEpoch: values[5])
    }

    /// - Parameter age: 0 for the lane that was attached longest ago.
    private func lane(atAge age: Int) -> Lane? {
        guard age < self.totals.lanes else { return nil }
        let position = self.position(of: Self.key(ofRank: 0)) + age
        var fields = LineFields(self.aggregate.first[position].value)
        return fields.next(UInt64.self).flatMap { self.lane($0) }
    }

    private mutating func write(_ lane: Lane) {
        let values = [lane.epoch, lane.rank, lane.last, lane.forgottenThrough, lane.keptBytes, lane.resumedEpoch]
        self.set(Self.key(in: lane.id, 0), to: LineFields.encode(values))
    }

    private func position(of key: [UInt8]) -> Int { key.withUnsafeBytes { self.aggregate.first.find($0).position } }

    private func value(at key: [UInt8]) -> UnsafeRawBufferPointer? {
        key.withUnsafeBytes { self.aggregate.first.value(of: $0) }
    }

    private func numbers(at key: [UInt8], count: Int) -> [UInt64]? {
        guard let value = self.value(at: key), value.count == 8 * count else { return nil }
        var fields = LineFields(value)
        return (0..<count).compactMap { _ in fields.next(UInt64.self) }
    }

    private mutating func set(_ key: [UInt8], to value: [UInt8]) {
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { _ = self.aggregate.first.set(key, $0, self.nodes) }
        }
    }

    private mutating func remove(_ key: [UInt8]) {
        key.withUnsafeBytes { _ = self.aggregate.first.remove($0, self.nodes) }
    }
}
