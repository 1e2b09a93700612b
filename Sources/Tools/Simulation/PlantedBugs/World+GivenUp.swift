import Formats
import NodeCore
import Replication

/// Writes that were given up. A client that was told so may look whether its write took effect, and go on: it must not come back
/// over what was written since.
extension World {
    /// A kernel repeats what it could not send for 2 s, and a process may stand still before it reads.
    private static let maxLate = Nanoseconds.seconds(4)

    /// Lists tell the order of all that took effect.
    func checkGivenUp(_ finals: [[UInt8]?]) throws {
        let operations = self.clients.operations
        for (key, final) in finals.enumerated() where Clients.keys[key].kind == .list {
            var newest: Nanoseconds = 0
            for token in (final ?? []).split(separator: UInt8(ascii: ";")) {
                guard let number = Clients.number(token).map({ Int($0) }) else { continue }
                let operation = operations[number]
                if operation.outcome == .unknown, newest > operation.toldAt + Self.maxLate {
                    throw Violation(
                        .givenUpStaysSo,
                        "operation \(number) was given up at \(operation.toldAt / 1_000_000) ms, and took effect after one "
                            + "that was asked for at \(newest / 1_000_000) ms")
                }
                newest = max(newest, operation.time)
            }
        }
    }

    /// Planted bugs of a node's stream into the default group.
    func forwardedAsBugged(_ message: PeerMessage, from node: SimulatedNode) -> PeerMessage {
        guard case .forward(var said) = message, said.group == .default else { return message }
        switch self.options.bug {
        case .deliversGivenUp where said.block.count > 0:
            // A block whose commands are void gets back what it had.
            let sequence = said.block.firstSequence
            if said.block.commands.allSatisfy({ $0 == 0xff }) {
                said.block.commands = node.forwarded[sequence] ?? said.block.commands
            } else {
                node.forwarded[sequence] = said.block.commands
            }
        case .keepsStreams:
            node.firstStream = node.firstStream ?? said.block.run
            said.block.run = node.firstStream!
        default: return message
        }
        return .forward(said)
    }
}
