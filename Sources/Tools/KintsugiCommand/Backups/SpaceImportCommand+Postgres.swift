import AdminAPI
import ArgumentParser
import Backup
import ByteText
import Terminal

extension SpaceCommand.Import {
    func importDatabase() throws {
        guard !self.replace, self.shards == nil else {
            throw CommandFailure.usage("--replace and --shards are for caches. A database goes into an empty space.")
        }
        guard let space = try SpaceCommand.space(named: self.name, self.target), space.kind == .postgres else {
            throw CommandFailure(
                code: 1,
                message: "There is no space '\(self.name)' of kind postgres. Create it first, with the database's "
                    + "--extensions and --locale.")
        }
        let outcome: PostgresImport.Outcome
        let problems: [String]
        do {
            let move = try PostgresImport(from: self.file, into: self.name, of: self.target.backupClient())
            if !self.changeLocale { try Self.expect(locale: move.sourceLocale() ?? "C", in: space) }
            (outcome, problems) = try move.run(skipping: self.skip)
        } catch let failure as PostgresImport.Failure {
            throw CommandFailure(code: 1, message: failure.description)
        }
        guard problems.isEmpty else {
            if !self.target.json { self.show(outcome) }
            let lines = problems.map { "\n  " + $0.escapedForTerminal() }.joined()
            throw CommandFailure(
                code: 1,
                message: "The space keeps the import, but it failed its check:\(lines)\n"
                    + "If the old server still has writers, stop them and import into a new space.")
        }
        self.show(outcome)
    }

    private func show(_ outcome: PostgresImport.Outcome) {
        guard !self.target.json else { return print(encoded(outcome)) }
        print("imported \(self.name): \(outcome.tables) tables, \(outcome.roles.count) roles")
        let omissions = [
            ("these are no longer superusers", outcome.superusers),
            ("these memberships are left out", outcome.omitted_memberships),
            ("these are skipped", outcome.skipped),
            ("old rows fail these constraints, so they are NOT VALID, and hold for new rows only", outcome.not_valid),
        ]
        for (what, names) in omissions where !names.isEmpty {
            note("Warning: \(what): \(names.joined(separator: ", ").escapedForTerminal()).")
        }
        note(
            "Add a user for each role that logs in: `kintsugi user add ROLE --space \(self.name) --can connect`. "
                + "Users with the right write bypass grants and row security.")
    }

    private static func expect(locale: String, in space: SpaceInfo) throws {
        let own = space.postgres?.locale ?? "C"
        guard own.lowercased() != locale.lowercased() else { return }
        let wanted = locale == "C" ? "C.UTF-8" : locale.escapedForTerminal()
        throw CommandFailure(
            code: 1,
            message: "The database has the locale \(wanted) and the space has \(own), so text would sort differently. "
                + "Create the space with --locale \(wanted), or pass --change-locale. Nothing is imported.")
    }
}
