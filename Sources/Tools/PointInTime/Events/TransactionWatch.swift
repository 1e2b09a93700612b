import Archiving
import PostgresFailover
import Replication

/// Finds dropped and truncated tables, and deletions and updates of many rows, in PostgreSQL's WAL.
final class TransactionWatch {
    private static let threshold = 100
    /// A crash ends transactions without a record, so those that are very old are forgotten.
    private static let maxTransactions = 100_000
    private static let firstUserFile: UInt32 = 16384

    private struct Rows {
        var inserted = 0
        var deleted = 0
        var updated = 0
    }

    /// By file.
    private var tables: [UInt32: String] = [:]
    /// Files that have got rows, and have no name yet. Those of large values never get one.
    private var unnamed: Set<UInt32> = []
    /// By transaction and file. A file is listed once any of its pages is written.
    private var open: [UInt32: [UInt32: Rows]] = [:]
    private var events: [ArchiveEvent] = []
    /// Of each table, for deletions that are spread over many transactions.
    private var falls: [UInt32: (name: String, watch: FallWatch)] = [:]

    init(_ tables: [TableName]) { self.learn(tables) }

    private func learn(_ tables: [TableName]) {
        for table in tables { self.tables[table.file] = table.name }
    }

    /// - Parameter tables: after the record's stretch, if that has changed the schema.
    func read(_ record: WALRecord, endingAt index: UInt64, tablesAfterwards tables: [TableName]?) {
        switch record {
        case .change(let change, let file, let transaction) where transaction != 0:
            var rows = self.open[transaction]?[file] ?? Rows()
            switch change {
            case .insert: rows.inserted += 1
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
        if ending.changesSchema { self.learn(tables ?? []) }
        if ending.removedFiles.allSatisfy({ self.tables[$0] == nil }),
            !self.unnamed.isDisjoint(with: ending.removedFiles)
        {
            self.events.append(ArchiveEvent(.droppedTable, at: mark, "a new table was dropped, truncated or rewritten"))
        }
        self.unnamed.formUnion(
            files.filter { $0.key >= Self.firstUserFile && $0.value.inserted > 0 && self.tables[$0.key] == nil }.keys)
        self.unnamed.subtract(ending.removedFiles)
        for file in ending.removedFiles {
            guard let name = self.tables.removeValue(forKey: file) else { continue }
            self.events.append(
                Self.removal(of: name, at: mark, written: Set(files.keys), tablesAfterwards: tables))
        }
        for (file, rows) in files.sorted(by: { $0.key < $1.key }) {
            guard let name = self.tables[file] else { continue }
            if rows.updated >= Self.threshold {
                self.events.append(
                    ArchiveEvent(.update, at: mark, "UPDATE \(name)", count: rows.updated, "rows changed"))
            }
            guard rows.deleted > 0 || self.falls[file] != nil else { continue }
            // WAL does not tell how many rows a table has.
            let many = Int.max / 4
            self.falls[file, default: (name, FallWatch(threshold: Self.threshold))].watch
                .note(from: many, to: many + rows.inserted - rows.deleted, at: mark)
        }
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
