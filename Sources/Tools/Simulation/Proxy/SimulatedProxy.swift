import NodeCore
import ProxyRouting
import RedisProxy
import Replication

/// `kintsugi proxy`, with its real sessions and its real choice of nodes. Its links have faults of their own: they break, and
/// the path to a node stalls, so that old requests arrive after their copies.
final class SimulatedProxy: WorldPart {
    /// One connection of an application.
    final class Client {
        fileprivate var session: RedisSession
        fileprivate var link: Link?
        fileprivate var lastNode: Int?
        fileprivate var trail = RequestTrail<Int>()
        /// A node has turned it away, or two nodes have died with its request. So the proxy may close it.
        fileprivate(set) var hasReasonToClose = false
        /// Takes the bytes of one step, and whether the connection ends with them.
        fileprivate let deliver: (_ bytes: [UInt8], _ isClosed: Bool) throws -> Void

        fileprivate init(_ session: RedisSession, deliver: @escaping ([UInt8], Bool) throws -> Void) {
            self.session = session
            self.deliver = deliver
        }
    }

    /// A connection from the proxy to a node.
    fileprivate final class Link {
        let node: SimulatedNode
        /// Nil if no process was there to accept it.
        var peer: SimulatedProxyPeer?
        /// Nil once the proxy has closed it.
        weak var client: Client?
        var lastArrivalAtNode: Nanoseconds = 0
        var lastArrivalAtProxy: Nanoseconds = 0

        init(to node: SimulatedNode, for client: Client) {
            self.node = node
            self.client = client
        }
    }

    /// Longer than any run's faults, so that no client is given up for time.
    private static let patience = Nanoseconds.seconds(3600)

    private let cache: ProxiedCache
    private lazy var choice = NodeChoice(self.present.map(\.index))
    private lazy var lanes = LanePool(firstID: self.random.next())
    private var clients: [Client] = []
    /// Those that their nodes have not closed yet, oldest first.
    private(set) var peers: [SimulatedProxyPeer] = []
    /// By node.
    private var stalledUntil: [Int: Nanoseconds] = [:]

    init(_ world: World, cache: ProxiedCache) {
        self.cache = cache
        super.init(world)
    }

    private var instant: Instant { Instant(nanoseconds: self.now) }

    func begin() {
        self.after(.milliseconds(50)) { try self.tick() }
        self.after(.milliseconds(300)) { try self.disturb() }
    }

    // MARK: Applications

    func accept(deliver: @escaping (_ bytes: [UInt8], _ isClosed: Bool) throws -> Void) -> Client {
        let login = ProxyLogin(user: nil, password: nil)
        let client = Client(
            RedisSession(login: login, lane: self.lanes.take(), patience: Self.patience), deliver: deliver)
        self.clients.append(client)
        return client
    }

    func send(_ words: [String], from client: Client) throws {
        client.session.take(words.map { Array($0.utf8) }, now: self.instant)
        try self.carryOut(client)
    }

    /// The application goes away at once, and its lane serves the next one.
    func drop(_ client: Client) {
        self.closeLink(of: client)
        self.clients.removeAll { $0 === client }
        self.lanes.giveBack(client.session.lane)
    }

    // MARK: The shell

    private func carryOut(_ client: Client) throws {
        var output: [UInt8] = []
        var isClosed = false
        for effect in client.session.takeEffects() {
            switch effect {
            case .connect: self.openLink(for: client)
            case .send(let words): if let link = client.link { self.toNode(on: link) { $0.receive(words) } }
            case .endSending: self.closeLink(of: client)
            case .disconnect:
                self.closeLink(of: client)
                client.lastNode = nil
            case .reply(let bytes): output += bytes
            case .close: isClosed = true
            }
        }
        if isClosed { self.drop(client) }
        if isClosed || !output.isEmpty { try client.deliver(output, isClosed) }
    }

    private func tick() throws {
        guard self.phase != .done else { return }
        self.after(.milliseconds(50)) { try self.tick() }
        self.choice.replaceNodes(by: self.present.map(\.index))
        self.choice.tick(now: self.instant)
        for node in self.present { self.probe(node) }
        self.peers.removeAll { !$0.isOpen }
        for peer in self.peers { peer.work() }
        for client in self.clients {
            if let link = client.link, self.isReset(link) || self.choice.shouldLeave(link.node.index) {
                try self.end(link)
            }
            let isOutdone = self.leader.map { $0 != client.link?.node.index } ?? false
            client.session.noteBetterNode(exists: isOutdone, now: self.instant)
            self.judgeResending(client)
            client.session.tick(now: self.instant)
            try self.carryOut(client)
        }
    }

