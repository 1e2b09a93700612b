package import AdminAPI
import Platform
import Synchronization

/// A cluster as seen from outside: the Redis addresses of its nodes.
package struct ClusterView: Sendable {
    /// By node number; 0 where it is not known yet.
    package var addresses: [(id: Int, address: HostPort)]
    package var access: Access
    /// A node answered that it wants a password, or another one.
    package private(set) var wantsPassword = false
    /// Why a node and this program do not trust each other.
    package private(set) var distrust: String?

    /// How long one node is waited for.
    package static let patienceMilliseconds = 300

    package init(addresses: [(id: Int, address: HostPort)], access: Access) {
        self.addresses = addresses
        self.access = access
    }

    private static func send(_ words: [String], to address: HostPort, as access: Access, patience: Int) -> RedisReply? {
        do {
            let client = try RedisClient(
                host: address.host, port: address.port, tls: access.tls, timeoutMilliseconds: patience)
            // A node without a password would otherwise serve a user's refused login as the administrator.
            if let login = access.login, case .error(let text) = try client.command(login), access.user != nil {
                return .error(text.hasPrefix("WRONGPASS") ? "NOAUTH \(text)" : text)
            }
            return try client.command(words)
        } catch {
            return error.code == ClientError.tls ? .error("\(Self.distrustful)\(error)") : nil
        }
    }

    /// - Returns: nil if the node does not answer.
    package static func ask(
        _ address: HostPort, _ request: AdminRequest, as access: Access, patience: Int = Self.patienceMilliseconds
    ) -> RedisReply? {
        Self.send(["KINTSUGI"] + request.words, to: address, as: access, patience: patience)
    }

    package static func answers(_ address: HostPort, as access: Access) -> Bool {
        Self.send(["PING"], to: address, as: access, patience: Self.patienceMilliseconds) != nil
    }

    /// Whether a node's machine says that it does not run. Silence does not tell that.
    package func hasEnded(_ node: Int) -> Bool {
        guard let address = self.addresses.first(where: { $0.id == node })?.address, address.port != 0 else {
            return false
        }
        do {
            _ = try ClientSocket(host: address.host, port: address.port, timeoutMilliseconds: Self.patienceMilliseconds)
            return false
        } catch {
            return error.code == ClientError.refused
        }
    }

    private static let distrustful = "TLS "

    /// The same question to all, side by side.
    private func ask(_ addresses: [HostPort], _ request: AdminRequest, patience: Int = Self.patienceMilliseconds)
        -> [RedisReply?]
    {
        let replies = Mutex([RedisReply?](repeating: nil, count: addresses.count))
        let threads = addresses.enumerated().map { at, address in
            let thread = JoinableThread()
            let access = self.access
            thread.start(name: "ask") {
                let reply = Self.ask(address, request, as: access, patience: patience)
                replies.withLock { $0[at] = reply }
            }
            return thread
        }
        for thread in threads { thread.join() }
        return replies.withLock { $0 }
    }

    /// Each known node's status, by number. One that does not answer is `down`, one with another password `refused`.
    package mutating func statuses() -> [NodeStatus] {
        var found: [NodeStatus] = []
        func ask(_ asked: [(id: Int, address: HostPort)]) {
            for (known, reply) in zip(asked, self.ask(asked.map(\.address), .status)) {
                let refusal = Self.refusal(reply)
                if let refusal { self.note(refusal) }
                let status = reply?.decoded(NodeStatus.self)
                if let status {
                    found.append(status)
                } else if known.id != 0 {
                    found.append(NodeStatus(id: known.id, state: refusal == nil ? "down" : "refused", groups: []))
                }
            }
        }
        ask(self.addresses)
        // Whoever answers names the others: of one address all, of a directory's nodes those that have joined from elsewhere.
        if let first = found.first(where: { $0.peers != nil }) {
            if self.addresses.count == 1 { self.addresses[0].id = first.id }
            let others = (first.peers ?? []).filter { peer in !self.addresses.contains { $0.id == peer.id } }
                .map { (id: $0.id, address: HostPort($0.redis) ?? HostPort("127.0.0.1:0")!) }
            ask(others)
            self.addresses = (self.addresses + others).sorted { $0.id < $1.id }
        }
        found.sort { $0.id < $1.id }
        return Self.withOneLeader(found)
    }

    /// The reports of the nodes that answer. Earlier releases have none.
    package func reports() -> [NodeReport] {
        self.ask(self.addresses.map(\.address), .report, patience: 1000).compactMap { $0?.decoded(NodeReport.self) }
    }

    /// An `IncidentList` from the node that leads the system group, which has the newest; otherwise from any node.
    package mutating func incidentsJSON() -> String? {
        let leader = Self.leader(of: "system", in: self.statuses())
        for (_, address) in self.addresses.sorted(by: { a, _ in a.id == leader }) {
            if let text = Self.ask(address, .incidents, as: self.access)?.text { return text }
        }
        return nil
    }

    package enum Refusal {
        case password
        case distrust(String)
    }

    package mutating func note(_ refusal: Refusal) {
        switch refusal {
        case .password: self.wantsPassword = true
        case .distrust(let text): self.distrust = text
        }
    }

    package static func refusal(_ reply: RedisReply?) -> Refusal? {
        guard case .error(let text)? = reply else { return nil }
        if text.hasPrefix("NOAUTH") { return .password }
        if text.hasPrefix(Self.distrustful) { return .distrust(String(text.dropFirst(Self.distrustful.count))) }
        return text.hasPrefix("ERR this node wants TLS") ? .distrust("they want TLS, so give --tls-ca FILE") : nil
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
                    statuses[at].groups[group].role = "follower"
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
    /// Nil unless the reply is JSON of that type.
    package func decoded<Value: Decodable>(_ type: Value.Type) -> Value? {
        self.text.flatMap { AdminJSON.decode(type, from: $0) }
    }
}
