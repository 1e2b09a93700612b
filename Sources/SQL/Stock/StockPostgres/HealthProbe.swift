import Glibc
import Locking
import Platform
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// Tries what clients need of one copy, on a thread of its own: a new login, and a flush of WAL. It only counts its successes,
/// because a hung disk can stop it anywhere. The core loop notices when they stay away.
final class HealthProbe {
    struct Subject: Equatable {
        var run: Int
        /// If it is the primary.
        var term: Int?
    }

    private static let interval = Nanoseconds.seconds(3)

    private let space: PostgresSpace
    /// It stays open, so that a primary without free connections can still be tested.
    private var writer: (run: Int, session: AdminSession)?
    private var flushed: LSN?
    private var succeededAt = Instant.now

    init(_ space: PostgresSpace) { self.space = space }

    func run() {
        while !self.space.isEnded {
            let subject = self.space.shared.quietly { $0.probed }
            self.space.shared.quietly { $0.probe = $0.probe ?? (.now, self.succeededAt) }
            do {
                do { try self.probe(subject) } catch let failure as Failure where failure.isShortage {
                    try self.writeToDisk()
                }
                self.succeed()
            } catch {
                self.writer = nil
                if let subject { self.blame(subject) }
                self.pause(.milliseconds(500))
                continue
            }
            // A new primary needs its lasting session at once: one that begins after a hang may not share it.
            self.space.shared.wait(atMost: Self.interval) { $0.isEnded || $0.probed != subject ? true : nil }
        }
    }

    private func pause(_ length: Nanoseconds) { self.space.shared.wait(atMost: length) { $0.isEnded ? true : nil } }

    private func succeed() {
        self.succeededAt = .now
        self.space.shared.quietly { ($0.probes, $0.probe) = ($0.probes + 1, nil) }
    }

    private func probe(_ subject: Subject?) throws {
        guard let subject else { return try self.writeToDisk() }
        let keepWaiting = self.space.withinWork(AdminSession.timeout) {
            self.space.shared.quietly { $0.probed == subject && !$0.isEnded }
        }
        var login: AdminSession?
        do {
            login = try AdminSession(self.space.directory.connect(), keepWaiting)
        } catch let failure as Failure where failure.isShortage {}

        guard let term = subject.term else {
            if !self.hasAdvanced(to: self.space.shared.quietly { $0.flushed }) { try self.writeToDisk() }
            return
        }
        if self.writer?.run != subject.run { self.writer = login.take().map { (subject.run, $0) } }
        guard let writer = self.writer?.session else { return try self.writeToDisk() }
        if try self.hasFlushed(asking: writer) { return }
        // Behind a backlog, this commit would make every read wait for all of it.
        if self.space.gate(of: term)?.isCatchingUp(to: self.flushed ?? 0) == true { return try self.writeToDisk() }
        // A primary that has been replaced would have to be rewound for this record.
        guard self.space.confirm(term, within(.seconds(1)))() else { return try self.writeToDisk() }
        try self.flush(through: writer, watchingFrom: login, keepWaiting)
    }

    /// On a busy disk the commit may wait long, while others get through.
    private func flush(through writer: AdminSession, watchingFrom login: AdminSession?, _ keepWaiting: KeepWaiting)
        throws
    {
        var lookedAt = Instant.now
        try writer.run("SELECT pg_logical_emit_message(true, \(literal(WALReader.probePrefix)), '')") {
            if let login, .now - lookedAt >= .seconds(1) {
                lookedAt = .now
                if (try? self.hasFlushed(asking: login)) == true { self.succeed() }
            }
            return keepWaiting()
        }
        _ = try self.hasFlushed(asking: writer)
    }

    private func hasFlushed(asking session: AdminSession) throws -> Bool {
        let row = try session.run("SELECT pg_current_wal_flush_lsn()")
        return self.hasAdvanced(to: row.first.flatMap { LSN(postgres: $0) } ?? 0)
    }

    private func hasAdvanced(to lsn: LSN) -> Bool {
        defer { self.flushed = lsn }
        return self.flushed.map { $0 != lsn } ?? false
    }

    /// A full disk has answered too.
    private func writeToDisk() throws {
        guard self.space.directory.has("data") else { return }
        let path = self.space.directory.path + "/probe"
        self.space.shared.quietly { $0.isProbingDisk = true }
        defer { self.space.shared.quietly { $0.isProbingDisk = false } }
        do {
            let descriptor = try Files.open(path, O_WRONLY | O_CREAT)
            defer { close(descriptor) }
            try Files.write(descriptor, [0], at: 0, path: path)
            try Files.sync(descriptor, path: path)
        } catch {
            guard [ENOSPC, EDQUOT].contains(error.code) else { throw error }
        }
    }

    /// A restart helps only if the disk is not the cause.
    private func blame(_ subject: Subject) {
        let began = Instant.now
        guard self.space.shared.quietly({ $0.isHung }), (try? self.writeToDisk()) != nil, .now - began < .seconds(1)
        else { return }
        self.space.shared.quietly { $0.hungRun = subject.run }
        self.space.attention.raise()
    }
}
