import AdminAPI
import Catalog
import Client
import Console
import Glibc
import Terminal

extension Checklist {
    private static let tryAgainCode: Int32 = 75
    private static let probeMilliseconds = 1000
    private static let shareSeconds = 4
    private static let postgresPeerOffset = 700
    private static let peerListeners = ["files"]

    /// Without a majority the users and the backups cannot be read, and only that is found.
    static func findings(of target: Target) throws -> [Finding] {
        do { return try Checklist(of: target).findings } catch let failure as CommandFailure
            where failure.code == Self.tryAgainCode
        {
            var view = try target.view()
            let statuses = view.statuses()
            guard let verdict = view.overview(of: statuses, ledger: view.ledger(by: statuses))?.verdict,
                verdict.level != .healthy
            else { throw failure }
            let text = "\(verdict.reason); nothing else can be checked meanwhile"
            return [Finding(check: "health", level: .problem, text: text, command: target.command("status"))]
        }
    }

    /// Asks the cluster, and tries each port that its nodes say they listen on. It needs an administrator.
    init(of target: Target) throws {
        var view = try target.view()
        let nodes = try decoded(NodeList.self, view.askOne(.node(.list)).text).nodes
        let users = try decoded(UserList.self, view.askOne(.user(.list)).text).users
        let backups = try decoded(BackupStatus.self, view.askOne(.backup(.status)).text)
        let spaces = try decoded(SpaceList.self, view.askOne(.space(.list)).text).spaces
        let statuses = view.statuses()
        let ledger = view.ledger(by: statuses)
        let verdict = view.overview(of: statuses, ledger: ledger)?.verdict
        var reports = view.reports()
        // The nodes look at the share every few seconds.
        for _ in 0..<Self.shareSeconds
        where backups.hasWrittenToDirectory
            && reports.contains(where: { $0.host != nil && $0.host?.shares_backups != true })
        {
            sleep(1)
            _ = view.statuses()
            reports = view.reports()
        }
        let stranger = Access(tls: view.access.tls, local: view.access.local)
        let addresses = ClientAddresses(nodes: nodes, statuses: statuses)
        self.init(
            flags: target.flags, now: time(nil), verdict: verdict, nodes: nodes, reports: reports, spaces: spaces,
            users: users, backups: backups,
            withoutPassword: view.answering.filter { ClusterView.ask($0.address, .status, as: stranger)?.text != nil }
                .map(\.id),
            // Only a node's own machine has to reach the ports between nodes.
            ports: reports.flatMap { Self.ports(of: $0, addresses, withPeers: target.connect == nil) })
        self.crashes = ledger?.filter { $0.isCaused(by: .crashed) } ?? []
        guard let directory = target.directory else { return }
        self.directory = KeptSettings.anchored(directory)
        let holders = Set(spaces.filter { $0.kind == .postgres }.flatMap(\.nodes))
        self.ports += nodes.filter { holders.contains($0.id) && $0.state == .up }.compactMap(Self.postgresPeerPort)
    }

    /// No node reports this port, so the default is tried. Nil if it is refused: the node has chosen another.
    private static func postgresPeerPort(of node: NodeInfo) -> Port? {
        guard var address = HostPort(node.peer) else { return nil }
        address.port += Self.postgresPeerOffset
        let failure = Self.failure(at: address)
        guard failure?.code != ClientError.refused else { return nil }
        return Port(node: node.id, name: "postgres-peer", address: address, isForPeers: true, isBlocked: failure != nil)
    }

    private static func failure(at address: HostPort) -> ClientError? {
        do {
            _ = try ClientSocket(host: address.host, port: address.port, timeoutMilliseconds: Self.probeMilliseconds)
            return nil
        } catch { return error }
    }

    private static func ports(of report: NodeReport, _ addresses: ClientAddresses, withPeers: Bool) -> [Port] {
        guard let node = addresses.nodes.first(where: { $0.id == report.status.id }) else { return [] }
        var found: [(name: String, address: HostPort?)] = [("peer", HostPort(node.peer))]
        for name in ["redis"] + (report.status.listeners ?? [:]).keys.sorted() {
            var address = addresses.address(of: node, for: name)
            if Self.peerListeners.contains(name), let peer = HostPort(node.peer) { address?.host = peer.host }
            found.append((name, address))
        }
        found.append(("console", report.console.flatMap { HostPort(String($0.split(separator: "/").last ?? "")) }))
        return found.compactMap { name, address in
            guard let address else { return nil }
            let isForPeers = name == "peer" || Self.peerListeners.contains(name)
            // Another machine's loopback cannot be tried from here.
            let isTried = (withPeers || !isForPeers) && (!address.isLoopback || HostPort(node.peer)?.isLoopback == true)
            let isBlocked = isTried && Self.failure(at: address) != nil
            return Port(node: node.id, name: name, address: address, isForPeers: isForPeers, isBlocked: isBlocked)
        }
    }
}
