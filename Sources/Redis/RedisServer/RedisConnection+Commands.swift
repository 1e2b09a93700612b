import Cache
import Glibc
import NIOCore
import NodeCore
import Platform
import RedisProxy
import Replication
import Sharding

/// What each request does. Texts as in Redis.
extension RedisConnection {
    func run(_ arguments: RedisArguments) {
        let spec = CommandTable.spec(named: arguments[0])
        guard spec?.id == .exec, let size = self.state.transaction.map({ ($0.commands.count, $0.bytes) }) else {
            return self.run(arguments, as: spec, knownBy: arguments.all)
        }
        // A ban on the word alone would refuse all transactions.
        withUnsafeBytes(of: size) { self.run(arguments, as: spec, knownBy: $0) }
    }

    private func run(_ arguments: RedisArguments, as spec: CommandSpec?, knownBy identity: UnsafeRawBufferPointer) {
        let watch = RequestWatch(in: self.space, user: self.state.user?.label ?? CrashLabel(literal: "default"))
        if let reason = watch.ban(on: identity) {
            return spec?.id == .exec ? self.abort(reason) : self.fail("ERR \(reason)")
        }
        watch.begin(spec?.name ?? "unknown", identity)
        self.run(arguments, as: spec)
        watch.end()
    }

    private func run(_ arguments: RedisArguments, as spec: CommandSpec?) {
        if self.isSpaceUndecided, spec?.id != .select { return self.closeAfterReplies() }
        self.lastCommand = spec?.name ?? "NULL"
        switch self.port {
        case .plain: break
        case .sentinel: return self.runAsSentinel(arguments)
        case .cluster: if self.interceptForCluster(arguments) { return }
        }
        guard let spec else { return self.runUnlisted(arguments) }
        var fullName = spec.name
        var isAccepted = spec.accepts(argumentCount: arguments.count - 1)
        if arguments.count > 1, CommandTable.hasSubcommands(spec.id) {
            guard let subcommand = CommandTable.subcommand(of: spec.id, named: arguments[1]) else {
                return self.unknownSubcommand(of: spec, arguments)
            }
            fullName = subcommand.fullName
            isAccepted = subcommand.accepts(argumentCount: arguments.count - 1)
        }
        self.lastCommand = fullName
        guard isAccepted else {
            self.server.statistics.rejected(spec.id)
            let text = "wrong number of arguments for '\(fullName)' command"
            return spec.id == .exec ? self.abort(text) : self.fail("ERR \(text)")
        }
        if !self.isAuthenticated, ![.hello, .auth, .reset, .quit].contains(spec.id) {
            self.server.statistics.rejected(spec.id)
            let text = "NOAUTH Authentication required."
            return spec.id == .exec ? self.abort(text) : self.fail(text)
        }
        if let user = self.state.user, !self.permits(user, spec, arguments) { return }
        if self.state.version == 2, !self.subscriptions.isEmpty, !Self.isForSubscribers(spec.id) {
            self.server.statistics.rejected(spec.id)
            return self.fail(
                "ERR Can't execute '\(fullName)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )
        }
        if self.server.busyMilliseconds < PausedScript.mostMilliseconds, self.refuseBesideScript(spec, arguments) {
            return
        }
        if spec.id.needsVersion8, self.lacks(.redis74) {
            self.server.statistics.rejected(spec.id)
            return self.fail(Self.needsUpgrade)
        }
        if !self.server.monitors.isEmpty { self.server.show(arguments, of: self) }
        if self.state.selected != self.state.database, Self.namesDatabase(spec.id, arguments) {
            return self.fail("ERR keys do not go from one space to another, and this one has one database")
        }
        if self.state.transaction != nil, ![.exec, .watch, .multi, .discard, .reset, .quit].contains(spec.id) {
            return self.queue(spec, arguments)
        }
        switch spec.kind {
        case .read where spec.id == .watch: self.watch(spec, arguments)
        case .read where self.asksAboutOwnSubscribers(spec, arguments): self.local(spec, arguments)
        case .write where spec.id == .exec: self.exec()
        case .write where Self.asRead(spec.id) != nil && !Self.stores(arguments):
            self.submit(CommandTable.spec(Self.asRead(spec.id)!), arguments)
        case .write where spec.id.runsScript: self.submitScript(spec, arguments)
        case .write where spec.id == .script || spec.id == .function: self.manageScripts(spec, arguments)
        // The condition is said for each: it holds for the pattern before it alone.
        case .read where spec.id.blocks, .write where spec.id.blocks: self.submitWaiting(spec, arguments)
        case .read, .write: self.submit(spec, arguments)
        case .local: self.local(spec, arguments)
        case .internal: self.unknown(arguments)
        }
    }

    static let needsUpgrade = "ERR this needs all nodes to be upgraded: see `kintsugi node list`"

    /// A node that is starting does not know yet, and its requests wait until it does.
    func lacks(_ feature: Feature) -> Bool {
        self.server.backend.map { !$0.supports(feature) && $0.hasServed } ?? false
    }

    static func namesDatabase(_ id: CommandID, _ arguments: RedisArguments) -> Bool {
        id == .move || id == .swapdb || id == .copy && (3..<arguments.count).contains { arguments.isWord($0, "db") }
    }

    /// What asks for the same where nothing is to be stored: it changes nothing, and need not be in the log.
    private static func asRead(_ id: CommandID) -> CommandID? {
        switch id {
        case .sort: .sortRO
        case .georadius: .georadiusRO
        case .georadiusbymember: .georadiusbymemberRO
        default: nil
        }
    }

    private static func stores(_ arguments: RedisArguments) -> Bool {
        (2..<arguments.count).contains { arguments.isWord($0, "store") || arguments.isWord($0, "storedist") }
    }

    func local(_ spec: CommandSpec, _ arguments: RedisArguments) {
        let begun = CommandStatistics.now
        self.answerLocally(spec, arguments)
        let time = CommandStatistics.now &- begun
        let (first, hasFailed) = (arguments.count > 1 ? arguments[1] : nil, self.local.bytes.first == 0x2d)
        self.server.statistics.note(spec.id, first, time, hasFailed: hasFailed)
        self.server.waits.note(spec.id, first, time, hasFailed: hasFailed)
        // Passwords are nobody's to read.
        if let slow = self.server.statistics.slowFrom, time >= slow, !arguments.mayHoldPassword {
            let words = CommandStatistics.shown((0..<arguments.count).map { arguments[$0] })
            self.server.slowLog.add(.words(words), microseconds: time / 1000, of: self)
        }
    }

    private func answerLocally(_ spec: CommandSpec, _ arguments: RedisArguments) {
        switch spec.id {
        case .multi: self.multi()
        case .discard: self.discard()
        case .unwatch: self.unwatch()
        case .ping: self.ping(arguments)
        case .echo: self.answer { $0.bulk(arguments[1]) }
        case .hello: self.throttle(spec, arguments, then: self.hello)
        case .auth: self.throttle(spec, arguments, then: self.auth)
        case .select: self.select(arguments)
        case .reset:
            self.reset()
            self.answer { $0.simple("RESET") }
        case .quit:
            self.answer { $0.ok() }
            self.closeAfterReplies()
        case .info: self.info(arguments)
        case .role: self.role()
        case .wait: self.waitFor(arguments)
        case .waitaof: self.waitForDisks(arguments)
        case .pubsub: self.ownSubscribers(arguments)
        case .client: self.client(arguments)
        case .command: self.commandTable(arguments)
        case .config: self.config(arguments)
        case .subscribe: self.subscribe(.channel, arguments)
        case .psubscribe: self.subscribe(.pattern, arguments)
        case .ssubscribe: self.subscribe(.shard, arguments)
        case .unsubscribe: self.unsubscribe(.channel, arguments)
        case .punsubscribe: self.unsubscribe(.pattern, arguments)
        case .sunsubscribe: self.unsubscribe(.shard, arguments)
        case .time: self.time()
        case .slowlog: self.slowLog(arguments)
        case .latency: self.latency(arguments)
        case .monitor: self.monitor()
        case .lastsave: self.lastSave()
        case .acl: self.accessControl(arguments)
        case .save, .bgsave: self.fail(Self.isSaved)
        case .cluster: self.cluster(arguments)
        case .shutdown: self.fail("ERR a client does not stop a node: send it SIGTERM, and it hands over what it leads")
        case .replconf: self.copyOptions(arguments)
        case .sync:
            self.proxy?.history.leave()
            self.copyOut()
        case .psync: self.fail(Self.isNoMaster)
        case .kintsugi: self.administer((1..<arguments.count).map { Array(arguments[$0]) })
        default: self.unknown(arguments)
        }
    }

    /// EXEC can not be run: its transaction is lost.
    func abort(_ reason: String) {
        self.endTransaction()
        self.answer { $0.error("EXECABORT Transaction discarded because of: \(reason)") }
    }

    /// An error; within MULTI it also breaks the transaction.
    func fail(_ text: String) {
        self.state.transaction?.isBroken = true
        self.answer { $0.error(text) }
    }

    /// As Redis composes it: all arguments together give at most 128 bytes and their quotes.
    func unknown(_ arguments: RedisArguments) {
        self.lastCommand = "NULL"
        if arguments.isWord(0, "post") || arguments.isWord(0, "host:") { return self.endWebRequest() }
        var quoted: [UInt8] = []
        var at = 1
        while at < arguments.count, quoted.count < 128 {
            let limit = 128 - quoted.count
            quoted.append(0x27)
            quoted += arguments.word(at).prefix(limit)
            quoted += "' ".utf8
            at += 1
        }
        let text =
            Array("ERR unknown command '".utf8) + Array(arguments.word(0).prefix(128))
            + Array("', with args beginning with: ".utf8) + quoted
        self.state.transaction?.isBroken = true
        self.answer { $0.error(text) }
    }

    /// A page in a browser may send a POST to any address, with lines in its body that would be carried out as commands.
    private func endWebRequest() {
        self.server.note(.webRequest, of: self.remoteAddress)
        self.close()
    }

    func unknownSubcommand(of spec: CommandSpec, _ arguments: RedisArguments) {
        self.lastCommand = "NULL"
        self.state.transaction?.isBroken = true
        self.answer {
            $0.error(
                Array("ERR unknown subcommand '".utf8) + Array(arguments.word(1).prefix(128))
                    + Array("'. Try \("\(spec.name)".uppercased()) HELP.".utf8))
        }
    }

    /// An error that ends with a word of the request.
    func fail(_ before: StaticString, _ word: UnsafeRawBufferPointer, _ after: StaticString = "") {
        self.state.transaction?.isBroken = true
        self.answer { $0.error(before, word, after) }
    }

    /// A word as an integer; nil, with Redis's error, where it is none or out of `range`.
    func number(
        _ word: UnsafeRawBufferPointer, in range: ClosedRange<Int64> = Int64.min...Int64.max,
        _ text: StaticString = "ERR value is not an integer or out of range", outOfRange: StaticString? = nil
    ) -> Int64? {
        guard let value = integer(word) else {
            self.fail("\(text)")
            return nil
        }
        guard range.contains(value) else {
            self.fail(
                outOfRange.map { "\($0)" }
                    ?? "ERR value is out of range, value must between \(range.lowerBound) and \(range.upperBound)")
            return nil
        }
        return value
    }

    // MARK: Transactions

    private func multi() {
        guard self.state.transaction == nil else {
            return self.answer { $0.error("ERR MULTI calls can not be nested") }
        }
        self.state.transaction = ClientState.Transaction(database: self.state.database)
        self.answer { $0.ok() }
    }

    private func queue(_ spec: CommandSpec, _ arguments: RedisArguments) {
        // It can only be discarded: nothing more is kept.
        if self.state.transaction!.isBroken {
            if spec.id == .kintsugi { return self.fail("ERR '\(spec.name)' is not supported within a transaction") }
            return self.answer { $0.simple("QUEUED") }
        }
        let size: Int
        if spec.id == .select, self.port == .plain, let number = integer(arguments[1]).map(self.number(meantBy:)) {
            guard self.space(of: number).map({ $0 == self.space }) ?? true else {
                return self.fail("ERR a transaction is of one space: SELECT of another is not allowed in it")
            }
            if Self.databases.contains(number) { self.state.transaction!.database = Int(number) }
        }
        if spec.kind == .local || self.asksAboutOwnSubscribers(spec, arguments) {
            guard spec.id != .save, spec.id != .shutdown else {
                return self.fail("ERR Command not allowed inside a transaction")
            }
            guard spec.id != .kintsugi, !Self.isSubscription(spec.id) else {
                return self.fail("ERR '\(spec.name)' is not supported within a transaction")
            }
            let words = (0..<arguments.count).map { Array(arguments[$0]) }
            size = words.reduce(64) { $0 + $1.count + 32 }
            self.state.transaction!.commands.append(.local(spec, words))
        } else {
            var command: [UInt8] = []
            self.encode(spec.id, arguments, database: self.state.transaction!.database, into: &command)
            size = command.count + 4
            self.state.transaction!.commands.append(.operation(command))
        }
        self.state.transaction!.bytes += size
        guard self.state.transaction!.bytes <= Self.maxTransactionBytes else {
            self.state.transaction!.commands = []
            return self.fail("ERR the transaction is larger than \(Self.maxTransactionBytes) bytes")
        }
        self.answer { $0.simple("QUEUED") }
    }

    private func exec() {
        guard let transaction = self.state.transaction else {
            return self.answer { $0.error("ERR EXEC without MULTI") }
        }
        self.state.transaction = nil
        if transaction.isBroken {
            self.state.unwatch()
            return self.answer { $0.error("EXECABORT Transaction discarded because of previous errors.") }
        }
        guard !self.state.watchRequests.hasFailure else { return self.abort("an earlier WATCH has failed") }
        self.execute(transaction)
    }

    func endTransaction() {
        self.state.transaction = nil
        self.state.unwatch()
    }

    private func discard() {
        guard self.state.transaction != nil else { return self.answer { $0.error("ERR DISCARD without MULTI") } }
        self.endTransaction()
        self.answer { $0.ok() }
    }

    private func watch(_ spec: CommandSpec, _ arguments: RedisArguments) {
        guard self.state.transaction == nil else {
            return self.answer { $0.error("ERR WATCH inside MULTI is not allowed") }
        }
        self.watch((1..<arguments.count).map { Array(arguments[$0]) }, spec, arguments)
    }

    private func unwatch() {
        self.state.unwatch()
        self.answer { $0.ok() }
    }

    // MARK: Connection

    private func ping(_ arguments: RedisArguments) {
        guard arguments.count <= 2 else { return self.fail("ERR wrong number of arguments for 'ping' command") }
        guard !self.server.outage.affects(self.space) else {
            if self.leaveToProxy() { return }
            return self.fail(
                self.server.outage.isFenced
                    ? "MASTERDOWN \(Outage.fenceReason)"
                    : "MASTERDOWN this node is cut off from the other nodes: connect to another one")
        }
        if self.state.version == 2, !self.subscriptions.isEmpty || !self.sentinelChannels.isEmpty {
            return self.answer { reply in
                reply.array(2)
                reply.bulk("pong")
                if arguments.count == 2 { reply.bulk(arguments[1]) } else { reply.bulk("") }
            }
        }
        if arguments.count == 2 { self.answer { $0.bulk(arguments[1]) } } else { self.answer { $0.simple("PONG") } }
    }

    private func auth(_ arguments: RedisArguments) {
        guard arguments.count <= 3 else { return self.fail("ERR syntax error") }
        if arguments.count == 2, self.server.options.password == nil {
            return self.fail(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        guard self.logIn(arguments.count == 3 ? arguments[1] : nil, arguments[arguments.count - 1]) else { return }
        self.answer { $0.ok() }
    }

    private func hello(_ arguments: RedisArguments) {
        var version = self.state.version
        if arguments.count > 1 {
            guard
                let given = self.number(
                    arguments[1], in: 2...3, "ERR Protocol version is not an integer or out of range",
                    outOfRange: "NOPROTO unsupported protocol version")
            else { return }
            version = Int(given)
        }
        // In their order, as Redis does it: what came before a wrong one holds.
        var at = 2
        while at < arguments.count {
            if arguments.isWord(at, "auth"), at + 2 < arguments.count {
                guard self.logIn(arguments[at + 1], arguments[at + 2]) else { return }
                at += 3
            } else if arguments.isWord(at, "setname"), at + 1 < arguments.count {
                let name = Array(arguments[at + 1])
                guard Self.isName(name) else { return self.fail(Self.badName) }
                self.state.name = name
                at += 2
            } else {
                return self.fail("ERR Syntax error in HELLO option '", arguments[at], "'")
            }
        }
        guard self.isAuthenticated else {
            return self.fail(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
            )
        }
        self.state.version = version
        let role = self.port == .sentinel ? "sentinel" : self.describeNode()?.isLeader == true ? "master" : "replica"
        self.answer { reply in
            reply.map(7)
            reply.bulk("server")
            reply.bulk("redis")
            reply.bulk("version")
            reply.bulk(Self.redisVersion)
            reply.bulk("proto")
            reply.integer(Int64(version))
            reply.bulk("id")
            reply.integer(Int64(self.id))
            reply.bulk("mode")
            reply.bulk(text: self.port.mode)
            reply.bulk("role")
            reply.bulk(text: role)
            reply.bulk("modules")
            reply.array(0)
        }
    }

    /// What clients are told they talk to: the version whose behaviour the commands have.
    static let redisVersion: StaticString = "7.4.0"

    static let databases: Range<Int64> = 0..<16
    private static let spaces: ClosedRange<Int64> = 16...Int64(UInt32.max)

    private func select(_ arguments: RedisArguments) {
        // Only SELECT 0 gets here, and must not leave the user's space.
        if self.port == .cluster { return self.answer { $0.ok() } }
        guard let index = self.number(arguments[1], in: Int64(Int32.min)...Int64(Int32.max)) else { return }
        guard self.executing == nil, self.space(of: index) == nil, Self.spaces.contains(index) else {
            return self.select(index)
        }
        self.isSpaceUndecided = true
        self.submit(.read, [], .selection(index), to: .system)
    }

    func select(_ number: Int64) {
        self.isSpaceUndecided = false
        let index = self.number(meantBy: number)
        guard let space = self.space(of: index) else { return self.fail("ERR DB index is out of range") }
        guard space == self.space || self.state.watched.isEmpty else {
            return self.fail("ERR keys of another space are watched: UNWATCH first, a transaction is of one space")
        }
        guard self.permitsSelecting(space) else { return }
        self.space = space
        self.state.hasChosenSpace = number != 0
        self.state.selected = Int(index)
        self.state.database = Self.databases.contains(index) ? Int(index) : 0
        self.trackSelectedSpace()
        self.answer { $0.ok() }
    }

    /// Databases below 16 are those of the space `default`; each further cache has one number.
    func space(of index: Int64) -> GroupID? {
        if Self.databases.contains(index) { return .default }
        return Self.spaces.contains(index) ? self.server.backend?.space(numbered: UInt32(index)) : nil
    }

    /// For ROLE, HELLO and INFO. Clients refuse a node that they were sent to unless it says that it is a master.
    func describeNode() -> RedisNodeDescription? {
        guard let backend = self.server.backend else { return nil }
        var node = backend.describe()
        let discovery = self.server.discovery
        let isNamed = discovery.sentinel != nil && discovery.sentinelMaster()?.node.rawValue == node.node
        let mayBeNamed = self.port == .cluster || discovery.sentinel?.master == .sticky || isNamed
        let isServing = backend.hasServed && !self.server.outage.affects(self.space)
        if discovery.role == .master || mayBeNamed && isServing { node.isLeader = true }
        if node.isLeader, let replicas = self.replicas { node.peers.removeAll { !replicas.contains(NodeID($0.node)) } }
        return node
    }

    /// Of the selected cache, or of its shard with the fewest. Clients WAIT for as many as a master lists.
    private var replicas: [NodeID]? {
        (self.shards ?? ShardMap(unsharded: self.space)).shards
            .compactMap { self.server.discovery.source?.topology(of: $0.group).replicas }.min { $0.count < $1.count }
    }

    private func role() {
        guard let node = self.describeNode() else { return }
        self.answer { reply in
            if node.isLeader {
                reply.array(3)
                reply.bulk("master")
                reply.integer(Int64(node.appliedIndex))
                let peers = node.peers.filter(\.isUp)
                reply.array(peers.count)
                for peer in peers {
                    reply.array(3)
                    reply.bulk(Array(peer.host.utf8))
                    reply.bulk(Int64(peer.port))
                    reply.bulk(Int64(peer.matchIndex))
                }
            } else {
                reply.array(5)
                reply.bulk("slave")
                reply.bulk(Array(node.leaderHost.utf8))
                reply.integer(Int64(node.leaderPort))
                if node.leaderHost.isEmpty { reply.bulk("connect") } else { reply.bulk("connected") }
                reply.integer(Int64(node.appliedIndex))
            }
        }
    }

    private func waitFor(_ arguments: RedisArguments) {
        guard let replicas = self.number(arguments[1]), let timeout = self.timeout(arguments[2]) else { return }
        guard self.executing == nil else { return self.answer { $0.integer(self.currentReplicas) } }
        self.wait(replicas: Int(max(0, replicas)), timeoutMilliseconds: timeout, .command)
    }

    /// WAITAOF. WAIT counts a replica only when it has synced a write, too.
    private func waitForDisks(_ arguments: RedisArguments) {
        let negative: StaticString = "ERR value is out of range, must be positive"
        guard self.number(arguments[1], in: 0...1) != nil,
            let replicas = self.number(arguments[2], in: 0...Int64.max, negative, outOfRange: negative),
            let timeout = self.timeout(arguments[3])
        else { return }
        guard self.executing != nil else {
            return self.wait(replicas: Int(replicas), timeoutMilliseconds: timeout, .durability)
        }
        self.answer { reply in
            reply.array(2)
            reply.integer(1)
            reply.integer(self.currentReplicas)
        }
    }

    private func timeout(_ word: UnsafeRawBufferPointer) -> UInt64? {
        self.number(
            word, in: 0...Int64.max, "ERR timeout is not an integer or out of range",
            outOfRange: "ERR timeout is negative"
        ).map { UInt64($0) }
    }

    /// For a transaction, in which nothing waits. Only the replicas of `default` are known without asking.
    private var currentReplicas: Int64 {
        guard self.space == .default, let node = self.server.backend?.describe() else { return 0 }
        return Int64(node.peers.count { $0.matchIndex >= node.commitIndex && $0.matchIndex > 0 })
    }

    private func time() {
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        self.answer { reply in
            reply.array(2)
            reply.bulk(Int64(now.tv_sec))
            reply.bulk(Int64(now.tv_nsec / 1000))
        }
    }

    static let badName = "ERR Client names cannot contain spaces, newlines or special characters."

    static func isName(_ bytes: [UInt8]) -> Bool { bytes.allSatisfy { $0 >= 0x21 && $0 <= 0x7e } }
}
