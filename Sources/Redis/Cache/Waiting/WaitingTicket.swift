/// Names one wait of one client. Lines are in the order of their tickets.
package struct WaitingTicket: Equatable, Sendable {
    /// The state gives it out when the client first finds nothing, and it is 0 until then. The client's node repeats it with
    /// each request, so a client that has dropped out of a line returns to where it stood.
    package var place: UInt64
    /// The run of the node that holds the client.
    package var listener: Listener
    /// Tells that run's clients apart.
    package var client: UInt64

    package init(place: UInt64, listener: Listener, client: UInt64) {
        self.place = place
        self.listener = listener
        self.client = client
    }

    init?(_ fields: inout LineFields) {
        guard let place = fields.next(UInt64.self), let node = fields.next(UInt32.self),
            let run = fields.next(UInt64.self), let client = fields.next(UInt64.self)
        else { return nil }
        self.init(place: place, listener: Listener(node: node, run: run), client: client)
    }

    /// u64 place, u32 node, u64 run, u64 client.
    var encoded: [UInt8] {
        var out: [UInt8] = []
        LineFields.put(self.place, into: &out)
        LineFields.put(self.listener.node, into: &out)
        LineFields.put(self.listener.run, into: &out)
        LineFields.put(self.client, into: &out)
        return out
    }
}

/// What a node asks of the lines for one of its clients.
package struct WaitingClaim: Sendable {
    /// No claim holds for longer, so those of a node that is gone end by themselves.
    package static let maxMilliseconds: UInt32 = 10 * 60 * 1000

    package var ticket: WaitingTicket
    /// How long the client is to stand in line from now on. With 0 it leaves.
    package var milliseconds: UInt32
    /// The most elements that its command takes from one key. At least 1.
    package var demand: UInt32

    package init(ticket: WaitingTicket, milliseconds: UInt32, demand: UInt32) {
        self.ticket = ticket
        self.milliseconds = min(milliseconds, Self.maxMilliseconds)
        self.demand = max(demand, 1)
    }

    init?(_ bytes: UnsafeRawBufferPointer) {
        var fields = LineFields(bytes)
        guard let ticket = WaitingTicket(&fields), let milliseconds = fields.next(UInt32.self),
            let demand = fields.next(UInt32.self), fields.rest.isEmpty
        else { return nil }
        self.init(ticket: ticket, milliseconds: milliseconds, demand: demand)
    }

    /// The ticket, u32 milliseconds, u32 demand. In a blocking command it follows the last argument.
    package var encoded: [UInt8] {
        var out = self.ticket.encoded
        LineFields.put(self.milliseconds, into: &out)
        LineFields.put(self.demand, into: &out)
        return out
    }
}

/// Reads and writes the numbers of waiting lines. They are big-endian, so that their bytes sort as they do.
struct LineFields {
    private(set) var rest: UnsafeRawBufferPointer

    init(_ bytes: UnsafeRawBufferPointer) { self.rest = bytes }

    mutating func next<Number: FixedWidthInteger & BitwiseCopyable>(_: Number.Type) -> Number? {
        self.next(bytes: MemoryLayout<Number>.size).map { Number(bigEndian: $0.loadUnaligned(as: Number.self)) }
    }

    mutating func next(bytes count: Int) -> UnsafeRawBufferPointer? {
        guard count <= self.rest.count else { return nil }
        let bytes = UnsafeRawBufferPointer(rebasing: self.rest[..<count])
        self.rest = UnsafeRawBufferPointer(rebasing: self.rest[count...])
        return bytes
    }

    static func put(_ number: some FixedWidthInteger, into out: inout [UInt8]) {
        withUnsafeBytes(of: number.bigEndian) { out.append(contentsOf: $0) }
    }
}
