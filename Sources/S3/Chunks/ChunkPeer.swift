import Digests
import Files
import Formats
import Listening
import NIOCore
import NIOPosix
import Replication
import Synchronization

/// Another holder, reached by a connection that is made when it is needed. May be used from anywhere.
final class ChunkPeer: Sendable {
    struct Unreachable: Error, CustomStringConvertible { var description: String }

    let holder: ChunkHolder
    private let loop: any EventLoop
    private let addressee: ChunkAddressee
    private let keys: PeerKeys
    private let encryption: PeerEncryption
    private let state: NIOLoopBoundBox<State>
    /// Bytes on their way there without an answer.
    private let underWay = Atomic<Int>(0)
    /// When the first question since the last answer was sent.
    private let unansweredSince = Mutex<NIODeadline?>(nil)
    /// Beyond it the peer is only waited for where nobody else will do.
    private let maxUnderWay: Int
    private let isAskedForRoom = Atomic(false)
    private static let pause = TimeAmount.milliseconds(250)

    private struct State {
        var link: EventLoopFuture<ChunkAsker>?
        /// After a dial that failed.
        var restsUntil = NIODeadline.uptimeNanoseconds(0)
    }

    init(
        _ holder: ChunkHolder, cluster: ClusterID, keys: PeerKeys, encryption: PeerEncryption, loop: any EventLoop,
        maxUnderWay: Int
    ) {
        self.maxUnderWay = maxUnderWay
        self.holder = holder
        self.loop = loop
        self.addressee = ChunkAddressee(cluster: cluster, member: holder.member, run: holder.run)
        self.keys = keys
        self.encryption = encryption
        self.state = .makeBoxSendingValue(State(), eventLoop: loop)
    }

    var isBehind: Bool { self.underWay.load(ordering: .relaxed) > self.maxUnderWay }

    func close() {
        self.loop.execute { self.state.value.link?.whenSuccess { $0.close() } }
    }

    /// - Throws: `Unreachable`, also if no answer comes and nothing moves for the `patience`; the connection then goes.
    func ask(
        _ kind: ChunkFrame.Kind, _ head: [UInt8], _ contents: ByteBuffer? = nil, patience: TimeAmount
    ) async throws -> ChunkFrame {
        let size = contents?.readableBytes ?? 0
        self.underWay.add(size, ordering: .relaxed)
        defer { self.underWay.subtract(size, ordering: .relaxed) }
        self.unansweredSince.withLock { $0 = $0 ?? .now() }
        let answer = try await self.loop.flatSubmit {
            self.link().flatMap { $0.ask(kind, head, contents, patience: patience) }
        }.get()
        self.unansweredSince.withLock { $0 = nil }
        return answer
    }

    var isOverdue: Bool { self.unansweredSince.withLock { $0.map { .now() - $0 > .milliseconds(500) } ?? false } }

    /// Whether its port accepts a new connection. That tells a blocked port from a slow disk, and disturbs no transfer.
    func probe() async -> Bool {
        guard let (host, port) = self.address,
            let channel = try? await ClientBootstrap(group: self.loop).connectTimeout(.seconds(1)).connect(
                host: host, port: port
            ).get()
        else { return false }
        channel.close(promise: nil)
        self.unansweredSince.withLock { $0 = nil }
        return true
    }

    private var address: (host: String, port: Int)? {
        let text = self.holder.address
        guard let colon = text.lastIndex(of: ":"), let port = Int(text[colon...].dropFirst()) else { return nil }
        return (text[..<colon].filter { $0 != "[" && $0 != "]" }, port)
    }

    /// Whether the node has a good copy of each, as far as it knows. Nil if it does not answer or is still scanning its disk.
    func has(_ names: [ChunkName], in group: GroupID) async -> [Bool]? {
        var head: [UInt8] = []
        head.append(littleEndian: group.rawValue)
        for name in names { head.append(littleEndian: name.rawValue) }
        guard let answer = try? await self.ask(.ask, head, patience: .seconds(2)), answer.kind == .done,
            answer.body.readableBytes == names.count
        else { return nil }
        return answer.body.readableBytesView.map { $0 != 0 }
    }

    /// Nil if it does not answer, or has not answered the last such question. Nobody waits for it, so it is never
    /// overdue.
    func room(patience: TimeAmount) async -> DiskRoom? {
        guard !self.isAskedForRoom.exchange(true, ordering: .relaxed) else { return nil }
        defer { self.isAskedForRoom.store(false, ordering: .relaxed) }
        let answer = try? await self.loop.flatSubmit {
            self.link().flatMap { $0.ask(.room, [], nil, patience: patience) }
        }.get()
        return answer.flatMap { $0.kind == .done ? DiskRoom($0.body) : nil }
    }

