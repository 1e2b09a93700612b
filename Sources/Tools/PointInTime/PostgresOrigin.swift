import Archiving
import BackupFormat
import ByteText
import Replication

/// Names a base of PostgreSQL in an archive, and how much of the WAL after it counts. It is all that a restore tells the
/// node that installs the files.
struct PostgresOrigin: Equatable {
    let history: HistoryName
    let backup: String
    let stream: StreamID
    /// When the stream's chain began.
    let since: WallTime
    /// The last commit that counts ends here, or earlier.
    let end: UInt64
    let moment: WallTime

    var text: String {
        let numbers = [self.stream.group.rawValue, self.since.nanoseconds, self.end, self.moment.nanoseconds]
        return (["\(self.history)", self.backup] + numbers.map { "\($0)" }).joined(separator: "/")
    }

    /// Nil if the archive lacks the chain or the base.
    func part(in archive: StoredArchive) -> ReplayPlan.Part? {
        let chains = archive.spaces.flatMap(\.chains)
        guard let chain = chains.first(where: { $0.source.stream == self.stream && $0.since == self.since }),
            let base = archive.bases(of: chain).first(where: { "\($0.backup.name.id)" == self.backup })
        else { return nil }
        var part = ReplayPlan.Part(chain, from: base, until: self.moment)
        part.stop = self.end + 1
        return part
    }
}

extension PostgresOrigin {
    /// - Parameter run: of the WAL, after its walk.
    init(of run: BatchWalk.Run) {
        self.init(
            history: run.part.backup.archive, backup: "\(run.part.backup.name.id)",
            stream: run.part.chain.source.stream, since: run.part.chain.since, end: run.replay.position.index,
            moment: run.moment)
    }

    init?(_ text: String) {
        let fields = text.fields("/")
        let numbers = fields.dropFirst(2).compactMap { Int64($0) }.compactMap { UInt64(exactly: $0) }
        guard fields.count == 6, numbers.count == 4, let history = HistoryName(fields[0]) else { return nil }
        self.init(
            history: history, backup: fields[1], stream: StreamID(GroupID(rawValue: numbers[0]), isWAL: true),
            since: WallTime(nanoseconds: numbers[1]), end: numbers[2], moment: WallTime(nanoseconds: numbers[3]))
    }
}
