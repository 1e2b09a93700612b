package import Cache
import Client
import Glibc
import Platform
import Terminal

/// Writes a file's keys through the nodes, many at a time. Where a node goes, or does not take them now, another is asked: each
/// command may be done again.
package struct CacheSender {
    let addresses: CacheAddresses
    /// To be selected; nil: the file's databases are.
    let number: Int?
    private var client: RedisClient?
    private var next = 0
    private var batch: [[[UInt8]]] = []
    private var batchBytes = 0
    private var database = 0
    package private(set) var sentBytes = 0

    private static let batchBytes = 1 << 20
    private static let batchCommands = 1000
    /// In which a batch has to be written.
    private static let patience: UInt64 = 60_000_000_000

    package init(addresses: CacheAddresses, number: Int?) {
        self.addresses = addresses
        self.number = number
    }

    package mutating func makeRoom(in name: String, replaces: Bool) throws {
        var outcome = "Nothing was imported."
        do {
            // Every shard answers this, so none is emptied while another is down.
            var hasKeys = try self.hasKeys()
            if replaces {
                outcome = "Its keys may be deleted already, and nothing was imported: repeat the command."
                // Sent once: one whose outcome is not known might take away what has come since.
                let replies = try self.connected().pipeline(Self.commands("FLUSHALL", "FUNCTION FLUSH"))
                for case .error(let text) in replies { throw ClientError(description: text) }
                hasKeys = try self.hasKeys()
            }
            guard !hasKeys else {
                throw CommandFailure(code: 1, message: "\(name) has keys: --replace removes them, or name a new space.")
            }
        } catch let error as ClientError {
            throw CommandFailure(code: 75, message: "\(name): \(error.description). \(outcome)")
        }
    }

    mutating func hasKeys() throws(ClientError) -> Bool {
        let numbers = self.number.map { $0...$0 } ?? 0...15
        let sizes = try self.replies(to: numbers.flatMap { Self.commands("SELECT \($0)", "DBSIZE") })
        for case .integer(1...) in sizes { return true }
        return false
    }

    mutating func hasFunctions() throws(ClientError) -> Bool {
        try self.replies(to: Self.commands("FUNCTION LIST")) != [.array([])]
    }

    private static func commands(_ lines: String...) -> [[[UInt8]]] {
        lines.map { $0.split(separator: " ").map { Array($0.utf8) } }
    }

    /// May hold the part back until `flush`.
    package mutating func send(_ part: RedisFile.Part) throws {
        switch part {
        case .time, .space: break
        case .function(let code): try self.add(Self.commands("FUNCTION LOAD REPLACE")[0] + [code])
        case .value(let value):
            if value.database != self.database {
                try self.flush()
                self.database = value.database
            }
            try value.forEachCommand { try self.add($0) }
        }
    }

    mutating func configure(_ settings: [String: String]) throws {
        try self.flush()
        let words = ["CONFIG", "SET"] + settings.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] }
        // CONFIG SET skips what this replica has already, so a read brings it up to date first.
        _ = try self.replies(to: Self.commands("DBSIZE"))
        _ = try self.replies(to: [words.map { Array($0.utf8) }])
    }

    private mutating func add(_ words: [[UInt8]]) throws {
        let bytes = words.reduce(0) { $0 + $1.count }
        if self.batchBytes + bytes > Self.batchBytes { try self.flush() }
        self.batch.append(words)
        self.batchBytes += bytes
        self.sentBytes += bytes
        if self.batch.count >= Self.batchCommands { try self.flush() }
    }

    package mutating func flush() throws {
        guard !self.batch.isEmpty else { return }
        defer { (self.batch, self.batchBytes) = ([], 0) }
        do { _ = try self.replies(to: Self.commands("SELECT \(self.number ?? self.database)") + self.batch) } catch {
            throw CommandFailure(code: 1, message: "\(error.description). The space holds a part of the file.")
        }
    }

    /// Asks until all have been carried out.
    private mutating func replies(to commands: [[[UInt8]]]) throws(ClientError) -> [RedisReply] {
        let deadline = monotonicNow() + Self.patience
        var isAgain = false
        while true {
            let replies = self.attempt(commands)
            let errors = replies.compactMap { reply in
                if case .error(let text) = reply, !(isAgain && Self.isDone(text)) { text } else { nil }
            }
            let lasting = errors.first { !Self.mayPass($0) }
            guard let reason = lasting ?? errors.first else { return replies }
            guard lasting == nil, monotonicNow() < deadline else { throw ClientError(description: reason) }
            isAgain = true
            usleep(100_000)
        }
    }

    private mutating func attempt(_ commands: [[[UInt8]]]) -> [RedisReply] {
        do { return try self.connected().pipeline(commands) } catch {
            self.client = nil
            self.next += 1
            return [.error("UNKNOWN \(error.description)")]
        }
    }

    private mutating func connected() throws(ClientError) -> RedisClient {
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

    /// Nothing was written, or nobody knows.
    private static func mayPass(_ error: String) -> Bool {
        ["BUSY ", "NOQUORUM ", "LOADING ", "UNKNOWN "].contains { error.hasPrefix($0) }
    }

    /// What was sent before has taken effect.
    private static func isDone(_ error: String) -> Bool {
        error.hasPrefix("BUSYGROUP") || error.contains("equal or smaller than the target stream top item")
    }
}
