import Catalog
package import Formats
package import Replication

/// A file of `quarantine/`, and whose commands are in it.
package struct KeptTail: Sendable {
    /// Consecutive commands of one stream.
    private struct Stretch {
        var node: NodeID
        var stream: Run
        var sequences: ClosedRange<UInt64>
        var bytes: UInt64
    }

    package var name: String
    package var group: GroupID
    var first: (index: LogIndex, term: Term)
    private var stretches: [Stretch] = []

    package init(name: String, _ item: Quarantine.Item) {
        self.name = name
        self.group = item.group
        self.first = (item.entries.first?.index ?? 0, item.entries.first?.term ?? 0)
        for (_, command) in CommandList.commands(of: item.entries) {
            let bytes = UInt64(command.bytes.count)
            if let at = self.stretches.lastIndex(where: { $0.node == command.origin && $0.stream == command.run }),
                self.stretches[at].sequences.upperBound &+ 1 == command.sequence
            {
                self.stretches[at].sequences = self.stretches[at].sequences.lowerBound...command.sequence
                self.stretches[at].bytes += bytes
            } else {
                let only = command.sequence...command.sequence
                self.stretches.append(Stretch(node: command.origin, stream: command.run, sequences: only, bytes: bytes))
            }
        }
    }

    /// Whether the file holds no client's command.
    var isEmpty: Bool { self.stretches.isEmpty }

    /// Whether every node whose commands are in the file has said where its answers ended, or can no longer say so.
    func isCounted(by ledger: TailLedger, _ hasEnded: (NodeID, Run) -> Bool) -> Bool {
        ledger.item(with: self.name, of: nil)?.isSkippedCommand == true
            || self.stretches.allSatisfy {
                ledger.end(of: $0.stream, from: $0.node, into: self.group) != nil
                    || hasEnded($0.node, OriginStream.nodeRun($0.stream))
            }
    }

    /// Counts the lost writes that no other node counts: those of a run that ended without saying what it had answered, and the
    /// answered ones of a node that could not tell which of them were lost.
    func file(of node: NodeID, by ledger: TailLedger, _ hasEnded: (NodeID, Run) -> Bool) -> TailLedger.File {
        var file = TailLedger.File(node: node, name: self.name, writes: 0, bytes: 0, origins: [])
        for stretch in self.stretches {
            let first = stretch.sequences.lowerBound
            let count = UInt64(stretch.sequences.count)
            let end = ledger.end(of: stretch.stream, from: stretch.node, into: self.group)
            // A run that is still alive will say where its answers ended, so nothing is guessed for it.
            guard end != nil || hasEnded(stretch.node, OriginStream.nodeRun(stretch.stream)) else { continue }
            // Only answered commands are lost, since the origin sends the others again. If it has never said, any of
            // them may have been answered.
            var lost = count
            if let end { lost = end.answered < first ? 0 : min(count, end.answered - first + 1) }
            file.bytes += stretch.bytes * lost / count
            // Writes that their origin has counted itself must not be counted twice.
            guard lost > 0, end?.isCounted != true else { continue }
            file.writes += lost
            if !file.origins.contains(stretch.node) { file.origins.append(stretch.node) }
        }
        return file
    }
}
