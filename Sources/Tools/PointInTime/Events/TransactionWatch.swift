import Archiving
import PostgresFailover
import Replication
import StockPostgres

/// Finds dropped and emptied tables, dropped columns, and deletions and updates of many rows, in PostgreSQL's WAL.
final class TransactionWatch {
    private static let threshold = 100
    /// A crash ends transactions without a record, so those that are very old are forgotten.
    private static let maxTransactions = 100_000
    private static let firstUserFile: UInt32 = 16384
    /// Of `pg_type`, which has a row for each table, and none for an index.
    private static let typesFile: UInt32 = 1247
    /// Stands for a number of rows that is not known.
    private static let many = Int.max / 4

    private struct Rows {
        var inserted = 0
        var deleted = 0
        var updated = 0
    }

    /// By file.
    private var tables: [UInt32: String] = [:]
    /// Files that have got rows, and have no name yet. Those of large values never get one.
    private var unnamed: Set<UInt32> = []
    /// The rows in each file. One that is not listed is new. Writes during a base's count can put it off by a few.
    private var counts: [UInt32: Int] = [:]
    /// By transaction and file. A file is listed once any of its pages is written.
    private var open: [UInt32: [UInt32: Rows]] = [:]
    private var events: [ArchiveEvent] = []
    /// Of each table, for deletions that are spread over many transactions.
    private var falls: [UInt32: (name: String, watch: FallWatch)] = [:]

    init(_ tables: [TableName]) {
        self.learn(tables)
        self.counts = self.tables.mapValues { _ in Self.many }
        for case .rows(let count, let file)? in tables.map(TableNote.init) { self.counts[file] = count }
    }

    private func learn(_ tables: [TableName]) {
        for table in tables where table.file != 0 { self.tables[table.file] = table.name }
    }

    /// - Parameter tables: after the record's stretch, if that has changed the schema.
    func read(_ record: WALRecord, endingAt index: UInt64, tablesAfterwards tables: [TableName]?) {
        switch record {
        case .change(let change, let file, let transaction) where transaction != 0:
            var rows = self.open[transaction]?[file] ?? Rows()
            switch change {
            case .insert(let count): rows.inserted += count
            case .delete: rows.deleted += 1
            case .update: rows.updated += 1
            case .other: break
            }
            self.open[transaction, default: [:]][file] = rows
            if self.open.count > Self.maxTransactions {
                self.open = self.open.filter { transaction &- $0.key < Self.maxTransactions / 2 }
            }
        case .abort(let ending): for transaction in ending.transactions { self.open[transaction] = nil }
        case .commit(let ending):
            self.commit(ending, at: ChangeMark(time: ending.time, index: index), tablesAfterwards: tables)
        case .change, .other: break
        }
    }

    private func commit(_ ending: WALRecord.Ending, at mark: ChangeMark, tablesAfterwards tables: [TableName]?) {
        var files: [UInt32: Rows] = [:]
        for case let rows? in ending.transactions.map({ self.open.removeValue(forKey: $0) }) {
            files.merge(rows) {
                Rows(
                    inserted: $0.inserted + $1.inserted, deleted: $0.deleted + $1.deleted,
                    updated: $0.updated + $1.updated)
            }
        }
        if ending.changesSchema {
            self.learn(tables ?? [])
            for case .droppedColumn(let number, let transaction, let table)? in (tables ?? []).map(TableNote.init)
            where ending.transactions.contains(transaction) {
                self.events.append(
                    ArchiveEvent(.droppedColumn, at: mark, "ALTER TABLE \(table) DROP COLUMN (number \(number))"))
            }
        }
        self.noteRemovals(by: ending, writing: files, at: mark, tablesAfterwards: tables)
        for (file, rows) in files.sorted(by: { $0.key < $1.key }) where !ending.removedFiles.contains(file) {
            self.note(rows, in: file, at: mark)
        }
    }

    private func noteRemovals(
        by ending: WALRecord.Ending, writing files: [UInt32: Rows], at mark: ChangeMark,
        tablesAfterwards tables: [TableName]?
    ) {
        let dropsType = files[Self.typesFile].map { $0.deleted > $0.inserted } == true
        if ending.removedFiles.allSatisfy({ self.tables[$0] == nil }),
            ending.removedFiles.contains(where: { dropsType || self.unnamed.contains($0) })
        {
            self.events.append(ArchiveEvent(.droppedTable, at: mark, "a new table was dropped, truncated or rewritten"))
        }
        self.unnamed.formUnion(
            files.filter { $0.key >= Self.firstUserFile && $0.value.inserted > 0 && self.tables[$0.key] == nil }.keys)
        self.unnamed.subtract(ending.removedFiles)
        for file in ending.removedFiles {
            let count = self.counts.removeValue(forKey: file)
            guard let name = self.tables.removeValue(forKey: file) else { continue }
            // `VACUUM FULL` and `CLUSTER` write whole pages instead of rows.
            if let next = tables?.first(where: { $0.name == name })?.file, files[next]?.inserted == 0 {
                self.counts[next] = count
            }
            self.events.append(
                Self.removal(of: name, at: mark, written: Set(files.keys), tablesAfterwards: tables))
        }
    }

    private func note(_ rows: Rows, in file: UInt32, at mark: ChangeMark) {
        let before = self.counts[file] ?? 0
        let after = before + rows.inserted - rows.deleted
        self.counts[file] = after < 0 ? Self.many : after
        guard let name = self.tables[file] else { return }
        if rows.updated >= Self.threshold {
            self.events.append(ArchiveEvent(.update, at: mark, "UPDATE \(name)", count: rows.updated, "rows changed"))
        }
        guard rows.deleted > 0 || self.falls[file] != nil else { return }
        self.falls[file, default: (name, FallWatch(threshold: Self.threshold) { $0.isSharp || $0.leavesNothing })].watch
            .note(from: before - min(after, 0), to: max(after, 0), at: mark)
    }

    private static func removal(
        of name: String, at mark: ChangeMark, written: Set<UInt32>, tablesAfterwards tables: [TableName]?
    ) -> ArchiveEvent {
        guard let tables else {
            return ArchiveEvent(.droppedTable, at: mark, "\(name) was dropped, truncated or rewritten")
        }
        guard let successor = tables.first(where: { $0.name == name }) else {
            return ArchiveEvent(.droppedTable, at: mark, "DROP TABLE \(name)")
        }
        let text =
            written.contains(successor.file) ? "\(name) was rewritten, or emptied and filled again" : "TRUNCATE \(name)"
        return ArchiveEvent(.truncatedTable, at: mark, text)
    }

    func finish() -> [ArchiveEvent] {
        self.events
            + self.falls.values.flatMap { name, watch in
                watch.finish().map { ArchiveEvent($0, "DELETE FROM \(name)", "rows deleted") }
            }
    }
}
