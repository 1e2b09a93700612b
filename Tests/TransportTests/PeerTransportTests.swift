import Eventually
import Formats
import Listening
import Logging
import NIOCore
import NIOPosix
import Replication
import Synchronization
import Testing
import Transport

/// Takes down what a transport tells. All on the loop.
private final class Recorder: PeerTransportDelegate {
    var connected: [Hello] = []
    var disconnected: [NodeID] = []
    var refused: [NodeID] = []
    var messages: [PeerMessage] = []
    var senders: [MemberID] = []
    var retired: [MemberID] = []

    func peerConnected(_ hello: Hello) { self.connected.append(hello) }
    func peerDisconnected(_ node: NodeID) { self.disconnected.append(node) }
    func peerRefused(_ node: NodeID) { self.refused.append(node) }
    func received(_ message: PeerMessage, from member: MemberID) {
        self.messages.append(message)
        self.senders.append(member)
    }
    func receivedBatchEnd() {}
    var fences: [Incarnation] = []
    func wasFenced(by recovery: Incarnation, at host: NodeID) { self.fences.append(recovery) }
    func hasFenced(_ node: NodeID) {}
    func isBusy(_ node: NodeID, for time: Nanoseconds) {}
    func isRetired(_ member: MemberID) -> Bool { self.retired.contains(member) }
    /// By node, the run of the process that has its number.
    var inUse: [NodeID: RunMark] = [:]
    var takenBy: [NodeID] = []
    func numberUse(_ member: MemberID, _ history: RunHistory) -> NumberUse {
        self.inUse[member.node].map { $0 == history.last ? .free : .taken } ?? .free
    }
    var agreedVersion: UInt16 = 0
    func numberTaken(by node: NodeID) { self.takenBy.append(node) }
    var removedBy: [NodeID] = []
    func wasRemoved(saidBy node: NodeID) { self.removedBy.append(node) }
    func found(_ node: NodeID, at address: SocketAddress) {}
}

/// A transport with its recorder, on one loop.
private final class Node: @unchecked Sendable {
    // @unchecked: used on `loop` alone, by `on`.
    let loop: any EventLoop
    let transport: PeerTransport
    let recorder = Recorder()
    let log = LogLines()

    init(_ loop: any EventLoop, _ local: LocalPeer, peers: [PeerAddress]) {
        self.loop = loop
        let log = self.log
        let logger = Logger(label: "test") { _ in log }
        self.transport = PeerTransport(loop: loop, local: local, peers: peers, logger: logger)
        self.transport.setDelegate(self.recorder)
    }

    func on<R: Sendable>(_ body: @escaping @Sendable (Node) -> R) async throws -> R {
        try await self.loop.submit { body(self) }.get()
    }

    func listen() async throws -> Int { try await self.loop.flatSubmit { self.transport.listen() }.get() }
    func start() async throws { try await self.on { $0.transport.start() } }
    func stop() async throws { try await self.on { $0.transport.stop() } }

    /// Waits for something that has to come; how long it takes is nobody's business, 20 s is never.
    func eventually(
        _ what: String, location: SourceLocation = #_sourceLocation, _ condition: @escaping @Sendable (Node) -> Bool
    ) async throws {
        try await Eventually.eventually(what, file: location.fileID, line: location.line) {
            try await self.on(condition)
        }
    }
}

private final class LogLines: LogHandler, @unchecked Sendable {
    // @unchecked: the fields of the protocol are not changed; lines are guarded.
    let lines = Mutex<[String]>([])
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.trace
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
    }
    func log(event: LogEvent) {
        let line = "\(event.message) \(event.metadata ?? [:])"
        self.lines.withLock { $0.append(line) }
    }
    func contains(_ text: String) -> Bool { self.lines.withLock { $0.contains { $0.contains(text) } } }
}

@Suite(.serialized)
struct PeerTransportTests {
    private static let cluster = ClusterID(high: 1, low: 2)
    private static let key = [UInt8](repeating: 7, count: 32)

