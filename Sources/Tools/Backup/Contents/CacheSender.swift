package import Cache
import Client
import Terminal

/// Loads a file into a cache as a client would, and reads it back.
package struct CacheSender {
    /// Gives all parts of the file, each time that it is called.
    package typealias Source = (_ body: (RedisFile.Part) throws -> Void) throws -> Void

    package enum Progress {
        case written(bytes: Int)
        case compared(bytes: Int)
    }

    /// How often the keys that differ are written again. A failover under `primary-backup` can lose acknowledged writes.
    private static let maxRepairs = 3

    private let connection: CacheConnection

    /// - Parameter number: to be selected; nil: the file's databases are.
    package init(addresses: CacheAddresses, number: Int?) {
        self.connection = CacheConnection(addresses: addresses, number: number)
    }

    package func makeRoom(in name: String, replaces: Bool) throws {
        var outcome = "Nothing was imported."
        do {
            // Every shard answers this, so none is emptied while another is down.
            var hasKeys = try self.hasKeys()
            if replaces {
                outcome = "Its keys may be deleted already, and nothing was imported: repeat the command."
                // Sent once: one whose outcome is not known might take away what has come since.
                try self.connection.runOnce(CacheConnection.commands("FLUSHALL", "FUNCTION FLUSH"))
                hasKeys = try self.hasKeys()
            }
            guard !hasKeys else {
                throw CommandFailure(code: 1, message: "\(name) has keys: --replace removes them, or name a new space.")
            }
        } catch let error as ClientError {
            throw CommandFailure(code: 75, message: "\(name): \(error.description). \(outcome)")
        }
    }

    func hasKeys() throws(ClientError) -> Bool {
        let numbers = self.connection.number.map { $0...$0 } ?? 0...15
        let sizes = try self.connection.run(numbers.flatMap { CacheConnection.commands("SELECT \($0)", "DBSIZE") })
        for case .integer(1...) in sizes { return true }
        return false
    }

    func hasFunctions() throws(ClientError) -> Bool {
        try self.connection.run(CacheConnection.commands("FUNCTION LIST")) != [.array([])]
    }

    func configure(_ settings: [String: String]) throws(ClientError) {
        let words = ["CONFIG", "SET"] + settings.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] }
        // CONFIG SET skips what this replica has already, so a read brings it up to date first.
        _ = try self.connection.run(CacheConnection.commands("DBSIZE"))
        _ = try self.connection.run([words.map { Array($0.utf8) }])
    }

    /// Returns only after a comparison has found every key of the file in the cache, or expired, or evicted.
    ///
    /// - Returns: how many keys were evicted.
    /// - Throws: `ClientError`, after which the cache may hold a part of the file.
    package func load(_ source: Source, progress: @escaping (Progress) -> Void = { _ in }) throws -> Int {
        try self.write(source, only: nil, progress)
        var repairs = 0
        while true {
            var comparison = CacheComparison(self.connection)
            try source { part in
                try comparison.compare(part)
                progress(.compared(bytes: comparison.comparedBytes))
            }
            try comparison.flush()
            if comparison.differences.isEmpty { return comparison.evicted }
            guard repairs < Self.maxRepairs else { throw Self.failure(comparison.differences) }
            try self.write(source, only: comparison.differences, progress)
            repairs += 1
        }
    }

    private func write(
        _ source: Source, only differences: Set<CacheComparison.Subject>?, _ progress: @escaping (Progress) -> Void
    ) throws {
        var writer = CacheWriter(self.connection)
        try source { part in
            if let differences, CacheComparison.Subject(part).map(differences.contains) != true { return }
            try writer.write(part, replaces: differences != nil)
            progress(.written(bytes: writer.sentBytes))
        }
        try writer.flush()
    }

    private static func failure(_ differences: Set<CacheComparison.Subject>) -> ClientError {
        var example = "a library of functions"
        if case .key(let key, _)? = differences.first {
            example = String(decoding: key.prefix(100), as: UTF8.self).debugDescription
        }
        return ClientError(
            description: """
                \(differences.count) of the keys still differ from the source after they were written again, such as \
                \(example): another client writes to them, or they do not fit in memory
                """)
    }
}
