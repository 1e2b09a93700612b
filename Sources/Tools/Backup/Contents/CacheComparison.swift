import Cache
import Client
package import Replication

/// Reads back what a cache holds of a file, and finds the parts that differ.
struct CacheComparison {
    /// Names a part of a file.
    enum Subject: Hashable {
        case key([UInt8], database: Int)
        case library(code: [UInt8])

        init?(_ part: RedisFile.Part) {
            switch part {
            case .time, .space, .missingShard: return nil
            case .function(let code): self = .library(code: code)
            case .value(let value): self = .key(value.key, database: value.database)
            }
        }
    }

    private struct Question {
        var probe: RedisProbe
        var subject: Subject
        var expiry: UInt64?
    }

    /// How far a node's clock may be behind the time by which keys expire.
    private static let clockMarginMilliseconds: UInt64 = 2000
    /// An import or a restore fails if more keys than this differ afterwards.
    private static let maxDifferences = 1_000_000
    private static let maxStrings = 40 * CacheConnection.keysPerCommand
    /// PEXPIRETIME's answer for a key that does not exist.
    private static let noSuchKey = RedisReply.integer(-2)

    private let connection: CacheConnection
    private var questions: [Question] = []
    private var questionBytes = 0
    /// Plain strings, which MGET reads.
    private var strings: [(key: [UInt8], value: [UInt8])] = []
    private var database = 0
    /// Asked for when the first key is missing.
    private var policy: String?
    private(set) var differences: Set<Subject> = []
    /// Keys that are absent, and that the cache's policy may evict.
    private(set) var evicted = 0
    private(set) var comparedBytes = 0

    init(_ connection: CacheConnection) { self.connection = connection }

    /// May hold the part back until `flush`.
    mutating func compare(_ part: RedisFile.Part) throws {
        guard let subject = Subject(part) else { return }
        if case .function(let code) = part { try self.add(Question(probe: .library(code), subject: subject)) }
        guard case .value(let value) = part else { return }
        if value.database != self.database { try self.flush() }
        self.database = value.database
        guard let string = value.plainString else {
            return try value.forEachProbe { try self.add(Question(probe: $0, subject: subject, expiry: value.expiry)) }
        }
        self.strings.append((value.key, string))
        self.comparedBytes += value.key.count + string.count
        if self.strings.count == Self.maxStrings { try self.flush() }
    }

    mutating func flush() throws(ClientError) {
        try self.readStrings()
        try self.askQuestions()
        guard self.differences.count <= Self.maxDifferences else {
            throw ClientError(description: "more than \(Self.maxDifferences) keys differ from what was written")
        }
    }

    private mutating func readStrings() throws(ClientError) {
        guard !self.strings.isEmpty else { return }
        let size = CacheConnection.keysPerCommand
        let pages = stride(from: 0, to: self.strings.count, by: size).map { self.strings[$0...].prefix(size) }
        let replies = try self.connection.run(pages.map { [Array("MGET".utf8)] + $0.map(\.key) }, in: self.database)
        for (page, reply) in zip(pages, replies) {
            guard case .array(let values) = reply, values.count == page.count else {
                throw ClientError(description: "the node sent another reply to MGET")
            }
            for (string, found) in zip(page, values) where found != .bulk(string.value) {
                if found == .null, try self.mayEvict(hasExpiry: false) {
                    self.evicted += 1
                } else {
                    self.differences.insert(.key(string.key, database: self.database))
                }
            }
        }
        self.strings = []
    }

    private mutating func askQuestions() throws(ClientError) {
        guard !self.questions.isEmpty else { return }
        let commands = self.questions.map(\.probe.command) + CacheConnection.commands("TIME")
        let replies = try self.connection.replies(to: commands, in: self.database)
        let now = try Self.milliseconds(in: replies[replies.count - 1])
        for (question, reply) in zip(self.questions, replies) where !question.probe.accepts(reply.words) {
            let end = min(question.expiry ?? .max, question.probe.expiry ?? .max)
            if end <= now + Self.clockMarginMilliseconds { continue }
            if reply == Self.noSuchKey, try self.mayEvict(hasExpiry: question.expiry != nil) {
                self.differences.remove(question.subject)
                self.evicted += 1
            } else {
                self.differences.insert(question.subject)
            }
        }
        self.questions = []
        self.questionBytes = 0
    }

    private mutating func add(_ question: Question) throws(ClientError) {
        let bytes = question.probe.bytes
        if !CacheConnection.fitInOneBatch(commands: self.questions.count + 1, bytes: self.questionBytes + bytes) {
            try self.flush()
        }
        self.questions.append(question)
        self.questionBytes += bytes
        self.comparedBytes += bytes
    }

    private mutating func mayEvict(hasExpiry: Bool) throws(ClientError) -> Bool {
        if self.policy == nil {
            let reply = try self.connection.run(CacheConnection.commands("CONFIG GET \(CacheSetting.policy.rawValue)"))
            self.policy = reply[0].words.last.flatMap { $0 }.map { String(decoding: $0, as: UTF8.self) }
        }
        return self.policy.flatMap(EvictionPolicy.init)?.evictsKeys(withExpiry: hasExpiry) == true
    }

    private static func milliseconds(in time: RedisReply) throws(ClientError) -> UInt64 {
        guard case .array(let parts) = time, let seconds = parts.first?.text.flatMap({ UInt32($0) }) else {
            throw ClientError(description: "the node does not tell its time")
        }
        return (UInt64(seconds) + 1) * 1000
    }
}

extension RedisReply {
    /// Its strings and numbers in order. Nil stands for a null or an error.
    fileprivate var words: [[UInt8]?] {
        switch self {
        case .simple(let text): [Array(text.utf8)]
        case .integer(let number): [Array("\(number)".utf8)]
        case .bulk(let bytes): [bytes]
        case .null, .error: [nil]
        case .array(let elements): elements.flatMap(\.words)
        }
    }
}

extension EvictionPolicy {
    package func evictsKeys(withExpiry: Bool) -> Bool {
        withExpiry ? self != .noEviction : [.allKeysLRU, .allKeysLFU, .allKeysRandom].contains(self)
    }
}
