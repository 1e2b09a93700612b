package import Formats
import Glibc
package import Listening
package import Logging
package import NIOCore
import NIOPosix
package import Replication

/// Who this node is to its peers.
package struct LocalPeer: Sendable {
    package var cluster: ClusterID
    package var member: MemberID
    package var history: RunHistory
    package let keys: PeerKeys
    package var listenHost: String
    package var listenPort: Int
    package var redisHost: String
    package var redisPort: Int
    /// HOST:PORT, where it has to tell the others that it is reached.
    package var address = ""
    package var encryption = PeerEncryption.auto
    package var ports: [AnnouncedPort] = []
    package var release = ""
    package var fenceOrder: FenceOrder?

    package init(
        cluster: ClusterID, member: MemberID, history: RunHistory, key: [UInt8], listenHost: String, listenPort: Int,
        redisHost: String, redisPort: Int
    ) {
        self.cluster = cluster
        self.member = member
        self.history = history
        self.keys = PeerKeys([key])
        self.listenHost = listenHost
        self.listenPort = listenPort
        self.redisHost = redisHost
        self.redisPort = redisPort
    }

    var isIPv6: Bool { self.listenHost.contains(":") }
}

/// All calls are made on the core loop.
package protocol PeerTransportDelegate: AnyObject {
    /// The data connection is up. `hello` is what the peer told of itself.
    func peerConnected(_ hello: Hello)
    func peerDisconnected(_ node: NodeID)
    /// The connection ended, and the re-dial was refused, or accepted and ended before the handshake.
    func peerRefused(_ node: NodeID)
    func received(_ message: PeerMessage, from member: MemberID)
    /// After all messages of one read.
    func receivedBatchEnd()
    /// Whether another disk has taken this one's place.
    func isRetired(_ member: MemberID) -> Bool
    /// Whether a process may take part under its number.
    func numberUse(_ member: MemberID, _ history: RunHistory) -> NumberUse
    /// What a peer's program has to know at least.
    var agreedVersion: UInt16 { get }
    /// A peer that has the key does not let this process in, as another one has its number.
    func numberTaken(by node: NodeID)
    /// This node was removed from the cluster, as a peer says that has the key.
    func wasRemoved(saidBy node: NodeID)
    /// A recovery has replaced this cluster, as a holder of its key says at that node's address.
    func wasFenced(by recovery: Incarnation, at host: NodeID)
    /// A node of the cluster that this node's recovery has replaced has called, and is told to stop.
    func hasFenced(_ node: NodeID)
    /// Much has gone over the connection for so long: what waits for an answer may be behind it.
    func isBusy(_ node: NodeID, for time: Nanoseconds)
    /// Where a node is reached is known, or has changed.
    func found(_ node: NodeID, at address: SocketAddress)
}

