public import Replication

/// A state that every node of a cluster keeps, changed only by commands. ``ReplicatedNode`` runs it.
///
/// The whole state is encoded for each checkpoint while the node waits, so this suits a state of up to a few megabytes. For a
/// larger one, implement `StateMachine`, which writes a checkpoint in blocks.
///
/// Dictionaries and sets are encoded in a fixed order. A later version of the program must still decode the state and the
/// commands that earlier ones wrote. Deploy a new command to all nodes before using it: a node skips a command that it cannot decode.
public protocol ReplicatedState: Codable, SendableMetatype {
    associatedtype Command: Codable & Sendable
    associatedtype Reply: Codable & Sendable
    associatedtype Query: Codable & Sendable
    associatedtype Answer: Codable & Sendable

    /// Runs on every node, in the same order, and must have the same effect on each. Take time and randomness from `context`, and
    /// sort a dictionary or a set before its order can matter. It must not trap or block.
    mutating func apply(_ command: Command, context: CommandContext) -> Reply

    /// Runs only on the node that was asked.
    func answer(_ query: Query) -> Answer
}

/// What is the same for a command on every node.
public struct CommandContext: Sendable {
    /// The position of its entry in the log. Several commands may share an entry.
    public var index: LogIndex
    /// The leader's clock when it made the entry.
    public var time: WallTime
    /// A pseudo-random number that is not suitable for secrets.
    public var random: UInt64

    public init(index: LogIndex, time: WallTime, random: UInt64) {
        self.index = index
        self.time = time
        self.random = random
    }
}

/// The first byte of a reply. The encoded value follows `value`.
enum ReplyTag: UInt8 {
    case value, undecodableRequest, unencodableReply
}

package final class CodableMachine<State: ReplicatedState>: StateMachine {
    package private(set) var state: State
    /// The checkpoint that is being written or restored, and how much of it has been handed out.
    private var checkpoint: [UInt8] = []
    private var written = 0
    /// An estimate: the size of the last checkpoint.
    package private(set) var usedMemory = 0

    package init(_ state: State) { self.state = state }

    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        let context = CommandContext(index: call.index, time: call.time, random: call.random)
        Self.respond(to: command, &call) { self.state.apply($0, context: context) }
        return .done
    }

    package func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        Self.respond(to: query, &call) { self.state.answer($0) }
        return .done
    }

    private static func respond<Request: Decodable, Response: Encodable>(
        to bytes: UnsafeRawBufferPointer, _ call: inout Call, _ body: (Request) -> Response
    ) {
        guard let request = try? CanonicalJSON.decode(Request.self, from: bytes) else {
            return call.reply.append(ReplyTag.undecodableRequest.rawValue)
        }
        guard let reply = try? CanonicalJSON.encode(body(request)), reply.count < call.replyLimit else {
            return call.reply.append(ReplyTag.unencodableReply.rawValue)
        }
        call.reply.append(ReplyTag.value.rawValue)
        call.reply += reply
    }

    /// Encodes at once: the state may hold classes, which later commands would change under a copy.
    package func beginCheckpoint() {
        do { self.checkpoint = try CanonicalJSON.encode(self.state) } catch {
            fatalError("the replicated state \(State.self) cannot be encoded for a checkpoint: \(error)")
        }
        self.written = 0
        self.usedMemory = self.checkpoint.count
    }

    package func nextBlock(maxBytes: Int) -> CheckpointBlock {
        let bytes = Array(self.checkpoint[self.written...].prefix(maxBytes))
        self.written += bytes.count
        let isLast = self.written == self.checkpoint.count
        if isLast { self.cancelCheckpoint() }
        return CheckpointBlock(bytes, isLast: isLast)
    }

    package func cancelCheckpoint() { (self.checkpoint, self.written) = ([], 0) }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        self.checkpoint += block
        guard isLast else { return }
        defer { self.checkpoint = [] }
        self.state = try CanonicalJSON.decode(State.self, from: self.checkpoint)
        self.usedMemory = self.checkpoint.count
    }
}
