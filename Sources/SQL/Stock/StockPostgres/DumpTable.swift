/// A table that a dump locks. One that is truncated, rewritten or renamed is no longer equal to what it was.
struct DumpTable: Hashable {
    /// Its rows are for `init`, in the order of locking.
    static let query = """
        SET quote_all_identifiers = off;
        SELECT c.oid, relfilenode, c.oid::regclass, relkind = 'p',
          nspname !~ '^(pg_|information_schema$)' AND relpages < \(DumpSpool.maxBytes) / current_setting('block_size')::int
            AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
        FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384 ORDER BY c.oid
        """

    let oid: String
    private let file: String
    /// With its schema, and quoted as `pg_dump` does it.
    let name: String
    /// Its rows are in other tables.
    let isPartitioned: Bool
    /// It does not seem too large for a `DumpSpool`, and `pg_dump` asks for all its rows, unlike those of an extension.
    let canBeSpooled: Bool

    init?(row: [String]) {
        guard row.count == 5 else { return nil }
        self.oid = row[0]
        self.file = row[1]
        self.name = row[2]
        self.isPartitioned = row[3] == "t"
        self.canBeSpooled = row[4] == "t"
    }

    static func all(in session: AdminSession) throws -> [DumpTable] {
        try session.rows(of: Self.query).compactMap(DumpTable.init)
    }

    static func == (a: Self, b: Self) -> Bool { a.oid == b.oid && a.file == b.file && a.name == b.name }

    func hash(into hasher: inout Hasher) { hasher.combine(self.oid) }
}
