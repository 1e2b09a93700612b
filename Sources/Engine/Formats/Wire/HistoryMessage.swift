package import Replication

/// How nodes find out that their disks are of different histories, and which of those ends.
public struct HistoryMessage: Sendable, Equatable {
    package enum Body: Sendable, Equatable {
        /// The first message on a connection: the newest landmarks of all the sender's groups.
        case greeting(LandmarkTable)
        /// Those of a group in which the sender has seen more of a term's opening agreed.
        case landmarks(LandmarkTable)
        /// The two nodes have agreed entries of this group that no log can hold together.
        case split(GroupID)
        /// The sender serves that group without the receiver, and the ledger has the incident.
        case setAside(GroupID)
        /// A recovery on that node's host has replaced this cluster, and the sender stops. The core has no part in it.
        case fenced(by: Incarnation, at: NodeID)
    }

    package var body: Body

    /// u8 kind, and its table, group or recovery.
    func encode(into out: inout [UInt8]) {
        switch self.body {
        case .greeting(let table):
            out.append(1)
            table.encode(into: &out)
        case .landmarks(let table):
            out.append(2)
            table.encode(into: &out)
        case .split(let group):
            out.append(3)
            out.append(littleEndian: group.rawValue)
        case .setAside(let group):
            out.append(4)
            out.append(littleEndian: group.rawValue)
        case .fenced(let recovery, let host):
            out.append(5)
            out.append(recovery)
            out.append(littleEndian: host.rawValue)
        }
    }

    package init(_ body: Body) { self.body = body }

    init(reading reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self.body = .greeting(try LandmarkTable(&reader))
        case 2: self.body = .landmarks(try LandmarkTable(&reader))
        case 3: self.body = .split(GroupID(rawValue: try reader.read(UInt64.self)))
        case 4: self.body = .setAside(GroupID(rawValue: try reader.read(UInt64.self)))
        case 5: self.body = .fenced(by: try reader.incarnation(), at: NodeID(try reader.read(UInt32.self)))
        default: throw MalformedBytes("an unknown message about histories")
        }
    }
}
