/// An empty file beside the segments whose name is the newest generation that was made durable.
///
/// Without its newest segment a journal is a whole, shorter journal, and nothing in the other segments shows the loss:
///
/// 1. A and B acknowledge a write while C is away. B's newest segment is deleted.
/// 2. B and C elect a leader without that write.
///
/// So the head is renamed after the first batch of a segment is durable, and before that batch is acknowledged.
package enum JournalHead {
    private static let prefix = "head."

    package static func name(of generation: UInt64) -> String { Self.prefix + String(generation) }

    /// Nil for the name of any other file.
    package static func generation(of name: String) -> UInt64? {
        name.hasPrefix(Self.prefix) ? UInt64(name.dropFirst(Self.prefix.count)) : nil
    }
}

extension RecoveredJournal {
    /// Counts the disk as lost if the journal's directory names a segment that is not there. A journal without a head was written
    /// by an earlier release.
    package mutating func checkHead(among names: [String]) {
        guard let head = names.compactMap(JournalHead.generation).max(), head >= self.nextGeneration else { return }
        self.lost = self.lost ?? "the newest segment of the journal is missing"
    }
}
