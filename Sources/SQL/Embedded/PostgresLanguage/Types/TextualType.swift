import SQLText

/// A type whose values are kept and sent as `text`. Its columns keep its name, so that the catalog and dumps show it.
package struct TextualType: Sendable {
    package let name: String
    let oid: Int64
    let arrayOID: Int64

    /// It comes from an extension in the schema `public`, so PostgreSQL has no fixed OIDs for it.
    static let citext = TextualType(name: "citext", oid: 16_000, arrayOID: 16_001)
    static let all = [
        Self.citext,
        TextualType(name: "xml", oid: 142, arrayOID: 143),
        TextualType(name: "cidr", oid: 650, arrayOID: 651),
        TextualType(name: "macaddr", oid: 829, arrayOID: 1040),
        TextualType(name: "inet", oid: 869, arrayOID: 1041),
    ]

    private var declaration: String { self.name + " TEXT" }

    /// In SQLite's SQL: whether any column has this type, or an array of it.
    var isUsed: String {
        "EXISTS (SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND instr(sql, '\(self.declaration)') > 0)"
    }

    /// How SQLite is told of a column with that type's name; nil for other types.
    static func declaration(of name: String, isArray: Bool) -> String? {
        Self.all.first { $0.name == name }.map { isArray ? quoted($0.declaration + "[]") : $0.declaration }
    }

    package static func oid(ofDeclaration declaration: String) -> Int64? {
        Self.all.first { $0.declaration == declaration }?.oid
            ?? Self.all.first { $0.declaration + "[]" == declaration }?.arrayOID
    }

    /// As `format_type` has it.
    package static func name(of oid: Int64, path: [String]) -> String? {
        guard let type = Self.all.first(where: { $0.oid == oid || $0.arrayOID == oid }) else { return nil }
        let name = type.oid == Self.citext.oid ? QualifiedName.shown(type.name, path: path) : type.name
        return oid == type.oid ? name : name + "[]"
    }
}
