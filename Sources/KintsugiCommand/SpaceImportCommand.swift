import AdminAPI
import ArgumentParser
import Cache
import Client
import Glibc
import Journal
import Platform
import Terminal

extension SpaceCommand {
    struct Import: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Restore a cache from a file, into a new or empty space.",
            discussion: """
                Takes what `kintsugi space export` writes, and what Redis (2.6 to 7.2) and Valkey (7 and 8) save: dump.rdb. The file \
                is validated before anything is written. Keys that have expired since are \
                not restored.
                  kintsugi space import sessions sessions.backup --dir /tmp/k
                  kintsugi space import sessions sessions.backup --replace --dir /tmp/k
                Stop other writers first. An interrupted import leaves partial data: repeat it with --replace.
                """)

        @Argument(help: "The space.") var name: String
        @Argument(help: "The file.") var file: String
        @Flag(help: "Delete the space's keys first.") var replace = false
        @OptionGroup var target: Target

        /// Of a command that a node takes, with its head.
        private static let maxCommandBytes = 14 << 20 - 64

        func run() throws {
            let file = try CacheFile(self.file)
            let contents = try file.contents { try Self.check($0) }
            let space = try SpaceCommand.space(making: self.name, self.target)
            try SpaceCommand.mustBeCache(space)
            // The space `default` has 16 databases, any other one.
            let number = space.number == 0 ? nil : space.number
            if let highest = contents.databases.max(), highest > (number == nil ? 15 : 0) {
                throw CommandFailure(
                    code: 1,
                    message:
                        "\(self.file) has keys in database \(highest). Only the space 'default' has several: 0 to 15.")
            }
            var sender = CacheSender(addresses: try CacheAddresses(self.target), number: number)
            try sender.makeRoom(in: self.name, replaces: self.replace)
            try sender.send(file)
            SpaceCommand.report(self.name, self.file, contents, self.target) { "imported \($0), as of \($1)" }
        }

        /// Whether a node takes it.
        private static func check(_ value: RedisFile.Value) throws {
            guard value.isLarge else { return }
            try value.forEachCommand { words in
                guard words.reduce(0, { $0 + $1.count + 8 }) <= Self.maxCommandBytes else {
                    let name = String(decoding: value.key.prefix(100), as: UTF8.self)
                    throw RedisFile.Malformed(description: "'\(name)' has an element of more than 14 MiB")
                }
            }
        }
    }
}

/// Writes a file's keys through the nodes, many at a time. Where a node goes, or does not take them now, another is asked: each
/// command may be done again.
struct CacheSender {
    let addresses: CacheAddresses
    /// To be selected; nil: the file's databases are.
    let number: Int?
    private var client: RedisClient?
    private var next = 0
    private var batch: [[[UInt8]]] = []
    private var batchBytes = 0
    private var database = 0

    private static let batchBytes = 1 << 20
    private static let batchCommands = 1000
    /// In which a batch has to be written.
    private static let patience: UInt64 = 60_000_000_000

    init(addresses: CacheAddresses, number: Int?) {
        self.addresses = addresses
        self.number = number
    }

    mutating func makeRoom(in name: String, replaces: Bool) throws {
        do {
            if replaces {
                // Sent once: one whose outcome is not known might take away what has come since.
                let replies = try self.connected().pipeline(Self.commands("FLUSHALL", "FUNCTION FLUSH"))
                for case .error(let text) in replies { throw ClientError(description: text) }
            }
            let numbers = self.number.map { $0...$0 } ?? 0...15
            let sizes = try self.replies(to: numbers.flatMap { Self.commands("SELECT \($0)", "DBSIZE") })
            for case .integer(1...) in sizes {
                throw CommandFailure(code: 1, message: "\(name) has keys: --replace removes them, or name a new space.")
            }
        } catch let error as ClientError {
            throw CommandFailure(code: 75, message: "\(name): \(error.description). Nothing was imported.")
        }
    }

    private static func commands(_ lines: String...) -> [[[UInt8]]] {
        lines.map { $0.split(separator: " ").map { Array($0.utf8) } }
    }

    mutating func send(_ file: CacheFile) throws {
        var progress = Progress("imported")
        defer { progress.end() }
        var bytes = 0
        try file.forEach { part in
            switch part {
            case .time: break
            case .function(let code):
                try self.add([Array("FUNCTION".utf8), Array("LOAD".utf8), Array("REPLACE".utf8), code])
            case .value(let value):
                if value.database != self.database {
                    try self.flush()
                    self.database = value.database
                }
                try value.forEachCommand { words in
                    try self.add(words)
                    bytes += words.reduce(0) { $0 + $1.count }
                    progress.show(bytes)
                }
            }
        }
        try self.flush()
    }

    private mutating func add(_ words: [[UInt8]]) throws {
        let bytes = words.reduce(0) { $0 + $1.count }
        if self.batchBytes + bytes > Self.batchBytes { try self.flush() }
        self.batch.append(words)
        self.batchBytes += bytes
        if self.batch.count >= Self.batchCommands { try self.flush() }
    }

    private mutating func flush() throws {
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
