import ArgumentParser
import ByteText
import FoundationEssentials
import LocalCluster
import Platform
import Terminal

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Inspect the settings.", subcommands: [Show.self])

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Print each setting and where it came from.",
            discussion: """
                Shows what the node of this host, or of --dir, runs with:
                  kintsugi config show
                A remembered setting stays in force until a start gives it another value, or `none`. If the node is stopped, or \
                with other flags of `kintsugi serve`, it shows what a start would use:
                  kintsugi config show --config /etc/kintsugi.yaml
                  KINTSUGI_MAX_MEMORY=4gb kintsugi config show
                """)

        @OptionGroup var flags: SettingFlags
        @Flag(help: "Print one JSON object.") var json = false

        private struct Line: Encodable {
            var value: String?
            var source: String
        }

        func run() throws {
            let (settings, kept) = try self.inForce()
            let lines = Setting.allCases.map { setting -> (Setting, Line) in
                if let found = settings[setting.rawValue] {
                    return (setting, Line(value: found.value, source: found.source))
                }
                return (
                    setting,
                    Line(value: setting == .maxMemory ? "\(ServeCommand.halfOfMemory())" : nil, source: "default")
                )
            }
            if self.json {
                print(encoded(Dictionary(uniqueKeysWithValues: lines.map { ($0.rawValue, $1) })))
                return
            }
            for (setting, line) in lines {
                let name = setting.rawValue.padded(to: 24)
                let source =
                    line.source + (kept[setting] == nil || line.source == Settings.fallback ? "" : " (remembered)")
                print("\(name)\((line.value ?? "-").padded(to: 28)) \(source)".escapedForTerminal())
            }
            if !kept.isEmpty {
                note("A remembered setting outlasts its flag or line. To clear it, start once with the value `none`.")
            }
        }

        private func inForce() throws -> (settings: [String: Settings.Found], kept: [Setting: String]) {
            var flags = self.flags
            let asked = try Settings(flags: flags.given, environment: ProcessInfo.processInfo.environment)
            var installed: String?
            do { if asked[.config] == nil { installed = try InstalledNode.directory() } } catch {
                note("Warning: this leaves out \(InstalledNode.settingsPath), which is malformed or needs root.")
            }
            let directory = asked.text(.dir) ?? installed
            if let directory, Files.isLocked(directory), flags.config == nil, asked.cleared.isEmpty {
                // Commands take the password file from the environment too.
                let given = Setting.allCases.filter {
                    ![.dir, .passwordFile].contains($0) && ![nil, Settings.fallback].contains(asked[$0]?.source)
                }
                if let running = RunRecord.read(directory)?.settings, flags.passwordFile == nil,
                    given.allSatisfy({ asked.text($0) == running[$0.rawValue]?.value })
                {
                    return (running, KeptSettings.read(directory))
                }
            }
            if let installed, directory.map(LocalCluster.absolute) == LocalCluster.absolute(installed) {
                flags.config = InstalledNode.settingsPath
            }
            let next = try flags.settings()
            if !self.json { note("These are the settings of a start, not of a running node.") }
            let found = Setting.allCases.compactMap { setting in next[setting].map { (setting.rawValue, $0) } }
            return (Dictionary(uniqueKeysWithValues: found), next.text(.dir).map(KeptSettings.read) ?? [:])
        }
    }
}
