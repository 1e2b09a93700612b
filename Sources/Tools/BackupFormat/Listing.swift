import ByteText

/// What the folder `backups` holds. Earlier releases ignore the objects whose names do not begin with an ID.
struct Listing: Equatable {
    /// Oldest first. Includes the marker that a crash left beside a manifest.
    private(set) var names: [BackupName] = []
    private(set) var marks: [ReadMark] = []
    private(set) var removals: [Removal] = []

    init(_ objects: [String]) throws(BackupError) {
        for text in objects {
            if let name = BackupName(text) {
                self.names.append(name)
            } else if let mark = ReadMark(text) {
                self.marks.append(mark)
            } else if let removal = Removal(text) {
                self.removals.append(removal)
            } else if BackupID(owning: text) != nil {
                throw BackupError("the target holds backups/\(text), which this program does not understand")
            }
        }
        self.names.sort { $0.id < $1.id }
    }

    /// Oldest first, finished or not.
    var backups: [BackupName] {
        let finished = Set(self.names.filter(\.isFinished).map(\.id))
        return self.names.filter { $0.isFinished || !finished.contains($0.id) }
    }

    var lastSequence: UInt32 { (self.names.map(\.id) + self.removals.map(\.id)).max()?.sequence ?? 0 }

    /// Whether it has this scheduled backup, a later one of the series, or the note that `remove` leaves for one of them.
    func hasTrace(of backup: BackupID, in series: String) -> Bool {
        let known = self.backups.filter(\.isFinished).map(Removal.init(of:)) + self.removals
        return known.contains { BackupName.stem(of: $0.series) == series && $0.id >= backup }
    }

    func beingRead(at now: UInt32) -> Set<BackupID> { Set(self.marks.filter { $0.holds(at: now) }.map(\.id)) }
}

/// `removed.ID.SERIES`, an empty object: a schedule's latest backup was removed on purpose, and so is not lost. It
/// matters to a schedule whose target has no identity yet.
struct Removal: Equatable, CustomStringConvertible {
    var id: BackupID
    var series: String

    init(of name: BackupName) {
        self.id = name.id
        self.series = name.series
    }

    init?(_ text: String) {
        guard let rest = text.removing(prefix: "removed."), let id = BackupID(owning: rest),
            let series = rest.cut(at: ".")?.after
        else { return nil }
        self.id = id
        self.series = series
    }

    var description: String { "removed.\(self.id).\(self.series)" }
}
