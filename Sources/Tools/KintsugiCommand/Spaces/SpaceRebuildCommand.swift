import AdminAPI
import ArgumentParser
import Glibc
import Platform
import Replication
import Terminal

extension SpaceCommand {
    struct Rebuild: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rebuild",
            abstract: "Clone one copy of a space of kind postgres again.",
            discussion: """
                The other copies must be able to commit without it. A primary hands over first. The old data stays until \
                the new is whole, if both fit.
                  kintsugi space rebuild shop --node 2 --dir /tmp/k
                """)

        /// It waits this long, and as long again as a clone at 10 MB a second takes.
        private static let patience = Nanoseconds.seconds(120)
        private static let nanosecondsPerByte: UInt64 = 100

        @Argument(help: "The space's name.") var name: String
        @Option(help: "The node whose copy is replaced.") var node: Int
        @OptionGroup var target: Target

        func run() throws {
            let answer = try self.target.ask(.space(.rebuild(name: self.name, node: self.node)))
            let bytes = try decoded(SpaceList.self, answer.text).spaces.first?.bytes ?? 0
            let deadline = monotonicNow() + Self.patience + UInt64(clamping: bytes) * Self.nanosecondsPerByte
            let space = try self.awaitCopy(until: deadline)
            print(
                self.target.json
                    ? encoded(SpaceList(spaces: [space])) : "node \(self.node) has a new copy of \(self.name)")
        }

        private func awaitCopy(until deadline: UInt64) throws -> SpaceInfo {
            while true {
                usleep(200_000)
                guard let space = try SpaceCommand.space(named: self.name, self.target),
                    let copy = space.postgres?.copies.first(where: { $0.node == self.node })
                else {
                    throw CommandFailure(code: 1, message: "Node \(self.node) no longer keeps a copy of \(self.name).")
                }
                if space.postgres?.rebuilding != self.node, [.standby, .primary].contains(copy.state) {
                    return space
                }
                guard monotonicNow() < deadline, copy.state != .down else {
                    let state = copy.problem ?? "it is \(copy.state)"
                    throw CommandFailure(
                        code: 75,
                        message: "The copy is not rebuilt yet: \(state). The node goes on: see `kintsugi space list`.")
                }
            }
        }
    }
}
