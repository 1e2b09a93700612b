import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import Glibc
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
        ])

    struct Create: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Back up the cluster now.",
            discussion: "Stores only what the target's latest backup lacks. No schedule deletes this backup.")
        @OptionGroup var location: BackupLocation
        @Flag(help: "Store everything again, and rely on no earlier backup.") var full = false
        @OptionGroup var rate: BackupRate
        @OptionGroup var target: Target

        func perform() throws {
            let (destination, rate) = (try self.location.target(), try self.rate.bytes())
            let cluster = try self.target.backupClient()
            var job = try BackupJob(of: cluster, to: destination, maxRate: rate)
            job.isFull = self.full
            Interruption.deferFirst()
            let manifest = try withBackupProgress { progress in
                try job.run { activity, bytes in
                    guard !Interruption.hasCome else { throw BackupError("interrupted") }
                    try progress(activity, bytes)
                }
            }
            var attempt = BackupStatus.Attempt(node: nil, target: destination.location, started: manifest.started)
            (attempt.id, attempt.bytes, attempt.ended) = (manifest.id, manifest.bytes, UInt32(clamping: time(nil)))
            do {
                try cluster.changeStatus { current in
                    var status = current
                    status.last_good = attempt
                    return .report(status)
                }
            } catch { note("The backup is complete, but `backup status` will not show it: \(error).") }
            let summary = Summary(manifest)
            let protection = destination.key == nil ? "not encrypted" : "encrypted"
            print(
                self.target.json
                    ? encoded(summary) : "created \(summary.text), \(size(manifest.newBytes)) new, \(protection)")
        }
    }

    struct List: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "List a target's backups, oldest first. Needs no cluster.")
        @OptionGroup var location: BackupLocation
        @OptionGroup var target: Target

        func perform() throws {
            let destination = try self.location.target()
            guard !destination.isDirectory || access(destination.location, F_OK) == 0 else {
                throw BackupError("\(destination.location): \(String(cString: strerror(errno)))")
            }
            let repository = try destination.open()
            let rows = try repository.backups().map { name in
                let manifest = name.isComplete ? try repository.intactManifest(of: name) : nil
                var row =
                    manifest.map { Summary($0) }
                    ?? Summary(id: "\(name.id)", state: name.isComplete ? "corrupt" : "unfinished")
                row.scheduled = name.series != BackupName.manualSeries
                return row
            }
            guard !self.target.json else { return print(encoded(["backups": rows])) }
            print(
                rows.isEmpty
                    ? "No backups." : "id               made by   started              spaces       size        new")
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
            let repository = try self.location.target().open()
            let chosen = try repository.find(self.id)
            // A wrong key is one error, and not one for each backup.
            _ = try repository.intactManifest(of: chosen)
            var verifier = Verifier(repository)
            var (rows, failures) = ([Summary](), [String]())
            for name in self.id == nil ? try repository.backups().filter(\.isComplete) : [chosen] {
                do {
                    let manifest = try repository.manifest(of: name)
                    try withBackupProgress { progress in
                        try verifier.check(manifest) { try progress("checking \(name.id)", $0) }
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
            try repository.remove(repository.find(self.id))
            print(self.target.json ? encoded(Summary(id: self.id, state: "removed")) : "removed \(self.id)")
        }
    }
}
