/// What a group's log drives. Every replica gets the same commands in the same order, and comes to the same state.
///
/// One owner, the core loop: it knows no clock, socket or thread. Bytes from a client or from the log never trap.
///
/// A call that traps ends its node, and one that never ends stops it, which the node's log says after five seconds. After a read the
/// other nodes go on. A command is in the log by then, and does the same to every node, at every start: nothing is lost, and the
/// cluster serves again with a program in which the call ends.
public protocol StateMachine: AnyObject {
    /// Applies a command. Any bytes have to give a reply or an error, and the same one on every replica.
    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion
    /// Changes nothing. Answered at the client's node, from an applied state no older than the request.
    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion
    /// Whether a query is small, and completes at once whatever the budget. Such a read may be answered between two commands
    /// of an entry. O(1).
    func isQuick(_ query: UnsafeRawBufferPointer) -> Bool
    /// Nobody wants the read that has paused, or is worked on, any longer.
    func abandonRead()
    /// The bytes by which the command may grow the state, or 0 if it surely does not. The node asks before the command enters
    /// the log, and refuses what its limits cannot take. O(command).
    func growth(by command: UnsafeRawBufferPointer) throws(Refusal) -> Int
    /// Whether the command serves to make room on the disks. Such a command enters the log even if they are full, as far as the
    /// journal's reserve reaches. O(command).
    func freesDisk(_ command: UnsafeRawBufferPointer) -> Bool
    /// How large the reply may be by the present state, or 0 if it is small. The node asks before the command enters the log.
    func expectedReplyBytes(_ command: UnsafeRawBufferPointer) -> Int
    /// Shows the next `count` commands, each as a u32 length and its bytes, so that the machine can prefetch their memory. The
    /// bytes are valid until `announcedEnd`, which is also called if a command pauses.
    func announce(_ commands: UnsafeRawBufferPointer, count: Int)
    func announcedEnd()
    /// Whether queries are announced too, before they are read.
    var wantsReadsAnnounced: Bool { get }
    /// When time alone will next change the state, as by an expiry. The leader then commits an entry without a command.
    var nextChange: WallTime? { get }
    /// Called at the end of each entry, even one without commands, to remove what has expired by the entry's time.
    func advance(_ call: inout Call)
    /// A node's run has opened its session in the place of `endedRun`, which is 0 if there was none. Whatever depended on the
    /// connections of the ended run is over.
    func began(_ run: Run, of node: NodeID, after endedRun: Run, _ call: inout Call)
    /// Begins a checkpoint of the present state, while commands go on. Equal states have to give equal blocks, because the
    /// replicas hash and compare them.
    func beginCheckpoint()
    /// The checkpoint's next bytes, at most `maxBytes`. There may be none, if making them takes more than a turn. It is not
    /// called again after the last block.
    func nextBlock(maxBytes: Int) -> CheckpointBlock
    /// Nobody wants what is left of the checkpoint.
    func cancelCheckpoint()
    /// Loads a checkpoint into a fresh machine. The blocks come in order, as `nextBlock` cut them. The last one may be empty.
    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws
    /// Whether something beside the log depends on this member. If so, the member keeps its vote for now.
    func needs(_ member: MemberID) -> Bool
    /// Bytes that the state takes.
    var usedMemory: Int { get }
}

extension StateMachine {
    public func isQuick(_ query: UnsafeRawBufferPointer) -> Bool { false }
    public func abandonRead() {}
    public func growth(by command: UnsafeRawBufferPointer) throws(Refusal) -> Int { command.count }
    public func freesDisk(_ command: UnsafeRawBufferPointer) -> Bool { false }
    public func expectedReplyBytes(_ command: UnsafeRawBufferPointer) -> Int { 0 }
    public func announce(_ commands: UnsafeRawBufferPointer, count: Int) {}
    public func announcedEnd() {}
    public var wantsReadsAnnounced: Bool { false }
    public var nextChange: WallTime? { nil }
    public func advance(_ call: inout Call) {}
    public func began(_ run: Run, of node: NodeID, after endedRun: Run, _ call: inout Call) {}
    public func cancelCheckpoint() {}
    public func needs(_ member: MemberID) -> Bool { false }
    public var usedMemory: Int { 0 }
}

