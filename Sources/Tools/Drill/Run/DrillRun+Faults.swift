import AdminAPI
import Client
import FoundationEssentials
import Glibc
import LocalCluster
import NIOCore
import Platform
import Replication

extension DrillRun {
    /// Longer than the longest heartbeat timeout, so that the cluster has to notice.
    private static let silenceSeconds: UInt32 = 5

    /// Injects the fault, and removes its cause again.
    ///
    /// - Parameter mark: called at the instant of the injection.
    func inject(_ fault: Fault, into node: Int, other: Int, mark: () -> Void) throws {
        let inbound = self.cluster.nodes.filter { $0.id != node }.map { PeerProxy.Link(from: $0.id, to: node) }
        let links = inbound + inbound.map(\.reversed)
        func impair(_ links: [PeerProxy.Link], _ condition: PeerProxy.Condition, seconds: UInt32 = Self.silenceSeconds)
        {
            mark()
            self.proxy.impair(links, condition)
            sleep(seconds)
            self.proxy.heal()
        }
        switch fault {
        case .kill, .restart, .wipe:
            mark()
            try self.cluster.end(node, with: fault == .restart ? SIGTERM : SIGKILL)
            if fault == .wipe { try self.cluster.wipe(node) }
            sleep(2)
            try self.cluster.restart(node, options: Self.nodeOptions)
        case .crash: try self.crash(through: node, mark: mark)
        case .freeze:
            mark()
            try self.cluster.send(SIGSTOP, to: node)
            sleep(Self.silenceSeconds)
            try self.cluster.send(SIGCONT, to: node)
        case .isolate: impair(links, .cut)
        case .cut: impair(links.filter { $0.from == other || $0.to == other }, .cut)
        case .deafen: impair(inbound, .cut)
        case .delay: impair(links, .delayed(.milliseconds(500)), seconds: 2 * Self.silenceSeconds)
        case .flip, .delete: try self.damageFile(of: node, deletes: fault == .delete, mark: mark)
        case .replace:
            let spare = try self.cluster.addSpare(options: Self.nodeOptions) {
                [proxy] spare throws(LocalClusterError) in
                try proxy.add(node: spare.id, peerPort: spare.peerPort)
            }
            mark()
            try self.cluster.end(node)
            try self.cluster.replace(node, with: spare.id)
            self.workload.replace(node, with: spare)
        }
    }

    /// Sends a command that traps, and restarts each node that dies of it until the replicas have skipped it.
    private func crash(through node: Int, mark: () -> Void) throws {
        func quarantined() throws -> [String] {
            let items = try self.cluster.ask(.quarantine(.list), of: node).decoded(QuarantineList.self)?.items ?? []
            return items.filter { $0.space == "default" }.map(\.id)
        }
        let before = try quarantined()
        let client = try RedisClient(
            host: "127.0.0.1", port: self.cluster.node(node).redisPort, timeoutMilliseconds: 1000)
        mark()
        // Each is another command, since one that has crashed the nodes is refused.
        _ = try? client.command(["SET", "kintsugi-trap-command", "\(self.random.next())"])
        try waitUntil("the replicas to skip the command") {
            try self.cluster.revive(options: Self.nodeOptions)
            return try !quarantined().allSatisfy(before.contains)
        }
    }

    /// Damages a snapshot of the running node, and has the scrubber look. If a checkpoint made that snapshot obsolete first,
    /// there was nothing to find, and another one is damaged.
    private func damageFile(of node: Int, deletes: Bool, mark: () -> Void) throws {
        let directory = self.cluster.node(node).dir + "/snapshots"
        var random = Random(seed: self.random.next())
        let found = try self.cluster.corruptionsFound(by: node)
        try waitUntil("node \(node) to find a damaged snapshot") {
            guard let name = Files.list(directory).filter({ $0.hasSuffix(".snapshot") }).randomElement(using: &random)
            else { return false }
            let path = "\(directory)/\(name)"
            let offset = Int(random.below(UInt64(max(1, try Files.read(path).count))))
            mark()
            if deletes { try FileManager.default.removeItem(atPath: path) } else { try Rotting.flip(path, at: offset) }
            try self.cluster.scrub(node)
            return try self.cluster.corruptionsFound(by: node) > found
        }
    }
}
