/// One use of a lane, which carries the writes of one client of `kintsugi proxy` (docs/decisions/0097-proxy-lanes.md).
package struct LaneUse: Equatable, Sendable {
    /// Stands for the user. The node fills it in, so no proxy can name another user's lane.
    package var owner: UInt64
    package var lane: UInt64
    /// Grows with each attachment to the lane. Only the tickets of the latest one count.
    package var epoch: UInt64

    package init(owner: UInt64, lane: UInt64, epoch: UInt64) {
        self.owner = owner
        self.lane = lane
        self.epoch = epoch
    }

    init?(_ fields: inout LineFields) {
        guard let owner = fields.next(UInt64.self), let lane = fields.next(UInt64.self),
            let epoch = fields.next(UInt64.self)
        else { return nil }
        self.init(owner: owner, lane: lane, epoch: epoch)
    }

    var encoded: [UInt8] { LineFields.encode([self.owner, self.lane, self.epoch]) }
}

/// Names one write of a proxy's client, through whichever node it comes.
package struct LaneTicket: Equatable, Sendable {
    /// A lane keeps the replies to so many requests at most.
    package static let maxAwaited: UInt64 = 1024
    /// The use, the number and `firstAwaited`.
    static let encodedBytes = 40

    package var use: LaneUse
    /// Starts at 1, and grows with each request of the client.
    package var number: UInt64
    /// The proxy has the replies to all earlier requests.
    package var firstAwaited: UInt64

    package init(use: LaneUse, number: UInt64, firstAwaited: UInt64) {
        self.use = use
        self.number = number
        self.firstAwaited = firstAwaited
    }

    /// Nil for a command without a ticket.
    @inline(__always)
    package init?(carriedBy command: UnsafeRawBufferPointer) {
        guard let bytes = CommandReader.ticket(in: command) else { return nil }
        var fields = LineFields(bytes)
        guard let use = LaneUse(&fields), let number = fields.next(UInt64.self),
            let firstAwaited = fields.next(UInt64.self)
        else { return nil }
        self.init(use: use, number: number, firstAwaited: firstAwaited)
    }

    /// - Precondition: the command is in canonical form, and has no ticket yet.
    package func stamp(_ command: inout [UInt8]) {
        CommandCoding.insert(ticket: self.use.encoded + LineFields.encode([self.number, self.firstAwaited]), &command)
    }

    /// The state's reply to a request that it cannot judge, or that a later attachment has outdated. No client sees it, and
    /// no other reply begins with its first byte.
    static let undecided = Array("?\r\n".utf8)

    @inline(__always)
    package static func isUndecided(_ reply: UnsafeRawBufferPointer) -> Bool { reply.first == UInt8(ascii: "?") }
}

/// The command `attach`, which begins a use of a lane in every shard of a cache. It ends all earlier uses, and replies with
/// the highest number that they have applied.
package struct LaneAttachment: Equatable, Sendable {
    package var use: LaneUse
    /// The epoch in which writes were sent whose outcome is unknown. With 0 there are none, and the lane begins anew.
    package var resumedEpoch: UInt64

    package init(use: LaneUse, resumedEpoch: UInt64) {
        self.use = use
        self.resumedEpoch = resumedEpoch
    }

    init?(_ bytes: UnsafeRawBufferPointer) {
        var fields = LineFields(bytes)
        guard let use = LaneUse(&fields), let resumedEpoch = fields.next(UInt64.self), fields.rest.isEmpty else {
            return nil
        }
        self.init(use: use, resumedEpoch: resumedEpoch)
    }

    package var command: [UInt8] {
        CommandCoding.encode(.attach, [self.use.encoded + LineFields.encode([self.resumedEpoch])])
    }
}

extension LineFields {
    static func encode(_ numbers: [UInt64]) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(8 * numbers.count)
        for number in numbers { Self.put(number, into: &out) }
        return out
    }
}