/// The connections to all peers, as `PeerDialling` decides about them. Everything happens on the core loop.
package final class PeerTransport {
    let loop: any EventLoop
    let local: LocalPeer
    let logger: Logger
    weak var delegate: (any PeerTransportDelegate)?
    var peers: [Peer] = []
    private var listener: (any Channel)?
    private var halfOpen = 0
    /// The old cluster's disks whose calls have been logged.
    private var fenced: Set<MemberID> = []
    private var lastCalled = bootTime
    private(set) var isStopped = false
    private var lastSupervised = Instant(nanoseconds: 0)
    private var generator = SystemRandomNumberGenerator()
    /// Milliseconds from one dial to the next, twice as many each time, and each with up to as much again of jitter.
    package var backOff: ClosedRange<UInt64> = 5...250 {
        didSet {
            for at in self.peers.indices {
                self.peers[at].dialling.pauses =
                    Nanoseconds.milliseconds(
                        self.backOff.lowerBound)...Nanoseconds.milliseconds(self.backOff.upperBound)
            }
        }
    }

    /// Half-open connections, beyond which newcomers are closed.
    static let maxHalfOpen = 64
    /// Bytes that wait for a peer, beyond which messages to it are dropped; replicas send again.
    static let maxOutboxBytes = 64 << 20
    /// What was sent and is not acknowledged for so long ends the connection. Without it the kernel goes on for a quarter of
    /// an hour, at longer and longer intervals, so that after a cut a node stayed out about as long again.
    package var maxUnacknowledgedMilliseconds = 2000
    /// How often connections are looked at, and names looked up again.
    static let supervision = Nanoseconds.milliseconds(50)
    /// A node that is refused dials again each second.
    private static let refusalMemory = Nanoseconds.seconds(5)
    /// How often an absent peer is called by the side that otherwise only waits for it.
    private static let calls = Nanoseconds.seconds(1)
    static let lookUps = Nanoseconds.seconds(5)
    /// From one look to the next: more than questions, answers and commit indexes take.
    static let busyBytes: UInt64 = 32 << 10

    struct Peer {
        var address: PeerAddress
        /// The last one that was found: it stays good while no name server answers.
        var socketAddress: SocketAddress?
        var isNamed: Bool { self.address.numeric == nil }
        var isLookedUp = false
        var lookedUpAt = Instant(nanoseconds: 0)
        /// Where else it may be: its beats came from there, or somebody said so.
        var elsewhere: SocketAddress?
        var triesElsewhere = false
        var dialling: PeerDialling
        /// The dial under way; the outcome of one that was given up is no outcome.
        var dial: (number: UInt64, channel: (any Channel)?) = (0, nil)
        var link: PeerLink?
        /// At the other end of `link`, and since when.
        var member: MemberID?
        var run = RunMark.none
        var linkedAt = Instant(nanoseconds: 0)
        /// Since when the kernel repeats what was sent on `link`, and nothing of it arrives.
        var repeatsSince: Instant?
        /// Of `link`, at the last look.
        var progress = SocketProgress()
        var lastRefusal: HandshakeRefusal?
        var refusedAt = Instant(nanoseconds: 0)
        /// Since when one of two processes is refused.
        var inUseSince: Instant?
    }

    package init(loop: any EventLoop, local: LocalPeer, peers: [PeerAddress], logger: Logger) {
        self.loop = loop
        self.local = local
        self.logger = logger
        self.peers = peers.map(self.peer)
    }

    func peer(at address: PeerAddress) -> Peer {
        var dialling = PeerDialling(dials: self.local.member.node > address.member.node)
        dialling.pauses =
            Nanoseconds.milliseconds(self.backOff.lowerBound)...Nanoseconds.milliseconds(self.backOff.upperBound)
        return Peer(address: address, socketAddress: address.numeric, dialling: dialling)
    }

    package func setDelegate(_ delegate: any PeerTransportDelegate) { self.delegate = delegate }

    /// Opens the listener. Fails with the socket's `IOError` where the port is taken.
    package func listen() -> EventLoopFuture<Int> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let (host, port) = (self.local.listenHost, self.local.listenPort)
        let bootstrap = ServerBootstrap(group: self.loop)
            .serverChannelOption(.backlog, value: 256)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 4096, initial: 65536, maximum: 1 << 20)
            )
            .childChannelOption(Self.userTimeout, value: SocketOptionValue(self.maxUnacknowledgedMilliseconds))
            .childChannelOption(Self.unsentLimit, value: Self.maxUnsentInKernel)
            .serverChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try channel.closeOnExec() } }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.closeOnExec()
                    try bound.value.accept(channel)
                }
            }
        return bootstrap.bind(address: host, port: port)
            .map { channel in
                bound.value.listener = channel
                return channel.localAddress?.port ?? bound.value.local.listenPort
            }
    }

    /// TCP_USER_TIMEOUT, which NIO has no name for.
    private static let userTimeout = ChannelOptions.Types.SocketOption(
        level: .tcp, name: NIOBSDSocket.Option(rawValue: 18))
    /// TCP_NOTSENT_LOWAT. Nothing can pass what the kernel has taken, and it would take megabytes.
    private static let unsentLimit = ChannelOptions.Types.SocketOption(
        level: .tcp, name: NIOBSDSocket.Option(rawValue: 25))
    private static let maxUnsentInKernel: SocketOptionValue = 128 << 10

    package func start() {
        for at in self.peers.indices { self.begin(at) }
    }

    func begin(_ at: Int) {
        if let address = self.peers[at].socketAddress {
            self.delegate?.found(self.peers[at].address.member.node, at: address)
        } else {
            self.lookUp(at)
        }
        self.dial(at, self.peers[at].dialling.start())
    }

    package func stop() {
        self.isStopped = true
        self.listener?.close(promise: nil)
        for peer in self.peers { peer.link?.close() }
    }

    /// Queues a message for the next `flush`; false where it can not be sent.
    package func send(_ message: PeerMessage, to node: NodeID) -> Bool {
        guard let at = self.peers.indices.first(where: { self.peers[$0].address.member.node == node }),
            let link = self.peers[at].link,
            link.unsentBytes < Self.maxOutboxBytes
        else { return false }
        link.send(message)
        return true
    }

    /// Writes the messages that wait, as far as their connections take them. The rest follows by itself.
    package func flush() {
        for at in self.peers.indices { self.peers[at].link?.flush() }
    }

    /// Nil where there is no connection.
    package func isEncrypted(_ node: NodeID) -> Bool? {
        self.index(of: node).flatMap { self.peers[$0].link?.isEncrypted }
    }

    /// Why handshakes with the node have failed in the last seconds, if waiting will not help.
    package func lastingRefusal(of node: NodeID) -> HandshakeRefusal? {
        guard let peer = self.index(of: node).map({ self.peers[$0] }), peer.link == nil,
            peer.lastRefusal?.needsOperator == true, bootTime - peer.refusedAt < Self.refusalMemory
        else { return nil }
        return peer.lastRefusal
    }

    /// Whether there is a connection to this very process.
    package func isLinked(to node: NodeID, _ run: RunMark) -> Bool {
        self.index(of: node).map { self.peers[$0].link != nil && self.peers[$0].run == run } ?? false
    }

    // MARK: Supervision

    /// The process at the other end of the connection is silent, and another one is heard under its number.
    ///
    /// 1. The power of B's machine goes and comes back. No segment of B's closes the connection at A.
    /// 2. A has nothing to send to B, so it gets no reset either; B's new run waits for A to dial.
    package func isReplaced(_ node: NodeID, by run: RunMark, at instant: Instant) {
        guard let at = self.index(of: node), self.peers[at].run != run, instant > self.peers[at].linkedAt else {
            return
        }
        self.peers[at].link?.reset()
    }

    /// A peer's beats arrive again after a silence.
    package func heardAgain(_ node: NodeID) {
        guard let at = self.index(of: node), !self.isStopped else { return }
        let purpose = self.peers[at].dialling.heardAgain()
        if purpose != nil {
            let before = self.peers[at].dial.channel
            self.peers[at].dial = (self.peers[at].dial.number + 1, nil)
            before?.close(promise: nil)
        }
        self.dial(at, purpose)
    }

    /// To be called often. Looks for connections that carry nothing any more, though the peer is heard.
    ///
    /// The kernel repeats a segment first after 200 ms. Where it still does so 50 ms later, another connection is tried.
    package func supervise(isHeard: (NodeID) -> Bool) {
        let now = bootTime
        let late = now - self.lastSupervised
        guard late >= Self.supervision, !self.isStopped else { return }
        self.lastSupervised = now
        self.callAbsentPeers(now: now)
        for at in self.peers.indices {
            if self.peers[at].isNamed, now - self.peers[at].lookedUpAt >= Self.lookUps {
                self.lookUp(at)
            }
            guard let link = self.peers[at].link else { continue }
            let (progress, before) = (link.progress, self.peers[at].progress)
            // A narrow link is busy with few bytes.
            let isWorkingOff =
                progress.hasBacklog && progress.delivered > before.delivered
                || link.isMidFrame && progress.received > before.received
            if isWorkingOff || progress.bytes(since: before) >= Self.busyBytes {
                self.delegate?.isBusy(self.peers[at].address.member.node, for: late)
            }
            self.peers[at].progress = progress
            guard progress.repeats else {
                self.peers[at].repeatsSince = nil
                // Where large packets are lost each new connection is well for a moment.
                if now - self.peers[at].linkedAt > .seconds(2) { self.peers[at].dialling.moves() }
                continue
            }
            let since = self.peers[at].repeatsSince ?? now
            self.peers[at].repeatsSince = since
            guard now - since >= Self.supervision, isHeard(self.peers[at].address.member.node) else { continue }
            self.dial(at, self.peers[at].dialling.standsStill(now: now))
        }
    }

    /// A recovered node may have taken an absent peer's address, and it calls nobody of the old cluster.
    private func callAbsentPeers(now: Instant) {
        guard now - self.lastCalled >= Self.calls else { return }
        self.lastCalled = now
        for at in self.peers.indices
        where self.peers[at].link == nil && self.peers[at].address.member.node > self.local.member.node {
            self.dial(at, self.peers[at].dialling.start())
        }
    }

    // MARK: Dialling

    /// A dial is under way, with no outcome yet.
    package func isDialling(_ node: NodeID) -> Bool {
        self.index(of: node).map { self.peers[$0].dialling.isDialling } ?? false
    }

    func index(of node: NodeID) -> Int? { self.peers.firstIndex { $0.address.member.node == node } }

    private func dial(_ at: Int, _ purpose: PeerDialling.Purpose?) {
        guard let purpose, !self.isStopped else { return }
        self.peers[at].dial = (self.peers[at].dial.number + 1, nil)
        let number = self.peers[at].dial.number
        let node = self.peers[at].address.member.node
        let elsewhere = self.peers[at].triesElsewhere ? self.peers[at].elsewhere : nil
        guard let address = elsewhere ?? self.peers[at].socketAddress else {
            return self.dialEnded(node, number, .unanswered)
        }
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        ClientBootstrap(group: self.loop)
            .connectTimeout(.seconds(1))
            .channelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 4096, initial: 65536, maximum: 1 << 20)
            )
            .channelOption(Self.userTimeout, value: SocketOptionValue(self.maxUnacknowledgedMilliseconds))
            .channelOption(Self.unsentLimit, value: Self.maxUnsentInKernel)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.closeOnExec()
                    let transport = bound.value
                    if let at = transport.index(of: node), transport.peers[at].dial.number == number {
                        transport.peers[at].dial.channel = channel
                    }
                    let link = PeerLink(
                        transport: transport, dialling: (node, number), purpose: purpose == .data ? .data : .probe)
                    try channel.pipeline.syncOperations.addHandler(link)
                }
            }
            .connect(to: address)
            .whenFailure { error in
                bound.value.dialEnded(node, number, PeerTransport.isRefused(error) ? .refused : .unanswered)
            }
    }

    /// A time-out is silence, which the heartbeats judge; a reset is what a process says whose listener closes just then.
    private static func isRefused(_ error: any Error) -> Bool {
        if let error = error as? IOError { return error.errnoCode == ECONNREFUSED || error.errnoCode == ECONNRESET }
        guard let error = error as? NIOConnectionError else { return false }
        return error.connectionErrors.contains { Self.isRefused($0.error) }
            && !error.connectionErrors.contains { ($0.error as? ChannelError) != nil }
    }

    func dialEnded(_ node: NodeID, _ number: UInt64, _ outcome: PeerDialling.Outcome) {
        guard let at = self.index(of: node), self.peers[at].dial.number == number, !self.isStopped else { return }
        self.peers[at].dial = (number + 1, nil)
        if outcome != .answered {
            self.lookUp(at)
            if let elsewhere = self.peers[at].elsewhere {
                self.peers[at].triesElsewhere.toggle()
                let next = self.peers[at].triesElsewhere ? elsewhere : self.peers[at].socketAddress
                if let next { self.delegate?.found(node, at: next) }
            }
        }
        let step = self.peers[at].dialling.dialEnded(outcome, chance: self.generator.next())
        if step.isGone { self.delegate?.peerRefused(node) }
        guard let pause = step.pause else { return }
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.scheduleTask(in: .nanoseconds(Int64(pause))) {
            guard let at = bound.value.index(of: node) else { return }
            bound.value.dial(at, bound.value.peers[at].dialling.pauseOver())
        }
    }

    // MARK: Links

    private func accept(_ channel: any Channel) throws {
        guard self.halfOpen < Self.maxHalfOpen else { throw ChannelError.connectPending }
        try channel.pipeline.syncOperations.addHandler(PeerLink(transport: self, dialling: nil, purpose: .data))
    }

    func linkOpened() { self.halfOpen += 1 }
    func linkSettled() { self.halfOpen -= 1 }

    func hello(to node: NodeID, _ purpose: Hello.Purpose) -> Hello {
        var hello = Hello(
            purpose: purpose, cluster: self.local.cluster, member: self.local.member, history: self.local.history,
            to: node,
            nonce: Hash128(low: self.generator.next(), high: self.generator.next()), redisHost: self.local.redisHost,
            redisPort: UInt16(self.local.redisPort))
        hello.peerAddress = self.local.address
        hello.ports = self.local.ports
        hello.release = self.local.release
        return hello
    }

    /// Whether a hello is of a peer that belongs here: a known node, with whatever disk, whose number nobody else uses. What
    /// counts of what it says, the groups' logs decide; and one whose disk was lost, or is an old copy, has to hear so.
    package func judge(_ hello: Hello) -> HandshakeRefusal? {
        guard hello.cluster == self.local.cluster else { return .otherCluster }
        guard hello.to == self.local.member.node else { return .misdirected }
        guard let at = self.index(of: hello.member.node) else {
            return self.delegate?.isRetired(hello.member) == true ? .removed : .unknownMember
        }
        let least = max(WireCodec.lowestVersion, self.delegate?.agreedVersion ?? 0)
        guard hello.lowestVersion <= WireCodec.highestVersion, hello.highestVersion >= least else {
            return .versionOutOfRange
        }
        switch self.delegate?.numberUse(hello.member, hello.history) ?? .free {
        case .free: break
        case .unclear: return .unclear
        case .taken: return .inUse
        }
        if self.peers[at].link != nil, self.peers[at].member != hello.member,
            self.delegate?.isRetired(hello.member) == true
        {
            return .wrongIncarnation
        }
        return nil
    }

    /// Nil unless the caller is of a cluster that this node's recovery has replaced.
    func fenceNotice(for hello: Hello, _ bytes: [UInt8]) -> [UInt8]? {
        guard let order = self.local.fenceOrder, hello.cluster == self.local.cluster,
            let notice = FenceNotice.answer(to: hello, bytes, by: order)
        else { return nil }
        if self.fenced.insert(hello.member).inserted {
            self.logger.warning(
                "a node of the cluster from before the recovery has called, and is told to stop",
                metadata: ["peer": "\(hello.member.node)"])
            self.delegate?.hasFenced(hello.member.node)
        }
        return notice
    }

    /// The handshake is done on both sides.
    func established(_ link: PeerLink, _ hello: Hello) {
        guard let at = self.index(of: hello.member.node), !self.isStopped else { return link.close() }
        self.peers[at].dialling.linked()
        self.peers[at].dial = (self.peers[at].dial.number + 1, nil)
        self.peers[at].lastRefusal = nil
        self.peers[at].inUseSince = nil
        if let old = self.peers[at].link {
            // The peer began anew before we saw the end of what was, or nothing went through that any more.
            self.peers[at].link = nil
            old.reset()
            self.delegate?.peerDisconnected(hello.member.node)
        }
        self.peers[at].link = link
        self.peers[at].member = hello.member
        self.peers[at].run = hello.run
        self.peers[at].linkedAt = bootTime
        self.peers[at].progress = SocketProgress()
        self.peers[at].repeatsSince = nil
        self.learnAddress(at, hello.peerAddress)
        self.delegate?.peerConnected(hello)
    }

    func wasProbed(by node: NodeID) {
        guard let at = self.index(of: node) else { return }
        self.dial(at, self.peers[at].dialling.wasProbed(now: bootTime))
    }

    func refused(_ node: NodeID?, _ reason: HandshakeRefusal, byPeer: Bool) {
        guard reason != .unclear else { return }
        let at = node.flatMap { self.index(of: $0) }
        if reason == .inUse, let at {
            // Who is back within milliseconds may come before the word that it was gone.
            let since = self.peers[at].inUseSince ?? bootTime
            self.peers[at].inUseSince = since
            guard bootTime - since >= .milliseconds(500) else { return }
        }
        // One line for each new reason, not one for each attempt.
        if let at {
            self.peers[at].refusedAt = bootTime
            guard self.peers[at].lastRefusal != reason else { return }
            self.peers[at].lastRefusal = reason
        }
        self.logger.warning(
            byPeer ? "a peer refuses this node" : "a peer is refused",
            metadata: [
                "peer": "\(node.map { "\($0)" } ?? "unknown")",
                "reason": "\(byPeer && reason == .inUse ? HandshakeRefusal.ownNumberInUse : reason.description)",
            ])
    }

    /// Only these reach the node: a refusal without a proof is logged, as anyone may have sent it.
    func refusedWithProof(by node: NodeID, _ reason: HandshakeRefusal) {
        guard !self.isStopped else { return }
        if reason == .removed {
            self.delegate?.wasRemoved(saidBy: node)
        } else {
            self.delegate?.numberTaken(by: node)
            self.refused(node, reason, byPeer: true)
        }
    }

    /// The link's connection ended, which had been established.
    func ended(_ link: PeerLink, node: NodeID) {
        guard let at = self.index(of: node), self.peers[at].link === link else { return }
        self.peers[at].link = nil
        self.delegate?.peerDisconnected(node)
        guard !self.isStopped else { return }
        self.dial(at, self.peers[at].dialling.linkEnded())
    }
}

@available(*, unavailable)
extension PeerTransport: Sendable {}
