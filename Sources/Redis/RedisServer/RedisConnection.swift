import Cache
import DequeModule
import Listening
import Logging
import NIOCore
import Replication
import Sharding

/// One client's connection: bytes to commands, commands to the node or to local answers, replies back in the order of
/// the requests.
final class RedisConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A reply that is owed, in order.
    enum Owed {
        /// The node's. `version` is the protocol that the client spoke when it asked; `isSilent`: nobody wants the
        /// reply (CLIENT REPLY OFF). `bytes`: of the request.
        case operation(Purpose, version: Int, isSilent: Bool, bytes: Int)
        /// Waits for what was asked before it.
        case local([UInt8])
        case subscription(SubscriptionChange)
        case close
    }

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
    }

    let id: ConnectionID
    /// Held for as long as the channel lives: a server that was stopped may go before its last connection has.
    let server: RedisServer
    let port: RedisPort
    var context: ChannelHandlerContext?
    /// Nil where it is encrypted.
    var writer: SocketWriter?
    private var parser = RESPParser()
    var input = ByteBuffer()
    var output = ByteBuffer()
    var isDirty = false
    var isInputEnded = false
    var isPaused = false
    var isClosing = false
    /// Nothing more is sent. What the client still sends is read and thrown away: after a `close` with unread bytes the
    /// client's kernel would throw away the last replies.
    var isLingering = false
    var hasHeardLately = false
    private var isProcessing = false
    /// What came in while this node stood still waits for a moment: see `RedisServer.hasStoodStill`.
    private var isDoubted = false
    /// What it asked for came before its end, and both while this node stood still: it may have asked elsewhere since, and
    /// nothing is written for it any more. See `RedisServer.hasStoodStill`.
    private(set) var hasGivenUp = false
    /// What comes next depends on the reply to a WATCH, or to an EXEC with local commands, that is still on its way.
    var isBlocked = false
    /// Arguments of `KINTSUGI` that wait for the replies to earlier requests.
    var waitingAdministration: [[UInt8]]?
    /// Replies that may be owed at once, and the bytes that one has on average of late: see `window`.
    var reach = 32
    var meanReply = 0
    /// Of the replies that are not all sent.
    var largestReply = 0
    var owed: Deque<Owed> = []
    /// One for each operation in `owed`.
    var timed = TimedRequests()
    /// Of local answers that wait behind others.
    var owedBytes = 0
    /// Requests that the node has and has not answered.
    private var asked = Asked()
    /// Requests since nothing was owed last.
    var burst = 0
    /// The node had nothing to serve from: what follows within this time may be the rest of the same pipeline, which the
    /// client is going to send again as a whole. But who asks again and again is not refused for ever.
    var refuses: (until: NIODeadline, atMost: NIODeadline)?
    /// What it asked for before the node served; all that it sends after that waits.
    var postponed: PostponedRequest?
    /// Of replies, written and not yet taken by the kernel, as far as that was looked at.
    var unsent = 0
    /// Bytes that the connection holds, as the server has them counted.
    private(set) var heldBytes = 0
    var scratch: [UInt8] = []
    var local = ReplyBuffer()

    // The session.
    var version = 2
    var name: [UInt8] = []
    var library: (name: [UInt8], version: [UInt8]) = ([], [])
    var isAuthenticated: Bool {
        didSet { if self.isAuthenticated != oldValue { self.limitLogin() } }
    }
    /// Nil for the user `default`, and before the login.
    var user: RedisUser?
    /// While it has yet to authenticate: what ends the connection, and the bytes of its requests so far.
    private var loginDeadline: Scheduled<Void>?
    private var bytesBeforeLogin = 0
    var replyMode = ReplyMode.on
    var noEvict = false
    /// Its reads do not count as uses of their keys.
    var noTouch = false
    var tracking: Tracking?
    var invalidations = InvalidationQueue()
    /// That SELECT named: its group.
    var space = GroupID.default {
        didSet {
            self.user = self.user.map { self.server.user($0.login, in: self.space) }
            guard self.space != oldValue else { return }
            let shards = self.server.backend?.shards(of: self.space)
            if shards != nil || self.shards != nil { self.isChangingRouting = true }
            self.shards = shards
        }
    }
    /// Of `space`, if it is sharded.
    private(set) var shards: ShardMap?
    /// It has entered or left a sharded cache. The core does not order requests across that, so the next waits for all replies.
    var isChangingRouting = false
    /// Of its last request to the node; and when it is closed at the latest, as the node cannot serve that space.
    var usedSpace: GroupID?
    var turnedAwayBy: NIODeadline?
    /// What REPLCONF has said of a copy.
    var copying = (takesMark: false, isFileOnly: false, shard: Int64?.none)
    /// What it listens to; with what it has asked for and not yet got.
    var subscriptions: Set<Subscription> = []
    /// Those that hold, as Redis counts them: shard channels, and all others.
    var listening = (shard: 0, other: 0)
    /// The database selected, as SELECT named it; and as the space has it.
    var selected = 0
    var database = 0
    var transaction: Transaction?
    /// Watched keys, each with the index from which it counts as unchanged.
    var watched: [WatchedKey: WatchMark] = [:]
    var watchedBytes = 0
    var watching: [[UInt8]] = []
    var mixed: [Queued] = []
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
    var sentinelChannels: [SentinelChannel] = []

    enum ReplyMode {
        case on, off, skipNext, skip
    }

    struct WatchedKey: Hashable {
        var database: Int
        var key: [UInt8]
    }

    struct Transaction {
        var commands: [Queued] = []
        /// That the next command will be on: SELECT is queued as well.
        var database: Int
        var bytes = 0
        var isBroken = false
    }

    enum Queued {
        /// For the node, in canonical form.
        case operation([UInt8])
        /// Of the connection, with its words.
        case local(CommandSpec, [[UInt8]])
    }

    /// Replies owed, beyond which the client's next requests wait in its socket.
    static let maxOwed = 8192
    /// Bytes of a transaction's watched keys, and of its commands: together one command's.
    static let maxWatchedBytes = 1 << 20
    static let maxTransactionBytes = RESPParser.maxCommandBytes - (2 << 20)
    /// Bytes of replies that a client may have outstanding, as far as the past tells.
    private static let maxOwedBytes = 32 << 20
    /// What the node may have of its requests at once.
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
        if !self.server.opened(self) {
            self.write(Array("-ERR max number of clients reached\r\n".utf8))
            self.closeAfterReplies()
        }
        self.limitLogin()
    }

    private func limitLogin() {
        self.loginDeadline?.cancel()
        self.loginDeadline = nil
        self.bytesBeforeLogin = 0
        guard !self.isAuthenticated, let context = self.context else { return }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.loginDeadline = context.eventLoop.scheduleTask(in: self.server.options.loginTimeout) {
            bound.value.cutOff()
        }
    }

    /// The next request. One that is not whole yet counts against the limit before login too.
    private func parse(_ bytes: UnsafeRawBufferPointer, from start: Int) -> RESPParser.Outcome {
        let outcome = self.parser.parse(bytes, from: start, isTrusted: self.isAuthenticated && self.port != .sentinel)
        guard !self.isAuthenticated else { return outcome }
        var pending = 0
        switch outcome {
        case .command(let end), .nothing(let end): self.bytesBeforeLogin += end - start
        case .incomplete: pending = bytes.count - start
        case .failed: return outcome
        }
        guard self.bytesBeforeLogin + pending > self.server.options.maxBytesBeforeLogin else { return outcome }
        return .failed("Protocol error: too many bytes before authentication")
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
        if self.input.readableBytes == 0 { self.input = incoming } else { self.input.writeBuffer(&incoming) }
        if self.server.hasStoodStill, !self.isDoubted {
            self.isDoubted = true
            let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
            context.eventLoop.scheduleTask(in: RedisServer.doubt) { bound.value.endDoubt() }
        }
        self.process()
    }

    private func endDoubt() {
        self.isDoubted = false
        self.hasGivenUp = self.isInputEnded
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
        self.isInputEnded = true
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
            self.unsent = 0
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
        self.input = ByteBuffer()
        self.output = ByteBuffer()
        self.transaction = nil
        self.mixed = []
        self.postponed = nil
        self.watched.removeAll()
        self.watchedBytes = 0
        for at in self.owed.indices { if case .local = self.owed[at] { self.owed[at] = .local([]) } }
        self.owedBytes = 0
        self.unsent = 0
        self.noteHeldBytes()
    }

    /// What it holds of requests that are not whole or not run yet, and of replies that are not sent.
    func noteHeldBytes() {
        let bytes =
            self.input.readableBytes + self.output.readableBytes + self.owedBytes + self.unsent + self.watchedBytes
            + (self.transaction?.bytes ?? 0) + (self.postponed?.byteCount ?? 0)
        guard bytes != self.heldBytes else { return }
        self.server.heldBytesChanged(by: bytes - self.heldBytes)
        self.heldBytes = bytes
    }

    // MARK: Input

    func process() {
        guard !self.isProcessing, !self.isDoubted else { return }
        self.isProcessing = true
        defer {
            self.isProcessing = false
            self.noteHeldBytes()
        }
        // Taken out, so that the bytes are not copied when a command's handling looks at this object.
        var input = ByteBuffer()
        swap(&input, &self.input)
        var consumed = 0
        var isTimed = false
        input.withUnsafeReadableBytes { bytes in
            while !self.isClosing, !self.shouldPause {
                switch self.parse(bytes, from: consumed) {
                case .command(let end):
                    if !isTimed { (self.lastCommandAt, isTimed) = (.now(), true) }
                    consumed = end
                    self.command(bytes)
                    if self.output.readableBytes > Self.flushBytes { self.flush() }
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
        input.moveReaderIndex(forwardBy: consumed)
        if input.readableBytes > 0 {
            self.parser.moved(by: consumed)
            swap(&input, &self.input)
            if consumed > 1 << 16 { self.input.discardReadBytes() }
        }
        if self.waitsForElements || self.postponed != nil, self.input.readableBytes < Self.flushBytes {
            // Goes on reading: a client that ends its connection is not to be handed a job, and may have asked elsewhere.
        } else if self.shouldPause {
            self.pause()
        } else {
            if self.isPaused, let context = self.context {
                self.isPaused = false
                _ = context.channel.setOption(.autoRead, value: true)
            }
            if self.isInputEnded, !self.isClosing { self.closeAfterReplies() }
        }
    }

    /// How many replies the client may have outstanding: it grows with every reply, and is small where replies are
    /// large.
    private var window: Int { min(self.reach, max(16, Self.maxOwedBytes / max(1, self.meanReply))) }

    /// Unread replies do not stop the reading of requests, up to a limit: most clients send the whole of a pipeline before they
    /// read, and both sides would wait for ever.
    private var shouldPause: Bool {
        self.isBlocked || self.owed.count >= self.window || self.owedBytes > Self.maxOwedBytes
            || self.isChangingRouting && !self.owed.isEmpty || self.asksTooMuch
            || self.unsent > self.server.options.outputLimit / 2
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

    private func pause() {
        guard !self.isPaused, let context = self.context else { return }
        self.isPaused = true
        _ = context.channel.setOption(.autoRead, value: false)
    }

    func resume() {
        // A pause ends when half of what was owed is answered, not with every reply.
        guard self.isPaused, !self.isProcessing, let context = self.context, !self.shouldPause,
            self.owed.count <= self.window / 2
        else { return }
        self.isPaused = false
        _ = context.channel.setOption(.autoRead, value: true)
        self.process()
        self.server.backend?.turn()
    }

    func command(_ input: UnsafeRawBufferPointer) {
        self.server.traffic.total.commands += 1
        if self.parser.isUnquoted {
            let bytes = self.parser.unquoted
            bytes.withUnsafeBytes { self.run(RedisArguments(bytes: $0, ranges: self.parser.arguments)) }
        } else {
            self.run(RedisArguments(bytes: input, ranges: self.parser.arguments))
        }
        if self.tracking?.isException == true { self.endCachingException() }
        if self.replyMode == .skip { self.replyMode = .on }
        if self.replyMode == .skipNext { self.replyMode = .skip }
    }
}

@available(*, unavailable)
extension RedisConnection: Sendable {}

/// The words of one request: ranges of the input.
struct RedisArguments {
    let bytes: UnsafeRawBufferPointer
    let ranges: [Range<Int>]

    var count: Int { self.ranges.count }

    /// From the first argument to the last, as they came.
    var all: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: self.bytes[self.ranges[0].lowerBound..<self.ranges[self.count - 1].upperBound])
    }

    subscript(index: Int) -> UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: self.bytes[self.ranges[index]]) }

    func text(_ index: Int) -> String { String(decoding: self[index], as: UTF8.self) }

    /// Canonical form, without the name.
    func encode(_ id: CommandID, database: Int, into out: inout [UInt8]) {
        CommandCoding.begin(id, database: database, argumentCount: self.count - 1, into: &out)
        for at in 1..<max(1, self.count) { CommandCoding.append(self[at], into: &out) }
    }

    func isWord(_ index: Int, _ word: StaticString) -> Bool { spells(self[index], word) }

    /// The bytes up to the first zero byte, where Redis takes a word to end.
    func word(_ index: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: self[index].prefix { $0 != 0 })
    }
}
