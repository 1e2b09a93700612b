import AdminAPI
import ArgumentParser

extension ClusterCommand {
    struct Balance: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "balance",
            abstract: "Show or set how leaders and replicas are spread over the nodes.",
            discussion: """
                A new cluster begins with `on`, an upgraded one with `leaders`. Setting a mode also releases the leaders \
                that `kintsugi transfer` has placed.
                  kintsugi cluster balance --dir /tmp/k
                  kintsugi cluster balance on --connect 10.0.0.1:7001
                """)

        @Argument(help: "on: move leaders and replicas. leaders: only leaders. off: nothing.") var mode: String?
        @OptionGroup var target: Target

        func validate() throws {
            guard let mode, !["on", "leaders", "off"].contains(mode) else { return }
            throw ValidationError("The mode is on, leaders or off, not '\(mode)'.")
        }

        func run() throws {
            try self.target.show(.balance(mode: self.mode)) { (status: BalanceStatus) in
                let lists = [
                    ("replicas to move", status.copies), ("leaders to move", status.leaders),
                    ("leaders placed by hand", status.held), ("without a leader", status.leaderless),
                ]
                var lines = lists.filter { !$0.1.isEmpty }.map { "\n\($0.0): \($0.1.joined(separator: ", "))" }
                if let move = status.without_room {
                    lines.append("\nnode \(move.node) lacks the memory or disk space for a replica of \(move.space)")
                }
                return "balance: \(status.mode), \(status.settled ? "settled" : "not settled")" + lines.joined()
            }
        }
    }
}
