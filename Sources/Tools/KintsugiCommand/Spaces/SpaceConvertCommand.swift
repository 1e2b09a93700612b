import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Client
import Terminal

extension SpaceCommand {
    struct Convert: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "convert",
            abstract: "Turn an embedded database into a space of kind postgres.",
            discussion: """
                Copies the database with pg_dump, compares all rows and sequences, and swaps the copy in under the same \
                name and rights. Writes are refused meanwhile, and sessions end at the swap. The old space stays, \
                read-only, until you drop it.
                  kintsugi space convert shop --kind postgres --dry-run --dir /tmp/k
                  kintsugi space convert shop --kind postgres --dir /tmp/k
                Ctrl-C gives up, and allows writes again. If the command is killed, writes stay refused until you \
                repeat it, or drop the unfinished space that `kintsugi space list` shows.
                """)

        @Argument(help: "The database.") var name: String
        @Option(help: "The new kind: postgres.") var kind: String
        @Option(help: ArgumentHelp("The old space's new name. Default: NAME.embedded.", valueName: "name"))
        var keepAs: String?
        @Flag(help: "List the obstacles, and load a trial copy. Writes continue.") var dryRun = false
        @OptionGroup var target: Target

        func run() throws {
            guard self.kind == "postgres" else { throw CommandFailure.usage("A database converts to --kind postgres.") }
            let outcome = try self.convert()
            guard outcome.obstacles.isEmpty else {
                let lines = outcome.obstacles.map { "\n  " + Self.indented($0) }.joined()
                throw CommandFailure(code: 1, message: "Nothing is converted. Resolve each of these first:\(lines)")
            }
            guard !self.target.json else { return print(encoded(outcome)) }
            if let keptName = outcome.kept_as {
                print("converted \(self.name): \(outcome.tables) tables; the old database is \(keptName), read-only")
            } else {
                print("\(self.name) can be converted: \(outcome.tables) tables")
            }
            guard !outcome.not_valid.isEmpty else { return }
            let names = outcome.not_valid.joined(separator: ", ").escapedForTerminal()
            note("Warning: old rows fail these constraints, so they hold for new rows only: \(names).")
        }

        /// PostgreSQL's refusal has several lines.
        private static func indented(_ obstacle: String) -> String {
            obstacle.split(separator: "\n").map { String($0).escapedForTerminal() }.joined(separator: "\n    ")
        }

        private func convert() throws -> SpaceConversion.Outcome {
            let conversion = SpaceConversion(of: self.name, keptAs: self.keepAs, in: try self.target.backupClient()) {
                note($0)
            }
            Interruption.deferFirst()
            do {
                return try conversion.run(isDry: self.dryRun) { Interruption.hasCome ? "a signal has arrived" : nil }
            } catch let failure as PostgresImport.Failure {
                throw CommandFailure(code: 1, message: failure.description)
            } catch let error as BackupError {
                throw CommandFailure(code: 1, message: "The conversion has failed: \(error.description).")
            } catch let error as ClientError {
                throw CommandFailure(code: 1, message: "The conversion was interrupted: \(error.description).")
            }
        }
    }
}
