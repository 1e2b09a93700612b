public import ArgumentParser
import CKintsugi
import Glibc
import Terminal

/// `kintsugi`.
public struct KintsugiCommand: ParsableCommand {
    // Every command states its name. Deriving the names from the types would cost each run a quarter of its start.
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
        subcommands: Self.daily.map(\.command) + Self.groups.flatMap(\.commands) + [TickleCommand.self])

    private static let daily: [(command: any ParsableCommand.Type, summary: String)] = [
        (StatusCommand.self, "Show the cluster's health, nodes and leaders"),
        (DoctorCommand.self, "Check that the cluster is fit for production"),
        (SpaceCommand.self, "Create and change caches, databases and buckets"),
        (UserCommand.self, "Manage users and their rights"),
        (ConnectCommand.self, "Print an application's connection strings"),
        (BackupCommand.self, "Schedule, verify and restore backups"),
    ]

    private static let groups: [(task: String, commands: [any ParsableCommand.Type])] = [
        ("Set up", [InitCommand.self, SetupCommand.self, ServeCommand.self, ConfigCommand.self]),
        ("Watch", [TopCommand.self, IncidentsCommand.self, AuditCommand.self]),
        ("Maintain", [NodeCommand.self, TransferCommand.self, KeyCommand.self, AuthorityCommand.self]),
        ("Work with data", [FilesCommand.self, MountCommand.self, DatabaseCommand.self, ProxyCommand.self]),
        (
            "Repair",
            [
                RecoverCommand.self, UnfenceCommand.self, ResumeCommand.self, ScrubCommand.self, QuarantineCommand.self,
                UnbanCommand.self, JournalCommand.self,
            ]
        ),
        (
            "Try and test",
            [
                DemoCommand.self, ClusterCommand.self, DrillCommand.self, BenchCommand.self, CompareCommand.self,
                SimulateCommand.self,
            ]
        ),
    ]

    /// For a terminal of 80 by 24. The parser's own help takes three of those.
    private static var overview: String {
        let daily = Self.daily.map { "  " + $0.command._commandName.padded(to: 15) + $0.summary }
        let others = Self.groups.map {
            "\($0.task):".padded(to: 17) + $0.commands.map { $0._commandName }.joined(separator: "  ")
        }
        return """
            A replicated data store for Redis, PostgreSQL and S3 clients.
            USAGE: kintsugi <subcommand> [--help], or kintsugi --version

            Every day:
            \((daily + [""] + others).joined(separator: "\n"))

            Try it: kintsugi demo, or kintsugi cluster start --nodes 3 --dir /tmp/k
            Commands use this host's node, or else take --connect HOST:PORT or --dir DIR.
            Exit codes: 0 done; 1 failed; 64 usage; 69 no node answers, or a port is taken;
            73 data directory refused; 75 not ready in time; 78 bad configuration.
            """
    }

    public init() {}

    /// Parses the command line and runs what it says; does not return.
    public static func start() async -> Never {
        let words = Array(CommandLine.arguments.dropFirst())
        let asJSON = words.contains("--json")
        signal(SIGPIPE, SIG_IGN)
        // A pipe gets whole lines too, so that progress is seen as it happens.
        kintsugi_buffer_lines()
        if [[], ["--help"], ["-h"], ["help"]].contains(words) {
            print(Self.overview)
            Glibc.exit(0)
        }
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
                // Two edits lead from `revoke` to `remove`.
                let harmless = names.filter { !["remove", "drop", "prune", "kill"].contains($0) }
                let guess =
                    Spelling.nearest(to: word, among: names, within: 1)
                    ?? Spelling.nearest(to: word, among: harmless, within: 2)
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
