import Archiving
import Locking
import Platform
import PostgresFailover
import PostgresRelay
import Replication
import Synchronization

/// Gives the archive a primary's WAL: whole records that are verified, and that no failover can take back.
///
/// It holds no WAL back, so an archive that falls behind cannot fill the disk. It gets a gap instead.
final class WALFeed: @unchecked Sendable {
    // @unchecked: only the thread that has set `isBusy` uses `session`.

    private static let patienceForQuorum = Nanoseconds.milliseconds(300)
    /// A longer record leaves a gap.
    private static let maxRecordBytes = 256 << 20
    /// Events can name this many tables of a space. Events of the others are not listed.
    static let maxTables = 10_000

    private let isBusy = Atomic(false)
    private var session: (term: Int, sql: AdminSession)?

    /// Nil if this node is not the primary, or cannot tell now.
    func answer(_ question: StreamQuestion, of space: PostgresSpace) -> StreamAnswer? {
        self.withSession(at: space) { gate, sql in
            guard let after = question.after else {
                let end = try Self.end(in: sql, term: gate.term)
                return .stretch(Stretch(of: question.stream, at: end, until: WallTime(nanoseconds: 0)))
            }
            return try self.stretch(of: question.stream, after: after, space, gate, sql)
        }
    }

    /// The same for how far the WAL is flushed.
    func flushedEnd(of space: PostgresSpace) -> StreamEnd? {
        self.withSession(at: space) { gate, sql in
            let flushed = try Self.position("flush", in: sql)
            return StreamEnd(of: StreamID(space.group, isWAL: true), index: flushed, term: Term(gate.term))
        }
    }

    private func withSession<Answer>(at space: PostgresSpace, _ body: (CommitGate, AdminSession) throws -> Answer)
        -> Answer?
    {
        guard let gate = space.shared.value.gate, !self.isBusy.exchange(true, ordering: .acquiring) else { return nil }
        defer { self.isBusy.store(false, ordering: .releasing) }
        do {
            let sql =
                try self.session.flatMap { $0.term == gate.term ? $0.sql : nil }
                ?? AdminSession(space.directory.connect())
            self.session = (gate.term, sql)
            let answer = try body(gate, sql)
            // The files may have been another term's meanwhile.
            return gate.isOpen ? answer : nil
        } catch {
            self.session = nil
            return nil
        }
    }

    /// Of the last record, which may not be flushed yet.
    static func end(in sql: AdminSession, term: Int) throws -> StreamPosition {
        let end = WALReader.end(before: try Self.position("insert", in: sql), segmentBytes: CopyDirectory.segmentBytes)
        return StreamPosition(WALPosition(timeline: term, lsn: end))
    }

    static func position(_ kind: String, in sql: AdminSession) throws -> LSN {
        guard let lsn = try sql.run("SELECT pg_current_wal_\(kind)_lsn()").first.flatMap({ LSN(postgres: $0) }) else {
            throw Failure("PostgreSQL returned no WAL position")
        }
        return lsn
    }

    /// - Parameter transactions: the columns that they have dropped are added, as `TableNote`s.
    static func tables(of space: PostgresSpace, after transactions: [UInt32] = []) throws -> [TableName] {
        let sql = try AdminSession(space.directory.connect(), database: space.name)
        let rows = try sql.rows(
            of: """
                SELECT c.relfilenode, c.oid::pg_catalog.regclass FROM pg_catalog.pg_class c
                WHERE c.relkind OPERATOR(pg_catalog.=) 'r' AND c.relpersistence OPERATOR(pg_catalog.=) 'p'
                AND c.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid LIMIT \(Self.maxTables)
                """, within(.seconds(1)))
        let notes = (try? TableNote.droppedColumns(by: transactions, in: sql)) ?? []
        return notes
            + rows.compactMap { row in row.count == 2 ? UInt32(row[0]).map { TableName(file: $0, name: row[1]) } : nil
            }
    }

    private func stretch(
        of stream: StreamID, after: StreamPosition, _ space: PostgresSpace, _ gate: CommitGate, _ sql: AdminSession
    ) throws -> StreamAnswer {
        let now = WallTime(nanoseconds: realTime())
        let isConfirmed = space.confirm(gate.term, within(Self.patienceForQuorum))
        let flushed = try Self.position("flush", in: sql)
        let isSafe = gate.mayArchive(flushed, within: Self.patienceForQuorum)
        let safe = isSafe ? flushed : gate.acknowledged?.lsn ?? 0

        // Each timeline of the primary's history, and where it ends.
        let ancestors = try space.directory.ancestors(of: gate.term)
        let history = ancestors + [WALPosition(timeline: gate.term, lsn: .max)]
        guard let own = history.first(where: { $0.timeline == after.wal.timeline }), after.index <= own.lsn,
            let current = history.first(where: { $0.timeline >= own.timeline && $0.lsn > after.index })
        else { return .lacking(stream) }

        var stretch = Stretch(of: stream, at: after, until: WallTime(nanoseconds: 0))
        let limit = WALPosition(timeline: current.timeline, lsn: min(current.lsn, safe))
        let outcome = Self.read(into: &stretch, upTo: limit, from: space.directory.pages(of: gate.term, ancestors))
        if outcome.stop == .invalid, stretch.body.isEmpty { return .lacking(stream) }
        if !outcome.schemaChanges.isEmpty { stretch.tables = try? Self.tables(of: space, after: outcome.schemaChanges) }
        if outcome.stop == .incomplete, current.timeline == gate.term, isSafe, isConfirmed() { stretch.until = now }
        return .stretch(stretch)
    }

    /// The stop is nil if the stretch is full.
    private static func read(
        into stretch: inout Stretch, upTo limit: WALPosition, from load: @escaping (LSN) -> [UInt8]?
    )
        -> (stop: WALReader.Stop?, schemaChanges: [UInt32])
    {
        let start = stretch.from.index
        var pages: [LSN: [UInt8]] = [:]
        var reader = WALReader(at: start, limit: limit.lsn, segmentBytes: CopyDirectory.segmentBytes) { address in
            guard pages.count * Int(WALReader.pageBytes) < Self.maxRecordBytes else { return nil }
            pages[address] = load(address)
            return pages[address]
        }
        var stop: WALReader.Stop?
        var schemaChanges: [UInt32] = []
        while stop == nil, reader.end - start < ArchiveRequest.replyBytes {
            stop = reader.readRecord()
            guard stop == nil, case .commit(let commit) = reader.record else { continue }
            stretch.until = max(stretch.until, commit.time)
            if commit.changesSchema { schemaChanges += commit.transactions }
        }
        guard reader.end > start else { return (stop, []) }

        stretch.to = StreamPosition(WALPosition(timeline: limit.timeline, lsn: reader.end))
        // What follows the switch to the next segment was not read, and means nothing.
        let zeros = [UInt8](repeating: 0, count: Int(WALReader.pageBytes))
        for address in stride(from: start - start % WALReader.pageBytes, to: reader.end, by: zeros.count) {
            let page = pages[address] ?? zeros
            stretch.body += page[Int(max(start, address) - address)..<min(page.count, Int(reader.end - address))]
        }
        return (stop, schemaChanges)
    }
}
