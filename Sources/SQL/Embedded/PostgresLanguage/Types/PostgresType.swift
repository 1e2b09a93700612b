import SQLText

/// A type as PostgreSQL knows it.
package struct PostgresType: Hashable, Sendable {
    package var kind: Kind
    /// Of `numeric(p, s)` the precision, of `varchar(n)` the length.
    package var length: Int?
    package var scale: Int?
    package var isArray = false
    /// Of `numeric`: SQLite keeps it as a number of its own, which has 15 digits. Others are texts with all that they have.
    package var isShort = false
    /// `citext`: a text whose letters compare without their case.
    package var isCaseless = false
    /// Of a type that is stored and sent as `text`, but has other operators.
    var storedAsText: StoredAsText?

    enum StoredAsText: String { case inet, cidr, macaddr, xml }

    /// What a text is one of.
    package var enumeration: Enumeration?

    package init(_ kind: Kind, length: Int? = nil, scale: Int? = nil, isArray: Bool = false) {
        self.kind = kind
        self.length = length
        self.scale = scale
        self.isArray = isArray
        self.isShort = kind == .numeric && !isArray && length.map { $0 <= DecimalNumber.maxDigits } ?? false
    }

    /// A `numeric` of up to 15 digits, so many of them after the point.
    static func shortNumeric(scale: Int? = nil) -> PostgresType {
        var type = PostgresType(.numeric, scale: scale)
        type.isShort = true
        return type
    }

    /// What a new column is declared as: `numeric` without a limit takes all digits, whatever the values have that it begins with.
    var ofNewColumn: PostgresType {
        self.isShort && self.length ?? .max > DecimalNumber.maxDigits
            ? PostgresType(self.kind, length: self.length, scale: self.length == nil ? nil : self.scale) : self
    }

    /// A `numeric` that is a text.
    package var isLong: Bool { self.kind == .numeric && !self.isArray && !self.isShort }

    package enum Kind: String, Sendable, CaseIterable {
        case bool, bytea, char, name, int8, int2, int4, text, oid, json, float4, float8, bpchar, varchar, date, time
        case timestamp, timestamptz, interval, timetz, numeric, uuid, jsonb, regclass, regtype, regproc, regnamespace,
            xid, record
        case int2vector, oidvector
        /// Returns nothing.
        case void

        var numbers: (oid: UInt32, array: UInt32, size: Int16) {
            switch self {
            case .bool: (16, 1000, 1)
            case .bytea: (17, 1001, -1)
            case .char: (18, 1002, 1)
            case .name: (19, 1003, 64)
            case .int8: (20, 1016, 8)
            case .int2: (21, 1005, 2)
            case .int2vector: (22, 1006, -1)
            case .int4: (23, 1007, 4)
            case .regproc: (24, 1008, 4)
            case .text: (25, 1009, -1)
            case .oid: (26, 1028, 4)
            case .xid: (28, 1011, 4)
            case .oidvector: (30, 1013, -1)
            case .json: (114, 199, -1)
            case .float4: (700, 1021, 4)
            case .float8: (701, 1022, 8)
            case .bpchar: (1042, 1014, -1)
            case .varchar: (1043, 1015, -1)
            case .date: (1082, 1182, 4)
            case .time: (1083, 1183, 8)
            case .timestamp: (1114, 1115, 8)
            case .timestamptz: (1184, 1185, 8)
            case .interval: (1186, 1187, 16)
            case .timetz: (1266, 1270, 12)
            case .numeric: (1700, 1231, -1)
            case .regclass: (2205, 2210, 4)
            case .regtype: (2206, 2211, 4)
            case .record: (2249, 2287, -1)
            case .void: (2278, 0, 4)
            case .regnamespace: (4089, 4090, 4)
            case .uuid: (2950, 2951, 16)
            case .jsonb: (3802, 3807, -1)
            }
        }
    }

    /// Of a column `timestamp(0)`: values of it are like all others.
    var withoutPrecision: PostgresType {
        switch self.kind {
        case .timestamp, .timestamptz, .time, .timetz, .interval: PostgresType(self.kind, isArray: self.isArray)
        default: self
        }
    }

    /// What an argument for a parameter of this type is converted to. No text is cut, and no time is rounded.
    package var ofArgument: PostgresType {
        self.isTextual && self.length != nil ? PostgresType(self.kind, isArray: self.isArray) : self.withoutPrecision
    }

    /// Of `varchar(n)` and `char(n)`.
    static let maxLength = 10_485_760

    package static let text = PostgresType(.text)
    package static let bool = PostgresType(.bool)
    package static let int4 = PostgresType(.int4)
    package static let int8 = PostgresType(.int8)
    package static let float8 = PostgresType(.float8)
    package static let numeric = PostgresType(.numeric)
    package static let timestamptz = PostgresType(.timestamptz)

    package var oid: UInt32 { self.isArray ? self.kind.numbers.array : self.kind.numbers.oid }
    /// As RowDescription has it: -1 for what varies.
    package var size: Int16 { self.isArray ? -1 : self.kind.numbers.size }
    package var modifier: Int32 {
        guard let length = self.length else { return -1 }
        return switch self.kind {
        case .numeric: Int32(truncatingIfNeeded: length << 16 | (self.scale ?? 0) + 4)
        case .timestamp, .timestamptz, .time, .timetz: Int32(truncatingIfNeeded: length)
        case .interval: Int32(truncatingIfNeeded: 0x7fff << 16 | length)
        default: Int32(clamping: min(length, Self.maxLength)) + 4
        }
    }

    package init?(oid: UInt32) {
        for kind in Kind.allCases {
            if kind.numbers.oid == oid {
                self.init(kind)
            } else if kind.numbers.array == oid, oid != 0 {
                self.init(kind, isArray: true)
            } else {
                continue
            }
            return
        }
        return nil
    }

    /// The name in PostgreSQL's catalog, or one that SQL has for it.
    package init?(name: String, length: Int? = nil, scale: Int? = nil, isArray: Bool = false) {
        let kind: Kind? =
            switch name.lowercased() {
            case "boolean": .bool
            case "smallint", "smallserial", "serial2": .int2
            case "int", "integer", "serial", "serial4", "tinyint", "mediumint": .int4
            case "bigint", "bigserial", "serial8": .int8
            case "real": .float4
            case "double precision", "double", "float": .float8
            case "decimal": .numeric
            case "character varying": .varchar
            case "character": .bpchar
            case "timestamp without time zone", "datetime": .timestamp
            case "timestamp with time zone": .timestamptz
            case "time without time zone": .time
            case "time with time zone": .timetz
            case "blob": .bytea
            case "regprocedure": .regproc
            case "clob", "citext", "xml", "inet", "cidr", "macaddr", "unknown", "cstring", "pg_node_tree": .text
            case let name: Kind(rawValue: name)
            }
        guard let kind else { return nil }
        self.init(kind, length: length, scale: scale, isArray: isArray)
        self.isCaseless = name.lowercased() == "citext" && !isArray
        self.storedAsText = isArray ? nil : StoredAsText(rawValue: name.lowercased())
    }

    /// From a column's declaration in SQLite: "varchar(20)", "numeric(10,2)", "int4[]", "json TEXT". Before `numeric` could be a
    /// text each of them was a number, whatever its length.
    package init(declaration: String) {
        if declaration.startsExactly(with: "enum ") {
            self.init(.text)
            self.enumeration = Enumeration(
                name: String(scalars: declaration.unicodeScalars.dropFirst(5).dropLast(5)), labels: [])
            return
        }
        // SQLite's own type, which it reports in upper case, has eight bytes.
        var name: Substring = declaration == "REAL" ? "float8" : declaration[...]
        var isArray = false
        if name.hasSuffix("[]") {
            name = name.dropLast(2)
            isArray = true
        }
        var numbers: [Int] = []
        if let start = name.firstIndex(of: "(") {
            numbers = name[start...].dropFirst().split { !$0.isNumber }.compactMap { Int($0) }
            name = name[..<start]
        }
        while name.last == " " { name = name.dropLast() }
        let isText = name.hasSuffix(" TEXT")
        if isText { name = name.dropLast(5) }
        self =
            PostgresType(name: String(name), length: numbers.first, scale: numbers.dropFirst().first, isArray: isArray)
            ?? .text
        self.isShort = self.kind == .numeric && !self.isArray && !isText
    }

    /// From `viewDeclaration`.
    package init(viewDeclaration: String) {
        self.init(declaration: viewDeclaration)
        if self.kind == .numeric, self.length == 0 { self.length = nil }
    }

    /// In the note of a view. A computed `numeric` shows a number of places without having a precision, which is 0 here.
    var viewDeclaration: String {
        var type = self
        if self.kind == .numeric, self.length == nil, self.scale != nil { type.length = 0 }
        return type.declaration
    }

    /// Whether a column that was declared in SQLite's language may hold values of any type. A `DATETIME` may be a number.
    package func isLoose(declaredAs declaration: String) -> Bool {
        if self.isMoment { return !declaration.startsExactly(with: self.kind.rawValue) }
        guard self == .text else { return false }
        return !["text", "clob"].contains(declaration.lowercased()) && !declaration.hasSuffix(" TEXT")
    }

    /// As SQLite has to be told, so that it neither takes text for numbers nor loses the type.
    package var declaration: String {
        if let enumeration { return quoted("enum \(enumeration.name) TEXT") }
        if self.isCaseless { return "citext TEXT" }
        if let storedAsText, !self.isArray { return storedAsText.rawValue + " TEXT" }
        var out = self.kind.rawValue
        switch self.kind {
        case .json, .jsonb, .name, .uuid, .interval: out += " TEXT"
        case .numeric where self.isLong: out += " TEXT"
        default: break
        }
        if let length = self.length { out += self.scale.map { "(\(length),\($0))" } ?? "(\(length))" }
        return self.isArray ? "\"\(out)[]\"" : out
    }

    /// The declaration, and by what a column is compared.
    var column: String { self.declaration + self.collation }
    var collation: String { self.order.map { " COLLATE \($0)" } ?? "" }

    /// SQLite's name for the order of its values, where that is not their own.
    var order: String? { self.isLong ? DecimalOrder.name : self.isCaseless ? "NOCASE" : nil }

    /// What `pg_cast` takes for it, beside its length.
    var castName: String { self.isLong ? "numeric TEXT" : self.kind.rawValue }

    /// As `format_type` has it.
    package var description: String {
        if let enumeration { return QualifiedName.plain(enumeration.name) }
        if self.isCaseless { return "citext" }
        if let storedAsText, !self.isArray { return storedAsText.rawValue }
        let name =
            switch self.kind {
            case .bool: "boolean"
            case .int2: "smallint"
            case .int4: "integer"
            case .int8: "bigint"
            case .float4: "real"
            case .float8: "double precision"
            case .bpchar: "character"
            case .varchar: "character varying"
            case .timestamp: "timestamp without time zone"
            case .timestamptz: "timestamp with time zone"
            case .time: "time without time zone"
            case .timetz: "time with time zone"
            case .char: "\"char\""
            default: self.kind.rawValue
            }
        if let length = self.length, [.timestamp, .timestamptz, .time, .timetz].contains(self.kind) {
            // The digits stand behind the first word.
            let place = name.firstIndex(of: " ") ?? name.endIndex
            return name[..<place] + "(\(length))" + name[place...] + (self.isArray ? "[]" : "")
        }
        let size = self.length.map { length in self.scale.map { "(\(length),\($0))" } ?? "(\(length))" } ?? ""
        return name + size + (self.isArray ? "[]" : "")
    }

    var isNumber: Bool { !self.isArray && self.isNumeric }
    /// Or an array of such.
    package var isNumeric: Bool {
        switch self.kind {
        case .int2, .int4, .int8, .float4, .float8, .numeric, .oid: true
        default: false
        }
    }
    /// An array of the catalog, whose subscripts begin at 0.
    var isVector: Bool { self.kind == .int2vector || self.kind == .oidvector }

    var isReal: Bool { !self.isArray && (self.kind == .float8 || self.kind == .float4) }
    var isInteger: Bool {
        guard !self.isArray else { return false }
        return switch self.kind {
        case .int2, .int4, .int8, .oid: true
        default: false
        }
    }
    package var isMoment: Bool {
        guard !self.isArray else { return false }
        return switch self.kind {
        case .date, .timestamp, .timestamptz: true
        default: false
        }
    }
    var isText: Bool { !self.isArray && self.isTextual }
    /// Or an array of such.
    var isTextual: Bool {
        switch self.kind {
        case .text, .varchar, .bpchar, .name, .char: true
        default: false
        }
    }
}
