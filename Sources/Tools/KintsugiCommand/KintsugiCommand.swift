public import ArgumentParser
import CKintsugi
import Glibc
import Terminal

/// `kintsugi`.
public struct KintsugiCommand: ParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "kintsugi",
        abstract:
            "A replicated data store for Redis, PostgreSQL and S3 clients, with automatic failover and repair.",
        discussion: """
            Try it:
              kintsugi demo                                  # inject faults under load
              kintsugi cluster start --nodes 3 --dir /tmp/k  # run in the background
              redis-cli -p 7001 set hello world
              kintsugi status --dir /tmp/k

            Exit codes: 0 done; 1 failed; 64 usage; 69 no node answers, or a port is taken; 73 data directory refused; \
            75 not ready in time; 78 bad configuration.
            """,
        version: "\(BuildIdentity.release) (\(BuildIdentity.commit))",
        subcommands: [
            InitCommand.self, SetupCommand.self, ServeCommand.self, ClusterCommand.self, DemoCommand.self,
            StatusCommand.self,
            TopCommand.self, IncidentsCommand.self, SpaceCommand.self, QuarantineCommand.self, NodeCommand.self,
            UserCommand.self, ConnectCommand.self, KeyCommand.self, AuthorityCommand.self, AuditCommand.self,
            FilesCommand.self,
            MountCommand.self, BackupCommand.self,
            DatabaseCommand.self, ScrubCommand.self, TransferCommand.self, JournalCommand.self, RecoverCommand.self,
            ResumeCommand.self, DoctorCommand.self, DrillCommand.self, BenchCommand.self, CompareCommand.self,
            SimulateCommand.self,
            ConfigCommand.self,
        ])

    public init() {}

    /// Parses the command line and runs what it says; does not return.
    public static func start() async -> Never {
        let words = Array(CommandLine.arguments.dropFirst())
        let asJSON = words.contains("--json")
        signal(SIGPIPE, SIG_IGN)
        // A pipe gets whole lines too, so that progress is seen as it happens.
        kintsugi_buffer_lines()
        do {
            var command = try Self.parseAsRoot(words)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch let failure as CommandFailure {
            failure.report(asJSON: asJSON)
        } catch {
            let code = Self.exitCode(for: error).rawValue
            if code == ExitCode.validationFailure.rawValue, let complaint = Self.unknownCommand(in: words) {
                CommandFailure(code: code, message: complaint).report(asJSON: asJSON)
            }
            if asJSON, code != 0, !(error is ExitCode) {
                CommandFailure(code: code, message: Self.message(for: error)).report(asJSON: true)
            }
            Self.exit(withError: error)
        }
        fflush(nil)
        Glibc.exit(0)
    }

    /// The parser would blame the first option behind a mistyped command.
    private static func unknownCommand(in words: [String]) -> String? {
        var path = "kintsugi"
        var choices = Self.configuration.subcommands
        for word in words {
            guard !choices.isEmpty, word != "help", word.utf8.first != UInt8(ascii: "-") else { return nil }
            guard let chosen = choices.first(where: { $0._commandName == word }) else {
                let names = choices.filter { $0.configuration.shouldDisplay }.map { $0._commandName }
                let guess = Spelling.nearest(to: word, among: names, within: 2)
                return "Unknown command '\(path) \(word.prefix(100))'. "
                    + (guess.map { "Did you mean '\(path) \($0)'?" }
                        ?? "Choose one of: \(names.joined(separator: ", ")).")
                    + " See `\(path) --help`."
            }
            path += " " + word
            choices = chosen.configuration.defaultSubcommand == nil ? chosen.configuration.subcommands : []
        }
        return nil
    }
}
