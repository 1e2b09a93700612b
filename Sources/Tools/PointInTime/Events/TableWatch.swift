import PageStore
import Pages
import Replication

/// Finds dropped and emptied tables, and mass deletions, in the pages of an embedded database.
final class TableWatch: ChangeWatch {
    private static let threshold = (rows: 100, pages: 16)

    private let machine: DatabaseMachine
    private var counter = RowCounter()
    private var rowFalls: [String: FallWatch] = [:]
    /// A few rows can be much data.
    private var pageFalls = FallWatch(threshold: TableWatch.threshold.pages)
    private var drops: [ArchiveEvent] = []
    private var mark = ChangeMark()
    private var version: UInt64
    private var hasCommitted = false
    private var schemaCookie: Int?
    private var tables: [String: SQLitePages.Table] = [:]
    private var rows: [String: Int] = [:]
    private var usedPages = 0

    init(_ machine: DatabaseMachine) {
        self.machine = machine
        self.version = machine.state.version
        self.compare()
    }

    func begin(_ entry: Entry) { self.mark = ChangeMark(time: entry.time, index: entry.index) }

    func applied(_ bytes: UnsafeRawBufferPointer) {
        guard let command = try? DatabaseCommand(bytes), [.part, .commit, .commitAndRelease].contains(command.action)
        else { return }
        PageChanges.forEachPage(in: command.changes) { self.counter.forget($0) }
        guard self.machine.state.version != self.version else { return }
        // Its first parts may have come with the base.
        if !self.hasCommitted, command.basis.parts > 0 { self.counter = RowCounter() }
        self.hasCommitted = true
        self.version = self.machine.state.version
        self.compare()
    }

    private func compare() {
        let pages = SQLitePages(self.machine.state.pages)
        let usedPages = self.machine.occupiedBytes / PageName.pageBytes
        // `VACUUM` changes the schema, and frees pages without deleting anything.
        if pages.schemaCookie == self.schemaCookie {
            self.pageFalls.note(from: self.usedPages, to: usedPages, at: self.mark)
        } else {
            self.follow(pages)
        }
        self.schemaCookie = pages.schemaCookie
        self.usedPages = usedPages
        for (name, table) in self.tables {
            let after = self.counter.rows(under: table.root, reading: pages.node)
            guard let before = self.rows.updateValue(after, forKey: name), before != after else { continue }
            self.rowFalls[name, default: FallWatch(threshold: Self.threshold.rows) { $0.isSharp || $0.leavesNothing }]
                .note(from: before, to: after, at: self.mark)
        }
    }

    private func follow(_ pages: SQLitePages) {
        let tables = pages.tables
        for (name, table) in self.tables where tables[name] == nil {
            let rows = self.rows.removeValue(forKey: name) ?? 0
            // A new table can take the root page of one that the same transaction has dropped.
            let isRenamed =
                tables.contains { $0.value.root == table.root && self.tables[$0.key] == nil }
                && self.counter.rows(under: table.root, reading: pages.node) >= rows
            if !isRenamed { self.drops.append(ArchiveEvent(.droppedTable, at: self.mark, "DROP TABLE \(name)")) }
        }
        for (name, table) in tables {
            for column in self.tables[name].map(table.droppedColumns) ?? [] {
                self.drops.append(
                    ArchiveEvent(.droppedColumn, at: self.mark, "ALTER TABLE \(name) DROP COLUMN \(column)"))
            }
        }
        self.tables = tables
    }

    func finish() -> [ArchiveEvent] {
        let falls = self.rowFalls.flatMap { name, watch in watch.finish().map { (table: name, fall: $0) } }
        var events = self.drops
        for (table, fall) in falls {
            let text = fall.leavesNothing ? "TRUNCATE \(table), or DELETE of all its rows" : "DELETE FROM \(table)"
            var event = ArchiveEvent(fall, text, "rows deleted")
            if fall.leavesNothing { event.kind = .truncatedTable }
            events.append(event)
        }
        for fall in self.pageFalls.finish()
        where !falls.contains(where: {
            $0.fall.began.index <= fall.last.index && fall.began.index <= $0.fall.last.index
        }) {
            var event = ArchiveEvent(
                .deletion, at: fall.began, "", count: fall.amount * PageName.pageBytes / 1024, "KiB of rows deleted")
            // Earlier deletions may have freed no page.
            event.isGuess = true
            events.append(event)
        }
        return events.sorted { ($0.mark.index, $0.text) < ($1.mark.index, $1.text) }
    }
}
