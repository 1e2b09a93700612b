import Glibc
import Logging
import NIOCore
import NIOPosix
import NodeCore
import Replication

@testable import Cache
@testable import RedisServer

/// A node in little: one cache, every command applied as it comes. What a cluster adds, time between asking and
/// answering, comes back with `isDeferred`: a reply is then delivered when the loop turns next.
final class DirectBackend: RedisBackend {
    /// Of `default`; and those of further spaces, as a test makes them, with the numbers that SELECT has for them.
    let machine: CacheMachine
    private var machines: [GroupID: CacheMachine] = [:]
    private var numbers: [UInt32: GroupID] = [:]
    let isDeferred: Bool
    let maxMemory: Int
    /// This many more requests find the node still starting.
    var refusals = 0
    var hasServed: Bool {
        defer { self.refusals = max(0, self.refusals - 1) }
        return self.refusals == 0
    }
    /// Requests are queued until `endQueue`.
    var isFull = false
    private(set) var waiting: [(connection: ConnectionID, submit: () -> Void)] = []
    /// Ticks leave held Sentinel questions alone.
    var holdsDiscovery = false
    /// Nil: any.
    var queuedCommand: CommandID?
    /// A read that finds no majority.
    var failingCommand: CommandID?
    /// What came is not carried out yet, where replies are deferred.
    var isHeld = false { didSet { if !self.isHeld { self.drain() } } }
    private unowned let server: RedisServer
    private let loop: any EventLoop
    /// Each write is an entry of its own.
    private(set) var index: LogIndex = 0
    private var reply = ReplyBuffer()
    private var queued: [() -> Void] = []
    private(set) var closedConnections = 0

    init(server: RedisServer, loop: any EventLoop, isDeferred: Bool, maxMemory: Int) {
        self.machine = Self.makeMachine()
        self.machines[.default] = self.machine
        self.machine.statistics = server.statistics
        self.server = server
        self.loop = loop
        self.isDeferred = isDeferred
        self.maxMemory = maxMemory
    }

    private static func makeMachine() -> CacheMachine {
        let machine = CacheMachine(shardCount: 1 << 12, hashKey: HashKey(low: 1, high: 2))
        machine.notifies = true
        // A node's first entry sets this. Without it, a removal can abort a transaction that watches an absent key.
        machine.hasVersion7State = true
        return machine
    }

    func makeSpace(_ number: UInt32) {
        self.numbers[number] = GroupID(space: number, shard: 0)
        self.machines[self.numbers[number]!] = Self.makeMachine()
    }

    func dropSpace(_ number: UInt32) {
        let space = self.numbers.removeValue(forKey: number)!
        self.machines[space] = nil
        self.server.spaceDropped(space)
    }

    /// Another state takes the place of a space's, in which a list has an element.
    func replaceMachine(of number: UInt32, with list: String, _ element: String, hasSkipped: Bool) {
        let space = self.numbers[number]!
        let new = Self.makeMachine()
        self.machines[space] = new
        var reply = ReplyBuffer()
        CommandCoding.encode(.rpush, [Array(list.utf8), Array(element.utf8)]).withUnsafeBytes {
            _ = new.apply($0, index: 1, reply: &reply)
        }
        self.server.stateReplaced(in: space, hasSkipped: hasSkipped)
    }

    private func now() -> WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        let now = WallTime(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
        return max(now, self.machine.time)
    }

    func space(numbered number: UInt32) -> GroupID? { self.numbers[number] }

    func copy(_ space: GroupID, to copy: RedisCopy) { copy.refuse("ERR there are no snapshots here") }

