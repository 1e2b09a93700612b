public import Replication

/// Whether a process may take part under its node's number.
public enum NumberUse: Sendable {
    /// It is this process's, or nobody's.
    case free
    /// Too little has been heard since the start to tell.
    case unclear
    /// Another process has it, and answers.
    case taken
}

/// What a process tells each peer of itself, of the receiver and of the others, some forty times a second.
///
/// Sent as a datagram; where those do not arrive, as the answer to a question on the data connection (`PeerMessage`).
public struct Beat: Sendable, Equatable {
    /// A process that answers the sender, by its node and the token of its run.
    public struct Process: Sendable, Equatable, BitwiseCopyable {
        public var node: NodeID
        public var token: UInt64

        public init(node: NodeID, token: UInt64) {
            self.node = node
            self.token = token
        }
    }

    public var run: RunMark
    /// Age of the sender's last core turn, and of its oldest unfinished sync; 0 where there is none.
    public var coreAge: Nanoseconds = 0
    public var syncAge: Nanoseconds = 0
    /// For how long the sender has waited for an answer of the receiver's core.
    public var waited: Nanoseconds = 0
    /// Another process has come to the sender under the receiver's number, and was refused.
    public var sawRival = false
    public var answering: [Process] = []
    /// The sender's wall clock at its last core turn.
    public var wall = WallTime(nanoseconds: 0)

    public init(run: RunMark, coreAge: Nanoseconds = 0, syncAge: Nanoseconds = 0) {
        self.run = run
        self.coreAge = coreAge
        self.syncAge = syncAge
    }

    /// Nodes beyond which a beat tells of no more.
    public static let maxProcesses = 64

    /// u64 run, u64 token, u64 core age, u64 sync age, u64 waited, u64 wall clock, u8 rival, u8 count, for each u32 node, u64 token.
    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.run.run)
        out.append(littleEndian: self.run.token)
        out.append(littleEndian: self.coreAge)
        out.append(littleEndian: self.syncAge)
        out.append(littleEndian: self.waited)
        out.append(littleEndian: self.wall.nanoseconds)
        out.append(self.sawRival ? 1 : 0)
        let told = self.answering.prefix(Self.maxProcesses)
        out.append(UInt8(told.count))
        for process in told {
            out.append(littleEndian: process.node.rawValue)
            out.append(littleEndian: process.token)
        }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let run = try reader.read(UInt64.self)
        guard run < PeerRuns.runLimit else { throw MalformedBytes("a run that nobody can have come to") }
        self.run = RunMark(run: run, token: try reader.read(UInt64.self))
        self.coreAge = try reader.read(UInt64.self)
        self.syncAge = try reader.read(UInt64.self)
        self.waited = try reader.read(UInt64.self)
        self.wall = WallTime(nanoseconds: try reader.read(UInt64.self))
        self.sawRival = try reader.read(UInt8.self) != 0
        let count = Int(try reader.read(UInt8.self))
        guard count <= Self.maxProcesses else { throw MalformedBytes("a beat tells of too many nodes") }
        for _ in 0..<count {
            let node = NodeID(try reader.read(UInt32.self))
            self.answering.append(Process(node: node, token: try reader.read(UInt64.self)))
        }
    }
}
