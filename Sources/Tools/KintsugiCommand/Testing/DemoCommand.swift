import ArgumentParser
import Client
import Dispatch
import Drill
import Glibc
import LocalCluster
import Proxy
import RedisProxy
import Terminal

struct DemoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Inject faults into three nodes under load, and report lost writes and recovery times.",
        discussion: """
            Kills the leader ten times, pauses it, does a rolling restart, corrupts a journal, wipes a disk and \
            replaces a node. Then kills a leader under each strategy. Exits 1 if an acknowledged write is lost or \
            applied twice, a client of a surviving node sees an error, or a node does not recover.
              kintsugi demo
              kintsugi demo --stay     # leaves the cluster running afterwards
            """)

    @Flag(help: "Leave the cluster running, and say how to connect.") var stay = false
    @Option(help: "How often the leader is killed.") var kills = 10
    @Option(help: "How many clients write.") var clients = 9
    @Flag(help: "Print the summary as one JSON object.") var json = false

    func run() throws {
        guard (0...1000).contains(self.kills) else { throw CommandFailure.usage("--kills is 0 to 1000.") }
        guard (1...100).contains(self.clients) else { throw CommandFailure.usage("--clients is 1 to 100.") }
        try self.breakOneCluster()
        guard !self.stay, !self.json, self.kills > 0 else { return }
        print("\nThat was consensus. A short comparison of the three strategies (`kintsugi compare` has all faults):\n")
        fflush(nil)
        let comparison = try Comparison.run(seconds: 1, faults: [.kill])
        print("\n" + comparison.table)
        if comparison.hasLost { throw ExitCode(1) }
    }

    /// It runs until the command ends. Returns its Redis port.
    private static func startProxy(for nodes: [LocalNode], in directory: String) throws -> Int {
        var file = ProxyFile(
            nodes: nodes.compactMap { HostPort($0.redis) }, login: ProxyLogin(user: nil, password: nil), authority: nil,
            checksHosts: true)
        file.spaces = [.redis: "default"]
        let path = directory + "/proxy.conf"
        try file.write(to: path)
        let proxy = try RunningProxy(ClusterAccess(fileAt: path, statePath: path + ".state")) { _ in }
        return try proxy.listen(for: .redis, at: HostPort("127.0.0.1:0")!)
    }

    private func breakOneCluster() throws {
        let directory = try DrillDirectory.make()
        let demo = Demo(directory: directory, asJSON: self.json)
        let interruption = DrillDirectory.cleanUpWhenInterrupted(directory)
        defer { interruption.forEach { $0.cancel() } }
        do {
            let kept = try demo.run(kills: self.kills, clients: self.clients) { nodes in
                try Self.startProxy(for: nodes, in: directory)
            }
            if self.stay { demo.explainHowToConnect() } else { DrillDirectory.remove(directory) }
            if !kept { throw ExitCode(1) }
        } catch {
            if !self.stay, !(error is ExitCode) {
                note("The nodes' logs are in \(directory).")
                try? LocalCluster.load(directory).stop()
            }
            throw error
        }
    }
}
