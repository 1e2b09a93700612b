import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import Terminal

extension BackupCommand {
    struct Restore: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Restore a backup into a running cluster, usually a new one.",
            discussion: "Checks every byte before it changes anything. Keep applications away until it ends.")
        @OptionGroup var location: BackupLocation
        @Option(help: "The backup. Default: the latest.") var id: String?
        @Option(help: ArgumentHelp("Restore only this space, and no users. May be repeated.", valueName: "name"))
        var space: [String] = []
        @Flag(help: "Overwrite spaces and users of the same names.") var replace = false
        @OptionGroup var target: Target

        func perform() throws {
            let repository = try self.location.target().open()
            var manifest = try repository.manifest(of: repository.find(self.id))
            let job = try RestoreJob(
                manifest, only: self.space, from: repository, into: self.target.backupClient(), replaces: self.replace)
            let warnings = try withBackupProgress { try job.run(progress: $0) }
            manifest.spaces = job.spaces
            if !self.space.isEmpty { manifest.users = nil }
            var summary = Summary(manifest)
            summary.warnings = warnings
            for warning in warnings { note("Warning: \(warning).") }
            print(self.target.json ? encoded(summary) : "restored \(summary.text)")
        }
    }
}
