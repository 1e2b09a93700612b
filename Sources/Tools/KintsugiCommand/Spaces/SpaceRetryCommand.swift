import AdminAPI
import ArgumentParser

extension SpaceCommand {
    struct Retry: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "retry",
            abstract: "Try the command that a space has halted before again.",
            discussion: """
                Use it when the nodes have more memory. Nothing is lost. The halted replicas try one after another, since \
                each may crash its node once more. If one gets past the command, the others take its state.

                  kintsugi space retry carts --dir /tmp/k
                """)

        @Argument(help: "The name of a space, or of a shard as `status` has it.") var name: String
        @OptionGroup var target: Target

        func run() throws {
            try self.target.show(.space(.retry(name: self.name))) { (command: HaltedCommand) in
                "the replicas of \(command.space) try entry \(command.index) again: see `kintsugi status`"
            }
        }
    }
}
