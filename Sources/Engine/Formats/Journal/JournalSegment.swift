package import Replication

/// A segment file and what it is still needed for.
package struct JournalSegment: Sendable, Equatable {
    package var file: UInt32
    package var generation: UInt64
    /// Highest index of each group in it that has not been truncated since, sorted by group.
    package var highest: [(group: GroupID, index: LogIndex)] = []
    /// Where its last batch ends, the one that is being written included.
    package var endBlock = 0

    package init(file: UInt32, generation: UInt64) {
        self.file = file
        self.generation = generation
    }

    package static func == (a: JournalSegment, b: JournalSegment) -> Bool {
        a.file == b.file && a.generation == b.generation
    }

    mutating func note(_ group: GroupID, _ index: LogIndex) {
        let at = self.highest.place(of: group) { $0.group }
        if at < self.highest.count, self.highest[at].group == group {
            self.highest[at].index = max(self.highest[at].index, index)
        } else {
            self.highest.insert((group, index), at: at)
        }
    }

    /// Truncated entries are not needed. No snapshot of an idle group would reach them, and all groups share the journal.
    mutating func truncate(_ group: GroupID, after index: LogIndex) {
        let at = self.highest.place(of: group) { $0.group }
        guard at < self.highest.count, self.highest[at].group == group else { return }
        self.highest[at].index = min(self.highest[at].index, index)
    }
}
