import AdminAPI
import Archiving
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Catalog
import Glibc
import Platform
import PointInTime
import Replication
import Terminal

/// Which moment of a continuous archive is wanted.
struct ArchiveMoment: ParsableArguments {
    private static let end = "latest"
    private static let pollMicroseconds: UInt32 = 500_000

    @Option(
        help: ArgumentHelp(
            "A moment of the archive, such as '10m ago', 2026-03-01T14:03:07Z or latest.", valueName: "time"))
    var at: String?
    @Option(help: ArgumentHelp("The last moment before this event of `backup events`.", valueName: "event"))
    var before: String?

    var isGiven: Bool { self.at != nil || self.before != nil }

    /// Without a moment the spaces end together. With `--at latest`, each runs to its own end.
    func align(_ plan: inout ReplayPlan) { if !self.isGiven { plan.endAtOneMoment() } }

    func validate() throws {
        guard self.at == nil || self.before == nil else { throw ValidationError("Give either --at or --before.") }
        _ = try self.time()
    }

    /// Nil for the end of the archive.
    func time() throws -> WallTime? {
        if let before {
            guard let event = EventID(before.trimmed) else {
                throw ValidationError(
                    "'\(before.escapedForTerminal())' is no event: copy one from `kintsugi backup events`.")
            }
            return event.momentBefore
        }
        guard let at, at != Self.end else { return nil }
        guard let moment = MomentParser.moment(at, now: WallTime(nanoseconds: realTime())) else {
            throw ValidationError("--at takes a time such as \(MomentParser.examples).")
        }
        return moment
    }

    /// - Parameter id: of a backup. Only its archive is used, and without a moment, that of the backup itself.
    func plan(of spaces: [String], id: String?, for own: HistoryName?, in repository: Repository) throws -> ReplayPlan {
        // A time such as '10m ago' must not move while the target is read.
        var moment = try self.time()
        var archives = try StoredArchive.all(in: repository, upTo: id)
        if id == nil { try StoredArchive.refuseIfOneIsHidden(from: archives, for: own, in: repository) }
        if let moment { archives = try Self.wait(for: moment, of: spaces, in: archives, from: repository) }
        if id != nil, !self.isGiven, let archive = archives.first, let backup = archive.backups.last {
            let named = archive.spaces.filter { spaces.contains($0.name) }
            let ends = (named.isEmpty ? archive.spaces.filter(\.isCurrent) : named).compactMap(
                \.periods.last?.upperBound)
            moment = min(WallTime(nanoseconds: backup.bases.finished), ends.min() ?? WallTime(nanoseconds: .max))
        }
        let event = self.before.flatMap { EventID($0.trimmed) }
        let holder = archives.first { event?.isIn($0) == true }?.name
        // The event tells which history is meant, unless the cluster has an archive and the event is a stranger's.
        let owned = archives.map(\.name).filter { own?.includes($0) == true }
        let meant = holder.flatMap { owned.isEmpty || owned.contains($0) ? $0 : nil } ?? own
        var plan = try ReplayPlan(spaces, at: moment, from: archives, for: meant)
        try event?.refine(&plan)
        if let moment, event == nil { plan.warnOfLeads(at: moment, now: WallTime(nanoseconds: realTime())) }
        if moment != nil, !self.isGiven { plan.warnOfPostgresClocks() }
        self.align(&plan)
        return plan
    }

    /// Returns the archives once they have reached a recent moment, or as they are when the wait ends.
    private static func wait(
        for moment: WallTime, of spaces: [String], in archives: [StoredArchive], from repository: Repository
    ) throws -> [StoredArchive] {
        let deadline = monotonicNow() + Uploader.longestSilence
        return try archives.map { found in
            var archive = found
            while archive.isApproaching(moment, in: spaces), monotonicNow() < deadline {
                usleep(Self.pollMicroseconds)
                archive = try StoredArchive(archive.backups, in: repository)
            }
            return archive
        }
    }
}

struct ScratchOption: ParsableArguments {
    @Option(help: ArgumentHelp("Where a replay keeps its files. Default: $TMPDIR, or /var/tmp.", valueName: "dir"))
    var scratch: String?
}

/// Shows progress, and lets the first interruption end the work so that it can tidy up.
func withInterruptibleProgress<Value>(_ body: (@escaping BackupProgress) throws -> Value) rethrows -> Value {
    Interruption.deferFirst()
    return try withBackupProgress { show in
        try body { activity, bytes in
            guard !Interruption.hasCome else { throw BackupError("interrupted") }
            try show(activity, bytes)
        }
    }
}

/// Where a space that comes from an archive ends.
struct SpaceMoment: Encodable {
    var space: String
    var time: String

    init(_ end: PastCluster.SpaceEnd) {
        self.space = end.name
        self.time = timestamp(end.time)
    }
}

extension [ArchiveStatus.Space] {
    /// One for each period.
    var lines: [String] {
        func time(_ milliseconds: UInt64) -> String { timestamp(WallTime(nanoseconds: milliseconds &* 1_000_000)) }
        let width = (self.map(\.name.utf8.count).max() ?? 0) + 2
        return self.flatMap { space in
            var periods = space.periods.map { "\(time($0.from_ms)) to \(time($0.until_ms))" }
            if periods.isEmpty { periods = ["no moment yet"] }
            if space.state != .archiving { periods[periods.count - 1] += ", \(space.state.rawValue)" }
            return periods.map { "  " + space.name.padded(to: width) + $0 }
        }
    }
}
