package import Formats
package import Replication

/// What a node knows of the floating address's clients: which reports it owes its peers, and when it has to tickle the
/// clients of earlier holders (decision 0085).
package struct ClientRegister: Sendable {
    /// Beyond this, the oldest report is forgotten.
    package static let maxHolders = 16
    /// The pause before each round. Linux answers one stray segment of a connection in half a second, and a client may be
    /// out of reach at first.
    package static let pauses: [Nanoseconds] = [0, 600, 600, 1200, 2400, 5000, 10_000, 20_000, 40_000].map {
        .milliseconds($0)
    }

    private let node: NodeID
    private let address: [UInt8]
    /// One for each holder, the newest first.
    private var reports: [ClientReport] = []
    /// For each connected peer, the holders whose reports it has yet to be sent.
    private var owed: [NodeID: Set<NodeID>] = [:]
    /// Nil while this host does not hold the address.
    private var tenure: Tenure?

    private struct Tenure {
        /// This node's clients from the last time that it held the address.
        var formerClients: ClientList?
        var roundsDone = 0
        var lastRound = Instant(nanoseconds: 0)

        var isSettled: Bool { self.roundsDone == ClientRegister.pauses.count }
    }

    package init(node: NodeID, address: [UInt8]) {
        self.node = node
        self.address = address
    }

    // MARK: This host

    /// Those that this host has now, or has had and nobody has finished tickling.
    package var ownClients: ClientList {
        let present = self.report(of: self.node)?.clients ?? ClientList(address: self.address)
        guard let former = self.tenure?.formerClients else { return present }
        return ClientList(address: self.address, connections: present.connections + former.connections)
    }

    /// Takes the `ownClients` of the node's last run.
    package mutating func remember(_ clients: ClientList) {
        guard clients.count > 0, self.report(of: self.node) == nil else { return }
        self.publish(ClientReport(holder: self.node, replacesOthers: false, clients: clients))
    }

    /// This host holds the address, and has these connections to it.
    package mutating func hold(with clients: ClientList) {
        let known = self.report(of: self.node)
        let tenure = self.tenure ?? Tenure(formerClients: known?.clients)
        self.tenure = tenure
        let report = ClientReport(holder: self.node, replacesOthers: tenure.isSettled, clients: clients)
        guard report != known else { return }
        self.publish(report)
    }

    /// This host does not hold the address. Its last report stays, because its own resets may have reached no client. The
    /// report is sent once more: if two hosts held the address, the other one learns from it that there is work to do.
    package mutating func release() {
        guard let tenure = self.tenure.take(), let last = self.report(of: self.node) else { return }
        // Former clients are included, because they have not had all their rounds of tickles.
        let connections = last.clients.connections + (tenure.formerClients?.connections ?? [])
        let clients = ClientList(address: self.address, connections: connections)
        self.publish(ClientReport(holder: self.node, replacesOthers: false, clients: clients))
    }

    private mutating func publish(_ report: ClientReport) {
        self.keep(report)
        self.owed = self.owed.mapValues { $0.union([self.node]) }
    }

    // MARK: Tickles

    /// The clients to tickle, the latest first, or nil if no round is due. It stays due until `finishRound`.
    package func dueRound(at now: Instant) -> [ClientList]? {
        guard let tenure, !tenure.isSettled, now - tenure.lastRound >= Self.pauses[tenure.roundsDone] else {
            return nil
        }
        let others = self.reports.filter { $0.holder != self.node }.map(\.clients)
        return others + [tenure.formerClients].compactMap { $0 }
    }

    package mutating func finishRound(at now: Instant) {
        guard var tenure, !tenure.isSettled else { return }
        tenure.roundsDone += 1
        tenure.lastRound = now
        if tenure.isSettled {
            tenure.formerClients = nil
            self.reports.removeAll { $0.holder != self.node }
        }
        self.tenure = tenure
    }

    // MARK: Peers

    /// The peer may have restarted, so it is owed all reports, also those of holders that are dead.
    package mutating func connect(_ peer: NodeID) { self.owed[peer] = Set(self.reports.map(\.holder)) }

    package mutating func disconnect(_ peer: NodeID) { self.owed[peer] = nil }

    /// - Parameter send: returns false if the report could not be sent, and then it stays owed.
    package mutating func sendOwedReports(_ send: (ClientReport, _ to: NodeID) -> Bool) {
        for peer in self.owed.filter({ !$0.value.isEmpty }).keys.sorted() {
            let wanted = self.reports.reversed().filter { self.owed[peer, default: []].contains($0.holder) }
            let unsent = wanted.filter { !send($0, peer) }
            self.owed[peer] = Set(unsent.map(\.holder))
        }
    }

    package mutating func receive(_ report: ClientReport, from peer: NodeID) {
        // Peers may be set up with another floating address, whose clients are not this one's.
        guard report.clients.address == self.address else { return }
        let isFirstHand = report.holder == peer
        // A report that was handed on may be older than the one that is here.
        guard isFirstHand || self.report(of: report.holder) == nil else { return }
        // The holder has finished its rounds, so the older clients need no more tickles. A host that holds the address
        // itself keeps them for its own rounds.
        // After a start, this node's own report may have clients that the holder has never heard of.
        if isFirstHand, report.replacesOthers, self.tenure == nil {
            let isOwnUnsent = self.owed[peer]?.contains(self.node) == true
            self.reports.removeAll { $0.holder != self.node || !isOwnUnsent }
        }
        self.keep(ClientReport(holder: report.holder, replacesOthers: false, clients: report.clients))
        // The rounds begin again, but keep their distance from the last one.
        if let rounds = self.tenure?.roundsDone, report.clients.count > 0 { self.tenure?.roundsDone = min(rounds, 1) }
    }

    // MARK: Reports

    private func report(of holder: NodeID) -> ClientReport? { self.reports.first { $0.holder == holder } }

    private mutating func keep(_ report: ClientReport) {
        let others = self.reports.filter { $0.holder != report.holder }
        self.reports = [report] + others.prefix(Self.maxHolders - 1)
    }
}
