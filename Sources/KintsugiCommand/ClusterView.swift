import AdminAPI
import ByteText
import Glibc
import Journal
import LocalCluster
import Synchronization

/// A cluster as seen from outside: the Redis addresses of its nodes.
struct ClusterView: Sendable {
    /// By node number; 0 where it is not known yet.
    var addresses: [(id: Int, address: HostPort)]
    var access: Access
    /// A node answered that it wants a password, or another one.
    private(set) var wantsPassword = false
    /// Why a node and this program do not trust each other.
    private(set) var distrust: String?

    /// How long one node is waited for.
    static let patienceMilliseconds = 300

    init(dir: String?, connect: String?) throws {
        switch (dir, connect) {
        case (let dir?, nil) where LocalCluster.isNodeDirectory(dir):
            self.addresses = [(0, try Self.address(ofNodeIn: dir))]
            self.access = Access(nodeDirectory: dir)
        case (let dir?, nil):
            self = ClusterView(try withLocalCluster { try LocalCluster.load(dir) })
        case (nil, let connect?):
            let addresses = connect.fields(",").compactMap { HostPort($0.trimmed) }
            guard !addresses.isEmpty, addresses.count == connect.fields(",").count else {
                throw CommandFailure.usage("--connect takes HOST:PORT, or several with commas between.")
            }
            // Whoever answers tells of the others.
            let answering = addresses.count == 1 ? nil : addresses.first { Self.answers($0, as: Access()) }
            self.addresses = [(0, answering ?? addresses[0])]
            self.access = Access()
        default:
            throw CommandFailure.usage(
                "Say which cluster: --dir DIR of a local one, or --connect HOST:PORT of any node.")
        }
    }

    /// Where the node of a data directory last served. Never a guess: another cluster may have the default port.
    private static func address(ofNodeIn directory: String) throws(CommandFailure) -> HostPort {
        let kept = KeptSettings.read(directory)
        let fallback = kept[.node].flatMap { UInt16($0) }.map { ServeCommand.defaultRedisAddress(ofNode: Int($0)) }
        guard var address = (kept[.redisListen] ?? fallback).flatMap(HostPort.init), address.port != 0 else {
            throw CommandFailure(
                code: 69,
                message:
                    "The node of \(directory) has not served at a fixed address, or its settings cannot be read: use --connect HOST:PORT."
            )
        }
        address.host = ["0.0.0.0": "127.0.0.1", "::": "::1"][address.host] ?? address.host
        return address
    }

    init(_ cluster: LocalCluster) {
        self.addresses = cluster.nodes.map { ($0.id, HostPort($0.redis)!) }
        self.access = cluster.clientAccess
    }

    private static func send(_ words: [String], to address: HostPort, as access: Access, patience: Int) -> RedisReply? {
        do {
            let client = try RedisClient(
                host: address.host, port: address.port, tls: access.tls, timeoutMilliseconds: patience)
            if let password = access.password { _ = try client.command("AUTH", password) }
            return try client.command(words)
        } catch {
            return error.code == ClientError.tls ? .error("\(Self.distrustful)\(error)") : nil
        }
    }

    /// - Returns: nil if the node does not answer.
    static func ask(
        _ address: HostPort, _ request: AdminRequest, as access: Access, patience: Int = Self.patienceMilliseconds
    ) -> RedisReply? {
        Self.send(["KINTSUGI"] + request.words, to: address, as: access, patience: patience)
    }

    static func answers(_ address: HostPort, as access: Access) -> Bool {
        Self.send(["PING"], to: address, as: access, patience: Self.patienceMilliseconds) != nil
    }

    /// Whether a node's machine says that it does not run. Silence does not tell that.
    func hasEnded(_ node: Int) -> Bool {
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
    private func ask(_ addresses: [HostPort], _ request: AdminRequest) -> [RedisReply?] {
        let replies = Mutex([RedisReply?](repeating: nil, count: addresses.count))
        let threads = addresses.enumerated().map { at, address in
            let thread = JoinableThread()
            let access = self.access
            thread.start(name: "ask") {
                let reply = Self.ask(address, request, as: access)
                replies.withLock { $0[at] = reply }
            }
            return thread
        }
        for thread in threads { thread.join() }
        return replies.withLock { $0 }
    }

    /// Asks the nodes one after the other until one answers: each of them passes it on to whom it concerns.
    ///
    /// - Parameter excluded: a node that is not asked, as it is about to go.
    mutating func askOne(_ request: AdminRequest, not excluded: Int? = nil) throws -> (text: String, node: HostPort) {
        let isListing = request == .space(.list) || request == .node(.list)
        var asked: Set<Int> = []
        var failure = nobodyAnswers
        for isComplete in [false, true] {
            // All nodes of a directory may have been replaced by such that are elsewhere.
            if isComplete { _ = self.statuses() }
            for (node, address) in self.addresses where (node == 0 || node != excluded) && asked.insert(node).inserted {
                // Who does not answer a PING is not waited for as long as a change may take.
                guard Self.answers(address, as: self.access) else { continue }
                let reply = Self.ask(address, request, as: self.access, patience: 15_000)
                if let refusal = Self.refusal(reply) {
                    self.note(refusal)
                    throw self.silence
                }
                if case .error(let text)? = reply {
                    failure = CommandFailure(refusal: text)
                    if failure.code == 75, isListing { continue }
                    throw failure
                }
                if let text = reply?.text { return (text, address) }
                // It ended just now. What changes nothing another node can be asked; the rest may have taken effect.
                guard isListing else {
                    throw CommandFailure(
                        code: 75,
                        message:
                            "Node \(address.host):\(address.port) did not answer in time. It may be done all the same.")
                }
            }
        }
        throw failure
    }

    /// Each known node's status, by number. One that does not answer is `down`, one with another password `refused`.
    mutating func statuses() -> [NodeStatus] {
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

    enum Refusal {
        case password
        case distrust(String)
    }

    private mutating func note(_ refusal: Refusal) {
        switch refusal {
        case .password: self.wantsPassword = true
        case .distrust(let text): self.distrust = text
        }
    }

    static func refusal(_ reply: RedisReply?) -> Refusal? {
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

    static func leader(of group: String, in statuses: [NodeStatus]) -> Int? {
        statuses.first { $0.groups.contains { $0.group == group && $0.leads } }?.id
    }
}

extension NodeStatus.Group {
    fileprivate var leadership: UInt64 { UInt64(self.era) << 32 | UInt64(self.term) }
}

extension RedisReply {
    /// Nil unless the reply is JSON of that type.
    func decoded<Value: Decodable>(_ type: Value.Type) -> Value? {
        self.text.flatMap { AdminJSON.decode(type, from: $0) }
    }
}

func decoded<Value: Decodable>(_ type: Value.Type, _ text: String) throws -> Value {
    guard let value = AdminJSON.decode(type, from: text) else {
        throw CommandFailure(code: 1, message: "The node's reply does not read.")
    }
    return value
}
