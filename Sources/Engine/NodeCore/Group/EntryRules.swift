import Formats
import Replication

/// The rules that decide which state an entry leads to. A node and a `LogReplay` share them, so that both reach the
/// same state.
extension Call {
    mutating func begin(_ entry: Entry) {
        self.index = entry.index
        self.time = entry.time
        self.clock = nil
    }

    @inline(__always)
    mutating func beginCommand(_ sequence: UInt64, of run: Run, replyLimit: Int) {
        self.clearReply()
        // The random number depends only on the log, so every replica gives the command the same one.
        self.random = (self.index &* 0x9e37_79b9_7f4a_7c15) ^ ((sequence &+ run) &* 0xbf58_476d_1ce4_e5b9)
        self.replyLimit = replyLimit
        self.hasMetLimit = false
    }
}

extension SessionTable {
    /// How a block stands to its session (docs/internals/fault-model.md, "Exactly once").
    enum BlockStart {
        /// The block's run was retired or never opened, so the whole block is refused.
        case refused
        /// Earlier blocks were lost on the way to the leader. This one takes no effect, or commands would be applied
        /// out of order.
        case gap(expected: UInt64)
        /// The block's commands from this sequence on are new. Earlier ones are retries, and are not applied again:
        /// their replies are kept, or the origin has had them.
        case new(session: Int, sequence: UInt64, commands: ByteCursor)
    }

    @inline(__always)
    mutating func begin(_ block: CommandsPayload.Block) -> BlockStart {
        guard let at = self.index(of: block.origin, run: block.run) else { return .refused }
        let expected = self[at].lastSequence + 1
        guard block.firstSequence <= expected else { return .gap(expected: expected) }
        // The origin has had the replies below this sequence, so they are no longer kept for retries.
        self[at].forget(below: min(block.lowestUnanswered, expected))

        var commands = ByteCursor(block.commands)
        var sequence = block.firstSequence
        while sequence < block.end, sequence < expected {
            sequence = CommandsPayload.nextCommand(&commands) == nil ? block.end : sequence + 1
        }
        return .new(session: at, sequence: sequence, commands: commands)
    }

    /// Opens the run's session, and tells the machine if the node has restarted. Returns false if a later run is known.
    mutating func open(_ node: NodeID, _ run: Run, in machine: any StateMachine, _ call: inout Call) -> Bool {
        let before = OriginStream.nodeRun(self.run(of: node))
        guard self.open(node, run) else { return false }
        // A new stream of the same run is no restart, so the machine keeps what that run holds.
        if before != OriginStream.nodeRun(run) {
            machine.began(OriginStream.nodeRun(run), of: node, after: before, &call)
        }
        return true
    }
}

extension SnapshottingState {
    /// Applies the payload of a decision: u16 version, and a command. False if the version is not known.
    func decide(by payload: [UInt8], _ call: inout Call, knows: (UInt16) -> Bool) -> Bool {
        payload.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            // A malformed decision has no effect, alike on all replicas. One of an unknown version stops this replica
            // instead, because others would give it an effect.
            guard let version = cursor.u16() else { return true }
            guard knows(version) else { return false }
            call.version = version
            _ = self.apply(cursor.rest, &call)
            return true
        }
    }
}

extension EvictingState {
    /// Applies the payload of a decision: u16 version, and the victims. False if the version is not known.
    func evict(by payload: [UInt8], _ call: inout Call, knows: (UInt16) -> Bool) -> Bool {
        payload.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            guard let version = cursor.u16() else { return true }
            guard knows(version) else { return false }
            call.version = version
            self.evict(cursor.rest, &call)
            return true
        }
    }
}
