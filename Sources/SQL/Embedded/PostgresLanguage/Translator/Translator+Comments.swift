import CPgQuery
import SQLText

/// `COMMENT ON`. All comments of a database are in one table, which the first of them makes; the catalog shows it to nobody.
extension Translator {
    private var hasComments: Bool { self.schema.tables[Catalog.comments] != nil }

    func comment(_ statement: PgQuery__CommentStmt) throws -> Statement {
        let path = statement.object.map { strings($0.list.items, $0.list.n_items) } ?? []
        let (object, part): (String, String)
        switch statement.objtype {
        case PG_QUERY__OBJECT_TYPE__OBJECT_TABLE, PG_QUERY__OBJECT_TYPE__OBJECT_VIEW,
            PG_QUERY__OBJECT_TYPE__OBJECT_SEQUENCE, PG_QUERY__OBJECT_TYPE__OBJECT_INDEX:
            object = self.name(path)
            part = ""
            guard self.kind(of: object) != nil else {
                throw LanguageError("42P01", "relation \"\(path.last ?? "")\" does not exist")
            }
        case PG_QUERY__OBJECT_TYPE__OBJECT_COLUMN where path.count > 1:
            object = self.name(path.dropLast())
            part = path.last!
            guard let table = self.schema.tables[object] else {
                throw LanguageError("42P01", "relation \"\(path[path.count - 2])\" does not exist")
            }
            guard table.column(part) != nil else {
                throw LanguageError(
                    "42703", "column \"\(part)\" of relation \"\(path[path.count - 2])\" does not exist")
            }
        case PG_QUERY__OBJECT_TYPE__OBJECT_TABCONSTRAINT where path.count > 1:
            let table = self.name(path.dropLast())
            object = "constraint " + QualifiedName.beside(table, path.last!)
            part = ""
        // Of what is not there, or is one for all.
        default: return Statement(action: .nothing, tag: "COMMENT", columns: [])
        }
        let table = quoted(Catalog.comments)
        let key = "\(literal(object)), \(literal(part))"
        var sql = ["DELETE FROM \(table) WHERE (object, part) = (\(key))"]
        if statement.comment != nil, !text(statement.comment).isEmpty {
            sql.append("INSERT INTO \(table) VALUES (\(key), \(literal(text(statement.comment))))")
        }
        if !self.hasComments {
            sql.insert(
                "CREATE TABLE \(table) (object text, part text, comment text, PRIMARY KEY (object, part))", at: 0)
        }
        return Statement(action: .run(writes: true), sql: sql, tag: "COMMENT", columns: [])
    }

    /// What becomes of the comments on relations that are dropped.
    func forgetComments(on names: [String]) -> [String] {
        guard self.hasComments, !names.isEmpty else { return [] }
        return [
            "DELETE FROM \(quoted(Catalog.comments)) WHERE object IN (\(names.map(literal).joined(separator: ", ")))"
        ]
    }

    func renameComments(on name: String, to new: String, column: String? = nil) -> [String] {
        guard self.hasComments else { return [] }
        let (field, old) = column.map { ("part", $0) } ?? ("object", name)
        let condition = "object = \(literal(name))" + (column == nil ? "" : " AND part = \(literal(old))")
        return ["UPDATE \(quoted(Catalog.comments)) SET \(field) = \(literal(new)) WHERE \(condition)"]
    }

    /// `obj_description(oid)`, `col_description(table, place)`.
    func description(of object: String, column: String) -> Expression {
        guard self.hasComments else { return Expression("NULL", .text) }
        return Expression(
            Self.look(
                "description", in: "SELECT * FROM (\(Catalog.descriptions.sql)) WHERE objsubid = \(column)",
                where: "q.objoid", is: object), .text)
    }
}

extension Catalog {
    static let comments = "$comments."

    /// `pg_description`, where there are any.
    static let descriptions = Relation(
        """
        objoid oid pg_name_oid(d.object)
        classoid oid CASE WHEN d.object LIKE 'constraint %' THEN 2606 ELSE 1259 END
        objsubid int4 coalesce((SELECT c.cid + 1 FROM pragma_table_xinfo(d.object) c WHERE c.name = d.part), 0)
        description text d.comment
        """, "FROM main.\"$comments.\" d")
}
