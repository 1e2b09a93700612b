import Archiving
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Catalog
import Platform
import PointInTime
import Replication
import Terminal

extension BackupCommand {
    struct Events: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "List what looks like a mistake in a continuous archive. Needs no cluster.",
            discussion: """
                Finds flushes, dropped and truncated tables, mass deletions and dropped spaces, by replaying the archive. \
                Times are in UTC. Give an event to `backup restore --before` or `backup open --before`.
                  kintsugi backup events /backups --space shop --since 2h --key-file key
                """)

        @OptionGroup var location: BackupLocation
        @Option(help: ArgumentHelp("Only this space. May be repeated.", valueName: "name")) var space: [String] = []
        @Option(help: ArgumentHelp("How far back to look, or from which time on.", valueName: "time")) var since = "1h"
        @OptionGroup var scratch: ScratchOption
        @OptionGroup var target: Target

        private struct Row: Encodable {
            var id: String
            var time: String
            var space: String
            var kind: String
            var count: Int?
            var description: String
            /// Otherwise its beginning is a guess.
            var exact: Bool
            var history: String?
        }

        private struct Outcome: Encodable {
            var since: String
            var events: [Row]
            var warnings: [String]
        }

        func perform() throws {
            let now = WallTime(nanoseconds: realTime())
            guard
                let since = MomentParser.moment(ago: self.since, now: now) ?? MomentParser.moment(self.since, now: now)
            else {
                throw CommandFailure.usage(
                    "--since takes a duration such as 2h, or a time such as \(MomentParser.examples).")
            }
            let origin = try self.location.target()
            let archives = try self.archives(in: origin)
            let search = try withInterruptibleProgress { progress in
                var search = try EventSearch(
                    of: self.space, since: since, in: origin.open(),
                    scratch: Scratch(in: self.scratch.scratch), progress: progress)
                for archive in archives { try search.search(archive, in: origin) }
                return search
            }
            let rows = search.events.map {
                Row(
                    id: "\($0.id)", time: timestamp($0.time), space: $0.space, kind: $0.kind.rawValue, count: $0.count,
                    description: $0.description, exact: !$0.isGuess, history: $0.history?.description)
            }
            let periods = archives.flatMap(\.namedSpaces).filter { self.space.isEmpty || self.space.contains($0.name) }
                .flatMap(\.periods)
            let outcome = Outcome(since: timestamp(since), events: rows, warnings: search.failures)
            print(
                self.target.json
                    ? encoded(outcome) : Self.text(outcome, since: since, periods, namesHistory: archives.count > 1))
            for failure in search.failures { note("Warning: \(failure).") }
            if !search.failures.isEmpty { throw ExitCode(1) }
        }

        private func archives(in origin: BackupTarget) throws -> [StoredArchive] {
            let archives = try StoredArchive.all(in: origin.existingRepository())
            guard !archives.isEmpty else { throw ReplayPlan.noArchive }
            let known = Set(archives.flatMap(\.namedSpaces).map(\.name))
            if let unknown = self.space.first(where: { !known.contains($0) }) {
                throw BackupError(
                    "the archive has no space '\(unknown)', only \(known.sorted().joined(separator: ", "))")
            }
            return archives
        }

        private static func text(
            _ outcome: Outcome, since: WallTime, _ periods: [SpacePeriods.Period], namesHistory: Bool
        ) -> String {
            guard !outcome.events.isEmpty else {
                guard let start = periods.map(\.lowerBound).min(), let end = periods.map(\.upperBound).max(),
                    end >= since
                else {
                    return "The archive has nothing since \(outcome.since)."
                }
                return
                    "No events between \(timestamp(max(start, since))) and \(timestamp(end)), where the archive ends."
            }
            let idWidth = (outcome.events.map(\.id.utf8.count).max() ?? 0) + 2
            let width = (outcome.events.map(\.space.utf8.count).max() ?? 0) + 2
            return outcome.events.map { row in
                let guess = row.exact ? "" : " (its beginning is a guess)"
                let history = namesHistory ? row.history.map { ", in history \($0)" } ?? "" : ""
                return
                    "\(row.id.padded(to: idWidth))\(row.time)  \(row.space.padded(to: width))\(row.description)\(guess)\(history)"
                    .escapedForTerminal()
            }
            .joined(separator: "\n")
        }
    }
}
