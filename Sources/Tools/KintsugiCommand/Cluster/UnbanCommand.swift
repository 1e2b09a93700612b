import AdminAPI
import ArgumentParser

struct UnbanCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unban",
        abstract: "Accept a request again that is refused because it has crashed a node twice.",
        discussion: """
            If the request crashes nodes twice more, it is refused again.

              kintsugi unban 12 --dir /tmp/k
            """)

    @Argument(help: "The incident that the client's error and `status` name.") var incident: UInt64
    @OptionGroup var target: Target

    func run() throws {
        try self.target.show(.unban(incident: self.incident)) { (_: LiftedBans) in
            "the request of incident \(self.incident) is accepted again"
        }
    }
}
