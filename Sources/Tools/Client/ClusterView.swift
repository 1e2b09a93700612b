package import AdminAPI
import Platform

/// A cluster as seen from outside: the Redis addresses of its nodes.
package struct ClusterView: Sendable {
    /// By node number; 0 where it is not known yet.
    package var addresses: [(id: Int, address: HostPort)]
    package var access: Access
    /// A node answered that it wants a password, or another one.
    package private(set) var wantsPassword = false
    /// Why a node and this program do not trust each other.
    package private(set) var distrust: AdminError?

    /// The nodes that did not answer the last call of `statuses`, and the reports that others had of them.
    package private(set) var silent: Set<Int> = []
    private var relayed: [Int: NodeReport] = [:]

    /// How long a node is waited for: while no other can answer in its place, and once one can.
    package static let patienceMilliseconds = 5000
    package static let graceMilliseconds = 300

    package init(addresses: [(id: Int, address: HostPort)], access: Access) {
        self.addresses = addresses
        self.access = access
    }

    package static func send(
        _ words: [String], to address: HostPort, as access: Access, patience: Int = Self.patienceMilliseconds
    ) -> RedisReply? {
        do {
            let client = try RedisClient(
                host: address.host, port: address.port, tls: access.tls, local: access.local,
                timeoutMilliseconds: patience)
            if let login = access.login, case .error(let text) = try client.command(login) {
                let error = AdminError(reply: text)
                // It has closed the connection.
                if error.code == .needsTLS { return .error(text) }
                // A node without a password would otherwise serve a user's refused login as the administrator.
                if access.user != nil { return .error(error.kind == .wrongPassword ? "NOAUTH \(text)" : text) }
            }
            return try client.command(words)
        } catch {
            return error.code == ClientError.tls ? .error("\(AdminError.Kind.untrusted.rawValue) \(error)") : nil
        }
    }

    /// - Returns: nil if the node does not answer.
    package static func ask(
        _ address: HostPort, _ request: AdminRequest, as access: Access, patience: Int = Self.patienceMilliseconds
    ) -> RedisReply? {
        Self.send(Self.words(of: request), to: address, as: access, patience: patience)
    }

    private static func words(of request: AdminRequest) -> [String] { ["KINTSUGI"] + request.words }

    package static func answers(
        _ address: HostPort, as access: Access, patience: Int = Self.patienceMilliseconds
    ) -> Bool {
        Self.send(["PING"], to: address, as: access, patience: patience) != nil
    }

    /// Whether a node's machine says that it does not run. Silence does not tell that.
    package func hasEnded(_ node: Int) -> Bool {
        guard let address = self.address(of: node), address.port != 0 else { return false }
        do {
            _ = try ClientSocket(host: address.host, port: address.port, timeoutMilliseconds: Self.graceMilliseconds)
            return false
        } catch {
            return error.code == ClientError.refused
        }
    }

    /// The same question to all, side by side.
    private static func sendToAll(
        _ words: [String], to addresses: [HostPort], as access: Access, waiting: Replies.Waiting = .forFirst
    ) -> [RedisReply?] {
        let replies = Replies(count: addresses.count, waiting: waiting)
        let threads = addresses.enumerated().map { at, address in
            let thread = JoinableThread()
            thread.start(name: "ask") {
                let reply = Impatience.with({ replies.objection }) {
                    Self.send(words, to: address, as: access, patience: Self.patienceMilliseconds)
                }
                replies.add(reply, at: at)
            }
            return thread
        }
        for thread in threads { thread.join() }
        return replies.all
    }

    package static func firstAnswering(of addresses: [HostPort]) -> HostPort? {
        let replies = Self.sendToAll(["PING"], to: addresses, as: Access())
        return zip(addresses, replies).first { $0.1 != nil }?.0
    }

    /// Each known node's status, by number. That of a node which does not answer comes through a node that hears it.
    ///
    /// Without one, its state is `refused` if it has another password or certificate, `unknown` if others hear it, or `down`.
    package mutating func statuses() -> [NodeStatus] {
        var statuses = self.directStatuses()
        self.relayed = [:]
        for at in statuses.indices where statuses[at].peers == nil {
            let id = statuses[at].id
            if self.relayed[id] == nil, let witness = statuses.firstIndex(where: { self.isWitness($0, of: id) }) {
                statuses[witness] = self.fetchReports(through: statuses[witness])
            }
            if let report = self.relayed[id] {
                statuses[at] = report.status
            } else if statuses[at].state == .down, statuses.contains(where: { self.isWitness($0, of: id) }),
                !self.hasEnded(id)
            {
                statuses[at].state = .unknown
            }
        }
        let silent = self.silent
        self.relayed = self.relayed.filter { silent.contains($0.key) }
        return Self.withOneLeader(statuses)
    }

    private func isWitness(_ status: NodeStatus, of node: Int) -> Bool {
        !self.silent.contains(status.id) && status.peers?.contains { $0.id == node && $0.up } == true
    }

    /// - Returns: the witness's status afterwards. It may have found a node dead meanwhile.
    private mutating func fetchReports(through witness: NodeStatus) -> NodeStatus {
        guard let address = self.address(of: witness.id),
            let reports = Self.ask(address, .reports, as: self.access)?.decoded(ReportList.self)?.reports
        else { return witness }
        for report in reports.dropFirst() { self.relayed[report.status.id] = report }
        return reports.first?.status ?? witness
    }

    private mutating func directStatuses() -> [NodeStatus] {
        var found: [NodeStatus] = []
        self.silent = []
        func ask(_ asked: [(id: Int, address: HostPort)], waiting: Replies.Waiting) {
            let words = Self.words(of: .status)
            let replies = Self.sendToAll(words, to: asked.map(\.address), as: self.access, waiting: waiting)
            for (known, reply) in zip(asked, replies) {
                let refusal = Self.refusal(reply)
                if let refusal { self.note(refusal) }
                if let status = reply?.decoded(NodeStatus.self) {
                    found.append(status)
                    continue
                }
                self.silent.insert(known.id)
                guard known.id != 0 else { continue }
                found.append(NodeStatus(id: known.id, state: refusal == nil ? .down : .refused, groups: []))
            }
        }
        ask(self.addresses, waiting: .forFirst)
        // Whoever answers names the others: of one address all, of a directory's nodes those that have joined from elsewhere.
        if let first = found.first(where: { $0.peers != nil }) {
            if self.addresses.count == 1 { self.addresses[0].id = first.id }
            let others = (first.peers ?? []).filter { peer in !self.addresses.contains { $0.id == peer.id } }
                .map { (id: $0.id, address: HostPort($0.redis) ?? HostPort("127.0.0.1:0")!) }
            ask(others, waiting: .briefly)
            self.addresses = (self.addresses + others).sorted { $0.id < $1.id }
        }
        return found.sorted { $0.id < $1.id }
    }

    package func address(of node: Int) -> HostPort? { self.addresses.first { $0.id == node }?.address }

    /// The nodes that answered the last call of `statuses` themselves.
    package var answering: [(id: Int, address: HostPort)] { self.addresses.filter { !self.silent.contains($0.id) } }

    /// The reports of the nodes that answer, and those that the last call of `statuses` got through others. Releases before
    /// 41717ba have none.
    package func reports() -> [NodeReport] {
        let addresses = self.answering.map(\.address)
        let replies = Self.sendToAll(Self.words(of: .report), to: addresses, as: self.access, waiting: .forAll)
        let direct = replies.compactMap { $0?.decoded(NodeReport.self) }
        return direct + self.relayed.values.sorted { $0.status.id < $1.status.id }
    }

    /// A list of incidents from the node that leads the system group, which has the newest; otherwise from any node.
    package mutating func incidentsJSON() -> String? {
        let leader = Self.leader(of: "system", in: self.statuses())
        for (_, address) in self.answering.sorted(by: { a, _ in a.id == leader }) {
            if let text = Self.ask(address, .incidents, as: self.access)?.text { return text }
        }
        return nil
    }

    package mutating func note(_ refusal: AdminError) {
        if refusal.kind == .noLogin { self.wantsPassword = true } else { self.distrust = refusal }
    }

    /// Nil unless the login or the handshake has failed.
    package static func refusal(_ reply: RedisReply?) -> AdminError? {
        guard let error = reply?.adminError else { return nil }
        if error.kind == .noLogin || error.kind == .untrusted { return error }
        return error.code == .needsTLS ? AdminError(.untrusted, "they want TLS, so give --tls-ca FILE") : nil
    }

    /// Of two that claim to lead, the one with the lower (era, term) has only not heard yet.
    private static func withOneLeader(_ statuses: [NodeStatus]) -> [NodeStatus] {
        var statuses = statuses
        var best: [String: UInt64] = [:]
        for group in statuses.flatMap(\.groups) where group.leads {
            best[group.group] = max(best[group.group] ?? 0, group.leadership)
        }
        for at in statuses.indices {
            for group in statuses[at].groups.indices where statuses[at].groups[group].leads {
                if statuses[at].groups[group].leadership < best[statuses[at].groups[group].group]! {
                    statuses[at].groups[group].role = .follower
                }
            }
        }
        return statuses
    }

    package static func leader(of group: String, in statuses: [NodeStatus]) -> Int? {
        statuses.first { $0.groups.contains { $0.group == group && $0.leads } }?.id
    }
}

extension NodeStatus.Group {
    fileprivate var leadership: UInt64 { UInt64(self.era) << 32 | UInt64(self.term) }
}

extension RedisReply {
    package var adminError: AdminError? { if case .error(let text) = self { AdminError(reply: text) } else { nil } }

    /// Nil unless the reply is JSON of that type.
    package func decoded<Value: Decodable>(_ type: Value.Type) -> Value? {
        self.text.flatMap { AdminJSON.decode(type, from: $0) }
    }
}
