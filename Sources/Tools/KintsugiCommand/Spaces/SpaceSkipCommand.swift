import AdminAPI
import ArgumentParser
import Client
import Glibc
import Platform
import Replication
import Terminal

extension SpaceCommand {
    struct Skip: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "skip",
            abstract: "Skip the command that a space has halted before, because it crashes the replicas.",
            discussion: """
                Replicas skip such a command by themselves if all can prove that they never got past it. Otherwise a \
                client may have had its reply. First start the nodes that are down, add memory and run `space retry`, or \
                install a release that can run it: none of these loses anything. A skipped command goes to the quarantine.

                  kintsugi space skip carts --accept-loss --dir /tmp/k
                """)

        /// The replicas need a few rounds of messages.
        private static let patience = Nanoseconds.seconds(30)

        @Argument(help: "The name of a space, or of a shard as `status` has it.") var name: String
        @Flag(help: "Accept the loss of the command, and of later writes that depend on it.") var acceptLoss = false
        @OptionGroup var target: Target

        func run() throws {
            guard self.acceptLoss else {
                throw CommandFailure.usage("The command may have been acknowledged: pass --accept-loss.")
            }
            let command = try decoded(HaltedCommand.self, self.target.ask(.space(.skip(name: self.name))).text)
            let deadline = monotonicNow() + Self.patience
            while try self.isHalted(before: command) {
                guard monotonicNow() < deadline else {
                    throw CommandFailure(
                        code: 75, message: "The skip is permitted, but has not happened yet: see `kintsugi status`.")
                }
                usleep(100_000)
            }
            let text = "\(command.space) is past entry \(command.index): see `kintsugi quarantine list`"
            print(self.target.json ? encoded(command) : text)
        }

        private func isHalted(before command: HaltedCommand) throws -> Bool {
            let halted = try decoded(NodeStatus.self, self.target.ask(.status).text).halted ?? []
            return halted.contains { $0.space == command.space && $0.index == command.index }
        }
    }
}
