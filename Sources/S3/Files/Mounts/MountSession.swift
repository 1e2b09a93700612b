import Formats

/// Identifies the session of one mount in one space, or a proxy's lane there.
package struct MountSessionID: Hashable, Sendable {
    /// Assigned by the state.
    package var number: UInt64
    /// Chosen at random by the mount: a cluster that is restored from older disks assigns the same `number` again.
    package var nonce: UInt64

    package init(number: UInt64, nonce: UInt64) {
        self.number = number
        self.nonce = nonce
    }
}

/// Accompanies each change that a mount requests, and is the same in every retry.
package struct MountTicket: Hashable, Sendable {
    package var session: MountSessionID
    /// Starts at 1 and grows with each request of the session.
    package var number: UInt64
    /// The earlier requests that the mount was still waiting for, ascending. All other earlier requests are over.
    package var awaited: [UInt64]

    /// More than a mount's threads and its unresolved writes together.
    static let maxAwaited = 256
}

/// The mount's side of a session: it numbers requests and tracks which of them are unanswered.
package struct MountSession: Sendable {
    package let id: MountSessionID
    private var last: UInt64 = 0
    private var awaited: [UInt64] = []

    package init(_ id: MountSessionID) { self.id = id }

    package mutating func begin() -> MountTicket {
        self.last += 1
        defer { self.awaited.append(self.last) }
        return MountTicket(session: self.id, number: self.last, awaited: self.awaited)
    }

    /// The request was answered or abandoned. Once a later request is applied, this one no longer can be.
    package mutating func end(_ ticket: MountTicket) {
        if ticket.session == self.id { self.awaited.removeAll { $0 == ticket.number } }
    }
}

extension [UInt8] {
    mutating func append(_ session: MountSessionID) {
        self.append(littleEndian: session.number)
        self.append(littleEndian: session.nonce)
    }

    mutating func append(_ ticket: MountTicket) {
        self.append(ticket.session)
        self.append(littleEndian: ticket.number)
        self.append(all: ticket.awaited) { $0.append(littleEndian: $1) }
    }
}

extension ByteReader {
    mutating func mountSession() throws(MalformedBytes) -> MountSessionID {
        let number = try self.read(UInt64.self)
        return MountSessionID(number: number, nonce: try self.read(UInt64.self))
    }

    mutating func mountTicket() throws(MalformedBytes) -> MountTicket {
        let session = try self.mountSession()
        let number = try self.read(UInt64.self)
        let awaited = try self.all { reader throws(MalformedBytes) in try reader.read(UInt64.self) }
        guard awaited.count <= MountTicket.maxAwaited, zip([0] + awaited, awaited + [number]).allSatisfy({ $0 < $1 })
        else { throw MalformedBytes("the numbers of a ticket are too many or out of order") }
        return MountTicket(session: session, number: number, awaited: awaited)
    }
}
