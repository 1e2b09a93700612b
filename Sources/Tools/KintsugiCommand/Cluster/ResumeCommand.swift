import AdminAPI
import ArgumentParser
import Client
import Glibc
import LocalCluster
import Platform
import Terminal

struct ResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Continue with disks that were restored from older copies, without the voters that are absent.",
        discussion: """
            If a majority of the disks are older copies and every voter is present, the cluster continues by itself from the most \
            advanced logs. If a voter is absent it waits, because that voter may have later writes. This command gives those up. \
            The absent disks are set aside when they return.
              kintsugi resume --accept-loss --connect 10.0.0.1:7001
            """)

    @Flag(help: "Writes that only the absent voters have are lost.") var acceptLoss = false
    @OptionGroup var target: Target

    func run() throws {
        guard self.acceptLoss else {
            throw CommandFailure.usage("Writes that only the absent voters have would be lost: pass --accept-loss.")
        }
        var view = try self.target.view()
        let statuses = view.statuses()
        guard statuses.contains(where: { $0.spaces != nil }) else { throw view.silence }
        guard let waiting = statuses.first(where: { $0.rolled_back != nil }),
            let address = view.addresses.first(where: { $0.id == waiting.id })?.address
        else {
            throw CommandFailure(code: 1, message: "No node waits with an older copy of its disk: nothing was done.")
        }
        let reply = ClusterView.ask(address, .resume, as: view.access, patience: 5000)
        if let error = reply?.adminError { throw CommandFailure(error) }
        guard let outcome = reply?.decoded(ResumeOutcome.self) else {
            throw CommandFailure(code: 75, message: "Node \(waiting.id) did not answer in time: see `kintsugi status`.")
        }
        let deadline = monotonicNow() + 30_000_000_000
        while !view.statuses().contains(where: { $0.state == .up }) {
            guard monotonicNow() < deadline else {
                throw CommandFailure(code: 75, message: "The cluster does not serve yet: see `kintsugi status`.")
            }
            usleep(100_000)
        }
        guard !self.target.json else { return print(encoded(outcome)) }
        print("the cluster continues from the most advanced logs")
        for node in outcome.aside ?? [] { print("node \(node)'s disk is set aside when it returns") }
    }
}
