package import Replication

/// What a node says about its disk when its own, or a peer's, turns out to be an older copy.
public struct LogReport: Sendable, Equatable {
    package enum State: UInt8, Sendable {
        /// A majority knows this run, and nobody has shown that the disk went back.
        case sound = 1
        /// The node is starting, and may yet turn out either way.
        case unproven = 2
        /// The disk went back. The sender waits, and wants the receiver's report.
        case rolledBack = 3
        /// The same, and an operator has accepted the loss of whatever absent voters have.
        case acceptsLoss = 4
    }

    package var state: State
    /// The members of the system group by the sender's log, and the index of their entry.
    package var members: Membership
    package var membersIndex: LogIndex
    package var logs: [DiskLog]
    /// The one that the sender is still catching up with.
    package var restoration: Restoration?

    package init(
        _ state: State, members: Membership, membersIndex: LogIndex, logs: [DiskLog], restoration: Restoration?
    ) {
        self.state = state
        self.members = members
        self.membersIndex = membersIndex
        self.logs = logs
        self.restoration = restoration
    }

    package var isRolledBack: Bool { self.state == .rolledBack || self.state == .acceptsLoss }

    /// u8 state, u64 index, u32 length of the membership, the membership, the logs, and the restoration if there is one.
    func encode(into out: inout [UInt8]) {
        let members = self.members.encoded()
        out.append(self.state.rawValue)
        out.append(littleEndian: self.membersIndex)
        out.append(littleEndian: UInt32(members.count))
        out.append(contentsOf: members)
        out.append(self.logs)
        self.restoration?.encode(into: &out)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        guard let state = State(rawValue: try reader.read(UInt8.self)) else {
            throw MalformedBytes("a disk is in an unknown state")
        }
        self.state = state
        self.membersIndex = try reader.read(UInt64.self)
        guard let members = Membership(encoded: Array(try reader.take(Int(try reader.read(UInt32.self))))) else {
            throw MalformedBytes("a membership does not parse")
        }
        self.members = members
        self.logs = try reader.diskLogs()
        self.restoration = reader.remaining == 0 ? nil : try Restoration(&reader)
    }
}
