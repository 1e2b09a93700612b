import SQLText

/// Integer overflow. SQLite computes with 64 bits, and turns what does not fit into a double. Every later step of the calculation
/// is a double too, so one check at its end finds the overflow of any step.
extension Translator {
    /// Each level of checks takes room on the stack of SQLite's parser. Beyond these, steps are exact in 64 bits, and only the
    /// result is checked.
    private static let maxNestedChecks = 4

    /// Translates what SQLite has to see as it is written, or what would outlive the types of its columns.
    func withoutOverflowChecks<Result>(_ body: () throws -> Result) rethrows -> Result {
        let before = self.checksOverflow
        self.checksOverflow = false
        defer { self.checksOverflow = before }
        return try body()
    }

    /// A calculation with integers that fails with 22003 if its result does not fit `type`.
    /// - Parameter calculation: gets the SQL of the operands, and gives a call or an expression in brackets.
    func checked(_ operands: [Expression], as type: PostgresType?, _ calculation: ([String]) -> String) -> Expression {
        let areIntegers = operands.allSatisfy { $0.type.map { $0.isInteger && $0.kind != .oid } ?? false }
        guard self.checksOverflow, areIntegers, let type else {
            return Expression(calculation(operands.map(\.sql)), type)
        }
        let isStored = self.definesSchema || self.storesQuery
        var depth = 0
        let parts = operands.map { operand -> String in
            guard let check = operand.check else { return operand.sql }
            let isCovered = isStored || operand.type?.kind == .int8 || check.depth >= Self.maxNestedChecks
            depth = max(depth, isCovered ? check.depth - 1 : check.depth)
            return isCovered ? check.calculation : operand.sql
        }
        let sql = calculation(parts)
        guard !self.isIndexed(sql), !(isStored && self.isVolatile(sql)) else { return Expression(sql, type) }
        let kind = self.readsWideIntegers ? PostgresType.Kind.int8 : type.kind
        let body = sql.startsExactly(with: "(") ? TableDefinition.inner(sql) : sql
        var result = Expression(isStored ? StoredCheck.sql(body, kind) : "pg_\(kind.rawValue)(\(body))", type)
        result.check = (sql, depth + 1)
        return result
    }

    /// Whether an index of a table in scope has the expression. SQLite uses that index only for the very same expression.
    private func isIndexed(_ sql: String) -> Bool {
        self.scopes.joined().contains { relation in
            self.schema.tables[relation.table]?.indexes.values.contains { index in
                (index.columns.contains("") || !index.isUnique && index.definition.containsExactly(" WHERE "))
                    && index.definition.containsExactly(sql.replacingExactly(quoted(relation.name) + ".", with: ""))
            } ?? false
        }
    }
}

/// The overflow check of views and generated columns. It needs no function of ours, so that they also work in an exported file and
/// on older nodes. Comments enclose the text that the check adds.
enum StoredCheck {
    private static let (open, close) = ("/*check*/", "/*end*/")

    static func sql(_ body: String, _ kind: PostgresType.Kind) -> String {
        let value = self.removed(from: body)
        let range = kind == .int2 ? "-32768 AND 32767" : "-2147483648 AND 2147483647"
        let test = "typeof(\(value)) = 'real'" + (kind == .int8 ? "" : " OR \(value) NOT BETWEEN \(range)")
        // This `abs` fails with "integer overflow".
        let start = "CASE WHEN \(test) THEN abs(-9223372036854775807 - 1) ELSE "
        return "(\(self.open)\(start)\(self.close)\(body)\(self.open) END\(self.close))"
    }

    static func removed(from sql: String) -> String {
        guard sql.containsExactly(self.open) else { return sql }
        var (result, isAdded) = ("", false)
        for piece in SQLPiece.all(in: sql) {
            if piece.kind == .comment, piece.text == self.open || piece.text == self.close {
                isAdded = piece.text == self.open
            } else if !isAdded {
                result += piece.text
            }
        }
        return result
    }
}