/// A state whose digest costs little at any time: simulations compare it after every entry.
package protocol DigestedState: AnyObject {
    var digest: Hash128 { get }
}

public struct CheckpointBlock: Sendable {
    public var bytes: [UInt8]
    public var isLast: Bool

    public init(_ bytes: [UInt8], isLast: Bool) {
        self.bytes = bytes
        self.isLast = isLast
    }
}

public enum Completion: Sendable {
    case done
    /// The budget is spent. The node repeats the call in its next turn, with an empty reply, and makes no other before it.
    case paused
    /// The work goes on in a thread of its own. The node repeats the call once the machine has asked for a turn, or earlier.
    case working
    /// For reads only: something has expired by `Call.clock` but not by the state's time, which has to advance first.
    case needsTime
}

/// What surrounds one command or query. The engine keeps one and lends it again: `reply` keeps its capacity.
public struct Call {
    /// The entry's index. In a read, it is that of the last entry applied.
    public var index: LogIndex
    /// The entry's. It alone decides expiry, `now()` and the like.
    public var time: WallTime
    /// Made from the index and the command's sender and number; in a read, the node's own.
    public var random: UInt64
    /// Reads only: this node's clock; nil between two commands of an entry, where the entry's time counts.
    public var clock: WallTime?
    /// Work left in this turn, about a nanosecond each; differs between replicas, so it decides nothing but when a command
    /// pauses.
    public var budget: Int
    /// Bytes of reply that there is room for. A write that might exceed them does nothing and says so in a small reply, on
    /// every replica.
    public var replyLimit: Int
    /// Appended to.
    public var reply: [UInt8] = []
    /// Of the entry: bytes of the state's contents beyond which a command must not grow them. Decided by what every replica
    /// counts alike.
    public var stateLimit = Int.max
    /// For commands, the entry's protocol version, which all nodes know. A new command, or a new effect of an old one, applies
    /// only from its version on, so that nodes with an older program come to the same state. It is 2 before any was agreed on.
    public var version: UInt16 = 2
    /// News for this node alone, such as a published message, a key that is ready, or contents to keep or delete. Notices leave
    /// before the reply. They are not given again when the log is replayed.
    public var notices: [[UInt8]] = []
    /// A limit of the state has refused the command. If that goes on, the client's node shows it in the verdict.
    package var hasMetLimit = false

    public init(
        index: LogIndex = 0, time: WallTime = WallTime(nanoseconds: 0), random: UInt64 = 0, clock: WallTime? = nil,
        budget: Int = .max, replyLimit: Int = 16 << 20
    ) {
        self.index = index
        self.time = time
        self.random = random
        self.clock = clock
        self.budget = budget
        self.replyLimit = replyLimit
    }

    /// For the next command.
    public mutating func clearReply() { self.reply.removeAll(keepingCapacity: self.reply.capacity <= 1 << 20) }
}

/// Why a request is not taken: nothing of it enters the log. Each server words it for its clients.
public enum Refusal: Error, Sendable, BitwiseCopyable {
    case malformed
    /// Larger than what an entry takes.
    case tooLarge
    /// Past `max-memory`, and the command may grow the state.
    case outOfMemory
    /// The window is full: again when something was answered.
    case busy
    /// The log is near its limit, as no snapshot can be written.
    case logFull
    /// The disks of so many nodes are full, or refuse, that no write can be committed. Or the command would grow a
    /// database past the room on the disks, or past its `max-disk`.
    case disksFull
    /// Fewer copies are there than the space asks for.
    case tooFewCopies
    /// The group's replicas differ, and nobody can tell which is right. Or this node's has halted before a command that
    /// crashes it.
    case diverged
    /// The group is gone, or never was.
    case unknownGroup
}
