import Client
import Glibc
import Platform

/// Sends commands to a cache through any node. If that node fails, or cannot serve them now, all of them are sent again, so
/// each must be harmless to repeat.
final class CacheConnection {
    /// The first word of an error that means "nothing was done" or "the outcome is unknown".
    private enum PassingError: String {
        case busy = "BUSY"
        case noQuorum = "NOQUORUM"
        case loading = "LOADING"
        case unknown = "UNKNOWN"
        case masterDown = "MASTERDOWN"
        case clusterDown = "CLUSTERDOWN"
        case noReplicas = "NOREPLICAS"
    }

    /// In which a batch has to be answered.
    private static let timeout: UInt64 = 60_000_000_000
    /// A batch of an import or a restore ends at this many bytes, or at `batchCommands` commands.
    private static let batchBytes = 1 << 20
    private static let batchCommands = 1000
    /// Of MSET and MGET. A command costs a node far more than a further key.
    static let keysPerCommand = 100

    private let addresses: CacheAddresses
    /// To be selected; nil: the file's databases are.
    let number: Int?
    private var client: RedisClient?
    private var next = 0

    init(addresses: CacheAddresses, number: Int?) {
        self.addresses = addresses
        self.number = number
    }

    static func commands(_ lines: String...) -> [[[UInt8]]] {
        lines.map { $0.split(separator: " ").map { Array($0.utf8) } }
    }

    static func fitInOneBatch(commands: Int, bytes: Int) -> Bool {
        commands <= Self.batchCommands && bytes <= Self.batchBytes
    }

    /// - Parameter database: of the file.
    /// - Throws: the first error among the replies, with its code.
    func run(_ commands: [[[UInt8]]], in database: Int = 0) throws(ClientError) -> [RedisReply] {
        let replies = try self.replies(to: commands, in: database)
        for case .error(let text) in replies { throw ClientError(reply: text) }
        return replies
    }

    /// The replies may include errors that a repetition would not cure.
    func replies(to commands: [[[UInt8]]], in database: Int) throws(ClientError) -> [RedisReply] {
        let deadline = monotonicNow() + Self.timeout
        while true {
            do { return try self.attempt(commands, in: database) } catch {
                self.client = nil
                self.next += 1
                guard monotonicNow() < deadline, Impatience.objection == nil else { throw error }
                usleep(100_000)
            }
        }
    }

    /// For commands that must not be repeated.
    func runOnce(_ commands: [[[UInt8]]]) throws(ClientError) {
        for case .error(let text) in try self.connected().pipeline(commands) { throw ClientError(reply: text) }
    }

    private func attempt(_ commands: [[[UInt8]]], in database: Int) throws(ClientError) -> [RedisReply] {
        let client = try self.connected()
        // On its own, so that nothing goes to another database if it is refused.
        if self.number == nil, case .error(let text) = try client.command("SELECT", "\(database)") {
            throw ClientError(reply: text)
        }
        let replies = try client.pipeline(commands)
        for case .error(let text) in replies {
            let error = ClientError(reply: text)
            if error.code.flatMap(PassingError.init) != nil { throw error }
        }
        return replies
    }

    private func connected() throws(ClientError) -> RedisClient {
        if let client { return client }
        var failure = ClientError(description: "no node answers")
        for _ in self.addresses.all {
            let address = self.addresses.all[self.next % self.addresses.all.count].address
            do {
                let client = try self.addresses.connect(to: address, number: self.number ?? 0)
                self.client = client
                return client
            } catch {
                failure = error
                self.next += 1
            }
        }
        throw failure
    }
}

extension ClientError {
    static let outOfMemory = "OOM"

    /// An error reply of Redis's protocol, whose first word is its code.
    init(reply: String) { self.init(description: reply, code: String(reply.prefix { $0 != " " })) }
}
