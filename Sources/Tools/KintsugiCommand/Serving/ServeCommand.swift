import AdminAPI
import ArgumentParser
import ByteText
import CKintsugi
import Catalog
import Client
import Console
import Dispatch
import Formats
import Glibc
import Journal
import Listening
import LocalCluster
import Node
import Platform
import PointInTime
import PostgresServer
import RedisServer
import Replication
import S3Server
import StockPostgres
import TLS
import Telemetry
import Terminal

struct ServeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve",
        abstract: "Run one node.",
        discussion: """
            A directory is formatted from the cluster's seed at the first start, and remembers its settings:
              kintsugi serve --dir /var/lib/kintsugi --node 1 --seed cluster.seed
              kintsugi serve --dir /var/lib/kintsugi

            Prints `ready node=1 redis=H:P peer=H:P` when it serves. SIGTERM transfers leadership and stops it. Every \
            setting may also be set in the environment (KINTSUGI_REDIS_LISTEN) or in the file that --config names \
            (redis.listen); `kintsugi config show` prints the effective values.
            """)

    @OptionGroup var flags: SettingFlags
    /// For the temporary node of a restore: its clock starts here, in nanoseconds since 1970.
    @Option(help: .private) var asOf: UInt64?
    /// For tests and drills. It is no setting, so that no file, variable or earlier start can turn it on.
    @Flag(help: .private) var allowTraps = false

    /// A temporary node reads most pages once, and often shares its machine with a node that serves.
    private static let temporaryPageCacheBytes = 32 << 20

    func run() async throws {
        Self.raiseDescriptorLimit()
        if let asOf {
            setNodeClock(to: WallTime(nanoseconds: asOf))
            exitWithParent()
        }
        var settings = try self.flags.settings()
        // A temporary node has the old cluster's authority, and only this program's clients on loopback.
        if self.asOf != nil { settings.fill(from: [.tls: "off"], source: "the restore") }
        var configuration = try Self.configuration(from: settings, isTemporary: self.asOf != nil)
        configuration.allowsTraps = self.allowTraps
        if configuration.tls?.issuer != nil { settings.fill(from: [.tls: "required"], source: "the seed") }
        configuration.monitor?.host.memory_bytes = MemoryLimit.ofProcess
        configuration.onOpen = { [settings, configuration] logger in
            try await configuration.onOpen?(logger)
            KeptSettings.begin(with: settings, in: configuration.directory)
            RunRecord.keep(settings, of: configuration)
        }
        let record = Self.serviceRecord(configuration, settings)
        if let record, record.exists { configuration.foundingRefusal = Self.foundingRefusal(configuration, record) }
        try Self.enter(configuration.directory)
        // The log comes and goes in such blocks. Else the allocator keeps what one stretch of it took, and a state that is as large
        // as that would take twice its size. Each costs some microseconds more: not worth it where there is plenty.
        if configuration.maxMemory <= 256 << 20 { kintsugi_return_blocks(64 << 10) }
        let server = Server(configuration)
        let sources = [SIGTERM, SIGINT, SIGHUP].compactMap { number -> (any DispatchSourceSignal)? in
            // With `nohup` a node outlives its terminal.
            let isIgnored = signal(number, SIG_IGN).map { unsafeBitCast($0, to: Int.self) } == 1
            if number == SIGHUP, isIgnored { return nil }
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler {
                ServiceManager.stopping()
                server.stop()
            }
            source.resume()
            return source
        }
        defer { for source in sources { source.cancel() } }
        ServiceManager.starting()
        do {
            try await server.run { [settings] ready in
                if let directory = settings.text(.dir) {
                    KeptSettings.keep(settings, in: directory, onRepair: ready.noteRewritten)
                }
                do { try record?.write() } catch {
                    note(
                        """
                        Warning: cannot record beside the seed that this node has served (\(error)). If all nodes start \
                        without their data, they found an empty cluster. Make that file writable, as `kintsugi setup` does.
                        """)
                }
                print(Self.readyLine(ready))
                fflush(nil)
                ServiceManager.serving()
            }
        } catch let error as ServerError {
            throw CommandFailure(code: error.code, message: error.message)
        }
    }

    /// Root becomes the directory's owner, unless the node in it has always been root's.
    private static func enter(_ directory: String) throws {
        guard !HostRecovery.isInterrupted(in: directory) else {
            throw CommandFailure(
                code: 73, message: "A recovery of \(directory) was interrupted: run `kintsugi recover` again.")
        }
        if let owner = Owner(of: directory + "/node.identity.a", directory + "/"), owner.reaches(directory) {
            try owner.become()
        }
    }

    /// A record within the data directory would be missing whenever the data is.
    private static func serviceRecord(_ configuration: ServerConfiguration, _ settings: Settings) -> ServiceRecord? {
        guard let seed = configuration.seed, let path = settings.text(.seed),
            let record = ServiceRecord(of: configuration.node, in: seed, at: path)
        else { return nil }
        return record.isIn(configuration.directory) ? nil : record
    }

    private static func foundingRefusal(_ configuration: ServerConfiguration, _ record: ServiceRecord) -> String {
        """
        the data directory \(configuration.directory) is empty, but this node has served before: it waits to rejoin its \
        cluster, and founds none. If the volume is not mounted, stop the node and mount it. To found an empty cluster on \
        purpose, stop all nodes, and on each empty or delete its file like \(record.path)
        """
    }

    private static func readyLine(_ ready: ReadyAddresses) -> String {
        var addresses = ready.ports.map { "\($0.name)=\($0.host):\($0.port)" }
        addresses.insert("peer=\(ready.peerHost):\(ready.peerPort)", at: 1)
        return "ready node=\(ready.node) \(addresses.joined(separator: " "))"
    }

    /// Each client is a descriptor. Where they are short nothing else can be opened either.
    private static func raiseDescriptorLimit() {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return }
        limit.rlim_cur = limit.rlim_max
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }

    /// Clients leave descriptors for peers and files: else those that sit idle at one node keep another from coming back.
    private static func clients(_ wanted: Int) -> Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return wanted }
        let most = Int(clamping: limit.rlim_cur)
        let clients = max(16, most - max(96, most / 4))
        if clients < wanted {
            note(
                "This process may open \(most) files: it takes \(clients) clients, not \(wanted). See `ulimit -n`, LimitNOFILE."
            )
        }
        return min(clients, wanted)
    }

    static func configuration(from settings: Settings, isTemporary: Bool = false) throws(CommandFailure)
        -> ServerConfiguration
    {
        guard settings[.node] != nil else { throw .usage("Specify the node's number: --node N.") }
        guard let directory = settings.text(.dir) else { throw .usage("Specify the data directory: --dir DIR.") }
        let node = UInt32(settings.number(.node))
        var seed = try settings.text(.seed).map(ClusterSeed.read)
        // It is for `kintsugi setup`, and stays out of the data directory.
        seed?.password = nil
        var password: String?
        if let path = settings.text(.passwordFile) {
            guard let text = LocalCluster.read(path) else {
                throw .configuration("The password file \(path) cannot be read: \(String(cString: strerror(errno))).")
            }
            password = Access.password(inFile: text)
            guard password?.isEmpty == false else { throw .configuration("The password file \(path) is empty.") }
        }
        // A formatted directory keeps the seed: its addresses count where none is given now.
        let founding = DataDirectory.seed(path: directory)?.seed ?? seed
        let kept = founding.map { DataDirectory.present($0, given: seed, path: directory) }?
            .nodes.first { $0.node.rawValue == node }
        let moved = settings.text(.peerAdvertise)
        guard let redis = HostPort(settings.text(.redisListen) ?? Self.defaultRedisAddress(ofNode: Int(node))) else {
            throw .usage("Node \(node) has no default port: set one with --redis-listen HOST:PORT.")
        }
        let listed = kept.map { "\($0.host):\($0.port)" }
        guard let peer = HostPort(settings.text(.peerListen) ?? moved ?? listed ?? "127.0.0.1:\(7100 + Int(node))")
        else {
            throw .usage("Node \(node) has no default port: set one with --peer-listen HOST:PORT.")
        }
        // By Redis's: who can be reached by its clients has a password, which holds here too; and a second cluster on this
        // machine has ports of its own.
        func listener(_ setting: Setting, _ distance: Int) -> (host: String, port: Int) {
            let port =
                redis.port == 0 ? 0 : redis.port + distance < 1 << 16 ? redis.port + distance : redis.port - distance
            let address = settings.text(setting).flatMap(HostPort.init) ?? HostPort("[\(redis.host)]:\(port)")!
            return (address.host, address.port)
        }
        let given = settings.text(.redisAdvertise).flatMap(HostPort.init)
        let hosts = AnnouncedHosts(
            redisListen: redis.host, advertised: given?.host, peer: moved.flatMap(HostPort.init)?.host ?? kept?.host)
        let advertised = (host: hosts.host(forListener: redis.host), port: given?.port ?? redis.port)
        // A temporary node must not evict what it is to give back, so its limit is out of reach.
        let maxMemory = isTemporary ? 2 * MemoryLimit.ofProcess : settings.bytes(.maxMemory) ?? Self.halfOfMemory()
        let postgresPrograms = settings.text(.postgresBin).map(KeptSettings.anchored)
        let pageCacheBytes = isTemporary ? Self.temporaryPageCacheBytes : nil
        let archive = OwnArchive()
        let stock = StockPostgresService(
            programs: postgresPrograms,
            address: settings.text(.postgresPeerListen).flatMap(HostPort.init).map { ($0.host, $0.port) },
            runsJobs: !isTemporary, archive: archive)
        let services: [any Service] = [
            RedisService(address: (redis.host, redis.port), maxClients: Self.clients(settings.number(.maxClients)))
                .withDiscovery(settings, hosts: hosts),
            PostgresService(
                address: listener(.postgresListen, 200), router: stock.router, pageCacheBytes: pageCacheBytes),
            stock,
            FilesService(
                s3: listener(.s3Listen, 300),
                // Always the same port, for whoever has a firewall to open.
                chunks: settings.text(.filesListen).flatMap(HostPort.init).map { ($0.host, $0.port) }
                    ?? (peer.host, LocalNode.contentsPort(beside: peer.port)),
                domain: settings.text(.s3Domain),
                memory: settings.bytes(.filesMemory), hasEncryptedVolume: settings.text(.encryptedVolume) == "on"),
        ]
        var configuration = ServerConfiguration(
            node: node, directory: directory, seed: seed, redisAdvertised: advertised,
            peerHost: peer.host, peerPort: peer.port, services: services, password: password, maxMemory: maxMemory,
            memoryCeiling: Self.memoryCeiling(maxMemory),
            requestTimeoutMilliseconds: settings.milliseconds(.requestTimeout),
            segmentBytes: settings.bytes(.segmentBytes)!, checkpointBytes: settings.bytes(.checkpointBytes)!,
            checkpointSeconds: settings.number(.checkpointSeconds),
            heartbeatMilliseconds: settings.milliseconds(.heartbeat),
            sickAfterMilliseconds: settings.milliseconds(.sickAfter),
            replaceAfterMilliseconds: settings.milliseconds(.replaceAfter),
            scrubIntervalMilliseconds: settings.milliseconds(.scrubInterval), logLevel: settings.text(.logLevel)!,
            logFormat: settings.text(.logFormat)!,
            version: KintsugiCommand.configuration.version)
        configuration.release = BuildIdentity.release
        configuration.peerEncryption = PeerEncryption(rawValue: settings.text(.peerEncryption)!)!
        configuration.peerAdvertised = moved
        configuration.zone = settings.text(.zone).flatMap { Zone($0) } ?? .unnamed
        configuration.balanceAfterMilliseconds = settings.milliseconds(.balanceAfter)
        configuration.failoverAfterMilliseconds = settings.milliseconds(.failoverAfter)
        configuration.maxRebuildRate = settings.bytes(.rebuildRate)
        configuration.floatingAddress =
            (settings.text(.floatingAddress) ?? founding?.floatingAddress).flatMap(FloatingAddress.init)?.text
        configuration.tlsNames =
            (settings.text(.tlsNames) ?? founding?.tlsNames).flatMap(Setting.hosts)?.joined(separator: ",")
        try configuration.addTLS(settings, founding: founding)
        try configuration.addConsole(
            at: listener(.consoleListen, ConsoleOptions.portOffset), isRequired: settings.text(.consoleListen) != nil)
        configuration.addBackupScheduler(redis: redis, archive: archive, postgresPrograms: postgresPrograms)
        configuration.addClientWatch()
        configuration.peersElsewhere = settings.text(.peerFind).flatMap(Setting.nodes) ?? [:]
        return configuration
    }

    static func defaultRedisAddress(ofNode node: Int) -> String { "127.0.0.1:\(7000 + node)" }

    /// Half of what the process may have.
    static func halfOfMemory() -> Int { MemoryLimit.ofProcess / 2 }

    /// Bytes of state with which the process would be killed, or near it. Who gives it more than that by `max-memory` has
    /// swap, or knows better.
    private static func memoryCeiling(_ maxMemory: Int) -> Int { max(MemoryLimit.ofProcess / 8 * 7, maxMemory / 8 * 9) }
}
