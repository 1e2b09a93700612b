import AdminAPI
import Archiving
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Glibc
import Platform
import Terminal

struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Back up and restore the whole cluster, in a directory or in S3.",
        discussion: """
            A backup holds every space with its number and settings, and the users and S3 keys. An S3 target takes \
            AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION from the environment.
              kintsugi backup create /backups --dir /tmp/k
              kintsugi backup schedule /backups --every 1h --keep 48 --dir /tmp/k
              kintsugi backup verify /backups
              kintsugi backup restore /backups --dir /tmp/new
            """,
        subcommands: [
            Create.self, Schedule.self, Unschedule.self, Status.self, List.self, Events.self, Verify.self, Restore.self,
            Open.self, Remove.self,
            Prune.self,
        ])

    struct Create: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Back up the cluster now.",
            discussion: """
                Stores only what the target's latest backup lacks. No schedule deletes this backup. If a space or an \
                object cannot be read, it saves the rest, names what is missing, and exits 1.
                """)
        @OptionGroup var location: BackupLocation
        @Flag(help: "Store everything again, and rely on no earlier backup.") var full = false
        @OptionGroup var spaces: BackupSpaces
        @OptionGroup var rate: BackupRate
        @OptionGroup var target: Target

        func perform() throws {
            let (destination, rate) = (try self.location.target(), try self.rate.bytes())
            let cluster = try self.target.backupClient()
            let status = try cluster.ask(.backup(.status), for: BackupStatus.self)
            var job = try BackupJob(of: cluster, to: destination.confirmed(by: status, of: cluster), maxRate: rate)
            job.isFull = self.full
            job.selection = self.spaces.selection
            job.cancellation = { Interruption.hasCome ? "interrupted" : nil }
            if destination.isDirectory { self.prepare(destination.location, for: status.schedule) }
            Interruption.deferFirst()
            let manifest = try withBackupProgress { try job.run(progress: $0) }
            // A backup of some spaces must not silence the alert for an old backup.
            if manifest.shortfall == nil, self.spaces.covers(status.schedule) {
                Self.record(manifest, in: destination, cluster)
            }
            var summary = Summary(manifest)
            summary.error = manifest.shortfall.map { Summary.Failure(code: 1, message: "\($0).") }
            let protection = destination.key == nil ? "not encrypted" : "encrypted"
            print(
                self.target.json
                    ? encoded(summary) : "created \(summary.text), \(size(manifest.newBytes)) new, \(protection)")
            if let apart = manifest.apart, !apart.isEmpty {
                note("Warning: \(Manifest.caveat(ofAnotherMoment: apart)).")
            }
            guard let shortfall = manifest.shortfall else { return }
            note("kintsugi: \(shortfall.escapedForTerminal()).")
            throw ExitCode(1)
        }

        /// Root writes as the user whose backups are in a target. So it begins one that is meant for the nodes as their user.
        private func prepare(_ path: String, for schedule: BackupStatus.Schedule?) {
            guard let owner = Owner(of: path + "/", "/" + path.fields("/").dropLast().joined(separator: "/") + "/"),
                schedule?.target.fields("/") == path.fields("/")
                    || owner.user == self.target.nodeDirectory.flatMap({ Owner(of: $0 + "/") })?.user
            else { return }
            try? owner.onThisThread {
                for folder in [path, "\(path)/\(Folder.backups.rawValue)"] { try Files.makeDirectory(folder) }
                try Files.syncDirectory(path + "/..")
            }
        }

        private static func record(_ manifest: Manifest, in destination: BackupTarget, _ cluster: ClusterClient) {
            var attempt = BackupStatus.Attempt(node: nil, target: destination.location, started: manifest.started)
            attempt.id = manifest.id
            attempt.bytes = manifest.bytes
            attempt.ended = secondsSince1970()
            do {
                try cluster.changeStatus { current in
                    var status = current
                    status.last_good = attempt
                    return .report(status)
                }
            } catch { note("The backup is complete, but `backup status` will not show it: \(error).") }
        }
    }

    struct List: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract:
                "List a target's backups, oldest first, and the moments that its archive restores. Needs no cluster.")
        @OptionGroup var location: BackupLocation
        @OptionGroup var target: Target

        private struct Listed: Encodable {
            var backups: [Summary]
            var archives: [Archive]?
        }

        private struct Archive: Encodable {
            /// The two days that are kept by default. Listing a year would take an hour.
            private static let depth = ArchiveAudit.Depth.names(ofLast: 200_000)

            var cluster: String
            var history: Int
            var name: String
            var last_base: String
            var spaces: [ArchiveStatus.Space]
            var holes: [String]?

            init(_ archive: StoredArchive, in repository: Repository) throws {
                let holes = try ArchiveAudit(archive, in: repository).holes(by: Self.depth, leavesNotes: false)
                self.holes = holes.isEmpty ? nil : holes.map(\.description)
                self.cluster = "\(archive.founding.cluster)"
                self.history = archive.name.recoveries
                self.name = "\(archive.name)"
                self.last_base = archive.backups.last.map { "\($0.name.id)" } ?? ""
                self.spaces = archive.namedSpaces.filter { $0.isFollowed || !$0.periods.isEmpty }.map {
                    ArchiveStatus.Space($0, without: holes)
                }
            }
        }

        func perform() throws {
            let repository = try self.location.existingRepository()
            let rows = try repository.backups().map { try Summary($0, in: repository) }
            let archives = try StoredArchive.all(in: repository).reversed().map { try Archive($0, in: repository) }
            guard !self.target.json else {
                return print(encoded(Listed(backups: rows, archives: archives.isEmpty ? nil : archives)))
            }
            print(rows.isEmpty ? "No backups." : Summary.heading)
            for row in rows { print(row.line) }
            for archive in archives {
                print("\nThe archive of history \(archive.name), with bases up to \(archive.last_base), restores:")
                for line in archive.spaces.lines { print(line) }
                for hole in archive.holes ?? [] { print("  DAMAGED: \(hole)") }
            }
        }
    }

    struct Remove: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Delete a backup, and the data that no other one uses.")
        @OptionGroup var location: BackupLocation
        @Option(help: "The backup.") var id: String
        @OptionGroup var target: Target

        func perform() throws {
            let repository = try self.location.target().open()
            let name = try repository.find(self.id)
            try repository.remove(name, at: secondsSince1970())
            if name.isBase, name.isFinished {
                note(
                    "Warning: it held bases, so moments that no earlier base leads to are gone: see `kintsugi backup list`."
                )
            }
            print(self.target.json ? encoded(Summary(id: self.id, state: "removed")) : "removed \(self.id)")
        }
    }
}
