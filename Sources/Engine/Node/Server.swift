import Accounts
import CKintsugi
import Formats
import Journal
import Listening
import Logging
import NIOCore
import NIOPosix
import NodeCore
import Platform
package import Replication
import Synchronization
import Transport

/// One node of a cluster: from its data directory to its ports, and down again.
package final class Server: Sendable {
    private let configuration: ServerConfiguration
    private let stopping = Mutex<StopState>(StopState())

    private struct StopState {
        var isRequested = false
        var action: (@Sendable () -> Void)?
        /// Reaches the space `default` of the node that runs.
        var ask: (@Sendable (Question, @escaping @Sendable (SpaceAnswer) -> Void) -> Void)?
        var pending: [ObjectIdentifier: PendingAnswer] = [:]
    }

    package enum Question: Sendable {
        case read([UInt8])
        case write([UInt8])
    }

    /// Asks the space `default`, from any thread. If the task is cancelled or the node ends, a write that was sent is `unknown`,
    /// and any other request `notDone`.
    package func ask(_ question: Question) async -> SpaceAnswer {
        guard !Task.isCancelled else { return .notDone }
        let ifAbandoned: SpaceAnswer = if case .write = question { .unknown } else { .notDone }
        let pending = PendingAnswer(ifAbandoned: ifAbandoned)
        // Under the lock, so that the core loop cannot shut down in between.
        let isAsked = self.stopping.withLock { state in
            guard let ask = state.ask else { return false }
            state.pending[ObjectIdentifier(pending)] = pending
            ask(question) { pending.give($0) }
            return true
        }
        guard isAsked else { return .notDone }
        defer { self.stopping.withLock { $0.pending[ObjectIdentifier(pending)] = nil } }
        return await pending.wait()
    }

    package init(_ configuration: ServerConfiguration) { self.configuration = configuration }

    /// Begins the graceful stop: leadership is handed over first. May be called from anywhere, more than once.
    package func stop() {
        self.stopping.withLock { state in
            state.isRequested = true
            state.action?()
        }
    }

    /// Runs the node until it is stopped or cannot go on.
    ///
    /// - Parameter ready: called once, when it serves.
    /// - Throws: `ServerError`.
    package func run(ready: @escaping @Sendable (ReadyAddresses) -> Void) async throws {
        let configuration = self.configuration
        let level = Logger.Level(rawValue: configuration.logLevel) ?? .info
        let isJSON = configuration.logFormat == "json"
        var logger =
            configuration.logger ?? Logger(label: "kintsugi") { _ in LineLogHandler(logLevel: level, isJSON: isJSON) }
        logger[metadataKey: "node"] = "\(configuration.node)"
        if let error = Self.unprotectedListener(configuration) { throw error }

        var metadata: Logger.Metadata = [
            "version": "\(configuration.version)", "dir": "\(configuration.directory)",
            "peer": "\(configuration.peerHost):\(configuration.peerPort)",
        ]
        for port in configuration.ports where port.audience == .clientsAndOperators {
            metadata[port.name] = "\(port.host):\(port.port)"
        }
        logger.notice("kintsugi starts", metadata: metadata)

        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        // Made here and not on the core loop, whose threads would share its descriptors; and before the core loop has
        // descriptors of its own: each loop wakes the other through a descriptor that both have to know by one number.
        //
        // No task is resumed by the core loop: all its answers go by this one. Else:
        // 1. The core loop resumes this task. No thread of the pool is idle, so it begins one, which has its descriptors.
        // 2. The task closes the heartbeats' socket, by a number that there means a client's connection, or nothing.
        // 3. The node begins anew, and finds its own port taken.
        let servers = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        // Before anything else is opened, so that the loop has no copy of it.
        if configuration.ownsProcess {
            _ = try? await loop.submit { kintsugi_close_sockets_first() }.hop(to: servers.next()).get()
        }
        let outcome: Result<Void, ServerError>
        do {
            try await self.serveOn(loop: loop, servers: servers.next(), logger: logger, ready: ready)
            outcome = .success(())
        } catch let error as ServerError {
            outcome = .failure(error)
        } catch let error as DirectoryRefused {
            outcome = .failure(ServerError(code: 73, message: error.description))
        } catch {
            outcome = .failure(ServerError(code: 1, message: "The node cannot continue: \(error)."))
        }
        try? await servers.shutdownGracefully()
        try? await group.shutdownGracefully()
        try outcome.get()
    }

    /// Serves from the directory, and again where its disk turns out to be lost: then as another incarnation.
    private func serveOn(
        loop: any EventLoop, servers: any EventLoop, logger: Logger, ready: @escaping @Sendable (ReadyAddresses) -> Void
    ) async throws {
        guard DataDirectory.fence(at: self.configuration.directory) == nil else {
            throw ServerError.fenced(self.configuration.directory)
        }
        var damage = DataDirectory.damagedFiles(at: self.configuration.directory)
        var directory = try Self.open(self.configuration)
        defer { if !self.configuration.ownsProcess { directory.unlock() } }
        try await self.configuration.onOpen?(logger)
        while true {
            defer { damage = [] }
            if let aside = directory.setAside {
                damage = []
                logger.error(
                    "this disk is treated as lost, and its files were set aside; nothing was deleted",
                    metadata: [
                        "aside": "\(directory.path)/\(aside)", "incarnation": "\(directory.identity.incarnation)",
                    ])
            }
            switch try await self.serve(
                directory, damage: damage, loop: loop, servers: servers, logger: logger, ready: ready)
            {
            case .stopped: return withExtendedLifetime(directory) {}
            case .failed(let error): throw error
            case .fenced(let recovery, let host):
                // Without the file, the next start is told again.
                do { try directory.fence(by: recovery, at: host) } catch {
                    logger.error("cannot record the fence", metadata: ["reason": "\(error)"])
                }
                throw ServerError.fenced(directory.path)
            case .anew(let run): directory = try directory.begunAnew(after: run)
            case .continued(let run): directory = try directory.continued(after: run)
            case .restored(let restoration, let run): directory = try directory.restored(by: restoration, after: run)
            }
        }
    }

    private static func open(_ configuration: ServerConfiguration) throws(ServerError) -> DataDirectory {
        SpareRoom.use(in: configuration.directory, segmentBytes: configuration.segmentBytes)
        var unusable: ServerError?
        do {
            return try DataDirectory(
                path: configuration.directory, node: NodeID(configuration.node), seed: configuration.seed
            ) {
                unusable = Self.unusableAddress(configuration)
                if let unusable { throw unusable }
            }
        } catch {
            throw unusable ?? ServerError(code: 73, message: error.description)
        }
    }

    private func serve(
        _ directory: DataDirectory, damage: [Rot], loop: any EventLoop, servers: any EventLoop, logger: Logger,
        ready: @escaping @Sendable (ReadyAddresses) -> Void
    ) async throws -> ServerEnd {
        let configuration = self.configuration
        let identity = directory.identity
        let nodes = directory.present
        let crashes = configuration.ownsProcess ? CrashNotes(in: directory.path) : nil
        crashes?.record(identity.history.last, build: configuration.build, allowsTraps: configuration.allowsTraps)
        let replay = crashes?.beginReplay(of: identity.history.last, build: configuration.build)
        var local = LocalPeer(
            cluster: identity.cluster, member: identity.member,
            history: identity.history, key: nodes.key,
            listenHost: configuration.peerHost, listenPort: configuration.peerPort,
            redisHost: configuration.redisAdvertised.host,
            redisPort: configuration.redisAdvertised.port)
        local.address = configuration.peerAdvertised ?? ""
        local.encryption = configuration.peerEncryption
        local.ports = configuration.announcedPorts
        local.release = configuration.release ?? ""
        local.fenceOrder = directory.fenceOrder
        local.keys.replace(with: nodes.keyRing.accepted)
        let peers = nodes.nodes.filter { $0.node != identity.node }.map {
            PeerAddress(member: $0.member, host: $0.host, port: $0.port)
        }

        // The answers of the journal and of the snapshots come on threads of their own.
        let inbox = Inbox(loop: loop)
        defer { inbox.detach() }
        SnapshotStore.removeUnfinished(in: directory.snapshotsPath)
        let journal: Journal
        var recovered: RecoveredJournal
        do {
            (journal, recovered) = try Journal.open(
                directory: directory.journalPath, identity: identity.journal, segmentBytes: configuration.segmentBytes
            ) { inbox.journal($0) }
        } catch let lost as JournalLost {
            Self.tell(lost.damage, logger)
            return try Self.lost(directory, lost.reason, logger)
        } catch {
            throw ServerError(code: 73, message: "The journal in \(directory.journalPath) cannot be opened: \(error).")
        }
        defer { journal.close() }
        Self.tell(recovered.damage, logger)
        let holes = recovered.groups.reduce(0) { $0 + $1.holes.count }
        if holes > 0 {
            guard nodes.nodes.count > 1 else {
                throw Self.refusal(directory, "\(holes) of its entries are missing")
            }
            logger.error(
                "entries of the journal are missing here: they are fetched from the other nodes",
                metadata: ["entries": "\(holes)"])
        }
        let snapshots = try SnapshotStore(
            directory: directory.snapshotsPath, hashKey: HashKey(identity.cluster)
        ) { inbox.snapshot($0) }
        defer { snapshots.close() }
        let peerRuns = PeerRunsFile.read(directory: directory.path, logger: logger)
        let runs = PeerRunsFile.writer(directory: directory.path) { inbox.peerRuns($0, $1) }
        defer { runs.close() }
        let landmarks = LandmarksFile.writer(directory: directory.path)
        defer { landmarks.close(timeout: .seconds(1)) }
        let gauge = DiskGauge(wantedMargin: configuration.wantedDiskMargin)
        gauge.measureJournal(in: directory.journalPath, segmentBytes: configuration.segmentBytes)
        let context = ServiceContext(
            configuration: configuration, directory: directory, gauge: gauge,
            advertisedHost: Self.advertisedHost(configuration, identity, nodes), loop: loop, serverLoop: servers,
            logger: logger, peerKeys: local.keys, oldestSync: { journal.oldestUnfinishedSync.load(ordering: .relaxed) },
            report: { inbox.contents($0) })
        var services: [(kind: SpaceKind, service: OpenService)] = []
        defer { for (_, service) in services { service.contents?.close() } }
        for service in configuration.services { services.append((service.kind, try service.open(context))) }
        let contents = services.compactMap(\.service.contents).first
        let scrubber = Scrubber(
            directory: directory, interval: .milliseconds(UInt64(configuration.scrubIntervalMilliseconds)),
            contents: contents, doubt: snapshots.doubt, extents: { journal.extents }, found: { inbox.rot($0) })
        defer { scrubber.close() }
        let openIncidents = OpenIncidentsFile.read(directory: directory.path)
        let incidents = OpenIncidentsFile.writer(directory: directory.path) { inbox.openIncidents($0, $1) }
        defer { incidents.close(timeout: .seconds(1)) }
        let heartbeats: Heartbeats
        do {
            heartbeats = try Heartbeats(
                local: local, peers: peers, interval: .milliseconds(UInt64(configuration.heartbeatMilliseconds)),
                oldestSync: { journal.oldestUnfinishedSync.load(ordering: .relaxed) },
                onStall: {
                    logger.warning(
                        "the event loop has been blocked for \(Heartbeats.stall / .seconds(1)) s, and serves no clients: if it runs a state machine of your own, check that for an endless call"
                    )
                })
        } catch {
            throw ServerError(port: "peer", configuration.peerHost, configuration.peerPort, error, note: " (UDP)")
        }
        heartbeats.start()
        defer { heartbeats.stop() }

        let groups = Dictionary(uniqueKeysWithValues: recovered.groups.map { ($0.group, $0) })
        // Without the segment that is only begun.
        let journalBytes = max(0, recovered.segments.count - 1) * configuration.segmentBytes
        recovered.groups = []
        var start = StartParts(
            configuration: configuration, identity: identity, nodes: nodes, local: local, peers: peers,
            journal: journal, snapshots: snapshots, heartbeats: heartbeats, groups: groups, logger: logger,
            runs: runs, peerRuns: peerRuns, scrubber: scrubber, directory: directory, gauge: gauge, inbox: inbox,
            journalBytes: journalBytes, incidents: incidents, openIncidents: openIncidents,
            isJournalDamaged: !recovered.damage.isEmpty, services: services, contents: contents,
            serverLoop: servers, landmarks: landmarks)
        start.savedLandmarks = LandmarksFile.read(directory: directory.path)
        start.liftedFences = directory.liftedFences
        start.recoveredHosts = directory.recoveredHosts
        start.damageAtStart = damage
        start.crashNotes = crashes?.read()
        start.replay = replay
        start.room = gauge.room(around: directory.path)
        for (name, bytes) in snapshots.tails() {
            do { start.keptTails.append(KeptTail(name: name, try Quarantine.decode(bytes))) } catch {
                start.damageAtStart.append(.tail(name: name, reason: "\(error)"))
            }
        }
        do { start.restoration = try directory.restoration() } catch {
            return try Self.lost(directory, "the file \(Restoration.fileName) is corrupt", logger)
        }
        let certificates = configuration.tls.map { tls in
            // Its files are read beside the core.
            let watch = servers.submit { NIOLoopBound(CertificateWatch(tls, logger: logger), eventLoop: servers) }
            return servers.scheduleRepeatedAsyncTask(initialDelay: .zero, delay: CertificateWatch.pause(for: tls)) {
                _ in
                watch.map { $0.value.look(now: time(nil)) }
            }
        }
        defer { certificates?.cancel() }
        let end = loop.makePromise(of: ServerEnd.self)
        let runtime: NIOLoopBound<Runtime>
        do {
            runtime = try await loop.submit { [start] () -> EventLoopFuture<NIOLoopBound<Runtime>> in
                let runtime = Runtime(start, loop: loop)
                runtime.onEnd = { end.succeed($0) }
                inbox.attach(runtime)
                let bound = NIOLoopBound(runtime, eventLoop: loop)
                return runtime.listen().map { bound }
            }.flatMap { $0 }.hop(to: servers).get()
        } catch {
            // It never began: nobody else ends it.
            end.fail(error)
            throw error
        }
        let stop: @Sendable () -> Void = { loop.execute { runtime.value.stop() } }
        let ask: @Sendable (Question, @escaping @Sendable (SpaceAnswer) -> Void) -> Void = { question, answer in
            let answer: @Sendable (SpaceAnswer) -> Void = { reply in servers.execute { answer(reply) } }
            loop.execute {
                switch question {
                case .read(let query): runtime.value.read(query, in: .default) { answer($0) }
                case .write(let command): runtime.value.write(command, to: .default) { answer($0) }
                }
            }
        }
        // Under the lock: whoever hears that the node is ready finds `ask`, and no request comes before the start.
        self.stopping.withLock { state in
            loop.execute {
                runtime.value.onReady = {
                    servers.execute { [addresses = runtime.value.addresses] in ready(addresses) }
                    snapshots.perform {
                        SpareRoom.make(in: configuration.directory, segmentBytes: configuration.segmentBytes)
                    }
                }
                runtime.value.start()
            }
            state.ask = ask
            state.action = stop
            if state.isRequested { stop() }
        }
        let outcome = try await end.futureResult.hop(to: servers).get()
        let unanswered = self.stopping.withLock { state in
            state.ask = nil
            state.action = nil
            return Array(state.pending.values)
        }
        for pending in unanswered { pending.abandon() }
        // Clients read their last replies; who waited for a node that begins anew hears `LOADING`.
        let lingering: TimeAmount = if case .stopped = outcome { .milliseconds(500) } else { .milliseconds(20) }
        try? await loop.flatSubmit { () -> EventLoopFuture<Void> in
            guard let clients = runtime.value.clients else { return loop.makeSucceededVoidFuture() }
            if !runtime.value.hasServed { clients.drain() }
            return clients.drained(within: lingering)
        }.hop(to: servers).get()
        try? await loop.submit {
            runtime.value.close()
            // It refers to the runtime. A server leaves its state to the kernel, because freeing it would delay the exit.
            if !configuration.ownsProcess { runtime.value.onReady = nil }
        }.hop(to: servers).get()
        // A node that exits just before the kernel would kill it for memory counts as killed.
        if case .failed = outcome { return outcome }
        replay?.forgetCommand()
        return outcome
    }

    private static func advertisedHost(
        _ configuration: ServerConfiguration, _ identity: NodeIdentity, _ nodes: ClusterSeed
    ) -> String {
        let moved = configuration.peerAdvertised.flatMap { PeerAddress(member: identity.member, $0) }?.host
        return moved ?? nodes.nodes.first { $0.node == identity.node }?.host ?? configuration.peerHost
    }

    private static func tell(_ damage: [JournalDamage], _ logger: Logger) {
        for damage in damage { logger.error("corruption in the journal", metadata: ["where": "\(damage)"]) }
    }

    /// The journal is damaged so that what was promised on this disk is not known: the node begins anew where others have
    /// what it had.
    private static func lost(
        _ directory: DataDirectory, _ reason: String, _ logger: Logger
    ) throws -> ServerEnd {
        guard directory.present.nodes.count > 1 else { throw Self.refusal(directory, reason) }
        logger.error("the disk counts as lost", metadata: ["reason": "\(reason)"])
        return .anew(after: directory.identity.run)
    }

    private static func refusal(_ directory: DataDirectory, _ reason: String) -> ServerError {
        ServerError(
            code: 73,
            message:
                "The journal in \(directory.journalPath) is corrupt where no snapshot covers it (\(reason); see the lines above, or `kintsugi journal verify \(directory.path)`), and no other node has what was here: nothing was truncated. Restore this directory from a copy."
        )
    }
}

