import AdminAPI
import Cache
import Formats
import Journal
import NIOCore
import Node
import NodeCore
import Platform
import RedisProxy
import Replication
import Sharding
import Telemetry

/// Connects a `RedisServer` to its node. Everything happens on the core loop.
final class RedisFrontEnd {
    let node: ServiceHost
    let context: ServiceContext
    let server: RedisServer
    let name: String
    let clusterID: String
    let discoveryPorts: [RedisPort]
    lazy var router = ShardRouter(delegate: self)
    /// Of the sharded caches, by the group of each shard.
    var maps: [GroupID: ShardMap] = [:]
    /// Sharded caches whose functions and settings this node is copying.
    var catchingUp: Set<GroupID> = []
    var cacheNames = CacheNames()
    var freshness = FreshnessWatch()
    /// Exports under way, each on a thread of its own.
    var copies: [UInt64: JoinableThread] = [:]
    var lastCopy: UInt64 = 0
    /// Peers that do not answer.
    var silentSince: [NodeID: NIODeadline] = [:]
    /// The nodes' runs, and the terms in which this node has since looked for subscribers that are gone.
    var listenersSeen: (runs: [UInt32: Run], terms: [GroupID: Term]) = ([:], [:])
    /// The last survey for a proxy, and until when other proxies get the same.
    var lastSurvey: (survey: NodeSurvey, until: NIODeadline)?

    init(_ node: ServiceHost, _ context: ServiceContext, service: RedisService, local: LocalSockets?) {
        let (port, maxClients) = (service.ports[0], service.maxClients)
        let configuration = context.configuration
        // All clients' requests and replies may take half as much memory as the state, within bounds.
        var options = RedisServerOptions(
            host: port.host, port: port.port, password: configuration.password, maxClients: maxClients,
            maxMemory: configuration.maxMemory, clientsLimit: min(max(configuration.maxMemory / 2, 64 << 20), 1 << 30))
        options.requestTimeout = .milliseconds(Int64(configuration.requestTimeoutMilliseconds))
        (options.maxRequests, options.maxRequestBytes) = node.maxOutstanding
        options.authenticator = configuration.authenticator
        options.tls = configuration.tls
        options.local = local
        options.monitor = configuration.monitor
        options.provingLoop = context.serverLoop
        self.node = node
        self.context = context
        self.name = port.name
        self.clusterID = "\(context.directory.identity.cluster)"
        self.discoveryPorts = [RedisPort.sentinel, .cluster].filter { service.ports.map(\.name).contains($0.name) }
        self.server = RedisServer(loop: context.loop, options: options, logger: context.logger)
        self.server.setBackend(self)
        self.server.discovery.source = self
        self.server.discovery.sentinel = service.sentinel
        self.server.discovery.role = service.role
        self.server.discovery.coverage.mapAge = service.mapAge
    }

    func cache(of space: GroupID) -> CacheMachine? { self.node.machine(of: space) as? CacheMachine }

    /// In batches, so that no lock is on the path of a command.
    private func publishRequests() {
        for (group, counts) in self.server.answered.takeAll() {
            self.context.configuration.monitor?.add(
                counts, from: RequestSource(.redis, space: self.node.name(of: group)))
        }
    }

    /// Commands count in the statistics only once the node serves: at its start it applies the old log again.
    private func measure(_ space: GroupID) {
        if self.node.hasServed { self.cache(of: space)?.statistics = self.server.statistics }
    }
}

@available(*, unavailable)
extension RedisFrontEnd: Sendable {}

extension RedisFrontEnd: RunningService {
    var servers: [any SpaceServer] { [self] + self.discoveryPorts.map { DiscoveryListener($0, of: self.server) } }
    var clients: (any CoreLoopClients)? { self }

    func handle(_ event: ServiceEvent) {
        switch event {
        case .beganServing:
            self.followShards()
            self.node.spaces.forEach(self.measure)
            self.server.askPostponed()
        case .tick:
            self.server.supervise()
            self.publishRequests()
            if self.discoveryPorts.contains(.cluster) { self.server.discovery.observeLeaders(of: self.maps.keys) }
        case .second:
            self.forgetDepartedSubscribers()
            self.catchUpShards()
            self.confirmTrackedSpaces()
            self.server.superviseProxies()
        case .accountsChanged: self.server.followAccounts()
        case .spacesChanged: self.lastSurvey = nil
        case .spaceOpened(let group):
            self.measure(group)
            // It may be the first state of a space that a client has tracked since the node's start.
            if self.node.hasCopy(of: group) { self.server.trackers.stateReplaced(in: self.space(of: group)) }
        case .spaceDropped(let group):
            self.maps[group] = nil
            self.server.discovery.coverage.forget(group)
            self.server.messages.forget(group)
            self.server.spaceDropped(group)
        case .stateReplaced(let group, let hasSkipped):
            self.measure(group)
            self.server.stateReplaced(in: self.space(of: group), hasSkipped: hasSkipped)
            // The turn's replies have left already, and no invalidation may wait for the next.
            self.server.flush()
        }
    }