    func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from connection: ConnectionID, to space: GroupID,
        mayWait: Bool
    ) throws(Refusal) -> Admission {
        if self.isFull, self.queuedCommand == nil || self.queuedCommand == CommandReader(command)?.id {
            guard mayWait else { throw .busy }
            let copy = Array(command)
            self.waiting.append(
                (connection, { _ = self.submit(kind, copy, from: connection, to: space, mayWait: false) }))
            return .queued
        }
        guard let machine = self.machines[space] ?? (space == .system ? self.machine : nil) else { throw .unknownGroup }
        if kind == .write {
            let growth = machine.growth(by: command)
            if growth > 0, machine.usedMemory + growth > self.maxMemory { throw .outOfMemory }
        }
        guard self.isDeferred else {
            self.run(kind, command, from: connection, in: space, machine)
            return .accepted
        }
        let copy = Array(command)
        self.later { copy.withUnsafeBytes { self.run(kind, $0, from: connection, in: space, machine) } }
        return .accepted
    }

    func withdraw(_ connection: ConnectionID) -> Bool {
        defer { self.waiting.removeAll { $0.connection == connection } }
        return self.waiting.contains { $0.connection == connection }
    }

    /// Needs `isDeferred`, because a node admits a request before it replies.
    func endQueue(refusal: Refusal? = nil) {
        self.isFull = false
        while !self.waiting.isEmpty {
            let request = self.waiting.removeFirst()
            if refusal == nil { request.submit() }
            self.server.leftQueue(request.connection, refusal: refusal)
        }
    }

    private func later(_ work: @escaping () -> Void) {
        self.queued.append(work)
        guard self.queued.count == 1 else { return }
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.execute { bound.value.drain() }
    }

    /// Of those that are held. False where there is none.
    func carryOutFirst() -> Bool {
        guard !self.queued.isEmpty else { return false }
        self.queued.removeFirst()()
        self.server.flush()
        return true
    }

    private func drain() {
        guard !self.isHeld else { return }
        let work = self.queued
        self.queued.removeAll()
        for work in work { work() }
        self.server.flush()
    }

    private func run(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from connection: ConnectionID, in space: GroupID,
        _ machine: CacheMachine
    ) {
        self.reply.removeAll()
        switch kind {
        case .wait: fatalError("WAIT has a call of its own")
        // A look at the catalog, which has nothing.
        case .read where command.isEmpty: break
        case .read where self.failingCommand != nil && CommandReader(command)?.id == self.failingCommand:
            self.reply.error("NOQUORUM nothing was written")
        case .write:
            self.index += 1
            machine.time = self.now()
            machine.apply(command, index: self.index, reply: &self.reply)
            machine.expire()
        case .read:
            let clock = self.now()
            if case .needsTime = machine.read(command, random: self.index, clock: clock, reply: &self.reply) {
                machine.time = clock
                _ = machine.read(command, random: self.index, clock: clock, reply: &self.reply)
            }
            machine.noteSettled(command)
        }
        self.takeNotices(of: space, for: connection)
        // Delivering may let the connection submit again.
        let bytes = self.reply.bytes
        bytes.withUnsafeBytes { self.server.deliver($0, to: connection) }
    }

    func closed(_ connection: ConnectionID) { self.closedConnections += 1 }

    /// A WAIT for this many replicas finds no room.
    static let refusedWait = 424_242

    func wait(replicas: Int, timeoutMilliseconds: UInt64, from connection: ConnectionID, in space: GroupID) -> Bool {
        guard replicas != Self.refusedWait else { return false }
        let answer: () -> Void = {
            var reply = ReplyBuffer()
            reply.integer(0)
            reply.bytes.withUnsafeBytes { self.server.deliver($0, to: connection) }
        }
        if self.isDeferred { self.later(answer) } else { answer() }
        return true
    }

    func administer(_ arguments: [[UInt8]], from connection: ConnectionID) {
        var reply = ReplyBuffer()
        reply.ok()
        reply.bytes.withUnsafeBytes { self.server.deliver($0, to: connection) }
    }

    func pausedScript(in space: GroupID) -> PausedScript? { self.machines[space].flatMap(PausedScript.init) }

    func setAwaited(_ keys: Set<DatabaseKey>, _ isAwaited: Bool, in space: GroupID) {
        guard let cache = self.machines[space] else { return }
        if isAwaited { cache.awaited.formUnion(keys) } else { cache.awaited.subtract(keys) }
    }

    func memory(of space: GroupID) -> (use: MemoryUse, reserved: Int)? {
        self.machines[space].map { ($0.memoryUse, $0.reservedMemory) }
    }

    let supportsEviction = true
    /// Some node has an earlier release.
    var isUpgrading = false
    var highestNumber: UInt32 { self.numbers.keys.max() ?? 0 }

    func supports(_ feature: Feature) -> Bool { !self.isUpgrading }
    func hasAgreed(on feature: Feature) -> Bool { !self.isUpgrading }
    func trackChanges(_ isOn: Bool, in space: GroupID) { self.machines[space]?.tracksChanges = isOn }

    func value(of setting: CacheSetting, in space: GroupID) -> [UInt8] {
        self.machines[space]?.value(of: setting) ?? []
    }

    /// As the leader does when nobody writes: what is over is freed.
    func tick() {
        guard let next = self.machine.nextExpiry, next <= self.now() else { return }
        self.machine.time = self.now()
        self.machine.expire()
        self.takeNotices(of: .default)
    }

    private func takeNotices(of space: GroupID, for client: ConnectionID = 0) {
        guard let machine = self.machines[space] else { return }
        let notices = machine.notices
        machine.notices.removeAll()
        for notice in notices { self.server.notice(notice, of: client, in: space) }
    }

    var listener: Listener { Listener(node: 1, run: 1) }

    func turn() { self.server.flush() }

    func describe() -> RedisNodeDescription {
        RedisNodeDescription(
            node: 1, isLeader: true, leaderHost: "127.0.0.1", leaderPort: self.server.port, term: 1,
            commitIndex: self.index, appliedIndex: self.index, run: 1, cluster: String(repeating: "0", count: 32),
            incarnation: String(repeating: "1", count: 32), databases: self.machine.databaseSizes,
            usedMemory: self.machine.usedMemory, peakMemory: self.machine.usedMemory,
            maxMemory: self.maxMemory,
            peers: [])
    }
}