/// How one start of a node ends.
enum ServerEnd: Sendable {
    case stopped
    case failed(ServerError)
    /// A recovery has replaced the cluster. The node records that, and never starts again.
    case fenced(by: Incarnation, at: NodeID)
    /// The disk counts as lost, whoever found out: the directory begins anew, and the node serves again as another
    /// incarnation, its runs numbered on from the latest that is known of it.
    case anew(after: Run)
    /// The same disk begins another run, numbered after one that its predecessor had.
    case continued(after: Run)
    /// The disk went back with a majority of the others, and begins a run that they accept.
    case restored(Restoration, after: Run)
}

/// What a runtime is made of.
struct StartParts: Sendable {
    var configuration: ServerConfiguration
    var identity: NodeIdentity
    /// The cluster's seed, and its nodes of now.
    var nodes: ClusterSeed
    var local: LocalPeer
    var peers: [PeerAddress]
    var journal: Journal
    var snapshots: SnapshotStore
    var heartbeats: Heartbeats
    var groups: [GroupID: RecoveredGroup]
    var logger: Logger
    var runs: LatestWriter
    var peerRuns: PeerRuns
    var scrubber: Scrubber
    var directory: DataDirectory
    var gauge: DiskGauge
    var inbox: Inbox
    /// What the journal holds.
    var journalBytes: Int
    var incidents: LatestWriter
    var openIncidents: OpenIncidents
    var isJournalDamaged: Bool
    var services: [(kind: SpaceKind, service: OpenService)]
    var contents: (any ContentStore)?
    var serverLoop: any EventLoop
    var landmarks: LatestWriter
    var savedLandmarks = LandmarkTable()
    var liftedFences: [String] = []
    var recoveredHosts: Set<NodeID> = []
    var keptTails: [KeptTail] = []
    var damageAtStart: [Rot] = []
    /// Nil if this process leaves none.
    var crashNotes: [CrashNote]?
    var replay: ReplayFile?
    var restoration: Restoration?
    /// Measured before the core loop runs, which must not wait for the disk.
    var room = DiskRoom.unlimited
}
