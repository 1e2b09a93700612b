import Client
import Digests
import SQLText

/// Compares an embedded database with its copy in PostgreSQL, as clients read the two.
struct DatabaseComparison {
    private struct Column: Equatable {
        var name: String
        var type: String
    }

    private struct Relation {
        /// As `pg_class.relkind`.
        var kind: String
        var columns: [Column] = []
    }

    /// Does not depend on the order of the rows.
    private struct Digest: Equatable {
        var rows = 0
        var sum: UInt128 = 0

        mutating func add(_ row: [UInt8]) {
            self.rows += 1
            self.sum &+= SHA256.digest(of: row).prefix(16).reduce(0) { $0 << 8 | UInt128($1) }
        }
    }

    /// Names are sent in hexadecimal digits, as they may contain any character.
    private static let columnsQuery = """
        SELECT concat_ws(' ', c.relkind, encode(convert_to(n.nspname, 'UTF8'), 'hex'),
          encode(convert_to(c.relname, 'UTF8'), 'hex'), encode(convert_to(a.attname, 'UTF8'), 'hex'), a.atttypid)
        FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
        WHERE c.relkind IN ('r', 'v', 'm') AND a.attnum > 0 AND NOT a.attisdropped
          AND n.nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY c.oid, a.attnum
        """
    private static let sequencesQuery = """
        SELECT encode(convert_to(schemaname, 'UTF8'), 'hex') || ' ' || encode(convert_to(sequencename, 'UTF8'), 'hex')
        FROM pg_sequences
        """
    /// By their OIDs: the types that the embedded database keeps as they were written, and PostgreSQL does not.
    private static let internetTypes = ["650", "869"]
    private static let hardwareType = "829"

    private let source: PostgresClient
    private let copy: PostgresClient
    private let relations: [(name: String, relation: Relation)]

    init(_ source: PostgresClient, with copy: PostgresClient) throws {
        self.source = source
        self.copy = copy
        for side in [source, copy] { try side.run("SET TIME ZONE 'UTC'; SET statement_timeout = 0") }
        self.relations = try Self.relations(of: source).sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    var tableCount: Int { self.relations.count { $0.relation.kind == "r" } }

    /// One phrase for each table or view whose columns differ.
    func differencesInColumns() throws -> [String] {
        let copied = try Self.relations(of: self.copy)
        return self.relations.compactMap { name, relation in
            let isSame = copied[name]?.columns.map(\.name) == relation.columns.map(\.name)
            return isSame ? nil : "\(name) has other columns in PostgreSQL: create it again"
        }
    }

    /// One phrase for each table or sequence whose contents differ.
    func differencesInContents() throws -> [String] {
        let tables = try self.relations.filter { $0.relation.kind == "r" }.compactMap {
            try self.difference(in: $0.name, $0.relation.columns)
        }
        return try tables + self.source.column(Self.sequencesQuery).compactMap(self.difference(inSequence:))
    }

    private func difference(in table: String, _ columns: [Column]) throws -> String? {
        func digests(_ columns: [Column]) throws -> (source: Digest, copy: Digest) {
            (try Self.digest(columns, of: table, at: self.source), try Self.digest(columns, of: table, at: self.copy))
        }
        let whole = try digests(columns)
        guard whole.source != whole.copy else { return nil }
        guard whole.source.rows == whole.copy.rows else {
            return "\(table) has \(whole.source.rows) rows, and its copy has \(whole.copy.rows)"
        }
        let differing = try columns.filter { column in
            let part = try digests([column])
            return part.source != part.copy
        }
        let names = differing.map { quoted($0.name) }.joined(separator: ", ")
        return "PostgreSQL reads some values of \(table) (\(names)) differently: rewrite them in its form"
    }

    private func difference(inSequence row: String) throws -> String? {
        let name = Self.qualified(row.splitExactly(at: " "))
        let query = "SELECT last_value || ' ' || is_called FROM \(name)"
        return try self.source.column(query) == self.copy.column(query)
            ? nil : "the sequence \(name) differs in its copy"
    }

    private static func digest(_ columns: [Column], of table: String, at side: PostgresClient) throws -> Digest {
        let list = columns.map { quoted($0.name) }.joined(separator: ", ")
        let hasAddresses = columns.contains { self.internetTypes.contains($0.type) || $0.type == self.hardwareType }
        var digest = Digest()
        try side.copyOut("COPY (SELECT \(list) FROM \(table)) TO STDOUT") { row in
            digest.add(hasAddresses ? self.withAddressKeys(row.dropLast(), columns) : Array(row))
        }
        return digest
    }

    private static func withAddressKeys(_ row: ArraySlice<UInt8>, _ columns: [Column]) -> [UInt8] {
        let tab = UInt8(ascii: "\t")
        return zip(row.split(separator: tab, omittingEmptySubsequences: false), columns).flatMap { field, column in
            let isHardware = column.type == self.hardwareType
            guard isHardware || self.internetTypes.contains(column.type) else { return Array(field) + [tab] }
            let key = NetworkAddress.key(of: String(decoding: field, as: UTF8.self), isHardware: isHardware)
            return Array(key.utf8) + [tab]
        }
    }

    private static func relations(of side: PostgresClient) throws -> [String: Relation] {
        var relations: [String: Relation] = [:]
        for row in try side.column(self.columnsQuery) {
            let fields = row.splitExactly(at: " ")
            guard fields.count == 5 else { throw ClientError(description: "cannot parse the list of columns") }
            let column = Column(name: self.decoded(fields[3]), type: fields[4])
            relations[self.qualified(fields[1...2]), default: Relation(kind: fields[0])].columns.append(column)
        }
        return relations
    }

    private static func qualified(_ parts: some Sequence<String>) -> String {
        parts.map { quoted(self.decoded($0)) }.joined(separator: ".")
    }

    private static func decoded(_ hexadecimal: String) -> String {
        let digits = Array(hexadecimal.utf8)
        let bytes = stride(from: 0, to: digits.count - 1, by: 2).compactMap {
            UInt8(String(decoding: digits[$0...$0 + 1], as: UTF8.self), radix: 16)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
