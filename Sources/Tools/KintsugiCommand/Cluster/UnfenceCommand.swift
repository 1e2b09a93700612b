import ArgumentParser
import Journal
import Terminal

struct UnfenceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unfence",
        abstract: "Let a node serve again that a mistaken recovery has fenced.",
        discussion: """
            First stop the recovered cluster and disable its services, or both will take writes. Then run this on each fenced host, and start its node:
              kintsugi unfence
              systemctl start kintsugi

            The node ignores that recovery from now on. Writes that the recovered cluster has taken are not copied.
            """)

    @Option(help: ArgumentHelp("The node's data directory. Default: that of this host's node.", valueName: "path"))
    var dir: String?

    func run() throws {
        guard let directory = try self.dir ?? InstalledNode.directory() else {
            throw CommandFailure.usage("This host has no node. Give its data directory with --dir.")
        }
        guard let recovery = DataDirectory.fence(at: directory) else {
            throw CommandFailure(code: 1, message: "No fence was found in \(directory), so nothing was changed.")
        }
        do { try DataDirectory.liftFence(by: recovery, at: directory) } catch {
            throw CommandFailure(code: 73, message: "The fence cannot be lifted: \(error).")
        }
        print("The fence of recovery \(recovery) is lifted. Start the node.")
        print(
            "The recovered host is another cluster. Do not start it until it has rejoined: see \"A majority is lost\" in the manual."
        )
    }
}
