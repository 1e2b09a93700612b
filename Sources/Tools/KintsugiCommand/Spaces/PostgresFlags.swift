import AdminAPI
import ArgumentParser
import ByteText
import Terminal

/// The options of `space create` and `space alter` for the kind `postgres`.
struct PostgresFlags: ParsableArguments {
    @Option(help: ArgumentHelp("For the kind postgres: extensions to install as the superuser.", valueName: "a,b"))
    var extensions: String?
    @Option(
        help: ArgumentHelp(
            "For the kind postgres: a setting for all copies. `name=` restores its default. May be repeated.",
            valueName: "name=value"))
    var set: [String] = []
    @Option(
        help: ArgumentHelp("For the kind postgres: extensions to update to their newest version.", valueName: "a,b"))
    var updateExtensions: String?
    @Option(help: ArgumentHelp("For the kind postgres: extensions to drop, if nothing uses them.", valueName: "a,b"))
    var dropExtensions: String?
    @Option(
        help:
            "For a new space of kind postgres: the language by which text sorts, such as en-US, or C. Default: C.UTF-8, by code point."
    )
    var locale: String?
    @Flag(
        inversion: .prefixedNo, exclusivity: .exclusive,
        help: "For the kind postgres: let writers create roles. That is the default from PostgreSQL 16 on.")
    var allowRoles: Bool?
    @Flag(
        inversion: .prefixedNo, exclusivity: .exclusive,
        help:
            "For the kind postgres: offer change streams to users with the right admin. Turning it off drops the slots."
    )
    var logicalDecoding: Bool?

    func add(to settings: inout SpaceSettings) {
        settings.extensions = self.extensions?.fields(",").map(\.trimmed)
        settings.updatedExtensions = self.updateExtensions?.fields(",").map(\.trimmed)
        settings.droppedExtensions = self.dropExtensions?.fields(",").map(\.trimmed)
        settings.parameters = self.set.isEmpty ? nil : self.set
        settings.locale = self.locale
        settings.allowsRoles = self.allowRoles
        settings.decodes = self.logicalDecoding
        guard self.allowRoles == true else { return }
        note(
            "Warning: on PostgreSQL 15, a writer who may create roles can run programs as PostgreSQL's user, and so reach "
                + "every space. From PostgreSQL 16 on it cannot.")
    }
}

extension SpaceInfo {
    /// A line for an upgrade, for each copy that is not in service, and for each lost slot.
    var postgresProblems: String {
        let copies = (self.postgres?.copies ?? [])
            .filter { $0.problem != nil || ![.primary, .standby].contains($0.state) }
            .map { "node \($0.node): \($0.state)" + ($0.problem.map { ": \($0)" } ?? "") }
        let slots = (self.postgres?.lost_slots ?? []).map {
            "the slot \($0) is lost: drop it, and start its consumer anew"
        }
        let upgrade = [self.postgres?.upgrade].compactMap { $0 }.filter(\.isUnderWay).map {
            "\($0.dry_run ? "dry run of an " : "")upgrade to PostgreSQL \($0.to): \($0.stage.rawValue)"
        }
        return (upgrade + copies + slots).map { "\n  " + $0 }.joined()
    }
}
