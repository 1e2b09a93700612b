package import Formats
package import Replication

/// Lists the clients' commands in entries, for the inspection of entries that were cut off.
package enum CommandList {
    package struct Command: Sendable {
        package var origin: NodeID
        package var run: Run
        package var sequence: UInt64
        package var bytes: [UInt8]

        /// The run of the origin node. `run` names one of that run's streams.
        package var nodeRun: Run { OriginStream.nodeRun(self.run) }
    }

    /// The commands of a quarantine file, in order. A command that reached the log twice is listed once.
    package static func commands(of entries: [Quarantine.Record]) -> [(entry: Quarantine.Record, command: Command)] {
        var seen: Set<[UInt64]> = []
        return entries.flatMap { entry in
            Self.commands(of: entry.payload, entry.kind)
                .filter { seen.insert([UInt64($0.origin.rawValue), $0.run, $0.sequence]).inserted }.map { (entry, $0) }
        }
    }

    package static func commands(of payload: [UInt8], _ kind: EntryKind) -> [Command] {
        guard kind == .commands else { return [] }
        return payload.withUnsafeBytes { bytes in
            var commands: [Command] = []
            var cursor = ByteCursor(bytes)
            _ = CommandsPayload.head(&cursor)
            while !cursor.isAtEnd, let block = CommandsPayload.next(&cursor) {
                var rest = ByteCursor(block.commands)
                for at in 0..<UInt64(block.count) {
                    guard let command = CommandsPayload.nextCommand(&rest) else { break }
                    // A command without an address is void: its origin gave it up, and it has no content to list.
                    guard command.baseAddress != nil else { continue }
                    commands.append(
                        Command(
                            origin: block.origin, run: block.run, sequence: block.firstSequence + at,
                            bytes: Array(command)))
                }
            }
            return commands
        }
    }
}
