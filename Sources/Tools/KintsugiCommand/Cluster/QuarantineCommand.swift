import AdminAPI
import ArgumentParser
import ByteText
import Client
import Terminal

struct QuarantineCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "quarantine",
        abstract: "Inspect, replay or delete writes that a failover truncated or the replicas skipped.",
        discussion: """
            A primary acknowledges writes before its backups have them. Writes that the next primary lacks are kept \
            in quarantine.
              kintsugi quarantine list --dir /tmp/k
              kintsugi quarantine show q-12 --dir /tmp/k
              kintsugi quarantine replay q-12 --dry-run --dir /tmp/k
              kintsugi quarantine drop q-12 --dir /tmp/k
            """,
        subcommands: [List.self, Show.self, Replay.self, Drop.self])

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List quarantined writes by space and incident.")
        @OptionGroup var target: Target

        func run() throws {
            try QuarantineCommand.ask(.list, self.target) { (list: QuarantineList) in
                let wal = (list.wal ?? []).map {
                    "\($0.space) lost \($0.bytes) bytes of WAL. Node \($0.node) saved them in \($0.path), for pg_waldump."
                }
                guard !list.items.isEmpty else {
                    return wal.isEmpty ? "No writes are quarantined." : wal.joined(separator: "\n")
                }
                let rows = list.items.map { item in
                    item.id.padded(to: 10) + item.space.padded(to: 18) + (item.incident ?? "-").padded(to: 10)
                        + "\(item.writes)".leftPadded(to: 8) + "\(item.bytes)".leftPadded(to: 12)
                        + (item.replayed ? "  yes" : "  no")
                }
                return (["id        space             incident    writes       bytes  replayed"] + rows + wal).joined(
                    separator: "\n")
            }
        }
    }

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show each write, with its time and the node that received it.")
        @Argument(help: "An ID from `list`, such as q-12.") var id: String
        @OptionGroup var target: Target

        func run() throws {
            try QuarantineCommand.ask(.show(id: self.id), self.target) { (item: QuarantineContents) in
                item.writes.map {
                    "\($0.at)  node \($0.node)  \($0.command.joined(separator: " ").escapedForTerminal())"
                }.joined(
                    separator: "\n")
            }
        }
    }

    struct Replay: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replay",
            abstract: "Replay the writes, skipping keys and rows that have changed since.")
        @Argument(help: "An ID from `list`, such as q-12.") var id: String
        @Flag(help: "Show the plan without applying it.") var dryRun = false
        @OptionGroup var target: Target

        func run() throws {
            try QuarantineCommand.ask(.replay(id: self.id, isDryRun: self.dryRun), self.target) {
                (outcome: ReplayOutcome) in
                "\(outcome.replayed) \(self.dryRun ? "would be " : "")done again, \(outcome.left_alone) left alone"
            }
        }
    }

    struct Drop: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drop", abstract: "Permanently delete quarantined writes.")
        @Argument(help: "An ID from `list`, such as q-12.") var id: String
        @OptionGroup var target: Target

        func run() throws {
            try QuarantineCommand.ask(.drop(id: self.id), self.target) { (outcome: QuarantineDrop) in
                "\(outcome.dropped) is dropped"
            }
        }
    }

    /// One node after the other, until one has what is asked for.
    private static func ask<Answer: Decodable>(
        _ request: QuarantineRequest, _ target: Target, _ text: (Answer) -> String
    ) throws {
        var view = try target.view()
        let gone = view.statuses().filter { $0.state == .down }.map(\.id)
        var missing: String?
        for (node, address) in view.addresses where !gone.contains(node) {
            guard ClusterView.answers(address, as: view.access) else { continue }
            let reply = ClusterView.ask(address, .quarantine(request), as: view.access, patience: 60_000)
            switch reply {
            case .error(let text):
                let error = AdminError(reply: text)
                guard error.kind == .elsewhere else { throw CommandFailure(error) }
                missing = CommandFailure(error).message
            case .some(let reply):
                let json = reply.text ?? ""
                let answer = try decoded(Answer.self, json)
                return print(target.json ? json : text(answer))
            case nil:
                throw CommandFailure(
                    code: 75,
                    message:
                        "Node \(address.host):\(address.port) did not answer in time: see `kintsugi quarantine list`.")
            }
        }
        if let missing { throw CommandFailure(code: 69, message: missing) }
        throw view.silence
    }
}
