package import Replication

/// One line of `kintsugi incidents`: a fault, as `Diagnosis` finds it in the ledger's records.
package struct DiagnosedFault: Sendable {
    struct Link: Hashable {
        /// The lower number first.
        let ends: [NodeID]

        init(_ a: NodeID, _ b: NodeID) { self.ends = [min(a, b), max(a, b)] }
    }

    package enum State: Sendable {
        case open, repaired, closed
    }

    /// The number of its first record, or 0 if only this node knows of it.
    package let id: UInt64
    package private(set) var kind: Incident.Kind
    package private(set) var cause: String
    /// The node at fault; or the ends of a link, one side of a partition, or all nodes that were down.
    package private(set) var nodes: [NodeID]
    private(set) var links: [Link] = []
    /// The accounts that time it.
    package private(set) var timing: Incident
    private(set) var isPlanned = false
    /// Something has still to be restored, whatever `timing` says.
    private var isUnfinished = false
    private var isTotal = false
    private var isDiskLost = false
    /// A lost disk that the ledger cannot record, because too few disks are left.
    private var lacksMajority = false
    private let accounts: [Incident.Account]
    /// What the nodes have reported from their crash notes.
    let crashes: [Incident]

    // MARK: What it was

    init(_ all: [LedgerRecord]) {
        // A note names the cause. The other records time the fault, if there are any.
        self.crashes = all.map(\.incident).filter { $0.cause == .crashed }
        let records = self.crashes.count == all.count ? all : all.filter { $0.cause != .crashed }
        let first = records.min { $0.span.start < $1.span.start }!
        self.id = all[0].number
        self.accounts = records.flatMap(\.incident.accounts)
        (self.kind, self.cause, self.nodes, self.timing) = (
            first.incident.kind, first.cause.text, [first.node], first.incident
        )
        let witnessed = records.filter { $0.incident.kind == .node && $0.cause != .allDown && $0.cause != .diskLost }
        let unwitnessed = records.filter { $0.cause == .allDown && !witnessed.map(\.node).contains($0.node) }
        if records.contains(where: \.isOfNetwork) {
            self.locate(records.filter(\.isOfNetwork))
        } else if let disk = records.last(where: { $0.cause == .diskLost || $0.cause == .diskStuck }) {
            self.kind = .data
            self.cause = disk.cause.text
            self.nodes = [disk.node]
            self.isDiskLost = disk.cause == .diskLost
            self.timing =
                (witnessed.first { self.isDiskLost && $0.node == disk.node && $0.span.hasEnded == disk.span.hasEnded }
                ?? disk).incident
            self.isUnfinished = disk.incident.closed == nil
            self.lacksMajority = self.isDiskLost && disk.number == 0
        } else if records.count > 1, records.allSatisfy({ $0.cause == .diskFull }) {
            self.timing = Incident(
                kind: .data, cause: .diskFull, node: first.node, run: first.incident.run, isPlanned: false,
                accounts: self.accounts)
            self.isUnfinished = records.contains { $0.incident.closed == nil }
        } else if let shortest = unwitnessed.min(by: { $0.span.length < $1.span.length }) {
            self.cause = shortest.cause.text
            self.timing = shortest.incident
            self.isTotal = true
            self.nodes = Set(records.map(\.node)).sorted()
        } else {
            self.timing = (witnessed.first(where: \.incident.isPlanned) ?? witnessed.first ?? first).incident
            (self.cause, self.isPlanned) = (self.timing.cause.text, self.timing.isPlanned)
        }
        if self.kind == .node, !self.crashes.isEmpty {
            (self.cause, self.isPlanned) = (Incident.Cause.crashed.text, false)
        }
    }

    /// Blames the nodes that have the most broken links.
    private mutating func locate(_ symptoms: [LedgerRecord]) {
        self.kind = .network
        // Nodes that catch up after a cut are slow to answer, which says nothing about where the cut was.
        let slowest = symptoms.filter { $0.cause == .slowLink }.map(\.span.length).max() ?? 0
        let breaks = symptoms.filter { $0.cause != .slowLink }
        let records = breaks.contains { $0.span.length >= slowest } ? breaks : symptoms
        self.links = Self.lastingLinks(of: records).sorted { $0.ends.lexicographicallyPrecedes($1.ends) }
        let counts = Dictionary(self.links.flatMap(\.ends).map { ($0, 1) }, uniquingKeysWith: +)
        if let most = counts.values.max() { self.nodes = counts.filter { $0.value == most }.keys.sorted() }

        let longest = records.max { $0.span.length < $1.span.length }!
        let isCut =
            longest.cause != .slowLink
            && records.contains { $0.incident.kind == .node && $0.span.length >= longest.span.length / 2 }
        self.cause =
            !isCut
            ? longest.cause.text
            : self.links.count == 1 ? "link down" : self.nodes.count == 1 ? "isolated" : "partition"

        // What the isolated node saw says nothing about the service of the others.
        let accusing = records.filter { self.nodes.contains($0.node) }
        let timed = accusing.isEmpty ? records : accusing
        let node = accusing.first?.node ?? self.nodes[0]
        let run = accusing.first?.incident.run ?? (self.accounts.first { $0.observer == node }?.episode ?? 0) >> 20
        self.timing = Incident(
            kind: .network, cause: longest.cause, node: node, run: run, isPlanned: false, count: longest.incident.count,
            accounts: timed.flatMap(\.incident.accounts))
        self.isUnfinished = timed.contains { !$0.span.hasEnded }
    }

    /// A moment's silence between two healthy nodes would otherwise turn one isolated node into a partition of all.
    private static func lastingLinks(of records: [LedgerRecord]) -> Set<Link> {
        let seen: [(link: Link, length: Nanoseconds?)] = records.flatMap { record in
            record.incident.accounts.filter { $0.observer != record.node }.map {
                (Link($0.observer, record.node), $0.back ?? $0.closed)
            }
        }
        let brief = min((seen.compactMap(\.length).max() ?? 0) / 4, .seconds(1))
        return Set(seen.filter { $0.length ?? .max >= brief }.map(\.link))
    }

    // MARK: Its figures

    /// A lost disk stays open until its contents are back, although another node took over long before.
    package var state: State {
        self.closed != nil ? .closed : self.repair != nil && !self.isDiskLost ? .repaired : .open
    }

    /// T_c.
    package var repair: Nanoseconds? { self.outage ?? self.timing.repair }

    /// The lower bound of R: from the detection until all groups served again. Nil if none was out, or one still is.
    package var outage: Nanoseconds? {
        guard !self.lacksMajority else { return nil }
        // In a network fault, a space that one observer could serve was not out. Otherwise an observer that saw no outage
        // was down itself.
        let seen = self.timing.accounts.map { $0.outage ?? 0 }
        let shortage = self.kind == .network ? seen.min()! : seen.max()!
        guard self.isTotal || self.timing.accounts.contains(where: { !$0.affected.isEmpty || !$0.changes.isEmpty })
        else { return shortage > 0 ? shortage : nil }
        return self.timing.repair.map { max($0, shortage) }
    }

    /// From the detection until all nodes were in full service.
    package var closed: Nanoseconds? {
        self.isUnfinished ? nil : self.timing.closed.map { max($0, self.lastReturn ?? 0) }
    }

    /// From the last sign of health until the node or link was in full service.
    package var wayBack: Nanoseconds? {
        guard !self.isUnfinished, let back = self.lastReturn ?? self.timing.closed else { return nil }
        return saturating(back, self.timing.kind == .data ? 0 : self.timing.authority.window)
    }

    /// The symptom may have come back. Only one observer's accounts count, so that clocks are not mixed.
    private var lastReturn: Nanoseconds? {
        let first = self.timing.authority
        return self.accounts.filter { $0.observer == first.observer }.compactMap { account in
            let end = self.timing.cause == .diskFull ? account.closed : account.back
            return end.map { excess(saturating(account.detected.nanoseconds, $0), over: first.detected.nanoseconds) }
        }.max()
    }

    /// D, by the node at which the request waited.
    package var delays: [NodeID: Nanoseconds] {
        Dictionary(
            self.accounts.compactMap { account in account.delay.map { (account.observer, $0) } }, uniquingKeysWith: max)
    }
}