    private static func member(_ node: UInt32, incarnation: UInt64 = 1) -> MemberID {
        MemberID(node: NodeID(node), incarnation: Incarnation(high: incarnation, low: UInt64(node)))
    }

    private static func local(
        _ node: UInt32, cluster: ClusterID = Self.cluster, incarnation: UInt64 = 1, key: [UInt8] = Self.key,
        run: UInt64 = 1,
        port: Int = 0, encryption: PeerEncryption = .auto
    ) -> LocalPeer {
        var local = LocalPeer(
            cluster: cluster, member: Self.member(node, incarnation: incarnation),
            history: RunHistory(RunMark(run: run, token: 5)), key: key,
            listenHost: "127.0.0.1", listenPort: port, redisHost: "127.0.0.1", redisPort: 7000 + Int(node))
        local.encryption = encryption
        return local
    }

    private static func address(_ node: UInt32, port: Int) -> PeerAddress {
        PeerAddress(member: Self.member(node), host: "127.0.0.1", port: port)
    }

    /// Node 1 listens, node 2 (as `second` says) dials it.
    private static func pair<R>(
        first: LocalPeer = Self.local(1), second: LocalPeer = Self.local(2), _ body: (Node, Node) async throws -> R
    ) async throws -> R {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let one = Node(loop, first, peers: [Self.address(2, port: 1)])
        let port = try await one.listen()
        let two = Node(loop, second, peers: [Self.address(1, port: port)])
        _ = try await two.listen()
        try await one.start()
        try await two.start()
        let result: R
        do { result = try await body(one, two) } catch {
            try await two.stop()
            try await one.stop()
            try await group.shutdownGracefully()
            throw error
        }
        try await two.stop()
        try await one.stop()
        try await group.shutdownGracefully()
        return result
    }

    /// With a new key, and the order to fence one old node.
    private static func recovered(_ node: UInt32, oldKey: [UInt8] = Self.key, fences old: UInt32) -> LocalPeer {
        var local = Self.local(node, incarnation: 9, key: [UInt8](repeating: 9, count: 32))
        local.fenceOrder = FenceOrder(recovery: local.member.incarnation, key: oldKey, members: [Self.member(old)])
        return local
    }

    @Test func aRecoveredNodeFencesAnOldNodeThatCalls() async throws {
        let recovered = Self.recovered(1, fences: 2)
        try await Self.pair(first: recovered) { _, two in
            try await two.eventually("the notice") { $0.recorder.fences.first == recovered.member.incarnation }
        }
    }

    @Test func aNoticeWithoutTheOldKeyFencesNobody() async throws {
        try await Self.pair(first: Self.recovered(1, oldKey: [1, 2, 3], fences: 2)) { one, two in
            try await one.eventually("a call") { $0.log.contains("is told to stop") }
            try await two.eventually("the end of that call") { !$0.transport.isDialling(NodeID(1)) }
            #expect(try await two.on { $0.recorder.fences } == [])
        }
    }

    @Test func aRecoveredNodeFencesNobodyWhomItCalls() async throws {
        try await Self.pair(second: Self.recovered(2, fences: 1)) { one, two in
            try await two.eventually("the refusal") { $0.log.contains("does not have this cluster's key") }
            #expect(try await one.on { $0.recorder.fences } == [])
        }
    }

