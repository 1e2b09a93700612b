package import Authentication
package import Formats
package import Listening
package import Logging
package import Replication
package import TLS
package import Telemetry

/// Everything `kintsugi serve` was told. The command line checks and fills it; nothing here has a default of its own.
package struct ServerConfiguration: Sendable {
    package var node: UInt32
    /// Data directory.
    package var directory: String
    /// What an empty directory is formatted from; nil where none was given.
    package var seed: ClusterSeed?
    /// Why the node may not found its cluster on an empty directory, and what to do; nil: it may.
    package var foundingRefusal: String?
    /// Under which clients are told to reach this node.
    package var redisAdvertised: (host: String, port: Int)
    package var peerHost: String
    package var peerPort: Int
    /// One for each kind of space that the node serves. Their ports are opened in this order.
    package var services: [any Service]
    package var ports: [ServicePort] { self.services.flatMap(\.ports) }
    /// Of the default user; nil: clients on loopback only.
    package var password: String?
    /// Knows the other users.
    package let authenticator = Authenticator(isLoaded: false)
    /// Nil: clients speak plain text.
    package var tls: ServerTLS?
    /// Bytes of state past which growing writes are refused.
    package var maxMemory: Int
    /// Bytes of state with which the kernel would kill the process: it ends before, and says so.
    package var memoryCeiling: Int
    /// The logs of all spaces together may take a quarter of `maxMemory`, between 64 MiB and 1 GiB. If `maxMemory` is
    /// below 86 MiB they may take three quarters of it, and at least 32 MiB, because a log has to hold what is written
    /// during a snapshot. Without a limit, failing snapshots would exhaust the memory of all replicas together.
    ///
    /// Writers are slowed from 62.5% of the limit. From 87.5% they wait, and get `BUSY` after `request-timeout`. The
    /// logs can take up to twice the limit after a start, or if several spaces cannot take snapshots. See `LogLimit`
    /// and decision 0016.
    package var maxLogBytes: Int
    package var requestTimeoutMilliseconds: Int
    package var segmentBytes: Int
    package var checkpointBytes: Int
    package var checkpointSeconds: Int
    package var heartbeatMilliseconds: Int
    package var sickAfterMilliseconds: Int
    /// HOST:PORT, where the others are to reach this node from now on; nil: where they know it to be.
    package var peerAdvertised: String?
    /// What clients call the whole cluster. Join files hand both on, as `ClusterSeed` has them.
    package var floatingAddress: String?
    package var tlsNames: String?
    /// Nil without a floating address.
    package var addressClients: SharedClientRegister?
    package var peerEncryption = PeerEncryption.auto
    /// Where others may be, beside where they were: each HOST:PORT.
    package var peersElsewhere: [UInt32: String] = [:]
    /// After which a spare takes a lost node's place; 0: never.
    package var replaceAfterMilliseconds: Int
    package var zone = Zone.unnamed
    /// For how long nodes must be well before leaders or copies move to them.
    package var balanceAfterMilliseconds = 30_000
    /// The least time for which a silent node is waited for.
    package var failoverAfterMilliseconds = 0
    /// Bytes a second between two nodes.
    package var maxRebuildRate: Int?
    /// Within which everything at rest is read once; 0: only on demand.
    package var scrubIntervalMilliseconds: Int
    /// trace, debug, info, notice, warning, error, critical.
    package var logLevel: String
    /// text or json.
    package var logFormat: String
    /// Replaces the log on standard error, with its level and format.
    package var logger: Logger?
    /// The process exists for this node, so the core loop may take a table of descriptors of its own, which makes its sockets close
    /// sooner when the process is killed. That table would keep open whatever another program has open at the node's start.
    /// Only such a node handles fatal signals.
    package var ownsProcess = true
    /// For tests and drills: a request with one of the words of `kintsugi_record_crashes` crashes the node.
    package var allowsTraps = false
    /// Where the node publishes its state and counts requests; nil if nothing reads them.
    package var monitor: NodeMonitor?
    /// Called once, when the node has locked its directory and before it reads its data. Sockets that are opened earlier
    /// would stay open in the core loop's table of descriptors.
    package var onOpen: (@Sendable (Logger) async throws -> Void)?
    /// Of the program, for the log.
    package var version: String
    /// Such as 0.8.0, for the other nodes; nil in a program that embeds the node.
    package var release: String?

    /// Tells programs apart, of which one may crash on a command and the other not.
    var build: String { self.version + (self.allowsTraps ? " with traps" : "") }

    /// What the log and its checkpoints can take of the disk. See `DiskRoom`.
    package var wantedDiskMargin: Int { 4 * self.segmentBytes + min(self.maxMemory, .max / 2) }

    package init(
        node: UInt32, directory: String, seed: ClusterSeed?,
        redisAdvertised: (host: String, port: Int), peerHost: String, peerPort: Int,
        services: [any Service], password: String?, maxMemory: Int, memoryCeiling: Int,
        requestTimeoutMilliseconds: Int, segmentBytes: Int, checkpointBytes: Int, checkpointSeconds: Int,
        heartbeatMilliseconds: Int, sickAfterMilliseconds: Int, replaceAfterMilliseconds: Int = 0,
        scrubIntervalMilliseconds: Int, logLevel: String, logFormat: String, version: String
    ) {
        self.node = node
        self.directory = directory
        self.seed = seed
        self.redisAdvertised = redisAdvertised
        self.peerHost = peerHost
        self.peerPort = peerPort
        self.services = services
        self.password = password
        self.maxMemory = maxMemory
        let leastLog = min(max(maxMemory / 4 * 3, 32 << 20), 64 << 20)
        self.maxLogBytes = min(max(maxMemory / 4, leastLog), 1 << 30)
        self.memoryCeiling = memoryCeiling
        self.requestTimeoutMilliseconds = requestTimeoutMilliseconds
        self.segmentBytes = segmentBytes
        self.checkpointBytes = checkpointBytes
        self.checkpointSeconds = checkpointSeconds
        self.heartbeatMilliseconds = heartbeatMilliseconds
        self.sickAfterMilliseconds = sickAfterMilliseconds
        self.replaceAfterMilliseconds = replaceAfterMilliseconds
        self.scrubIntervalMilliseconds = scrubIntervalMilliseconds
        self.logLevel = logLevel
        self.logFormat = logFormat
        self.version = version
    }
}

/// Why a server did not start or had to end.
package struct ServerError: Error, Sendable {
    /// Exit code: 1 failed; 69 a port is taken; 73 data directory refused; 78 bad configuration.
    package var code: Int32
    /// One sentence that says what to do.
    package var message: String

    package init(code: Int32, message: String) {
        self.code = code
        self.message = message
    }
}

/// Where a server listens, once it serves.
package struct ReadyAddresses: Sendable {
    package var node: UInt32
    package var peerHost: String
    package var peerPort: Int
    package var ports: [ServicePort]
    /// Records an incident for a file that the caller keeps in the data directory, and had to write again.
    package var noteRewritten: @Sendable (String) -> Void
}
