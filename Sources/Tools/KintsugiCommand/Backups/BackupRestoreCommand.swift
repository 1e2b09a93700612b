import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import Terminal

extension BackupCommand {
    struct Restore: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Restore a whole backup, one space, or some objects into a running cluster.",
            discussion: """
                Checks every byte before it changes anything, and compares the result with the backup. --replace \
                builds each space beside the live one, and swaps them when it is whole.
                  kintsugi backup restore /backups --dir /tmp/new
                  kintsugi backup restore /backups --space shop --as shop-old --dir /tmp/k
                  kintsugi backup restore /backups --space shop --replace --dir /tmp/k
                  kintsugi backup restore /backups --space photos --prefix 2024/ --dir /tmp/k
                """)
        @OptionGroup var location: BackupLocation
        @Option(help: "The backup. Default: the latest whole copy of each space.") var id: String?
        @Option(help: ArgumentHelp("Restore only this space, and no users. May be repeated.", valueName: "name"))
        var space: [String] = []
        @Option(
            name: .customLong("as"), help: ArgumentHelp("Restore the one --space under this name.", valueName: "name"))
        var newName: String?
        @Option(help: "Restore only the objects whose keys begin so, into the live bucket.") var prefix: String?
        @Flag(help: "Overwrite spaces and users of the same names; with --prefix, objects.") var replace = false
        @OptionGroup var target: Target

        func validate() throws {
            guard self.space.count == 1 || self.newName == nil && self.prefix == nil else {
                throw ValidationError("--as and --prefix need exactly one --space.")
            }
        }

        func perform() throws {
            let origin = try self.location.target()
            let repository = try origin.open()
            let choice = try repository.choose(id: self.id, only: self.space)
            let sources = try choice.sources.map {
                try RestoreSource($0.space, as: self.newName, prefix: self.prefix, isChosen: self.id != nil)
            }
            var manifest = choice.manifest
            manifest.spaces = sources.map(\.space)
            if !self.space.isEmpty { manifest.users = nil }
            var job = RestoreJob(sources, usersOf: manifest, from: repository, into: try self.target.backupClient())
            job.replaces = self.replace
            job.merges = self.prefix != nil

            var warnings: [String] = []
            func warn(_ warning: String) {
                warnings.append(warning)
                note("Warning: \(warning).")
            }
            for source in choice.sources where "\(source.backup.id)" != manifest.id {
                warn(
                    "\(source.space.definition.name) comes from the earlier backup \(source.backup.id) of "
                        + localDate(Int(source.started)))
            }
            if self.id == nil, self.space.isEmpty {
                for other in try choice.passedOver(in: repository) {
                    warn(
                        "backup \(other.backup.id) of another cluster has \(other.spaces.joined(separator: ", ")), "
                            + "which this one lacks: to restore that backup, pass --id")
                }
            }
            let failures = try origin.whileReading(choice.backups) { try Self.run(&job, warn: warn) } + choice.gaps
            guard failures.isEmpty else {
                let others = sources.count > 1 ? ". Other spaces are restored" : ""
                throw BackupError(failures.joined(separator: "; ") + others)
            }
            var summary = Summary(manifest)
            // What this backup lacks has come from earlier ones, or was not asked for.
            summary.state = "complete"
            summary.missing = nil
            summary.spaces = sources.map(\.definition.name)
            summary.warnings = warnings
            print(self.target.json ? encoded(summary) : "restored \(summary.text)")
        }

        /// The first interruption lets the job drop what it has built beside the live spaces.
        private static func run(_ job: inout RestoreJob, warn: @escaping (String) -> Void) throws -> [String] {
            Interruption.deferFirst()
            return try withBackupProgress { show in
                let progress: BackupProgress = { activity, bytes in
                    guard !Interruption.hasCome else { throw BackupError("interrupted") }
                    try show(activity, bytes)
                }
                return try job.run(progress: progress, warn: warn)
            }
        }
    }
}