    @Test(
        "two nodes of one cluster connect, tell of themselves, and messages arrive whole and in order; encrypted, where either wants it",
        arguments: [(PeerEncryption.auto, PeerEncryption.off), (.on, .off), (.off, .on), (.on, .auto)])
    func connects(_ first: PeerEncryption, _ second: PeerEncryption) async throws {
        try await Self.pair(
            first: Self.local(1, encryption: first), second: Self.local(2, encryption: second)
        ) { one, two in
            try await one.eventually("connection at 1") { $0.recorder.connected.count == 1 }
            try await two.eventually("connection at 2") { $0.recorder.connected.count == 1 }
            let hello = try await one.on { $0.recorder.connected[0] }
            #expect(hello.member == Self.member(2))
            #expect(hello.run == RunMark(run: 1, token: 5))
            #expect(hello.redisPort == 7002)
            // Neither leaves this machine.
            let isEncrypted = first == .on || second == .on
            #expect(try await one.on { $0.transport.isEncrypted(NodeID(2)) } == isEncrypted)
            #expect(try await two.on { $0.transport.isEncrypted(NodeID(1)) } == isEncrypted)
            try await two.on { node in
                for ticket in UInt64(1)...500 {
                    _ = node.transport.send(.copies(group: .default, index: ticket * 3, ticket: ticket), to: NodeID(1))
                    if ticket % 7 == 0 { node.transport.flush() }
                }
                node.transport.flush()
            }
            try await one.eventually("500 messages") { $0.recorder.messages.count == 500 }
            let (tickets, senders) = try await one.on { node in
                (
                    node.recorder.messages.map { message -> UInt64 in
                        if case .copies(_, let index, let ticket) = message, index == ticket * 3 { return ticket }
                        return 0
                    }, node.recorder.senders
                )
            }
            #expect(tickets == Array(1...500))
            #expect(senders.allSatisfy { $0 == Self.member(2) })
        }
    }

    @Test(
        "a node that does not belong is refused, with the reason in the log of both",
        arguments: [
            ("another cluster", Self.local(2, cluster: ClusterID(high: 1, low: 3)), HandshakeRefusal.otherCluster),
            ("a number nobody knows", Self.local(5), .unknownMember),
            ("another key", Self.local(2, key: [UInt8](repeating: 8, count: 32)), .wrongKey),
        ])
    func refuses(_ what: String, _ second: LocalPeer, _ refusal: HandshakeRefusal) async throws {
        try await Self.pair(second: second) { one, two in
            try await two.eventually("\(what) at 2") { $0.log.contains(refusal.description) }
            // Both ends prove the key: the dialler finds out first, and hangs up.
            if refusal != .wrongKey {
                try await one.eventually("\(what) at 1") { $0.log.contains(refusal.description) }
            }
            #expect(try await one.on { $0.recorder.connected.isEmpty })
            #expect(try await two.on { $0.recorder.connected.isEmpty })
        }
    }

