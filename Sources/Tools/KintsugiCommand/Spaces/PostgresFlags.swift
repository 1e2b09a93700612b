import AdminAPI
import ArgumentParser
import ByteText

/// The options of `space create` and `space alter` for the kind `postgres`.
struct PostgresFlags: ParsableArguments {
    @Option(help: ArgumentHelp("For the kind postgres: extensions to install as the superuser.", valueName: "a,b"))
    var extensions: String?
    @Option(
        help: ArgumentHelp(
            "For the kind postgres: a setting for all copies. `name=` restores its default. May be repeated.",
            valueName: "name=value"))
    var set: [String] = []

    func add(to settings: inout SpaceSettings) {
        settings.extensions = self.extensions?.fields(",").map(\.trimmed)
        settings.parameters = self.set.isEmpty ? nil : self.set
    }
}

extension SpaceInfo {
    /// A line for each copy that is not in service.
    var postgresProblems: String {
        (self.postgres?.copies ?? []).filter { $0.problem != nil || !["primary", "standby"].contains($0.state) }
            .map { "\n  node \($0.node): \($0.state)" + ($0.problem.map { ": \($0)" } ?? "") }.joined()
    }
}
