import AdminAPI
import ArgumentParser
import Client
import Glibc
import Platform
import Terminal

struct TransferCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer",
        abstract: "Transfer a space's leadership to another node.",
        discussion: """
            Balancing leaves it there until that node loses it, or `kintsugi cluster balance` sets a mode.
              kintsugi transfer --group default --to 2 --dir /tmp/k
            """)

    @Option(help: "A space's name, or system.") var group = "default"
    @Option(help: "The new leader. Default: the most up-to-date node.") var to: Int?
    @OptionGroup var target: Target

    private static let patience: UInt64 = 10_000_000_000
    /// Its primary first writes all dirty pages, while it still serves.
    private static let patienceWithPostgres: UInt64 = 90_000_000_000
    /// Between looks at whether PostgreSQL's successor is still up.
    private static let lookInterval: UInt64 = 1_000_000_000

    func run() throws {
        var view = try self.target.view()
        let statuses = view.statuses()
        let up = statuses.filter { $0.state == .up }.map(\.id)
        guard let address = view.answering.first(where: { up.contains($0.id) })?.address else { throw view.silence }
        guard let before = ClusterView.leader(of: self.group, in: statuses) else {
            let state = self.space(in: &view).map {
                $0.postgres?.upgrade?.isUnderWay == true ? "is being upgraded" : "has no leader"
            }
            throw CommandFailure(
                code: 1, message: "The group '\(self.group)' \(state ?? "has no leader, or does not exist").")
        }
        switch ClusterView.ask(address, .transfer(group: self.group, to: self.to), as: view.access) {
        case .error(let text): throw CommandFailure(code: 1, message: "The node refuses: \(text)")
        case nil: throw nobodyAnswers
        default: break
        }
        if let to, to == before { return self.show(from: before, to: to) }
        let began = monotonicNow()
        var isPostgres = false
        var nextLook = Self.lookInterval
        while case let waited = monotonicNow() - began,
            waited < Self.patience || isPostgres && waited < Self.patienceWithPostgres
        {
            if let now = ClusterView.leader(of: self.group, in: view.statuses()), now != before, self.to ?? now == now {
                return self.show(from: before, to: now)
            }
            if waited >= nextLook {
                nextLook = waited + Self.lookInterval
                if let space = self.space(in: &view), space.postgres != nil {
                    isPostgres = true
                    try self.expectSuccessor(in: space)
                }
            }
            usleep(20_000)
        }
        throw CommandFailure(
            code: 75,
            message:
                "The group '\(self.group)' was not transferred in time: node \(before) led it, see `kintsugi status`.")
    }

    /// Throws if the chosen node has failed, and another one serves.
    private func expectSuccessor(in space: SpaceInfo) throws {
        guard let to, let leader = space.leader,
            space.postgres?.copies.first(where: { $0.node == to })?.state == .down
        else { return }
        throw CommandFailure(
            code: 75,
            message: "The group '\(self.group)' was not transferred: node \(to) is down, and node \(leader) leads it.")
    }

    /// The view also knows the other nodes, in case the one that the operator has named is down by now.
    private func space(in view: inout ClusterView) -> SpaceInfo? {
        let list = try? decoded(SpaceList.self, view.askOne(.space(.list)).text)
        return list?.spaces.first { $0.name == self.group }
    }

    private struct Output: Encodable {
        var group: String
        var from: Int
        var to: Int
    }

    private func show(from: Int, to: Int) {
        let output = Output(group: self.group, from: from, to: to)
        let text = from == to ? "node \(to) leads already" : "node \(from) hands over, node \(to) leads"
        print(self.target.json ? encoded(output) : "\(self.group): \(text)")
    }
}
