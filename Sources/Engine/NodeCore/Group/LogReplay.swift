import Formats
package import Replication

/// Rebuilds a group's state from its snapshot and log, without a running node. Only for machines whose commands never pause.
package struct LogReplay {
    private let machine: any StateMachine
    private var sessions = SessionTable()

    /// - Parameter snapshot: its blocks; empty if the log begins with the group.
    package init(_ machine: any StateMachine, snapshot: [[UInt8]]) throws {
        self.machine = machine
        guard !snapshot.isEmpty else { return }
        var blocks = SessionTable.Blocks()
        let sessions = snapshot.prefix { blocks.areSessions($0) }
        guard case .whole(let table) = Array(sessions.joined()).withUnsafeBytes(SessionTable.decode) else {
            throw MalformedBytes("a snapshot's sessions are malformed")
        }
        self.sessions = table
        for at in sessions.endIndex..<snapshot.endIndex {
            try snapshot[at].withUnsafeBytes { try machine.restore($0, isLast: at == snapshot.endIndex - 1) }
        }
    }

    package mutating func apply(_ entry: Entry) {
        var call = Call(index: entry.index, time: entry.time)
        switch entry.kind {
        case .empty: if !entry.payload.isEmpty { self.sessions.endStreams() }
        case .session: if let (node, run) = SessionPayload.decode(entry.payload) { _ = self.sessions.open(node, run) }
        case .decision: _ = entry.payload.withUnsafeBytes { self.machine.apply($0, &call) }
        case .commands:
            entry.payload.withUnsafeBytes { bytes in
                var cursor = ByteCursor(bytes)
                (call.stateLimit, call.version) = CommandsPayload.head(&cursor)
                while let block = CommandsPayload.next(&cursor) { self.apply(block, &call) }
            }
        case .membership, .time, .checkpoint: break
        }
    }

    /// By the rules of `NodeCore.applyBlock`: only the next command of an open session takes effect.
    private mutating func apply(_ block: CommandsPayload.Block, _ call: inout Call) {
        guard let at = self.sessions.index(of: block.origin, run: block.run) else { return }
        var commands = ByteCursor(block.commands)
        var sequence = block.firstSequence
        while let command = CommandsPayload.nextCommand(&commands) {
            if sequence == self.sessions[at].lastSequence + 1 {
                if command.baseAddress != nil { _ = self.machine.apply(command, &call) }
                self.sessions[at].lastSequence = sequence
            }
            sequence &+= 1
        }
    }
}