/// A Redis listener on a port of its own, within this process.
final class TestServer: Sendable {
    private struct Parts {
        let server: RedisServer
        let backend: DirectBackend
    }

    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let parts: NIOLoopBoundBox<Parts?>
    let port: Int

    init(
        password: String? = nil, maxClients: Int = 20000, maxMemory: Int = 1 << 40, outputLimit: Int = 256 << 20,
        clientsLimit: Int = 1 << 30, requestTimeout: TimeAmount = .seconds(5),
        patienceAtStart: TimeAmount = .seconds(5),
        maxRequestBytes: Int = 64 << 20, isDeferred: Bool = false,
        spaces: [UInt32] = [], loginTimeout: TimeAmount = .seconds(60)
    ) throws {
        let loop = self.group.next()
        let parts = try loop.submit {
            var options = RedisServerOptions(
                host: "127.0.0.1", port: 0, password: password, maxClients: maxClients, maxMemory: maxMemory,
                outputLimit: outputLimit, clientsLimit: clientsLimit)
            options.requestTimeout = requestTimeout
            options.patienceAtStart = patienceAtStart
            options.loginTimeout = loginTimeout
            options.maxRequestBytes = maxRequestBytes
            let server = RedisServer(
                loop: loop, options: options, logger: Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() }))
            let backend = DirectBackend(server: server, loop: loop, isDeferred: isDeferred, maxMemory: maxMemory)
            server.setBackend(backend)
            for space in spaces { backend.makeSpace(space) }
            return NIOLoopBoundBox(Optional(Parts(server: server, backend: backend)), eventLoop: loop)
        }.wait()
        self.parts = parts
        self.port = try loop.flatSubmit { parts.value!.server.listen() }.wait()
        // As a node's ticks do: who waited long enough is told, and the server knows that it runs.
        loop.scheduleRepeatedTask(initialDelay: .milliseconds(10), delay: .milliseconds(10)) { _ in
            parts.value?.backend.tick()
            guard let server = parts.value?.server else { return }
            for clients in server.spaces.values { server.superviseWaiting(clients) }
            _ = server.hasStoodStill
            server.askPostponed()
            if parts.value?.backend.holdsDiscovery == false { server.discovery.tick() }
            server.flush()
        }
    }

    /// Looks at the server, on its loop.
    func inspect<Result: Sendable>(_ body: @escaping @Sendable (RedisServer, DirectBackend) -> Result) throws -> Result
    {
        let parts = self.parts
        return try self.group.next().submit { body(parts.value!.server, parts.value!.backend) }.wait()
    }

    func connect() throws -> ClientSocket { try ClientSocket(port: self.port) }

    func connect(_ database: Int) throws -> ClientSocket {
        let socket = try self.connect()
        let reply = try socket.ask("SELECT", "\(database)")
        guard reply == "+OK\r\n" else { throw SocketError(description: reply) }
        return socket
    }

    func stop() throws {
        let parts = self.parts
        try self.group.next().submit {
            parts.value?.server.stop()
        }.wait()
        // What closing started ends with the loop's next turn.
        try self.group.next().submit { parts.value = nil }.wait()
        try self.group.syncShutdownGracefully()
    }
}
