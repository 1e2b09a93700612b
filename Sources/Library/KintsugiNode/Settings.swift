import Formats
import Journal
public import Logging
import Node
import Replication

extension KintsugiNode {
    public struct Settings: Sendable {
        /// This node's, as the seed has it.
        public var number: Int
        /// For this node's data; created if it does not exist.
        public var directory: String
        /// Needed while the directory is empty, which includes a replaced disk.
        public var seed: Seed?
        /// Where the node listens for its peers, over TCP and UDP. By default its address in the seed.
        public var listenAddress: Address?
        /// How long a request waits for a majority: 100 ms to 10 minutes.
        public var requestTimeout = Duration.seconds(5)
        /// 5 ms to 1 s.
        public var heartbeatInterval = Duration.milliseconds(25)
        /// After how long without progress a node that still answers counts as unhealthy: 500 ms to 10 minutes.
        public var stallTimeout = Duration.seconds(4)
        /// A checkpoint is taken after this many bytes of log (1 MiB to 1 TiB), or after ``checkpointInterval``.
        public var checkpointBytes = 64 << 20
        /// 1 s to a day, in whole seconds.
        public var checkpointInterval = Duration.seconds(60)
        /// Bytes of state, as `StateMachine.usedMemory` reports them, beyond which writes that may grow it are refused: at least
        /// 16 MiB. Nil means no limit.
        public var maxMemory: Int?
        /// Called on the node's own threads, so its handler must not block. By default warnings go to standard error.
        public var logger: Logger?

        public init(number: Int, directory: String, seed: Seed? = nil) {
            self.number = number
            self.directory = directory
            self.seed = seed
        }

        func configuration(serving service: OwnService) throws(RunError) -> ServerConfiguration {
            let known = self.seed?.contents ?? DataDirectory.seed(path: self.directory)?.seed
            guard let known else {
                throw RunError(description: "\(self.directory) holds no node yet, so the first start needs a seed.")
            }
            guard let own = known.nodes.first(where: { Int($0.node.rawValue) == self.number }) else {
                throw RunError(description: "The seed has no node \(self.number).")
            }
            let address = self.listenAddress ?? Address(host: own.host, port: own.port)
            let unlimited = Int.max / 2
            var configuration = ServerConfiguration(
                node: own.node.rawValue, directory: self.directory, seed: self.seed?.contents,
                redisAdvertised: ("127.0.0.1", 0), peerHost: address.host,
                peerPort: try Self.checked("listenAddress.port", address.port, 1...65535), services: [service],
                password: nil,
                maxMemory: try Self.checked(
                    "maxMemory", min(self.maxMemory ?? .max, unlimited), (16 << 20)...unlimited),
                memoryCeiling: unlimited,
                requestTimeoutMilliseconds: try Self.milliseconds("requestTimeout", self.requestTimeout, 100...600_000),
                segmentBytes: 16 << 20,
                checkpointBytes: try Self.checked("checkpointBytes", self.checkpointBytes, (1 << 20)...(1 << 40)),
                checkpointSeconds: try Self.milliseconds(
                    "checkpointInterval", self.checkpointInterval, 1000...86_400_000)
                    / 1000,
                heartbeatMilliseconds: try Self.milliseconds("heartbeatInterval", self.heartbeatInterval, 5...1000),
                sickAfterMilliseconds: try Self.milliseconds("stallTimeout", self.stallTimeout, 500...600_000),
                scrubIntervalMilliseconds: 7 * 86_400_000, logLevel: "warning", logFormat: "text", version: "library")
            configuration.logger = self.logger
            configuration.ownsProcess = false
            return configuration
        }

        private static func checked(_ name: String, _ value: Int, _ range: ClosedRange<Int>) throws(RunError) -> Int {
            guard range.contains(value) else {
                throw RunError(
                    description: "\(name) is \(value), and must be from \(range.lowerBound) to \(range.upperBound).")
            }
            return value
        }

        private static func milliseconds(_ name: String, _ value: Duration, _ range: ClosedRange<Int>) throws(RunError)
            -> Int
        {
            guard value >= .milliseconds(range.lowerBound), value <= .milliseconds(range.upperBound) else {
                throw RunError(
                    description: "\(name) is \(value), and must be from \(range.lowerBound) to \(range.upperBound) ms.")
            }
            return Int(value.components.seconds * 1000 + value.components.attoseconds / 1_000_000_000_000_000)
        }
    }
}
