import AdminAPI
import ArgumentParser
import Glibc
import Platform
import Replication
import Terminal

extension SpaceCommand {
    struct Upgrade: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "upgrade",
            abstract: "Take a space of kind postgres to a newer major version.",
            discussion: """
                Each node with a copy needs both versions, and room for a second copy. The space does not serve while its \
                data is converted and cloned. Any failure until then returns it to the old version. The nodes go on if \
                this command is interrupted.
                  kintsugi space upgrade shop --to 18 --dry-run --dir /tmp/k
                """)

        @Argument(help: "The space's name.") var name: String
        @Option(help: ArgumentHelp("PostgreSQL's new major version.", valueName: "version")) var to: Int
        @Flag(help: "Only list the obstacles, and what would be lost.") var dryRun = false
        @OptionGroup var target: Target

        func run() throws {
            let answer = try self.target.ask(.space(.upgrade(name: self.name, version: self.to, isDryRun: self.dryRun)))
            guard var upgrade = try decoded(SpaceList.self, answer.text).spaces.first?.postgres?.upgrade else {
                throw self.unknownOutcome
            }
            while upgrade.isUnderWay {
                if !self.target.json { note("\(upgrade.stage.rawValue) \(self.name)") }
                upgrade = try self.awaitStage(after: upgrade)
            }
            print(self.target.json ? encoded(upgrade) : self.summary(of: upgrade))
            if upgrade.stage == .abandoned { throw ExitCode.failure }
        }

        private var unknownOutcome: CommandFailure {
            CommandFailure(
                code: 75,
                message: "The outcome is unknown, and the nodes go on: see `kintsugi space show \(self.name)`.")
        }

        private func awaitStage(after known: PostgresUpgrade) throws -> PostgresUpgrade {
            var heardAt = monotonicNow()
            while monotonicNow() - heardAt < .seconds(10) {
                usleep(200_000)
                let space: SpaceInfo?
                do { space = try SpaceCommand.space(named: self.name, self.target) } catch { continue }
                guard let space else { throw CommandFailure(code: 1, message: "\(self.name) was dropped.") }
                guard let upgrade = space.postgres?.upgrade, upgrade.number == known.number else { continue }
                if upgrade.stage != known.stage { return upgrade }
                heardAt = monotonicNow()
            }
            throw self.unknownOutcome
        }

        private func summary(of upgrade: PostgresUpgrade) -> String {
            let outcome =
                switch upgrade.stage {
                case .done: "\(self.name) has PostgreSQL \(upgrade.to)"
                case .passed:
                    "found no obstacle to upgrading \(self.name) from PostgreSQL \(upgrade.from) to \(upgrade.to)"
                default: "\(self.name) stays on PostgreSQL \(upgrade.from):"
                }
            let losses = upgrade.losses.map { (upgrade.stage == .done ? "lost: " : "an upgrade would lose ") + $0 }
            return ([outcome] + upgrade.obstacles.map { "  " + $0 } + losses).joined(separator: "\n")
        }
    }
}
