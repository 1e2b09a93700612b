import CPgQuery
import SQLText

/// A view's query as PostgreSQL has it, for dumps and `pg_get_viewdef`. SQLite keeps it in a comment, beside the text that it runs. It
/// holds as long as that is the same: where a table or a column is renamed SQLite writes the new name into its own text alone.
enum ViewSource {
    private static let mark = "/* SOURCE "

    static func hash(_ text: some StringProtocol) -> UInt64 {
        text.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    static func note(_ source: String, of query: String) -> String {
        let escaped = source.replacingExactly("%", with: "%25").replacingExactly("*", with: "%2A")
        return " \(self.mark)\(self.hash(Volatile.unmarked(query))) \(escaped) */"
    }

    /// Makes the note of a view or of a generated column hold for a changed text too, if it held before.
    static func keepingNote(of stored: String, in changed: String) -> String {
        let comment = SQLPiece.all(in: stored).first { $0.kind == .comment && $0.text.startsExactly(with: self.mark) }
        guard let comment else { return changed }
        func start(for definition: String) -> String {
            let rest = definition.splitExactly(at: comment.text, maxSplits: 1).last ?? ""
            let query = rest.startsExactly(with: " AS ") ? rest.dropFirst(4) : rest[...]
            return "\(self.mark)\(self.hash(query)) "
        }
        return changed.replacingExactly(start(for: stored), with: start(for: changed), maxReplacements: 1)
    }

    /// - Returns: the definition without the note, and the query that this holds, if it is still the one that SQLite runs.
    static func taken(from definition: String) -> (definition: String, source: String?) {
        guard let marker = SQLPiece.markers(of: definition).first(where: { $0.startsExactly(with: self.mark) }),
            case let parts = definition.splitExactly(at: " " + marker, maxSplits: 1), parts.count == 2
        else { return (definition, nil) }
        let note = String(decoding: marker.utf8.dropFirst(self.mark.utf8.count).dropLast(3), as: UTF8.self)
            .splitExactly(at: " ", maxSplits: 1)
        guard note.count == 2, parts[1].startsExactly(with: " AS "), UInt64(note[0]) == self.hash(parts[1].dropFirst(4))
        else { return (parts.joined(), nil) }
        return (parts.joined(), note[1].replacingExactly("%2A", with: "*").replacingExactly("%25", with: "%"))
    }
}

extension Translator {
    func source(ofExpression node: Node) -> String? {
        self.source(of: node)?.splitExactly(at: "WHERE ", maxSplits: 1).last
    }

    /// The text of a query, with the schema of each table and of each type that is not built in. A dump is loaded without
    /// a search path. Nil where `TreeText` finds none.
    func source(of query: Node) -> String? {
        let common = query.messages(PgQuery__CommonTableExpr.self, pg_common_table_descriptor())
        let commonNames = Set(common.map { text($0.pointee.ctename) })
        for relation in query.messages(PgQuery__RangeVar.self, pg_relation_descriptor()) {
            let name = self.name(relation.pointee)
            guard text(relation.pointee.schemaname).isEmpty, !commonNames.contains(text(relation.pointee.relname)),
                self.schema.tables[name] != nil
            else { continue }
            relation.pointee.schemaname = strdup(QualifiedName.parts(name).schema)
        }
        let qualified = self.qualifyTypes(in: query)
        defer { for type in qualified { type.restore() } }
        guard let source = self.withFixedMoments({ TreeText.of(query) }) else { return nil }
        return SQLPiece.all(in: source).map { piece in
            qualified.first { quoted($0.placeholder) == piece.text }?.name ?? piece.text
        }.joined()
    }

    /// Remembers the moment that a constant of a definition has meant in the session's time zone.
    func noteMoment(_ value: Expression, of node: Node) {
        guard self.definesSchema || self.storesQuery, !self.zone.isUTC else { return }
        let constant = node.cast.arg ?? node
        guard let text = constant.constantText else { return }
        self.fixedMoments[constant] = value.type.flatMap { self.withOffset(text, as: $0) }
    }

    /// A constant's value in a spelling that means the same in every time zone. Nil if its own spelling does.
    private func withOffset(_ text: String, as type: PostgresType) -> String? {
        guard type.kind == .timestamptz || type.kind == .timetz else { return nil }
        if type.isArray {
            guard let elements = try? ArrayText.decode(text) else { return nil }
            let element = PostgresType(type.kind)
            return ArrayText.encode(elements.map { $0.map { self.withOffset($0, as: element) ?? $0 } })
        }
        guard case .text(let stored) = try? Constant(text, as: PostgresType(type.kind), in: self.zone) else {
            return nil
        }
        // Infinity has no offset, and a stored time of day has its own.
        let isInUTC = type.kind == .timestamptz && stored.first?.isNumber == true
        return isInUTC ? stored + "+00" : stored
    }

    /// Writes those moments into the tree while `body` runs, as a source is read in other time zones.
    private func withFixedMoments(_ body: () -> String?) -> String? {
        let given = self.fixedMoments.map { constant, moment in
            let field = constant.constantNode.sval!
            defer { field.pointee.sval = strdup(moment) }
            return (field: field, text: field.pointee.sval)
        }
        defer {
            for (field, text) in given {
                free(field.pointee.sval)
                field.pointee.sval = text
            }
        }
        return body()
    }

    /// A type's name in the tree, which a placeholder has replaced.
    private struct QualifiedType {
        var placeholder: String
        var name: String
        var restore: () -> Void
    }

    private func qualifyTypes(in query: Node) -> [QualifiedType] {
        let types = query.messages(PgQuery__TypeName.self, pg_type_name_descriptor())
        return types.enumerated().compactMap { position, type in
            guard type.pointee.n_names == 1, let node = type.pointee.names[0], let plain = node.string else {
                return nil
            }
            let name = plain == TextualType.citext.name ? plain : self.name([plain])
            guard plain == TextualType.citext.name || self.schema.enumeration(name) != nil else { return nil }
            let field = node.pointee.string!
            let (given, placeholder) = (field.pointee.sval, "$type \(position)")
            field.pointee.sval = strdup(placeholder)
            return QualifiedType(placeholder: placeholder, name: QualifiedName.shown(name, path: [])) {
                free(field.pointee.sval)
                field.pointee.sval = given
            }
        }
    }
}
