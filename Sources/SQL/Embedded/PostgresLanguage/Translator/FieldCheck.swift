import CPgQuery
import SQLText

/// Walks a parse tree by its protobuf descriptors, and refuses whatever is set and is not among the `KnownFields`.
struct FieldCheck {
    private typealias Message = UnsafeMutablePointer<ProtobufCMessage>

    private struct Field {
        enum Use { case refused, message, name }

        var name: String
        var use: Use
        var type: UInt32
        var offset: Int
        /// Where the count of a repeated field is.
        var countOffset: Int?
    }

    private struct Plan {
        var name: String
        /// Those that need a look.
        var fields: [Field]
    }

    private let schema: Schema
    /// Names with characters outside ASCII.
    private var names: [String] = []

    static func check(_ statement: Node, in schema: Schema) throws {
        var check = FieldCheck(schema: schema)
        try check.visit(UnsafeMutableRawPointer(statement).assumingMemoryBound(to: ProtobufCMessage.self))
        try check.checkNames()
    }

    private init(schema: Schema) { self.schema = schema }

    private static let nameFields: Set<String> = [
        "sval", "name", "schemaname", "relname", "colname", "aliasname", "ctename", "idxname", "conname", "subname",
        "newname",
    ]

    /// By the address of the message's descriptor.
    private static let plans: [Int: Plan] = {
        func fields(of descriptor: UnsafePointer<ProtobufCMessageDescriptor>) -> [ProtobufCFieldDescriptor] {
            Array(UnsafeBufferPointer(start: descriptor.pointee.fields, count: Int(descriptor.pointee.n_fields)))
        }
        var plans: [Int: Plan] = [:]
        for kind in fields(of: pg_node_descriptor()) {
            let descriptor = kind.descriptor.assumingMemoryBound(to: ProtobufCMessageDescriptor.self)
            let message = String(cString: descriptor.pointee.short_name)
            guard let known = KnownFields.all[message] else { continue }
            let (read, accepted) = (known.read.splitExactly(at: " "), known.accepted.splitExactly(at: " "))
            let planned = fields(of: descriptor).compactMap { field -> Field? in
                let name = String(cString: field.name)
                guard name != "location", !accepted.contains(name) else { return nil }
                let use: Field.Use? =
                    !read.contains(name)
                    ? .refused
                    : field.type == PROTOBUF_C_TYPE_MESSAGE
                        ? .message
                        : field.type == PROTOBUF_C_TYPE_STRING && nameFields.contains(name) ? .name : nil
                let count = field.label == PROTOBUF_C_LABEL_REPEATED ? Int(field.quantifier_offset) : nil
                return use.map {
                    Field(name: name, use: $0, type: field.type.rawValue, offset: Int(field.offset), countOffset: count)
                }
            }
            plans[Int(bitPattern: descriptor)] = Plan(name: message, fields: planned)
        }
        return plans
    }()

    private mutating func visit(_ message: Message) throws {
        guard message.pointee.descriptor != pg_node_descriptor() else {
            if let content = pg_node_content(message) { try self.visit(content) }
            return
        }
        guard let plan = Self.plans[Int(bitPattern: message.pointee.descriptor)] else {
            throw LanguageError.unsupported(
                "this syntax (\(String(cString: message.pointee.descriptor.pointee.short_name)))")
        }
        let base = UnsafeRawPointer(message)
        for field in plan.fields where Self.isSet(field, in: base) {
            switch (field.use, field.countOffset) {
            case (.refused, _):
                throw LanguageError.unsupported(
                    KnownFields.spellings[field.name] ?? "this clause (\(plan.name).\(field.name))")
            case (.name, _):
                let name = text(base.load(fromByteOffset: field.offset, as: UnsafeMutablePointer<CChar>?.self))
                // The translation finds rows by this name.
                if field.name != "sval", name.isSameToSQLite(as: "_rowid_") {
                    throw LanguageError.unsupported("the name _rowid_")
                }
                if name.utf8.contains(where: { $0 >= 128 }) { self.names.append(name) }
            case (.message, nil): try self.visit(base.load(fromByteOffset: field.offset, as: Message.self))
            case (.message, let countOffset?):
                let items = base.load(fromByteOffset: field.offset, as: UnsafePointer<Message>.self)
                for index in 0..<base.load(fromByteOffset: countOffset, as: Int.self) { try self.visit(items[index]) }
            }
        }
        try self.checkValues(of: plan.name, base)
    }

    /// Whether a field has another value than protobuf's default.
    private static func isSet(_ field: Field, in base: UnsafeRawPointer) -> Bool {
        if let offset = field.countOffset { return base.load(fromByteOffset: offset, as: Int.self) > 0 }
        return switch ProtobufCType(rawValue: field.type) {
        case PROTOBUF_C_TYPE_STRING:
            base.load(fromByteOffset: field.offset, as: UnsafePointer<CChar>?.self)?.pointee ?? 0 != 0
        case PROTOBUF_C_TYPE_MESSAGE, PROTOBUF_C_TYPE_INT64, PROTOBUF_C_TYPE_UINT64, PROTOBUF_C_TYPE_DOUBLE:
            base.load(fromByteOffset: field.offset, as: UInt64.self) != 0
        default: base.load(fromByteOffset: field.offset, as: UInt32.self) != 0
        }
    }

    /// Fields that are supported only with values that change nothing.
    private func checkValues(of message: String, _ base: UnsafeRawPointer) throws {
        switch message {
        case "CollateClause":
            let clause = base.load(as: PgQuery__CollateClause.self)
            try Self.checkCollation(strings(clause.collname, clause.n_collname).last ?? "")
        case "Constraint":
            // For a single column both kinds of match are the same.
            let constraint = base.load(as: PgQuery__Constraint.self)
            guard text(constraint.fk_matchtype) == "f", constraint.n_fk_attrs > 1 else { return }
            throw LanguageError.unsupported("MATCH FULL of several columns")
        case "RangeVar":
            let database = text(base.load(as: PgQuery__RangeVar.self).catalogname)
            guard !database.isEmpty, !database.isExactly(self.schema.database) else { return }
            throw LanguageError.unsupported("a table of another database")
        default: return
        }
    }

    /// Text sorts by its bytes, and so do these collations.
    static func checkCollation(_ name: String) throws {
        guard !["default", "c", "posix", "ucs_basic", "c.utf8", "c.utf-8"].contains(name.lowercased()) else { return }
        throw LanguageError(
            "0A000", "collation \"\(name)\" is not supported", hint: "Text sorts by its bytes, as with COLLATE \"C\".")
    }

    /// The translator finds tables and columns by `String`, to which "é" and "e" with a combining accent are the same name. So
    /// a database must not get both.
    private func checkNames() throws {
        guard !self.names.isEmpty else { return }
        let existing =
            self.schema.tables.flatMap { name, table in
                ([name] + table.indexes.keys).map(QualifiedName.plain) + table.columns.map(\.name)
            } + self.schema.schemas
        var spellings = Dictionary(grouping: existing) { $0 }
        for name in self.names {
            guard spellings[name]?.contains(where: name.isExactly) ?? true else {
                throw LanguageError.unsupported(
                    "a name that differs from another only in its Unicode normalization (\"\(name)\")")
            }
            spellings[name] = spellings[name] ?? [name]
        }
    }
}
