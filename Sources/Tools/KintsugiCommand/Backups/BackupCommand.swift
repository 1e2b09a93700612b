import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import ByteText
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
            Create.self, Schedule.self, Unschedule.self, Status.self, List.self, Verify.self, Restore.self, Remove.self,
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
            var job = try BackupJob(of: cluster, to: destination, maxRate: rate)
            job.isFull = self.full
            job.selection = self.spaces.selection
            job.cancellation = { Interruption.hasCome ? "interrupted" : nil }
            let status = try cluster.ask(.backup(.status), for: BackupStatus.self)
            if status.schedule?.target == destination.location { job.expected = status.last_written }
            Interruption.deferFirst()
            let manifest = try withBackupProgress { try job.run(progress: $0) }
            // A backup of some spaces must not silence the alert for an old backup.
            if manifest.shortfall == nil, self.spaces.space.isEmpty { Self.record(manifest, in: destination, cluster) }
            var summary = Summary(manifest)
            summary.error = manifest.shortfall.map { Summary.Failure(code: 1, message: "\($0).") }
            let protection = destination.key == nil ? "not encrypted" : "encrypted"
            print(
                self.target.json
                    ? encoded(summary) : "created \(summary.text), \(size(manifest.newBytes)) new, \(protection)")
            guard let shortfall = manifest.shortfall else { return }
            note("kintsugi: \(shortfall.escapedForTerminal()).")
            throw ExitCode(1)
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
            abstract: "List a target's backups, oldest first. Needs no cluster.")
        @OptionGroup var location: BackupLocation
        @OptionGroup var target: Target

        func perform() throws {
            let repository = try self.location.existingRepository()
            let rows = try repository.backups().map { try Summary($0, in: repository) }
            guard !self.target.json else { return print(encoded(["backups": rows])) }
            print(rows.isEmpty ? "No backups." : Summary.heading)
            for row in rows { print(row.line) }
        }
    }

    struct Verify: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Read and check every byte of a target's backups. Needs no cluster.",
            discussion: "Exits 1 if one of them cannot be restored.")
        @OptionGroup var location: BackupLocation
        @Option(help: "Only this backup.") var id: String?
        @OptionGroup var target: Target

        func perform() throws {
            let source = try self.location.target()
            let repository = try source.open()
            let chosen = try repository.find(self.id)
            // A wrong key is one error, and not one for each backup.
            _ = try repository.intactManifest(of: chosen)
            var verifier = Verifier(repository)
            var (rows, failures) = ([Summary](), [String]())
            for name in self.id == nil ? try repository.backups().filter(\.isFinished) : [chosen] {
                do {
                    let manifest = try repository.manifest(of: name)
                    try source.whileReading(self.id == nil ? [] : [name]) {
                        try withBackupProgress { progress in
                            try verifier.check(manifest) { try progress("checking \(name.id)", $0) }
                        }
                    }
                    rows.append(Summary(manifest))
                    if !self.target.json { print("verified \(Summary(manifest).text)") }
                } catch {
                    // The schedule may have deleted it meanwhile.
                    if try self.id != nil || repository.backups().contains(name) {
                        failures.append("\(name.id) cannot be restored: \(error)")
                    }
                }
            }
            guard failures.isEmpty else {
                throw BackupError(
                    "\(failures.joined(separator: "; ")). `kintsugi backup create --full` makes one that shares nothing with it"
                )
            }
            if self.target.json { print(encoded(["backups": rows])) }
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
            try repository.remove(repository.find(self.id), at: secondsSince1970())
            print(self.target.json ? encoded(Summary(id: self.id, state: "removed")) : "removed \(self.id)")
        }
    }
}
