import ByteText
import PostgresFailover

/// What `pg_controldata` says of a copy.
struct ControlFile: Equatable {
    /// Of the latest checkpoint.
    let timeline: Int
    let checkpoint: LSN
    /// Where a replay begins.
    let redo: LSN
    /// The pages may have changes from up to here.
    let consistentAt: LSN
    /// The copy was cloned or rewound, and has not yet replayed the WAL of that time.
    let isInBackup: Bool

    /// Nil if the file is corrupt.
    init?(_ lines: [String]) {
        func text(_ name: String) -> String? {
            lines.lazy.compactMap { $0.removing(prefix: name + ":") }.first?.trimmed
        }
        func position(_ name: String) -> LSN? { text(name).flatMap { LSN(postgres: $0) } }
        guard let timeline = text("Latest checkpoint's TimeLineID").flatMap({ Int($0) }), timeline >= 1,
            let checkpoint = position("Latest checkpoint location"),
            let redo = position("Latest checkpoint's REDO location"),
            let consistentAt = position("Minimum recovery ending location"),
            let backupStart = position("Backup start location"),
            !lines.contains(where: { $0.lowercased().contains("warning") })
        else { return nil }
        self.timeline = timeline
        self.checkpoint = checkpoint
        self.redo = redo
        self.consistentAt = consistentAt
        self.isInBackup = backupStart != 0
    }
}