    @Test("a known node with another disk is let in; one whose disk was replaced, not in the place of the new one")
    func otherDisks() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let one = Node(loop, Self.local(1), peers: [Self.address(2, port: 1)])
        let port = try await one.listen()
        let new = Node(loop, Self.local(2, incarnation: 9, run: 8), peers: [Self.address(1, port: port)])
        let old = Node(loop, Self.local(2, run: 7), peers: [Self.address(1, port: port)])
        try await one.on { $0.recorder.retired = [Self.member(2)] }
        try await old.start()
        try await one.eventually("the old one alone, to hear what it is") { $0.recorder.connected.count == 1 }
        try await new.start()
        try await one.eventually("the new one") {
            $0.recorder.connected.last?.member == Self.member(2, incarnation: 9)
        }
        try await old.eventually("the refusal") { $0.log.contains(HandshakeRefusal.wrongIncarnation.description) }
        #expect(try await one.on { $0.recorder.connected.count } == 2)
        for node in [old, new, one] { try await node.stop() }
        try await group.shutdownGracefully()
    }

    @Test("a node that was removed is told so, by those alone who have the key")
    func removed() async throws {
        for key in [Self.key, [UInt8](repeating: 8, count: 32)] {
            try await Self.pair(second: Self.local(5, key: key)) { one, two in
                try await one.on { $0.recorder.retired = [Self.member(5)] }
                try await one.eventually("the refusal") { $0.log.contains(HandshakeRefusal.removed.description) }
                if key == Self.key {
                    try await two.eventually("the word of it") { $0.recorder.removedBy.first == NodeID(1) }
                } else {
                    try await two.eventually("the end of a dial") { !$0.transport.isDialling(NodeID(1)) }
                    let removedBy = try await two.on { $0.recorder.removedBy }
                    #expect(removedBy.isEmpty)
                }
            }
        }
    }

    @Test("that its number is in use counts only with a proof of the key", arguments: [true, false], [true, false])
    func inUse(hasKey: Bool, isRefusedByDialler: Bool) async throws {
        let key = hasKey ? Self.key : [UInt8](repeating: 8, count: 32)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let one = Node(loop, Self.local(1), peers: [Self.address(2, port: 1)])
        let two = Node(loop, Self.local(2, key: key), peers: [Self.address(1, port: try await one.listen())])
        let (refuser, refused) = isRefusedByDialler ? (two, one) : (one, two)
        try await refuser.on { $0.recorder.inUse = [NodeID(1): .none, NodeID(2): .none] }
        try await two.start()
        // Said after half a second of refusals.
        try await refuser.eventually("the refusals") { $0.log.contains(HandshakeRefusal.inUse.description) }
        #expect(try await refused.on { $0.recorder.takenBy.isEmpty } == !hasKey)
        for node in [two, one] { try await node.stop() }
        try await group.shutdownGracefully()
    }

    @Test("a program whose versions do not meet ours is refused")
    func versions() throws {
        var hello = Hello(
            purpose: .data, cluster: Self.cluster, member: Self.member(2),
            history: RunHistory(RunMark(run: 1, token: 1)), to: NodeID(1), nonce: .zero, redisHost: "h", redisPort: 1)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let transport = PeerTransport(
            loop: group.next(), local: Self.local(1), peers: [Self.address(2, port: 1)], logger: Logger(label: "t"))
        #expect(transport.judge(hello) == nil)
        hello.lowestVersion = WireCodec.highestVersion + 1
        hello.highestVersion = WireCodec.highestVersion + 5
        #expect(transport.judge(hello) == .versionOutOfRange)
        hello.lowestVersion = 0
        hello.highestVersion = WireCodec.lowestVersion - 1
        #expect(transport.judge(hello) == .versionOutOfRange)
        hello.highestVersion = WireCodec.lowestVersion
        #expect(transport.judge(hello) == nil)
        // The cluster's log has gone on since.
        let recorder = Recorder()
        recorder.agreedVersion = WireCodec.lowestVersion + 1
        transport.setDelegate(recorder)
        #expect(transport.judge(hello) == .versionOutOfRange)
        hello.highestVersion += 1
        #expect(transport.judge(hello) == nil)
        hello.to = NodeID(3)
        #expect(transport.judge(hello) == .misdirected)
    }

    @Test("when a peer is gone, its port closed, it is told as refused; one whose connection only broke is not")
    func refusedDial() async throws {
        try await Self.pair { one, two in
            try await one.eventually("connection") { $0.recorder.connected.count == 1 }
            try await two.eventually("connection") { $0.recorder.connected.count == 1 }
            try await one.stop()
            try await two.eventually("disconnection") { $0.recorder.disconnected == [NodeID(1)] }
            try await two.eventually("refusal") { $0.recorder.refused.contains(NodeID(1)) }
        }
    }

    @Test("bytes that are not a handshake, or not a frame, cost the sender its connection and nobody else anything")
    func garbage() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let node = Node(group.next(), Self.local(1), peers: [Self.address(2, port: 1)])
        let port = try await node.listen()
        var random = Random(seed: 42)
        for round in 0..<50 {
            let channel = try await ClientBootstrap(group: group).connect(host: "127.0.0.1", port: port).get()
            var bytes = [UInt8]()
            if round % 2 == 0 { bytes = [UInt8(truncatingIfNeeded: random.next() % 200), 0] }
            for _ in 0..<(round * 20) { bytes.append(UInt8(truncatingIfNeeded: random.next())) }
            try? await channel.writeAndFlush(ByteBuffer(bytes: bytes))
            try? await channel.close()
        }
        let two = Node(group.next(), Self.local(2), peers: [Self.address(1, port: port)])
        _ = try await two.listen()
        try await two.start()
        try await node.eventually("a real peer still gets in") { $0.recorder.connected.count == 1 }
        try await two.stop()
        try await node.stop()
        try await group.shutdownGracefully()
    }

    @Test("hello: what is written is read, and no prefix of it, nor any mutation, traps")
    func helloBytes() throws {
        var history = RunHistory()
        for run in Run(1)...40 { history.begin(RunMark(run: run, token: run * 7)) }
        var hello = Hello(
            purpose: .data, cluster: Self.cluster, member: Self.member(2), history: history, to: NodeID(1),
            nonce: Hash128(low: 8, high: 7), redisHost: "host.example", redisPort: 7002
        )
        let old = hello.encoded()
        #expect(try old.withUnsafeBytes { try Hello($0) } == hello, "as one says it that has not moved")
        hello.peerAddress = "10.0.0.2:7102"
        let bytes = hello.encoded()
        #expect(try bytes.withUnsafeBytes { try Hello($0) } == hello)
        for count in 0..<bytes.count where count != old.count {
            #expect(throws: (any Error).self) { try Array(bytes[..<count]).withUnsafeBytes { _ = try Hello($0) } }
        }
        hello.ports = [
            AnnouncedPort(name: "sentinel", host: "host.example", port: 1),
            AnnouncedPort(name: "cluster", host: "::1", port: 2),
        ]
        let withPorts = hello.encoded()
        #expect(try withPorts.withUnsafeBytes { try Hello($0) } == hello)
        #expect(withPorts.starts(with: bytes + [0]), "where release 5138d96 stops reading")
        var released = hello
        released.release = "0.8.0"
        #expect(released.encoded().starts(with: withPorts), "where release 41717ba stops reading")
        released.ports = []
        #expect(try released.encoded().withUnsafeBytes { try Hello($0) } == released)
        for at in 0...1 { hello.ports[at].host = String(repeating: "h", count: 250) }
        #expect(hello.encoded() == bytes + [0], "ports that do not fit are left out")
        var random = Random(seed: 1)
        for _ in 0..<10_000 {
            var mutated = withPorts
            mutated[Int(random.next() % UInt64(withPorts.count))] = UInt8(truncatingIfNeeded: random.next())
            _ = try? mutated.withUnsafeBytes { try Hello($0) }
        }
    }

    /// Node 2 is to dial node 1, has found it gone, and does not try again for an hour.
    @Test func aNodeThatStartsIsDialledAtOnce() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let before = Node(loop, Self.local(1), peers: [])
        let port = try await before.listen()
        try await before.stop()

        let two = Node(loop, Self.local(2), peers: [Self.address(1, port: port)])
        let secondPort = try await two.listen()
        try await two.on { $0.transport.backOff = 3_600_000...3_600_000 }
        try await two.start()
        try await two.eventually("the first dial is over") { !$0.transport.isDialling(NodeID(1)) }
        #expect(try await two.on { $0.recorder.connected.isEmpty })

        let one = Node(loop, Self.local(1, port: port), peers: [Self.address(2, port: secondPort)])
        _ = try await one.listen()
        try await one.start()
        try await one.eventually("node 2 is there") { $0.recorder.connected.count == 1 }
        try await two.eventually("node 1 is there") { $0.recorder.connected.count == 1 }
        #expect(try await one.on { $0.recorder.refused.isEmpty })
        #expect(try await two.on { $0.recorder.refused.isEmpty })
        try await one.stop()
        try await two.stop()
        try await group.shutdownGracefully()
    }
}
