import AdminAPI
import ArgumentParser
import Client
import Glibc
import Platform
import Terminal

struct ScrubCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scrub",
        abstract: "Show the progress of checks for corruption, or check all stored data now.",
        discussion: """
            Each node verifies and repairs its stored data within `scrub.interval` (7 days). With --now it does so at \
            once, at up to 100 MB/s. Exits 0 if all data is intact or repaired, 1 if corruption remains, and 69 if no \
            node answers.
              kintsugi scrub --dir /tmp/k
              kintsugi scrub --connect 10.0.0.1:7001 --now
              kintsugi scrub --dir /tmp/k --now --node 2 --json
            """)

    @Flag(help: "Start a full scrub, and wait for it and its repairs.") var now = false
    @Option(help: "Only this node.") var node: Int?
    @OptionGroup var target: Target

    /// How long what was found may take to be repaired, once the pass is over.
    private static let patience = 60.0
    /// A node that scrubs or repairs is busy, and one late reply must not end the wait for it.
    private static let replyTimeoutMilliseconds = 5000

    private struct Output: Encodable {
        var nodes: [ScrubStatus]
    }

    func run() throws {
        var view = try self.target.view()
        _ = view.statuses()
        let nodes = try self.chosen(view)
        var found = Self.ask(nodes, now: self.now, view.access)
        guard found.contains(where: { $0.state != .down }) else { throw view.silence }
        if self.now { found = Self.follow(nodes, found, view.access, isSilent: self.target.json) }
        print(self.target.json ? encoded(Output(nodes: found)) : Self.table(found))
        let isGood = found.allSatisfy { ($0.open ?? 0) == 0 && (!self.now || $0.isAnswer) }
        if !isGood { throw ExitCode(1) }
    }

    private func chosen(_ view: ClusterView) throws -> [(id: Int, address: HostPort)] {
        guard let node else { return view.addresses }
        guard let found = view.addresses.first(where: { $0.id == node }) else {
            throw CommandFailure.usage(
                "There is no node \(node): the nodes are \(view.addresses.map { "\($0.id)" }.joined(separator: ", ")).")
        }
        return [found]
    }

    static func ask(
        _ nodes: [(id: Int, address: HostPort)], now: Bool, _ access: Access
    ) -> [ScrubStatus] {
        nodes.map { id, address in
            let reply = ClusterView.ask(address, .scrub(now: now), as: access, patience: Self.replyTimeoutMilliseconds)
            return reply?.decoded(ScrubStatus.self)
                ?? ScrubStatus(id: id, state: ClusterView.refusal(reply) != nil ? .refused : .down)
        }
    }

    /// Until every pass that was begun is over, and nothing that was found is left. A node that has begun none
    /// stays `down` or `refused`.
    static func follow(
        _ nodes: [(id: Int, address: HostPort)], _ begun: [ScrubStatus], _ access: Access, isSilent: Bool
    ) -> [ScrubStatus] {
        let isLive = isatty(1) != 0 && !isSilent
        let wanted = begun.map { $0.wanted_pass ?? 0 }
        var overAt: UInt64?
        while true {
            let found = zip(begun, Self.ask(nodes, now: false, access)).map { $0.isAnswer ? $1 : $0 }
            let isOver = zip(found, wanted).allSatisfy { status, number in
                !status.isAnswer || (status.last_pass?.number ?? 0) >= number
            }
            if isOver {
                if isLive { print("\r\u{1b}[K", terminator: "") }
                let isRepaired = found.allSatisfy { ($0.open ?? 0) == 0 }
                if overAt == nil, !isRepaired, !isSilent {
                    note("scrub finished; waiting for repairs, \(Int(Self.patience)) s at most")
                }
                let end = overAt ?? monotonicNow()
                overAt = end
                if isRepaired || Double(monotonicNow() - end) / 1e9 > Self.patience { return found }
            } else if isLive {
                let parts = found.map { status in
                    "node \(status.id): \(Self.mebibytes(status.checked_bytes)) of \(Self.mebibytes(status.total_bytes)) MiB"
                }
                print("\r\u{1b}[K" + parts.joined(separator: "   "), terminator: "")
                fflush(nil)
            }
            usleep(100_000)
        }
    }

    private static func mebibytes(_ bytes: UInt64?) -> String { bytes.map { fixed(Double($0) / 1_048_576, 1) } ?? "-" }

    private static func table(_ nodes: [ScrubStatus]) -> String {
        var lines = [
            "node  state    checked MiB   of MiB  last full pass            oldest unverified         damaged  repaired"
        ]
        for node in nodes {
            lines.append(
                "\(node.id)".padded(to: 6) + node.state.text.padded(to: 9)
                    + mebibytes(node.checked_bytes).leftPadded(to: 11)
                    + mebibytes(node.total_bytes).leftPadded(to: 9) + "  "
                    + (node.last_pass?.ended ?? "not since its start").padded(to: 26)
                    + (node.oldest_unverified ?? "not known").padded(to: 26)
                    + (node.damaged.map { "\($0)" } ?? "-").leftPadded(to: 7)
                    + (node.repaired.map { "\($0)" } ?? "-").leftPadded(to: 10))
        }
        return lines.joined(separator: "\n")
    }
}

extension ScrubStatus {
    var isAnswer: Bool { self.state != .down && self.state != .refused }
}