    /// On the loop.
    private func link() -> EventLoopFuture<ChunkAsker> {
        if let link = self.state.value.link { return link }
        guard self.state.value.restsUntil <= .now() else {
            return self.loop.makeFailedFuture(
                Unreachable(description: "node \(self.holder.member) was not there just now"))
        }
        let (addressee, keys, encryption) = (self.addressee, self.keys, self.encryption)
        let ready = self.loop.makePromise(of: ChunkAsker.self)
        self.state.value.link = ready.futureResult
        guard let (host, port) = self.address else {
            ready.fail(Unreachable(description: "node \(self.holder.member) has no address"))
            return ready.futureResult
        }
        ClientBootstrap(group: self.loop)
            .connectTimeout(.seconds(1))
            .channelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 4096, initial: 65536, maximum: 1 << 20)
            )
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(ChunkFrameDecoder(), maximumBufferSize: 2 * ChunkFrame.maxBytes),
                        ChunkAsker(channel, addressee, keys: keys, encryption, ready))
                }
            }
            .connect(host: host, port: port)
            .whenComplete { outcome in
                switch outcome {
                case .success(let channel): channel.closeFuture.whenComplete { _ in self.ended() }
                case .failure(let error):
                    ready.fail(Unreachable(description: "node \(self.holder.member): \(error)"))
                    self.ended()
                }
            }
        return ready.futureResult
    }

    private func ended() {
        self.state.value = State(restsUntil: .now() + Self.pause)
    }
}

/// One connection to another node. Used on its loop.
final class ChunkAsker: ChannelInboundHandler, @unchecked Sendable {
    // @unchecked: futures carry it to its own loop and nowhere else.
    typealias InboundIn = ChunkFrame

    private let channel: any Channel
    private let addressee: ChunkAddressee
    private let keys: PeerKeys
    private let encryption: PeerEncryption
    private var nonce: [UInt8] = []
    private let ready: EventLoopPromise<ChunkAsker>
    private var isReady = false
    private var last: UInt64 = 0
    private var waiting: [UInt64: EventLoopPromise<ChunkFrame>] = [:]

    init(
        _ channel: any Channel, _ addressee: ChunkAddressee, keys: PeerKeys, _ encryption: PeerEncryption,
        _ ready: EventLoopPromise<ChunkAsker>
    ) {
        self.channel = channel
        self.addressee = addressee
        self.keys = keys
        self.encryption = encryption
        self.ready = ready
    }

    func close() { self.channel.close(promise: nil) }

    func channelActive(context: ChannelHandlerContext) {
        self.nonce = ChunkAddressee.nonce(wantsEncryption: self.encryption.isWanted(on: context.channel))
        context.channel.write(.hello, 0, self.addressee.encoded + self.nonce)
        context.eventLoop.assumeIsolated().scheduleTask(in: .seconds(2)) { if !self.isReady { self.close() } }
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = self.unwrapInboundIn(data)
        guard self.isReady else { return self.welcomed(frame) }
        self.waiting.removeValue(forKey: frame.id)?.succeed(frame)
    }

    private func welcomed(_ frame: ChunkFrame) {
        let bytes = Array(frame.body.readableBytesView)
        guard frame.kind == .welcome, bytes.count == ChunkAddressee.nonceBytes + HMACSHA256.byteCount else {
            return self.close()
        }
        let other = Array(bytes.prefix(ChunkAddressee.nonceBytes))
        // During a rotation this end answers with the key that the other has chosen.
        let key = self.keys.accepted.first {
            areEqualInConstantTime(bytes.dropFirst(other.count), self.addressee.proof(1, key: $0, self.nonce, other))
        }
        guard let key else { return self.close() }
        if ChunkAddressee.areToEncrypt(self.nonce, other) {
            let secret = self.addressee.proof(3, key: key, self.nonce, other)
            do { try self.channel.encrypt(secret: secret, isDialler: true) } catch { return self.close() }
        }
        self.channel.write(.proof, 0, self.addressee.proof(2, key: key, self.nonce, other))
        self.isReady = true
        self.ready.succeed(self)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelInactive(context: ChannelHandlerContext) {
        let error = ChunkPeer.Unreachable(description: "the connection to node \(self.addressee.member) ended")
        if !self.isReady { self.ready.fail(error) }
        let waiting = self.waiting
        self.waiting = [:]
        for promise in waiting.values { promise.fail(error) }
        context.fireChannelInactive()
    }

    func ask(
        _ kind: ChunkFrame.Kind, _ head: [UInt8], _ contents: ByteBuffer?, patience: TimeAmount
    ) -> EventLoopFuture<ChunkFrame> {
        guard self.channel.isActive else {
            return self.channel.eventLoop.makeFailedFuture(
                ChunkPeer.Unreachable(description: "the connection to node \(self.addressee.member) ended"))
        }
        self.last += 1
        let id = self.last
        let promise = self.channel.eventLoop.makePromise(of: ChunkFrame.self)
        self.waiting[id] = promise
        self.channel.write(kind, id, head, contents)
        self.watch(id, patience: patience)
        return promise.futureResult
    }

    /// An answer may be behind any number of others. But what waits on a connection that carries nothing holds memory.
    private func watch(_ id: UInt64, patience: TimeAmount) {
        let before = SocketProgress(of: self.channel)
        let timeout = self.channel.eventLoop.scheduleTask(in: patience) {
            guard SocketProgress(of: self.channel).bytes(since: before) >= Self.leastMovement else {
                return self.close()
            }
            self.watch(id, patience: patience)
        }
        self.waiting[id]?.futureResult.whenComplete { _ in timeout.cancel() }
    }

    /// More than the questions for room take.
    private static let leastMovement: UInt64 = 16 << 10
}