    private var leader: Int? {
        self.present.first { node in
            self.choice.isWell(node.index) && node.core?.topology(of: self.cache.group).leader == node.member.node
        }?.index
    }

    private func judgeResending(_ client: Client) {
        let verdict = client.trail.verdict(firstAwaited: client.session.firstAwaited, by: self.choice)
        client.session.mayResend = verdict == .allowed
        guard verdict == .forbidden else { return }
        client.hasReasonToClose = true
        client.session.giveUpHarmfulRequests()
    }

    private func probe(_ node: SimulatedNode) {
        guard self.stall(of: node) == 0 else { return }
        if node.takesRequests {
            self.choice.noteServing(node.index)
        } else if node.isAwake {
            self.choice.noteStopping(node.index)
        } else if node.power == .down {
            self.choice.noteEnd(of: node.index)
        }
    }

    // MARK: Links

    private func openLink(for client: Client) {
        let preferred = client.session.prefersLeader ? self.leader : nil
        let node = self.nodes[self.choice.node(after: client.lastNode, preferring: preferred)]
        client.trail.noteLink(to: node.index, by: self.choice)
        if client.lastNode != nil { self.world.counts.proxy.moves += 1 }
        let link = Link(to: node, for: client)
        client.link = link
        client.lastNode = node.index
        guard node.isRunning, !node.isStopping else { return }
        let peer = SimulatedProxyPeer(self.world, at: node, cache: self.cache) { [weak self, weak link] bytes in
            if let link { self?.toProxy(on: link, bytes) }
        }
        link.peer = peer
        self.peers.append(peer)
    }

    /// A machine without power answers nothing.
    private func isReset(_ link: Link) -> Bool {
        link.peer?.hasProcess != true && link.node.power != .off && self.stall(of: link.node) == 0
    }

    private func closeLink(of client: Client) {
        guard let link = client.link.take() else { return }
        link.client = nil
        self.toNode(on: link) { $0.receiveEnd() }
    }

    private func end(_ link: Link) throws {
        guard let client = link.client else { return }
        self.closeLink(of: client)
        client.trail.noteEnd(carrying: client.session.lastSuspectRequest(now: self.instant), by: self.choice)
        self.judgeResending(client)
        client.session.linkEnded(now: self.instant)
        try self.carryOut(client)
    }

    private func toNode(on link: Link, _ arrive: @escaping (SimulatedProxyPeer) -> Void) {
        guard let peer = link.peer else { return }
        link.lastArrivalAtNode = self.arrival(at: link.node, after: link.lastArrivalAtNode)
        self.after(link.lastArrivalAtNode - self.now) { arrive(peer) }
    }

    /// - Parameter bytes: nil for the end of the connection.
    private func toProxy(on link: Link, _ bytes: [UInt8]?) {
        link.lastArrivalAtProxy = self.arrival(at: link.node, after: link.lastArrivalAtProxy)
        self.after(link.lastArrivalAtProxy - self.now) {
            guard let bytes else { return try self.end(link) }
            // They come in two pieces, cut anywhere.
            let cut = Int(self.random.below(UInt64(bytes.count)))
            for piece in [bytes[..<cut], bytes[cut...]] {
                guard let client = link.client else { return }
                if link.peer?.hasTurnedClientAway == true { client.hasReasonToClose = true }
                client.session.receive(piece, now: self.instant)
                try self.carryOut(client)
            }
        }
    }

    private func arrival(at node: SimulatedNode, after last: Nanoseconds) -> Nanoseconds {
        max(last + 1, self.now + self.stall(of: node) + 50_000 + self.random.below(500_000))
    }

    // MARK: Faults

    private func stall(of node: SimulatedNode) -> Nanoseconds {
        let until = self.stalledUntil[node.index, default: 0]
        return until - min(until, self.now)
    }

    private func disturb() throws {
        guard self.phase == .faults else { return }
        self.after(self.random.below(.milliseconds(60))) { try self.disturb() }
        let links = self.clients.compactMap(\.link)
        guard !links.isEmpty else { return }
        let link = links[Int(self.random.below(UInt64(links.count)))]
        if self.random.chance(1, in: 30) {
            self.stalledUntil[link.node.index] = self.now + self.random.below(.milliseconds(1200))
            return
        }
        // In half of the cases the node hears of it much later, and goes on working for the client.
        if self.random.chance(1, in: 2) {
            link.lastArrivalAtNode = max(link.lastArrivalAtNode, self.now + self.random.below(.milliseconds(500)))
        }
        try self.end(link)
    }
}