    func describe(_ command: [UInt8]) -> [[String]] { [command.withUnsafeBytes { Replay.words(of: $0) }] }

    /// One part after another, so that a space under load is not flooded.
    func replay(_ writes: QuarantinedWrites, completion: @escaping (Result<ReplayOutcome, SpaceRefusal>) -> Void) {
        let replay = Replay(writes.commands, after: writes.after, maxBytes: self.node.maxCommandBytes)
        var count = ReplayOutcome(replayed: 0, left_alone: replay.leftAlone)
        func send(_ position: Int) {
            guard position < replay.parts.count else { return completion(.success(count)) }
            let part = replay.parts[position]
            self.node.gateway.write(writes.isDryRun ? part.trial : part.transaction, to: writes.group) { answer in
                guard case .reply(let bytes) = answer else {
                    let text =
                        "\(count.replayed) writes are replayed, and the space does not answer: replay it again, none is done twice"
                    return completion(.failure(SpaceRefusal(.notInTime, text)))
                }
                if Replay.tookEffect(bytes) {
                    count.replayed += part.commands
                } else {
                    count.left_alone += part.commands
                }
                send(position + 1)
            }
        }
        send(0)
    }
}

extension RedisFrontEnd: SpaceServer {
    func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void
    ) {
        self.server.listen().assumeIsolated().whenComplete(done)
    }

    func stop() { self.server.stop() }
    func outageChanged(_ outage: Outage) {
        self.server.outage = outage
        self.server.outage.spaces.formUnion(outage.spaces.map(self.space(of:)))
    }

    func spacesChanged() {
        self.followShards()
        self.server.followNumbers { group, number in
            // A catalog that is being read anew knows neither.
            self.node.number(of: group) ?? number != number || self.node.space(numbered: number) ?? group != group
        }
    }
}

extension RedisFrontEnd: CoreLoopClients {
    func deliver(_ replies: ArraySlice<Reply>, in bytes: UnsafeRawBufferPointer) {
        self.server.repliesAt = .now()
        defer { self.server.repliesAt = nil }
        for reply in replies {
            let bytes = UnsafeRawBufferPointer(rebasing: bytes[reply.offset..<reply.offset + reply.count])
            if self.leavesToProxy(after: reply, bytes) { continue }
            if let client = ShardRouter.client(behind: reply.client) {
                self.deliver(bytes, ofShard: reply, to: client)
            } else {
                self.answer(reply.client, reply.outcome, bytes)
            }
        }
    }

    func flush() { self.server.flush() }
    func drain() { self.server.endAfterReplies() }
    func drained(within limit: TimeAmount) -> EventLoopFuture<Void> { self.server.ended(within: limit) }

    /// Hands a reply to its client, in words where no state machine gave any.
    func answer(_ client: ClientID, _ outcome: Reply.Outcome, _ bytes: UnsafeRawBufferPointer) {
        let text: StaticString
        switch outcome {
        case .notice(let group):
            guard let notice = Notice(bytes) else { return }
            return self.server.notice(notice, of: client, in: self.space(of: group), shard: group)
        case .answered: return self.server.deliver(bytes, to: client)
        case .admitted: return self.server.leftQueue(client, refusal: nil)
        case .refused(let refusal): return self.server.leftQueue(client, refusal: refusal)
        case .copies(let count):
            var reply = ReplyBuffer()
            reply.integer(Int64(count))
            return reply.bytes.withUnsafeBytes { self.server.deliver($0, to: client) }
        case .notWritten where self.server.outage.isFenced, .notRead where self.server.outage.isFenced:
            text = "-NOQUORUM nothing was written: another site has taken over from this cluster\r\n"
        case .notWritten: text = "-NOQUORUM nothing was written: no leader could be reached in time\r\n"
        case .unknown:
            text = "-UNKNOWN the write may or may not take effect: its outcome did not arrive in time\r\n"
        case .noTime:
            text =
                "-MISCONF cannot record this key's expiry: too many of the space's disks are full, failing or down\r\n"
        case .notRead:
            text = "-NOQUORUM nothing was written: no majority of the nodes answered this read in time\r\n"
        }
        text.withUTF8Buffer { self.server.deliver(UnsafeRawBufferPointer($0), to: client) }
    }
}
