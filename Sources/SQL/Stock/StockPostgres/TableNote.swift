package import Archiving
import Platform
import PostgresMessages
import PostgresRelay
import Replication

/// What the list of events needs to know about a table, and WAL does not tell. It is stored as the name of file 0, which no
/// table has, so earlier releases ignore it.
package enum TableNote {
    /// At a base.
    case rows(Int, file: UInt32)
    /// PostgreSQL keeps only the number of a dropped column.
    case droppedColumn(Int, transaction: UInt32, table: String)

    /// A base counts the rows of tables up to this size, for `countingTime` in all. In other tables, a `DELETE` of the
    /// last few rows is not listed as an event.
    private static let maxCountedBytes = 8 << 20
    private static let countingTime = Nanoseconds.seconds(5)

    package init?(_ entry: TableName) {
        guard entry.file == 0, case let words = entry.name.split(separator: " ", maxSplits: 3), words.count >= 3,
            let number = UInt32(words[1]), let subject = UInt32(words[2])
        else { return nil }
        switch (words[0], words.count) {
        case ("rows", 3): self = .rows(Int(number), file: subject)
        case ("column", 4): self = .droppedColumn(Int(number), transaction: subject, table: String(words[3]))
        default: return nil
        }
    }

    static func droppedColumns(by transactions: [UInt32], in sql: AdminSession) throws -> [TableName] {
        try sql.rows(
            of: """
                SELECT a.attnum, a.xmin, c.oid::pg_catalog.regclass
                FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) a.attrelid
                WHERE a.attisdropped AND c.relkind OPERATOR(pg_catalog.=) 'r' AND c.relpersistence OPERATOR(pg_catalog.=) 'p'
                AND a.xmin OPERATOR(pg_catalog.=) ANY ('{\(transactions.map { "\($0)" }.joined(separator: ","))}'::pg_catalog.xid[])
                ORDER BY 3, 1 LIMIT \(WALFeed.maxTables)
                """, within(.seconds(1))
        ).map { TableName(file: 0, name: "column " + $0.joined(separator: " ")) }
    }

    /// Of the small tables that are not locked, smallest first.
    static func rowCounts(of space: PostgresSpace) throws -> [TableName] {
        let sql = try AdminSession(space.directory.connect(), in: space)
        try sql.run("SET lock_timeout = '20ms'; SET statement_timeout = '5s'")
        let tables = try sql.rows(
            of: """
                SELECT c.oid, c.relfilenode, format('%s (%I)', c.oid::regclass, narrowest.attname) FROM pg_class c, LATERAL (
                    SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
                    ORDER BY attlen < 0, attnum LIMIT 1) narrowest
                WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND c.oid >= 16384 ORDER BY c.relpages LIMIT \(WALFeed.maxTables)
                """)
        let deadline = monotonicNow() + Self.countingTime
        return tables.compactMap { table in
            guard table.count == 3, monotonicNow() < deadline,
                (try? sql.run("SELECT pg_relation_size(\(table[0])) <= \(Self.maxCountedBytes)")) == ["t"],
                let count = try? Self.count(table[2], in: sql)
            else { return nil }
            return TableName(file: 0, name: "rows \(count) \(table[1])")
        }
    }

    /// Planning a `SELECT` could run the functions in the owner's indexes as the superuser. `COPY` plans nothing.
    private static func count(_ column: String, in sql: AdminSession) throws -> Int? {
        try sql.begin("COPY \(column) TO '/dev/null'")
        var count: Int?
        while case let message = try sql.wire.readMessage(within(AdminSession.timeout)), message.kind != "Z" {
            guard message.kind == "C" else { continue }
            count = Int(String(decoding: message.body.dropFirst("COPY ".count).dropLast(), as: UTF8.self))
        }
        return count
    }
}
