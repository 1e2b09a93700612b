import Locking
import Logging
import PostgresFailover
import PostgresRelay
import Replication

/// A space, as an operator's request meets it. Tests replace it to put a failover between any two steps.
protocol ManagedSpace: Sendable {
    var name: String { get }
    var logger: Logger { get }
    var shared: Locked<PostgresSpace.Shared> { get }
    var now: Instant { get }

    /// Returns whether it came to hold in time.
    @discardableResult
    func wait(atMost length: Nanoseconds, until holds: (PostgresSpace.Shared) -> Bool) -> Bool
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void)
    func propose(_ command: FailoverCommand) -> Bool?

    /// Runs the statements in one session at the primary, and returns the last row.
    @discardableResult
    func ask(_ statements: [String], _ record: FailoverRecord, _ keepWaiting: KeepWaiting) throws -> [String]
    /// Runs it in the space's own database, and returns when enough copies have its effect.
    func commit(_ script: String, _ keepWaiting: KeepWaiting) throws
}

extension ManagedSpace {
    var record: FailoverRecord { self.shared.quietly { $0.record } }
    func isIn(_ term: Int) -> Bool { self.shared.quietly { $0.record.term == term && !$0.isEnded } }

    func within(_ length: Nanoseconds, while isWanted: @escaping KeepWaiting = { true }) -> KeepWaiting {
        let end = self.now + length
        return { self.now < end && isWanted() }
    }
}

extension PostgresSpace: ManagedSpace {
    var now: Instant { .now }

    func wait(atMost length: Nanoseconds, until holds: (Shared) -> Bool) -> Bool {
        self.shared.wait(atMost: length) { holds($0) ? true : nil } ?? false
    }

    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) { self.node.startThread(name, body) }

    func ask(_ statements: [String], _ record: FailoverRecord, _ keepWaiting: KeepWaiting) throws -> [String] {
        let session = try AdminSession(self.connect(.direct, record), keepWaiting)
        return try statements.map { try session.run($0, keepWaiting) }.last ?? []
    }

    func commit(_ script: String, _ keepWaiting: KeepWaiting) throws {
        let record = self.record
        let gate = self.gate(of: record.term)
        try AdminSession(self.connect(.session, record), database: self.name).run(script, keepWaiting)
        try gate?.hold()
    }
}
