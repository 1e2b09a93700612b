import Cache
import DequeModule
import Listening
import Logging
import NIOCore
import Node
import RedisProxy
import Replication
import Sharding

/// One client's connection: bytes to commands, commands to the node or to local answers, replies back in the order of
/// the requests.
final class RedisConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Purpose: Equatable {
        case command
        /// CONFIG SET. A later CONFIG GET is answered by this node, and must not overtake it.
        case setting
        /// A change of a sharded cache's functions or settings, at its first shard: see `submitDefinition`.
        case definition
        /// WAITAOF. The reply is that of WAIT.
        case durability
        /// The reply is the index from which the keys of WATCH count as unchanged.
        case watch
        /// EXEC of a transaction that holds local commands: they run, and answer, between the node's replies.
        case mixedTransaction
        /// BLPOP and its kin: what the client sends after it waits with it.
        case blocking
        /// SELECT of a number that this node knows no space of: it may be one that the node has not heard of yet.
        case selection(Int64)
        /// Of a script, by its hash, before it enters the log: see `submitScript`.
        case trial(Int)
        /// `KINTSUGI …`: see `administer`.
        case administration
        /// Of a proxy, to a lane.
        case attachment
    }

    let id: ConnectionID
    /// Held for as long as the channel lives: a server that was stopped may go before its last connection has.
    let server: RedisServer
    let port: RedisPort
    var context: ChannelHandlerContext?
    /// Nil where it is encrypted.
    var writer: SocketWriter?
    let intake: Intake = Intake()
    let replies: ReplyQueue = ReplyQueue()
    let state: ClientState = ClientState()
    var isDirty = false
    var isClosing = false
    /// Nothing more is sent. What the client still sends is read and thrown away: after a `close` with unread bytes the
    /// client's kernel would throw away the last replies.
    var isLingering = false
    var hasHeardLately = false
    private var isProcessing = false
    /// What comes next depends on the reply to a WATCH, or to an EXEC with local commands, that is still on its way.
    var isBlocked = false
    /// Arguments of `KINTSUGI` that wait for the replies to earlier requests.
    var waitingAdministration: [[UInt8]]?
    /// Requests that the node has and has not answered.
    private var asked = Asked()
    /// The node had nothing to serve from: what follows within this time may be the rest of the same pipeline, which the
    /// client is going to send again as a whole. But who asks again and again is not refused for ever.
    var refuses: (until: NIODeadline, atMost: NIODeadline)?
    /// What it asked for before the node served; all that it sends after that waits.
    var postponed: PostponedRequest?
    /// Bytes that the connection holds, as the server has them counted.
    private(set) var heldBytes = 0
    var scratch: [UInt8] = []
    var local = ReplyBuffer()

    var isAuthenticated: Bool {
        didSet { if self.isAuthenticated != oldValue { self.limitLogin() } }
    }
    /// While it has yet to authenticate: what ends the connection.
    private var loginDeadline: Scheduled<Void>?
    var invalidations = InvalidationQueue()
    /// That SELECT named: its group.
    var space = GroupID.default {
        didSet {
            self.state.user = self.state.user.map { self.server.user($0.login, in: self.space) }
            guard self.space != oldValue else { return }
            let shards = self.server.backend?.shards(of: self.space)
            if shards != nil || self.shards != nil { self.isChangingRouting = true }
            self.shards = shards
        }
    }
    /// The node could not look up the space that the client has asked for. That never happens in Redis, so some clients
    /// ignore the error, and would go on in the former space.
    var isSpaceUndecided = false
    /// Of `space`, if it is sharded.
    private(set) var shards: ShardMap?
    /// It has entered or left a sharded cache. The core does not order requests across that, so the next waits for all replies.
    var isChangingRouting = false
    /// Of its last request to the node; and when it is closed at the latest, as the node cannot serve that space.
    var usedSpace: GroupID?
    var turnedAwayBy: NIODeadline?
    /// What REPLCONF has said of a copy.
    var copying = (takesMark: false, isFileOnly: false, shard: Int64?.none, moment: Int64?.none)
    /// What it listens to; with what it has asked for and not yet got.
    var subscriptions: Set<Subscription> = []
    /// The batch that further subscriptions join. Only while input is processed.
    var gathering: SubscriptionBatch?
    /// The batch that is on its way to the log.
    var unconfirmed: SubscriptionBatch?
    /// Those that hold, as Redis counts them: shard channels, and all others.
    var listening = (shard: 0, other: 0)
    /// What those take in memory.
    var listeningBytes = 0
    var mixed: [ClientState.Queued] = []
    /// The script whose trial is under way, in canonical form.
    var onTrial: [UInt8] = []
    let openedAt = NIODeadline.now()
    var lastCommandAt = NIODeadline.now()
    /// Full name of the command asked for last.
    var lastCommand: StaticString = "NULL"
    /// While a transaction's local commands are run: how many commands it has.
    var executing: Int?
    var remoteAddress = ""
    var localAddress = ""
    var redirection = Redirection()
    /// Nil unless the client is `kintsugi proxy`.
    var proxy: ProxiedConnection?
    var sentinelChannels: [SentinelChannel] = []

    /// Bytes of a transaction's watched keys, and of its commands: together one command's.
    static let maxWatchedBytes = 1 << 20
    static let maxTransactionBytes = RESPParser.maxCommandBytes - (2 << 20)
    /// The node stops reading from a client that has this many requests, or bytes of requests, in flight.
    private static let maxAsked = Asked(count: 8192, bytes: 8 << 20)
    /// Bytes that are gathered before they are handed to the channel.
    static let flushBytes = 256 << 10

    init(id: ConnectionID, server: RedisServer, port: RedisPort) {
        self.id = id
        self.server = server
        self.port = port
        self.isAuthenticated = server.options.password == nil || port == .sentinel
    }

    // MARK: Channel

    func channelActive(context: ChannelHandlerContext) { self.open(context) }

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { self.open(context) }
    }

    private func open(_ context: ChannelHandlerContext) {
        guard self.context == nil else { return }
        self.context = context
        if self.server.options.tls == nil { self.writer = SocketWriter(context.channel, isPlain: true) }
        self.remoteAddress = Self.text(context.remoteAddress)
        self.localAddress = Self.text(context.localAddress)
        if !self.server.opened(self, isLocal: (try? context.channel.isLocalClient()) == true) {
            self.write(Array("-ERR max number of clients reached\r\n".utf8))
            self.closeAfterReplies()
        }
        self.limitLogin()
    }

    private func limitLogin() {
        self.loginDeadline?.cancel()
        self.loginDeadline = nil
        self.intake.bytesUntilLogin = self.isAuthenticated ? nil : self.server.options.maxBytesBeforeLogin
        guard !self.isAuthenticated, let context = self.context else { return }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.loginDeadline = context.eventLoop.scheduleTask(in: self.server.options.loginTimeout) {
            bound.value.cutOff()
        }
    }

    static func text(_ address: SocketAddress?) -> String {
        if address?.protocol == .unix { return "localhost:0" }
        guard let address, let host = address.ipAddress, let port = address.port else { return "" }
        return "\(host):\(port)"
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.hasHeardLately = true
        guard !self.isClosing else { return }
        var incoming = self.unwrapInboundIn(data)
        self.server.traffic.total.inputBytes += UInt64(incoming.readableBytes)
        if self.intake.isDrained { self.replies.inputBegins() }
        self.intake.append(&incoming)
        if self.server.hasStoodStill, !self.intake.isDoubted {
            self.intake.doubt()
            let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
            context.eventLoop.scheduleTask(in: RedisServer.doubt) { bound.value.endDoubt() }
        }
        self.process()
    }

    private func endDoubt() {
        self.intake.endDoubt()
        self.process()
        self.server.backend?.turn()
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.server.backend?.turn()
    }

    /// The client sends no more, but may still read: it gets what it asked for.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent { self.endInput() }
        context.fireUserInboundEventTriggered(event)
    }

    private func endInput() {
        self.intake.end()
        if self.waitsForElements || self.isLingering { return self.close() }
        self.giveUpPostponed()
        // Requests that came before the end may not have run yet. Who runs the last of them closes.
        self.process()
        self.server.backend?.turn()
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.isClosing = true
        self.context = nil
        self.writer = nil
        self.loginDeadline?.cancel()
        self.loginDeadline = nil
        self.forget()
        self.noteAsked(-self.asked.count, bytes: -self.asked.bytes)
        self.server.closed(self)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable {
            self.replies.unsent = 0
            self.noteHeldBytes()
            self.resume()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func close() {
        self.isClosing = true
        self.context?.close(promise: nil)
    }

    // MARK: Memory

    /// Closes at once, with what was to be read.
    func cutOff() {
        self.close()
        self.forget()
    }

    private func forget() {
        _ = self.intake.take()
        self.replies.discard()
        self.state.transaction = nil
        self.mixed = []
        self.postponed = nil
        self.listeningBytes = 0
        self.state.unwatch()
        self.noteHeldBytes()
    }

    /// What it holds of requests that are not whole or not run yet, of replies that are not sent, and of a proxy's subscriptions.
    func noteHeldBytes() {
        let subscribed = self.proxy == nil ? 0 : self.listeningBytes
        let bytes =
            self.intake.heldBytes + self.replies.heldBytes + self.state.watchedBytes + subscribed
            + (self.state.transaction?.bytes ?? 0) + (self.postponed?.byteCount ?? 0)
        guard bytes != self.heldBytes else { return }
        self.server.heldBytesChanged(by: bytes - self.heldBytes)
        self.heldBytes = bytes
    }

    // MARK: Input

    func process() {
        guard !self.isProcessing, !self.intake.isDoubted else { return }
        self.isProcessing = true
        defer {
            self.isProcessing = false
            self.noteHeldBytes()
        }
        var input = self.intake.take()
        var consumed = 0
        var isTimed = false
        input.withUnsafeReadableBytes { bytes in
            while !self.isClosing, !self.shouldPause {
                let isTrusted = self.isAuthenticated && self.port != .sentinel
                switch self.intake.parse(bytes, from: consumed, isTrusted: isTrusted) {
                case .command where self.gathering != nil && !self.isSubscription(in: bytes):
                    // It is parsed again when the batch is confirmed.
                    self.endGathering()
                case .failed where self.gathering != nil:
                    self.endGathering()
                case .command(let end):
                    if !isTimed { (self.lastCommandAt, isTimed) = (.now(), true) }
                    consumed = end
                    self.command(bytes)
                    if self.replies.output.readableBytes > Self.flushBytes { self.flush() }
                case .nothing(let end):
                    consumed = end
                case .incomplete:
                    return
                case .failed(let text):
                    if text.elementsEqual(RESPParser.plainText.utf8) {
                        self.server.note(.encrypted, of: self.remoteAddress)
                    }
                    self.answer { $0.error(Array("ERR ".utf8) + text) }
                    self.closeAfterReplies()
                    return
                }
            }
        }
        self.endGathering()
        self.intake.putBack(&input, consumed: consumed)
        if self.waitsForElements || self.postponed != nil, self.intake.heldBytes < Self.flushBytes {
            // Goes on reading: a client that ends its connection is not to be handed a job, and may have asked elsewhere.
        } else if self.shouldPause {
            self.intake.setPaused(true, in: self.context)
        } else {
            self.intake.setPaused(false, in: self.context)
            if self.intake.isEnded, !self.isClosing { self.closeAfterReplies() }
        }
    }

    /// Unread replies do not stop the reading of requests, up to a limit: most clients send the whole of a pipeline before they
    /// read, and both sides would wait for ever.
    private var shouldPause: Bool {
        self.isBlocked || self.replies.isFull
            || self.isChangingRouting && !self.replies.owed.isEmpty || self.asksTooMuch
            || self.replies.unsent > self.server.options.outputLimit / 2
    }

    /// One client may have as much under way as is left for all, so that several that send without end come to the same share
    /// (as switches divide their memory among queues: Choudhury and Hahne, 1998).
    private var asksTooMuch: Bool {
        let free = self.server.freeRequests
        return self.asked.bytes > min(Self.maxAsked.bytes, free.bytes)
            || self.asked.count > min(Self.maxAsked.count, free.count)
    }

    func noteAsked(_ count: Int, bytes: Int) {
        self.asked.count += count
        self.asked.bytes += bytes
        self.server.asked.count += count
        self.server.asked.bytes += bytes
    }

    func resume() {
        // A pause ends when half of what was owed is answered, not with every reply.
        guard self.intake.isPaused, !self.isProcessing, let context = self.context, !self.shouldPause,
            self.replies.isHalfEmpty
        else { return }
        self.intake.setPaused(false, in: context)
        self.process()
        self.server.backend?.turn()
    }

    func command(_ input: UnsafeRawBufferPointer) {
        self.server.traffic.total.commands += 1
        self.proxy?.beginRequest()
        if self.intake.parser.isUnquoted {
            let bytes = self.intake.parser.unquoted
            bytes.withUnsafeBytes { self.run(RedisArguments(bytes: $0, ranges: self.intake.parser.arguments)) }
        } else {
            self.run(RedisArguments(bytes: input, ranges: self.intake.parser.arguments))
        }
        if self.state.tracking?.isException == true { self.endCachingException() }
        self.state.endCommand()
    }
}

@available(*, unavailable)
extension RedisConnection: Sendable {}
